//! What people do with stored runs: `compare`, `trend` and `report --export`.

use std::fs;
use std::path::PathBuf;

use qlab_report::Run;
use qlab_report::format::columns::read_cells;
use serde_json::Value;
use tempfile::TempDir;

use crate::{End, entries, in_repository, list, printed_in, qlab, qlab_in, shell, temp_dir, wait_until};

/// The pair of sample runs, the earlier one first.
fn pair() -> [PathBuf; 2] {
    let machines = entries(&in_repository("bench/tests/samples/runs/requests"));
    entries(&machines[0]).try_into().unwrap()
}

/// A repository whose first commit has no run, and each later one only one run of the pair.
fn repository() -> TempDir {
    let dir = temp_dir();
    let script = "git init -q -b main .
        commit
        for run; do
            folder=\"my results/runs/requests/$(basename \"$(dirname \"$run\")\")\"
            rm -rf 'my results'; mkdir -p \"$folder\"; cp -R \"$run\" \"$folder\"; commit
        done";
    shell(dir.path(), script).args(pair()).end().exits(0);
    dir
}

fn throughput_of_raft(printed: &Value) -> &Value {
    list(&printed["figures"])
        .iter()
        .find(|it| it["system"] == "raft" && it["figure"] == "throughput_per_s")
        .unwrap()
}

#[test]
fn the_sample_pair_shows_that_raft_about_doubled_and_that_the_floor_moved_with_it() {
    let (dir, [before, after]) = (repository(), pair().map(|run| run.display().to_string()));
    let compared = qlab_in(dir.path(), &format!("compare '{before}' '{after}' --json")).json();
    let raft = throughput_of_raft(&compared);
    assert!((0.8..1.4).contains(&raft["absolute"]["change"].as_f64().unwrap()), "{raft}");
    assert!(raft["absolute"]["result"] == "better" && raft["relative"]["result"] == "passed", "{raft}");
    assert!(
        compared["notes"][0].as_str().unwrap().starts_with("The baseline moved as well"),
        "{}",
        compared["notes"]
    );

    fs::copy(format!("{before}/cells.csv"), dir.path().join("old.csv")).unwrap();
    for runs in [format!("old.csv '{after}/cells.csv'"), "--plan requests HEAD~1 main".to_owned()] {
        let same = qlab_in(dir.path(), &format!("compare {runs} --json")).json();
        let of_raft =
            list(&same["figures"]).iter().find(|it| it["absolute"]["before"] == raft["absolute"]["before"]);
        assert_eq!(of_raft.unwrap()["absolute"], raft["absolute"], "{runs}");
    }
}

#[test]
fn a_trend_has_the_runs_that_later_commits_removed_and_marks_the_change() {
    let dir = repository();
    let trend = qlab_in(&dir.path().join("my results"), "trend requests --json").json();
    let raft = throughput_of_raft(&trend);
    assert!(
        raft["points"][0]["change"].is_null() && raft["points"][1]["change"].as_f64() > Some(0.8),
        "{raft}"
    );
    let printed = printed_in(dir.path(), "trend requests");
    let page = fs::read_to_string(dir.path().join(printed.lines().last().unwrap())).unwrap();
    assert!(printed.contains("requests has 2 stored runs") && page.contains("<svg"), "{printed}");
}

#[test]
fn what_git_does_not_have_gets_one_sentence_that_names_what_it_has() {
    let (dir, outside) = (repository(), temp_dir());
    for (place, command, code, words) in [
        (
            &dir,
            "compare --plan requests v9 HEAD",
            2,
            "\"v9\" is no git revision here; the latest commits that stored a run of requests are",
        ),
        (
            &dir,
            "compare --plan requests HEAD~2 HEAD",
            2,
            "HEAD~2 has no complete run of the plan \"requests\"; the latest commits",
        ),
        (&dir, "compare --plan nightly HEAD~1 HEAD", 2, "the plans with committed runs are requests"),
        (&dir, "compare --plan requests HEAD main", 3, "both revisions have the same run"),
        (&dir, "trend ../nightly", 2, "the plans with committed runs are requests"),
        (&outside, "trend requests", 2, "no repository"),
    ] {
        let ended = qlab_in(place.path(), command).exits(code).says(words);
        assert_eq!(ended.stderr.lines().count(), 1, "{ended}");
    }
}

#[test]
fn a_run_that_was_killed_has_tables_a_page_and_an_export() {
    let out = temp_dir();
    let flags = "run --system unreplicated --durability memory --keys 10 --load closed:1,closed:4 --read-fraction 0.5 --warmup 0s --measure 200ms --repeats 100";
    let mut child = qlab(flags, out.path()).spawn().unwrap();
    let mut dir = PathBuf::new();
    // A window in which the machine stalls has too few answers for a median, which the chart of latency needs.
    wait_until("two medians of each load", || {
        let below = |dir: PathBuf| Some(fs::read_dir(dir).ok()?.next()?.ok()?.path());
        dir = below(out.path().join("runs/command-line")).and_then(below).unwrap_or_default();
        let cells = read_cells(&fs::read(dir.join("cells.csv")).unwrap_or_default()[..]).unwrap_or_default();
        let medians =
            |load| cells.iter().filter(|it| it.load == load && it.response_ns.p50.is_some()).count();
        medians("closed:1") >= 2 && medians("closed:4") >= 2
    });
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(Run::read(&dir).is_err());
    let printed = printed_in(out.path(), &format!("report '{}'", dir.display()));
    assert!(
        printed.contains("read")
            && fs::read_to_string(dir.join("report.html")).unwrap().contains("did not end"),
        "{printed}"
    );
    let exported = printed_in(out.path(), &format!("report '{}' --export paper", dir.display()));
    for file in ["table.csv", "table.md", "table.tex", "latency-over-throughput.svg", "operations.svg"] {
        assert!(
            exported.contains(&format!("paper/{file}\n")) && out.path().join("paper").join(file).exists(),
            "{exported}"
        );
    }
}

#[test]
fn costs_are_compared_between_revisions_and_files() {
    let dir = temp_dir();
    let script = r#"git init -q -b main .; commit
        mkdir results; cp "$1" results/costs.csv; commit
        sed -i 's/^1,raft,closed:1,0.0,6\./1,raft,closed:1,0.0,7./' results/costs.csv; commit
        sed 's/rustc 1/rustc 2/' results/costs.csv > other.csv"#;
    shell(dir.path(), script).arg(in_repository("bench/tests/releases/later/costs.csv")).end().exits(0);
    let compare = |arguments: &str| qlab_in(dir.path(), &format!("compare --costs {arguments}"));

    compare("HEAD~1 HEAD").exits(1).prints("messages/op of raft at closed:1, 0 % reads");
    let gain = compare("HEAD HEAD~1 --json").exits(0).json();
    assert!(gain["better"] == 1 && gain["worse"] == 0 && gain["figures"][0]["system"] == "raft", "{gain}");
    compare("main results/costs.csv").exits(0).prints("None of 231 costs has changed.");
    compare("main other.csv --markdown").exits(3).prints("Not compared: instructions");
    qlab_in(dir.path(), "compare HEAD~1 HEAD")
        .exits(1)
        .says("HEAD~1 is a git revision, not a run: add --plan");
    compare("HEAD~2 HEAD").exits(2).says("HEAD~2 has no results/costs.csv");
    compare("v9 HEAD").exits(2).says("neither a file nor a git revision");
}
