//! The classes of durability.

use serde::{Deserialize, Serialize};

/// What a write survives once it is acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// Loss of power: the write is on stable storage.
    #[default]
    Fdatasync,
    /// The end of the process: the kernel has the write.
    Buffered,
    /// Nothing: the write is only in the memory of the process.
    #[serde(alias = "unknown")]
    Memory,
}

impl Durability {
    /// All classes, strongest first.
    pub const ALL: [Self; 3] = [Self::Fdatasync, Self::Buffered, Self::Memory];

    /// The name used in plans and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Fdatasync => "fdatasync",
            Self::Buffered => "buffered",
            Self::Memory => "memory",
        }
    }
}
