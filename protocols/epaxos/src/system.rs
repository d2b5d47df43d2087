//! What the laboratory must know to measure EPaxos*.

use std::time::Duration;

use qlab_kernel::Protocol;
use qlab_system::distance::millis;
use qlab_system::formulas::{Cost, Places, nth_smallest};
use qlab_system::{About, Counter, Formulas, Keys, Leader, Options, System};

use crate::config::WINDOW_INSTANCES_MAX;
use crate::quorums::Quorums;
use crate::{Config, EPaxos};

impl System for EPaxos {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 1,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it orders each key by itself, and locks need one log"),
    };
    const SWAPS: bool = true;
    const FORMULAS: Formulas =
        Formulas { cost, latency, awaited_peers: |_, replicas| Quorums::of(replicas).fast - 1 };

    const COUNTERS: &'static [Counter] = &[
        Counter { name: "instances", meaning: "batches of writes that were proposed" },
        Counter { name: "writes", meaning: "writes committed on either path or by a recovery" },
        Counter { name: "fast_of_writes", meaning: "writes committed on the fast path" },
        Counter {
            name: "commit_us_of_writes",
            meaning: "microseconds from proposal to commit, summed over writes",
        },
        Counter {
            name: "execution_us_of_writes",
            meaning: "microseconds from proposal to execution, summed over writes",
        },
        Counter { name: "recoveries", meaning: "ballots begun to recover an instance" },
        Counter { name: "no_ops", meaning: "recoveries that committed a no-op" },
    ];

    fn options_for_distance(round_trip: Duration) -> Options {
        let timeout = Config::default().recovery_timeout.max(4 * round_trip);
        let mut options = millis(&[("recovery_timeout_ms", timeout)]);
        options.insert("window_instances".to_owned(), (WINDOW_INSTANCES_MAX as i64).into());
        options
    }
}

/// On the fast path, each peer gets a proposal, answers it, and gets the commit. The peers sync their votes, and the owner its commit.
fn cost(_: &About, replicas: u32) -> Option<Cost> {
    Some(Cost { messages: (2 + 3 * (replicas - 1)).into(), syncs: replicas.into(), signatures: None })
}

/// A round trip to the nearest replica, and one from there to its nearest fast quorum.
fn latency(_: &About, places: &Places, _: Option<usize>) -> Option<Duration> {
    let (owner, to_owner) = places.from_clients.iter().enumerate().min_by_key(|(_, time)| **time)?;
    let quorum = Quorums::of(places.from_clients.len()).fast;
    Some(*to_owner + nth_smallest(places.between[owner].iter().copied(), quorum))
}

/// The values of [`EPaxos::COUNTERS`]. Only its owner counts a write.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) instances: u64,
    pub(crate) fast_writes: u64,
    pub(crate) slow_writes: u64,
    pub(crate) commit_us: u64,
    pub(crate) execution_us: u64,
    pub(crate) recoveries: u64,
    pub(crate) no_ops: u64,
}

impl Counts {
    pub(crate) fn by_name(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("instances", self.instances),
            ("writes", self.fast_writes + self.slow_writes),
            ("fast_of_writes", self.fast_writes),
            ("commit_us_of_writes", self.commit_us),
            ("execution_us_of_writes", self.execution_us),
            ("recoveries", self.recoveries),
            ("no_ops", self.no_ops),
        ]
    }
}
