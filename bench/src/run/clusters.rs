//! Measures jobs on clusters: of real processes, or in the virtual time of a model.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use qlab_loadgen::recorder::Recorder;
use qlab_loadgen::window::Window;
use qlab_report::Verdict;
use qlab_report::format::numbers::nanoseconds;

use super::cycles::Dealer;
use super::job::{Job, Measured, Row};
use super::measurer::Measurer;
use super::rest::Rest;
use super::results::Results;
use super::{Setting, preview, simulated};
use crate::cluster::borrowed;
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;
use crate::common::sentinel::Sentinel;
use crate::hosts::Agent;
use crate::measure::live::Live;
use crate::measure::{self, Measurement, load};
use crate::model::Model;
use crate::plan::{Plan, Point, Subject};
use crate::trial::Trial;

/// Longest time for which a pause ignores an interrupt.
const INTERRUPT_CHECK: Duration = Duration::from_millis(50);

/// How often a window is measured again because this program stood still.
const SUSPENDED_REPEATS: u32 = 2;

/// Starts a new cluster for each job.
pub(super) struct Clusters<'a> {
    program: &'a Path,
    pub(super) hosts: &'a [Arc<Agent>],
    model: Option<&'a Model>,
    /// The folder of the replicas on this host.
    pub(super) work: &'a Path,
    interrupt: &'a Interrupt,
    /// Whether each second of a measurement is shown.
    pub(super) is_live: bool,
    /// The time that the run has taken before it was resumed, and the time since.
    earlier: Duration,
    since: Stopwatch,
    rest: Rest,
    /// See [`Trial::repeats`].
    repeats: u32,
    pub(super) dealer: Dealer,
}

impl<'a> Clusters<'a> {
    /// Time and cycles go on from those of `results`.
    pub(super) fn new(
        plan: &Plan,
        setting: Setting<'a>,
        model: Option<&'a Model>,
        work: &'a Path,
        results: &Results<'_>,
    ) -> Self {
        let Setting { program, hosts, interrupt, is_live, .. } = setting;
        Self {
            program,
            hosts,
            model,
            work,
            interrupt,
            is_live,
            earlier: results.elapsed(),
            since: Stopwatch::start(),
            rest: if model.is_some() { Rest::default() } else { Rest::at_start() },
            repeats: 0,
            dealer: Dealer::new(plan.seed).after(results.last_cycle()),
        }
    }

    /// The time that the run has taken.
    pub(super) fn elapsed(&self) -> Duration {
        self.earlier + self.since.elapsed()
    }

    pub(super) fn trial<'b>(&self, plan: &'b Plan, Job { slot, point }: &'b Job) -> Trial<'b>
    where
        'a: 'b,
    {
        let rate =
            point.objective.and(point.load.rate_per_s()).map(|per_s| format!("-{per_s}")).unwrap_or_default();
        let dir = self.work.join(format!("{}-{}{rate}", slot.round, slot.point));
        let Self { program, hosts, model, interrupt, repeats, .. } = *self;
        Trial { plan, slot: *slot, repeats, point, program, dir, hosts, model, handicap: None, interrupt }
    }

    /// Makes the row of a measurement, and notes what it has written.
    pub(super) fn conclude(
        &mut self,
        trial: &Trial<'_>,
        measurement: Measurement,
        started: Duration,
    ) -> Measured {
        borrowed::note_writes(trial.point, measurement.outcome.next_value_id);
        let measured = Measured::of(trial, measurement, started, self.elapsed());
        if self.model.is_none() {
            self.rest.note(&measured.cell, self.since.elapsed());
        }
        measured
    }
}

impl Measurer for Clusters<'_> {
    fn obstacle(&self, point: &Point) -> Option<String> {
        preview::left_out(point, (!self.hosts.is_empty()).then_some(self.hosts))
    }

    fn continuous(&mut self, plan: &Plan, job: &Job, results: &mut Results<'_>) -> anyhow::Result<Measured> {
        let (point, step, trial) = (&job.point, job.step(), self.trial(plan, job));
        if let Subject::Gossip(setup) = &point.subject
            && point.subject.is_simulated()
        {
            let mut cell = simulated::measure(&trial, setup).context(step)?;
            let misses = point.slo.check(&mut cell, &Recorder::new(Window::NONE, 1));
            return Ok(Measured { cell, misses, ended: self.elapsed(), ..Measured::default() });
        }
        let spec = load::spec(&trial);
        if let Some(warning) = load::warning(point, &spec) {
            results.remark(warning);
        }
        // A cluster that already runs gets no load twice, and virtual time knows no suspension.
        let mut repeats = if point.running.is_none() { SUSPENDED_REPEATS } else { 0 };
        loop {
            let (started, sentinel) =
                (self.elapsed(), self.model.is_none().then(Sentinel::start).transpose()?);
            let live = Live::new(&results.progress, &step, self.is_live, point.generators);
            let measured = measure::measure(&trial, &spec, live).with_context(|| step.clone());
            let is_violated = measured.as_ref().is_ok_and(|it| it.judgement.verdict == Verdict::Violated);
            if let Some(time) = sentinel.and_then(|mut sentinel| sentinel.standstill()) {
                let suspended =
                    format!("{step}: qlab stood still for {}", nanoseconds(time.as_nanos() as f64));
                if repeats > 0 && !is_violated && !self.interrupt.is_requested() {
                    results.remark(format!("{suspended}, so the measurement is repeated"));
                    repeats -= 1;
                    continue;
                }
                results.remark(format!("{suspended}, which the row may show as an outage"));
            }
            return Ok(self.conclude(&trial, measured?, started));
        }
    }

    fn interleaved(
        &mut self,
        plan: &Plan,
        jobs: &[&Job],
        length: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<Vec<Option<Row>>> {
        self.measure_in_turns(plan, jobs, length, results)
    }

    fn set_repeats(&mut self, repeats: u32) {
        self.repeats = repeats;
    }

    fn wait_for_rest(&mut self) {
        while !self.interrupt.is_requested() && !self.rest.is_over(self.since.elapsed()) {
            wait(INTERRUPT_CHECK);
        }
    }

    fn reconnect(&mut self) -> anyhow::Result<()> {
        for agent in self.hosts {
            agent.reconnect(self.interrupt)?;
            agent.take_trouble();
        }
        Ok(())
    }

    fn take_trouble(&mut self) -> Option<String> {
        self.hosts.iter().find_map(|agent| agent.take_trouble())
    }
}
