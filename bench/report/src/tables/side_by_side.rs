//! One short row for each system of a run that has a saturating load and a common rate.

use std::collections::BTreeSet;

use crate::analysis::{
    doubt::Doubt,
    parameters::shared_parameters,
    ratios::{self, Basis, Compared, FLOOR},
    view::Line,
};
use crate::format::{
    metrics::{FAILED, GUARANTEE, Metric, OPERATIONS, P50, P99, SYSTEM, VERDICT, VISIBLE, VISIBLE_BRIEF},
    numbers::{ABSENT, count, or_absent, ratio},
};
use crate::tables::{
    builder::Table,
    layout::{Entry, Layout, number, word},
    notes::notes,
    ratio_table::{ONE_ROUND, ends},
};
use crate::{Cell, Validity};

/// Width of the table, in characters.
pub const COLUMNS: u16 = 80;
/// The system with which the others are compared in a run in turns.
const BASE: &str = "raft";

/// The table; `None` unless the rows are of one cell with a closed loop and one with an open loop. Linearizable systems come first,
/// and the fastest of each kind before the others.
pub fn layout(cells: &[Cell]) -> Option<Layout> {
    let ([saturating, common], ratios) = (loads(cells)?, ratios(cells));
    let mut lines = Line::all(cells);
    lines.sort_by_key(|it| &it.first.system);
    let mut systems = Vec::from_iter(lines.chunk_by(|a, b| a.first.system == b.first.system));
    systems.sort_by_key(|it| {
        let per_s = line(it, OPERATIONS).and_then(|it| it.value(OPERATIONS));
        (it[0].is_eventual(), it[0].first.system != FLOOR, -per_s.unwrap_or(0.0) as i64)
    });
    let doubt = |lines: &[Line<'_>]| {
        Doubt::beside_verdict(lines.iter().map(|it| it.validity).max().unwrap_or_default())
    };
    let to_base = |lines: &[Line<'_>]| ratios.iter().find(|it| it.rows[0].system == lines[0].first.system);
    let mut table = Table::of(&systems)
        .column(SYSTEM, |it| word(&it[0].first.system).marked(doubt(it)))
        .column(GUARANTEE, |it| word(if it[0].is_eventual() { "eventual" } else { "strong" }))
        .only_if(ratios.is_empty())
        .column(VERDICT, |it| word(it.iter().map(|it| it.verdict).max().unwrap_or_default().name()))
        .column(OPERATIONS, |it| figure(it, OPERATIONS))
        .titled(&format!("÷ {BASE}"), |it| {
            number(or_absent(
                if it[0].first.system == BASE { Some(1.0) } else { to_base(it).and_then(Compared::value) },
                ratio,
            ))
        })
        .only_if(!ratios.is_empty())
        .titled("95 %", |it| number(to_base(it).and_then(Compared::interval).map_or(ABSENT.to_owned(), ends)))
        .only_if(!ratios.is_empty())
        .column(P50, |it| figure(it, P50))
        .column(P99, |it| figure(it, P99));
    let others = if ratios.is_empty() {
        table = table
            .column(VISIBLE_BRIEF, |it| figure(it, VISIBLE_BRIEF))
            .column(FAILED, |it| number(count(failed(it))));
        format!(
            "p50, p99 and visible with {}. visible: p99 of the time until a read at any replica returns a write or a later one. \
             failed: operations that were refused or given up.",
            common.load
        )
    } else {
        let has_one_round = ratios.iter().any(|it| it.basis == Some(Basis::Cycles));
        let luck = if has_one_round { format!(" {ONE_ROUND}") } else { String::new() };
        format!(
            "p50 and p99 with {}. 95 %: the interval of the ratio of ops/s.{luck} {}",
            common.load,
            visible_and_failed(&systems)
        )
    };
    let has_doubts = cells.iter().any(|cell| cell.validity == Validity::Suspect);
    let doubts = if has_doubts { " ?: suspect, see below." } else { "" };
    let parameters = capitalised(&shared_parameters(cells));
    Some(table.layout(format!("ops/s with the load {}; {others}{doubts} {parameters}.", saturating.load)))
}

/// A row of the closed loop and one of the open loop, if the run has this table.
fn loads(cells: &[Cell]) -> Option<[&Cell; 2]> {
    let first = |is_closed| cells.iter().find(|cell| cell.is_closed_loop() == is_closed);
    let names: BTreeSet<&str> = cells.iter().map(|cell| &cell.cell[..]).collect();
    (names.len() == 2 && cells.iter().all(|cell| cell.fault_schedule.is_none()))
        .then_some([first(true)?, first(false)?])
}

/// The ratios of throughput that the table has.
pub(crate) fn ratios(cells: &[Cell]) -> Vec<Compared> {
    let has_table = loads(cells).is_some();
    let lines = Line::all(cells.iter().filter(|it| has_table && it.is_closed_loop() && it.is_in_turns()));
    let (base, others): (Vec<_>, Vec<_>) = lines.iter().partition(|it| it.first.system == BASE);
    others
        .iter()
        .filter_map(|it| Compared::of(cells, &it.cells, &base.first()?.cells, ratios::Metric::Throughput))
        .collect()
}

/// The columns for which the ratios leave no room, as sentences.
fn visible_and_failed(systems: &[&[Line<'_>]]) -> String {
    let listed = |value: fn(&[Line<'_>]) -> Option<String>| {
        let all = systems.iter().filter_map(|it| Some(format!("{} {}", it[0].first.system, value(it)?)));
        all.reduce(|all, next| format!("{all}, {next}"))
    };
    // A short round has too few writes for a p99.
    let visible = listed(|it| it[0].is_eventual().then(|| figure(it, VISIBLE).value));
    let failed = listed(|it| Some(failed(it)).filter(|it| *it > 0.0).map(count));
    visible
        .map(|it| {
            format!("Eventually consistent, with the p50 until a write is visible at all replicas: {it}. ")
        })
        .unwrap_or_default()
        + &failed.map_or("No operation failed.".to_owned(), |it| format!("Operations that failed: {it}."))
}

fn figure(system: &[Line<'_>], metric: Metric) -> Entry {
    line(system, metric).map_or(number(ABSENT), |it| it.bare(metric))
}

fn failed(system: &[Line<'_>]) -> f64 {
    system.iter().map(|it| it.failed() as f64).sum()
}

/// The reasons for which the table marks systems with `?`, and the causes of long tails.
pub fn doubts(cells: &[Cell]) -> String {
    notes(cells, usize::MAX, Some(COLUMNS))
}

/// The line of a system that has this figure: the closed loop for the throughput, and otherwise the open one.
fn line<'a>(system: &'a [Line<'a>], metric: Metric) -> Option<&'a Line<'a>> {
    system.iter().find(|it| it.first.is_closed_loop() == (metric == OPERATIONS))
}

fn capitalised(text: &str) -> String {
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pages::terminal::brief as text;

    use crate::{Reason, Verdict, testing::cell_of};

    fn measured(system: &str, throughput_per_s: f64) -> [Cell; 2] {
        let saturated = cell_of(system, 1, throughput_per_s);
        [
            saturated.clone(),
            Cell { visible_ns: saturated.response_ns, ..saturated.named("latency").offered(2e3) },
        ]
    }

    #[test]
    fn seven_suspect_systems_with_the_widest_figures_keep_names_and_headings_whole_at_any_width() {
        let systems = ["unreplicated", "raft", "multi-paxos", "pbft", "abd", "dynamo", "gossip"];
        let mut cells = systems.map(|system| measured(system, 12_300.0)).concat();
        for cell in &mut cells {
            (cell.validity, cell.reasons, cell.errors) = (Validity::Suspect, vec![Reason::LateSend], 6_170);
            cell.response_ns.p50 = cell.response_ns.p99;
        }
        let headings = ["system", "guarantee", "verdict", "ops/s", "p50", "p99", "visible", "failed"];
        for terminal in (30..=200).map(Some).chain([None]) {
            let (text, width) = (text(&cells, terminal).unwrap(), terminal.unwrap_or(80).into());
            assert!(text.lines().all(|line| line.chars().count() <= width && line.trim() != "?"), "{text}");
            let table = text.split_once("\nops/s with").unwrap().0;
            let lines: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
            let words =
                systems.map(|system| format!("{system}?")).into_iter().chain(headings.map(String::from));
            words
                .for_each(|word| assert!(lines.concat().contains(&&word[..]), "{word} in {width}:\n{table}"));
            if width >= 80 {
                assert_eq!((&lines[0][..], lines.len()), (&headings[..], 2 + 7), "{table}");
            }
        }
    }

    #[test]
    fn each_system_has_one_row_with_its_worst_verdict_and_all_its_failures() {
        let mut cells = [measured("gossip", 9e4), measured("pbft", 1e4), measured("raft", 5e4)].concat();
        cells[..2].iter_mut().for_each(|cell| {
            (cell.verdict, cell.freshness.promise) = (Verdict::Converged, Some("eventual".into()));
        });
        (cells[2].verdict, cells[2].errors, cells[3].unknown) = (Verdict::Violated, 3, 4);
        (cells[5].validity, cells[5].reasons) = (Validity::Suspect, vec![Reason::LateSend]);
        let rows = [0, 1, 2].map(|at| layout(&cells).unwrap().row(at).join(" "));
        assert_eq!(
            rows,
            [
                "raft? strong linearizable 50k 184 µs 1.23 ms 1.23 ms 0",
                "pbft strong VIOLATED 10k 184 µs 1.23 ms 1.23 ms 7",
                "gossip eventual converged 90k 184 µs 1.23 ms 1.23 ms 0",
            ]
        );
        assert!(doubts(&cells).starts_with("LATE_SEND (raft): requests were sent later"));
        cells[5].validity = Validity::Invalid;
        assert_eq!(layout(&cells).unwrap().rows[0][0].value, "raft (INVALID)");
        assert!(layout(&cells[..1]).is_none(), "there is no common rate");
    }
}
