//! `compare` and `trend` on three headline runs of commit 5625f9f5. Between them, the machine's speed changed by half.

use std::path::PathBuf;

use qlab_report::analysis::capacity::capacities;
use qlab_report::analysis::comparison::compare;
use qlab_report::analysis::rule::Outcome;
use qlab_report::format::numbers::count;
use qlab_report::pages::terminal;
use qlab_report::tables::comparison::{json, text};
use qlab_report::{Cell, Run, View};
use serde_json::Value;

use crate::{End, entries, in_repository, list, printed_in, qlab_in, shell, temp_dir};

/// Two tables with a row for each of nine systems, and the sentences around them.
const LINES_MAX: usize = 36;

/// A run, and its two repeats. The samples lack the histograms and the slices.
fn runs() -> [PathBuf; 3] {
    entries(&in_repository("bench/tests/samples/headline")).try_into().unwrap()
}

#[test]
fn no_run_of_one_commit_is_worse_than_another() {
    let runs = runs().map(|dir| Run::read(&dir).unwrap());
    for before in &runs {
        for after in runs.iter().filter(|after| after.dir != before.dir) {
            let comparison = compare(before, after).unwrap();
            assert_ne!(comparison.outcome(), Outcome::Worse, "{}", text(&comparison, None, false));
        }
    }
}

/// Multiplies the throughput of a saturated row, all rates of a search, or the p99 at a fixed rate.
fn scale(cell: &mut Cell, metric: &str, factor: f64) {
    match (metric, &cell.place.cell[..]) {
        ("throughput", "saturated") | ("capacity", "load") => {
            cell.throughput_per_s = cell.throughput_per_s.map(|per_s| factor * per_s);
            cell.offered_per_s = cell.offered_per_s.map(|per_s| factor * per_s);
            cell.turns.iter_mut().for_each(|turn| turn.operations = (factor * turn.operations as f64) as u64);
        }
        ("p99", "rates") => cell.response_ns.p99 = cell.response_ns.p99.map(|ns| (factor * ns as f64) as u64),
        _ => {}
    }
}

#[test]
fn a_large_loss_of_a_system_never_passes_whatever_the_others_do() {
    let before = Run::read(&runs()[0]).unwrap();
    for (metric, id, factor) in [
        ("throughput", "throughput_per_s", 0.75),
        ("capacity", "capacity_per_s", 0.4),
        ("p99", "response_p99_ns", 3.0),
    ] {
        for system in ["raft", "multi-paxos", "epaxos", "pbft", "jolteon", "abd", "dynamo", "gossip"] {
            let results = [1.0, factor, 1.0 / factor].map(|of_others| {
                let mut after = before.clone();
                for cell in after.cells.iter_mut().filter(|it| it.system != "unreplicated") {
                    scale(cell, metric, if cell.system == system { factor } else { of_others });
                }
                let mut json = json(&compare(&before, &after).unwrap());
                let figures = json["figures"].as_array_mut().unwrap();
                figures.retain(|it| it["system"] == system && it["figure"] == id);
                assert!(
                    figures.iter().any(|it| it["is_worse"] == true || it["is_unexplained"] == true),
                    "{system}: {figures:?}"
                );
                std::mem::take(figures)
            });
            assert!(results.iter().all(|it| *it == results[0]), "{metric} of {system}");
        }
    }
}

#[test]
fn a_run_has_one_capacity_in_its_table_its_page_and_a_comparison() {
    let run = Run::read(&runs()[0]).unwrap();
    let (view, compared) = (View::of(&run.cells), json(&compare(&run, &run).unwrap()));
    // The load generator has limited the baseline, which has only a lower bound.
    for capacity in capacities(&run.cells).iter().filter(|it| it.system != "unreplicated") {
        let per_s = capacity.per_s().unwrap();
        let is_own = |it: &&Value| it["system"] == capacity.system && it["figure"] == "capacity_per_s";
        let before =
            list(&compared["figures"]).iter().find(is_own).unwrap()["absolute"]["before"].as_f64().unwrap();
        assert!((before / per_s - 1.0).abs() < 1e-9, "{}", capacity.system);
        for text in [terminal::short(&view, None), terminal::tables(&view, None)] {
            let is_row = |line: &str| {
                line.starts_with(capacity.system) && line.contains(&format!(" {} ", count(per_s)))
            };
            assert!(text.lines().any(is_row), "{}: {text}", capacity.system);
        }
    }
}

#[test]
fn compare_takes_the_published_run_and_it_and_trend_are_short() {
    let (dir, [published, first, second]) = (temp_dir(), runs());
    let script = "git init -q -b main .
        store() {
            to=$1/runs/headline/machine/${2##*/}
            mkdir -p \"$to\"; cp \"$2\"/{run.json,cells.csv,turns.csv,faults.csv} \"$to\"
        }
        store results \"$2\"; commit
        rm -r results; store results \"$1\"; store results/repeats \"$3\"; commit";
    shell(dir.path(), script).args([&published, &first, &second]).end().exits(0);

    let compared = qlab_in(dir.path(), "compare --plan headline HEAD~1 HEAD").stdout;
    let lines = Vec::from_iter(compared.lines());
    assert!(
        lines[1].ends_with("-ea8ffa, measured at commit 5625f9f5") && lines.len() <= LINES_MAX,
        "{compared}"
    );

    let trend = printed_in(dir.path(), "trend headline");
    assert!(trend.starts_with("headline has 3 stored runs") && trend.lines().count() <= LINES_MAX, "{trend}");
    for text in [&compared, &trend] {
        let first = text.lines().find(|line| line.starts_with("raft ")).unwrap();
        assert!(first.contains('k') && first.contains('×') && text.contains("÷: "), "{text}");
    }
}
