//! Resources used by a replica: the costs behind a row.

use std::collections::BTreeMap;

use qlab_report::Activity;

use crate::common::usage::Usage;

/// Resources that one replica has used since its start; `None` if it does not report them.
#[derive(Clone, Debug, Default)]
pub struct Used {
    /// Processor time, in microseconds.
    pub cpu_us: u64,
    /// Whether it leads.
    pub leads: Option<bool>,
    /// Disk syncs.
    pub syncs: Option<u64>,
    /// The slowest commit of its journal, in nanoseconds.
    pub slowest_write_ns: Option<u64>,
    /// Messages to other replicas, and from and to clients.
    pub messages: Option<u64>,
    /// Their bytes.
    pub bytes: Option<u64>,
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
}

impl Used {
    /// The growth since an earlier reading.
    #[must_use]
    pub fn since(&self, before: &Self) -> Self {
        let growth = |of: fn(&Self) -> Option<u64>| Some(of(self)?.saturating_sub(of(before)?));
        Self {
            cpu_us: self.cpu_us.saturating_sub(before.cpu_us),
            // A replica that led for a part of the time counts neither as leader nor as follower.
            leads: self.leads.filter(|leads| before.leads == Some(*leads)),
            syncs: growth(|used| used.syncs),
            // A maximum that did not grow is from before.
            slowest_write_ns: self
                .slowest_write_ns
                .filter(|_| self.slowest_write_ns > before.slowest_write_ns),
            messages: growth(|used| used.messages),
            bytes: growth(|used| used.bytes),
            signatures: growth(|used| used.signatures),
            repairs: growth(|used| used.repairs),
            decisions: growth(|used| used.decisions),
            round_trips: growth(|used| used.round_trips),
            replies: self.replies.saturating_sub(before.replies),
            memory_peak_bytes: self.memory_peak_bytes,
            activity: self
                .activity
                .zip(before.activity)
                .map(|(now, before)| now.join(before, u64::saturating_sub)),
            counters: self
                .counters
                .iter()
                .map(|(name, now)| {
                    (name.clone(), now.saturating_sub(*before.counters.get(name).unwrap_or(&0)))
                })
                .collect(),
        }
    }

    /// A share of all sums.
    #[must_use]
    pub fn scaled(&self, share: f64) -> Self {
        let part = |sum: u64| (sum as f64 * share).round() as u64;
        Self {
            cpu_us: part(self.cpu_us),
            syncs: self.syncs.map(part),
            messages: self.messages.map(part),
            bytes: self.bytes.map(part),
            signatures: self.signatures.map(part),
            repairs: self.repairs.map(part),
            decisions: self.decisions.map(part),
            round_trips: self.round_trips.map(part),
            replies: part(self.replies),
            activity: self.activity.map(|activity| activity.join(activity, |sum, _| part(sum))),
            counters: self.counters.iter().map(|(name, sum)| (name.clone(), part(*sum))).collect(),
            ..*self
        }
    }
}

impl From<Usage> for Used {
    fn from(Usage { cpu_us, memory_peak_bytes }: Usage) -> Self {
        Self { cpu_us, memory_peak_bytes: Some(memory_peak_bytes), ..Self::default() }
    }
}
