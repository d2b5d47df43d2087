//! The summary of a run: one short row for each system, or one sentence. Both mark figures that come from suspect measurements.

use std::cmp::Reverse;

use crate::{
    Cell, LatencyRecord, Quantiles, Validity, Verdict,
    capacity::{Capacity, capacities, definition},
    charts::common_rate,
    layout::{Entry, Layout, number, word},
    metrics::{CPU, P50, P99, P999, SYSTEM, TOLERATES, VERDICT, headings},
    numbers::{count, nanoseconds, or_absent, range, ratio},
    objective::Objective,
    parameters::shared_parameters,
    rows::{Row, rows},
    spread::Spread,
};

/// The cell whose rate the systems share, if every round has measured it. A search climbs through the low rates in its first round only.
pub(crate) fn repeated_rate(cells: &[Cell]) -> Option<&str> {
    let is_in_round = |name: &str, round| cells.iter().any(|cell| cell.cell == name && cell.round == round);
    common_rate(cells).filter(|name| cells.iter().all(|cell| is_in_round(name, cell.round)))
}

/// The table of a run that searched capacities: these, and the latencies at its [`repeated_rate`] if it has one. `tolerates`
/// describes the faults that a system tolerates.
pub(crate) fn table(
    cells: &[Cell],
    records: &[LatencyRecord],
    tolerates: &dyn Fn(&str) -> String,
) -> Result<Layout, String> {
    let all = capacities(cells);
    if all.is_empty() {
        return Err("the run has no capacities".to_owned());
    }
    let rate_cell = repeated_rate(cells);
    let mut objectives: Vec<Objective> = all.iter().map(|capacity| capacity.objective).collect();
    objectives.sort_by_key(|objective| Reverse(objective.limit_ns()));
    objectives.dedup();
    let loosest: Vec<Capacity<'_>> = all.iter().filter(|it| it.objective == objectives[0]).cloned().collect();
    let of = |system: &str| cells.iter().filter(|cell| cell.system == system).collect::<Vec<_>>();
    let at_rate = |system: &str| {
        of(system).into_iter().filter(|cell| Some(&cell.cell[..]) == rate_cell).collect::<Vec<_>>()
    };
    let entries = |Capacity { system, .. }: &Capacity<'_>| {
        let verdict = of(system).iter().map(|cell| cell.verdict).max();
        let names = [format!("`{system}`"), tolerates(system), verdict.map_or("", Verdict::name).to_owned()];
        let capacity = |objective: &Objective| {
            let own = all.iter().find(|it| it.system == *system && it.objective == *objective);
            own.map_or_else(Entry::default, Capacity::entry)
        };
        let rounds = at_rate(system);
        let merged = Quantiles::merged(records, &rounds).unwrap_or_default();
        let doubt = if rounds.iter().all(|cell| cell.is_usable()) { "" } else { "?" };
        let latency = |of: fn(&Quantiles) -> Option<u64>| {
            let in_rounds = Spread::of(rounds.iter().filter_map(|cell| Some(of(&cell.response_ns)? as f64)));
            Entry {
                detail: in_rounds.map(|it| range(it.min, it.max, nanoseconds)).unwrap_or_default(),
                ..number(or_absent(of(&merged).map(|ns| ns as f64), nanoseconds) + doubt)
            }
        };
        let latencies = rate_cell
            .iter()
            .flat_map(|_| [latency(|it| it.p50), latency(|it| it.p99), latency(|it| it.p999)]);
        names.map(word).into_iter().chain(objectives.iter().map(capacity)).chain(latencies).collect()
    };
    let failed = |capacity: &Capacity<'_>| {
        let searched = all.iter().filter(|it| it.system == capacity.system).map(Capacity::failed);
        searched.chain(at_rate(capacity.system).into_iter().map(Cell::failed)).sum::<u64>()
    };
    let rounds = || cells.iter().filter(|cell| Some(&cell.cell[..]) == rate_cell);
    let doubts = if rounds().all(Cell::is_usable) { "" } else { "; ?: a round is suspect" };
    let latencies = rounds().next().map_or_else(String::new, |Cell { load, .. }| {
        format!(" Latencies: of all rounds together, above the range of the rounds, with the load `{load}`{doubts}.")
    });
    let capacity_heading = |objective: &Objective| format!("capacity /s, {}", objective.in_words());
    let layout = Layout {
        headings: headings([SYSTEM, TOLERATES, VERDICT])
            .into_iter()
            .chain(objectives.iter().map(capacity_heading))
            .chain(rate_cell.iter().flat_map(|_| headings([P50, P99, P999])))
            .chain(headings([CPU]))
            .collect(),
        rows: loosest
            .iter()
            .map(|capacity| [entries(capacity), vec![capacity.cpu_us_per_op()]].concat())
            .collect(),
        caption: format!("{}.{latencies} Load: {}.", definition(&all), shared_parameters(cells)),
    };
    Ok(layout.with_failures(loosest.iter().map(failed)))
}

/// The same table without ranges, for a front page.
pub(crate) fn headline(table: Layout, cells: &[Cell]) -> Layout {
    let rounds = cells.iter().map(|cell| cell.round).max().unwrap_or_default();
    let at_rate = repeated_rate(cells).and_then(|name| cells.iter().find(|cell| cell.cell == name));
    let rate = at_rate.and_then(|cell| cell.offered_per_s);
    let latencies = rate.map(|rate| format!(" Latencies at {} operations per second.", count(rate)));
    let is_suspect = table.rows.iter().flatten().any(|entry| entry.value.ends_with('?'));
    let caption = format!(
        "Capacity: the highest rate within the objective, median of {rounds} rounds; CPU: at that rate.{}{} Load: {}.",
        latencies.unwrap_or_default(),
        if is_suspect { " ?: a round is suspect." } else { "" },
        shared_parameters(cells)
    );
    Layout { caption, ..table.without_details() }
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
