//! The ratios of a run that has one closed loop and one open loop for each system.

use std::collections::BTreeSet;

use crate::Cell;
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::rows::rows;
use crate::analysis::{configurations::USUAL_BASE, ratios::Compared};

fn has_both_loads(view: &View<'_>) -> bool {
    let names = BTreeSet::from_iter(view.cells().map(|cell| &cell.cell));
    let kinds = BTreeSet::from_iter(view.cells().map(Cell::is_closed_loop));
    names.len() == 2 && kinds.len() == 2 && view.cells().all(|cell| cell.fault_schedule.is_none())
}

/// The ratios of throughput to the usual base, if such a run is in turns.
pub(crate) fn ratios(view: &View<'_>) -> Vec<Compared> {
    let has_table = has_both_loads(view);
    let lines = rows(view.cells().filter(|it| has_table && it.is_closed_loop() && it.is_in_turns()));
    let (base, others): (Vec<_>, Vec<_>) = lines.iter().partition(|it| it.first.system == USUAL_BASE);
    others.iter().filter_map(|it| view.compared(it, base.first()?, Quantity::THROUGHPUT)).collect()
}
