//! A measurer that computes its rows, and runs of plans with it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{bail, ensure};
use qlab_loadgen::arrivals::Load as Offered;
use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::window::Window;
use qlab_report::format::manifest::FORMAT;
use qlab_report::format::turn::Turn;
use qlab_report::{Cell, Health, Manifest, Quantiles, Run, Validity, Verdict};
use tempfile::TempDir;

use crate::common::interrupt::Interrupt;
use crate::common::work::WorkDir;
use crate::measure::leaders::WrongLeader;
use crate::plan::{Draft, Load, Plan, Point};
use crate::run::checkpoint::Resumed;
use crate::run::job::{Job, Measured, Row};
use crate::run::measurer::Measurer;
use crate::run::results::Results;
use crate::run::rounds::Runner;
use crate::run::{Setting, Summary, finish};
use crate::trial::Trial;

/// The latency of an operation that meets no queue.
const UNQUEUED_S: f64 = 0.001;

/// What happens in one measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The user interrupts the run, and the row is cut short.
    Interrupt,
    /// A replica fails, and there is no row.
    Failure,
    /// The connection to a host stalls.
    Trouble,
    /// The row has a violation.
    Violation,
    /// Replica 1 leads instead of replica 0.
    WrongLeader,
    /// A cluster that already runs loses its leader.
    LostLeader,
    /// Such a cluster raises an alarm.
    Alarm,
    /// Keys cannot be removed from such a cluster.
    LeftKeys,
}

/// Systems that complete operations up to a capacity, and queue the rest. A measurement takes its window.
pub(super) struct Script {
    capacity_per_s: fn(&Plan, &Job) -> f64,
    /// By the number of their measurement, from 0.
    events: BTreeMap<usize, Vec<Event>>,
    /// The system that cannot be measured.
    pub(super) missing: Option<&'static str>,
    /// The name of each measurement so far, also of those whose rows were not kept.
    pub(super) measured: Vec<String>,
    /// The names of those that were interleaved, by call.
    pub(super) interleaved: Vec<Vec<String>>,
    /// For each rest, the number of the measurement that followed it.
    pub(super) rests: Vec<usize>,
    /// For each step, how often it was made before with a wrong leader.
    pub(super) repeats: Vec<u32>,
    now: Duration,
    has_trouble: bool,
    interrupt: Interrupt,
}

/// A run that has ended.
pub(super) struct Ran {
    pub(super) script: Script,
    pub(super) outcome: anyhow::Result<Summary>,
    /// As it is read from its folder.
    pub(super) stored: Run,
    out: TempDir,
}

pub(super) fn plan(text: &str) -> Plan {
    Draft::parse("test", &format!("name = 'test'\n{text}")).and_then(Draft::finish).unwrap()
}

impl Script {
    pub(super) fn new(capacity_per_s: fn(&Plan, &Job) -> f64) -> Self {
        Self {
            capacity_per_s,
            events: BTreeMap::new(),
            missing: None,
            measured: Vec::new(),
            interleaved: Vec::new(),
            rests: Vec::new(),
            repeats: Vec::new(),
            now: Duration::ZERO,
            has_trouble: false,
            interrupt: Interrupt::default(),
        }
    }

    /// Raft completes 10,000 operations per second, and all others 30,000.
    pub(super) fn steady() -> Self {
        Self::new(|_, job| if job.point.system.name() == "raft" { 10_000.0 } else { 30_000.0 })
    }

    pub(super) fn with(mut self, measurement: usize, event: Event) -> Self {
        self.events.entry(measurement).or_default().push(event);
        self
    }

    pub(super) fn run(self, plan: &Plan) -> Ran {
        self.run_in(plan, TempDir::new().unwrap(), None)
    }

    pub(super) fn resume(self, plan: &Plan, earlier: Ran) -> Ran {
        let resumed = Resumed::open(&earlier.stored.dir).unwrap();
        self.run_in(plan, earlier.out, Some(resumed))
    }

    fn run_in(mut self, plan: &Plan, out: TempDir, resumed: Option<Resumed>) -> Ran {
        let interrupt = self.interrupt.clone();
        let setting = Setting {
            program: Path::new("unused"),
            hosts: &[],
            network: None,
            remarks: &[],
            out: out.path(),
            is_live: false,
            follows: false,
            interrupt: &interrupt,
        };
        let mut manifest = Manifest { format: FORMAT, plan: plan.name.clone(), ..Manifest::default() };
        manifest.design.rounds = plan.rounds;
        let mut results = match resumed {
            Some(resumed) => Results::resume(plan, resumed, setting).unwrap(),
            None => Results::begin(plan, None, manifest, &Default::default(), setting).unwrap(),
        };
        results.progress.set_draw_target(indicatif::ProgressDrawTarget::hidden());
        self.now = results.elapsed();
        let mut runner = Runner::new(plan, &mut self, &mut results, &interrupt);
        let (outcome, precision) = (runner.run_all(), runner.precision);
        let work = WorkDir::create(out.path()).unwrap();
        let outcome = finish(results, outcome, precision, work, Health::default(), setting);
        let stored = Run::read_all(out.path()).unwrap().remove(0);
        Ran { script: self, outcome, stored, out }
    }

    fn measure(&mut self, plan: &Plan, job: &Job) -> anyhow::Result<Measured> {
        ensure!(!self.interrupt.is_requested(), "no cluster starts after an interrupt");
        let mut measured = Measured { cell: self.row(plan, job), ..Measured::default() };
        let cell = &mut measured.cell;
        let events = self.events.remove(&self.measured.len()).unwrap_or_default();
        self.measured.push(job.step());
        self.now += job.point.measure(plan.measure);
        for event in events {
            match event {
                Event::Interrupt => {
                    self.interrupt.request();
                    (cell.throughput_per_s, cell.validity) = (Some(1.0), Validity::Invalid);
                }
                Event::Failure => bail!("replica 1 has ended"),
                Event::Trouble => {
                    self.has_trouble = true;
                    cell.throughput_per_s = Some(1.0);
                }
                Event::Violation => cell.verdict = Verdict::Violated,
                Event::WrongLeader => {
                    measured.wrong_leader = Some(WrongLeader { group: 0, node: 1, planned: 0 });
                    cell.throughput_per_s = Some(1.0);
                }
                Event::LostLeader => measured.seen.has_lost_leader = true,
                Event::Alarm => measured.seen.alarm = Some("the database is full".to_owned()),
                Event::LeftKeys => measured.has_left_keys = true,
            }
        }
        let misses = job.point.slo.check(cell, &Recorder::new(Window::NONE, 1));
        Ok(Measured { misses, ended: self.now, ..measured })
    }

    fn row(&self, plan: &Plan, job: &Job) -> Cell {
        let trial = Trial {
            plan,
            slot: job.slot,
            repeats: 0,
            point: &job.point,
            program: Path::new("unused"),
            dir: PathBuf::new(),
            hosts: &[],
            model: None,
            handicap: None,
            interrupt: &self.interrupt,
        };
        let capacity_per_s = (self.capacity_per_s)(plan, job);
        let mut saturating = None;
        let (per_s, latency_s) = match job.point.load {
            Load::Offered(Offered::Open { rate_per_s, .. }) if rate_per_s <= capacity_per_s => {
                (rate_per_s, UNQUEUED_S)
            }
            Load::Offered(Offered::Open { .. }) => (capacity_per_s, 1.0),
            Load::Offered(Offered::Closed { outstanding }) => {
                saturating = trial.saturates().then_some(outstanding);
                let per_s = capacity_per_s.min(f64::from(outstanding) / UNQUEUED_S);
                (per_s, f64::from(outstanding) / per_s)
            }
            load => panic!("the runner has not chosen a load for {load}"),
        };
        let latency_ns = Some((latency_s * 1e9) as u64);
        Cell {
            outstanding: saturating,
            offered_per_s: job.point.load.rate_per_s(),
            throughput_per_s: Some(per_s),
            response_ns: Quantiles { p50: latency_ns, p99: latency_ns, count: 1_000, ..Quantiles::default() },
            verdict: Verdict::Linearizable,
            validity: Validity::Valid,
            ..trial.row()
        }
    }
}

impl Measurer for Script {
    fn obstacle(&self, point: &Point) -> Option<String> {
        let missing = self.missing.filter(|name| *name == point.system.name())?;
        Some(format!("{missing} is not installed"))
    }

    fn continuous(&mut self, plan: &Plan, job: &Job, _: &mut Results<'_>) -> anyhow::Result<Measured> {
        self.measure(plan, job)
    }

    fn interleaved(
        &mut self,
        plan: &Plan,
        jobs: &[&Job],
        _: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<Vec<Option<Row>>> {
        self.interleaved.push(jobs.iter().map(|job| job.step()).collect());
        let (cycle, mut rows) = (results.last_cycle() + 1, Vec::new());
        for job in jobs {
            let mut measured = self.measure(plan, job)?;
            // The window is one turn.
            let operations = measured.cell.throughput_per_s.unwrap() as u64;
            let turns = vec![Turn { cycle, operations, length_ns: 1_000_000_000, ..Turn::default() }];
            measured.cell.set_turns(turns);
            rows.push(results.add(job, measured)?);
        }
        Ok(rows)
    }

    fn set_repeats(&mut self, repeats: u32) {
        self.repeats.push(repeats);
    }

    fn wait_for_rest(&mut self) {
        self.rests.push(self.measured.len());
    }

    fn reconnect(&mut self) -> anyhow::Result<()> {
        self.has_trouble = false;
        Ok(())
    }

    fn take_trouble(&mut self) -> Option<String> {
        std::mem::take(&mut self.has_trouble).then(|| "the connection has stalled".to_owned())
    }
}

impl Ran {
    #[track_caller]
    pub(super) fn summary(&self) -> &Summary {
        self.outcome.as_ref().unwrap()
    }

    pub(super) fn cells(&self) -> &[Cell] {
        &self.stored.cells
    }

    /// The name and the throughput of each stored row.
    pub(super) fn rows(&self) -> Vec<(String, Option<f64>)> {
        let name = |cell: &Cell| format!("{} {} {}", cell.round, cell.system, cell.cell);
        self.cells().iter().map(|cell| (name(cell), cell.throughput_per_s)).collect()
    }

    /// The number of rounds, in which rows and manifest must agree.
    #[track_caller]
    pub(super) fn rounds(&self) -> u32 {
        let rounds = self.stored.manifest.design.rounds;
        assert_eq!(self.cells().iter().map(|cell| cell.round).max(), Some(rounds));
        rounds
    }

    #[track_caller]
    pub(super) fn assert_remark(&self, words: &str) {
        let remarks = &self.stored.manifest.remarks;
        assert!(remarks.iter().any(|remark| remark.contains(words)), "{remarks:?}");
    }
}
