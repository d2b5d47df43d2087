//! Tags, which order the values of a key.

use bytes::Bytes;
use qlab_kernel::fields::OptionalValue;
use qlab_kernel::{NodeId, wire};

/// Orders the values of a key. Each tag is given to one value: it contains the writer's number and incarnation, so neither two
/// writers nor two incarnations of one writer create the same tag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tag {
    /// Higher than the timestamp of every write that was acknowledged before this one began.
    pub timestamp: u64,
    /// The replica that chose the tag.
    pub writer: NodeId,
    /// Incarnation of the writer.
    pub incarnation: u32,
}

impl Tag {
    /// Lower than the tag of every value: the key was never written.
    pub const ZERO: Self = Self { timestamp: 0, writer: NodeId(0), incarnation: 0 };
    /// The highest valid timestamp. No cluster lives long enough to reach it, and arithmetic on it cannot overflow.
    pub(crate) const TIMESTAMP_MAX: u64 = 1 << 62;

    /// The tag with the next timestamp, for this writer and incarnation.
    #[must_use]
    pub const fn next_of(self, writer: NodeId, incarnation: u32) -> Self {
        Self { timestamp: self.timestamp + 1, writer, incarnation }
    }

    /// Whether a value may have this tag: the timestamp is 1 to `TIMESTAMP_MAX`.
    #[must_use]
    pub fn is_given(self) -> bool {
        (1..=Self::TIMESTAMP_MAX).contains(&self.timestamp)
    }
}

impl std::fmt::Display for Tag {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}.{}", self.timestamp, self.writer, self.incarnation)
    }
}

wire!(struct Tag { timestamp, writer, incarnation });

/// A value and its tag.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Version {
    /// Orders this version among those of the key.
    pub tag: Tag,
    /// `None` if the key is deleted or was never written.
    pub value: Option<Bytes>,
}

/// Upper bound of a version's size without its value, in bytes.
pub(crate) const VERSION_BYTES: usize = 32;

impl Version {
    /// Length of the value in bytes; 0 without a value.
    #[must_use]
    pub fn value_bytes(&self) -> usize {
        self.value.as_ref().map_or(0, Bytes::len)
    }

    /// Whether a correct replica can hold this version: one without a tag has no value.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        self.tag.is_given() || (self.tag == Tag::ZERO && self.value.is_none())
    }
}

wire!(struct Version { tag, value: OptionalValue });

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn tags_differ_between_writers_and_incarnations_and_exceed_earlier_tags(
            timestamp in 0..Tag::TIMESTAMP_MAX, one in (0_u16..64, 1_u32..9), other in (0_u16..64, 1_u32..9),
        ) {
            let seen = Tag { timestamp, writer: NodeId(63), incarnation: 9 };
            let next = |(writer, incarnation): (u16, u32)| seen.next_of(NodeId(writer), incarnation);
            prop_assert!(next(one) > seen && next(one).is_given());
            prop_assert_eq!(next(one) == next(other), one == other);
        }
    }
}
