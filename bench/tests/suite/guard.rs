//! The guards of a CI from outside: the manual's workflow, histories of git, and objectives. Runs are constructed where time would matter.

use std::fs;

use laboratory::plan::{Draft, Plan, Point};
use qlab_report::format::manifest::FORMAT;
use qlab_report::{Cell, FaultEffect, Health, Manifest, Quantiles, RunWriter, Status, Validity, Verdict};
use tempfile::TempDir;

use crate::{End, in_repository, list, printed_in, qlab_in, shell, temp_dir};

/// How a constructed run differs from the first: its kind of host machine, and the factors of its times.
#[derive(Clone, Copy)]
struct Conditions {
    cores: u32,
    host: f64,
    node: f64,
    outage: f64,
}

const USUAL: Conditions = Conditions { cores: 4, host: 1.0, node: 1.0, outage: 1.0 };

/// A git repository with the manual's plan and one committed run.
struct Repository {
    dir: TempDir,
    plan: Plan,
    runs: i64,
}

impl Repository {
    fn new() -> Self {
        let dir = temp_dir();
        let path = dir.path().join("guard.toml");
        fs::write(&path, of_manual("guard.toml")).unwrap();
        let plan = Plan::draft(path.to_str().unwrap()).and_then(Draft::finish).unwrap();
        let mut repository = Self { dir, plan, runs: 0 };
        repository.store("results", USUAL);
        repository.succeed("git init -q -b main .; commit");
        repository
    }

    fn store(&mut self, folder: &str, conditions: Conditions) {
        self.runs += 1;
        let started = format!("2026-01-{:02}T00:00:00Z", self.runs).parse().unwrap();
        let mut manifest =
            Manifest { format: FORMAT, plan: self.plan.name.clone(), started, ..Manifest::default() };
        manifest.machine.cores = conditions.cores;
        let mut writer = RunWriter::create(&self.dir.path().join(folder), manifest, "", &[], &[]).unwrap();
        for round in 1..=self.plan.rounds {
            self.plan
                .points
                .iter()
                .for_each(|point| writer.append(&row(point, round, conditions), &[]).unwrap());
        }
        writer.finish(Status::Complete, Health::default()).unwrap();
    }

    fn succeed(&self, script: &str) -> String {
        shell(self.dir.path(), script).end().exits(0).stdout
    }
}

fn of_manual(file: &str) -> String {
    let manual = fs::read_to_string(in_repository("docs/how-to/guard-a-ci.md")).unwrap();
    manual.split_once(&format!(" file={file}\n")).unwrap().1.split_once("```").unwrap().0.to_owned()
}

fn row(point: &Point, round: u32, Conditions { host, node, outage, .. }: Conditions) -> Cell {
    let noise = 1.0 + f64::from(round) / 100.0;
    let factor = noise * host * if point.system == point.system.floor() { 1.0 } else { 3.0 * node };
    let [p50, p99, max] = [2e5, 1e6, 5e6].map(|ns| Some((ns * factor) as u64));
    let times = Quantiles { p50, p99, max, count: 1_500, ..Quantiles::default() };
    let effects = point.faults.faults().iter().map(|fault| FaultEffect {
        kind: fault.kind.to_string(),
        at_ns: Some(fault.start.as_nanos() as u64),
        unavailable_ns: Some((3e8 * noise * outage) as u64),
        ..FaultEffect::default()
    });
    Cell {
        system: point.system.name().into(),
        cell: point.cell.clone(),
        load: point.load.to_string(),
        round,
        measure_ms: 3_000,
        fault_schedule: (!point.faults.is_empty()).then(|| point.faults.to_string()),
        faults: effects.collect(),
        response_ns: times,
        service_ns: times,
        cpu_us_per_op: Some(100.0 * factor),
        verdict: Verdict::Linearizable,
        validity: Validity::Valid,
        ..Cell::default()
    }
}

#[test]
fn the_workflow_of_the_manual_passes_on_another_runner_and_fails_on_a_worse_node() {
    let workflow = of_manual("guard.yml");
    let step = workflow.split_once("run: |\n").unwrap().1.split_once("- uses:").unwrap().0;
    let mut repository = Repository::new();
    assert!(repository.plan.points.iter().all(|point| !point.slo.is_empty()), "every cell has SLOs");
    for (conditions, expected, words) in [
        (Conditions { cores: 2, host: 1.5, ..USUAL }, 0, "Passed"),
        (Conditions { cores: 8, host: 0.5, ..USUAL }, 0, "Passed"),
        (Conditions { node: 1.5, ..USUAL }, 1, "p50 of maelstrom in steady (+50 %)"),
        (Conditions { cores: 8, host: 0.5, node: 1.5, ..USUAL }, 1, "p50 of maelstrom in steady (+50 %)"),
        (
            Conditions { cores: 2, host: 1.5, outage: 3.0, ..USUAL },
            1,
            "unavailable of maelstrom in partition",
        ),
    ] {
        repository.store("measured", conditions);
        let dir = repository.dir.path();
        shell(dir, step).env("GITHUB_STEP_SUMMARY", "/dev/stdout").end().exits(expected).shows(words);
        assert!(dir.join("measured/trend-guard.html").exists());
        fs::remove_dir_all(dir.join("measured")).unwrap();
    }
}

#[test]
fn a_run_belongs_to_the_commit_that_added_it_also_if_that_is_a_merge() {
    let mut repository = Repository::new();
    repository.store("results", USUAL);
    repository.succeed(
        "git checkout -qb topic; commit; git checkout -q main; git merge -q --no-ff --no-commit topic",
    );
    repository.store("results", Conditions { outage: 3.0, ..USUAL });
    let commits = repository.succeed("commit; git rev-parse HEAD~1 topic HEAD");
    let trend: serde_json::Value =
        serde_json::from_str(&repository.succeed("qlab trend guard --json")).unwrap();
    let figure = list(&trend["figures"]).iter().find(|it| it["figure"] == "unavailable_ns").unwrap();
    let points = list(&figure["points"]);
    assert!(points.iter().map(|it| it["commit"].as_str().unwrap()).eq(commits.lines()), "{figure}");
    assert_eq!(points[2]["result"], "worse");
    qlab_in(repository.dir.path(), "compare --plan guard topic HEAD").exits(1);
}

#[test]
fn a_shallow_clone_blames_no_commit_and_has_its_runs_in_the_order_of_time() {
    let mut repository = Repository::new();
    repository.store("results", Conditions { cores: 2, node: 2.0, ..USUAL });
    repository.store("results", Conditions { node: 4.0, ..USUAL });
    let whole = repository.succeed("commit; commit; qlab trend guard 2>&1");
    assert!(!whole.contains("shallow") && !whole.contains('≤'), "{whole}");
    let cut = repository
        .succeed("git clone -q --depth 1 \"file://$PWD\" copy; cd copy; qlab trend guard --json 2>&1");
    assert!(cut.contains("This clone is shallow") && cut.contains("the last in commit ≤"), "{cut}");
    assert!(!cut.contains("better"), "{cut}");
}

#[test]
fn an_outage_can_be_bounded() {
    let flags = "--system unreplicated --durability memory --keys 10 --load open:200 --warmup 0s --measure 2s --faults pause:0@500ms/500ms";
    let command = format!("predict {flags} --slo unavailable=1ms,throughput=1M");
    qlab_in(temp_dir().path(), &command).exits(1).says("unavailable=1ms is missed");
}

#[test]
fn the_figures_of_clocks_can_be_bounded_and_exported() {
    let dir = temp_dir();
    let command = "predict --system clock --warmup 500ms --measure 1s --slo bound-p50=1ns --out out";
    qlab_in(dir.path(), command).exits(1).says("bound-p50=1ns is missed");
    let run = qlab_report::Run::read_all(&dir.path().join("out")).unwrap().remove(0);
    printed_in(dir.path(), &format!("report '{}' --export paper", run.dir.display()));
    let table = fs::read_to_string(dir.path().join("paper/table.csv")).unwrap();
    let (heading, row) = table.split_once('\n').unwrap();
    let (_, bound) =
        heading.split(',').zip(row.split(',')).find(|(name, _)| *name == "clock_bound_p50_ns").unwrap();
    assert_eq!(bound.parse().ok(), run.cells[0].clock.unwrap().bound_ns.p50);
}

#[test]
fn a_study_of_simulated_nodes_can_miss_an_objective() {
    let command = "run --system gossip --option gossip.simulated_nodes=8 --slo all-know-it=1us";
    qlab_in(temp_dir().path(), command).exits(1).says("is missed: it is");
}
