//! The result of a write, and the statuses that all services share.

use crate::wire;

/// The result of a write: a status, and a number (a length, a version, a token) whose meaning the state machine defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// One of the `Outcome` constants, or a state machine's own code below 128.
    pub status: u8,
    /// The number that belongs to the status; 0 if there is none.
    pub number: u64,
}

impl Outcome {
    /// Status: the session is unknown or was forgotten. The request was not executed now; an earlier attempt may have been.
    /// For an opening, the number is the lowest generation in which the client can open another session.
    pub const EXPIRED: u8 = 255;
    /// Status: the number is too far above the settled ones.
    pub const OUT_OF_WINDOW: u8 = 254;
    /// Status: the request was answered before, the client confirmed that, and the answer is forgotten.
    pub const SETTLED: u8 = 253;
    /// Status: the session is open.
    pub const OPENED: u8 = 252;
    /// Status: the state machine cannot parse the command.
    pub const MALFORMED: u8 = 251;

    /// An outcome with a status and no number.
    #[must_use]
    pub const fn of(status: u8) -> Self {
        Self { status, number: 0 }
    }
}

wire!(struct Outcome { status, number });
