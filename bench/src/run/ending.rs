//! The exit code of a run, and its last sentences. Code 0 means that every question of the plan was put and answered.

use std::collections::BTreeSet;
use std::process::ExitCode;

use qlab_report::View;
use qlab_report::analysis::capacity::capacities;
use qlab_report::tables::answer;
use qlab_report::{Cell, FaultEffect, Verdict, format};

use super::Summary;
use crate::common::exit::{FAILED, UNKNOWN};
use crate::plan::{Fault, Kind, Plan, Point};

/// How a run has ended.
pub(crate) struct Ending {
    pub(crate) code: ExitCode,
    /// What was not tested, in words.
    pub(crate) untested: Vec<String>,
    /// The last sentences.
    pub(crate) notes: Vec<String>,
}

impl Ending {
    /// `are_systems_named` if the user has asked for each system. A plan may list products that are not installed.
    pub(crate) fn of(plan: &Plan, summary: &Summary, are_systems_named: bool) -> Self {
        let Summary { cells, misses, interrupted, .. } = summary;
        let systems = BTreeSet::from_iter(plan.points.iter().map(|point| point.system.name()));
        let mut untested = summary.untested.clone();
        let absent = systems
            .iter()
            .filter(|system| are_systems_named && cells.iter().all(|cell| cell.system != **system));
        untested.extend(absent.map(|system| format!("{system} was not measured")));
        untested.extend(without_capacity(cells));

        let unexpected = || cells.iter().filter(|cell| !cell.is_as_expected());
        let is_wrong = unexpected().any(|cell| cell.verdict == Verdict::Violated || cell.expected.is_some());
        let code = if is_wrong || *interrupted || !misses.is_empty() {
            ExitCode::from(FAILED)
        } else if cells.is_empty() || unexpected().next().is_some() || !untested.is_empty() {
            ExitCode::from(UNKNOWN)
        } else {
            ExitCode::SUCCESS
        };
        let notes = [
            interrupted.then(|| interruption(plan, cells)),
            match &misses[..] {
                [] => (plan.has_slo() && code == ExitCode::SUCCESS)
                    .then(|| "every row keeps its SLOs".to_owned()),
                [only] => Some(format!("an SLO is missed: {only}")),
                [first, ..] => Some(format!("SLOs are missed {} times, first: {first}", misses.len())),
            },
            answer::invalid_rows(&View::of(cells)),
            untested.first().filter(|_| !interrupted).map(|first| match untested.len() {
                1 => format!("not everything was tested: {first}"),
                count => format!("not everything was tested; the first of {count} cases: {first}"),
            }),
        ];
        Self { code, untested, notes: notes.into_iter().flatten().collect() }
    }
}

fn interruption(plan: &Plan, cells: &[Cell]) -> String {
    match cells.last() {
        Some(last) => format!(
            "interrupted: the results end in round {} of {}, which may be incomplete",
            last.round,
            plan.rounds.max(last.round)
        ),
        None => "interrupted: nothing was measured".to_owned(),
    }
}

/// The faults of a measurement about which its row says nothing, in words.
pub(super) fn idle_faults(point: &Point, row: &Cell) -> Vec<String> {
    let reason = |(fault, effect): (&Fault, &FaultEffect)| {
        if !format::faults::has_struck(effect, row) {
            return Some(format!(
                "{fault} never struck, because it had no victim, other faults had already stopped or cut off its victim, or the host stood still"
            ));
        }
        // Other faults leave a state behind, which later operations meet.
        let passes = fault.kind.needs_links()
            || fault.kind.is_byzantine()
            || matches!(fault.kind, Kind::Pause(_) | Kind::SlowDisk(..));
        let length_ns = effect.until_ns?.saturating_sub(effect.at_ns?);
        let has_delayed = row.failed() > 0 || row.service_ns.max > Some(length_ns / 2);
        (point.is_service() && passes && effect.answered == Some(0) && !has_delayed)
            .then(|| format!("no operation met {fault}: raise the load, or lengthen the fault"))
    };
    point.faults.faults().iter().zip(&row.faults).filter_map(reason).collect()
}

/// A system may miss the strictest of several objectives at every rate.
fn without_capacity(cells: &[Cell]) -> Vec<String> {
    let all = capacities(cells);
    let mut systems = BTreeSet::from_iter(all.iter().map(|it| it.system));
    systems.retain(|system| all.iter().all(|it| it.system != *system || it.passed_per_s().is_none()));
    systems.into_iter().map(|system| format!("{system} has no capacity: no rate kept the SLO")).collect()
}

#[cfg(test)]
mod tests {
    use qlab_report::format::place::{Place, Step};

    use qlab_report::{Quantiles, Validity};

    use super::*;
    use crate::plan::Draft;

    fn good() -> Cell {
        let (verdict, validity) = (Verdict::Linearizable, Validity::Valid);
        Cell { system: "raft".into(), verdict, validity, measure_ms: 1_000, ..Cell::default() }
    }

    /// Checks the ending of a plan for Raft and etcd with an objective that no row has missed.
    #[track_caller]
    fn ends(cells: &[Cell], are_named: bool, code: u8, words: &str) {
        let plan = "name = 'x'\n[[cell]]\nname = 'a'\nsystem = ['raft', 'etcd']\nslo = 'failed=0'";
        let plan = Draft::parse("x", plan).and_then(Draft::finish).unwrap();
        let summary = Summary {
            run_dir: "x".into(),
            cells: cells.to_vec(),
            misses: Vec::new(),
            untested: Vec::new(),
            precision: None,
            interrupted: false,
        };
        let ending = Ending::of(&plan, &summary, are_named);
        let notes = ending.notes.join("\n");
        assert!(ending.code == ExitCode::from(code) && notes.contains(words), "{:?}: {notes}", ending.code);
        assert_eq!(notes.contains("every row keeps"), code == 0, "{notes}");
    }

    #[test]
    fn objectives_are_kept_only_by_rows_whose_verdicts_hold() {
        ends(&[good()], false, 0, "");
        ends(&[], false, 3, "");
        ends(&[Cell { verdict: Verdict::Unknown, ..good() }], false, 3, "");
        ends(&[Cell { verdict: Verdict::Violated, ..good() }], false, 1, "");
    }

    #[test]
    fn a_fault_must_strike_within_the_window_and_meet_an_operation() {
        let plan = "name = 'x'\n[[cell]]\nname = 'a'\nsystem = 'raft'\nfaults = 'partition@1s/100ms'";
        let plan = Draft::parse("x", plan).and_then(Draft::finish).unwrap();
        let said = |at_ns: Option<u64>, answered, max| {
            let fault =
                FaultEffect { at_ns, until_ns: at_ns.map(|ns| ns + 100), answered, ..FaultEffect::default() };
            let service_ns = Quantiles { max, ..Quantiles::default() };
            idle_faults(&plan.points[0], &Cell { faults: vec![fault], service_ns, ..good() }).concat()
        };
        assert_eq!([said(Some(5), Some(1), Some(1)), said(Some(5), Some(0), Some(90))], ["", ""]);
        assert!(said(Some(5), Some(0), Some(1)).contains("no operation met"));
        assert!(said(None, None, Some(1)).contains("never struck"));
        assert!(said(Some(1_000_000_000), Some(1), Some(1)).contains("never struck"));
    }

    #[test]
    fn a_system_that_was_asked_for_must_be_measured() {
        ends(&[good()], true, 3, "etcd was not measured");
    }

    #[test]
    fn a_search_needs_a_rate_that_passed() {
        let step = |p99| Cell {
            cell: "a/load=open:100".into(),
            place: Place { cell: "a".into(), steps: vec![Step::Rate], ..Place::default() },
            load: "open:100".into(),
            offered_per_s: Some(100.0),
            switches: [("objective".into(), "p99=1us".into())].into(),
            response_ns: Quantiles { count: 1_000, p99, ..Quantiles::default() },
            ..good()
        };
        ends(&[step(Some(1_000))], false, 0, "");
        ends(&[step(Some(1_001))], false, 3, "raft has no capacity");
        ends(&[step(None)], false, 3, "raft has no capacity");
    }
}
