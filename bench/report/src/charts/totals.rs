//! One bar for each row of a table.

use super::{
    ChartError,
    bars::{self, Bars},
    sheet::Sheet,
};
use crate::analysis::rows::{Row, rows};
use crate::format::numbers::{count, nanoseconds};
use crate::{Campaign, Cell};

/// Bars with these parts; `None` if there are none.
pub(crate) fn draw(
    title: &str,
    parts: &[&str],
    bars: Vec<(String, Vec<f64>)>,
    form: fn(f64) -> String,
) -> Result<Option<String>, ChartError> {
    bars::draw(&[Bars::new(title.to_owned(), parts, bars, form)], Sheet::PAGE)
}

/// The median throughput of each system in each cell.
pub(crate) fn throughput(sheet: Sheet, cells: &[Cell]) -> Result<Option<String>, ChartError> {
    let bar = |row: &Row<'_>| {
        Some((format!("{}: {}", row.first.cell, row.first.system), vec![row.throughput_per_s?.median]))
    };
    let bars = rows(cells).iter().filter_map(bar).collect();
    bars::draw(&[Bars::new("operations per second".to_owned(), &[], bars, count)], sheet)
}

/// The error of clocks within the bound that they claim.
pub(crate) fn clock_errors(cells: &[Cell]) -> Result<Option<String>, ChartError> {
    let bar = |row: &Row<'_>| {
        let error = row.spread(|cell| Some(cell.clock?.error_ns.p99? as f64))?.median;
        let bound = row.spread(|cell| Some(cell.clock?.bound_ns.p99? as f64))?.median;
        Some((row.first.cell.clone(), vec![error, (bound - error).max(0.0)]))
    };
    let parts = ["actual error", "rest of the bound"];
    draw(
        "p99 of the bound that clocks claim",
        &parts,
        rows(cells).iter().filter_map(bar).collect(),
        nanoseconds,
    )
}

/// The faults that took effect in each campaign.
pub(crate) fn faults(campaigns: &[&Campaign]) -> Result<Option<String>, ChartError> {
    let bar = |campaign: &&Campaign| {
        (campaign.system.clone(), vec![campaign.faults_effective.values().sum::<u64>() as f64])
    };
    draw("faults that took effect in simulations", &[], campaigns.iter().map(bar).collect(), count)
}
