//! What the laboratory must know to measure clocks.

use qlab_kernel::Protocol;
use qlab_system::{About, Keys, Leader, System};

use crate::sync::Clock;

impl System for Clock {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "false time of fewer than half of the references",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::Nothing,
        tolerates_byzantine: false,
        no_locks: Some("it has no log, and locks need one"),
    };
}
