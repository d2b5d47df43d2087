//! Whether the histograms of all classes together yield the quantiles of the rows. They are decoded for one row and kind at a time.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use qlab_statistics::histograms;
use strum::IntoEnumIterator;

use crate::format::hlog::{self, HlogError, Line};
use crate::format::quantiles::samples;
use crate::format::run_dir::{self, CELLS_FILE, HLOG_FILE};
use crate::{Cell, CellKey, LatencyKind, Quantiles, Run, RunError};

/// The class of writes in the log.
const WRITES: &str = "write";

pub(super) fn problems(run: &Run) -> Result<Vec<String>, RunError> {
    let log = run_dir::read(&run.dir.join(HLOG_FILE))?;
    problems_of_log(&log, &run.cells).map_err(run_dir::hlog(&run.dir))
}

fn problems_of_log(log: &[u8], cells: &[Cell]) -> Result<Vec<String>, HlogError> {
    let mut unread: BTreeMap<(CellKey, LatencyKind), Vec<Line<'_>>> = BTreeMap::new();
    for line in hlog::lines(log) {
        let line = line?;
        unread.entry((line.key.clone(), line.kind)).or_default().push(line);
    }
    let mut problems = Vec::new();
    for cell in cells {
        let key = cell.key();
        let rows = [
            cell.response_ns,
            cell.service_ns,
            cell.lag_ns,
            cell.hand_off_ns,
            cell.freed_ns,
            cell.visible_ns,
        ];
        let mut responses_to_writes = None;
        for (kind, row) in LatencyKind::iter().zip(rows) {
            let mut sum: Option<Histogram<u64>> = None;
            for line in unread.remove(&(key.clone(), kind)).unwrap_or_default() {
                let is_of_writes = kind == LatencyKind::Response && line.class == WRITES;
                let histogram = line.decode()?.0.histogram;
                if is_of_writes && cell.visible_ns.count > 0 {
                    responses_to_writes = Some(histograms::copy(&histogram));
                }
                let Some(sum) = &mut sum else {
                    sum = Some(histogram);
                    continue;
                };
                if histograms::add(sum, &histogram).is_err() {
                    problems.push(format!("{HLOG_FILE}: {key}: histograms that cannot be merged"));
                }
            }
            if kind == LatencyKind::Visible && sum.is_none() {
                sum = responses_to_writes.take();
            }
            let logged = sum.map(|sum| quantiles(&sum, cell, row)).unwrap_or_default();
            if logged != row {
                problems.push(format!(
                    "{HLOG_FILE}: {key}: {} of {} samples does not give the quantiles of {CELLS_FILE}, which has {}",
                    kind.name(),
                    logged.count,
                    row.count
                ));
            }
        }
    }
    for (key, kind) in unread.keys() {
        problems.push(format!("{HLOG_FILE}: {key}: {} has no row in {CELLS_FILE}", kind.name()));
    }
    Ok(problems)
}

fn quantiles(histogram: &Histogram<u64>, cell: &Cell, row: Quantiles) -> Quantiles {
    // Runs of format 1 may count every operation as a sample.
    let counts_operations = row.count == histogram.len();
    let per_request = cell.operations_per_request.filter(|_| !counts_operations);
    Quantiles::of_samples(histogram, samples(histogram.len(), per_request))
}
