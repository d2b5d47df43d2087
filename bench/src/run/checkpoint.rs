//! What a run stores beside its rows so that it can continue, and the checks before it does.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use qlab_report::format::conditions::CLUSTER_FILE;
use qlab_report::format::network::Hardware;
use qlab_report::format::origin::Origin;
use qlab_report::format::run_dir::PLAN_FILE;
use qlab_report::format::run_dir::writer::resume::Unfinished;
use serde::{Deserialize, Serialize};

use super::programs;
use crate::common::calibration::Calibration;
use crate::model::Model;
use crate::plan::{Plan, Spent};

/// How a run was started.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Start {
    /// The hash of the program.
    build: String,
    /// See [`programs::hashes`].
    programs: BTreeMap<String, String>,
    /// Its arguments.
    pub(crate) arguments: Vec<String>,
    /// The folder to which their paths refer.
    pub(crate) dir: PathBuf,
    /// That of a prediction.
    pub(super) calibration: Option<Calibration>,
}

/// What a run knows besides its rows.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Carried {
    pub(super) remarks: Vec<String>,
    pub(super) misses: Vec<String>,
    pub(super) untested: Vec<String>,
    /// The outstanding requests that `saturate` has found in the first round, by the point's place in the plan.
    pub(super) saturating: BTreeMap<usize, u32>,
    /// The places of the points whose throughput still grew when `saturate` reached the load generator's window.
    #[serde(default)]
    pub(super) window_bound: BTreeSet<usize>,
    /// The steps in which a cluster that already runs has lost its leader or a replica, or has raised an alarm.
    pub(super) harmed: BTreeSet<String>,
    /// The places of the points whose turns a continuous window has contradicted.
    pub(super) unsustained: BTreeSet<usize>,
}

/// The state in a checkpoint.
#[derive(Serialize, Deserialize)]
pub(super) struct State {
    pub(super) start: Start,
    pub(super) carried: Carried,
    /// The time that the run has taken.
    pub(super) elapsed: Duration,
    /// Of the budget in a cluster that already runs.
    pub(super) spent: Spent,
}

/// A run of this build that can continue.
pub(crate) struct Resumed {
    pub(super) run: Unfinished,
    pub(super) state: State,
}

impl Start {
    pub(super) fn of_this_program(plan: &Plan, calibration: Option<Calibration>) -> anyhow::Result<Self> {
        let arguments = std::env::args_os().skip(1).map(|it| it.to_string_lossy().into_owned()).collect();
        let dir = std::env::current_dir().unwrap_or_default().to_string_lossy().into_owned().into();
        Ok(Self { build: build()?, programs: programs::hashes(plan), arguments, dir, calibration })
    }
}

impl Resumed {
    /// Changes nothing.
    pub(crate) fn open(dir: &std::path::Path) -> anyhow::Result<Self> {
        let run = Unfinished::open(dir)?;
        let code = &run.hardware().manifest.code;
        ensure!(
            run.state()["start"]["build"] == build()?,
            "{}: another build of qlab has begun this run (commit {}{}, profile {}): continue it with that program, or start it again",
            dir.display(),
            code.git_commit,
            if code.git_dirty { " with changes" } else { "" },
            code.profile
        );
        let state =
            State::deserialize(run.state()).with_context(|| format!("{}: resume.json", dir.display()))?;
        Ok(Self { run, state })
    }

    pub(crate) const fn start(&self) -> &Start {
        &self.state.start
    }

    /// The folder of results to which it belongs.
    pub(crate) fn out(&self) -> PathBuf {
        let runs = self.run.dir().ancestors().nth(3).filter(|dir| dir.ends_with("runs"));
        runs.unwrap_or(self.run.dir()).with_file_name("")
    }

    /// Fails unless it has this plan with the same programs, and is predicted with this model or not at all.
    pub(crate) fn check_plan(&self, plan: &Plan, model: Option<&Model>) -> anyhow::Result<()> {
        let has =
            |file, text: &str| std::fs::read_to_string(self.run.dir().join(file)).is_ok_and(|it| it == text);
        let is_same_model =
            model.map_or(self.run.origin() == Origin::Measured, |it| has(CLUSTER_FILE, &it.text()));
        for (is_same, file) in [(has(PLAN_FILE, &plan.source), PLAN_FILE), (is_same_model, CLUSTER_FILE)] {
            ensure!(
                is_same,
                "{} has another {file} than these flags and files give now: restore them, or start the run again",
                self.run.dir().display()
            );
        }
        let now = programs::hashes(plan);
        for (word, hash) in &self.start().programs {
            ensure!(
                now.get(word) == Some(hash),
                "{word} has changed since {} began: restore it, or start the run again",
                self.run.dir().display()
            );
        }
        Ok(())
    }

    /// The model that it has begun with, on this blueprint.
    pub(crate) fn model(&self, blueprint: crate::model::Blueprint) -> anyhow::Result<Model> {
        let calibration =
            self.state.start.calibration.clone().context("this run is measured, not predicted")?;
        Ok(Model::new(blueprint, calibration))
    }

    /// What it is measured on.
    pub(crate) fn hardware(&self) -> Hardware<'_> {
        self.run.hardware()
    }
}

fn build() -> anyhow::Result<String> {
    let program = std::fs::read("/proc/self/exe").context("cannot read this program")?;
    Ok(blake3::hash(&program).to_hex().to_string())
}
