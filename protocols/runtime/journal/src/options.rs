//! The settings of a journal: identity, segment size and durability.

use std::fmt;
use std::str::FromStr;

use strum::IntoEnumIterator;

use crate::JournalError;
use crate::frame::{BLOCK_BYTES, Identity};
use crate::group::GROUP_BYTES_MAX;

/// Default size of a segment: large enough that changing segments is rare, small enough that releasing them is prompt.
pub const SEGMENT_BYTES_DEFAULT: u64 = 64 << 20;

const SEGMENT_BYTES_MAX: u64 = 1 << 30;

/// What the journal does with a record before it acknowledges it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum Durability {
    /// Written and synced: survives a power failure.
    #[default]
    Fdatasync,
    /// Written, never synced: survives a crash of the process. After a power failure the journal may refuse to open.
    Buffered,
    /// Not written: no disk is used and no record is recovered.
    Memory,
}

impl Durability {
    fn name(self) -> &'static str {
        self.into()
    }
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// The text names no durability.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("durability {0:?} is not known; choose fdatasync, buffered or memory")]
pub struct UnknownDurability(String);

impl FromStr for Durability {
    type Err = UnknownDurability;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::iter().find(|mode| mode.name() == name).ok_or_else(|| UnknownDurability(name.to_owned()))
    }
}

/// Settings of one journal.
#[derive(Clone, Copy, Debug)]
pub struct JournalOptions {
    /// The replica that writes. The directory of any other replica is refused.
    pub identity: Identity,
    /// Bytes of each new segment: a multiple of 4 KiB, from 8 KiB to 1 GiB. A frame never spans two segments, so this also bounds
    /// a group. Hosts need at least the kernel's `RECORD_BYTES_MAX` and three blocks.
    pub segment_bytes: u64,
    /// When a record is acknowledged.
    pub durability: Durability,
}

impl JournalOptions {
    /// The defaults for `identity`.
    #[must_use]
    pub const fn new(identity: Identity) -> Self {
        Self { identity, segment_bytes: SEGMENT_BYTES_DEFAULT, durability: Durability::Fdatasync }
    }

    pub(crate) fn check(&self) -> Result<(), JournalError> {
        let (bytes, block_bytes) = (self.segment_bytes, BLOCK_BYTES);
        let block = block_bytes as u64;
        if bytes.is_multiple_of(block) && (2 * block..=SEGMENT_BYTES_MAX).contains(&bytes) {
            Ok(())
        } else {
            Err(JournalError::SegmentBytes { bytes, block_bytes })
        }
    }

    /// Maximum size of a frame in bytes: the space in a segment after its header, but at most `GROUP_BYTES_MAX`.
    pub(crate) fn group_bytes_max(&self) -> usize {
        let room = usize::try_from(self.segment_bytes).unwrap_or(usize::MAX) - BLOCK_BYTES;
        room.min(GROUP_BYTES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durabilities_are_parsed_from_their_names_and_unknown_names_are_refused() {
        for mode in Durability::iter() {
            assert_eq!(mode.to_string().parse(), Ok(mode));
        }
        assert!("fsync".parse::<Durability>().is_err());
    }
}
