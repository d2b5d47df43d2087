//! The short table of a run whose clients are at several sites.

use crate::Cell;
use crate::View;
use crate::analysis::{objective::Objective, sites::Sited};
use crate::tables::{layout::Layout, lost_sites, sites};

/// A row for each site of the leader and each lost site makes hundreds.
const ROWS_MAX: usize = 20;

/// `None` unless all rows have a fixed load from clients at several sites, and either all lose sites or none has a fault.
pub(super) fn layout(view: &View<'_>) -> Option<Layout> {
    let suits = |cell: &Cell| {
        let sites = &cell.by_site;
        let are_losses = sites.len() > 1 && sites[0].losses.len() == cell.faults.len();
        are_losses
            && cell.faults.is_empty() == view.cells[0].faults.is_empty()
            && Objective::of(cell).is_none()
    };
    if view.cells.is_empty() || !view.cells().all(suits) {
        return None;
    }
    let mut all = Sited::all(view);
    for it in &mut all {
        let remark = it.row.doubt().remark();
        it.name += &remark;
        it.name_without_faults += &remark;
    }
    let mut layout = lost_sites::worst(&all).or_else(|| (!all.is_empty()).then(|| sites::means(&all)))?;
    layout.caption =
        format!("{}. {}{}", layout.caption, super::omissions(view, all.len(), 0), super::conditions(view));
    if layout.rows.len() > ROWS_MAX {
        layout.caption = format!("The first {ROWS_MAX} of {} rows. {}", layout.rows.len(), layout.caption);
        layout.rows.truncate(ROWS_MAX);
    }
    Some(layout)
}
