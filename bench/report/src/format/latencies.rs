//! The histograms from which tables and charts merge quantiles.
//!
//! They stay encoded until they are merged: a decoded one takes a quarter of a megabyte, and a search has a thousand.

use std::{cell::RefCell, collections::BTreeMap};

use hdrhistogram::Histogram;
use qlab_statistics::histograms;

use crate::LatencyKind::{self, Response, Visible};
use crate::format::{hlog, quantiles::samples, run_dir};
use crate::{Cell, CellKey, LatencyRecord, Quantiles, Run, RunError, Verdict};

/// The response times of all operations, of reads and of writes, and the times until writes are visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Times {
    Responses,
    Reads,
    Writes,
    Visibility,
}

#[derive(Default)]
pub(crate) struct Latencies {
    pub(crate) encoded: Vec<Encoded>,
    known: RefCell<BTreeMap<Request, Option<Quantiles>>>,
}

type Request = (Times, Vec<CellKey>);

pub(crate) struct Encoded {
    pub(crate) key: CellKey,
    class: String,
    pub(crate) kind: LatencyKind,
    bytes: Vec<u8>,
}

impl Latencies {
    /// Fails if a histogram of one of the `Times` is damaged.
    pub(crate) fn read(run: &Run) -> Result<Self, RunError> {
        let log = run_dir::read(&run.dir.join(run_dir::HLOG_FILE))?;
        let lines = hlog::lines(&log)
            .filter(|line| !matches!(line, Ok(it) if ![Response, Visible].contains(&it.kind)));
        lines.map(|line| line?.decode()).collect::<Result<_, _>>().map_err(run_dir::hlog(&run.dir))
    }

    pub(crate) fn of<'a>(records: impl IntoIterator<Item = &'a LatencyRecord>) -> Self {
        let bytes = |it: &LatencyRecord| histograms::encode(&it.histogram).ok();
        records.into_iter().filter_map(|it| Some((it.clone(), bytes(it)?))).collect()
    }

    /// The quantiles of these rows together; `None` without histograms. One stall can set them, unlike the median of the rounds.
    pub(crate) fn merged(&self, cells: &[&Cell], times: Times) -> Option<Quantiles> {
        let is_weak = cells.iter().any(|cell| cell.verdict != Verdict::Linearizable);
        let is_wanted = |Encoded { kind, class, .. }: &Encoded| match times {
            Times::Responses => *kind == Response,
            Times::Reads => *kind == Response && class == "read",
            Times::Visibility if is_weak => *kind == Visible && class == "write",
            // In a linearizable system, a write is visible when it is answered.
            Times::Writes | Times::Visibility => *kind == Response && (class == "write" || class == "rmw"),
        };
        let request = (times, cells.iter().map(|cell| cell.key()).collect());
        *self.known.borrow_mut().entry(request).or_insert_with_key(|(_, keys)| {
            let all = self.sum(|it| is_wanted(it) && keys.contains(&it.key))?;
            let count = match times {
                Times::Responses => cells.iter().map(|cell| cell.response_ns.count).sum(),
                _ => samples(all.len(), cells[0].operations_per_request),
            };
            Some(Quantiles::of_samples(&all, count))
        })
    }

    /// The wanted histograms together; `None` if there are none.
    pub(crate) fn sum(&self, is_wanted: impl Fn(&Encoded) -> bool) -> Option<Histogram<u64>> {
        let decode = |it: &Encoded| histograms::decode(&it.bytes).expect("the bytes are those of a record");
        self.encoded.iter().filter(|it| is_wanted(it)).map(decode).reduce(|mut sum, part| {
            sum.auto(true);
            histograms::add(&mut sum, &part).expect("the histogram grows");
            sum
        })
    }
}

impl FromIterator<hlog::Entry> for Latencies {
    fn from_iter<I: IntoIterator<Item = hlog::Entry>>(entries: I) -> Self {
        let encoded = |(LatencyRecord { key, class, kind, .. }, bytes)| Encoded { key, class, kind, bytes };
        Self { encoded: entries.into_iter().map(encoded).collect(), ..Self::default() }
    }
}

impl Quantiles {
    /// The quantiles of the response times of these rows together; `None` if the records have none.
    pub fn merged(records: &[LatencyRecord], cells: &[&Cell]) -> Option<Self> {
        let own = records.iter().filter(|it| cells.iter().any(|cell| cell.key() == it.key));
        Latencies::of(own).merged(cells, Times::Responses)
    }
}
