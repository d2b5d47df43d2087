//! The summary of a run: one short row for each system, or one sentence. The latencies in the rows come from valid measurements only;
//! the sentence marks the others.

use crate::{
    Cell, Validity, Verdict,
    capacity::{Capacity, capacities, definition},
    charts::common_rate,
    layout::{Entry, Layout, number, shared_parameters, word},
    numbers::{nanoseconds, or_absent, ratio},
    rows::{Row, Spread, rows},
};

/// The table of a run that searched capacities: these, and the latency at a rate that all systems were measured at. `tolerates`
/// describes the faults that a system tolerates.
pub(crate) fn table(cells: &[Cell], tolerates: &dyn Fn(&str) -> String) -> Result<Layout, String> {
    let capacities = capacities(cells);
    let Some(rate_cell) = common_rate(cells).filter(|_| !capacities.is_empty()) else {
        return Err("the run has no capacities".to_owned());
    };
    let usable = usable(cells);
    let at_rate: Vec<Row<'_>> = rows(&usable).into_iter().filter(|row| row.first.cell == rate_cell).collect();
    let worst_verdict =
        |system: &str| cells.iter().filter(|cell| cell.system == system).map(|cell| cell.verdict).max();
    let entries = |capacity: &Capacity<'_>| {
        let row = at_rate.iter().find(|row| row.first.system == capacity.system);
        vec![
            word(format!("`{}`", capacity.system)),
            word(tolerates(capacity.system)),
            word(worst_verdict(capacity.system).map_or("", Verdict::name)),
            capacity.entry(),
            row.map_or_else(Entry::default, |row| median(row.p50_ns, nanoseconds)),
            number(row.and_then(|row| row.p50_over_floor).map_or_else(String::new, ratio)),
            capacity.cpu_us_per_op(),
        ]
    };
    let rate = at_rate.first().map_or("", |row| &row.first.load[..]);
    let failed = |capacity: &Capacity<'_>| {
        let at_rate = cells.iter().filter(|cell| cell.system == capacity.system && cell.cell == rate_cell);
        capacity.failed() + at_rate.map(Cell::failed).sum::<u64>()
    };
    let layout = Layout {
        headings: ["system", "tolerates", "verdict", "capacity /s", "p50", "× floor", "CPU µs/op"]
            .map(String::from)
            .into(),
        rows: capacities.iter().map(entries).collect(),
        caption: format!(
            "{}. p50 with the load `{rate}`. Load: {}.",
            definition(&capacities),
            shared_parameters(cells)
        ),
    };
    Ok(layout.with_failures(capacities.iter().map(failed)))
}

/// One sentence with the throughput of each system in a cell, relative to the floor.
pub(crate) fn answer(cells: &[Cell], cell: &str) -> Result<String, String> {
    let rows: Vec<Row<'_>> = rows(cells).into_iter().filter(|row| row.first.cell == cell).collect();
    let ratio_of = |row: &Row<'_>| {
        let doubt = if row.validity == Validity::Valid { "" } else { " (suspect)" };
        let over_floor = row.throughput_over_floor.filter(|_| row.verdict.holds())?;
        Some(format!("{}{doubt} for `{}`", ratio(over_floor), row.first.system))
    };
    let ratios: Vec<String> = rows.iter().filter_map(ratio_of).collect();
    match (rows.first(), &ratios[..]) {
        (Some(row), [_, ..]) => Ok(format!(
            "With the load `{}`, the throughput relative to one unreplicated server is {}.\n",
            row.first.load,
            ratios.join(", ")
        )),
        _ => Err(format!("the run has no ratios to the floor in the cell {cell:?}")),
    }
}

/// The rows whose measurement is valid and whose verdict holds.
pub(crate) fn usable(cells: &[Cell]) -> Vec<Cell> {
    cells.iter().filter(|cell| cell.is_usable()).cloned().collect()
}

fn median(spread: Option<Spread>, form: fn(f64) -> String) -> Entry {
    number(or_absent(spread.map(|spread| spread.median), form))
}
