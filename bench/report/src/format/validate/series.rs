//! Whether the time series and the faults of a run agree with its rows.

use std::collections::BTreeMap;

use crate::format::run_dir::{COURSES_FILE, FAULTS_FILE, SLICES_FILE};
use crate::{Cell, CellKey, FaultEffect, OUTAGE, Run, RunError, Slice};

/// Maximum relative difference between the slices and the row's throughput. There is one because slices have whole milliseconds.
const THROUGHPUT_DIFFERENCE_MAX: f64 = 0.01;

/// The problems of `slices.csv`, `faults.csv` and `courses.jsonl`.
pub(super) fn problems(run: &Run) -> Result<Vec<String>, RunError> {
    let mut problems = slice_problems(&run.cells, &run.slices()?);
    problems.extend(fault_key_problems(run)?);
    problems.extend(run.cells.iter().flat_map(fault_problems));
    let keys = run.courses()?.into_iter().map(|course| course.key());
    let without_row = keys.filter(|key| run.cells.iter().all(|cell| cell.key() != *key));
    problems.extend(without_row.map(|key| format!("{COURSES_FILE}: {key} has no row in cells.csv")));
    Ok(problems)
}

fn slice_problems(cells: &[Cell], slices: &[Slice]) -> Vec<String> {
    let mut series: BTreeMap<CellKey, Vec<&Slice>> = BTreeMap::new();
    slices.iter().for_each(|slice| series.entry(slice.key()).or_default().push(slice));
    let problems = series.iter().filter_map(|(key, slices)| {
        let what = match cells.iter().find(|cell| cell.key() == *key) {
            None => Some("has no row in cells.csv"),
            Some(cell) => series_problem(cell, slices),
        };
        Some(format!("{SLICES_FILE}: {key} {}", what?))
    });
    problems.collect()
}

fn series_problem(cell: &Cell, slices: &[&Slice]) -> Option<&'static str> {
    let end_ms = |slice: &Slice| slice.at_ms.saturating_add_unsigned(slice.length_ms);
    let follows = |pair: &[&Slice]| pair[0].length_ms > 0 && end_ms(pair[0]) <= pair[1].at_ms;
    let rises = |slice: &&Slice| {
        let quantiles = [slice.response_p50_ns, slice.response_p99_ns, slice.response_max_ns];
        quantiles.into_iter().flatten().is_sorted()
    };
    let checks = [
        (slices.windows(2).all(follows), "has slices that overlap or are out of order"),
        (slices.iter().all(rises), "has a slice whose quantiles do not rise"),
        (adds_up(cell, slices), "has slices that do not add up to its throughput"),
    ];
    checks.into_iter().find(|(holds, _)| !holds).map(|(_, what)| what)
}

fn adds_up(cell: &Cell, slices: &[&Slice]) -> bool {
    let Some(throughput_per_s) = cell.throughput_per_s else { return true };
    let operations: u64 = slices.iter().map(|slice| slice.operations).sum();
    // In format 1 the last slice may have the length of all others. An interrupted window is shorter than planned.
    let sliced_ms: u64 = slices.iter().map(|slice| slice.length_ms).sum();
    let window_ms = if cell.is_in_turns() { cell.window_ms() } else { sliced_ms.min(cell.measure_ms) as f64 };
    let expected = throughput_per_s * window_ms / 1000.0;
    (operations as f64 - expected).abs() <= THROUGHPUT_DIFFERENCE_MAX * expected
}

/// Checks that every line of `faults.csv` belongs to a row, and that the faults of a row are numbered from 1.
fn fault_key_problems(run: &Run) -> Result<Vec<String>, RunError> {
    let mut seen: BTreeMap<CellKey, u32> = BTreeMap::new();
    let mut problems = Vec::new();
    for row in run.faults()? {
        let (key, number) = (row.key(), row.fault);
        let count = seen.entry(key.clone()).or_default();
        *count += 1;
        if *count != number {
            problems.push(format!("{FAULTS_FILE}: {key}: found fault {number}; expected fault {count}"));
        }
        if !run.cells.iter().any(|cell| cell.key() == key) {
            problems.push(format!("{FAULTS_FILE}: {key} has no row in cells.csv"));
        }
    }
    Ok(problems)
}

fn fault_problems(cell: &Cell) -> Vec<String> {
    let planned = cell.fault_schedule.as_ref().map_or(0, |schedule| schedule.split(',').count());
    let recorded = cell.faults.iter().filter(|fault| fault.kind != OUTAGE).count();
    let count = (recorded != planned)
        .then(|| format!("{recorded} faults are recorded, but fault_schedule has {planned}"));
    let faults = cell.faults.iter().filter_map(|fault| {
        Some(format!("{} due at {} ns: {}", fault.kind, fault.due_ns, fault_problem(cell, fault)?))
    });
    count.into_iter().chain(faults).map(|what| format!("{FAULTS_FILE}: {}: {what}", cell.key())).collect()
}

fn fault_problem(cell: &Cell, fault: &FaultEffect) -> Option<&'static str> {
    let measured = [fault.unavailable_ns, fault.degraded_ns, fault.recovered_ns];
    let Some(at_ns) = fault.at_ns else {
        let nothing = measured.iter().all(Option::is_none)
            && fault.node.is_none()
            && fault.until_ns.or(fault.answered).is_none();
        return (!nothing).then_some("it has effects, but did not start");
    };
    let window_ns = cell.measure_ms.saturating_mul(1_000_000);
    let left_ns = window_ns.saturating_sub(at_ns);
    let checks = [
        (fault.until_ns.is_none_or(|until_ns| at_ns <= until_ns), "it ended before it started"),
        (at_ns <= window_ns, "it started after the window"),
        (measured.iter().flatten().all(|ns| *ns <= left_ns), "its effects last longer than the window"),
    ];
    checks.into_iter().find(|(holds, _)| !holds).map(|(_, what)| what)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_has, fault_run};

    fn slice_problems_after(edit: impl Fn(&mut Vec<Slice>)) -> String {
        let (cells, mut slices) = fault_run();
        edit(&mut slices);
        slice_problems(&cells, &slices).concat()
    }

    fn fault_problems_after(edit: impl Fn(&mut Cell)) -> String {
        let mut cell = fault_run().0.remove(0);
        edit(&mut cell);
        fault_problems(&cell).concat()
    }

    #[test]
    fn contradictory_slices_are_reported() {
        assert_eq!(slice_problems_after(|_| {}), "");
        let check = |edit: fn(&mut Vec<Slice>), problem| assert_has(&slice_problems_after(edit), &[problem]);
        check(|slices| slices[0].round = 9, "faults raft round 9 has no row");
        check(|slices| slices.swap(2, 3), "overlap or are out of order");
        check(|slices| slices[1].response_p50_ns = Some(u64::MAX), "do not rise");
        check(|slices| slices[1].operations += 200, "do not add up");
        check(|slices| drop(slices.remove(5)), "do not add up");
    }

    #[test]
    fn the_last_slice_may_end_after_the_window() {
        let past = |slices: &mut Vec<Slice>| {
            let last = slices.pop().unwrap();
            slices.push(last.clone());
            slices.push(Slice { at_ms: 1_200, operations: 0, ..last });
        };
        assert_eq!(slice_problems_after(past), "");
    }

    #[test]
    fn contradictory_faults_are_reported() {
        assert_eq!(fault_problems_after(|_| {}), "");
        let check = |edit: fn(&mut Cell), problem| assert_has(&fault_problems_after(edit), &[problem]);
        check(|cell| cell.faults.clear(), "0 faults are recorded, but fault_schedule has 1");
        check(|cell| cell.fault_schedule = None, "1 faults are recorded, but fault_schedule has 0");
        check(|cell| cell.faults[0].until_ns = Some(1), "ended before it started");
        check(|cell| cell.faults[0].at_ns = None, "did not start");
        check(|cell| cell.measure_ms = 300, "after the window");
        check(|cell| cell.faults[0].recovered_ns = Some(u64::MAX), "longer than the window");
    }
}
