//! One short row for each system of a run that has a saturating load and a common rate.

use std::collections::BTreeSet;

use crate::Cell;
use crate::analysis::{
    configurations::USUAL_BASE,
    ratios::{Compared, Metric},
    view::Line,
};
pub use crate::tables::short::COLUMNS;
use crate::tables::{layout::Layout, notes::notes, short};

/// The table; `None` unless the rows are of one cell with a closed loop and one with an open loop. Linearizable systems come first,
/// and the fastest of each kind before the others.
pub fn layout(cells: &[Cell]) -> Option<Layout> {
    short::layout(cells, COLUMNS).filter(|_| has_both_loads(cells))
}

fn has_both_loads(cells: &[Cell]) -> bool {
    let names = BTreeSet::from_iter(cells.iter().map(|cell| &cell.cell));
    let kinds = BTreeSet::from_iter(cells.iter().map(Cell::is_closed_loop));
    names.len() == 2 && kinds.len() == 2 && cells.iter().all(|cell| cell.fault_schedule.is_none())
}

/// The ratios of throughput to the usual base, if such a run is in turns.
pub(crate) fn ratios(cells: &[Cell]) -> Vec<Compared> {
    let has_table = has_both_loads(cells);
    let lines = Line::all(cells.iter().filter(|it| has_table && it.is_closed_loop() && it.is_in_turns()));
    let (base, others): (Vec<_>, Vec<_>) = lines.iter().partition(|it| it.first.system == USUAL_BASE);
    others
        .iter()
        .filter_map(|it| Compared::of(cells, &it.cells, &base.first()?.cells, Metric::Throughput))
        .collect()
}

/// The reasons for which the table calls systems suspect, and the causes of long tails.
pub fn doubts(cells: &[Cell]) -> String {
    notes(cells, usize::MAX, Some(COLUMNS))
}
