//! The summary of a run: one short row for each system, or one sentence. Both mark figures that come from suspect measurements.

mod overview;

pub(crate) use self::overview::Overview;
use crate::Cell;
use crate::analysis::{
    bases::common_rate,
    rows::{Row, rows},
};
use crate::format::numbers::ratio;

/// The cell whose rate the systems share, if every round has measured it. A search climbs through the low rates in its first round only.
fn repeated_rate(cells: &[Cell]) -> Option<&str> {
    let is_in_round = |name: &str, round| cells.iter().any(|cell| cell.cell == name && cell.round == round);
    common_rate(cells).filter(|name| cells.iter().all(|cell| is_in_round(name, cell.round)))
}

/// One sentence with the throughput of each system in a cell, relative to the floor.
pub(crate) fn answer(cells: &[Cell], cell: &str) -> Result<String, String> {
    let rows: Vec<Row<'_>> = rows(cells).into_iter().filter(|row| row.first.cell == cell).collect();
    let ratio_of = |row: &Row<'_>| {
        let over_floor = row.throughput_over_floor.filter(|_| row.verdict.holds())?;
        Some(format!("{}{} for `{}`", ratio(over_floor), row.doubt().remark(), row.first.system))
    };
    let ratios: Vec<String> = rows.iter().filter_map(ratio_of).collect();
    match (rows.first(), &ratios[..]) {
        (Some(row), [_, ..]) => Ok(format!(
            "With the load `{}`, the throughput relative to one unreplicated server is {}.\n",
            row.first.load,
            ratios.join(", ")
        )),
        _ => Err(format!("the run has no ratios to the baseline in the cell {cell:?}")),
    }
}
