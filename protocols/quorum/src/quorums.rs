//! Quorum sizes.

use qlab_parts::ConfigError;
use qlab_parts::config::{in_range, require};

/// Number of replicas that must answer, out of the N that hold a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    /// R: answers that a read needs, and in ABD also the first phase of a write.
    pub read: usize,
    /// W: replicas that must hold a write durably before it is acknowledged.
    pub write: usize,
}

impl Quorums {
    /// The smallest quorums of equal size that intersect.
    #[must_use]
    pub const fn majorities(replicas: usize) -> Self {
        Self { read: replicas / 2 + 1, write: replicas / 2 + 1 }
    }

    /// The given sizes. A missing size becomes the smallest one that intersects the other; without any, both are majorities.
    #[must_use]
    pub fn given(read: Option<usize>, write: Option<usize>, replicas: usize) -> Self {
        let other = |size: usize| (replicas + 1).saturating_sub(size);
        match (read, write) {
            (Some(read), Some(write)) => Self { read, write },
            (Some(read), None) => Self { read, write: other(read) },
            (None, Some(write)) => Self { read: other(write), write },
            (None, None) => Self::majorities(replicas),
        }
    }

    /// Checks that each quorum has 1 to `replicas` members.
    pub(crate) fn check_sizes(self, replicas: usize) -> Result<(), ConfigError> {
        in_range("quorum_read", self.read, 1..=replicas)?;
        in_range("quorum_write", self.write, 1..=replicas)
    }

    /// Whether every read quorum shares a replica with every write quorum.
    #[must_use]
    pub const fn meet(self, replicas: usize) -> bool {
        self.read + self.write > replicas
    }

    /// Checks the sizes, and that every read quorum shares a replica with every write quorum.
    pub(crate) fn check_meeting(self, replicas: usize) -> Result<(), ConfigError> {
        self.check_sizes(replicas)?;
        let Self { read, write } = self;
        require(self.meet(replicas), || {
            format!(
                "quorum_read = {read} and quorum_write = {write} of {replicas} replicas can be disjoint: their sum \
                 must be above {replicas}"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majorities_intersect_and_a_missing_size_intersects_the_given_one() {
        for replicas in 1..=9 {
            assert_eq!(Quorums::majorities(replicas).check_meeting(replicas), Ok(()));
            for size in 1..=replicas {
                assert_eq!(Quorums::given(Some(size), None, replicas).check_meeting(replicas), Ok(()));
                assert_eq!(Quorums::given(None, Some(size), replicas).check_meeting(replicas), Ok(()));
            }
        }
    }
}
