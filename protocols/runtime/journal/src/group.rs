//! The records of the next commit, encoded directly into the buffer that is written.

use qlab_kernel::limits::RECORD_BYTES_MAX;
use qlab_kernel::{Lsn, Wire};

use crate::JournalError;
use crate::frame::{HEADER_BYTES, LENGTH_BYTES, frame_bytes, padding_to_block};

/// Maximum size of a commit frame in bytes. It also bounds the memory of pending records. It is several times the data that a
/// protocol's windows let wait for the disk, so a host sees high pressure long before it has to wait.
pub const GROUP_BYTES_MAX: usize = 32 << 20;

/// The records appended since the last commit.
#[derive(Debug)]
pub(crate) struct Group {
    /// Padding, room for the frame header, then the payload.
    bytes: Vec<u8>,
    /// The frame begins at the address of a block, unless the buffer has just grown. A direct write then needs no copy.
    padding: usize,
    records: u32,
    next: Lsn,
    needed_from: Lsn,
    limit_bytes: usize,
}

impl Group {
    /// An empty group whose first record will be `next` and whose frame is at most `limit_bytes` long.
    pub(crate) fn new(next: Lsn, needed_from: Lsn, limit_bytes: usize) -> Self {
        Self { bytes: vec![0; HEADER_BYTES], padding: 0, records: 0, next, needed_from, limit_bytes }
    }

    /// Adds a record. Panics unless `lsn` follows the last one; on an error nothing is added.
    pub(crate) fn push(&mut self, lsn: Lsn, record: &impl Wire) -> Result<(), JournalError> {
        assert_eq!(lsn, self.next, "record numbers must be consecutive");
        let start = self.bytes.len();
        self.bytes.extend_from_slice(&[0; LENGTH_BYTES]);
        record.encode(&mut self.bytes);
        let bytes = self.bytes.len() - start - LENGTH_BYTES;
        if let Err(error) = self.check(lsn, bytes) {
            self.bytes.truncate(start);
            return Err(error);
        }
        let length = u32::try_from(bytes).expect("records are far below 4 GiB");
        self.bytes[start..start + LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
        self.records += 1;
        self.next = lsn.next();
        Ok(())
    }

    fn check(&self, lsn: Lsn, bytes: usize) -> Result<(), JournalError> {
        let limit_bytes = RECORD_BYTES_MAX.min(self.limit_bytes - HEADER_BYTES - LENGTH_BYTES);
        if bytes > limit_bytes {
            Err(JournalError::RecordTooLong { lsn, bytes, limit_bytes })
        } else if frame_bytes(self.payload_bytes()) > self.limit_bytes {
            Err(JournalError::Full { lsn })
        } else {
            Ok(())
        }
    }

    /// Counts a record without storing it.
    pub(crate) fn skip(&mut self, lsn: Lsn) {
        assert_eq!(lsn, self.next, "record numbers must be consecutive");
        self.next = lsn.next();
    }

    /// Releases records below `lsn`. A lower `lsn` than before has no effect.
    pub(crate) fn release_below(&mut self, lsn: Lsn) {
        assert!(lsn <= self.next, "records that do not exist yet cannot be released");
        self.needed_from = self.needed_from.max(lsn);
    }

    /// Moves all records into `to`, which must be empty and end where this group begins. Takes the buffer of `to` in exchange.
    pub(crate) fn hand_over(&mut self, to: &mut Self) {
        assert!(to.is_empty() && to.next == self.first(), "groups are handed over in order");
        std::mem::swap(&mut self.bytes, &mut to.bytes);
        std::mem::swap(&mut self.padding, &mut to.padding);
        to.records = std::mem::take(&mut self.records);
        to.next = self.next;
        to.needed_from = self.needed_from;
    }

    /// Returns the frame, padded with zeros to its end and `ahead` bytes beyond. The caller fills in the header.
    pub(crate) fn frame(&mut self, ahead: usize) -> &mut [u8] {
        let whole = frame_bytes(self.payload_bytes()) + ahead;
        self.bytes.resize(self.padding + whole, 0);
        &mut self.bytes[self.padding..]
    }

    pub(crate) fn clear(&mut self) {
        self.padding = padding_to_block(&self.bytes);
        self.bytes.resize(self.padding + HEADER_BYTES, 0);
        self.records = 0;
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.records == 0
    }

    /// Whether more than half of the room is taken.
    pub(crate) const fn is_half_full(&self) -> bool {
        HEADER_BYTES + self.payload_bytes() > self.limit_bytes / 2
    }

    pub(crate) const fn payload_bytes(&self) -> usize {
        self.bytes.len() - self.padding - HEADER_BYTES
    }

    pub(crate) const fn records(&self) -> u32 {
        self.records
    }

    pub(crate) fn first(&self) -> Lsn {
        Lsn(self.next.0 - u64::from(self.records))
    }

    pub(crate) const fn next(&self) -> Lsn {
        self.next
    }

    pub(crate) const fn needed_from(&self) -> Lsn {
        self.needed_from
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_in_a_used_buffer_begins_at_a_block() {
        let mut group = Group::new(Lsn(1), Lsn(1), GROUP_BYTES_MAX);
        group.frame(1 << 16);
        group.clear();
        group.push(Lsn(1), &7_u64).unwrap();
        let frame = group.frame(0);
        assert_eq!((padding_to_block(frame), frame.len()), (0, frame_bytes(12)));
        assert_eq!(frame[HEADER_BYTES..][..13], [8, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0]);
    }
}
