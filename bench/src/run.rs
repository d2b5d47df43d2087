//! Runs a plan: measures every point in every round on a new cluster, and writes each row at once.
//!
//! | module | what it holds |
//! |---|---|
//! | [`preview`] | what a run would do, for `--dry-run` |
//! | [`resources`] | whether memory and disk suffice for a plan |
//! | `rounds` | how many rounds there are, and the order within each |
//! | `turns`, `cycles` | clusters that are alive together; the order of their turns, and which of these count |
//! | `follower` | a run whose turns another program deals out |
//! | [`search`], `searches` | the rates at which a capacity is searched; the measurements of searches |
//! | `survival` | the repetition of a measurement after a broken connection; a run that continues |
//! | `rest` | the pause between a heavy measurement and one of latency |
//! | [`simulated`] | gossip among simulated nodes |
//! | `ending` | the exit code, and the last sentences |
//! | `logs` | the logs of a program's nodes, where a verdict does not hold |
//! | [`remarks`] | remarks on limits that change figures |

pub(crate) mod cycles;
pub(crate) mod ending;
pub(crate) mod follower;
mod logs;
pub mod preview;
pub mod remarks;
pub mod resources;
pub(crate) mod rest;
pub(crate) mod rounds;
pub mod search;
mod searches;
pub mod simulated;
pub(crate) mod survival;
mod turns;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use indicatif::ProgressBar;
use qlab_loadgen::recorder::Recorder;
use qlab_report::internal::{Network, Origin};
use qlab_report::manifest::{FORMAT, Host};
use qlab_report::{
    Cell, CellKey, Design, EchoCosts, Health, Manifest, RunWriter, Status, Validity, Verdict, utc,
};

use self::cycles::Dealer;
use self::rest::Rest;
use self::rounds::Precision;
use self::search::Search;
use self::survival::{Carried, Resumed, Start, State};
use crate::cluster::{Seen, borrowed};
use crate::common::clock::{Stopwatch, milliseconds, wait};
use crate::common::interrupt::Interrupt;
use crate::common::machine::{self, HealthProbe};
use crate::common::work::WorkDir;
use crate::common::{code, console, echo};
use crate::hosts::Agent;
use crate::measure::live::Live;
use crate::measure::{self, Measurement, load, row, validity};
use crate::model::{Blueprint, Model};
use crate::plan::{CONTROLLER, MAIN_JOB, Plan, Point, Slot};
use crate::trial::Trial;
use crate::workloads::verdict;

/// A run that takes this long says so when it begins.
const LONG: Duration = Duration::from_secs(60);
/// A prediction without a terminal reports each row after this time, because its duration is not known beforehand.
const SILENT_MAX: Duration = Duration::from_secs(10);
/// Longest time for which a pause ignores an interrupt.
const INTERRUPT_CHECK: Duration = Duration::from_millis(50);

/// The cluster in the folder of a predicted run.
const CLUSTER_FILE: &str = "cluster.toml";
/// The page in a run's folder with drawings of all its violations; absent if there are none.
const VIOLATION_PAGE: &str = "violation.html";

/// The results of a run.
#[derive(Debug)]
pub struct Summary {
    /// The run's folder.
    pub run_dir: PathBuf,
    /// Its rows.
    pub cells: Vec<Cell>,
    /// Each miss of an objective, in words.
    pub misses: Vec<String>,
    /// Each fault that has tested nothing, in words.
    pub(crate) idle_faults: Vec<String>,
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
    let Setting { program, hosts, out, is_live, interrupt, .. } = setting;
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
    let (health, is_resumed) = (HealthProbe::start(), resumed.is_some());
    let (writer, State { start, carried, elapsed, cycles, spent }) = match resumed {
        Some(Resumed { run, state }) => (run.resume(&plan.system_names(), &plan.switch_names())?, state),
        None => begin(plan, model.as_ref(), manifest(plan, hosts, work.path(), health.read()), setting)?,
    };
    if let Some(running) = plan.running() {
        running.ledger.restore(spent);
    }
    // A place for the picture of the last minute.
    let rest = if is_live { "{wide_msg}\n{prefix}" } else { "{wide_msg}" };
    let progress = console::progress(plan.schedule().len() as u64, rest);
    if cfg!(debug_assertions) {
        console::note(
            "this program was built without optimisation, so its figures are not valid: use cargo run --release",
        );
    }
    let mut runner = Runner {
        plan,
        program,
        hosts,
        model: model.as_ref(),
        work,
        interrupt,
        earlier_rows: writer.cells().iter().map(|cell| (cell.key(), cell.clone())).collect(),
        violation_page: violation_page(writer.dir()),
        writer,
        health,
        start,
        earlier: elapsed,
        since: Stopwatch::start(),
        rest: if model.is_some() { Rest::default() } else { Rest::at_start() },
        dealer: Dealer::new(plan.seed).after(cycles),
        precision: None,
        progress,
        carried,
        searches: BTreeMap::new(),
        is_live,
        violations: Vec::new(),
    };
    if is_resumed {
        runner.remark(format!("the run was resumed after {} rows", runner.earlier_rows.len()));
    }
    setting.remarks.iter().for_each(|remark| runner.remark(remark.clone()));
    let outcome =
        if setting.follows { runner.follow() } else { runner.checkpoint().and_then(|()| runner.run_all()) };
    runner.finish(outcome, !setting.follows)
}

/// Makes the folder of a new run.
fn begin(
    plan: &Plan,
    model: Option<&Model>,
    manifest: Manifest,
    setting: Setting<'_>,
) -> anyhow::Result<(RunWriter, State)> {
    let origin = model.map_or(Origin::Measured, |it| Origin::Predicted(it.blueprint.name.clone()));
    let start = Start::of_this_program(model.map(|model| model.calibration.clone()))?;
    let (systems, switches) = (plan.system_names(), plan.switch_names());
    let writer = RunWriter::with_origin(
        &origin,
        setting.network,
        setting.out,
        manifest,
        &plan.source,
        &systems,
        &switches,
    )?;
    if let Some(model) = model {
        std::fs::write(writer.dir().join(CLUSTER_FILE), model.text())?;
    }
    let (carried, spent) = Default::default();
    Ok((writer, State { start, carried, elapsed: Duration::ZERO, cycles: 0, spent }))
}

/// [`VIOLATION_PAGE`], with a number if the run has had such a page before it was resumed.
fn violation_page(run_dir: &Path) -> String {
    let mut names =
        [VIOLATION_PAGE.to_owned()].into_iter().chain((2..).map(|number| format!("violation-{number}.html")));
    names.find(|name| !run_dir.join(name).exists()).expect("the range has no end")
}

/// The command that continues a run, in a sentence.
pub(crate) fn how_to_continue(run_dir: &Path) -> String {
    let dir = run_dir.to_string_lossy();
    format!("to continue: qlab run --resume {}", shlex::try_quote(&dir).unwrap_or(dir.clone()))
}

struct Runner<'a> {
    plan: &'a Plan,
    program: &'a Path,
    hosts: &'a [Arc<Agent>],
    model: Option<&'a Model>,
    work: WorkDir,
    interrupt: &'a Interrupt,
    writer: RunWriter,
    health: HealthProbe,
    start: Start,
    /// The time that the run has taken before it was resumed, and its rows from then that the plan has not come to yet.
    earlier: Duration,
    earlier_rows: BTreeMap<CellKey, Cell>,
    since: Stopwatch,
    rest: Rest,
    progress: ProgressBar,
    /// Whether each second of a measurement is shown.
    is_live: bool,
    carried: Carried,
    /// The search for a capacity in each round so far, by the point's place in the plan.
    searches: BTreeMap<usize, Vec<Search>>,
    dealer: Dealer,
    precision: Option<Precision>,
    /// The name of a page, and its sections.
    violation_page: String,
    violations: Vec<qlab_checker::Section>,
}

/// A measurement to make. Its point is that of the slot, or one that a search has derived from it.
struct Job {
    slot: Slot,
    point: Point,
}

impl Job {
    fn step(&self) -> String {
        step(self.slot, &self.point)
    }
}

/// A row, and what was seen of a cluster that already runs.
type Row = (Cell, Seen);

impl<'a> Runner<'a> {
    fn trial<'b>(&self, plan: &'b Plan, Job { slot, point }: &'b Job) -> Trial<'b>
    where
        'a: 'b,
    {
        let rate =
            point.objective.and(point.load.rate_per_s()).map(|per_s| format!("-{per_s}")).unwrap_or_default();
        let dir = self.work.path().join(format!("{}-{}{rate}", slot.round, slot.point));
        let Self { program, hosts, model, interrupt, .. } = *self;
        Trial { plan, slot: *slot, point, program, dir, hosts, model, handicap: None, interrupt }
    }

    /// Says what is measured next. The program without arguments says so without a terminal, too.
    fn announce(&self, what: &str) {
        self.progress.set_message(what.to_owned());
        if self.plan.name == MAIN_JOB && self.progress.is_hidden() {
            console::note(what);
        }
    }

    fn warn_of_load(&mut self, trial: &Trial<'_>) {
        load::warning(trial.point, &load::spec(trial)).into_iter().for_each(|warning| self.remark(warning));
    }

    /// Makes a measurement with an undivided window.
    fn take(&self, trial: &Trial<'_>) -> anyhow::Result<Measurement> {
        let step = step(trial.slot, trial.point);
        let mut live = Live::new(&self.progress, &step, self.is_live, trial.point.generators);
        measure::measure(trial, &load::spec(trial), &mut live).with_context(|| step.clone())
    }

    /// Writes the row of a measurement that has `started` so long after the run.
    fn record(
        &mut self,
        trial: &Trial<'_>,
        measured: &Measurement,
        started: Duration,
    ) -> anyhow::Result<Row> {
        let step = step(trial.slot, trial.point);
        let mut cell = row::cell(trial, measured);
        measured.claims.correct(&mut cell);
        let seen = measured.claims.seen.clone().unwrap_or_default();
        borrowed::note_writes(trial.point, measured.outcome.next_value_id);
        seen.notes.iter().for_each(|note| self.remark(note.clone()));
        if let Some(version) = &measured.claims.version {
            self.writer.note_version(&cell.system, version);
        }
        if self.model.is_none() {
            self.rest.note(&cell, self.since.elapsed());
        } else if self.progress.is_hidden() && self.since.elapsed() >= SILENT_MAX {
            let (done, all) = (self.progress.position(), self.progress.length().unwrap_or_default());
            console::note(format!("{} of {all}: predicted round {step}", all.min(done + 1)));
        }
        self.writer.note_order(step.clone());
        self.carried.harmed.extend(
            (seen.has_lost_leader || seen.has_lost_replica || seen.alarm.is_some()).then(|| step.clone()),
        );
        self.progress.inc(trial.point.objective.is_none().into());
        self.keep(&cell, measured, started)?;
        self.carried
            .idle_faults
            .extend(ending::idle_faults(trial.point, &cell).iter().map(|it| format!("{step}: {it}")));
        remarks::of_other_programs(&cell, &seen).into_iter().for_each(|remark| self.remark(remark));
        let remarks = measured.remarks.iter().chain(&seen.events).cloned();
        let remarks = remarks.chain(validity::remarks(&cell, measured));
        let remarks = remarks.chain(logs::keep(trial, &cell, self.writer.dir()));
        let misses = misses(trial, &cell, &measured.outcome.recorder);
        self.carried.misses.extend(misses.iter().map(|miss| format!("{step}: {miss}")));
        let remarks = remarks.chain(misses);
        for remark in remarks.chain(remarks::of_row(&cell, trial.point.round_trip())) {
            self.remark(format!("{step}: {remark}"));
        }
        if cell.verdict == Verdict::Violated {
            // The rest of its step may take long.
            self.checkpoint()?;
        }
        ensure!(!measured.has_left_keys, "the run ends here, so that it leaves no further keys");
        seen.alarm.clone().map_or(Ok((cell, seen)), |alarm| Err(anyhow!("{step}: {alarm}")))
    }

    fn elapsed(&self) -> Duration {
        self.earlier + self.since.elapsed()
    }

    fn wait_for_rest(&self) {
        while !self.interrupt.is_requested() && !self.rest.is_over(self.since.elapsed()) {
            wait(INTERRUPT_CHECK);
        }
    }

    fn keep(&mut self, cell: &Cell, measured: &Measurement, started: Duration) -> anyhow::Result<()> {
        self.writer.append(cell, &row::latencies(cell, measured, self.earlier + started))?;
        if cell.clock.is_some() {
            // The row has all that is known of a violation, and there is no load to show over time.
            return Ok(());
        }
        self.writer.append_slices(&row::slices(cell, measured))?;
        row::course(cell, measured).map_or(Ok(()), |course| self.writer.append_course(&course))?;
        row::sample(cell, measured).map_or(Ok(()), |sample| self.writer.append_sample(&sample))?;
        row::memory(cell, measured).try_for_each(|reading| self.writer.append_memory(&reading))?;
        if cell.verdict == Verdict::Violated {
            self.keep_violation(cell, measured)?;
        }
        Ok(())
    }

    /// Keeps the history and a drawing of the contradiction, so that the verdict can be verified with `qlab check`.
    fn keep_violation(&mut self, cell: &Cell, measured: &Measurement) -> anyhow::Result<()> {
        let Cell { round, cell, system, .. } = cell;
        // There is none for locks and sets: their contradiction is described in the judgement.
        if let Some(history) = &measured.judgement.history {
            let name = format!("violation-{round}-{}-{system}.jsonl", cell.replace('/', "-"));
            qlab_timed::histories::write(history, &self.writer.dir().join(name))?;
        }
        let heading = format!("round {round}, {cell}, {system}");
        self.violations.push(verdict::section(heading, &measured.judgement));
        let page = qlab_checker::page(&format!("Violations: {}", self.plan.name), &self.violations);
        Ok(std::fs::write(self.writer.dir().join(&self.violation_page), page)?)
    }

    fn remark(&mut self, remark: String) {
        if !self.carried.remarks.contains(&remark) {
            self.progress.suspend(|| console::note(&remark));
            self.writer.note_remark(remark.clone());
            self.carried.remarks.push(remark);
        }
    }

    /// Completes the run's folder, also after a failure: the rows measured before are kept.
    fn finish(self, outcome: anyhow::Result<()>, can_continue: bool) -> anyhow::Result<Summary> {
        self.progress.finish_and_clear();
        let interrupted = self.interrupt.is_requested();
        // A measurement that an interrupt cut short is not a failure.
        let failure = outcome.err().filter(|_| !interrupted);
        let has_ended_early = interrupted || failure.is_some();
        let status = if has_ended_early { Status::Interrupted } else { Status::Complete };
        // Done first: without the journals, a full disk has room again.
        let logs = if failure.is_some() { self.work.keep_logs() } else { None };
        let cells = self.writer.cells().to_vec();
        let health = self.health.read();
        remarks::of_hypervisor(&health).filter(|_| self.model.is_none()).into_iter().for_each(console::note);
        let kept = self.writer.finish(status, health);
        // The rows are kept even if they cannot be drawn.
        let page = kept.as_ref().ok().map(|dir| qlab_report::page::write(dir));
        if let Some(Err(error)) = page {
            console::note(format!("the page of the run could not be written: {error}"));
        }
        match (failure, kept) {
            (None, kept) => Ok(Summary {
                run_dir: kept?,
                cells,
                misses: self.carried.misses,
                idle_faults: self.carried.idle_faults,
                precision: self.precision,
                interrupted,
            }),
            (Some(failure), kept) => {
                let rows = kept.ok().filter(|_| !cells.is_empty()).map(|dir| {
                    let how =
                        if can_continue { format!("\n{}", how_to_continue(&dir)) } else { String::new() };
                    format!("\nthe rows measured before are in {}{how}", dir.display())
                });
                let logs = logs.map(|logs| format!("\nthe replicas' logs are in {}", logs.display()));
                Err(anyhow!("{failure:#}{}{}", rows.unwrap_or_default(), logs.unwrap_or_default()))
            }
        }
    }
}

/// Names a measurement for people.
fn step(slot: Slot, point: &Point) -> String {
    format!("{} {} {}", slot.round, point.system, point.cell)
}

/// Each objective that a row misses, in words.
fn misses(Trial { plan, point, .. }: &Trial<'_>, cell: &Cell, recorder: &Recorder) -> Vec<String> {
    let mut misses = if point.slo.is_empty() { Vec::new() } else { point.slo.misses(cell, recorder) };
    // The steps of a search may overload a system on purpose.
    if plan.has_slo() && cell.validity == Validity::Invalid && point.objective.is_none() {
        misses.push("the row is INVALID".to_owned());
    }
    misses
}

/// The arguments of this program, as a command with which a shell repeats the run.
fn command() -> String {
    let arguments = Vec::from_iter(std::env::args_os().skip(1).map(|it| it.to_string_lossy().into_owned()));
    shlex::try_join(["qlab"].into_iter().chain(arguments.iter().map(String::as_str)))
        .expect("the kernel passes no argument with a zero byte")
}

/// The cost of the transport, for runs whose tables can compare it with that of a system. It is left out if it cannot be measured.
fn echo_costs(plan: &Plan) -> Option<EchoCosts> {
    let serves_clients = plan.points.iter().any(Point::is_service);
    (plan.rounds > 1 && serves_clients).then(echo::costs)?.ok()
}

/// A manifest that has only the host machines of a plan. Journals on this one are under `work`.
pub(crate) fn machines(plan: &Plan, hosts: &[Arc<Agent>], work: &Path) -> Manifest {
    let machine = machine::machine(work);
    let others =
        hosts.iter().map(|agent| Host { name: agent.name.clone(), machine: agent.ready.machine.clone() });
    let here = Host { name: CONTROLLER.into(), machine: machine.clone() };
    let is_used_here = !hosts.is_empty() && plan.loads_from_here();
    Manifest { machine, hosts: others.chain(is_used_here.then_some(here)).collect(), ..Manifest::default() }
}

fn manifest(plan: &Plan, hosts: &[Arc<Agent>], work: &Path, health_before: Health) -> Manifest {
    Manifest {
        format: FORMAT,
        plan: plan.name.clone(),
        command: command(),
        status: Status::Interrupted,
        started: utc::now(),
        finished: utc::now(),
        code: code::code(),
        health_before,
        health_after: health_before,
        echo: echo_costs(plan),
        design: Design {
            rounds: plan.rounds,
            warmup_ms: milliseconds(plan.warmup),
            measure_ms: milliseconds(plan.measure),
            seed: plan.seed,
            shuffled: plan.shuffle,
            order: Vec::new(),
        },
        varied: plan.varied(),
        counters: plan.counters(),
        ..machines(plan, hosts, work)
    }
}
