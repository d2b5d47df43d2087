//! Which kinds of operations a load has tried, and which of them have ever had the answer that a verdict needs.

use serde::{Deserialize, Serialize};

/// A kind of operation, with the answer that shows that the system has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// A read during the load is answered.
    Read,
    /// A write is acknowledged. Those before the load do not count.
    Write,
    /// A compare-and-set replaces the value that was read.
    Swap,
    /// A compare-and-set finds another value than it expects.
    StaleSwap,
    /// A compare-and-set finds its key absent.
    AbsentSwap,
    /// A lock is granted.
    Grant,
    /// A client must wait for a lock, or finds a register taken.
    Contest,
}

impl Check {
    const ALL: [Self; 7] =
        [Self::Read, Self::Write, Self::Swap, Self::StaleSwap, Self::AbsentSwap, Self::Grant, Self::Contest];

    const fn bit(self) -> u8 {
        1 << self as u8
    }
}

/// The checks of a run, from the start of its load.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    tried: u8,
    passed: u8,
}

impl Tally {
    /// Whether an operation had this answer.
    #[must_use]
    pub const fn has_passed(self, check: Check) -> bool {
        self.passed & check.bit() != 0
    }

    /// The kinds of operations that were tried and never had their answer.
    pub fn failures(self) -> impl Iterator<Item = Check> {
        Check::ALL.into_iter().filter(move |check| self.was_tried(*check) && !self.has_passed(*check))
    }

    pub(crate) const fn was_tried(self, check: Check) -> bool {
        self.tried & check.bit() != 0
    }

    pub(crate) const fn tried(&mut self, check: Check) {
        self.tried |= check.bit();
    }

    pub(crate) const fn passed(&mut self, check: Check) {
        self.passed |= check.bit();
    }

    /// Adds the checks of another generator.
    pub(crate) const fn merge(&mut self, other: Self) {
        self.tried |= other.tried;
        self.passed |= other.passed;
    }
}
