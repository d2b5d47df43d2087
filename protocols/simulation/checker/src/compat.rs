//! Paths of earlier releases.

pub use qlab_input::text::Escaped;
