//! What systems did under more than their capacity, as a table of its own.

use crate::Cell;
use crate::analysis::capacity::{Capacity, capacities};
use crate::format::{
    metrics::{DRAINED, FIRST_CAPACITY, MEANWHILE, OVERLOAD, SYSTEM},
    numbers::{count, or_absent, ratio},
};
use crate::tables::{
    capacity::drained_after,
    layout::{Layout, number, word},
    metric_table::MetricTable,
};

/// A row for each capacity of these cells whose overload was measured.
pub(crate) fn layout(cells: &[Cell]) -> Layout {
    let row = |capacity: &Capacity<'_>| {
        let (search, (cell, effect)) = capacity.searches.iter().find_map(|it| Some((it, it.overload?)))?;
        let figures = [
            or_absent(search.before_repeat_per_s.or(search.passed_per_s()), count),
            or_absent(effect.answered_per_s(cell.measure_ms), count),
            or_absent(search.under_overload(), ratio),
            drained_after(cell, effect),
        ];
        Some(([word(capacity.system)].into_iter().chain(figures.map(number)).collect(), cell.failed()))
    };
    let (rows, failed): (Vec<_>, Vec<u64>) = capacities(cells).iter().filter_map(row).unzip();
    let caption = "Clients offer 1.5 times the capacity that the first round found, for two seconds. overload: the throughput meanwhile, \
                   relative to that capacity. One round.";
    let metrics = vec![SYSTEM, FIRST_CAPACITY, MEANWHILE, OVERLOAD, DRAINED];
    MetricTable::new(metrics, rows, caption.to_owned(), failed.into_iter()).layout
}
