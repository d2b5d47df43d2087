//! What the laboratory must know to measure the server.

use qlab_kernel::Protocol;
use qlab_system::{About, Formulas, Keys, Leader, System};

use crate::Unreplicated;

impl System for Unreplicated {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "nothing",
        replicas: 1,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::Store,
        tolerates_byzantine: false,
        no_locks: None,
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;
}
