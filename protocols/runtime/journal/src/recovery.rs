//! Reads a journal back. The result is every synced record in order, or an error with the position of the damage.
//!
//! A commit writes one frame and syncs it before the next one begins. So a crash can tear only the last frame of the last
//! segment, and only if that frame was not synced according to the [mark](crate::mark). Every other flaw is damage to synced
//! data: an invalid frame that was synced or that a later frame follows, a frame that does not continue the one before it, a
//! segment that does not end with the frame that its successor names, or a file that is shorter than it was.
//!
//! [`Recovery`] only reads. An inspection runs the same code and comes to the same result.

use std::collections::VecDeque;
use std::io;

use bytes::Bytes;
use qlab_kernel::{Lsn, mutant};

use crate::frame::{BLOCK_BYTES, FORMAT_VERSION, Flaw, Frame, Identity};
use crate::mark::{self, MARK_SEGMENT, MarkPlace};
use crate::{Disk, JournalError};

/// The position after the last frame that recovery accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct End {
    /// Number of the segment.
    pub segment: u64,
    /// Offset in the segment, in bytes.
    pub offset: u64,
    /// The last record, which may have been released; zero if there has never been one.
    pub last: Lsn,
}

/// The number of a new journal's first segment.
pub(crate) const FIRST_SEGMENT: u64 = 1;

/// A segment that takes no more frames.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sealed {
    pub(crate) number: u64,
    /// Its first record, or the next one if it has none.
    pub(crate) first: Lsn,
}

/// The result of a recovery.
#[derive(Debug)]
pub(crate) struct Recovered {
    /// Records from `needed_from` on.
    pub(crate) records: Vec<(Lsn, Bytes)>,
    /// Segments with frames, oldest first.
    pub(crate) sealed: VecDeque<Sealed>,
    /// The number for the next segment. A file of that name may exist; it holds no acknowledged record.
    pub(crate) next_segment: u64,
    pub(crate) chain: Chain,
    /// The highest incarnation so far.
    pub(crate) incarnation: u64,
    pub(crate) needed_from: Lsn,
    /// Where the next mark goes.
    pub(crate) mark_place: MarkPlace,
}

impl Recovered {
    /// An empty journal that begins with `next_segment`.
    pub(crate) const fn empty(next_segment: u64) -> Self {
        Self {
            records: Vec::new(),
            sealed: VecDeque::new(),
            next_segment,
            chain: Chain::START,
            incarnation: 0,
            needed_from: Lsn::ZERO,
            mark_place: MarkPlace::FIRST,
        }
    }
}

/// The end of the chain of frames.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Chain {
    pub(crate) digest: u64,
    /// The next record.
    pub(crate) next: Lsn,
}

impl Chain {
    /// The chain of a journal without frames.
    pub(crate) const START: Self = Self { digest: 0, next: Lsn(1) };

    /// Whether `frame` continues this chain.
    pub(crate) fn admits(&self, frame: &Frame) -> bool {
        mutant!(UNCHECKED_LINK, { return true });
        (frame.previous, frame.first) == (self.digest, self.next)
    }

    /// The chain just before `frame`, the header of the oldest segment that is left.
    pub(crate) fn before(frame: &Frame) -> Self {
        Self { digest: frame.previous, next: frame.first }
    }

    /// The chain after a frame that it admits.
    pub(crate) fn after(frame: &Frame, digest: u64) -> Self {
        Self { digest, next: frame.next() }
    }
}

/// Recovers all segments of `disk`, cuts off a torn write at the end, and makes sure that all records returned are on stable
/// storage.
pub(crate) fn recover(disk: &mut impl Disk, identity: Identity) -> Result<Recovered, JournalError> {
    let (mut recovery, numbers) = Recovery::begin(disk, Some(identity))?;
    let mut tail = None;
    for number in &numbers {
        let bytes = disk.read(*number).map_err(JournalError::disk("reading", *number))?;
        let extent = recovery.read_segment(*number, &bytes, numbers.last() == Some(number))?;
        tail = extent.map(|extent| (*number, bytes, extent));
    }
    // The disk is not written to before all segments were found to be sound.
    let found = recovery.finish()?;
    if let Some((number, bytes, extent)) = tail {
        cut_tail(disk, number, &bytes, extent)?;
    }
    for number in numbers {
        mutant!(UNSYNCED_SEGMENTS, { break });
        disk.sync_data(number).map_err(JournalError::disk("syncing", number))?;
    }
    disk.sync_directory().map_err(JournalError::disk("syncing the directory", 0))?;
    Ok(found)
}

/// Where the frames of a segment end, and where the last of them begins.
pub(crate) struct Extent {
    last_frame: usize,
    end: usize,
}

/// A journal that is being read, segment by segment.
pub(crate) struct Recovery {
    /// The replica whose journal this is. An inspection begins with `None` and takes the writer of the first frame.
    identity: Option<Identity>,
    /// `None` until the oldest segment is read, because that segment may continue removed ones.
    chain: Option<Chain>,
    oldest: u64,
    /// Every record below this one was synced, according to the mark. An error if there is no valid mark.
    synced_below: Result<Lsn, Flaw>,
    /// Whether the newest valid header of a segment is in format 1, which has no marks.
    is_unmarked: bool,
    /// Every record below this one was released, according to the mark. Spare segments may hold many of them.
    released_below: Lsn,
    end: End,
    /// Segment, offset and flaw at which the frames of the previous segment ended.
    stopped_at: Option<(u64, u64, Flaw)>,
    found: Recovered,
}

impl Recovery {
    /// Reads the mark. Returns the numbers of the segments to read next, in order.
    pub(crate) fn begin(
        disk: &mut impl Disk,
        identity: Option<Identity>,
    ) -> Result<(Self, Vec<u64>), JournalError> {
        // The mark is read before the segments are listed. During an inspection the owner may be writing: a newer mark could
        // cover records in a segment that the list lacks.
        let mark = match disk.read(MARK_SEGMENT) {
            Ok(bytes) => mark::newest(&bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Flaw::Missing),
            Err(error) => return Err(JournalError::disk("reading", MARK_SEGMENT)(error)),
        };
        let mut numbers = disk.list().map_err(JournalError::disk("listing", 0))?;
        numbers.retain(|number| *number != MARK_SEGMENT);
        numbers.sort_unstable();
        let oldest = numbers.first().copied().unwrap_or(FIRST_SEGMENT);
        let mut recovery = Self {
            identity,
            chain: (oldest == FIRST_SEGMENT).then_some(Chain::START),
            oldest,
            synced_below: Ok(Lsn::ZERO),
            is_unmarked: false,
            released_below: Lsn::ZERO,
            end: End::default(),
            stopped_at: None,
            found: Recovered::empty(oldest),
        };
        recovery.synced_below = match mark {
            Ok((mark, place)) => {
                recovery.check_writer(MARK_SEGMENT, &mark)?;
                (recovery.found.incarnation, recovery.found.mark_place) = (mark.incarnation, place);
                recovery.released_below = mark.needed_from;
                Ok(mark.first)
            }
            Err(flaw) => Err(flaw),
        };
        Ok((recovery, numbers))
    }

    /// Reads one segment. Returns `None` if it has no valid header, which is allowed only in the last segment: a crash
    /// interrupted its creation.
    pub(crate) fn read_segment(
        &mut self,
        number: u64,
        bytes: &Bytes,
        is_last: bool,
    ) -> Result<Option<Extent>, JournalError> {
        if number != self.found.next_segment {
            return Err(damaged(self.found.next_segment, 0, Flaw::Missing));
        }
        match Frame::read_header(bytes) {
            Err(Flaw::Version(found)) => {
                return Err(JournalError::Version { segment: number, found, supported: FORMAT_VERSION });
            }
            Ok((header, _)) => {
                self.check_writer(number, &header)?;
                self.is_unmarked = Frame::is_unmarked(bytes);
            }
            Err(_) => {}
        }
        // The first mark is durable before the first segment of a later format is created.
        let synced_below = match &self.synced_below {
            Ok(synced_below) => *synced_below,
            Err(_) if self.is_unmarked => Lsn::ZERO,
            Err(flaw) => return Err(damaged(MARK_SEGMENT, 0, flaw.clone())),
        };
        let (header, digest) = match Frame::read(bytes, number, 0) {
            Ok(header) => header,
            Err(flaw) => {
                self.refuse_if_damaged(number, bytes, 0, flaw, is_last)?;
                return Ok(None);
            }
        };
        let before = self.chain.unwrap_or_else(|| Chain::before(&header));
        let stopped_at = self.stopped_at.take();
        self.link(&header, before, header.incarnation).map_err(|error| match stopped_at {
            // The header names a last frame that the previous segment lacks.
            Some((segment, offset, flaw)) => damaged(segment, offset, flaw),
            None => error,
        })?;
        self.chain = Some(Chain::after(&header, digest));
        self.found.incarnation = self.found.incarnation.max(header.incarnation);
        // Until the header is synced, the file may have any length. Records are written only after that.
        let was_synced = !is_last || header.first < synced_below || later_frame(number, bytes, 0).is_some();
        if was_synced && bytes.len() < header.segment_bytes as usize {
            let flaw = Flaw::Short { segment_bytes: header.segment_bytes };
            return Err(damaged(number, bytes.len() as u64, flaw));
        }
        let extent = self.read_frames(&header, bytes, is_last)?;
        if extent.last_frame == 0 && is_last {
            // The segment has no records yet. It is created again, under the next incarnation.
            self.chain = Some(before);
        } else {
            self.found.sealed.push_back(Sealed { number, first: header.first });
            self.found.next_segment = number + 1;
        }
        Ok(Some(extent))
    }

    /// Checks that a single replica wrote the whole journal.
    fn check_writer(&mut self, segment: u64, frame: &Frame) -> Result<(), JournalError> {
        let (found, wanted) = (frame.identity, *self.identity.get_or_insert(frame.identity));
        if found == wanted { Ok(()) } else { Err(JournalError::WrongIdentity { segment, found, wanted }) }
    }

    fn read_frames(&mut self, header: &Frame, bytes: &Bytes, is_last: bool) -> Result<Extent, JournalError> {
        let mut extent = Extent { last_frame: 0, end: header.bytes() };
        while extent.end < bytes.len() {
            match Frame::read(bytes, header.segment, extent.end) {
                Ok((frame, digest)) => {
                    self.take(&frame, digest, header.incarnation, bytes)?;
                    extent = Extent { last_frame: extent.end, end: extent.end + frame.bytes() };
                }
                Err(flaw) => {
                    self.refuse_if_damaged(header.segment, bytes, extent.end, flaw.clone(), is_last)?;
                    self.stopped_at = Some((header.segment, extent.end as u64, flaw));
                    break;
                }
            }
        }
        Ok(extent)
    }

    fn take(
        &mut self,
        frame: &Frame,
        digest: u64,
        incarnation: u64,
        bytes: &Bytes,
    ) -> Result<(), JournalError> {
        self.link(frame, self.chain.expect("the chain begins with the segment's header"), incarnation)?;
        self.chain = Some(Chain::after(frame, digest));
        if frame.next() > self.released_below {
            self.found.records.extend(frame.records(bytes));
        }
        Ok(())
    }

    /// Checks that a valid frame continues the chain. If it does not, data before it was lost.
    fn link(&mut self, frame: &Frame, chain: Chain, incarnation: u64) -> Result<(), JournalError> {
        if !chain.admits(frame) || Some(frame.identity) != self.identity || frame.incarnation != incarnation {
            return Err(damaged(frame.segment, frame.offset, Flaw::Unlinked));
        }
        self.found.needed_from = self.found.needed_from.max(frame.needed_from);
        let offset = frame.offset + frame.bytes() as u64;
        self.end = End { segment: frame.segment, offset, last: frame.next().previous() };
        Ok(())
    }

    /// Accepts a torn write, which was never acknowledged. Returns an error if acknowledged data is damaged.
    fn refuse_if_damaged(
        &self,
        segment: u64,
        bytes: &[u8],
        at: usize,
        flaw: Flaw,
        is_last: bool,
    ) -> Result<(), JournalError> {
        mutant!(DAMAGE_IS_CUT_OFF if is_last, { return Ok(()) });
        mutant!(ZEROS_ARE_THE_END if bytes[at..].starts_with(&[0; BLOCK_BYTES]), { return Ok(()) });
        if let Some(later) = later_frame(segment, bytes, at) {
            let flaw = if flaw == Flaw::NoHeader { Flaw::FollowedByFrame(later as u64) } else { flaw };
            return Err(damaged(segment, at as u64, flaw));
        }
        if is_last && let Some(last) = self.lost() {
            let flaw = if flaw == Flaw::NoHeader { Flaw::Lost(last) } else { flaw };
            return Err(damaged(segment, at as u64, flaw));
        }
        // In an earlier segment the frames simply end here; the header of its successor shows whether this is the right end. But
        // every earlier segment must have a header.
        if at == 0 && !is_last { Err(damaged(segment, 0, flaw)) } else { Ok(()) }
    }

    /// The last record that was synced, if the records read so far end before it.
    fn lost(&self) -> Option<Lsn> {
        mutant!(IGNORED_MARK, { return None });
        let next = self.chain.unwrap_or(Chain::START).next;
        self.synced_below.as_ref().ok().filter(|below| next < **below).map(|below| below.previous())
    }

    /// The position after the last frame that was accepted so far.
    pub(crate) const fn end(&self) -> End {
        self.end
    }

    /// Drops the records read so far, for callers that only check the journal.
    pub(crate) fn forget_records(&mut self) {
        self.found.records.clear();
    }

    /// Checks the journal as a whole and returns the result. All segments must have been read.
    pub(crate) fn finish(self) -> Result<Recovered, JournalError> {
        if self.lost().is_some() {
            return Err(damaged(self.found.next_segment, 0, Flaw::Missing));
        }
        let mut found = self.found;
        // The records before the oldest segment must have been released, by a frame that is still here.
        let was_released = found.sealed.front().is_some_and(|oldest| oldest.first <= found.needed_from);
        if self.oldest != FIRST_SEGMENT && !was_released {
            return Err(damaged(self.oldest.saturating_sub(1), 0, Flaw::Missing));
        }
        found.chain = self.chain.unwrap_or(Chain::START);
        found.records.retain(|(lsn, _)| *lsn >= found.needed_from);
        Ok(found)
    }
}

/// Offset of the next valid frame header of this segment after the frame at `at`. A torn frame with a valid header is skipped as
/// a whole, because its payload may contain bytes that look like a frame.
pub(crate) fn later_frame(segment: u64, bytes: &[u8], at: usize) -> Option<usize> {
    let torn = Frame::read_placed(bytes, segment, at).map_or(BLOCK_BYTES, |(frame, _)| frame.bytes());
    (at + torn..bytes.len()).step_by(BLOCK_BYTES).find(|at| Frame::read_placed(bytes, segment, *at).is_ok())
}

/// Makes the end of the last segment final: the header of a torn write after it is cleared, so that it is never taken for a
/// frame.
///
/// The last frame is written again before it is synced. A sync that failed before the restart may have left pages in the system's
/// cache that are marked clean but are not on the disk. Only a new write is certain to reach the disk.
fn cut_tail(disk: &mut impl Disk, segment: u64, bytes: &[u8], extent: Extent) -> Result<(), JournalError> {
    let Extent { last_frame, end } = extent;
    let torn = &bytes[end..bytes.len().min(end + BLOCK_BYTES)];
    mutant!(TORN_WRITE_STAYS, torn = &[]);
    if torn.iter().any(|byte| *byte != 0) {
        tracing::debug!(segment, end, "clearing what follows the last whole frame");
        let blank = vec![0; torn.len()];
        disk.write_at(segment, end as u64, &blank).map_err(JournalError::disk("truncation", segment))?;
    }
    mutant!(NO_SECOND_WRITE, { return Ok(()) });
    let again = disk.write_at(segment, last_frame as u64, &bytes[last_frame..end]);
    again.map_err(JournalError::disk("writing the last frame again", segment))
}

fn damaged(segment: u64, offset: u64, flaw: Flaw) -> JournalError {
    JournalError::Damaged { segment, offset, flaw }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frame::HEADER_BYTES;
    use crate::{FaultDisk, Journal, JournalOptions, MemoryDisk};
    use proptest::prelude::*;
    use qlab_kernel::NodeId;

    const ME: Identity = Identity { cluster: 7, node: NodeId(1) };

    fn count() -> impl Strategy<Value = u64> {
        prop_oneof![4 => 0..4_u64, 1 => u64::MAX - 2..=u64::MAX, 1 => u64::MAX / 2 - 1..u64::MAX / 2 + 2, 1 => any::<u64>()]
    }

    /// A frame with a valid checksum and arbitrary fields, and whether it is to continue the frame before it.
    fn forged() -> impl Strategy<Value = (Frame, Vec<u8>, bool)> {
        let payload = prop_oneof![
            prop::collection::vec(any::<u8>(), 0..6000),
            (0_usize..20).prop_map(|records| vec![0; records * 4]),
        ];
        let numbers = (count(), count(), count(), prop_oneof![0..4_u32, Just(u32::MAX)]);
        (numbers, payload, any::<bool>()).prop_map(
            |((incarnation, first, needed_from, records), payload, linked)| {
                let payload_bytes = u32::try_from(payload.len()).unwrap();
                let (first, needed_from) = (Lsn(first), Lsn(needed_from));
                let frame = Frame {
                    identity: ME,
                    incarnation,
                    segment: 0,
                    offset: 0,
                    segment_bytes: 0,
                    first,
                    needed_from,
                    previous: 0,
                    records,
                    payload_bytes,
                    payload_checksum: 0,
                };
                (frame, payload, linked)
            },
        )
    }

    /// A segment of such frames, each in its place.
    fn segment(number: u64, frames: Vec<(Frame, Vec<u8>, bool)>, chain: &mut Chain) -> Vec<u8> {
        let mut segment = Vec::new();
        for (mut frame, payload, linked) in frames {
            (frame.segment, frame.offset) = (number, segment.len() as u64);
            if linked {
                (frame.previous, frame.first, frame.incarnation) = (chain.digest, chain.next, 1);
            }
            let start = segment.len();
            segment.resize(start + frame.bytes(), 0);
            segment[start + HEADER_BYTES..][..payload.len()].copy_from_slice(&payload);
            let digest = frame.seal(&mut segment[start..]);
            *chain = Chain { digest, next: Lsn(frame.first.0.saturating_add(frame.records.into())) };
        }
        segment
    }

    #[test]
    fn recovery_does_not_hold_the_records_of_spare_segments() {
        let disk = FaultDisk::default();
        let options = JournalOptions { segment_bytes: 4 * BLOCK_BYTES as u64, ..JournalOptions::new(ME) };
        let (mut journal, _) = Journal::open(disk.clone(), options).unwrap();
        for lsn in (1..=30).map(Lsn) {
            journal.append(lsn, &lsn.0).unwrap();
            if lsn >= Lsn(29) {
                journal.release_below(lsn);
            }
            journal.commit().unwrap();
        }
        let mut image = disk.image();
        let (mut recovery, numbers) = Recovery::begin(&mut image, Some(ME)).unwrap();
        assert!(numbers.len() > 2, "there are spare segments: {numbers:?}");
        for number in &numbers {
            let bytes = image.read(*number).unwrap();
            recovery.read_segment(*number, &bytes, numbers.last() == Some(number)).unwrap();
        }
        let held: Vec<Lsn> = recovery.found.records.iter().map(|(lsn, _)| *lsn).collect();
        assert_eq!(held, [Lsn(29), Lsn(30)], "the mark is one commit behind");
        assert_eq!(recovery.finish().unwrap().records.len(), 1);
    }

    proptest! {
        #[test]
        fn journal_does_not_panic_on_forged_frames(
            oldest in count().prop_map(|number| number.max(FIRST_SEGMENT)),
            mark in prop_oneof![(forged(), Just(true)), (forged(), Just(false))],
            segments in prop::collection::vec(prop::collection::vec(forged(), 1..4), 1..3),
        ) {
            let (mut disk, mut chain) = (MemoryDisk::default(), Chain::START);
            for (number, frames) in (0..).map(|at| oldest.saturating_add(at)).zip(segments) {
                disk.segments.insert(number, segment(number, frames, &mut chain));
            }
            let ((mark, ..), is_forged) = mark;
            let first = if is_forged { mark.first } else { Lsn(1) };
            let mark = (Frame { first, records: 0, payload_bytes: 0, ..mark }, Vec::new(), false);
            disk.segments.insert(MARK_SEGMENT, segment(MARK_SEGMENT, vec![mark], &mut Chain::START.clone()));
            crate::inspect(&mut disk).unwrap();
            let options = JournalOptions { segment_bytes: 1 << 14, ..JournalOptions::new(ME) };
            if let Ok((mut journal, _)) = Journal::open(disk, options) {
                prop_assert!(journal.commit().is_ok());
            }
        }
    }
}
