//! What the laboratory must know to measure ABD and Dynamo.

use std::time::Duration;

use qlab_causality::context::version_of;
use qlab_kernel::Protocol;
use qlab_system::distance::millis;
use qlab_system::{About, Counter, Eventual, Formulas, Keys, Leader, Options, System};

use crate::dynamo::Guarantee;
use crate::{Abd, Dynamo};

impl System for Abd {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 2,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it keeps registers, and locks need a log"),
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    const COUNTERS: &'static [Counter] = &[
        Counter { name: "round_trips", meaning: "requests to a quorum" },
        Counter { name: "write_backs", meaning: "reads that had to write their value back" },
    ];

    fn options_for_distance(round_trip: Duration) -> Options {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }
}

impl System for Dynamo {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes while a quorum of the copies remains",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::Siblings,
        tolerates_byzantine: false,
        no_locks: Some("it keeps registers, and locks need a log"),
    };
    const FORMULAS: Formulas = Formulas::EVENTUAL;

    const COUNTERS: &'static [Counter] = &[
        Counter { name: "repairs", meaning: "copies that a read found stale and repaired" },
        Counter { name: "handoffs", meaning: "hints sent to a home of their key" },
        Counter { name: "exchanged", meaning: "states sent because Merkle trees differed" },
    ];

    fn options_for_distance(round_trip: Duration) -> Options {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }

    fn awaited_peers(config: &Self::Config, replicas: usize) -> usize {
        let quorums = config.quorums(replicas);
        quorums.read.max(quorums.write) - 1
    }

    fn value_bytes_max(config: &Self::Config, replicas: usize) -> usize {
        config.value_bytes_max(replicas)
    }

    fn eventual(config: &Self::Config, replicas: usize) -> Option<Eventual> {
        let (Guarantee { name, may_lose }, copies) = (config.guarantee(replicas), config.copies(replicas));
        Some(Eventual {
            promise: name,
            last_writer_wins: may_lose,
            reads_see_writes: !may_lose && config.reads_see_writes(replicas),
            copies,
            read_quorum: if config.sloppy { 1 } else { config.quorums(replicas).read },
            spread_interval: Duration::ZERO,
            // A replica compares each of its ranges with each other home in turn.
            repair_interval: config.anti_entropy_interval * (copies * (copies - 1)) as u32,
            version_of,
        })
    }
}
