//! Times in which a process could not serve requests, and why.

use serde::{Deserialize, Serialize};

/// Most stalls that are kept.
pub const STALLS_MAX: usize = 1 << 15;
/// Shortest stall that is kept.
pub const STALL_NS_MIN: u64 = 100_000;

/// What a process did, or waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StallKind {
    /// Its main thread was ready and had no processor.
    Processor,
    /// The thread of its journal was.
    JournalProcessor,
    /// Its host machine stood still. The laboratory adds these stalls; no process records them.
    Pause,
    /// The thread of its journal wrote and synced.
    Sync,
    /// Its main thread did, and heard nothing meanwhile.
    BlockingSync,
    /// Its main thread worked on one long burst.
    Work,
    /// Its main thread made or restored a snapshot.
    Snapshot,
    /// It read no requests, because too many were in progress.
    Backlog,
}

/// One stall, by the monotonic clock of its host machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// What the process did.
    pub kind: StallKind,
    /// When it ended.
    pub end_ns: u64,
    /// How long it lasted.
    pub length_ns: u64,
}

/// The longest stalls of a process. Whenever there are too many, the shortest length that counts is doubled.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Stalls {
    doublings: u32,
    stalls: Vec<Stall>,
}

impl Stalls {
    /// Adds a stall unless it is too short.
    pub fn add(&mut self, stall: Stall) {
        while self.stalls.len() >= STALLS_MAX {
            self.doublings += 1;
            let length_ns_min = self.length_ns_min();
            self.stalls.retain(|stall| stall.length_ns >= length_ns_min);
        }
        if stall.length_ns >= self.length_ns_min() {
            self.stalls.push(stall);
        }
    }

    /// The stalls, in the order in which they were added.
    #[must_use]
    pub fn all(&self) -> &[Stall] {
        &self.stalls
    }

    const fn length_ns_min(&self) -> u64 {
        STALL_NS_MIN << self.doublings
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_stalls_make_room_for_long_ones() {
        let mut stalls = Stalls::default();
        for end_ns in 0..100_000 {
            let length_ns = if end_ns % 1_000 == 0 { 50 * STALL_NS_MIN } else { 3 * STALL_NS_MIN };
            stalls.add(Stall { kind: StallKind::Sync, end_ns, length_ns });
        }
        assert_eq!(stalls.all().len(), 100);
    }
}
