//! What the laboratory must know to measure the three protocols.

use std::time::Duration;

use qlab_kernel::Protocol;
use qlab_system::distance::{byte_window, elections, millis};
use qlab_system::{About, Formulas, Keys, Leader, Options, System};

use crate::{CasPaxos, MultiPaxos, Paxos};

impl System for MultiPaxos {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::Transferable,
        quorum_round_trips: 1,
        keys: Keys::Store,
        tolerates_byzantine: false,
        no_locks: None,
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> Options {
        let window = byte_window(round_trip, Self::Config::default().window_bytes);
        elections(round_trip).into_iter().chain(window).collect()
    }
}

impl System for Paxos {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 2,
        keys: Keys::WriteOnce,
        tolerates_byzantine: false,
        no_locks: Some("it decides registers one by one, and locks need one log"),
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> Options {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }
}

impl System for CasPaxos {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 1,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it keeps registers, and locks need a log"),
    };
    const SWAPS: bool = true;
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> Options {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }
}
