//! Resources used by a replica: the costs behind a row.

use std::collections::BTreeMap;

use qlab_host::control::Status;
use qlab_report::Activity;

use crate::agent::processes::Counters;
use crate::common::usage::Usage;

/// Resources that one replica has used since its start, for all its groups; `None` if it does not report them.
#[derive(Clone, Debug, Default)]
pub struct Used {
    /// Processor time, in microseconds.
    pub cpu_us: u64,
    /// Whether it leads; `None` also if it leads only some groups.
    pub leads: Option<bool>,
    /// Disk syncs.
    pub syncs: Option<u64>,
    /// The slowest commit of its journal, in nanoseconds.
    pub slowest_write_ns: Option<u64>,
    /// Messages to other replicas, and from and to clients.
    pub messages: Option<u64>,
    /// Their bytes.
    pub bytes: Option<u64>,
    /// Those of the bytes that it sent.
    pub sent_bytes: Option<u64>,
    /// UDP datagrams that it received.
    pub datagrams: Option<u64>,
    /// Signatures that it made and verified; `None` for systems without signatures.
    pub signatures: Option<u64>,
    /// States that it sent to repair other replicas, by any mechanism.
    pub repairs: Option<u64>,
    /// Values that its own proposals decided.
    pub decisions: Option<u64>,
    /// Round trips to a quorum for these decisions.
    pub round_trips: Option<u64>,
    /// Commands that it answered without a log.
    pub replies: u64,
    /// Peak of its resident memory.
    pub memory_peak_bytes: Option<u64>,
    /// The counts of its host.
    pub activity: Option<Activity>,
    /// The counters of its protocol, by name.
    pub counters: BTreeMap<String, u64>,
    /// Its parts; none for a system from outside.
    pub by_group: Vec<GroupUse>,
}

/// What the process of one group has used.
#[derive(Clone, Copy, Debug)]
pub struct GroupUse {
    /// Processor time, in microseconds.
    pub cpu_us: u64,
    /// The time in which its journal wrote and synced, in nanoseconds.
    pub journal_ns: u64,
    /// The time in which one of its connections had a full congestion window, in nanoseconds.
    pub congested_ns: u64,
}

impl Used {
    /// That of each replica, in the order of their numbers.
    pub(super) fn of_all(mut counters: Vec<Counters>) -> Vec<Self> {
        let name = |it: &Counters| match it {
            Counters::Replica(name, _) => (name.node, name.group),
            Counters::Member(node, _) => (*node, 0),
        };
        let used = |it: &Counters| match it {
            Counters::Replica(_, status) => Self::of_status(status),
            Counters::Member(_, usage) => (*usage).into(),
        };
        counters.sort_by_key(name);
        let replicas = counters.chunk_by(|a, b| name(a).0 == name(b).0);
        replicas.filter_map(|own| own.iter().map(used).reduce(Self::beside)).collect()
    }

    /// That of one process.
    pub(super) fn of_status(status: &Status) -> Self {
        let (transport, readings) = (&status.transport, &status.readings);
        Self {
            cpu_us: status.cpu_us,
            leads: Some(status.leader == Some(status.node)),
            syncs: Some(status.journal.syncs),
            slowest_write_ns: Some(status.journal.commit_ns_max),
            messages: Some(
                transport.peer_frames_out + transport.client_frames_in + transport.client_frames_out,
            ),
            datagrams: Some(transport.udp_datagrams_in),
            signatures: readings.signatures,
            repairs: readings.repairs,
            decisions: readings.decisions.map(|decisions| decisions.values),
            round_trips: readings.decisions.map(|decisions| decisions.round_trips),
            replies: status.replies,
            memory_peak_bytes: Some(status.memory_peak_kib << 10).filter(|bytes| *bytes > 0),
            activity: Some(activity(status)),
            counters: status.counters.clone(),
            by_group: vec![GroupUse {
                cpu_us: status.cpu_us,
                journal_ns: status.journal.commit_ns_total,
                congested_ns: status.congested_ns,
            }],
            sent_bytes: Some(transport.peer_bytes_out + transport.client_bytes_out),
            bytes: Some(transport.peer_bytes_out + transport.client_bytes_in + transport.client_bytes_out),
        }
    }

    /// Adds a further group of the same replica.
    #[must_use]
    pub fn beside(self, other: Self) -> Self {
        let sum = self.plus(&other);
        Self {
            memory_peak_bytes: self
                .memory_peak_bytes
                .zip(other.memory_peak_bytes)
                .map(|(own, its)| own + its),
            // A group may not have counted yet.
            counters: self.counters.into_iter().chain(sum.counters).collect(),
            by_group: [self.by_group, other.by_group].concat(),
            ..sum
        }
    }

    /// The growth since an earlier reading.
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        Self {
            // A maximum that did not grow is from before.
            slowest_write_ns: self
                .slowest_write_ns
                .filter(|_| self.slowest_write_ns > before.slowest_write_ns),
            ..self.join(before, u64::saturating_sub)
        }
    }

    /// The sum with a later growth.
    #[must_use]
    pub fn plus(&self, later: &Self) -> Self {
        Self {
            slowest_write_ns: self.slowest_write_ns.max(later.slowest_write_ns),
            ..later.join(self, u64::saturating_add)
        }
    }

    /// A share of all sums.
    #[must_use]
    pub fn scaled(&self, share: f64) -> Self {
        self.join(self, |sum, _| (sum as f64 * share).round() as u64)
    }

    /// Combines each sum with that of `other`.
    fn join(&self, other: &Self, join: impl Fn(u64, u64) -> u64 + Copy) -> Self {
        let both = |of: fn(&Self) -> Option<u64>| Some(join(of(self)?, of(other)?));
        let counter = |(name, sum): (&String, &u64)| {
            (name.clone(), join(*sum, *other.counters.get(name).unwrap_or(&0)))
        };
        let group = |(own, other): (&GroupUse, &GroupUse)| GroupUse {
            cpu_us: join(own.cpu_us, other.cpu_us),
            journal_ns: join(own.journal_ns, other.journal_ns),
            congested_ns: join(own.congested_ns, other.congested_ns),
        };
        Self {
            by_group: self.by_group.iter().zip(&other.by_group).map(group).collect(),
            cpu_us: join(self.cpu_us, other.cpu_us),
            // A replica that led for a part of the time counts neither as leader nor as follower.
            leads: self.leads.filter(|leads| other.leads == Some(*leads)),
            syncs: both(|used| used.syncs),
            messages: both(|used| used.messages),
            bytes: both(|used| used.bytes),
            sent_bytes: both(|used| used.sent_bytes),
            datagrams: both(|used| used.datagrams),
            signatures: both(|used| used.signatures),
            repairs: both(|used| used.repairs),
            decisions: both(|used| used.decisions),
            round_trips: both(|used| used.round_trips),
            replies: join(self.replies, other.replies),
            activity: self.activity.zip(other.activity).map(|(own, other)| own.join(other, join)),
            counters: self.counters.iter().map(counter).collect(),
            ..*self
        }
    }
}

impl From<Usage> for Used {
    fn from(Usage { cpu_us, memory_peak_bytes }: Usage) -> Self {
        Self { cpu_us, memory_peak_bytes: Some(memory_peak_bytes), ..Self::default() }
    }
}

fn activity(status: &Status) -> Activity {
    Activity {
        entries: status.entries,
        commands: status.commands,
        queries: status.queries,
        refused: status.refused,
        bursts: status.bursts,
        candidacies: status.candidacies,
        elected: status.elected,
        misbehaved: status.misbehaved,
        snapshots: status.images,
        journal_commits: status.journal.commits,
        journal_records: status.journal.records,
        journal_bytes: status.journal.bytes,
        journal_ns: status.journal.commit_ns_total,
    }
}
