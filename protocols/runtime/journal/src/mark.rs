//! The mark: how far the journal was synced, stored outside the segments that hold records.
//!
//! After a crash the last frame can be invalid for two reasons. Either the crash cut its write short: then it was never
//! acknowledged and is dropped. Or it was synced and damaged later: then it may hold a vote, and dropping it would allow a second
//! one. The segment alone does not show which. So a mark is written after each sync. Its `first` is the number of the next
//! record: every record below it was synced.
//!
//! A mark is a frame without records in segment 0, which has room for two. It is written after the sync that it records, never
//! before, and is itself synced only from time to time. Between two such syncs only one of the two places is written: the other
//! one holds a durable mark at every moment.

use crate::frame::{BLOCK_BYTES, Flaw, Frame};

/// The segment that holds the marks.
pub(crate) const MARK_SEGMENT: u64 = 0;
/// Room for two marks of one block each.
pub(crate) const MARK_SEGMENT_BYTES: u64 = 2 * BLOCK_BYTES as u64;

/// The place of the next mark.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MarkPlace {
    is_second: bool,
}

impl MarkPlace {
    pub(crate) const FIRST: Self = Self { is_second: false };

    pub(crate) const fn offset(self) -> u64 {
        if self.is_second { BLOCK_BYTES as u64 } else { 0 }
    }

    pub(crate) const fn other(self) -> Self {
        Self { is_second: !self.is_second }
    }
}

/// The newest mark in the bytes of its segment, and the place for the next one.
pub(crate) fn newest(bytes: &[u8]) -> Result<(Frame, MarkPlace), Flaw> {
    let places = [MarkPlace::FIRST, MarkPlace::FIRST.other()];
    let read = |place: MarkPlace| {
        let offset = usize::try_from(place.offset()).expect("two blocks fit into memory");
        Frame::read(bytes, MARK_SEGMENT, offset).map(|(mark, _)| (mark, place.other()))
    };
    let [one, other] = places.map(read);
    match (one, other) {
        (Ok(one), Ok(other)) => Ok(if one.0.first >= other.0.first { one } else { other }),
        (one, other) => one.or(other),
    }
}
