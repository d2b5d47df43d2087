//! Wrong systems and empty measurements that must not pass. A healthy row stands beside each, so that something is always tested.

use super::*;
use crate::format::by_site::AtSite;
use crate::testing::{fault, own_figures};
use crate::{FaultEffect, Validity};

const MS: u64 = 1_000_000;

/// Raft and the floor, and a store with two faults in a cell without a floor.
fn with_faults(speed: f64, edit: fn(&mut Cell)) -> Run {
    let mut run = run(5, 0.5, speed);
    run.cells.extend((1..=5).map(|round| {
        let short = FaultEffect {
            unavailable_ns: Some(8 * MS),
            degraded_ns: Some(0),
            recovered_ns: Some(0),
            ..fault()
        };
        let mut cell = Cell {
            fault_schedule: Some("kill-leader@400ms,partition@2s".into()),
            faults: vec![fault(), short],
            verdict: Verdict::Converged,
            ..cell_of("gossip", round, 100.0 * speed)
        }
        .named("faults");
        cell.visible_ns.p50 = Some(11 * MS);
        edit(&mut cell);
        cell
    }));
    run
}

#[track_caller]
fn check_runs(before: &Run, after: &Run, expected: Outcome, words: &str) {
    let comparison = compare(before, after).unwrap();
    let answer = comparison.answer();
    assert_eq!(comparison.outcome(), expected, "{answer}");
    assert_has(&answer, &[words]);
}

#[track_caller]
fn check(edit: fn(&mut Cell), expected: Outcome, words: &str) {
    check_runs(&with_faults(1.0, |_| ()), &with_faults(1.0, edit), expected, words);
}

#[test]
fn refusals_outages_and_late_visibility_are_worse() {
    check(|it| it.errors = 61_500, Outcome::Worse, "failed share of gossip in faults (from 0 to 50.000 %)");
    check(|it| it.faults[1].unavailable_ns = Some(200 * MS), Outcome::Worse, "unavailable (fault 2)");
    check(|it| it.faults[1].recovered_ns = Some(900 * MS), Outcome::Worse, "(from 0 to 900 ms)");
    check(|it| it.faults[0].recovered_ns = None, Outcome::Worse, "unrecovered of gossip");
    check(|it| it.visible_ns.p50 = Some(570 * MS), Outcome::Worse, "visible p50 of gossip");
}

#[test]
fn differences_within_the_precision_of_a_figure_are_no_change() {
    check(|it| it.errors = 1, Outcome::Passed, "Passed");
    check(|it| it.faults[1].unavailable_ns = Some(20 * MS), Outcome::Passed, "Passed");
    check(|it| it.faults[1].recovered_ns = Some(100 * MS), Outcome::Passed, "Passed");
}

#[test]
fn failures_in_some_rounds_and_a_far_longer_maximum_are_named() {
    check(|it| it.errors = 9_000 * u64::from(it.round % 2), Outcome::CannotTell, "failed share");
    check(
        |it| it.errors = 9_000 * u64::from(it.round == 1),
        Outcome::CannotTell,
        "failed share of gossip in faults (at worst",
    );
    check(|it| it.response_ns.max = Some(900 * MS), Outcome::CannotTell, "max of gossip");
}

#[test]
fn a_row_that_was_not_tested_does_not_pass_beside_one_that_was() {
    let unknown = |edit, words| check(edit, Outcome::CannotTell, words);
    unknown(|it| it.faults[1] = FaultEffect::default(), "without a fault that was planned");
    unknown(|it| it.faults.clear(), "faults.csv");
    unknown(|it| it.visible_ns.p50 = None, "the second run lacks \"visible p50\"");
    unknown(|it| it.verdict = Verdict::Unknown, "every round of the second run is unknown");
    unknown(
        |it| it.verdict = if it.round == 2 { Verdict::Violated } else { it.verdict },
        "VIOLATED in 1 of 5",
    );
    unknown(
        |it| it.validity = if it.round == 2 { Validity::Invalid } else { it.validity },
        "INVALID in 1 of 5",
    );
    unknown(|it| (it.keys, it.verdict) = (1, Verdict::Violated), "VIOLATED");

    let (whole, mut short) = (with_faults(1.0, |_| ()), with_faults(1.0, |_| ()));
    let invalid = with_faults(1.0, |it| it.validity = Validity::Invalid);
    check_runs(&invalid, &whole, Outcome::CannotTell, "every round of the first run is INVALID");
    short.cells.truncate(13);
    check_runs(&whole, &short, Outcome::CannotTell, "gossip in faults: a test needs 4 rounds");
    short.cells.truncate(10);
    short.manifest.run = "interrupted".into();
    check_runs(&whole, &short, Outcome::CannotTell, "the second run ended early");
}

#[test]
fn a_control_with_its_expected_verdict_needs_no_test() {
    let run = with_faults(1.0, |it| (it.verdict, it.expected) = (Verdict::Violated, Some(Verdict::Violated)));
    check_runs(&run, &run, Outcome::Passed, "some rows or metrics were not compared");
}

#[test]
fn the_floor_of_another_cell_explains_as_much_as_it_moved() {
    let before = with_faults(1.0, |_| ());
    let on_host =
        |speed, edit, expected, words| check_runs(&before, &with_faults(speed, edit), expected, words);
    on_host(2.0, |_| (), Outcome::Passed, "Passed");
    on_host(0.5, |it| it.faults[0].unavailable_ns = Some(460 * MS), Outcome::Passed, "Passed");
    on_host(0.5, |it| it.faults[0].unavailable_ns = Some(700 * MS), Outcome::Worse, "unavailable");
    on_host(0.5, |it| it.throughput_per_s = Some(30.0), Outcome::CannotTell, "1 may be worse");
    on_host(0.5, |it| it.visible_ns.p50 = Some(22 * MS), Outcome::Passed, "The baseline has lost");
    on_host(2.0, |it| it.visible_ns.p50 = Some(29 * MS), Outcome::Worse, "visible p50");
    on_host(0.5, |it| it.visible_ns.p50 = Some(90 * MS), Outcome::Worse, "visible p50");
}

#[test]
fn a_base_that_says_nothing_about_the_host_machine_passes_no_slower_system() {
    let mut short_floor = run(5, 0.1, 1.0);
    short_floor.cells.retain(|it| it.system != FLOOR || it.round < 3);
    check_runs(&run(5, 0.5, 1.0), &short_floor, Outcome::CannotTell, "1 may be worse");
    let settings = |per_s| {
        run_of(
            (1..=5)
                .flat_map(|round| [DEFAULT, "other"].map(|name| cell_of("raft", round, per_s).named(name))),
        )
    };
    check_runs(&settings(900.0), &settings(300.0), Outcome::CannotTell, "throughput of raft in default");
}

#[test]
fn the_worst_site_hides_no_other() {
    fn sites(cell: &mut Cell, near_ms: u64) {
        let site = |(site, ms): (&str, u64)| AtSite {
            site: site.into(),
            mean_ns: Some(ms * MS),
            ..AtSite::default()
        };
        cell.by_site = [("oslo", near_ms), ("lima", 300)].map(site).into();
    }
    let (before, after) = (with_faults(1.0, |it| sites(it, 5)), with_faults(1.0, |it| sites(it, 200)));
    check_runs(&before, &after, Outcome::Worse, "site mean.oslo of gossip");
}

#[test]
fn the_one_overload_of_an_earlier_release_is_shown_and_decides_nothing() {
    let [before, after] = [(348, Some(400 * MS)), (87, None)].map(|(answered, recovered_ns)| {
        let faults =
            vec![FaultEffect { kind: "overload".into(), answered: Some(answered), recovered_ns, ..fault() }];
        let steps =
            (1..=4).flat_map(|round| [searched(1e3, 1), searched(2e3, 90)].map(|it| Cell { round, ..it }));
        run_of(steps.chain([Cell { fault_schedule: Some("overload".into()), faults, ..searched(1e3, 90) }]))
    });
    let comparison = compare(&before, &after).unwrap();
    let text = markdown(&comparison, true);
    assert_has(&text, &["| overload | 1 | 0.250 | -75 % |", "| median undrained | 0 | 1 |"]);
    assert_eq!(comparison.outcome(), Outcome::Passed);
}

#[test]
fn clocks_are_compared_by_their_bounds() {
    let clocks = |bound_ms| {
        let mut clock = own_figures().1.unwrap();
        clock.bound_ns.p50 = Some(bound_ms * MS);
        let row = Cell {
            system: "clock".into(),
            clock: Some(clock),
            verdict: Verdict::Sound,
            validity: Validity::Valid,
            ..Cell::default()
        };
        run_of((1..=4).map(|round| Cell { round, ..row.clone() }))
    };
    check_runs(&clocks(1), &clocks(1), Outcome::Passed, "Passed");
    check_runs(&clocks(1), &clocks(3), Outcome::CannotTell, "bound p50 of clock");
}
