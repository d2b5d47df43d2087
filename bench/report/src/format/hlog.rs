//! Latency histograms as an HdrHistogram interval log (V2), readable by the tools of every HdrHistogram port.
//!
//! There is one line per cell, round, operation class and kind. Its tag identifies it: `cell|system|round|class|kind`.

use std::{io, time::Duration};

use base64::{Engine, engine::general_purpose::STANDARD};
use hdrhistogram::{
    Histogram,
    serialization::interval_log::{IntervalLogHistogram, IntervalLogIterator, LogEntry, LogIteratorError},
};
use qlab_statistics::histograms;
use strum::IntoEnumIterator;

use crate::CellKey;

/// The lines before the first histogram. Times are in seconds and maxima in milliseconds, as in the Java tools.
const HEADER: &str = "#[Histogram log format version 1.3]\n\
    #[Histograms are of nanoseconds; Interval_Max is in milliseconds; tags are cell|system|round|class|kind]\n\
    \"StartTimestamp\",\"Interval_Length\",\"Interval_Max\",\"Interval_Compressed_Histogram\"\n";
/// Nanoseconds per unit of `Interval_Max`.
const MAX_DIVISOR_NS: f64 = 1e6;
/// Significant digits with which service time and lag are stored. With three digits, they are three quarters of a log.
const PART_DIGITS: u8 = 2;

/// The latency that a histogram contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::EnumIter, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum LatencyKind {
    /// From the intended start to the reply.
    Response,
    /// From the sending to the reply.
    Service,
    /// From the intended start to the sending.
    Lag,
    /// From a lock's release to the grant of its next holder.
    HandOff,
    /// From the death of a lock's holder to the grant of its next holder.
    Freed,
    /// From a write's intended start until it was visible. Linearizable systems have no such histogram: it is that of their
    /// responses to writes.
    Visible,
}

impl LatencyKind {
    /// The name in tags.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// A histogram of this kind, with the precision that it has in the log and in its row. The two parts of the response time are
    /// rounded up by less than 1 %. The other kinds are unchanged.
    pub fn stored(self, recorded: &Histogram<u64>) -> Histogram<u64> {
        match self {
            Self::Service | Self::Lag => histograms::round(recorded, PART_DIGITS),
            _ => histograms::copy(recorded),
        }
    }
}

/// One histogram of the log: latencies of one kind, one class of operations and one cell.
#[derive(Clone, Debug, PartialEq)]
pub struct LatencyRecord {
    /// The row of `cells.csv` to which the histogram belongs.
    pub key: CellKey,
    /// Class of operations: `get`, `put`, …
    pub class: String,
    /// Kind of latency.
    pub kind: LatencyKind,
    /// Start of the measurement, since the start of the run.
    pub start: Duration,
    /// Duration of the measurement.
    pub length: Duration,
    /// Latencies, in nanoseconds.
    pub histogram: Histogram<u64>,
}

/// Why a log could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum HlogError {
    /// The file cannot be read or written.
    #[error("latency.hlog: {0}")]
    Io(#[from] io::Error),
    /// A name cannot be part of a tag: choose one without spaces, commas, `|` and line breaks.
    #[error(
        "latency.hlog: invalid name {0:?}: it is empty or contains a space, a comma, `|` or a line break"
    )]
    Name(String),
    /// A histogram cannot be written, or a line contains none.
    #[error("latency.hlog: histogram {position}: {reason}")]
    Histogram {
        /// Position among the histograms, from 1; 0 while writing.
        position: usize,
        /// The cause.
        reason: String,
    },
}

/// Writes an interval log line by line.
pub struct HlogWriter<W> {
    output: W,
}

impl<W: io::Write> HlogWriter<W> {
    /// Writes the header.
    pub fn new(mut output: W) -> Result<Self, HlogError> {
        output.write_all(HEADER.as_bytes())?;
        Ok(Self { output })
    }

    /// Appends to a log that has its header.
    pub(crate) const fn continuing(output: W) -> Self {
        Self { output }
    }

    /// Writes a line that readers skip.
    pub(crate) fn comment(&mut self, line: &str) -> Result<(), HlogError> {
        Ok(writeln!(self.output, "#[{line}]")?)
    }

    /// Writes one histogram and flushes it to the kernel.
    pub fn write(&mut self, record: &LatencyRecord) -> Result<(), HlogError> {
        let tag = tag(record)?;
        let bytes = histograms::encode(&record.histogram)
            .map_err(|error| HlogError::Histogram { position: 0, reason: error.to_string() })?;
        writeln!(
            self.output,
            "Tag={tag},{:.3},{:.3},{:.3},{}",
            record.start.as_secs_f64(),
            record.length.as_secs_f64(),
            record.histogram.max() as f64 / MAX_DIVISOR_NS,
            STANDARD.encode(bytes)
        )?;
        Ok(self.output.flush()?)
    }
}

fn tag(record: &LatencyRecord) -> Result<String, HlogError> {
    let CellKey { cell, system, round } = &record.key;
    for name in [cell, system, &record.class] {
        if name.is_empty() || name.contains([' ', ',', '|', '\n', '\r']) {
            return Err(HlogError::Name(name.clone()));
        }
    }
    Ok(format!("{cell}|{system}|{round}|{}|{}", record.class, record.kind.name()))
}

/// Reads a whole log. Times are restored to the millisecond.
pub fn read_hlog(log: &[u8]) -> Result<Vec<LatencyRecord>, HlogError> {
    lines(log).map(|line| Ok(line?.decode()?.0)).collect()
}

/// A record, and its histogram as it was encoded.
pub(super) type Entry = (LatencyRecord, Vec<u8>);

/// A line whose histogram is not decoded yet: decoded, it takes a quarter of a megabyte.
pub(super) struct Line<'a> {
    pub(super) key: CellKey,
    pub(super) class: String,
    pub(super) kind: LatencyKind,
    position: usize,
    interval: IntervalLogHistogram<'a>,
}

impl<'a> Line<'a> {
    fn read(position: usize, entry: Result<LogEntry<'a>, LogIteratorError>) -> Result<Self, HlogError> {
        let bad = |reason: &str| HlogError::Histogram { position, reason: reason.to_owned() };
        let Ok(LogEntry::Interval(interval)) = entry else { return Err(bad("the line is not an interval")) };
        let tag = interval.tag().ok_or_else(|| bad("it has no tag"))?;
        let (key, class, kind) =
            read_tag(tag.as_str()).ok_or_else(|| bad("its tag is not cell|system|round|class|kind"))?;
        Ok(Self { key, class, kind, position, interval })
    }

    pub(super) fn decode(self) -> Result<Entry, HlogError> {
        let Self { key, class, kind, position, interval } = self;
        let bad = |reason: String| HlogError::Histogram { position, reason };
        let bytes = STANDARD.decode(interval.encoded_histogram()).map_err(|error| bad(error.to_string()))?;
        let histogram = histograms::decode(&bytes).map_err(|error| bad(error.to_string()))?;
        let (start, length) = (interval.start_timestamp(), interval.duration());
        Ok((LatencyRecord { key, class, kind, start, length, histogram }, bytes))
    }
}

pub(super) fn lines(log: &[u8]) -> impl Iterator<Item = Result<Line<'_>, HlogError>> {
    let entries = IntervalLogIterator::new(log)
        .filter(|entry| !matches!(entry, Ok(LogEntry::StartTime(_) | LogEntry::BaseTime(_))));
    (1..).zip(entries).map(|(position, entry)| Line::read(position, entry))
}

fn read_tag(tag: &str) -> Option<(CellKey, String, LatencyKind)> {
    let parts: Vec<&str> = tag.split('|').collect();
    // Tags of release 1c894132 have another number after the round, which is always 1.
    let ([cell, system, round, class, kind] | [cell, system, round, "1", class, kind]) = parts[..] else {
        return None;
    };
    let kind = LatencyKind::iter().find(|known| known.name() == kind)?;
    let key = CellKey { cell: cell.to_owned(), system: system.to_owned(), round: round.parse().ok()? };
    Some((key, class.to_owned(), kind))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::cell;

    fn record(class: &str, kind: LatencyKind, values: &[u64]) -> LatencyRecord {
        let mut histogram = Histogram::new(3).expect("3 digits are allowed");
        values.iter().for_each(|value| histogram.record(*value).expect("the histogram grows"));
        let (start, length) = (Duration::from_millis(1_250), Duration::from_secs(5));
        LatencyRecord { key: cell().key(), class: class.to_owned(), kind, start, length, histogram }
    }

    fn write(records: &[LatencyRecord]) -> Result<Vec<u8>, HlogError> {
        let mut log = Vec::new();
        let mut writer = HlogWriter::new(&mut log)?;
        records.iter().try_for_each(|record| writer.write(record))?;
        Ok(log)
    }

    #[test]
    fn names_that_cannot_be_part_of_a_tag_are_refused() {
        for class in ["", "read modify", "a,b", "a|b", "a\nb"] {
            assert!(
                matches!(write(&[record(class, LatencyKind::Lag, &[])]), Err(HlogError::Name(_))),
                "{class:?}"
            );
        }
    }

    #[test]
    fn a_log_of_an_earlier_version_is_read() {
        let records = [record("get", LatencyKind::Lag, &[1])];
        let log = String::from_utf8(write(&records).unwrap()).unwrap();
        let older = log.replace("|1|get", "|1|1|get");
        assert!(older != log && read_hlog(older.as_bytes()).unwrap() == records);
    }

    #[test]
    fn errors_name_the_position_of_a_damaged_histogram() {
        let records = [record("get", LatencyKind::Lag, &[1]), record("put", LatencyKind::Service, &[2])];
        let log = String::from_utf8(write(&records).unwrap()).unwrap();
        let damaged = log.replace("|put|service", "|put|svc");
        assert!(read_hlog(damaged.as_bytes()).unwrap_err().to_string().contains("histogram 2: its tag"));
        let cut = &log[..log.len() - 12];
        assert!(read_hlog(cut.as_bytes()).unwrap_err().to_string().contains("histogram 2"));
    }

    #[test]
    fn service_time_and_lag_are_stored_in_less_space_and_response_time_unchanged() {
        let values: Vec<u64> = (1..100_000_u64).map(|number| number.pow(3) % 9_999_991).collect();
        let recorded = record("get", LatencyKind::Response, &values);
        assert_eq!(LatencyKind::Response.stored(&recorded.histogram), recorded.histogram);
        let bytes = |histogram| write(&[LatencyRecord { histogram, ..recorded.clone() }]).unwrap().len();
        for kind in [LatencyKind::Service, LatencyKind::Lag] {
            assert!(3 * bytes(kind.stored(&recorded.histogram)) < bytes(recorded.histogram.clone()));
        }
    }

    #[test]
    fn stored_histograms_of_different_classes_can_be_merged_after_reading() {
        let stored = |(class, value)| {
            let mut recorded = Histogram::new_with_max(1 << 40, 3).unwrap();
            recorded.record(value).unwrap();
            LatencyRecord {
                histogram: LatencyKind::Lag.stored(&recorded),
                ..record(class, LatencyKind::Lag, &[])
            }
        };
        let read = read_hlog(&write(&[("get", 1), ("put", 1 << 30)].map(stored)).unwrap()).unwrap();
        assert_eq!(read[0].histogram.clone().add(&read[1].histogram), Ok(()));
    }

    proptest! {
        #[test]
        fn stored_quantiles_are_at_most_one_percent_higher(
            values in proptest::collection::vec(0..1_u64 << 40, 1..40), quantile in 0.01..=1.0
        ) {
            let recorded = record("get", LatencyKind::Lag, &values).histogram;
            let (exact, stored) = (recorded.value_at_quantile(quantile), LatencyKind::Lag.stored(&recorded));
            prop_assert_eq!(stored.len(), recorded.len());
            prop_assert!((exact..=exact + exact / 100).contains(&stored.value_at_quantile(quantile)));
        }

        #[test]
        fn histograms_are_read_back_from_the_log_unchanged(
            classes in proptest::collection::vec(("[a-z-]{1,9}", proptest::collection::vec(0..1_u64 << 40, 0..40)), 0..4)
        ) {
            let records: Vec<_> = classes
                .iter()
                .flat_map(|(class, values)| LatencyKind::iter().map(|kind| record(class, kind, values)))
                .collect();
            prop_assert_eq!(read_hlog(&write(&records).unwrap()).unwrap(), records);
        }
    }
}
