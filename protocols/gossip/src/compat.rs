//! Paths of earlier releases, by the module that exports them, and their protocol.

pub(crate) mod gossip;
#[cfg(feature = "simulation")]
mod simulation;

pub(crate) mod membership {
    pub use crate::member_state::{Health, Incarnation, MemberState, RUMOURS_PER_MESSAGE_MAX, Rumour};
}

pub(crate) mod message {
    pub use crate::delta::encoded_bytes;
}

pub(crate) mod store {
    pub use crate::delta::{DELTA_HEADER_BYTES, Delta, ENTRY_OVERHEAD_BYTES, Entry, VALUE_BYTES_MAX};
}
