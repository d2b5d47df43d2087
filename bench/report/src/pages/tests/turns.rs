//! Runs in turns, from their files to their tables.

use crate::tables::ratio_list::ratios;
use std::{fs, ops::Range};

use serde_json::json;

use crate::View;
use crate::analysis::comparison::compare;
use crate::analysis::ratios::FLOOR;
use crate::analysis::rule::Outcome;
use crate::analysis::selection::select;
use crate::format::run_dir::stored::{of_contents, read_any};
use crate::format::turn::{Noise, Turn};
use crate::format::validate::validate;
use crate::pages::export::{others as other_exports, write as export};
use crate::pages::page::write_of as write_page;
use crate::pages::terminal::{short, tables};
use crate::tables::answer::sentence;
use crate::tables::comparison::text;
use crate::tables::ratio_list::{is_precise, reach};
use crate::testing::{assert_has, cell_of, manifest, measured_cell, stored};
use crate::{Cell, Output, Run};

/// The first cycle of each round is replaced, and has figures that would show in any ratio.
fn in_turns(mut cell: Cell, cycles: Range<u32>, per_s: impl Fn(u32) -> f64) -> Cell {
    let turn = |cycle: u32| {
        let noise = 1.0 + f64::from((cycle + cell.round) * cell.system.len() as u32 % 7) / 200.0;
        Turn {
            cycle: 100 * cell.round + cycle,
            operations: if cycle == 0 { 1 << 30 } else { (per_s(cycle) * noise / 5.0) as u64 },
            length_ns: 200_000_000,
            deferred_ns: 5,
            cpu_ns: 300_000_000,
            p50_ns: Some((1e6 * noise) as u64),
            max_ns: Some(u64::MAX),
            noise: [Noise::Disk, Noise::Programs].get(cycle as usize).copied(),
            is_replaced: cycle == 0,
        }
    };
    let turns = Vec::from_iter(cycles.map(turn));
    let kept = turns.iter().filter(|it| !it.is_replaced).map(|it| it.operations as f64);
    cell.throughput_per_s = Some(5.0 * kept.clone().sum::<f64>() / kept.count() as f64);
    cell.set_turns(turns);
    cell.outstanding = cell.is_closed_loop().then_some(per_s(1) as u32);
    cell
}

fn saturated(rounds: u32, systems: &[(&str, f64)]) -> Vec<Cell> {
    let row = |round, (system, per_s)| {
        in_turns(Cell { load: "saturate".into(), ..cell_of(system, round, 0.0) }, 0..7, |_| per_s)
    };
    (1..=rounds).flat_map(|round| systems.iter().map(move |it| row(round, *it))).collect()
}

#[test]
fn turns_are_read_back_from_the_folder_and_from_json_and_must_agree_with_their_row() {
    let row = in_turns(measured_cell(), 0..7, |_| 1e4);
    let (results, run) = stored(std::slice::from_ref(&row), &[]);
    assert_eq!((&run.cells[0], validate(&run.dir)), (&row, vec![]));
    assert_eq!(of_contents(&run.dir, &|name| fs::read(run.dir.join(name))).unwrap(), run);
    let output = Output { run_dir: None, cells: run.cells };
    let json = serde_json::to_value(&output).unwrap();
    assert!(
        json["cells"][0]["turns"][0]["noise"] == "disk" && json["cells"][0]["turns"][6]["max_ns"] == u64::MAX
    );
    assert_eq!(serde_json::from_value::<Output>(json).unwrap(), output);

    let (table, file) = (results.path().join("saved.csv"), run.dir.join("turns.csv"));
    fs::write(&table, fs::read_to_string(run.dir.join("cells.csv")).unwrap().replace(',', ";")).unwrap();
    assert_eq!(read_any(&table).unwrap().cells[0], Cell { turns: vec![], ..row });
    let text = fs::read_to_string(&file).unwrap();
    for (from, to, problem) in [
        (",103,", ",103,1", "do not add up"),
        (",103,", ",102,", "do not rise"),
        ("true", "false", "number or length"),
        ("raft", "abd", "has no row"),
        ("disk", "", "without noise"),
        ("disk", "dusk", "unknown variant"),
    ] {
        fs::write(&file, text.replace(from, to)).unwrap();
        assert_has(&format!("{:?}", validate(&run.dir)), &[problem]);
    }
}

#[test]
fn the_page_and_the_export_name_disturbances_and_have_intervals() {
    let (results, run) = stored(&saturated(3, &[(FLOOR, 6e4), ("abd", 3e4)]), &[]);
    let (page, selection, out) =
        (write_page(&run).unwrap(), select(run, &[]).unwrap(), results.path().join("out"));
    export(&selection, &out).unwrap();
    assert!(other_exports(&out, &[]).contains(&out.join("derived.json")));
    for file in [page, out.join("ratios-1.md")] {
        assert_has(&fs::read_to_string(file).unwrap(), &["0.49–0.51×", "6 of 21 cycles were disturbed"]);
    }
}

#[test]
fn sittings_are_compared_through_the_floor_although_the_host_machine_changed_between_them() {
    let row = |system, cycles, per_s: f64| {
        in_turns(cell_of(system, 1, 0.0), cycles, |cycle| if cycle < 8 { per_s } else { per_s / 2.0 })
    };
    let cells = [row(FLOOR, 0..15, 9e4), row("raft", 0..8, 6e4), row("pbft", 8..15, 2e4)];
    assert_has(
        &sentence(&View::of(&cells)),
        &["3.00 times as many as pbft (95% CI 2.", "variation between clusters"],
    );
    assert_has(&tables(&View::of(&cells), None), &["0.22×*", "0.67×*"]);
}

#[test]
fn the_sentence_ranks_only_what_an_interval_separates() {
    let said = |per_s| sentence(&View::of(&saturated(3, &[("raft", 6e4), ("abd", per_s)])));
    assert_has(&said(3e4), &["times as many as abd (95% CI 1.9"]);
    assert_has(&said(5.99e4), &["the difference is not significant"]);
}

#[test]
fn the_brief_table_has_ratios_to_raft_within_80_columns_and_one_sentence_on_noise() {
    let mut cells = saturated(
        3,
        &[
            (FLOOR, 9e5),
            ("raft", 6e4),
            ("multi-paxos", 6e4),
            ("pbft", 2e4),
            ("abd", 3e4),
            ("dynamo", 4e4),
            ("gossip", 7e4),
        ],
    );
    cells.extend(
        cells.clone().into_iter().map(|it| in_turns(it.named("latency").offered(2e3), 10..16, |_| 2e3)),
    );
    for cell in &mut cells {
        cell.response_ns.p50 = cell.response_ns.p99;
        cell.visible_ns = cell.response_ns;
        cell.freshness.promise = (cell.system == "gossip").then(|| "eventual".into());
    }
    (cells[0].validity, cells[3].errors) = (crate::Validity::Suspect, 4);
    let text = short(&View::of(&cells), None);
    assert!(text.lines().all(|it| it.chars().count() <= 80) && text.contains("\nops/s under"), "{text}");
    let noise =
        "6 of 39 cycles were disturbed (3 by other programs, 3 by a slow disk), and 3 were measured again.";
    assert_has(&text.replace('\n', " "), &["0.50×  0.49–0.51", "unreplicated (suspect)", "failed", noise]);
    assert_eq!(tables(&View::of(&cells), None).matches(noise).count(), 1);
    let abd =
        json!(ratios(&View::of(&cells)).iter().find(|it| it.system == "abd" && it.base_system == "raft"));
    let [low, high] = ["low", "high"].map(|end| abd[end].as_f64().unwrap());
    assert!([0.49, low, 0.5, high, 0.51].is_sorted() && abd["figure"] == "throughput_per_s", "{abd}");
    assert_eq!(
        ratios(&View::of(&cells))
            .iter()
            .filter(|it| it.base_system == "raft" && it.low.is_some() && it.cycles == Some(18))
            .count(),
        6
    );
}

#[test]
fn a_precision_needs_ratios_and_rounds_and_also_waits_for_the_cells_of_one_system() {
    let cells = |rounds| {
        let other = saturated(rounds, &[("abd", 3e4)]).into_iter();
        let other = other.map(|it| Cell { system: "raft".into(), ..it.named("saturated/replicas=5") });
        Vec::from_iter(other.chain(saturated(rounds, &[("raft", 6e4)])))
    };
    assert_eq!([reach(&View::of(&cells(1))), reach(&View::of(&saturated(9, &[("raft", 6e4)])))], [None; 2]);
    assert!(reach(&View::of(&cells(4))).is_some_and(|it| (0.001..0.05).contains(&it)));
    assert_eq!(
        [(4, 0.05), (9, 0.05), (9, 0.001)]
            .map(|(rounds, wanted)| is_precise(&View::of(&cells(rounds)), wanted)),
        [false, true, false]
    );
}

#[test]
fn three_rounds_in_turns_decide_a_comparison_unless_something_else_needs_a_test() {
    let run = |rounds, floor, raft| Run {
        dir: "run".into(),
        manifest: manifest("floor"),
        cells: saturated(rounds, &[(FLOOR, floor), ("raft", raft)]),
    };
    let (before, mut failing, mut undivided) = (run(3, 9e4, 6e4), run(3, 9e4, 6e4), run(3, 9e4, 4e4));
    failing.cells[1].errors = 500;
    for cell in &mut undivided.cells {
        cell.set_turns(Vec::new());
        cell.outstanding = None;
    }
    assert_has(
        &text(&compare(&before, &undivided).unwrap(), None, false),
        &["continuous windows instead of turns"],
    );
    let courses = crate::analysis::trend::Courses::of(
        &[&before, &run(3, 9e4, 5.5e4), &run(3, 9e4, 5.1e4)].map(|run| (run, None)),
        &[0, 1, 2],
    );
    assert!(courses.points.values().flatten().any(|it| it.drift.is_some_and(|it| it.is_own)));
    for (after, expected) in [
        (run(3, 9e4, 4e4), Outcome::Worse),
        (run(3, 6e4, 4e4), Outcome::Passed),
        (run(1, 9e4, 4e4), Outcome::CannotTell),
        (failing, Outcome::CannotTell),
        (undivided, Outcome::CannotTell),
    ] {
        let comparison = compare(&before, &after).unwrap();
        assert_eq!(comparison.outcome(), expected, "{}", comparison.answer());
    }
}

#[test]
fn a_loss_is_worse_whatever_the_other_systems_lose() {
    let run = |raft: f64, others: f64| {
        let systems = [(FLOOR, 1.0), ("raft", raft), ("epaxos", others), ("pbft", others), ("abd", others)];
        let cells = saturated(8, &systems.map(|(system, speed)| (system, 6e4 * speed)));
        Run { dir: "run".into(), manifest: manifest("headline"), cells }
    };
    let worse = |others| compare(&run(1.0, 1.0), &run(0.82, others)).unwrap().count(Outcome::Worse);
    assert_eq!([1.0, 0.905, 0.82].map(worse), [1, 1, 4]);
}
