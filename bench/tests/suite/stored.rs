//! What people do with stored runs: `compare`, `trend` and `report --export`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use qlab_report::Run;
use qlab_report::columns::read_cells;
use serde_json::Value;
use tempfile::TempDir;

use crate::{ClusterDir, in_repository, printed_in, qlab, qlab_in, text, wait_until};

/// The pair of sample runs, the earlier one first.
fn pair() -> [PathBuf; 2] {
    let machine = fs::read_dir(in_repository("bench/tests/samples/runs/requests"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    let mut runs = Vec::from_iter(fs::read_dir(machine).unwrap().map(|entry| entry.unwrap().path()));
    runs.sort();
    runs.try_into().unwrap()
}

/// A repository whose first commit has no run, and each later one only one run of the pair.
fn repository() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let script = "git init -q -b main .
        commit() { git add -A; git -c user.name=test -c user.email=test@example.org commit -q --no-gpg-sign --allow-empty -m run; }
        commit
        for run; do
            folder=\"my results/runs/requests/$(basename \"$(dirname \"$run\")\")\"
            rm -rf 'my results'; mkdir -p \"$folder\"; cp -R \"$run\" \"$folder\"; commit
        done";
    assert!(
        Command::new("sh")
            .args(["-ec", script, "sh"])
            .args(pair())
            .current_dir(dir.path())
            .status()
            .unwrap()
            .success()
    );
    dir
}

fn json_in(dir: &Path, arguments: &str) -> Value {
    let output = qlab_in(dir, &format!("{arguments} --json"));
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", text(&output.stderr)))
}

#[test]
fn the_sample_pair_shows_that_raft_about_doubled_and_that_the_floor_moved_with_it() {
    let (dir, [before, after]) = (repository(), pair().map(|run| run.display().to_string()));
    let compared = json_in(dir.path(), &format!("compare '{before}' '{after}'"));
    let figures = compared["figures"].as_array().unwrap();
    let raft =
        figures.iter().find(|it| it["system"] == "raft" && it["figure"] == "throughput_per_s").unwrap();
    assert!((0.8..1.4).contains(&raft["absolute"]["change"].as_f64().unwrap()), "{raft}");
    assert!(raft["absolute"]["result"] == "better" && raft["relative"]["result"] == "cannot tell", "{raft}");
    assert!(
        compared["notes"][0].as_str().unwrap().starts_with("The floor moved as well"),
        "{}",
        compared["notes"]
    );

    fs::copy(format!("{before}/cells.csv"), dir.path().join("old.csv")).unwrap();
    for runs in [format!("old.csv '{after}/cells.csv'"), "--plan requests HEAD~1 main".to_owned()] {
        let same = json_in(dir.path(), &format!("compare {runs}"));
        let of_raft = same["figures"]
            .as_array()
            .unwrap()
            .iter()
            .find(|it| it["absolute"]["before"] == raft["absolute"]["before"]);
        assert_eq!(of_raft.unwrap()["absolute"], raft["absolute"], "{runs}");
    }
}

#[test]
fn a_trend_has_the_runs_that_later_commits_removed_and_marks_the_change() {
    let dir = repository();
    let trend = json_in(&dir.path().join("my results"), "trend requests");
    let figures = trend["figures"].as_array().unwrap();
    let raft =
        figures.iter().find(|it| it["system"] == "raft" && it["figure"] == "throughput_per_s").unwrap();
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
    let (dir, outside) = (repository(), tempfile::tempdir().unwrap());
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
        let output = qlab_in(place.path(), command);
        let error = text(&output.stderr);
        assert!(
            output.status.code() == Some(code) && error.contains(words) && error.lines().count() == 1,
            "{command}: {error}"
        );
    }
}

#[test]
fn a_run_that_was_killed_has_tables_a_page_and_an_export() {
    let out = ClusterDir::new();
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
