//! The orders and reports between a replica and its parent process: one JSON object on each line.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use qlab_kernel::{Members, Readings};
use qlab_transport::Counts;
use serde::{Deserialize, Serialize};

use crate::trace::Trace;

/// An order to a replica, read from its standard input.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Order {
    /// Connect to the other replicas and serve. Sent once, after [`Report::Listening`].
    Start {
        /// The addresses of all replicas, by replica number.
        addresses: Vec<SocketAddr>,
    },
    /// Report the status.
    Status,
    /// Report the observations made since the last such order.
    Observations,
    /// Observe from now on when the replica holds each version of some keys.
    Track {
        /// The sample of keys: see [`KeyTag::is_sampled`](qlab_kernel::eventual::KeyTag::is_sampled).
        one_in: u32,
    },
    /// Begin or end the recording of a [`Trace`].
    Tracing {
        /// Whether it begins.
        is_on: bool,
    },
    /// Report the trace.
    Trace,
    /// Hand leadership over, to a given replica or to the one that is best placed.
    Yield {
        /// Number of the preferred successor.
        to: Option<u16>,
    },
    /// Make every commit of the journal take longer from now on.
    SyncDelay {
        /// Additional time in milliseconds.
        ms: u64,
    },
    /// Disturb datagrams to all other addresses. Needs `emulated_link`.
    Link {
        /// Time that each datagram takes, in milliseconds.
        delay_ms: u64,
        /// Maximum additional time of a datagram, in milliseconds.
        jitter_ms: u64,
        /// Probability that a datagram is lost, 0 to 1.
        loss: f64,
    },
    /// Drop datagrams, for each direction by itself. Replaces the previous cut. Needs `emulated_link`.
    Cut {
        /// Datagrams to these addresses are dropped.
        to: Vec<SocketAddr>,
        /// Datagrams from these addresses are dropped.
        from: Vec<SocketAddr>,
    },
    /// Change the voters, if the replica leads: see [`Protocol::change_members`](qlab_kernel::Protocol::change_members).
    ChangeMembers {
        /// Numbers of the replicas that are to vote.
        voters: Vec<u16>,
    },
    /// Stop the clock of the core, between the turns of its cluster.
    StopClock,
    /// Let that clock go on.
    ResumeClock {
        /// The time between the sending of the two orders.
        skip_ns: u64,
    },
    /// Commit the journal and end. Requests without an answer get none; their clients retry at another replica.
    Stop,
}

/// A report of a replica, written to its standard output.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Report {
    /// The replica's socket is bound. The replica waits for [`Order::Start`].
    Listening {
        /// The address at which it listens.
        address: SocketAddr,
    },
    /// The replica has recovered and serves requests.
    Ready {
        /// Index of the last entry that was executed or restored from the journal.
        recovered_index: u64,
    },
    /// Answers [`Order::Status`].
    Status(Box<Status>),
    /// Answers [`Order::Observations`].
    Observations {
        /// The observations, oldest first.
        observations: Vec<Observation>,
        /// Number of further observations that were dropped, because too many were waiting.
        forgotten: u64,
    },
    /// Answers [`Order::Trace`].
    Trace(Box<Trace>),
    /// The replica failed and ends.
    Failed {
        /// The error message.
        reason: String,
    },
}

/// An observation of a replica, with its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// Time of the observation in nanoseconds, by the host's clock.
    pub at_ns: u64,
    /// The observation.
    #[serde(flatten)]
    pub what: Observed,
}

/// A change in what a replica knows: data of a writer, or the health of another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Observed {
    /// The replica now has everything that a writer wrote after one of its starts, up to a version.
    Learned {
        /// Number of the replica that wrote the data.
        writer: u16,
        /// Number of the writer's start, from 1.
        life: u32,
        /// The last version known.
        version: u64,
    },
    /// The replica considers this node alive again.
    FoundAlive(u16),
    /// The replica suspects this node to be dead.
    Suspected(u16),
    /// The replica considers this node dead.
    DeclaredDead(u16),
    /// The replica durably holds a version of a tracked key: see [`Holding`](qlab_kernel::eventual::Holding).
    Holds {
        /// The key's tag.
        key: u64,
        /// The replica that numbered the version.
        writer: u16,
        /// The version's number.
        count: u64,
    },
}

/// The current status of a replica. Counters grow from its start.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Status {
    /// Number of the replica.
    pub node: u16,
    /// Time of this status in nanoseconds, by the host's clock.
    pub at_ns: u64,
    /// The same time by the wall clock, in nanoseconds since 1970.
    #[serde(default)]
    pub wall_ns: u64,
    /// Number of the leader, as far as the replica knows it.
    pub leader: Option<u16>,
    /// The voters, as far as the replica knows them; `None` if they never change.
    #[serde(default)]
    pub members: Option<Members>,
    /// Index of the last entry applied.
    pub applied_index: u64,
    /// Hash of everything applied, in hexadecimal; `None` if nothing is applied, and for protocols that apply no log.
    pub chain: Option<String>,
    /// What an eventually consistent replica stores; `None` in other protocols.
    #[serde(default)]
    pub content: Option<ContentStatus>,
    /// When such a replica made its last record, by the host's clock; `None` if it has made none since its start.
    pub recorded_at_ns: Option<u64>,
    /// Processor time of the process so far, in microseconds: user and system, without the readings of its peak memory.
    pub cpu_us: u64,
    /// Peak of the resident memory, less the warmed pages that were not used, in KiB.
    pub memory_peak_kib: u64,
    /// Commands executed.
    pub commands: u64,
    /// Entries executed.
    pub entries: u64,
    /// Queries answered.
    pub queries: u64,
    /// Commands that the protocol itself answered, without a log.
    pub replies: u64,
    /// Messages handed to the transport for other replicas.
    pub messages: u64,
    /// Requests refused, because the replica does not lead or is busy.
    pub refused: u64,
    /// Elections in which the replica was a candidate.
    pub candidacies: u64,
    /// Times that the replica became leader.
    pub elected: u64,
    /// Messages of peers that violated the protocol.
    pub misbehaved: u64,
    /// Snapshots made or restored.
    pub images: u64,
    /// Bursts: inputs processed together, with one flush.
    pub bursts: u64,
    /// Counters and values that only this protocol has, by name.
    pub counters: BTreeMap<String, u64>,
    /// Values of the protocol on which figures and verdicts rest.
    #[serde(default)]
    pub readings: Readings,
    /// Counters of the journal.
    pub journal: JournalStatus,
    /// Counters of the transport.
    pub transport: Counts,
    /// The time in which a connection had a full congestion window, in nanoseconds.
    pub congested_ns: u64,
}

impl Status {
    /// The role and the number of the replica.
    pub(crate) fn process_name(&self) -> String {
        let role = match self.leader {
            Some(leader) if leader == self.node => "leader",
            Some(_) => "follower",
            None => "replica",
        };
        format!("{role}-{}", self.node)
    }
}

impl Status {
    /// A time since which the replica's content has not changed: that of its last record, or else that of this status.
    #[must_use]
    pub fn unchanged_since_ns(&self) -> u64 {
        self.recorded_at_ns.map_or(self.at_ns, |at_ns| at_ns.min(self.at_ns))
    }
}

/// A replica's [`Content`](qlab_kernel::eventual::Content).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentStatus {
    /// Number and hash of each range of keys that the replica stores.
    pub ranges: Vec<(u16, u64)>,
    /// Writes and keys outside these ranges that may still change one.
    pub in_transit: u64,
}

/// Counters of a journal. Nanoseconds are the elapsed time of whole commits: write, sync, and the delay set by an order.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct JournalStatus {
    /// Commits, each of one group of records.
    pub commits: u64,
    /// Syncs of records and of marks.
    pub syncs: u64,
    /// Records committed.
    pub records: u64,
    /// Bytes written, including padding.
    pub bytes: u64,
    /// Time of all commits together, in nanoseconds.
    pub commit_ns_total: u64,
    /// Time of the slowest commit, in nanoseconds.
    pub commit_ns_max: u64,
}

/// Writes a report to standard output, for the parent process. If that has ended, this process is about to end as well.
pub(crate) fn report(report: &Report) {
    let line = serde_json::to_string(report).expect("reports are plain data");
    let _ = qlab_os::process::write_line(line);
}
