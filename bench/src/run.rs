//! Runs a plan: measures every point in every round on a new cluster, and writes each row at once.
//!
//! The runner decides what is measured next. It sees only rows, so its tests need no processes.
//!
//! | module | what it holds |
//! |---|---|
//! | [`preview`] | what a run would do, for `--dry-run` |
//! | [`resources`] | whether memory and disk suffice for a plan |
//! | `rounds` | the runner: how many rounds there are, and the order within each |
//! | [`search`], `searches` | the rates at which a capacity is searched; the measurements of searches |
//! | `survival` | the repetition of a measurement after a broken connection |
//! | `job`, `measurer` | a measurement and its row; the trait through which the runner measures |
//! | `clusters` | that trait for real and predicted clusters |
//! | `turns`, `cycles` | clusters that are alive together; the order of their turns, and which of these count |
//! | `follower` | a run whose turns another program deals out |
//! | `rest` | the pause between a heavy measurement and one of latency |
//! | [`simulated`] | gossip among simulated nodes |
//! | `results`, `manifest`, `checkpoint` | the run's folder; its first content; what a run needs to continue |
//! | `programs` | the files of a user's nodes |
//! | `ending` | the exit code, and the last sentences |
//! | `logs` | the logs of a program's nodes, where a verdict does not hold |
//! | [`remarks`] | remarks on limits that change figures |

pub(crate) mod checkpoint;
mod clusters;
pub(crate) mod cycles;
pub(crate) mod ending;
pub(crate) mod follower;
mod job;
mod logs;
pub(crate) mod manifest;
mod measurer;
pub mod preview;
mod programs;
pub mod remarks;
pub mod resources;
pub(crate) mod rest;
mod results;
pub(crate) mod rounds;
pub mod search;
mod searches;
pub mod simulated;
mod survival;
#[cfg(test)]
mod tests;
mod turns;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use qlab_report::format::conditions::Conditions;
use qlab_report::format::network::Network;
use qlab_report::{Cell, Health, Status};

use self::checkpoint::Resumed;
use self::clusters::Clusters;
use self::manifest::manifest;
use self::results::Results;
use self::rounds::{Precision, Runner};
use crate::common::console;
use crate::common::interrupt::Interrupt;
use crate::common::machine::HealthProbe;
use crate::common::work::WorkDir;
use crate::hosts::Agent;
use crate::model::{Blueprint, Model};
use crate::plan::{MAIN_JOB, Plan};

/// A run that takes this long says so when it begins.
const LONG: Duration = Duration::from_secs(60);

/// The results of a run.
#[derive(Debug)]
pub struct Summary {
    /// The run's folder.
    pub run_dir: PathBuf,
    /// Its rows.
    pub cells: Vec<Cell>,
    /// Each miss of an objective, in words.
    pub misses: Vec<String>,
    /// Each fault that has tested nothing, and each measurement without a row, in words.
    pub(crate) untested: Vec<String>,
    /// `None` unless the plan wants one.
    pub(crate) precision: Option<Precision>,
    /// Whether the user interrupted it.
    pub interrupted: bool,
}

/// Where and how a plan runs.
#[derive(Clone, Copy)]
pub(crate) struct Setting<'a> {
    /// The program of the replicas.
    pub(crate) program: &'a Path,
    /// None if everything runs on this host machine.
    pub(crate) hosts: &'a [Arc<Agent>],
    pub(crate) network: Option<&'a Network>,
    /// What follows from those for the plan.
    pub(crate) remarks: &'a [String],
    /// The folder of results.
    pub(crate) out: &'a Path,
    /// Whether each second of a measurement is shown.
    pub(crate) is_live: bool,
    /// Whether the run is a [`follower`].
    pub(crate) follows: bool,
    pub(crate) interrupt: &'a Interrupt,
}

/// Runs `plan`, or the rest of a run that is `resumed`. With a `blueprint`, the run is predicted on that cluster.
pub(crate) fn run(
    plan: &Plan,
    blueprint: Option<Blueprint>,
    resumed: Option<Resumed>,
    setting: Setting<'_>,
) -> anyhow::Result<Summary> {
    let Setting { hosts, out, interrupt, .. } = setting;
    let work = WorkDir::create(out)?;
    resources::check(plan, hosts, work.path(), blueprint.is_some())?;
    if plan.points.iter().any(|point| point.groups > 1) {
        crate::hosts::survey::measure_links(hosts)?;
    }
    if plan.name == MAIN_JOB {
        // It often follows a build, whose files would otherwise reach the disk during the first measurement.
        let _ = std::fs::File::open(work.path()).map(rustix::fs::syncfs);
    }
    let model = |blueprint| match &resumed {
        Some(resumed) => resumed.model(blueprint),
        None => Model::calibrate(blueprint, work.path()),
    };
    let model = blueprint.map(model).transpose()?;
    if model.is_none() && resumed.is_none() && plan.duration() >= LONG {
        let about = if plan.precision.is_some() { "up to" } else { "about" };
        console::note(format!("this takes {about} {}", preview::in_words(plan.duration())));
    }
    let health = HealthProbe::start();
    let conditions =
        if model.is_none() { manifest::conditions(plan, hosts, work.path()) } else { Conditions::default() };
    let mut results = match resumed {
        Some(resumed) => Results::resume(plan, resumed, setting)?,
        None => {
            let manifest = manifest(plan, hosts, work.path(), health.read());
            Results::begin(plan, model.as_ref(), manifest, &conditions, setting)?
        }
    };
    if cfg!(debug_assertions) {
        console::note(
            "this program was built without optimisation, so its results are not valid: use cargo run --release",
        );
    }
    for remark in setting.remarks {
        results.remark(remark.clone());
    }
    let mut clusters = Clusters::new(plan, setting, model.as_ref(), work.path(), &results);
    let (outcome, precision) = if setting.follows {
        (clusters.follow(plan, &mut results), None)
    } else {
        for remark in remarks::of_run(plan, hosts, work.path(), &conditions, model.as_ref()) {
            results.remark(remark);
        }
        let mut runner = Runner::new(plan, &mut clusters, &mut results, interrupt);
        (runner.run_all(), runner.precision)
    };
    results.progress.finish_and_clear();
    let health = health.read();
    if let Some(remark) = remarks::of_hypervisor(&health).filter(|_| model.is_none()) {
        console::note(remark);
    }
    finish(results, outcome, precision, work, health, setting)
}

/// Completes the run's folder, also after a failure: the rows measured before are kept.
fn finish(
    results: Results<'_>,
    outcome: anyhow::Result<()>,
    precision: Option<Precision>,
    work: WorkDir,
    health: Health,
    setting: Setting<'_>,
) -> anyhow::Result<Summary> {
    let interrupted = setting.interrupt.is_requested();
    // A measurement that an interrupt cut short is not a failure.
    let failure = outcome.err().filter(|_| !interrupted);
    let status = if interrupted || failure.is_some() { Status::Interrupted } else { Status::Complete };
    // Done first: without the journals, a full disk has room again.
    let logs = if failure.is_some() { work.keep_logs() } else { None };
    let (cells, carried) = (results.cells().to_vec(), results.carried.clone());
    let kept = results.finish(status, health);
    // The rows are kept even if they cannot be drawn.
    if let Ok(dir) = &kept
        && let Err(error) = qlab_report::pages::page::write(dir)
    {
        console::note(format!("the page of the run could not be written: {error}"));
    }
    let Some(failure) = failure else {
        let (misses, untested) = (carried.misses, carried.untested);
        return Ok(Summary { run_dir: kept?, cells, misses, untested, precision, interrupted });
    };
    let mut lines = vec![format!("{failure:#}")];
    if let Ok(dir) = kept
        && !cells.is_empty()
    {
        lines.push(format!("the rows measured before are in {}", dir.display()));
        if !setting.follows {
            lines.push(how_to_continue(&dir));
        }
    }
    if let Some(logs) = logs {
        lines.push(format!("the replicas' logs are in {}", logs.display()));
    }
    Err(anyhow!(lines.join("\n")))
}

/// The command that continues a run, in a sentence.
pub(crate) fn how_to_continue(run_dir: &Path) -> String {
    let dir = run_dir.to_string_lossy();
    format!("to continue: qlab run --resume {}", shlex::try_quote(&dir).unwrap_or(dir.clone()))
}
