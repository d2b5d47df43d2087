//! Paths of earlier releases.

pub use qlab_keys::{self as keys, Authentication, Keyring, Prover};
