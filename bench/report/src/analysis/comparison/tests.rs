mod alarms;
mod guards;
mod laws;
mod pauses;

use std::collections::BTreeMap;

use super::*;
use crate::analysis::{bases::DEFAULT, ratios::FLOOR};
use crate::tables::comparison::{json, markdown, text};
use crate::{
    Reason, Verdict,
    testing::{assert_has, cell_of, manifest, searched},
};

fn run_of(cells: impl IntoIterator<Item = Cell>) -> Run {
    Run { dir: "run".into(), manifest: manifest("floor"), cells: cells.into_iter().collect() }
}

/// A run of this many rounds in which raft has this share of the floor's throughput.
fn run(rounds: u32, share: f64, speed: f64) -> Run {
    run_of((1..=rounds).flat_map(|round| {
        let noise = 1.0 + f64::from(round % 3) / 50.0;
        [cell_of(FLOOR, round, 1_000.0 * speed * noise), cell_of("raft", round, 1_000.0 * speed * share)]
    }))
}

/// Five such rounds, with a change to the rows of raft.
fn edited(share: f64, edit: fn(&mut Cell)) -> Run {
    let mut run = run(5, share, 1.0);
    run.cells.iter_mut().filter(|cell| cell.system == "raft").for_each(edit);
    run
}

fn alone(throughputs_per_s: impl IntoIterator<Item = f64>) -> Run {
    run_of((1..).zip(throughputs_per_s).map(|(round, per_s)| cell_of("raft", round, per_s)))
}

fn of_raft<'a>(comparison: &'a Comparison, name: &str) -> &'a Figure {
    comparison.figures.iter().find(|it| it.system == "raft" && it.quantity.name() == name).unwrap()
}

fn outcomes(comparison: &Comparison) -> (Outcome, Option<Outcome>) {
    let figure = of_raft(comparison, "throughput");
    (figure.outcome_of(&figure.absolute), figure.outcome())
}

fn widened(before: &Run, after: &Run, threshold: Option<f64>, margin: Option<f64>) -> Outcome {
    of_stored([(before, None), (after, None)], Widening { threshold, margin }).unwrap().outcome()
}

#[test]
fn a_loss_that_the_floor_shares_passes_and_is_named() {
    let comparison = compare(&run(5, 0.5, 1.0), &run(5, 0.5, 0.5)).unwrap();
    assert_eq!(
        (outcomes(&comparison), comparison.outcome()),
        ((Outcome::Worse, Some(Outcome::Passed)), Outcome::Passed)
    );
    let text = text(&comparison, None, false);
    assert_has(&text, &["The baseline moved as well", "throughput of unreplicated in saturated (-50 %)"]);
}

#[test]
fn a_slower_system_is_worse_and_the_same_one_passes() {
    let slower = compare(&run(5, 0.5, 1.0), &run(5, 0.3, 1.0)).unwrap();
    assert_eq!((slower.count(Outcome::Worse), slower.outcome()), (1, Outcome::Worse));
    let first = &json(&slower)["figures"][0];
    assert!(
        first["absolute"]["before"] == 500.0
            && first["absolute"]["after"] == 300.0
            && first["relative"]["result"] == "worse",
        "{first}"
    );
    assert_has(
        &markdown(&slower, false),
        &[
            "| raft | 500 | 300 | 0.49× | 0.29× | ÷ -40 % |",
            "| raft | WORSE | throughput ÷ | saturated | -40 % | -41 to -39 % |",
        ],
    );
    assert_has(&markdown(&slower, true), &["| raft | throughput | 500 | 300 | -40 %<br>"]);
    assert_eq!(compare(&run(5, 0.3, 1.0), &run(5, 0.5, 1.0)).unwrap().count(Outcome::Better), 1);
    assert!(compare(&run(5, 0.5, 1.0), &run(5, 0.5, 1.0)).unwrap().answer().starts_with("Passed"));
    assert_eq!(widened(&run(5, 0.5, 1.0), &run(5, 0.3, 1.0), Some(0.45), None), Outcome::Passed);
}

#[test]
fn the_text_opens_with_the_answer_and_the_throughputs_and_states_the_tolerances() {
    let comparison = compare(&run(5, 0.5, 1.0), &run(5, 0.3, 1.0)).unwrap();
    let [brief, all] = [false, true].map(|has_all| text(&comparison, None, has_all));
    assert!(
        brief.starts_with("Worse: 1 worse, namely throughput of raft in saturated (-40 %) relative to"),
        "{brief}"
    );
    assert_has(
        &brief,
        &[
            "ops/s",
            "throughput 11 % and 20 %",
            &format!("--all shows all {} metrics", comparison.figures.len()),
        ],
    );
    let rows =
        |text: &str| text.lines().filter(|it| it.starts_with("raft ") || it.starts_with(FLOOR)).count();
    assert_eq!([rows(&brief), rows(&all)], [3, 3 + comparison.figures.len()]);
}

#[test]
fn more_processor_time_is_named_and_fails_nothing_until_it_doubles() {
    let with_cpu = |raft_us: f64| {
        let mut run = run(5, 0.5, 1.0);
        for cell in &mut run.cells {
            let us = if cell.system == FLOOR { 5.0 } else { raft_us };
            cell.cpu_us_per_op = Some(us + 0.01 * f64::from(cell.round));
        }
        run
    };
    let comparison = compare(&with_cpu(10.0), &with_cpu(18.0)).unwrap();
    assert_eq!(comparison.outcome(), Outcome::Passed);
    assert_has(
        &text(&comparison, None, false),
        &["1 became worse within their threshold, namely CPU/op of raft"],
    );
    assert_eq!(compare(&with_cpu(10.0), &with_cpu(25.0)).unwrap().outcome(), Outcome::Worse);
}

#[test]
fn without_a_floor_a_change_may_be_that_of_the_host_machine() {
    let comparison = compare(&alone([100.0, 101.0, 102.0, 103.0]), &alone([50.0, 51.0, 52.0, 53.0])).unwrap();
    assert_eq!(outcomes(&comparison), (Outcome::Worse, Some(Outcome::CannotTell)));
    assert_has(
        &text(&comparison, None, false),
        &["1 may be worse", "may be that of the host", "more rounds would not"],
    );
}

#[test]
fn a_floor_that_has_not_changed_passes_no_system_that_was_lost_or_has_no_floor() {
    let concluded = |edit: fn(&mut Cell)| {
        let mut runs = [run(5, 0.5, 1.0), run(5, 0.5, 1.0)];
        for run in &mut runs {
            run.cells.extend((1..=5).map(|round| cell_of("abd", round, 9.0).named("faults")));
        }
        runs[1].cells.iter_mut().for_each(edit);
        compare(&runs[0], &runs[1]).unwrap().outcome()
    };
    assert_eq!(concluded(|_| ()), Outcome::Passed);
    let edits: [fn(&mut Cell); 3] = [
        |cell| cell.verdict = if cell.system == "raft" { Verdict::Violated } else { cell.verdict },
        |cell| cell.keys += u64::from(cell.system != FLOOR),
        |cell| cell.throughput_per_s = if cell.system == "abd" { Some(1.0) } else { cell.throughput_per_s },
    ];
    assert_eq!(edits.map(concluded), [Outcome::CannotTell; 3]);
}

#[test]
fn a_product_with_only_the_floor_beside_it_can_be_worse() {
    let [before, after] = [0.5, 0.25].map(|share| edited(share, |cell| cell.system = "etcd".into()));
    assert_eq!(compare(&before, &after).unwrap().outcome(), Outcome::Worse);
}

#[test]
fn a_wide_interval_cannot_tell_and_the_rounds_that_it_asks_for_or_a_wider_margin_can() {
    let noisy = |rounds| alone([100.0, 135.0, 110.0, 80.0].into_iter().cycle().take(rounds));
    let comparison = compare(&noisy(4), &noisy(4)).unwrap();
    let needed = of_raft(&comparison, "throughput").rounds_needed().unwrap();
    let answer = comparison.answer();
    assert!(
        answer.starts_with("Cannot tell") && answer.contains(&format!("(at worst -31 %); {needed} rounds")),
        "{answer}"
    );
    for rounds in [needed, 100] {
        assert_eq!(widened(&noisy(rounds), &noisy(rounds), None, None), Outcome::Passed);
    }
    let with_margin = |margin| widened(&noisy(4), &noisy(4), None, Some(margin));
    assert_eq!([0.3, 0.32].map(with_margin), [Outcome::CannotTell, Outcome::Passed]);
}

#[test]
fn single_rounds_of_other_plans_show_their_figures() {
    let mut other = run(1, 0.25, 1.0);
    other.manifest.plan = "quorum".into();
    other.cells.iter_mut().for_each(|cell| cell.rename("renamed"));
    let comparison = compare(&run(1, 0.5, 1.0), &other).unwrap();
    assert_eq!(
        (of_raft(&comparison, "throughput").absolute.values, comparison.outcome()),
        ([500.0, 250.0], Outcome::CannotTell)
    );
    assert_eq!(of_raft(&comparison, "throughput").rounds_needed(), Some(ROUNDS_MIN));
}

#[test]
fn counts_are_compared_exactly_and_decide_where_operations_share_nothing() {
    let compared = |load: &str, rounds, syncs: [f64; 2]| {
        let [before, after] = syncs.map(|syncs| {
            let round =
                |round| Cell { load: load.into(), fsyncs_per_op: Some(syncs), ..cell_of("raft", round, 1.0) };
            run_of((1..=rounds).map(round))
        });
        let comparison = compare(&before, &after).unwrap();
        let figure = of_raft(&comparison, "fsyncs/op");
        (figure.outcome_of(&figure.absolute), comparison.count(Outcome::Worse))
    };
    assert_eq!(compared("closed:1", 1, [3.0, 3.1]), (Outcome::Worse, 1));
    assert_eq!(compared("closed:1", 1, [0.0, 3.0]), (Outcome::Worse, 1));
    assert_eq!(compared("closed:1", 1, [3.0, 3.01]), (Outcome::Passed, 0));
    assert_eq!(compared("closed:64", 4, [3.0, 3.1]), (Outcome::Worse, 0));
    assert_eq!(compared("closed:64", 1, [3.0, 3.1]), (Outcome::CannotTell, 0));
}

#[test]
fn rows_that_are_not_compared_are_listed_with_the_reason() {
    let (mut before, mut after) = (run(5, 0.5, 1.0), run(5, 0.5, 1.0));
    before.cells.extend(["abd", "pbft", "gossip"].map(|system| cell_of(system, 1, 1.0)));
    after.cells.extend([
        cell_of("paxos", 1, 1.0),
        Cell { value_bytes: 1, ..cell_of("pbft", 1, 1.0) },
        Cell { verdict: Verdict::Violated, ..cell_of("gossip", 1, 1.0) },
    ]);
    let expected = [
        "gossip in saturated: every round of the second run is VIOLATED",
        "abd in saturated: only the first run has it",
        "paxos in saturated: only the second run has it",
        "pbft in saturated: value_bytes changed from 256 to 1",
    ];
    assert_eq!(compare(&before, &after).unwrap().left_out, expected);
    assert_eq!(
        compare(&alone([1.0]), &run_of([cell_of("abd", 1, 1.0)])).unwrap_err(),
        "the runs have no common cell: the first has raft in saturated, and the second has abd in saturated"
    );
}

#[test]
fn a_metric_that_only_the_second_run_has_is_listed() {
    let before = edited(0.5, |cell| cell.response_ns.p99 = None);
    assert_eq!(
        compare(&before, &run(5, 0.5, 1.0)).unwrap().left_out,
        ["raft in saturated: the first run lacks \"p99\""]
    );
}

#[test]
fn the_same_etcd_excuses_no_system_and_is_not_blamed_itself() {
    let run = |share, etcd_per_s| {
        let mut run = run(5, share, 1.0);
        run.cells.extend((1..=5).map(|round| cell_of("etcd", round, etcd_per_s)));
        run
    };
    let before = run(0.5, 100.0);
    assert_eq!(compare(&before, &run(0.4, 70.0)).unwrap().count(Outcome::Worse), 1);
    let mut after = run(0.5, 70.0);
    assert_eq!(compare(&before, &after).unwrap().outcome(), Outcome::CannotTell);
    after.manifest.set_version("etcd", "3.6.0");
    assert_eq!(compare(&before, &after).unwrap().outcome(), Outcome::Worse);
}

/// Searches of the floor and of raft, which passes these rates in its rounds.
fn searches(per_s: [f64; 4]) -> Run {
    let mut cells = Vec::new();
    for (round, own) in (1..).zip(per_s) {
        let of_floor = [searched(9e5, 1), searched(1e6, 900)].map(|it| Cell { system: FLOOR.into(), ..it });
        let windows = [searched(own, 1), searched(1.12 * own, 15)];
        cells.extend(windows.into_iter().chain(of_floor).map(|it| Cell { round, ..it }));
    }
    run_of(cells)
}

#[test]
fn a_capacity_is_that_of_its_table_and_a_large_loss_never_passes() {
    let (steady, noisy) = ([40e3, 45e3, 40e3, 40e3], [20e3, 90e3, 35e3, 45e3]);
    let compared = |per_s: [f64; 4], factor: f64| {
        compare(&searches(per_s), &searches(per_s.map(|it| factor * it))).unwrap()
    };
    let outcomes = [(steady, 1.0), (steady, 0.6), (noisy, 0.6), (noisy, 0.05)]
        .map(|(per_s, factor)| compared(per_s, factor).outcome());
    assert_eq!(outcomes, [Outcome::Passed, Outcome::Worse, Outcome::CannotTell, Outcome::Worse]);
    let in_table = crate::analysis::capacity::capacities(&searches(noisy).cells)[1].per_s().unwrap();
    assert!((of_raft(&compared(noisy, 1.0), "capacity").absolute.values[0] / in_table - 1.0).abs() < 1e-9);
}

#[test]
fn no_other_system_is_the_base_of_a_capacity() {
    let run = |factor: f64| {
        let mut run = searches([factor * 4e4; 4]);
        let failed = run.cells.iter_mut().filter(|it| it.offered_per_s == Some(1e6));
        failed.for_each(|it| it.reasons.push(Reason::GeneratorBound));
        let copies = run
            .cells
            .iter()
            .filter(|it| it.system == "raft")
            .map(|it| Cell { system: "pbft".into(), ..it.clone() });
        run_of(run.cells.iter().cloned().chain(copies))
    };
    let comparison = compare(&run(1.0), &run(0.4)).unwrap();
    assert_eq!(comparison.figures.iter().filter(|it| it.may_be_worse()).count(), 2);
}

#[test]
fn a_p99_under_saturate_decides_only_with_the_same_queue() {
    let saturated = |outstanding, p99_ns| {
        let mut run = edited(0.5, |_| ());
        for cell in &mut run.cells {
            (cell.load, cell.outstanding) = ("saturate".into(), Some(outstanding));
            cell.response_ns.p99 = Some(if cell.system == FLOOR { 1_000 } else { p99_ns });
        }
        run
    };
    let with_queue =
        |outstanding| compare(&saturated(64, 1_000), &saturated(outstanding, 3_000)).unwrap().outcome();
    assert_eq!([64, 256].map(with_queue), [Outcome::Worse, Outcome::Passed]);
}

#[test]
fn without_a_floor_the_effects_of_settings_are_compared() {
    let run = |share: f64, speed: f64| {
        run_of((1..=5).flat_map(|round| {
            let cell = |name: &str, share: f64| cell_of("raft", round, share * speed).named(name);
            [cell(DEFAULT, 1_000.0), cell("no-batching", 1_000.0 * share)]
        }))
    };
    let slower_host = compare(&run(0.5, 1.0), &run(0.5, 0.3)).unwrap();
    assert_eq!(slower_host.count(Outcome::Worse), 0);
    assert_has(&slower_host.answer(), &["The baseline has lost"]);
    let answer = compare(&run(0.5, 1.0), &run(0.3, 1.0)).unwrap().answer();
    assert_has(&answer, &["1 worse, namely throughput of raft in no-batching (-40 %) relative to default"]);
}

#[test]
fn a_row_with_options_of_its_own_has_the_floor_of_its_cell() {
    let run = |share| edited(share, |cell| cell.rename(format!("{}/raft.batching=false", cell.cell)));
    assert_eq!(compare(&run(0.5), &run(0.3)).unwrap().count(Outcome::Worse), 1);
    let over_floor = crate::analysis::rows::rows(&run(0.5).cells)[1].over_floor(Quantity::THROUGHPUT);
    assert!(over_floor.is_some_and(|ratio| (0.48..0.5).contains(&ratio)), "{over_floor:?}");
}
