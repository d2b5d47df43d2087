//! The result of a run in one sentence.

use std::collections::{BTreeMap, BTreeSet};

use crate::View;
use crate::analysis::doubt::Doubt;
use crate::analysis::quantity::{Part, Quantity};
use crate::analysis::view::verdicts_in_words;
use crate::analysis::{capacity::Capacity, causes::causes, objective::Objective, rows::Row, sites::Sited};
use crate::format::{
    faults::has_struck,
    metrics::P99_MEANWHILE,
    numbers::{as_typed, count, nanoseconds, or_absent},
    place::{LOAD, short_name},
};
use crate::tables::fault_table::Fault;
use crate::tables::ranking::{certainty, keep_comparable};
use crate::tables::{congestion, groups, layout::Entry, lost_sites, sites, unrecovered, what_if};
use crate::{Cell, Place, Validity, spread::Spread};

/// A wrong verdict if there is one; otherwise the capacities, the longest outage, the p99 in a burst, or the fastest and the slowest row under one load.
pub fn sentence(view: &View<'_>) -> String {
    if view.cells.is_empty() {
        return "Nothing was measured.".to_owned();
    }
    let plain = &view.only(what_if::is_plain);
    let said = of_verdicts(view)
        .or_else(|| of_capacities(plain))
        .or_else(|| of_faults(plain))
        .or_else(|| of_bursts(plain))
        .or_else(|| of_sites(plain))
        .or_else(|| of_loads(plain));
    let losses = lost_sites::sentences(plain);
    let leaders = if losses.is_empty() { sites::best_leaders(plain) } else { losses };
    view.origin.labelled(
        said.unwrap_or_else(|| verdicts_in_words(view))
            + "."
            + &unrecovered::sentence(plain)
            + &congestion::sentence(plain)
            + &leaders
            + &groups::sentences(plain)
            + &what_if::sentences(view),
    )
}

/// The `INVALID` rows in a sentence; `None` if there are none. The steps of a search may overload a system on purpose, and do not count.
pub fn invalid_rows(view: &View<'_>) -> Option<String> {
    let is_invalid = |cell: &&Cell| cell.validity == Validity::Invalid && Objective::of(cell).is_none();
    let invalid: Vec<&Cell> = view.cells().filter(is_invalid).collect();
    let first = invalid.first()?;
    let reasons = Vec::from_iter(first.reasons.iter().map(|reason| reason.name())).join(", ");
    let row = format!("{} in {} ({reasons})", first.system, first.cell);
    Some(match invalid.len() {
        1 => format!("a row is INVALID, so its numbers are no result: {row}"),
        count => format!("{count} rows are INVALID, so their numbers are no result; the first is {row}"),
    })
}

fn of_verdicts(view: &View<'_>) -> Option<String> {
    let unexpected = view.cells().filter(|cell| !cell.is_as_expected());
    let Cell { system, cell, verdict, expected, .. } = unexpected.clone().max_by_key(|cell| cell.verdict)?;
    let others = match unexpected.count() {
        1 => String::new(),
        count => format!("; {count} {}s did not pass their check", view.origin.noun()),
    };
    let consequence =
        expected.map_or("so its numbers are no result".to_owned(), |it| format!("but must be {}", it.name()));
    Some(format!("The verdict of {system} in {cell} is {}, {consequence}{others}", verdict.name()))
}

fn of_capacities(view: &View<'_>) -> Option<String> {
    let mut all = view.capacities().to_vec();
    // The most lenient objective shows most of the systems.
    let objective = all.iter().map(|it| it.objective).max_by_key(|objective| objective.limit_ns())?;
    all.retain(|it| it.objective == objective);
    keep_comparable(&mut all, |it| it.passed());
    keep_one_setting(&mut all, |it| (it.system, it.place.clone()));
    all.sort_by(|a, b| b.per_s().unwrap_or(0.0).total_cmp(&a.per_s().unwrap_or(0.0)));
    let (highest, lowest) = (all.first()?, all.last()?);
    let names = names([highest, lowest].map(|it| (it.system, &it.cell[..])));
    let rate = |it: &Capacity<'_>| match it.entry() {
        Entry { value, detail, .. } if detail.is_empty() => value,
        Entry { value, detail, .. } => format!("{value} ({detail})"),
    };
    let first =
        format!("With {}, {} has a capacity of {} ops/s", objective.in_words(), names[0], rate(highest));
    Some(if all.len() == 1 { first } else { format!("{first}, and {} of {}", names[1], rate(lowest)) })
}

fn of_faults(view: &View<'_>) -> Option<String> {
    let struck = view.cells().filter(|cell| cell.fault_schedule.is_some());
    let mut planned = struck.clone().flat_map(|cell| cell.faults.iter().map(move |fault| (fault, cell)));
    if let Some((fault, Cell { system, cell, .. })) = planned.find(|(fault, cell)| !has_struck(fault, cell)) {
        return Some(format!(
            "The fault {} never struck {system} in {cell}, so that verdict says nothing about it",
            fault.kind
        ));
    }
    let (mut outages, mut is_any_cut_off) = (Vec::new(), false);
    for cell in struck {
        is_any_cut_off |= cell.faults.iter().any(|it| it.is_cut_off);
        for fault in cell.faults.iter().filter(|it| !it.is_overload()) {
            outages.extend(fault.unavailable_ns.map(|ns| (ns, cell, fault.kind.clone())));
        }
        // One site may wait while the others are answered.
        for loss in cell.by_site.iter().flat_map(|site| &site.losses) {
            outages.extend(loss.unavailable_ns.map(|ns| (ns, cell, format!("lose-site:{}", loss.lost_site))));
        }
    }
    let (ns, Cell { system, .. }, kind) = outages.into_iter().max_by_key(|(ns, ..)| *ns)?;
    // Any time that was cut off may be the longest.
    let time = if is_any_cut_off { "at least " } else { "" }.to_owned() + &nanoseconds(ns as f64);
    Some(format!("The longest outage is {time}, of {system} under {kind}"))
}

/// The lowest and the highest p99 during an overload. One that pauses have set is not ranked.
fn of_bursts(view: &View<'_>) -> Option<String> {
    let during = Quantity::of_metric(P99_MEANWHILE);
    let mut bursts = Vec::new();
    for fault in Fault::all(view.fixed()).into_iter().filter(Fault::is_overload) {
        let doubt = Doubt::of_figure(&during.at(Part::Fault(fault.place)), &fault.line.cells);
        bursts.extend(fault.median(&during).map(|ns| (ns, doubt, fault)));
    }
    if bursts.iter().any(|(_, doubt, _)| doubt.is_result()) {
        bursts.retain(|(_, doubt, _)| doubt.is_result());
    }
    bursts.sort_by(|a, b| a.0.total_cmp(&b.0));
    let ends = [bursts.first()?, bursts.last()?];
    let settings = ends.map(|(.., fault)| in_words(fault.line.first));
    let names = names([0, 1].map(|end| (&ends[end].2.line.first.system[..], &settings[end][..])));
    let [lowest, highest] = [0, 1].map(|end| {
        let (ns, doubt, fault) = ends[end];
        let kind = if ends[0].2.kind() == ends[1].2.kind() {
            String::new()
        } else {
            format!(" under {}", fault.kind())
        };
        format!("{}{} for {}{kind}", nanoseconds(*ns), doubt.remark(), names[end])
    });
    let second = if bursts.len() > 1 { format!(" and {highest}") } else { String::new() };
    let is_single = bursts.len() > 1 && ends.iter().any(|(.., fault)| fault.line.repeats == 1);
    let doubt = if is_single { ", in a single round, which ranks nothing" } else { "" };
    Some(format!("During the burst, the p99 is {lowest}{second}{doubt}"))
}

/// Of the rows with clients at several sites, if they are all comparable.
fn of_sites(view: &View<'_>) -> Option<String> {
    let mut all = Sited::all(view);
    all.retain(|it| it.sites().len() > 1);
    keep_comparable(&mut all, |it| Some(it.row.first));
    sites::best_rows(&all).filter(|_| all.iter().all(|it| it.setting() == all[0].setting()))
}

/// Of the load with the most rows. Among those, a closed loop comes first, and then the highest throughput.
fn of_loads(view: &View<'_>) -> Option<String> {
    let mut by_load: BTreeMap<&str, Vec<Row<'_>>> = BTreeMap::new();
    for row in view.rows().iter().filter(|row| row.first.is_service() && row.validity != Validity::Invalid) {
        by_load.entry(&row.first.load).or_default().push(row.clone());
    }
    let median = |spread: Option<Spread>| spread.map(|spread| spread.median);
    let (load, mut rows) = by_load.into_iter().max_by_key(|(_, rows)| {
        (
            rows.len(),
            rows[0].first.is_closed_loop(),
            median(rows[0].range(Quantity::THROUGHPUT)).unwrap_or(0.0) as u64,
        )
    })?;
    let is_closed = rows[0].first.is_closed_loop();
    let figure = |row: &Row<'_>| row.range(if is_closed { Quantity::THROUGHPUT } else { Quantity::P50 });
    rows.retain(|row| figure(row).is_some_and(|spread| spread.median > 0.0));
    if !is_closed && rows.len() > 1 {
        rows.retain(|row| row.ranked_p50().is_some());
    }
    keep_comparable(&mut rows, |row| Some(row.first));
    keep_one_setting(&mut rows, |row| (&row.first.system, row.first.place.clone()));
    let sign = if is_closed { -1.0 } else { 1.0 };
    rows.sort_by_key(|row| (sign * 1e3 * median(figure(row)).unwrap_or(0.0)) as i64);
    let (best, worst) = (rows.first()?, rows.last()?);
    let settings = [best, worst].map(|row| in_words(row.first));
    let [name, other] = names([(&best.first.system, &settings[0]), (&worst.first.system, &settings[1])]);
    let (own, others) = (figure(best)?, figure(worst)?);
    let time = |row: &Row<'_>, quantile: &Quantity| {
        or_absent(median(row.range(quantile)), nanoseconds) + &Doubt::of_figure(quantile, &row.cells).remark()
    };
    let with_p99 = |words: &str| {
        best.range(Quantity::P99).map(|_| format!("{words}{}", time(best, Quantity::P99))).unwrap_or_default()
    };
    let compared = match is_closed {
        true => view.compared(best, worst, Quantity::THROUGHPUT)?,
        false => view.compared(worst, best, Quantity::P50)?,
    };
    let factor = compared
        .value()
        .filter(|_| compared.separates())
        .map(|it| if it < 10.0 { format!("{it:.2}") } else { count(it) });
    let text = match (is_closed, rows.len()) {
        (true, 1) => format!("{name} completes {} ops/s", count(own.median)),
        (true, _) => {
            let beside = factor.map_or(format!(" and {other} {}", count(others.median)), |it| {
                format!(", {it} times as many as {other}")
            });
            format!("{name} completes {} ops/s{beside}", count(own.median))
        }
        (false, 1) => {
            let causes =
                causes(best.cells.clone()).map(|(_, causes)| format!(": {causes}")).unwrap_or_default();
            format!("{name} has a p50 of {}{}{causes}", time(best, Quantity::P50), with_p99(" and a p99 of "))
        }
        (false, _) => format!(
            "the p50 is {} for {name} and {} for {other}{}",
            time(best, Quantity::P50),
            time(worst, Quantity::P50),
            factor.map(|it| format!(", {it} times as long")).unwrap_or_default()
        ),
    };
    let doubt = if rows.len() == 1 { String::new() } else { certainty(&compared) };
    let is_one_of_many = settings[0] == settings[1] && best.first.place.varied.keys().any(|key| key != LOAD);
    let place = if is_one_of_many { format!(" in {}", settings[0]) } else { String::new() };
    Some(format!("With {load}{place}, {text}{doubt}"))
}

/// Keeps only the first setting with the most systems, if one has several. Systems are not compared across the sizes of a sweep, nor with
/// different values of an option that each of them varies.
fn keep_one_setting<T>(all: &mut Vec<T>, row: impl Fn(&T) -> (&str, Place)) {
    for has_options in [true, false] {
        let setting = |it: &T| setting(row(it), has_options);
        let systems = |wanted: &Place| {
            BTreeSet::from_iter(all.iter().filter(|it| setting(it) == *wanted).map(|it| row(it).0)).len()
        };
        if let Some(wanted) = all.iter().rev().map(setting).filter(|it| systems(it) > 1).max_by_key(systems) {
            return all.retain(|it| setting(it) == wanted);
        }
    }
}

/// The place of a row. The options of its system lack that system's name, or are left out.
fn setting((system, mut place): (&str, Place), has_options: bool) -> Place {
    let own = Vec::from_iter(place.varied.extract_if(.., |key, _| key.starts_with(&format!("{system}."))));
    place
        .varied
        .extend(own.into_iter().filter(|_| has_options).map(|(key, it)| (short_name(&key).into(), it)));
    place
}

/// A cell's name, with its values as people type them: `cell/entry_bytes=32 KiB`.
fn in_words(cell: &Cell) -> String {
    let place = &cell.place;
    let value = |(key, value): (&String, &String)| format!("/{}={}", short_name(key), as_typed(key, value));
    place.cell.clone() + &place.varied.iter().map(value).collect::<String>()
}

/// The names of two rows: their systems, and their cells if those differ.
fn names(rows: [(&str, &str); 2]) -> [String; 2] {
    rows.map(
        |(system, cell)| {
            if rows[0].1 == rows[1].1 { system.to_owned() } else { format!("{system} in {cell}") }
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Reason, Verdict,
        testing::{cell_of, fault_run, searched},
    };

    #[test]
    fn a_fault_that_never_struck_is_named_instead_of_the_outages_of_others() {
        let (mut cells, _) = crate::testing::fault_run();
        assert!(sentence(&View::of(&cells)).starts_with("The longest outage is"));
        cells[1].faults[0].at_ns = None;
        assert!(sentence(&View::of(&cells)).starts_with("The fault kill-leader never struck"));
    }

    #[test]
    fn the_fastest_and_the_slowest_system_with_one_guarantee_are_compared() {
        let mut cells = [("unreplicated", 9e4), ("gossip", 8e4), ("raft", 6e4), ("abd", 3e4), ("pbft", 2e4)]
            .map(|(system, per_s)| cell_of(system, 1, per_s));
        cells[1].freshness.promise = Some("eventual".into());
        let expected = "raft completes 60k ops/s and pbft 20k, in a single round, which ranks nothing.";
        assert!(sentence(&View::of(&cells)).ends_with(expected), "{}", sentence(&View::of(&cells)));
        cells[3].verdict = Verdict::Violated;
        assert_eq!(
            sentence(&View::of(&cells)),
            "The verdict of abd in saturated is VIOLATED, so its numbers are no result."
        );
    }

    #[test]
    fn in_a_sweep_systems_are_compared_at_one_size() {
        let cells =
            [("raft", 3, 9e4), ("raft", 4, 6e4), ("pbft", 4, 2e4), ("raft", 7, 3e4), ("pbft", 7, 1e3)].map(
                |(system, replicas, per_s)| {
                    cell_of(system, 1, per_s).named(format!("cell/replicas={replicas}"))
                },
            );
        assert!(
            sentence(&View::of(&cells)).contains("in cell/replicas=4, raft completes 60k"),
            "{}",
            sentence(&View::of(&cells))
        );
    }

    #[test]
    fn systems_are_compared_with_one_value_of_an_option() {
        let cells = [("raft", true, 9e4), ("raft", false, 6e4), ("pbft", true, 3e4), ("pbft", false, 1e3)]
            .map(|(system, is_on, per_s)| {
                cell_of(system, 1, per_s).named(format!("cell/{system}.batching={is_on}"))
            });
        let said = sentence(&View::of(&cells));
        assert_eq!(said.matches("batching=").count(), 1, "{said}");
        assert!(
            [["90k", "30k"], ["60k", " 1k"]].iter().any(|pair| pair.iter().all(|it| said.contains(it))),
            "{said}"
        );
    }

    #[test]
    fn a_search_is_answered_by_its_capacity_and_a_fault_by_its_outage() {
        let search = sentence(&View::of(&[searched(1_000.0, 1), searched(2_000.0, 90)]));
        assert!(search.ends_with("raft has a capacity of 1.41k (1k–2k) ops/s."), "{search}");
        let recovered = sentence(&View::of(&fault_run().0[..2]));
        assert!(recovered.ends_with("is 231 ms, of raft under kill-leader."), "{recovered}");
    }

    #[test]
    fn an_outage_that_was_cut_off_is_a_lower_bound_and_its_system_is_named() {
        let (mut cells, _) = fault_run();
        cells[2].faults[0].is_cut_off = true;
        let said = sentence(&View::of(&cells));
        assert!(said.contains("is at least 231 ms, of raft under kill-leader. Not recovered"), "{said}");
        assert!(said.ends_with("raft from kill-leader (1 of 3 rounds)."), "{said}");
    }

    #[test]
    fn an_invalid_row_is_named_unless_it_is_a_step_of_a_search() {
        let invalid = |cell| Cell { validity: Validity::Invalid, reasons: vec![Reason::Errors], ..cell };
        let said = invalid_rows(&View::of(&[cell_of("abd", 1, 1.0), invalid(cell_of("raft", 1, 1.0))]));
        assert_eq!(
            said.unwrap(),
            "a row is INVALID, so its numbers are no result: raft in saturated (ERRORS)"
        );
        assert_eq!(invalid_rows(&View::of(&[invalid(searched(2_000.0, 90))])), None);
    }
}
