//! Whether the system was correct.

use serde::{Deserialize, Serialize};

/// Which guarantee was checked, and whether it was kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The history is linearizable, and all replicas applied the same operations.
    Linearizable,
    /// All replicas applied the same operations. No system gets this verdict: the name is kept for programs that mention it.
    Agreement,
    /// Writes are linearizable, and none was lost. Reads may be stale, but return only values whose write had begun.
    Ordered,
    /// The replicas were compared and are equal, every value that was read was written to its key, and no acknowledged write was
    /// lost except to one that may follow it.
    Converged,
    /// No two clients held a lock at the same time, tokens followed the order of grants, and all replicas applied the same
    /// operations.
    Exclusive,
    /// The true time was within every interval that was claimed to contain it, every clock claimed a useful one, and no clock
    /// was stepped.
    Sound,
    /// No clock claimed to know the time, because no majority of its references agreed.
    Refused,
    /// The history may be correct or not: the checker's budget was spent, the final state could not be read, or operations that decide the
    /// verdict have never succeeded.
    Unknown,
    /// The history was not checked.
    #[default]
    Unchecked,
    /// A guarantee was violated.
    #[serde(rename = "VIOLATED")]
    Violated,
}

impl Verdict {
    /// The name used in files and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::Agreement => "agreement",
            Self::Ordered => "ordered",
            Self::Converged => "converged",
            Self::Exclusive => "exclusive",
            Self::Sound => "sound",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
            Self::Unchecked => "unchecked",
            Self::Violated => "VIOLATED",
        }
    }

    /// Whether a guarantee was checked and kept.
    pub fn holds(self) -> bool {
        matches!(
            self,
            Self::Linearizable
                | Self::Agreement
                | Self::Ordered
                | Self::Converged
                | Self::Exclusive
                | Self::Sound
        )
    }
}
