//! What a replica of an eventually consistent store tells its observers. No protocol depends on it.

use crate::NodeId;

/// Summary of what a replica stores. A store has converged when all replicas of each range report the same hash, and nothing is in
/// transit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Content {
    /// Number and hash of each range of keys that this replica stores. Deleted keys do not count.
    pub ranges: Vec<(u16, u64)>,
    /// Writes and keys that this replica keeps outside these ranges, and that may still change one.
    pub in_transit: u64,
}

/// A replica has stored a version of a key. Reads return it, or a later one, once the records of the same burst are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The key.
    pub key: KeyTag,
    /// The version.
    pub version: Version,
}

/// A write's version, as the number in its [`Outcome`](crate::Outcome) gives it. A replica that holds a version reflects all writes of
/// that key with the same `writer` and no higher `count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The replica that numbered the write; replica 0 if all writes of a key are in one order.
    pub writer: NodeId,
    /// The write's place in that order.
    pub count: u64,
}

/// Stands for a key in observations. Keys of up to eight bytes have different tags if their lengths are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyTag(pub u64);

impl KeyTag {
    /// The tag of a key.
    #[must_use]
    pub fn of(key: &[u8]) -> Self {
        Self(key.iter().fold(0, |tag: u64, byte| tag.rotate_left(8) ^ u64::from(*byte)))
    }

    /// Whether the key is in a sample of one key in `one_in`; 0 samples none. Clients and replicas choose the same keys.
    #[must_use]
    pub const fn is_sampled(self, one_in: u32) -> bool {
        // Keys often differ only in a few bits. Both multiplications and the shift spread those over the upper half.
        let spread = self.0.wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let spread = (spread ^ spread >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        one_in > 0 && ((spread >> 32) as u32).is_multiple_of(one_in)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_of_consecutive_keys_has_about_the_requested_size() {
        let sampled = |one_in| {
            (0..64_000).filter(|key| KeyTag::of(format!("{key:08x}").as_bytes()).is_sampled(one_in)).count()
        };
        assert_eq!((sampled(0), sampled(1)), (0, 64_000));
        assert!((900..1100).contains(&sampled(64)), "{}", sampled(64));
    }
}
