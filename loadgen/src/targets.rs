//! The systems that can be put under load.

mod links;
pub mod memory;
pub mod quic;
pub mod typed;
pub mod voting;

pub use links::Reach;
