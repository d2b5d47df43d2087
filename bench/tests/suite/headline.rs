//! `compare` and `trend` on three headline runs of commit 5625f9f5. Between them, the machine's speed changed by half.

use std::path::PathBuf;

use qlab_report::Run;
use qlab_report::analysis::comparison::compare;
use qlab_report::tables::comparison::{Conclusion, conclusion, text};

use crate::{End, entries, in_repository, printed_in, qlab_in, shell, temp_dir};

const LINES_MAX: usize = 30;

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
            assert_ne!(conclusion(&comparison), Conclusion::Worse, "{}", text(&comparison, None, false));
        }
    }
}

#[test]
fn a_system_that_loses_30_percent_of_its_throughput_is_named_and_does_not_pass() {
    let before = Run::read(&runs()[0]).unwrap();
    for system in ["raft", "multi-paxos", "epaxos", "pbft", "jolteon", "abd", "dynamo", "gossip"] {
        let mut after = before.clone();
        for cell in after.cells.iter_mut().filter(|it| it.system == system && it.cell == "saturated") {
            cell.throughput_per_s = cell.throughput_per_s.map(|per_s| 0.7 * per_s);

            for turn in &mut cell.turns {
                turn.operations = turn.operations * 7 / 10;
            }
        }
        let comparison = compare(&before, &after).unwrap();
        let answer = comparison.answer();
        assert_ne!(conclusion(&comparison), Conclusion::NotWorse, "{system}: {answer}");
        assert!(answer.contains(&format!("throughput of {system} in saturated (-30 %)")), "{answer}");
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
}
