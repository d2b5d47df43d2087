//! What the laboratory must know to measure Raft.

use std::time::Duration;

use qlab_kernel::Protocol;
use qlab_system::distance::{byte_window, elections};
use qlab_system::{About, Formulas, Keys, Leader, Options, System};

use crate::{Config, Raft};

impl System for Raft {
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
    const SET_SPARES: Option<fn(&mut Config, usize)> = Some(|config, spares| config.spares = spares);

    fn options_for_distance(round_trip: Duration) -> Options {
        elections(round_trip)
            .into_iter()
            .chain(byte_window(round_trip, Config::default().window_bytes))
            .collect()
    }
}
