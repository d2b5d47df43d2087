//! One bar for each row of a table.

use super::{bars::Bars, names, sheet::Sheet};
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::rows::Row;
use crate::format::numbers::{count, nanoseconds};

/// The median throughput of each system in each cell.
pub(crate) fn throughput(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let rows = view.rows();
    let named = names::of_rows(&Vec::from_iter(rows)).into_iter().zip(rows);
    let bars =
        named.filter_map(|(name, row)| Some((name, vec![row.range(Quantity::THROUGHPUT)?.median]))).collect();
    let load =
        view.cells().next().map(|cell| &cell.load).filter(|load| view.cells().all(|it| it.load == **load));
    let title =
        format!("operations per second{}", load.map(|load| format!(" with {load}")).unwrap_or_default());
    Bars::new(&title, &[], bars, count).draw(sheet)
}

/// The error of clocks within the bound that they claim.
pub(crate) fn clock_errors(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let bar = |row: &Row<'_>| {
        let error = row.spread(|cell| Some(cell.clock?.error_ns.p99? as f64))?.median;
        let bound = row.spread(|cell| Some(cell.clock?.bound_ns.p99? as f64))?.median;
        Some((row.first.cell.clone(), vec![error, (bound - error).max(0.0)]))
    };
    let parts = ["actual error", "rest of the bound"];
    let bars = view.rows().iter().filter_map(bar).collect();
    Bars::new("p99 of the bound that clocks claim", &parts, bars, nanoseconds).draw(sheet)
}
