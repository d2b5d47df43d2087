//! Paths of earlier releases, below `recorder`.

pub use crate::window::Window;
