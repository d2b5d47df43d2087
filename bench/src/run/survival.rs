//! Keeps a long run alive: repeats a measurement whose connections have broken, and continues a run that was interrupted.
//!
//! Both go back to the last *step* that was whole: a measurement with an undivided window, or all that took turns together. The rule looks at
//! no figure: a step is repeated if a connection has ended or stalled during it, or a clock has jumped. A violation is never taken back.
//!
//! A run that continues goes through its plan again, and takes each row that it has instead of measuring it. So its searches come to where
//! they were.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use qlab_report::internal::{Hardware, Origin, Unfinished};
use qlab_report::run_dir::PLAN_FILE;
use qlab_report::{Cell, CellKey, Verdict};
use serde::{Deserialize, Serialize};

use super::{CLUSTER_FILE, Job, Row, Runner};
use crate::cluster::Seen;
use crate::common::calibration::Calibration;
use crate::hosts::clock::UnknownClock;
use crate::model::Model;
use crate::plan::{Plan, Spent};

/// Times that one step is tried.
const ATTEMPTS_MAX: u32 = 4;

/// How a run was started.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Start {
    /// The hash of the program.
    build: String,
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
    pub(super) idle_faults: Vec<String>,
    /// The outstanding requests that `saturate` has found in the first round, by the point's place in the plan.
    pub(super) saturating: BTreeMap<usize, u32>,
    /// The steps in which a cluster that already runs has lost its leader or a replica, or has raised an alarm.
    pub(super) harmed: BTreeSet<String>,
}

/// The state in a checkpoint.
#[derive(Serialize, Deserialize)]
pub(super) struct State {
    pub(super) start: Start,
    pub(super) carried: Carried,
    /// The time that the run has taken, and its cycles of turns.
    pub(super) elapsed: Duration,
    pub(super) cycles: u32,
    /// Of the budget in a cluster that already runs.
    pub(super) spent: Spent,
}

/// A run of this build that can continue.
pub(crate) struct Resumed {
    pub(super) run: Unfinished,
    pub(super) state: State,
}

impl Start {
    pub(super) fn of_this_program(calibration: Option<Calibration>) -> anyhow::Result<Self> {
        let arguments = std::env::args_os().skip(1).map(|it| it.to_string_lossy().into_owned()).collect();
        let dir = std::env::current_dir().unwrap_or_default().to_string_lossy().into_owned().into();
        Ok(Self { build: build()?, arguments, dir, calibration })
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

    /// Fails unless it has this plan, and is predicted with this model or not at all.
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

impl Runner<'_> {
    /// Makes a step, and keeps it for a run that continues.
    pub(super) fn persist<T>(
        &mut self,
        mut step: impl FnMut(&mut Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            for agent in self.hosts {
                agent.reconnect(self.interrupt)?;
                agent.take_trouble();
            }
            let (mark, rows) = (self.writer.mark()?, self.writer.cells().len());
            let (carried, position) = (self.carried.clone(), self.progress.position());
            let made = step(self);
            let unknown_clock = made.as_ref().err().and_then(|error| error.downcast_ref::<UnknownClock>());
            let trouble = self
                .hosts
                .iter()
                .find_map(|agent| agent.take_trouble())
                .or(unknown_clock.map(UnknownClock::to_string));
            let is_running = self.plan.running().is_some();
            // A cluster that already runs must not get a load again that has raised an alarm.
            let must_stay = |cell: &Cell| {
                cell.verdict == Verdict::Violated || is_running && !self.interrupt.is_requested()
            };
            if self.writer.cells()[rows..].iter().any(must_stay) {
                trouble
                    .into_iter()
                    .for_each(|it| self.remark(format!("measurement {} was disturbed: {it}", rows + 1)));
                return self.checkpoint().and(made);
            }
            let Some(trouble) = trouble.filter(|_| !self.interrupt.is_requested()) else {
                // An interrupt may have cut the step short.
                return if made.is_ok() && !self.interrupt.is_requested() {
                    self.checkpoint().and(made)
                } else {
                    made
                };
            };
            self.writer.roll_back(mark)?;
            self.carried = carried;
            self.progress.set_position(position);
            // A cluster that already runs may still have the keys of the step, and gets no further ones.
            if attempts == ATTEMPTS_MAX || is_running {
                return Err(made
                    .err()
                    .unwrap_or_else(|| anyhow!("the measurement is lost"))
                    .context(trouble));
            }
            self.remark(format!("measurement {} is repeated: {trouble}", rows + 1));
        }
    }

    pub(super) fn checkpoint(&self) -> anyhow::Result<()> {
        let (start, carried) = (self.start.clone(), self.carried.clone());
        let spent = self.plan.running().map(|running| running.ledger.spent()).unwrap_or_default();
        let state = State { start, carried, elapsed: self.elapsed(), cycles: self.dealer.cycles, spent };
        Ok(self.writer.checkpoint(serde_json::to_value(state)?)?)
    }

    /// The row that a job has got before the run was interrupted.
    pub(super) fn replay(&mut self, job: &Job) -> Option<Row> {
        let key = CellKey {
            cell: job.point.cell.clone(),
            system: job.point.system.to_string(),
            round: job.slot.round,
        };
        let cell = self.earlier_rows.remove(&key)?;
        self.progress.inc(job.point.objective.is_none().into());
        Some((cell, Seen { has_lost_leader: self.carried.harmed.contains(&job.step()), ..Seen::default() }))
    }
}

fn build() -> anyhow::Result<String> {
    let program = std::fs::read("/proc/self/exe").context("cannot read this program")?;
    Ok(blake3::hash(&program).to_hex().to_string())
}
