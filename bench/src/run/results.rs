//! What a run has found so far: the rows in its folder, and the remarks and misses beside them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{bail, ensure};
use indicatif::ProgressBar;
use qlab_report::format::conditions::{CLUSTER_FILE, Conditions};
use qlab_report::format::origin::Origin;
use qlab_report::format::run_dir::writer::resume::Mark;
use qlab_report::{Cell, CellKey, Health, Manifest, Reason, RunWriter, Status, Verdict};

use super::checkpoint::{Carried, Resumed, Start, State};
use super::job::{Job, Measured, Row, Series};
use super::{Setting, ending, logs, remarks};
use crate::cluster::Seen;
use crate::common::console;
use crate::measure::saturation::Saturation;
use crate::measure::validity;
use crate::model::Model;
use crate::plan::{MAIN_JOB, Plan};
use crate::workloads::verdict::{self, Judgement};

/// A prediction without a terminal reports each row after this time, because its duration is not known beforehand.
const SILENT_MAX: Duration = Duration::from_secs(10);
/// The page in a run's folder with drawings of all its violations; absent if there are none.
const VIOLATION_PAGE: &str = "violation.html";

pub(super) struct Results<'a> {
    plan: &'a Plan,
    writer: RunWriter,
    start: Start,
    pub(super) carried: Carried,
    /// The time from the beginning of the run to the end of its last row.
    elapsed: Duration,
    /// The rows from before the run was resumed that the plan has not come to yet.
    pub(super) earlier_rows: BTreeMap<CellKey, Cell>,
    pub(super) progress: ProgressBar,
    /// The first measurement of the present step that had a wrong leader, in words.
    pub(super) wrong_leader: Option<String>,
    /// The name of a page, and its sections.
    violation_page: String,
    violations: Vec<qlab_checker::Section>,
}

/// What the results were before a step.
pub(super) struct Savepoint {
    mark: Mark,
    carried: Carried,
    position: u64,
}

impl<'a> Results<'a> {
    /// Makes the folder of a new run.
    pub(super) fn begin(
        plan: &'a Plan,
        model: Option<&Model>,
        manifest: Manifest,
        conditions: &Conditions,
        setting: Setting<'_>,
    ) -> anyhow::Result<Self> {
        let origin = model.map_or(Origin::Measured, |it| Origin::Predicted(it.blueprint.name.clone()));
        let start = Start::of_this_program(plan, model.map(|model| model.calibration.clone()))?;
        let writer = RunWriter::with_origin(
            &origin,
            setting.network,
            setting.out,
            manifest,
            &plan.source,
            &plan.system_names(),
            &plan.switch_names(),
        )?;
        match model {
            Some(model) => std::fs::write(writer.dir().join(CLUSTER_FILE), model.text())?,
            None => conditions.write(writer.dir())?,
        }
        let (carried, spent) = Default::default();
        Ok(Self::new(plan, writer, State { start, carried, elapsed: Duration::ZERO, spent }, setting))
    }

    /// Goes back to the last checkpoint of a run.
    pub(super) fn resume(plan: &'a Plan, resumed: Resumed, setting: Setting<'_>) -> anyhow::Result<Self> {
        let writer = resumed.run.resume(&plan.system_names(), &plan.switch_names())?;
        let mut results = Self::new(plan, writer, resumed.state, setting);
        results.remark(format!("the run was resumed after {} rows", results.earlier_rows.len()));
        Ok(results)
    }

    fn new(plan: &'a Plan, writer: RunWriter, state: State, setting: Setting<'_>) -> Self {
        let State { start, carried, elapsed, spent } = state;
        if let Some(running) = plan.running() {
            running.ledger.restore(spent);
        }
        // A place for the picture of the last minute.
        let rest = if setting.is_live { "{wide_msg}\n{prefix}" } else { "{wide_msg}" };
        Self {
            plan,
            earlier_rows: writer.cells().iter().map(|cell| (cell.key(), cell.clone())).collect(),
            violation_page: violation_page(writer.dir()),
            writer,
            start,
            carried,
            elapsed,
            progress: console::progress(plan.schedule().len() as u64, rest),
            wrong_leader: None,
            violations: Vec::new(),
        }
    }

    pub(super) fn cells(&self) -> &[Cell] {
        self.writer.cells()
    }

    pub(super) const fn elapsed(&self) -> Duration {
        self.elapsed
    }

    /// The highest number of a cycle of turns; 0 before the first.
    pub(super) fn last_cycle(&self) -> u32 {
        self.cells().iter().flat_map(|cell| &cell.turns).map(|turn| turn.cycle).max().unwrap_or(0)
    }

    pub(super) fn note_rounds(&mut self, rounds: u32) {
        self.writer.note_rounds(rounds);
    }

    /// Says what is measured next. The program without arguments says so without a terminal, too.
    pub(super) fn announce(&self, what: &str) {
        self.progress.set_message(what.to_owned());
        if self.plan.name == MAIN_JOB && self.progress.is_hidden() {
            console::note(what);
        }
    }

    /// Prints and stores a remark, unless the run already has it.
    pub(super) fn remark(&mut self, remark: String) {
        if !self.carried.remarks.contains(&remark) {
            self.progress.suspend(|| console::note(&remark));
            self.writer.note_remark(remark.clone());
            self.carried.remarks.push(remark);
        }
    }

    /// Stores a row. It then fails if a cluster that already runs must get no further load.
    ///
    /// A row with sites is shown under its planned leader. If another replica has led, the row is stored only for a violation.
    pub(super) fn add(&mut self, job: &Job, mut measured: Measured) -> anyhow::Result<Option<Row>> {
        let step = job.step();
        self.elapsed = measured.ended;
        if let Some(wrong) = measured.wrong_leader.map(|it| it.in_words(&job.point)) {
            self.wrong_leader.get_or_insert(format!("{step}: {wrong}"));
            if job.point.placement.is_some() && measured.cell.verdict != Verdict::Violated {
                self.leave_out(job, format!("{step} has no row, because {wrong}"));
                return Ok(None);
            }
            measured.remarks.push(wrong);
        }
        if measured.is_unsustained {
            self.carried.unsustained.insert(job.slot.point);
        }
        if self.carried.unsustained.contains(&job.slot.point) {
            validity::mark(&mut measured.cell, Reason::NotSteady);
        }
        if measured.has_harmed_cluster() {
            self.carried.harmed.insert(step.clone());
        }
        if let Some(search) = &measured.saturation {
            self.note_saturation(job, search);
        }
        if self.carried.window_bound.contains(&job.slot.point) {
            validity::mark(&mut measured.cell, Reason::GeneratorBound);
        }
        if let Some(version) = &measured.version {
            self.writer.note_version(&measured.cell.system, version);
        }
        self.advance(job);
        self.writer.note_order(step.clone());
        self.write(&measured.cell, &measured.series)?;
        if let Some(judgement) = &measured.violation {
            self.keep_violation(&measured.cell, judgement)?;
        }
        self.comment(job, &measured);
        if measured.cell.verdict == Verdict::Violated {
            // The rest of its step may take long.
            self.checkpoint()?;
        }
        ensure!(!measured.has_left_keys, "the run ends here, so that it leaves no further keys");
        if let Some(alarm) = &measured.seen.alarm {
            bail!("{step}: {alarm}");
        }
        Ok(Some((measured.cell, measured.seen)))
    }

    /// A search does without the row: it goes on below that rate.
    fn leave_out(&mut self, job: &Job, reason: String) {
        // A run that was resumed comes here again.
        if job.point.objective.is_none() && !self.carried.untested.contains(&reason) {
            self.carried.untested.push(reason.clone());
        }
        self.advance(job);
        self.remark(reason);
    }

    /// The row that a job has got before the run was interrupted.
    pub(super) fn replay(&mut self, job: &Job) -> Option<Row> {
        let cell = self.earlier_rows.remove(&job.key())?;
        self.progress.inc(job.point.objective.is_none().into());
        Some((cell, Seen { has_lost_leader: self.carried.harmed.contains(&job.step()), ..Seen::default() }))
    }

    /// Keeps the result of a search for the later rounds.
    pub(super) fn note_saturation(&mut self, Job { slot, point }: &Job, search: &Saturation) {
        self.carried.saturating.insert(slot.point, search.outstanding());
        self.carried.window_bound.remove(&slot.point);
        if !search.has_levelled() {
            if search.outstanding() >= point.outstanding_in_windows() {
                self.carried.window_bound.insert(slot.point);
            }
            self.remark(format!(
                "{} {}: the throughput may still grow with more outstanding requests, but they fail, take too long, or are not allowed",
                point.system, point.cell
            ));
        }
    }

    pub(super) fn savepoint(&self) -> anyhow::Result<Savepoint> {
        let (carried, position) = (self.carried.clone(), self.progress.position());
        Ok(Savepoint { mark: self.writer.mark()?, carried, position })
    }

    /// Takes back the rows and remarks that followed a savepoint. Their time stays spent.
    pub(super) fn roll_back(&mut self, savepoint: Savepoint) -> anyhow::Result<()> {
        self.writer.roll_back(savepoint.mark)?;
        self.carried = savepoint.carried;
        self.progress.set_position(savepoint.position);
        Ok(())
    }

    /// Lets an interrupted run continue from here.
    pub(super) fn checkpoint(&self) -> anyhow::Result<()> {
        let (start, carried) = (self.start.clone(), self.carried.clone());
        let spent = self.plan.running().map(|running| running.ledger.spent()).unwrap_or_default();
        let state = State { start, carried, elapsed: self.elapsed, spent };
        Ok(self.writer.checkpoint(serde_json::to_value(state)?)?)
    }

    /// Completes the run's folder, and returns it.
    pub(super) fn finish(self, status: Status, health: Health) -> anyhow::Result<PathBuf> {
        Ok(self.writer.finish(status, health)?)
    }

    /// Counts a row. A whole search counts as one.
    fn advance(&self, job: &Job) {
        let is_predicted = self.start.calibration.is_some();
        if is_predicted && self.progress.is_hidden() && self.elapsed >= SILENT_MAX {
            let (done, all) = (self.progress.position(), self.progress.length().unwrap_or_default());
            console::note(format!("{} of {all}: predicted round {}", all.min(done + 1), job.step()));
        }
        self.progress.inc(job.point.objective.is_none().into());
    }

    fn write(&mut self, cell: &Cell, series: &Series) -> anyhow::Result<()> {
        self.writer.append(cell, &series.latencies)?;
        self.writer.append_slices(&series.slices)?;
        if let Some(course) = &series.course {
            self.writer.append_course(course)?;
        }
        if let Some(sample) = &series.sample {
            self.writer.append_sample(sample)?;
        }
        self.writer.append_stacks(&series.stacks)?;
        for reading in &series.memory {
            self.writer.append_memory(reading)?;
        }
        Ok(())
    }

    /// Keeps the history and a drawing of the contradiction, so that the verdict can be verified with `qlab check`.
    fn keep_violation(&mut self, cell: &Cell, judgement: &Judgement) -> anyhow::Result<()> {
        let Cell { round, cell, system, .. } = cell;
        // There is none for locks and sets: their contradiction is described in the judgement.
        if let Some(history) = &judgement.history {
            let name = format!("violation-{round}-{}-{system}.jsonl", cell.replace('/', "-"));
            qlab_workloads::histories::write(history, &self.writer.dir().join(name))?;
        }
        let heading = format!("round {round}, {cell}, {system}");
        self.violations.push(verdict::section(heading, judgement));
        let page = qlab_checker::page(&format!("Violations: {}", self.plan.name), &self.violations);
        Ok(std::fs::write(self.writer.dir().join(&self.violation_page), page)?)
    }

    /// Keeps the remarks on a row, its misses, and its faults that have tested nothing.
    fn comment(&mut self, job: &Job, measured: &Measured) {
        let (step, Measured { cell, seen, .. }) = (job.step(), measured);
        for note in seen
            .notes
            .iter()
            .cloned()
            .chain(remarks::of_other_programs(cell, seen))
            .chain(remarks::of_turns(cell))
        {
            self.remark(note);
        }
        for fault in ending::idle_faults(&job.point, cell) {
            self.carried.untested.push(format!("{step}: {fault}"));
        }
        for miss in &measured.misses {
            self.carried.misses.push(format!("{step}: {miss}"));
        }
        let mut own = measured.remarks.clone();
        if let Some(dir) = &measured.logs {
            own.extend(logs::keep(dir, cell, self.writer.dir()));
        }
        own.extend_from_slice(&measured.misses);
        own.extend(remarks::of_row(cell, job.point.round_trip(), measured.tuning));
        for remark in own {
            self.remark(format!("{step}: {remark}"));
        }
    }
}

/// [`VIOLATION_PAGE`], with a number if the run has had such a page before it was resumed.
fn violation_page(run_dir: &Path) -> String {
    let mut names =
        [VIOLATION_PAGE.to_owned()].into_iter().chain((2..).map(|number| format!("violation-{number}.html")));
    names.find(|name| !run_dir.join(name).exists()).expect("the range has no end")
}
