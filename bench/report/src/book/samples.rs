//! Leaves out the quantiles that have too few samples for the book, in all rounds of their row together.

use std::collections::BTreeMap;

use crate::View;
use crate::analysis::objective::Objective;
use crate::format::quantiles::is_published;
use crate::{Cell, Quantiles, Run, Slice};

/// Runs of earlier formats were not planned for this rule, and keep their tables.
pub(super) fn applies_to(run: &Run) -> bool {
    run.manifest.format >= 9
}

/// The steps of a search keep their quantiles, because these decide the capacity.
pub(super) fn thin(cells: &mut [Cell]) {
    let mut rows: BTreeMap<(String, String), Vec<&mut Cell>> = BTreeMap::new();
    for cell in cells.iter_mut().filter(|cell| Objective::of(cell).is_none()) {
        rows.entry((cell.cell.clone(), cell.system.clone())).or_default().push(cell);
    }
    for mut rounds in rows.into_values() {
        let mut counts: BTreeMap<usize, u64> = BTreeMap::new();
        rounds.iter_mut().for_each(|cell| visit(cell, |at, it| *counts.entry(at).or_default() += it.count));
        rounds.iter_mut().for_each(|cell| visit(cell, |at, it| *it = it.published(counts[&at])));
    }
}

/// Calls `change` with the quantiles of each histogram that tables show, and with a number that is the same in every round.
fn visit(cell: &mut Cell, mut change: impl FnMut(usize, &mut Quantiles)) {
    let own = [&mut cell.response_ns, &mut cell.visible_ns, &mut cell.hand_off_ns, &mut cell.freed_ns];
    let of_clocks = cell.clock.iter_mut().flat_map(|it| [&mut it.bound_ns, &mut it.error_ns]);
    let of_sites =
        cell.by_site.iter_mut().flat_map(|it| [&mut it.response_ns, &mut it.read_ns, &mut it.write_ns]);
    let all = own.into_iter().chain([&mut cell.read_ns, &mut cell.write_ns]).chain(of_clocks).chain(of_sites);
    all.enumerate().for_each(|(at, quantiles)| change(at, quantiles));
}

/// The slices of these rows. A slice keeps its median in any case, so that a chart can show a fault.
pub(super) fn slices(run: &Run, view: &View<'_>) -> Result<Vec<Slice>, String> {
    let mut rates_per_s: BTreeMap<(&str, &str), f64> = BTreeMap::new();
    for cell in view.cells() {
        *rates_per_s.entry((&cell.cell, &cell.system)).or_default() +=
            cell.response_ns.count as f64 * 1e3 / cell.window_ms();
    }
    let thinned = |slice: Slice| {
        let count = rates_per_s.get(&(&slice.cell[..], &slice.system[..]))? * slice.length_ms as f64 / 1e3;
        Some(Slice {
            response_p99_ns: slice
                .response_p99_ns
                .filter(|_| !applies_to(run) || is_published(count as u64, 990)),
            ..slice
        })
    };
    Ok(run.slices().map_err(|error| error.to_string())?.into_iter().filter_map(thinned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    #[test]
    fn a_quantile_needs_100_samples_beyond_it_in_all_rounds_together() {
        for (count, has_p99) in [(5_000, true), (4_999, false)] {
            let mut cells = [1, 2].map(|round| cell_of("raft", round, 1.0));
            for cell in &mut cells {
                cell.response_ns.count = count;
                cell.read_ns = cell.response_ns;
            }
            thin(&mut cells);
            for it in [cells[0].response_ns, cells[1].read_ns] {
                assert_eq!((it.p50.is_some(), it.p99.is_some(), it.p999), (true, has_p99, None));
            }
        }
    }
}
