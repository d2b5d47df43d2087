//! Inspects a journal without changing it: every segment, every frame, and whether the journal would open.

use bytes::Bytes;
use qlab_kernel::Lsn;

use crate::frame::{BLOCK_BYTES, Flaw, Frame, Identity};

pub use crate::recovery::End;
use crate::recovery::{Chain, Recovery, later_frame};
use crate::{Disk, JournalError};

/// The state in which the next opening will find the journal.
#[derive(Debug)]
pub struct Inspection {
    /// All segments except that of the marks, oldest first.
    pub segments: Vec<SegmentReport>,
    /// Where the intact records end: before the first damage, if there is any.
    pub end: End,
    /// The result of opening the journal, as determined by the recovery code.
    pub verdict: Result<(), JournalError>,
}

/// The content of one segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentReport {
    /// Number of the segment.
    pub segment: u64,
    /// Size of the segment in bytes.
    pub bytes: u64,
    /// Offset at which the last valid commit frame ends; zero if there is none.
    pub end: u64,
    /// The content of its header. The last segment may lack a valid one if a crash interrupted its creation.
    pub header: Result<HeaderReport, Flaw>,
    /// Its commit frames in order.
    pub frames: Vec<FrameReport>,
}

/// The content of a segment's header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeaderReport {
    /// The replica that wrote the segment.
    pub identity: Identity,
    /// Number of the opening that created the segment, from 1.
    pub incarnation: u64,
    /// The first record after the beginning of this segment, which may not exist yet.
    pub first: Lsn,
    /// No recovery needs a record below this one, as of the segment's beginning.
    pub needed_from: Lsn,
}

/// One commit frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameReport {
    /// Number of the segment.
    pub segment: u64,
    /// Offset of the frame in the segment, in bytes.
    pub offset: u64,
    /// Its first record; `None` without a valid header.
    pub first: Option<Lsn>,
    /// Number of records according to its header; zero without a valid one.
    pub records: u32,
    /// Size in bytes, including padding. Without a valid header, the distance to the next frame with one.
    pub bytes: u64,
    /// The flaw of the frame, if it has one. If the [verdict](Inspection::verdict) is `Ok` nevertheless, the frame is a torn
    /// write, which recovery cuts off.
    pub flaw: Option<Flaw>,
}

/// Inspects all segments, oldest first. Only reads. Holds one segment in memory at a time.
pub fn inspect(disk: &mut impl Disk) -> Result<Inspection, JournalError> {
    let (mut recovery, numbers) = Recovery::begin(disk, None)?;
    let mut inspection = Inspection { segments: Vec::new(), end: End::default(), verdict: Ok(()) };
    let mut chain = None;
    for number in &numbers {
        let bytes = disk.read(*number).map_err(JournalError::disk("reading", *number))?;
        inspection.segments.push(inspect_segment(*number, &bytes, &mut chain));
        if inspection.verdict.is_ok() {
            let is_last = numbers.last() == Some(number);
            inspection.verdict = recovery.read_segment(*number, &bytes, is_last).map(drop);
            recovery.forget_records();
        }
    }
    inspection.end = recovery.end();
    inspection.verdict = inspection.verdict.and_then(|()| recovery.finish().map(drop));
    Ok(inspection)
}

fn inspect_segment(segment: u64, bytes: &Bytes, chain: &mut Option<Chain>) -> SegmentReport {
    let header = Frame::read(bytes, segment, 0)
        .and_then(|(frame, digest)| follow(chain, &frame, digest).map_or(Ok(frame), Err));
    let mut frames = Vec::new();
    let (mut at, mut end) = (BLOCK_BYTES, 0);
    while let Some(report) = inspect_frame(segment, bytes, at, chain) {
        at += usize::try_from(report.bytes).expect("the segment is in memory");
        end = if report.flaw.is_none() { at } else { end };
        frames.push(report);
    }
    SegmentReport {
        segment,
        bytes: bytes.len() as u64,
        end: end as u64,
        header: header.map(describe),
        frames,
    }
}

/// Inspects the frame at offset `at`. Returns `None` at the end of the frames.
fn inspect_frame(segment: u64, bytes: &[u8], at: usize, chain: &mut Option<Chain>) -> Option<FrameReport> {
    let (header, flaw) = match Frame::read(bytes, segment, at) {
        Ok((frame, digest)) => (Some(frame), follow(chain, &frame, digest)),
        Err(flaw) => (Frame::read_placed(bytes, segment, at).ok().map(|(frame, _)| frame), Some(flaw)),
    };
    let later = if header.is_none() { Some(later_frame(segment, bytes, at)?) } else { None };
    Some(FrameReport {
        segment,
        offset: at as u64,
        first: header.map(|frame| frame.first),
        records: header.map_or(0, |frame| frame.records),
        bytes: header.map_or_else(|| later.unwrap_or(at) - at, |frame| frame.bytes()) as u64,
        flaw: later.map_or(flaw, |later| Some(Flaw::FollowedByFrame(later as u64))),
    })
}

/// Moves the chain past a valid frame. Returns a flaw if the frame does not continue the chain.
fn follow(chain: &mut Option<Chain>, frame: &Frame, digest: u64) -> Option<Flaw> {
    let linked = chain.is_none_or(|chain| chain.admits(frame));
    *chain = Some(Chain::after(frame, digest));
    (!linked).then_some(Flaw::Unlinked)
}

fn describe(header: Frame) -> HeaderReport {
    let Frame { identity, incarnation, first, needed_from, .. } = header;
    HeaderReport { identity, incarnation, first, needed_from }
}
