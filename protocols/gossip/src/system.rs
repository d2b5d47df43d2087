//! What the laboratory must know to measure gossip.

use std::time::Duration;

use qlab_kernel::eventual::Version;
use qlab_kernel::{NodeId, Protocol};
use qlab_system::distance::millis;
use qlab_system::{About, Counter, Eventual, Formulas, Keys, Leader, Options, System};

use crate::{Config, GossipStore};

impl System for GossipStore {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of all but one",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::LastWriterWins,
        tolerates_byzantine: false,
        no_locks: Some("it has no log, and locks need one"),
    };
    const FORMULAS: Formulas = Formulas::EVENTUAL;

    const COUNTERS: &'static [Counter] = &[
        Counter { name: "exchanged", meaning: "writes sent to peers" },
        Counter { name: "redundant", meaning: "writes received that changed nothing" },
        Counter { name: "throttled", meaning: "requests that waited for a slow peer" },
    ];

    fn options_for_distance(round_trip: Duration) -> Options {
        let usual = Config::default();
        let (timeout, interval) =
            (usual.probe_timeout.max(2 * round_trip), usual.probe_interval.max(7 * round_trip));
        millis(&[("probe_timeout_ms", timeout), ("probe_interval_ms", interval)])
    }

    fn eventual(config: &Self::Config, replicas: usize) -> Option<Eventual> {
        Some(Eventual {
            promise: "eventual (last writer wins)",
            last_writer_wins: true,
            reads_see_writes: false,
            copies: replicas,
            read_quorum: 1,
            spread_interval: config.node.round_interval,
            // A given pair of replicas meets in one of so many rounds.
            repair_interval: config.node.round_interval * replicas.div_ceil(config.node.fanout) as u32,
            version_of: |count| Version { writer: NodeId(0), count },
        })
    }
}
