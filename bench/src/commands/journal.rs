//! Inspects a replica's journal: its segments, its frames, its end, and whether it would open. The verdict is that of recovery
//! itself, which does not change the folder here.

use std::path::Path;

use anyhow::{anyhow, bail};
use qlab_journal::{BLOCK_BYTES, FileDisk, Flaw, FrameReport, JournalError, SegmentReport};
use qlab_report::format::numbers::{ABSENT, bytes};
use qlab_report::tables::builder::Table;
use qlab_report::tables::layout::{Layout, number, word};
use serde::Serialize;

use crate::common::console;

/// What a journal's folder holds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Inspection {
    /// Whether a replica would open it. A torn tail does not prevent that.
    pub sound: bool,
    /// The replica that wrote the journal, according to its newest readable header.
    pub writer: Option<String>,
    /// Where the intact records end.
    pub end: End,
    /// The write that a crash left incomplete. Opening the journal removes it.
    pub torn_tail: Option<Finding>,
    /// The first damage to something that had been written completely.
    pub damage: Option<Finding>,
    /// The segments, oldest first.
    pub segments: Vec<Segment>,
}

/// Where the intact records end: behind the last frame before any flaw.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct End {
    /// The segment.
    pub segment: u64,
    /// The byte in it.
    pub byte: u64,
    /// The last record, which may have been released; `None` if there has never been one.
    pub lsn: Option<u64>,
}

/// A flaw and its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The segment.
    pub segment: u64,
    /// The byte in it.
    pub byte: u64,
    /// What is wrong.
    pub flaw: String,
}

/// One segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Segment {
    /// Its number.
    pub segment: u64,
    /// Number of the journal's opening at which the segment was begun, from 1; `None` without a valid header.
    pub opening: Option<u64>,
    /// When the segment was begun, recovery needed no record below this one.
    pub needed_from_lsn: Option<u64>,
    /// Commit frames, intact or not.
    pub frames: u64,
    /// Records in intact frames.
    pub records: u64,
    /// The first of these records.
    pub first_lsn: Option<u64>,
    /// The last of these records.
    pub last_lsn: Option<u64>,
    /// End of its intact frames.
    pub bytes_used: u64,
    /// Size of the file.
    pub bytes_reserved: u64,
    /// The first thing wrong in it.
    pub flaw: Option<String>,
    /// Its frames one by one, if asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub frame_list: Option<Vec<Frame>>,
}

/// One commit frame.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Frame {
    /// Where it begins.
    pub byte: u64,
    /// Its first record; `None` without a valid header, or without records.
    pub first_lsn: Option<u64>,
    /// Its last record.
    pub last_lsn: Option<u64>,
    /// Number of records according to its header.
    pub records: u32,
    /// Its length, padding included.
    pub bytes: u64,
    /// What is wrong with it.
    pub flaw: Option<String>,
}

/// Inspects the journal in a folder, with or without a list of its frames. It only reads, so the replica may be running.
pub fn inspect(dir: &Path, with_frames: bool) -> anyhow::Result<Inspection> {
    let path = dir.display();
    let mut disk = FileDisk::open_to_read(dir).map_err(|error| anyhow!("{path}: {error}"))?;
    // A running replica may release a segment meanwhile.
    let found = qlab_journal::inspect(&mut disk).map_err(|error| anyhow!("{path}: {}", in_words(error)))?;
    match &found.verdict {
        Ok(_) if found.segments.is_empty() => {
            bail!("{path}: found no journal; name a folder with files such as 00000000000000000001.segment")
        }
        Err(error @ JournalError::Version { .. }) => {
            bail!("{path}: {error}; use the version of qlab that wrote it")
        }
        _ => Ok(Inspection::of(&found, with_frames)),
    }
}

/// Journal errors are written for replicas, which must end; here the failed operation and its cause are enough. Segments are
/// numbered from 1; 0 means the folder.
fn in_words(error: JournalError) -> String {
    match error {
        JournalError::Disk { segment: 0, source, .. } => source.to_string(),
        JournalError::Disk { doing, segment, source } => format!("{doing} of segment {segment}: {source}"),
        other => other.to_string(),
    }
}

impl Inspection {
    fn of(found: &qlab_journal::Inspection, with_frames: bool) -> Self {
        let damage = found.verdict.as_ref().err().map(Finding::of);
        let newest = found.segments.iter().rev().find_map(|report| report.header.as_ref().ok());
        let last_frame = found.segments.last().and_then(|report| report.frames.last());
        let qlab_journal::End { segment, offset, last } = found.end;
        Self {
            sound: damage.is_none(),
            writer: newest.map(|header| header.identity.to_string()),
            end: End { segment, byte: offset, lsn: (last.0 > 0).then_some(last.0) },
            torn_tail: last_frame.filter(|_| damage.is_none()).and_then(Finding::torn),
            damage,
            segments: found.segments.iter().map(|report| Segment::of(report, with_frames)).collect(),
        }
    }

    /// Tables of the segments and, if they were asked for, of the frames; below them where the journal ends.
    pub fn text(&self) -> String {
        let mut text = console::table(&self.layout());
        if self.segments.iter().any(|segment| segment.frame_list.is_some()) {
            text += "\n";
            text += &console::table(&self.frame_layout());
        }
        text + "\n" + &self.sentence() + "\n"
    }

    /// Where the journal ends and whether it is sound.
    fn sentence(&self) -> String {
        let End { segment, byte, lsn } = self.end;
        let last = lsn.map_or_else(|| "no record".to_owned(), |lsn| format!("record {lsn}"));
        let place = format!("byte {byte} of segment {segment}");
        match (&self.damage, &self.torn_tail) {
            (Some(damage), _) => format!(
                "DAMAGED at byte {} of segment {}: {}. Intact up to {last}, {place}. A replica cannot open \
                 this journal: restore it from a copy, or start the replica under a new identity.",
                damage.byte, damage.segment, damage.flaw
            ),
            (None, Some(torn)) => format!(
                "Sound; it ends with {last} at {place}. A torn write follows ({}), which was never acknowledged; \
                 opening the journal removes it.",
                torn.flaw
            ),
            (None, None) => format!("Sound; it ends with {last} at {place}."),
        }
    }

    fn layout(&self) -> Layout {
        let needed = self.segments.iter().filter_map(|segment| segment.needed_from_lsn).max();
        let needed = needed.filter(|lsn| *lsn > 0);
        let caption = [
            self.writer.as_ref().map(|writer| format!("written by {writer}")),
            needed.map(|lsn| format!("recovery needs no record below {lsn}")),
        ];
        Table::of(&self.segments)
            .titled("segment", |it| number(it.segment.to_string()))
            .titled("opening", |it| number(it.opening.map_or_else(absent, |opening| opening.to_string())))
            .titled("frames", |it| number(it.frames.to_string()))
            .titled("records", |it| number(it.records.to_string()))
            .titled("numbers", |it| number(span(it.first_lsn, it.last_lsn)))
            .titled("used", |it| number(bytes(it.bytes_used as f64)))
            .titled("reserved", |it| number(bytes(it.bytes_reserved as f64)))
            .titled("first flaw", |it| word(it.flaw.as_deref().unwrap_or(ABSENT)))
            .layout(caption.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }

    fn frame_layout(&self) -> Layout {
        let frames =
            self.segments.iter().flat_map(|it| it.frame_list.iter().flatten().map(|own| (it.segment, own)));
        Table::of(&Vec::from_iter(frames))
            .titled("segment", |(segment, _)| number(segment.to_string()))
            .titled("byte", |(_, it)| number(it.byte.to_string()))
            .titled("records", |(_, it)| number(it.records.to_string()))
            .titled("numbers", |(_, it)| number(span(it.first_lsn, it.last_lsn)))
            .titled("length", |(_, it)| number(it.bytes.to_string()))
            .titled("flaw", |(_, it)| word(it.flaw.as_deref().unwrap_or(ABSENT)))
            .layout(String::new())
    }
}

impl Finding {
    /// The damage that makes recovery fail.
    fn of(error: &JournalError) -> Self {
        let (segment, byte) = match error {
            JournalError::Damaged { segment, offset, flaw } => {
                return Self { segment: *segment, byte: *offset, flaw: flaw.to_string() };
            }
            JournalError::WrongIdentity { segment, .. } => (*segment, 0),
            _ => (0, 0),
        };
        Self { segment, byte, flaw: error.to_string() }
    }

    /// The torn write that recovery removes.
    fn torn(frame: &FrameReport) -> Option<Self> {
        let flaw = frame.flaw.as_ref()?.to_string();
        Some(Self { segment: frame.segment, byte: frame.offset, flaw })
    }
}

/// The last of `records` records from `first` on.
fn last_lsn(first: u64, records: u32) -> Option<u64> {
    Some(first.saturating_add(u64::from(records.checked_sub(1)?)))
}

impl Segment {
    fn of(report: &SegmentReport, with_frames: bool) -> Self {
        let header = report.header.as_ref();
        let header_bytes = if header.is_ok() { BLOCK_BYTES as u64 } else { 0 };
        let frames: Vec<Frame> = report.frames.iter().map(Frame::of).collect();
        let intact = || frames.iter().filter(|frame| frame.flaw.is_none());
        let header_flaw = header.err().map(Flaw::to_string);
        Self {
            segment: report.segment,
            opening: header.ok().map(|header| header.incarnation),
            needed_from_lsn: header.ok().map(|header| header.needed_from.0),
            frames: frames.len() as u64,
            records: intact().map(|frame| u64::from(frame.records)).sum(),
            first_lsn: intact().find_map(|frame| frame.first_lsn),
            last_lsn: intact().rev().find_map(|frame| frame.last_lsn),
            bytes_used: report.end.max(header_bytes),
            bytes_reserved: report.bytes,
            flaw: header_flaw.or_else(|| frames.iter().find_map(|frame| frame.flaw.clone())),
            frame_list: with_frames.then_some(frames),
        }
    }
}

impl Frame {
    fn of(report: &FrameReport) -> Self {
        let last_lsn = report.first.and_then(|first| last_lsn(first.0, report.records));
        Self {
            byte: report.offset,
            first_lsn: last_lsn.and(report.first).map(|first| first.0),
            last_lsn,
            records: report.records,
            bytes: report.bytes,
            flaw: report.flaw.as_ref().map(Flaw::to_string),
        }
    }
}

/// `17–42`, or `17` alone.
fn span(first: Option<u64>, last: Option<u64>) -> String {
    match (first, last) {
        (Some(first), Some(last)) if first == last => first.to_string(),
        (Some(first), Some(last)) => format!("{first}–{last}"),
        _ => absent(),
    }
}

fn absent() -> String {
    ABSENT.to_owned()
}
