mod alarms;
mod guards;
mod pauses;

use super::{shift::Finding, *};
use crate::analysis::{bases::DEFAULT, ratios::FLOOR};
use crate::tables::comparison::{Conclusion, conclusion, json, markdown, text};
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

fn findings(comparison: &Comparison) -> (Finding, Option<Finding>) {
    let figure = of_raft(comparison, "throughput");
    (figure.absolute.finding, figure.relative.as_ref().map(|(_, shift)| shift.finding))
}

#[test]
fn a_change_that_the_floor_shares_is_shown_and_is_not_that_of_the_system() {
    let comparison = compare(&run(5, 0.5, 1.0), &run(5, 0.5, 0.5)).unwrap();
    assert_eq!(findings(&comparison), (Finding::Worse, Some(Finding::NoChange)));
    assert_eq!((comparison.count(Change::Worse), conclusion(&comparison)), (0, Conclusion::NotWorse));
    assert!(
        comparison.scope.conditions[0].starts_with("unreplicated: throughput -50 %"),
        "{:?}",
        comparison.scope.conditions
    );
    let text = text(&comparison, None, false);
    assert_has(&text, &["The baseline moved as well", "throughput of raft in saturated (-50 %)"]);
}

#[test]
fn a_slower_system_is_worse_and_the_same_one_has_no_change() {
    let slower = compare(&run(5, 0.5, 1.0), &run(5, 0.3, 1.0)).unwrap();
    assert_eq!((slower.count(Change::Worse), conclusion(&slower)), (1, Conclusion::Worse));
    let first = &json(&slower)["figures"][0];
    assert!(
        first["absolute"]["before"] == 500.0
            && first["absolute"]["after"] == 300.0
            && first["relative"]["result"] == "worse",
        "{first}"
    );
    assert_has(
        &markdown(&slower, false),
        &["| raft | WORSE | throughput ÷ | saturated | -40 % | -41 to -39 % |"],
    );
    assert_has(&markdown(&slower, true), &["| raft | throughput | 500 | 300 | -40 %<br>"]);
    assert_eq!(compare(&run(5, 0.3, 1.0), &run(5, 0.5, 1.0)).unwrap().count(Change::Better), 1);
    assert!(compare(&run(5, 0.5, 1.0), &run(5, 0.5, 1.0)).unwrap().answer().starts_with("No change"));
    assert_eq!(
        conclusion(&within(&run(5, 0.5, 1.0), &run(5, 0.3, 1.0), Some(1.0)).unwrap()),
        Conclusion::NotWorse
    );
}

#[test]
fn the_text_opens_with_what_changed_and_has_a_row_for_each_system() {
    let mut runs = [run(5, 0.5, 1.0), run(5, 0.3, 1.0)];
    runs.iter_mut().flat_map(|run| &mut run.cells).for_each(|it| it.cpu_us_per_op = Some(it.round.into()));
    let comparison = compare(&runs[0], &runs[1]).unwrap();
    let [brief, all] = [false, true].map(|has_all| text(&comparison, None, has_all));
    assert!(
        brief.starts_with("Changed: relative to their bases, 1 worse")
            && brief.contains(&format!("--all shows all {} metrics", comparison.figures.len())),
        "{brief}"
    );
    let rows =
        |text: &str| text.lines().filter(|it| it.starts_with("raft ") || it.starts_with(FLOOR)).count();
    assert_eq!([rows(&brief), rows(&all)], [2, 2 + comparison.figures.len()]);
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
    assert_eq!(conclusion(&comparison), Conclusion::NotWorse);
    assert_has(&text(&comparison, None, false), &["1 became worse, namely CPU/op of raft"]);
    assert_eq!(conclusion(&compare(&with_cpu(10.0), &with_cpu(25.0)).unwrap()), Conclusion::Unknown);
}

#[test]
fn without_a_floor_a_change_may_be_that_of_the_host_machine() {
    let comparison = compare(&alone([100.0, 101.0, 102.0, 103.0]), &alone([50.0, 51.0, 52.0, 53.0])).unwrap();
    assert_eq!(
        (findings(&comparison), conclusion(&comparison)),
        ((Finding::Worse, None), Conclusion::Unknown)
    );
    assert!(text(&comparison, None, false).contains("may be that of the host"));
}

#[test]
fn a_floor_that_has_not_changed_passes_no_system_that_was_lost_or_has_no_floor() {
    let concluded = |edit: fn(&mut Cell)| {
        let mut runs = [run(5, 0.5, 1.0), run(5, 0.5, 1.0)];
        for run in &mut runs {
            run.cells.extend((1..=5).map(|round| cell_of("abd", round, 9.0).named("faults")));
        }
        runs[1].cells.iter_mut().for_each(edit);
        conclusion(&compare(&runs[0], &runs[1]).unwrap())
    };
    assert_eq!(concluded(|_| ()), Conclusion::NotWorse);
    let edits: [fn(&mut Cell); 3] = [
        |cell| cell.verdict = if cell.system == "raft" { Verdict::Violated } else { cell.verdict },
        |cell| cell.keys += u64::from(cell.system != FLOOR),
        |cell| cell.throughput_per_s = if cell.system == "abd" { Some(1.0) } else { cell.throughput_per_s },
    ];
    assert_eq!(edits.map(concluded), [Conclusion::Unknown; 3]);
}

#[test]
fn a_product_with_only_the_floor_beside_it_can_be_worse() {
    let [before, after] = [0.5, 0.25].map(|share| edited(share, |cell| cell.system = "etcd".into()));
    assert_eq!(conclusion(&compare(&before, &after).unwrap()), Conclusion::Worse);
}

#[test]
fn a_wide_interval_cannot_tell_and_the_rounds_that_it_asks_for_can() {
    let noisy = |rounds| alone([100.0, 125.0, 110.0, 90.0, 115.0].into_iter().cycle().take(rounds));
    let comparison = compare(&noisy(4), &noisy(4)).unwrap();
    let (Finding::CannotTell(needed @ 5..=40), _) = findings(&comparison) else { panic!("{comparison:?}") };
    assert!(
        comparison.answer().starts_with("Cannot tell")
            && comparison.answer().contains(&format!("{needed} rounds"))
    );
    for rounds in [needed, 100] {
        assert_eq!(findings(&compare(&noisy(rounds), &noisy(rounds)).unwrap()).0, Finding::NoChange);
    }
}

#[test]
fn single_rounds_of_other_plans_show_their_figures() {
    let mut other = run(1, 0.25, 1.0);
    other.manifest.plan = "quorum".into();
    other.cells.iter_mut().for_each(|cell| cell.rename("renamed"));
    let comparison = compare(&run(1, 0.5, 1.0), &other).unwrap();
    assert_eq!(
        (of_raft(&comparison, "throughput").absolute.medians(), conclusion(&comparison)),
        ([500.0, 250.0], Conclusion::Unknown)
    );
    assert_eq!(findings(&comparison).0, Finding::CannotTell(ROUNDS_MIN));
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
        (of_raft(&comparison, "fsyncs/op").absolute.finding, comparison.count(Change::Worse))
    };
    assert_eq!(compared("closed:1", 1, [3.0, 3.1]), (Finding::Worse, 1));
    assert_eq!(compared("closed:1", 1, [0.0, 3.0]), (Finding::Worse, 1));
    assert_eq!(compared("closed:1", 1, [3.0, 3.01]), (Finding::NoChange, 0));
    assert_eq!(compared("closed:64", 4, [3.0, 3.1]), (Finding::Worse, 0));
    assert_eq!(compared("closed:64", 1, [3.0, 3.1]), (Finding::CannotTell(ROUNDS_MIN), 0));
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
fn a_change_must_exceed_that_of_the_same_etcd() {
    let run = |share, etcd_per_s| {
        let mut run = run(5, share, 1.0);
        run.cells.extend((1..=5).map(|round| cell_of("etcd", round, etcd_per_s)));
        run
    };
    let before = run(0.5, 100.0);
    assert_eq!(before.manifest.etcd_version.as_deref(), Some("3.5.30"));
    let noisy = compare(&before, &run(0.4, 70.0)).unwrap();
    assert_eq!(noisy.count(Change::Worse), 0);
    let reason = "because the same etcd changed by -30 % relative to unreplicated in saturated";
    assert_eq!(noisy.noise[1], format!("for throughput -30 % to +43 %, {reason}"));
    assert_eq!(compare(&before, &run(0.3, 70.0)).unwrap().count(Change::Worse), 1);
    let mut newer = run(0.4, 70.0);
    newer.manifest.set_version("etcd", "3.6.0");
    let newer = compare(&before, &newer).unwrap();
    assert_eq!((newer.count(Change::Worse), newer.noise.len()), (1, 1));
}

#[test]
fn a_capacity_changes_only_by_more_than_its_rounds_and_a_flat_latency_allow() {
    // At 45k per second, the latency is `p99_ms`.
    let run = |per_s: [f64; 4], p99_ms| {
        let mut cells = Vec::new();
        for (round, own) in (1..).zip(per_s) {
            let of_floor =
                [searched(9e5, 1), searched(1e6, 900)].map(|it| Cell { system: FLOOR.into(), ..it });
            let mut windows = vec![searched(own, 1), searched(1.12 * own, 900)];
            windows.extend((own < 40e3).then(|| searched(45e3, p99_ms)));
            cells.extend(windows.into_iter().chain(of_floor).map(|it| Cell { round, ..it }));
        }
        run_of(cells)
    };
    let concluded =
        |before, after, p99_ms| conclusion(&compare(&run(before, 900), &run(after, p99_ms)).unwrap());
    let (steady, lower) = ([40e3, 45e3, 40e3, 40e3], [25e3, 28e3, 25e3, 25e3]);
    assert_eq!(concluded(steady, lower, 900), Conclusion::Worse);
    assert_eq!(concluded(steady, lower, 15), Conclusion::NotWorse, "the earlier capacity nearly passes");
    assert_eq!(concluded([35e3, 63e3, 35e3, 45e3], [33e3, 18e3, 28e3, 25e3], 900), Conclusion::NotWorse);
}

#[test]
fn capacities_are_compared_with_a_system_whose_capacity_is_known() {
    // Unless the capacity of the floor is known, the load generator is the bottleneck there.
    let run = |pbft_per_s: f64, is_floor_known: bool| {
        let search = |(system, round, per_s): (&str, u32, f64)| {
            let mut cells = [searched(per_s, 1), searched(2.0 * per_s, 90)];
            cells.iter_mut().for_each(|cell| (cell.system, cell.round) = (system.into(), round));
            if system == FLOOR && !is_floor_known {
                cells[1].reasons.push(Reason::GeneratorBound);
            }
            cells
        };
        let systems =
            |round| [(FLOOR, round, 9_000.0), ("raft", round, 5_000.0), ("pbft", round, pbft_per_s)];
        run_of((1..=4).flat_map(systems).flat_map(search))
    };
    let result = |before, after| {
        let figures = compare(&before, &after).unwrap().figures.into_iter().filter_map(|figure| {
            figure
                .relative
                .map(|(base, shift)| format!("{} ÷ {base}: {}", figure.system, shift.finding.name()))
        });
        figures.collect::<Vec<_>>().join(", ")
    };
    assert_eq!(
        result(run(1_000.0, true), run(500.0, true)),
        "pbft ÷ unreplicated: WORSE, raft ÷ unreplicated: no change"
    );
    assert_eq!(result(run(1_000.0, true), run(500.0, false)), "pbft ÷ raft: WORSE");
    assert_eq!(result(run(1_000.0, false), run(1_120.0, false)), "pbft ÷ raft: no change");
}

#[test]
fn without_a_floor_the_effects_of_settings_are_compared() {
    let run = |share: f64, speed: f64| {
        run_of((1..=5).flat_map(|round| {
            let cell = |name: &str, share: f64| cell_of("raft", round, share * speed).named(name);
            [cell(DEFAULT, 1_000.0), cell("no-batching", 1_000.0 * share)]
        }))
    };
    assert_eq!(compare(&run(0.5, 1.0), &run(0.5, 0.3)).unwrap().count(Change::Worse), 0);
    let changed = compare(&run(0.5, 1.0), &run(0.3, 1.0)).unwrap().figures.remove(0);
    assert_eq!(
        (&changed.cell[..], &changed.relative.unwrap().0[..], changed.change),
        ("no-batching", DEFAULT, Change::Worse)
    );
}

#[test]
fn a_row_with_options_of_its_own_has_the_floor_of_its_cell() {
    let run = |share| edited(share, |cell| cell.rename(format!("{}/raft.batching=false", cell.cell)));
    assert_eq!(compare(&run(0.5), &run(0.3)).unwrap().count(Change::Worse), 1);
    let over_floor = crate::analysis::rows::rows(&run(0.5).cells)[1].over_floor(Quantity::THROUGHPUT);
    assert!(over_floor.is_some_and(|ratio| (0.48..0.5).contains(&ratio)), "{over_floor:?}");
}
