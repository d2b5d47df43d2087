//! Paths of earlier releases. Byzantine behaviours are in the crate of their protocol.

pub use qlab_clocks::byzantine as clock;
pub use qlab_pbft::byzantine as pbft;
pub use qlab_system::{Byzantine, SendsBeforeSync};
