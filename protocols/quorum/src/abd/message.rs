//! Messages between ABD replicas.

use bytes::Bytes;
use qlab_kernel::fields::Key;
use qlab_kernel::wire;
use qlab_parts::steps::{self, Steps};

use super::tag::{Tag, VERSION_BYTES, Version};

/// Steps of one or more operations, sent together.
pub type Message = Steps<Step>;

/// A request or an answer. `round` identifies the request and is unique per coordinator, across restarts; an answer repeats it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// First phase of a write, or of a read of a large value: asks for the tag of a register.
    AskTag {
        /// Identifies the request.
        round: u64,
        /// The register's key.
        key: Bytes,
    },
    /// Answers [`Step::AskTag`].
    ToldTag {
        /// Round of the request.
        round: u64,
        /// The tag held. That of a large value is durable. Others need not be: the writer may choose a higher one in either case.
        tag: Tag,
    },
    /// First phase of a read: asks for the version of a register.
    Ask {
        /// Identifies the request.
        round: u64,
        /// The register's key.
        key: Bytes,
    },
    /// Answers [`Step::Ask`].
    Told {
        /// Round of the request.
        round: u64,
        /// The version held, which is durable.
        version: Version,
    },
    /// Second phase of a write, or write-back of a read: store this version unless a later one is held.
    Store {
        /// Identifies the request.
        round: u64,
        /// The register's key.
        key: Bytes,
        /// The version to store.
        version: Version,
    },
    /// Answers [`Step::Store`].
    Stored {
        /// Round of the request.
        round: u64,
        /// The tag of the request. The replica durably holds this tag or a higher one.
        tag: Tag,
    },
}

/// Upper bound of a step's size without key and value, in bytes.
const STEP_BYTES: usize = 16 + VERSION_BYTES;

impl steps::Step for Step {
    fn bytes_max(&self) -> usize {
        let (key_bytes, value_bytes) = match self {
            Self::AskTag { key, .. } | Self::Ask { key, .. } => (key.len(), 0),
            Self::Told { version, .. } => (0, version.value_bytes()),
            Self::Store { key, version, .. } => (key.len(), version.value_bytes()),
            Self::ToldTag { .. } | Self::Stored { .. } => (0, 0),
        };
        STEP_BYTES + key_bytes + value_bytes
    }

    fn is_bulk(&self) -> bool {
        matches!(self, Self::Told { .. } | Self::Store { .. })
    }
}

impl Step {
    /// The round of the request, or of the request that is answered.
    #[must_use]
    pub const fn round(&self) -> u64 {
        match self {
            Self::AskTag { round, .. }
            | Self::ToldTag { round, .. }
            | Self::Ask { round, .. }
            | Self::Told { round, .. }
            | Self::Store { round, .. }
            | Self::Stored { round, .. } => *round,
        }
    }

    /// Whether a correct replica can send this step.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        match self {
            Self::AskTag { .. } | Self::Ask { .. } => true,
            Self::ToldTag { tag, .. } => *tag == Tag::ZERO || tag.is_given(),
            Self::Told { version, .. } => version.is_sound(),
            Self::Store { version, .. } => version.tag.is_given(),
            Self::Stored { tag, .. } => tag.is_given(),
        }
    }
}

wire!(enum Step {
    0 => AskTag { round, key: Key },
    1 => ToldTag { round, tag },
    2 => Ask { round, key: Key },
    3 => Told { round, version },
    4 => Store { round, key: Key, version },
    5 => Stored { round, tag },
});

#[cfg(test)]
mod tests {
    use super::*;
    use qlab_kernel::{NodeId, Wire};
    use qlab_parts::steps::Step as _;

    #[test]
    fn encoded_steps_are_not_longer_than_bytes_max() {
        let (round, key) = (1, Bytes::from_static(b"key"));
        let tag = Tag { timestamp: 2, writer: NodeId(3), incarnation: 4 };
        let version = Version { tag, value: Some(Bytes::from_static(b"value")) };
        for step in [
            Step::AskTag { round, key: key.clone() },
            Step::ToldTag { round, tag },
            Step::Ask { round, key: key.clone() },
            Step::Told { round, version: version.clone() },
            Step::Store { round, key, version },
            Step::Stored { round, tag },
        ] {
            let bytes = step.to_bytes();
            assert!(bytes.len() <= step.bytes_max(), "{step:?}");
            assert_eq!(Step::decode_all(bytes.into()), Ok(step));
        }
    }
}
