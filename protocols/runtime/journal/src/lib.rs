//! The write-ahead log: segments, group commit, checksums, recovery.
//!
//! A journal keeps numbered records ([`Lsn`](qlab_kernel::Lsn)) in order. [`Journal::append`] encodes a record into the pending
//! group. [`Journal::commit`] writes the whole group as one frame and makes it durable with one fdatasync.
//! [`Journal::release_below`] releases the oldest records, and [`Journal::open`] returns those that were not released.
//! [`JournalThread`] runs the journal on its own thread, so that the replica continues while the disk works; records that arrive
//! meanwhile share the next commit.
//!
//! | module | holds |
//! |---|---|
//! | [`journal`] | the synchronous core: append, commit, release |
//! | [`thread`] | the core on its own thread, with counters and an adjustable delay |
//! | [`options`] | identity of the replica, segment size, durability |
//! | [`disk`] | the system calls as a trait, and a disk in memory |
//! | [`file_disk`] | the disk used in production: a directory of files |
//! | [`fault_disk`] | a disk in memory with injected faults, for tests and simulators |
//! | [`volatile_disk`] | makes the end of a real process a power failure |
//! | [`mod@inspect`] | every segment and frame of a journal, read-only |
//! | [`error`] | errors, distinguished by what the caller can do |
//! | `frame` | the codec of frames, the only structure on disk |
//! | `group` | pending records, encoded in the buffer that is written |
//! | `mark` | how far the journal was synced |
//! | `modelled_disk` | the disk of a prediction |
//! | `recovery` | reads a journal back and distinguishes torn writes from damage |
//!
//! # The format
//!
//! A journal is a directory of segments, numbered from 1 without a gap. The oldest segments are removed or reused once their
//! records are released. A segment is a sequence of frames, each a multiple of 4 KiB long. The frame at offset 0 is the segment's
//! header and holds no records; every other frame is one commit. All integers are little-endian.
//!
//! ```text
//! frame   := magic "qlwf", version u16, node u16, cluster u64      format and writer
//!            incarnation u64                                       number of the opening that wrote it, from 1
//!            segment u64, offset u32                               its own position
//!            segment_bytes u32                                     size of the segment when it was created
//!            first u64                                             its first record; without records, the next one
//!            needed_from u64                                       no recovery needs a record below this one
//!            previous u64                                          digest of the preceding frame, across segments
//!            records u32, payload_bytes u32
//!            payload_checksum u32                                  CRC32C of payload and padding
//!            header_checksum u32                                   CRC32C of everything above
//!            payload, zeros up to a multiple of 4 KiB
//! payload := (record_bytes u32, record)*                           records times
//! digest  := header_checksum << 32 | payload_checksum
//! ```
//!
//! Every frame contains the digest of its predecessor, and its own checksum covers that digest. So the frames form a chain: if a
//! write was lost or went to the wrong place, the digest in the next intact frame does not match. Zeros are not a valid frame.
//! Reused space contains old frames; they are invalid because they name another segment.
//!
//! Format 2 has the same layout as format 3, whose records may also hold Dynamo's deltas. Format 1 has no marks,
//! and zero in place of `segment_bytes`; until it is opened, damage to its last frame looks like a torn write.
//! An earlier journal continues in format 3, and its old frames stay as they are.
//!
//! # Recovery
//!
//! A commit is synced before the next one is written, so a crash can tear only the last frame of the last segment. Recovery drops
//! such a torn write: it was never acknowledged. A record that was synced may be a vote, a promise or an accepted entry. A
//! replica that forgets it can vote twice in a term, so the journal refuses to open without it.
//!
//! To distinguish the two cases, the journal writes a *mark* after each sync: all records so far are durable. The mark lies in
//! segment 0, away from the records. It is in the system's cache before the commit returns, and on the disk after 10 ms without a
//! commit or after [`MARKED_COMMITS_MAX`] commits. The journal is damaged, and does not open, if it has
//!
//! - an invalid frame that a later frame follows, or that was synced according to the mark;
//! - a frame that does not continue the chain, or a segment whose last frame is not the one that its successor names;
//! - a segment with records that is missing, empty, overwritten, replaced by an older copy, or shorter than it was.
//!
//! [`inspect()`] reads with the same code and comes to the same verdict.
//!
//! Every opening begins a new segment with a new incarnation. The header of that segment fixes where the previous segment ends.
//! Records are on stable storage before recovery returns them.
//!
//! # Guarantees and their tests
//!
//! | | guarantee | `tests/suite/` |
//! |---|---|---|
//! | W1 | after any power failure: all acknowledged records, then perhaps some of the next ones, without a gap | `crash`, `repeated_crashes` |
//! | W2 | a torn write at the end is cut off; damage to synced data is an error | `flips`: every bit of a segment; `damage`: whole files |
//! | W3 | a failed sync is final | `failing` |
//! | W4 | a frame identifies its writer, its position and its predecessor | `damage`, `failing`: lost and misdirected writes |
//! | W5 | a segment's name is durable before its frames are written | `crash` |
//! | W6 | no record is reported durable before it is | `threads` |
//! | W7 | records that recovery has returned stay, and a crash during recovery loses none | `crash`, `failing` |
//! | W8 | reserved and reused space is never read as frames | `crash`, `fuzz` |
//! | W9 | a full disk loses no acknowledged record | `failing` |
//!
//! `crash` tries every subset of unsynced sectors and names, and tears every sector. With the feature `mutants`, the suite seeds
//! a bug against each guarantee and shows which test detects it.
//!
//! # Trade-offs
//!
//! - In one case the journal still treats damage as a torn write: the power fails before the mark is on the disk, and the newest
//!   frame is damaged as well. That frame was synced less than 10 ms or [`MARKED_COMMITS_MAX`] commits before. To close this gap,
//!   each commit would have to wait for a second sync. A crash of the process alone leaves no gap.
//! - The journal cannot detect a disk that acknowledges a sync and then loses everything written, marks included. Neither can it
//!   detect that the whole directory was replaced by an older copy.
//! - Checksums detect accidents, not attacks: a program that can write to the directory can forge frames.
//! - A frame takes whole blocks. A single small record costs 4 KiB. In return, no write changes a block of an earlier frame, and
//!   the disk never has to read a block in order to change a part of it.
//! - Space is reserved when a segment begins. Small commits write zeros up to half a MiB ahead, so that the commits after them
//!   change no metadata and are faster. Zeroing in steps also avoids a long pause when a segment begins. Large commits write no
//!   zeros.
//! - Released segments are reused for new ones. Up to [`SPARE_SEGMENTS_PER_USED`] are kept for each segment in use; the others are
//!   removed. So a journal may take four times the space of its records.
//! - Recovery holds all unreleased records in memory. Hosts bound their number by taking snapshots.
//! - Without syncs ([`Durability::Buffered`]) the system writes frames to the disk in any order. After a power failure such a
//!   journal may be reported as damaged; after a crash of the process alone it never is.

#![forbid(unsafe_code)]

pub mod disk;
pub mod error;
pub mod fault_disk;
pub mod file_disk;
mod frame;
mod group;
pub mod inspect;
pub mod journal;
mod mark;
mod modelled_disk;
#[cfg(feature = "mutants")]
mod mutants;
pub mod options;
mod recovery;
mod sync_time;
pub mod thread;
pub mod volatile_disk;

pub use disk::{Disk, MemoryDisk};
pub use error::JournalError;
pub use fault_disk::{Fate, FaultDisk};
pub use file_disk::FileDisk;
pub use frame::{BLOCK_BYTES, FORMAT_VERSION, Flaw, Identity};
pub use group::GROUP_BYTES_MAX;
pub use inspect::{End, FrameReport, HeaderReport, Inspection, SegmentReport, inspect};
pub use journal::{
    Journal, MARKED_COMMITS_MAX, SPARE_SEGMENTS_PER_USED, Statistics, ZERO_AHEAD_BYTES,
    ZERO_AHEAD_FRAME_BYTES,
};
pub use modelled_disk::ModelledDisk;
pub use options::{Durability, JournalOptions, SEGMENT_BYTES_DEFAULT, UnknownDurability};
pub use thread::{Counters, JournalThread, Pressure};
pub use volatile_disk::VolatileDisk;
