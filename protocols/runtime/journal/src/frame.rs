//! The codec of frames, the only structure on disk. See the crate's documentation for the layout.

use std::fmt;
use std::ops::Range;

use bytes::{Buf, Bytes};
use qlab_kernel::{Lsn, NodeId, mutant};

/// Frames begin and end at multiples of this, so that no write touches a block of an earlier frame.
pub const BLOCK_BYTES: usize = 4096;
/// The format this crate writes. It also reads the earlier ones.
pub const FORMAT_VERSION: u16 = 3;
/// The format without marks. Its frames have zero in place of `segment_bytes`.
const UNMARKED_VERSION: u16 = 1;

pub(crate) const HEADER_BYTES: usize = 80;
/// Bytes of the length field before each record.
pub(crate) const LENGTH_BYTES: usize = 4;

const MAGIC: u32 = u32::from_le_bytes(*b"qlwf");
const CHECKSUM_AT: usize = HEADER_BYTES - 4;
/// Upper bound of the counts in a header, which no real journal reaches. A header with a higher count is forged; it is rejected,
/// so that no calculation overflows.
const COUNT_MAX: u64 = u64::MAX / 2;

/// The distance from the address of `bytes` to the next multiple of the size of a block.
pub(crate) fn padding_to_block(bytes: &[u8]) -> usize {
    bytes.as_ptr().addr().next_multiple_of(BLOCK_BYTES) - bytes.as_ptr().addr()
}

/// The replica that a journal belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster's number, the same on all its replicas.
    pub cluster: u64,
    /// Number of the replica.
    pub node: NodeId,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} of cluster {:016x}", self.node, self.cluster)
    }
}

/// Why there is no valid frame at a position, or why a valid one is not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    /// There is no header, or its checksum is wrong.
    #[error("no valid frame header")]
    NoHeader,
    /// The header has another format version.
    #[error("a frame in format {0}")]
    Version(u16),
    /// A valid header that names another position: a stale or misdirected write.
    #[error("a frame that belongs to segment {segment} at byte {offset}")]
    Misplaced {
        /// The segment that the header names.
        segment: u64,
        /// The offset that the header names, in bytes.
        offset: u64,
    },
    /// The frame reaches past the end of the segment.
    #[error("a frame cut off by the end of the segment")]
    CutOff,
    /// The payload's checksum is wrong.
    #[error("a frame with a wrong payload checksum")]
    Payload,
    /// The records' lengths do not fill the payload.
    #[error("a frame whose records do not fill it")]
    Records,
    /// A valid frame that does not continue the one before it: something in between was lost.
    #[error("a valid frame that does not continue the one before it")]
    Unlinked,
    /// There is no valid frame, although a later frame of this segment follows: the missing one was acknowledged.
    #[error("no valid frame, though one follows at byte {0}")]
    FollowedByFrame(u64),
    /// There is no valid frame, although every record up to this one was synced.
    #[error("no valid frame, though records up to {0} were synced")]
    Lost(Lsn),
    /// The file is shorter than when its segment was created.
    #[error("the file ends here, but had {segment_bytes} bytes when it was created")]
    Short {
        /// Size of the file when the segment was created, in bytes.
        segment_bytes: u32,
    },
    /// A whole segment is missing.
    #[error("the segment is missing")]
    Missing,
}

/// A frame's header. The frame at offset 0 opens its segment and holds no records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Frame {
    pub(crate) identity: Identity,
    pub(crate) incarnation: u64,
    pub(crate) segment: u64,
    pub(crate) offset: u64,
    /// Size of the segment when it was created, in bytes. The file is never shorter.
    pub(crate) segment_bytes: u32,
    /// The first record; without records, the next one.
    pub(crate) first: Lsn,
    pub(crate) needed_from: Lsn,
    /// The digest of the preceding frame, which may be in an earlier segment.
    pub(crate) previous: u64,
    pub(crate) records: u32,
    pub(crate) payload_bytes: u32,
    pub(crate) payload_checksum: u32,
}

impl Frame {
    /// Writes the header into `bytes`, a whole frame whose payload and padding are in place. Returns the digest that the next
    /// frame stores as `previous`.
    pub(crate) fn seal(mut self, bytes: &mut [u8]) -> u64 {
        self.payload_checksum = crc32c::crc32c(&bytes[HEADER_BYTES..]);
        self.write_fields(&mut bytes[..CHECKSUM_AT]);
        let checksum = header_checksum(bytes);
        bytes[CHECKSUM_AT..HEADER_BYTES].copy_from_slice(&checksum.to_le_bytes());
        digest(checksum, self.payload_checksum)
    }

    /// The header at the start of `bytes`, whatever position it names, and the frame's digest.
    pub(crate) fn read_header(bytes: &[u8]) -> Result<(Self, u64), Flaw> {
        let header = bytes.get(..HEADER_BYTES).ok_or(Flaw::NoHeader)?;
        let mut fields = header;
        if fields.get_u32_le() != MAGIC {
            return Err(Flaw::NoHeader);
        }
        let checksum = (&header[CHECKSUM_AT..]).get_u32_le();
        if checksum != header_checksum(header) {
            return Err(Flaw::NoHeader);
        }
        let version = fields.get_u16_le();
        if !(UNMARKED_VERSION..=FORMAT_VERSION).contains(&version) {
            return Err(Flaw::Version(version));
        }
        let frame = Self::read_fields(fields);
        // Records count from 1.
        if frame.first == Lsn::ZERO || frame.counts().iter().any(|count| *count > COUNT_MAX) {
            return Err(Flaw::NoHeader);
        }
        Ok((frame, digest(checksum, frame.payload_checksum)))
    }

    /// Whether the valid header at the start of `bytes` is in the format without marks.
    pub(crate) fn is_unmarked(bytes: &[u8]) -> bool {
        (&bytes[size_of_val(&MAGIC)..]).get_u16_le() == UNMARKED_VERSION
    }

    /// The header at `offset` of a segment and the frame's digest. Fails if the header names another position.
    pub(crate) fn read_placed(bytes: &[u8], segment: u64, offset: usize) -> Result<(Self, u64), Flaw> {
        let (frame, digest) = Self::read_header(bytes.get(offset..).unwrap_or_default())?;
        mutant!(UNCHECKED_POSITION, frame = Self { segment, offset: offset as u64, ..frame });
        if (frame.segment, frame.offset) == (segment, offset as u64) {
            Ok((frame, digest))
        } else {
            Err(Flaw::Misplaced { segment: frame.segment, offset: frame.offset })
        }
    }

    /// The whole frame at `offset` of a segment, checked to its last padding byte.
    pub(crate) fn read(bytes: &[u8], segment: u64, offset: usize) -> Result<(Self, u64), Flaw> {
        let (frame, digest) = Self::read_placed(bytes, segment, offset)?;
        let whole = bytes.get(offset..offset + frame.bytes()).ok_or(Flaw::CutOff)?;
        if crc32c::crc32c(&whole[HEADER_BYTES..]) != frame.payload_checksum {
            return Err(Flaw::Payload);
        }
        let payload = &whole[HEADER_BYTES..][..frame.payload_bytes as usize];
        if record_ranges(payload).try_fold(0, |count, range| range.map(|_| count + 1)) != Some(frame.records)
        {
            return Err(Flaw::Records);
        }
        Ok((frame, digest))
    }

    /// Size of the frame in bytes, including padding.
    pub(crate) const fn bytes(&self) -> usize {
        frame_bytes(self.payload_bytes as usize)
    }

    /// Number of the record after this frame's last.
    pub(crate) fn next(&self) -> Lsn {
        Lsn(self.first.0 + u64::from(self.records))
    }

    /// The records, sharing the memory of `segment`. The frame must have been read from it.
    pub(crate) fn records(&self, segment: &Bytes) -> impl Iterator<Item = (Lsn, Bytes)> {
        let start = usize::try_from(self.offset).expect("the frame was read from memory") + HEADER_BYTES;
        let payload = segment.slice(start..start + self.payload_bytes as usize);
        let ranges: Vec<_> = record_ranges(&payload).flatten().collect();
        (self.first.0..).map(Lsn).zip(ranges.into_iter().map(move |range| payload.slice(range)))
    }

    fn counts(&self) -> [u64; 5] {
        [self.incarnation, self.segment, self.offset, self.first.0, self.needed_from.0]
    }

    fn write_fields(&self, header: &mut [u8]) {
        let (version, node) = (u64::from(FORMAT_VERSION), u64::from(self.identity.node.0));
        let words = [
            u64::from(MAGIC) | version << 32 | node << 48,
            self.identity.cluster,
            self.incarnation,
            self.segment,
            self.offset | u64::from(self.segment_bytes) << 32,
            self.first.0,
            self.needed_from.0,
            self.previous,
            u64::from(self.records) | u64::from(self.payload_bytes) << 32,
        ];
        for (field, word) in header.chunks_mut(8).zip(words) {
            field.copy_from_slice(&word.to_le_bytes());
        }
        header[CHECKSUM_AT - 4..].copy_from_slice(&self.payload_checksum.to_le_bytes());
    }

    fn read_fields(mut fields: &[u8]) -> Self {
        let node = NodeId(fields.get_u16_le());
        Self {
            identity: Identity { cluster: fields.get_u64_le(), node },
            incarnation: fields.get_u64_le(),
            segment: fields.get_u64_le(),
            offset: fields.get_u32_le().into(),
            segment_bytes: fields.get_u32_le(),
            first: Lsn(fields.get_u64_le()),
            needed_from: Lsn(fields.get_u64_le()),
            previous: fields.get_u64_le(),
            records: fields.get_u32_le(),
            payload_bytes: fields.get_u32_le(),
            payload_checksum: fields.get_u32_le(),
        }
    }
}

/// Size in bytes of a frame with `payload_bytes` bytes of payload.
pub(crate) const fn frame_bytes(payload_bytes: usize) -> usize {
    (HEADER_BYTES + payload_bytes).next_multiple_of(BLOCK_BYTES)
}

fn header_checksum(frame: &[u8]) -> u32 {
    mutant!(SHORT_CHECKSUM, { return crate::mutants::checksum_without_needed_from(&frame[..CHECKSUM_AT]) });
    crc32c::crc32c(&frame[..CHECKSUM_AT])
}

/// Both checksums of a frame in one word. The header checksum covers the digest of the previous frame, which links the chain.
fn digest(header_checksum: u32, payload_checksum: u32) -> u64 {
    u64::from(header_checksum) << 32 | u64::from(payload_checksum)
}

/// Ranges of the records in a payload. The last item is `None` if the lengths do not fill the payload.
fn record_ranges(payload: &[u8]) -> impl Iterator<Item = Option<Range<usize>>> + '_ {
    let mut at = 0;
    std::iter::from_fn(move || {
        let rest = payload.get(at..).filter(|rest| !rest.is_empty())?;
        let range = rest.get(..LENGTH_BYTES).map(|mut length| {
            let start = at + LENGTH_BYTES;
            start..start + length.get_u32_le() as usize
        });
        let range = range.filter(|range| range.end <= payload.len());
        at = range.as_ref().map_or(payload.len(), |range| range.end);
        Some(range)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn sample() -> Frame {
        Frame {
            identity: Identity { cluster: 7, node: NodeId(2) },
            incarnation: 3,
            segment: 4,
            offset: 0,
            segment_bytes: 8192,
            first: Lsn(9),
            needed_from: Lsn(5),
            previous: 6,
            records: 1,
            payload_bytes: 8,
            payload_checksum: 0,
        }
    }

    fn sealed(frame: Frame, payload: &[u8]) -> Vec<u8> {
        let mut bytes = vec![0; frame.bytes()];
        bytes[HEADER_BYTES..][..payload.len()].copy_from_slice(payload);
        frame.seal(&mut bytes);
        bytes
    }

    #[test]
    fn frame_is_readable_only_at_its_own_position() {
        let bytes = Bytes::from(sealed(sample(), &[4, 0, 0, 0, 1, 2, 3, 4]));
        let (frame, _) = Frame::read(&bytes, 4, 0).unwrap();
        assert_eq!(Frame { payload_checksum: 0, ..frame }, sample());
        let records: Vec<_> = frame.records(&bytes).collect();
        assert_eq!(records, [(Lsn(9), Bytes::from_static(&[1, 2, 3, 4]))]);
        assert_eq!(Frame::read(&bytes, 5, 0), Err(Flaw::Misplaced { segment: 4, offset: 0 }));
    }

    #[test]
    fn zeros_wrong_record_lengths_and_truncated_frames_are_refused() {
        assert_eq!(Frame::read(&[0; BLOCK_BYTES], 0, 0), Err(Flaw::NoHeader));
        for payload in [[5, 0, 0, 0, 1, 2, 3, 4], [0; 8], [255; 8]] {
            assert_eq!(Frame::read(&sealed(sample(), &payload), 4, 0), Err(Flaw::Records));
        }
        let whole = sealed(sample(), &[4, 0, 0, 0, 1, 2, 3, 4]);
        assert_eq!(Frame::read(&whole[..BLOCK_BYTES - 1], 4, 0), Err(Flaw::CutOff));
    }

    #[test]
    fn a_header_whose_records_count_from_zero_is_refused() {
        let bytes = sealed(Frame { first: Lsn::ZERO, records: 0, payload_bytes: 0, ..sample() }, &[]);
        assert_eq!(Frame::read(&bytes, 4, 0), Err(Flaw::NoHeader));
    }

    proptest! {
        #[test]
        fn reading_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..200), offset in 0_usize..250) {
            prop_assert!(Frame::read(&bytes, 0, offset).is_err());
            prop_assert!(record_ranges(&bytes).count() <= bytes.len());
        }
    }
}
