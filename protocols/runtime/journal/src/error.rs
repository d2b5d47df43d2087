//! Errors of a journal, distinguished by what the caller can do.

use std::io;

use qlab_kernel::Lsn;

use crate::frame::{Flaw, Identity};

/// Why an operation of the journal failed.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// A record is larger than any frame can hold. Only this record is refused.
    #[error("record {lsn} has {bytes} bytes; the journal takes {limit_bytes} at most")]
    RecordTooLong {
        /// The record's number.
        lsn: Lsn,
        /// Size of the record in bytes.
        bytes: usize,
        /// Maximum size of a record in bytes.
        limit_bytes: usize,
    },
    /// The pending group is full. Commit, then append the same record again.
    #[error("the pending group is full at record {lsn}; commit first")]
    Full {
        /// The record that did not fit.
        lsn: Lsn,
    },
    /// The segment size is not a valid one.
    #[error("segment_bytes is {bytes}, but must be a multiple of {block_bytes}, from 8 KiB to 1 GiB")]
    SegmentBytes {
        /// The configured size in bytes.
        bytes: u64,
        /// Size of a block in bytes.
        block_bytes: usize,
    },
    /// The disk is full. No acknowledged record is lost: make space, then open the journal again.
    #[error("no space left for segment {segment}; make space, then open the journal again")]
    NoSpace {
        /// The segment that needed the space.
        segment: u64,
        /// The error that the system returned.
        source: io::Error,
    },
    /// The disk failed. Its content beyond the last acknowledged record is unknown: never retry, end the process.
    #[error("segment {segment}: {doing} failed; check the disk, then open the journal again")]
    Disk {
        /// The operation that failed.
        doing: &'static str,
        /// Number of the segment.
        segment: u64,
        /// The error that the system returned.
        source: io::Error,
    },
    /// An earlier call failed and stopped the journal. Open it again.
    #[error("the journal stopped after an earlier error: {because}")]
    Poisoned {
        /// The first failure.
        because: String,
    },
    /// Acknowledged records are damaged or missing, and opening the journal would lose them. Restore the directory from a copy,
    /// or remove the replica from its cluster and let it join anew.
    #[error(
        "segment {segment} is damaged at byte {offset}: {flaw}; \
         restore it from a copy, or let the replica join anew"
    )]
    Damaged {
        /// Number of the segment.
        segment: u64,
        /// Offset in the segment, in bytes.
        offset: u64,
        /// The flaw at this offset.
        flaw: Flaw,
    },
    /// The directory belongs to another cluster or another replica. Give each replica its own directory.
    #[error(
        "segment {segment} was written by {found}, but this is {wanted}; give each replica its own directory"
    )]
    WrongIdentity {
        /// Number of the segment.
        segment: u64,
        /// The replica that wrote the segment.
        found: Identity,
        /// The replica that tried to open it.
        wanted: Identity,
    },
    /// The journal has a format that this program does not support. Use the program that wrote it.
    #[error("segment {segment} is in format {found}; this program reads formats up to {supported}")]
    Version {
        /// Number of the segment.
        segment: u64,
        /// Format version of the segment.
        found: u16,
        /// The newest format version that this program reads.
        supported: u16,
    },
}

impl JournalError {
    /// Converts an error of the disk. `doing` names the operation that failed.
    pub(crate) fn disk(doing: &'static str, segment: u64) -> impl FnOnce(io::Error) -> Self {
        move |source| match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Self::NoSpace { segment, source },
            _ => Self::Disk { doing, segment, source },
        }
    }
}
