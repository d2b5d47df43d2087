//! The synchronous core: append, commit, release.

use std::collections::VecDeque;

use bytes::Bytes;
use qlab_kernel::{Lsn, Wire, mutant};

use crate::frame::{BLOCK_BYTES, Frame, frame_bytes};
use crate::group::Group;
use crate::mark::{MARK_SEGMENT, MARK_SEGMENT_BYTES, MarkPlace};
use crate::options::{Durability, JournalOptions};
use crate::recovery::{Chain, FIRST_SEGMENT, Recovered, Sealed, recover};
use crate::{Disk, JournalError};

/// Maximum number of released segments that are kept for reuse, for each segment in use. A journal grows until a snapshot releases
/// most of it, and then grows again. With this many spare segments it never removes a file in between: a disk that is told at
/// once about removed blocks (`mount -o discard`) stalls for more than 100 ms, and every commit with it.
pub const SPARE_SEGMENTS_PER_USED: usize = 3;
/// Bytes of zeros that a small commit writes behind its frame when it reaches fresh space. This makes the file system turn
/// reserved blocks into written ones, so that the commits that follow change no metadata.
pub const ZERO_AHEAD_BYTES: u64 = 512 << 10;
/// Frames of at least this size write no zeros ahead: writing their bytes twice costs more than the metadata does.
pub const ZERO_AHEAD_FRAME_BYTES: u64 = 32 << 10;

/// Commits after which the mark is synced, even if the next commit follows at once.
pub const MARKED_COMMITS_MAX: u32 = 256;

/// Counts since the journal was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Commits that succeeded and wrote something.
    pub commits: u64,
    /// Syncs of records, one for each commit, and of marks. Zero if the journal is not synced at all.
    pub syncs: u64,
    /// Records committed.
    pub records: u64,
    /// Bytes of frames written, including padding but not the zeros written ahead.
    pub bytes: u64,
    /// Segments begun in the space of released ones.
    pub segments_recycled: u64,
}

/// An append-only log of numbered records.
#[derive(Debug)]
pub struct Journal<D> {
    disk: D,
    options: JournalOptions,
    incarnation: u64,
    pending: Group,
    active: Active,
    sealed: VecDeque<Sealed>,
    /// End of the chain of frames written so far.
    chain: Chain,
    /// The last record that was committed.
    durable: Lsn,
    /// Records below this one are released, as of the last commit.
    needed_from: Lsn,
    /// Where the next mark goes, and the number of marks written there since the last sync of a mark.
    mark_place: MarkPlace,
    marks: u32,
    poison: Option<String>,
    statistics: Statistics,
}

/// The segment that takes frames.
#[derive(Clone, Copy, Debug, Default)]
struct Active {
    number: u64,
    first: Lsn,
    /// Offset of the next frame.
    end: u64,
    /// Every byte below this offset has been written before, at least with zeros.
    written: u64,
}

impl<D: Disk> Journal<D> {
    /// Opens the journal on `disk`, or creates one if `disk` is empty. Returns the records that a recovery needs, in order: all
    /// that were acknowledged and not released, then possibly some that were not acknowledged yet. All of them are durable.
    pub fn open(mut disk: D, options: JournalOptions) -> Result<(Self, Vec<(Lsn, Bytes)>), JournalError> {
        options.check()?;
        if options.durability == Durability::Memory {
            return Ok((Self::new(disk, options, Recovered::empty(FIRST_SEGMENT)), Vec::new()));
        }
        let mut recovered = recover(&mut disk, options.identity)?;
        let records = std::mem::take(&mut recovered.records);
        let next_segment = recovered.next_segment;
        let mut journal = Self::new(disk, options, recovered);
        journal.begin_marks()?;
        journal.begin_segment(next_segment)?;
        Ok((journal, records))
    }

    fn new(disk: D, options: JournalOptions, recovered: Recovered) -> Self {
        let Recovered { sealed, chain, incarnation, needed_from, mark_place, .. } = recovered;
        Self {
            disk,
            options,
            incarnation: incarnation + 1,
            pending: Group::new(chain.next, needed_from, options.group_bytes_max()),
            active: Active::default(),
            sealed,
            chain,
            durable: chain.next.previous(),
            needed_from,
            mark_place,
            marks: 0,
            poison: None,
            statistics: Statistics::default(),
        }
    }

    /// Adds a record to the next commit. Panics unless `lsn` follows the last record's number. After [`JournalError::Full`],
    /// commit and append the record again.
    pub fn append(&mut self, lsn: Lsn, record: &impl Wire) -> Result<(), JournalError> {
        self.check_poison()?;
        if self.options.durability == Durability::Memory {
            self.pending.skip(lsn);
            self.durable = lsn;
            return Ok(());
        }
        self.pending.push(lsn, record)
    }

    /// Makes all appended records durable, with one write and one sync. Returns the number of the last durable record. An error
    /// is final: it is unknown which of the appended records are on the disk. The journal takes no more records and must be
    /// opened anew.
    pub fn commit(&mut self) -> Result<Lsn, JournalError> {
        let durable = self.commit_records()?;
        self.tidy()?;
        Ok(durable)
    }

    /// First part of [`commit`](Self::commit): when it returns, the records are durable.
    pub(crate) fn commit_records(&mut self) -> Result<Lsn, JournalError> {
        self.check_poison()?;
        self.commit_pending().inspect_err(|error| self.poison = Some(error.to_string()))?;
        Ok(self.durable)
    }

    /// Second part of [`commit`](Self::commit): maintenance that no record waits for. Returns whether there was any.
    pub(crate) fn tidy(&mut self) -> Result<bool, JournalError> {
        let is_mark_due = self.marks >= MARKED_COMMITS_MAX;
        if is_mark_due {
            self.sync_mark()?;
        }
        let has_spare = self.has_too_many_spare_segments();
        if has_spare {
            self.remove_oldest_segment().inspect_err(|error| self.poison = Some(error.to_string()))?;
        }
        Ok(is_mark_due || has_spare)
    }

    /// Releases all records below `lsn` with the next commit that writes something. After that commit no recovery returns them,
    /// and segments that hold no other records are reused or removed.
    pub fn release_below(&mut self, lsn: Lsn) {
        self.pending.release_below(lsn);
    }

    /// Syncs the mark, so that recovery recognises damaged records after a power failure as well, instead of taking them for torn
    /// ones (see the [crate]). Call it when there is nothing to commit. An error is final, like one of [`commit`](Self::commit).
    pub fn sync_mark(&mut self) -> Result<(), JournalError> {
        self.check_poison()?;
        self.statistics.syncs +=
            u64::from(self.marks > 0 && self.options.durability == Durability::Fdatasync);
        self.make_mark_durable().inspect_err(|error| self.poison = Some(error.to_string()))
    }

    /// Whether the newest mark is not durable yet.
    pub(crate) const fn has_unsynced_mark(&self) -> bool {
        self.marks > 0
    }

    /// The last durable record; zero if there has never been one.
    pub const fn durable(&self) -> Lsn {
        self.durable
    }

    /// The settings that the journal was opened with.
    pub const fn options(&self) -> &JournalOptions {
        &self.options
    }

    /// Counts since the journal was opened.
    pub const fn statistics(&self) -> Statistics {
        self.statistics
    }

    /// Takes over the records of a group that was filled elsewhere; the next commit writes them.
    pub(crate) fn take(&mut self, group: &mut Group) {
        group.hand_over(&mut self.pending);
    }

    /// An empty group whose first record continues this journal.
    pub(crate) fn group(&self) -> Group {
        Group::new(self.pending.next(), self.pending.needed_from(), self.options.group_bytes_max())
    }

    fn check_poison(&self) -> Result<(), JournalError> {
        self.poison.clone().map_or(Ok(()), |because| Err(JournalError::Poisoned { because }))
    }

    fn commit_pending(&mut self) -> Result<(), JournalError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let bytes = frame_bytes(self.pending.payload_bytes()) as u64;
        if self.active.end + bytes > self.options.segment_bytes {
            self.roll()?;
        }
        self.write_frame(bytes)?;
        self.sync_active()?;
        self.write_mark()?;
        self.durable = self.chain.next.previous();
        self.statistics.commits += 1;
        self.statistics.bytes += bytes;
        self.statistics.records += u64::from(self.pending.records());
        self.needed_from = self.pending.needed_from();
        self.pending.clear();
        Ok(())
    }

    /// Writes the pending group as one frame at the end of the active segment.
    fn write_frame(&mut self, bytes: u64) -> Result<(), JournalError> {
        let Active { number, end, written, .. } = self.active;
        let header = Frame {
            first: self.pending.first(),
            needed_from: self.pending.needed_from(),
            records: self.pending.records(),
            payload_bytes: u32::try_from(self.pending.payload_bytes()).expect("groups are far below 4 GiB"),
            ..self.blank_frame()
        };
        let ahead = self.zeros_ahead(bytes);
        let whole = self.pending.frame(usize::try_from(ahead).expect("below 1 MiB"));
        let digest = header.seal(&mut whole[..header.bytes()]);
        self.disk.write_at(number, end, whole).map_err(JournalError::disk("writing", number))?;
        self.active.end = end + bytes;
        self.active.written = written.max(end + bytes + ahead);
        self.chain = Chain::after(&header, digest);
        Ok(())
    }

    /// Bytes of zeros to write behind a frame of `bytes` bytes.
    fn zeros_ahead(&self, bytes: u64) -> u64 {
        let end = self.active.end + bytes;
        if end <= self.active.written || bytes >= ZERO_AHEAD_FRAME_BYTES {
            return 0;
        }
        ZERO_AHEAD_BYTES.min(self.options.segment_bytes - end)
    }

    /// A frame at the end of the active segment, still without records.
    fn blank_frame(&self) -> Frame {
        Frame {
            identity: self.options.identity,
            incarnation: self.incarnation,
            segment: self.active.number,
            offset: self.active.end,
            segment_bytes: self.options.segment_bytes.try_into().expect("segments are at most 1 GiB"),
            first: self.chain.next,
            needed_from: self.needed_from,
            previous: self.chain.digest,
            records: 0,
            payload_bytes: 0,
            payload_checksum: 0,
        }
    }

    /// Reserves space for the marks and writes a durable one for the records that recovery has made durable.
    fn begin_marks(&mut self) -> Result<(), JournalError> {
        let room = self.disk.reserve(MARK_SEGMENT, MARK_SEGMENT_BYTES);
        room.map_err(JournalError::disk("reserving", MARK_SEGMENT))?;
        self.sync_names("naming", MARK_SEGMENT)?;
        self.write_mark()?;
        self.make_mark_durable()
    }

    /// Writes a mark: every record so far was synced. The mark is in the system's cache before the commit returns.
    fn write_mark(&mut self) -> Result<(), JournalError> {
        let mark = Frame {
            segment: MARK_SEGMENT,
            segment_bytes: MARK_SEGMENT_BYTES as u32,
            offset: self.mark_place.offset(),
            ..self.blank_frame()
        };
        let mut bytes = [0; BLOCK_BYTES];
        mark.seal(&mut bytes);
        let written = self.disk.write_at(MARK_SEGMENT, mark.offset, &bytes);
        written.map_err(JournalError::disk("writing", MARK_SEGMENT))?;
        self.marks += 1;
        Ok(())
    }

    fn make_mark_durable(&mut self) -> Result<(), JournalError> {
        if std::mem::take(&mut self.marks) > 0 && self.options.durability == Durability::Fdatasync {
            self.disk.sync_data(MARK_SEGMENT).map_err(JournalError::disk("syncing", MARK_SEGMENT))?;
            // The mark just synced is not overwritten until the next one is durable.
            self.mark_place = self.mark_place.other();
        }
        Ok(())
    }

    fn sync_active(&mut self) -> Result<(), JournalError> {
        if self.options.durability == Durability::Buffered {
            return Ok(());
        }
        self.statistics.syncs += 1;
        let number = self.active.number;
        let synced = self.disk.sync_data(number);
        mutant!(RETRIED_SYNC, synced = synced.or_else(|_| self.disk.sync_data(number)));
        synced.map_err(JournalError::disk("syncing", number))
    }

    /// Closes the active segment and begins the next one, in the space of a released segment if there is one.
    fn roll(&mut self) -> Result<(), JournalError> {
        let next = self.active.number + 1;
        self.sealed.push_back(Sealed { number: self.active.number, first: self.active.first });
        // The segment just closed is never reused: until the next one has records, only this one holds the latest record number.
        let recycle = self.sealed.len() > 1 && self.released() > 0;
        if recycle {
            let oldest = self.sealed.pop_front().expect("at least two segments are sealed").number;
            self.disk.rename(oldest, next).map_err(JournalError::disk("recycling", oldest))?;
        }
        self.begin_segment(next)?;
        if recycle {
            self.active.written = self.options.segment_bytes;
            self.statistics.segments_recycled += 1;
        }
        Ok(())
    }

    /// Makes `number` the active segment. First its name becomes durable, then its header, and only then frames are written. In
    /// this order a crash never leaves a header under a name that still belongs to another segment.
    fn begin_segment(&mut self, number: u64) -> Result<(), JournalError> {
        let room = self.disk.reserve(number, self.options.segment_bytes);
        room.map_err(JournalError::disk("reserving", number))?;
        self.sync_names("naming", number)?;
        self.active = Active { number, first: self.chain.next, end: 0, written: BLOCK_BYTES as u64 };
        let header = self.blank_frame();
        let mut bytes = [0; BLOCK_BYTES];
        let digest = header.seal(&mut bytes);
        self.disk.write_at(number, 0, &bytes).map_err(JournalError::disk("writing", number))?;
        self.disk.sync_data(number).map_err(JournalError::disk("syncing", number))?;
        self.active.end = BLOCK_BYTES as u64;
        self.chain = Chain::after(&header, digest);
        Ok(())
    }

    fn sync_names(&mut self, doing: &'static str, number: u64) -> Result<(), JournalError> {
        mutant!(UNSYNCED_DIRECTORY, { return Ok(()) });
        self.disk.sync_directory().map_err(JournalError::disk(doing, number))
    }

    /// Number of sealed segments, from the oldest, whose records are all released.
    fn released(&self) -> usize {
        let ends = self.sealed.iter().skip(1).map(|sealed| sealed.first).chain([self.active.first]);
        let ends = ends.take(self.sealed.len());
        let needed_from = mutant!(self.needed_from, EARLY_REMOVAL, self.pending.needed_from());
        ends.take_while(|next| *next <= needed_from).count()
    }

    fn has_too_many_spare_segments(&self) -> bool {
        let released = self.released();
        let used = self.sealed.len() + 1 - released;
        released > SPARE_SEGMENTS_PER_USED * used
    }

    /// At most one segment is removed after each commit: a crash leaves no gap, and no commit waits for several removals.
    fn remove_oldest_segment(&mut self) -> Result<(), JournalError> {
        let oldest = self.sealed.pop_front().expect("released segments are sealed").number;
        self.disk.remove(oldest).map_err(JournalError::disk("removing", oldest))?;
        mutant!(UNSYNCED_REMOVAL, { return Ok(()) });
        self.sync_names("removing", oldest)
    }
}
