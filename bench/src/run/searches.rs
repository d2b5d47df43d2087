//! The measurements of searches: for capacities, and for the closed loop that saturates a system in
//! continuous windows.
//!
//! The searches for capacities of a round advance together, each by one rate at a time, so that all meet the same machine.

use std::time::Duration;

use anyhow::Context;
use qlab_report::{Cell, Reason, Verdict};

use super::job::Job;
use super::rounds::Runner;
use super::search::Search;
use crate::measure::saturation::Saturation;
use crate::plan::{Factor, Plan, Point, Schedule};

/// The longest window of a step of `saturate`.
const SATURATION_STEP_MAX: Duration = Duration::from_secs(1);

impl Runner<'_, '_> {
    /// Finds the capacities of a round, and how each system behaves when it is overloaded.
    pub(super) fn search_capacities(&mut self, jobs: Vec<Job>) -> anyhow::Result<()> {
        let begin = |job: Job| {
            let last = self.searches.get(&job.slot.point);
            let search = last.map_or_else(|| self.first_search(&job.point), Search::next_round);
            (job, search)
        };
        let mut searches = Vec::from_iter(jobs.into_iter().map(begin));
        self.search(&mut searches)?;
        for (job, search) in searches {
            if search.has_spared_higher_rates() {
                self.results.remark(format!(
                    "{} {}: the low rates were answered, but too late. No higher rate was tried, because the cluster has other clients. \
                     A system that batches can be quicker at a higher rate: measure one with qlab run --load open:RATE",
                    job.point.system, job.point.cell
                ));
            }
            self.overload(&job, &search)?;
            self.searches.insert(job.slot.point, search);
            self.results.progress.inc(1);
        }
        Ok(())
    }

    /// It begins near the lowest throughput that the system has had under the load `saturate`, if the plan has that load.
    fn first_search(&self, point: &Point) -> Search {
        let search = Search::new(self.plan.max_rate_per_s, point.running.is_some());
        let is_saturated = |row: &&Cell| {
            row.round == 1 && row.system == point.system.to_string() && row.outstanding.is_some()
        };
        let saturated =
            self.results.cells().iter().filter(is_saturated).filter_map(|row| row.throughput_per_s);
        match saturated.reduce(f64::min) {
            Some(lowest_per_s) => search.below_saturation(lowest_per_s),
            None => search,
        }
    }

    /// Checks the bounds of the capacities.
    pub(super) fn conclude_searches(&mut self) {
        let found = qlab_report::analysis::capacity::capacities(self.results.cells());
        let mut misses = Vec::new();
        for Point { cell, system, slo, .. } in &self.plan.points {
            let own = found.iter().find(|it| it.cell == *cell && it.system == system.to_string());
            misses.extend(slo.misses_of_search(own).iter().map(|miss| format!("{cell} {system}: {miss}")));
        }
        self.results.carried.misses.extend(misses);
    }

    fn overload(&mut self, Job { slot, point }: &Job, search: &Search) -> anyhow::Result<()> {
        // A cluster that already runs may have other clients, so it is overloaded only once.
        let is_wanted = point.doubled.is_none()
            && point.running.as_ref().is_none_or(|running| running.allows_overload && slot.round == 1);
        let Some(capacity_per_s) = search.passed_per_s().filter(|_| is_wanted) else { return Ok(()) };
        let overloaded = point.overloaded(capacity_per_s);
        let is_too_high = overloaded
            .load
            .rate_per_s()
            .zip(self.plan.max_rate_per_s)
            .is_some_and(|(per_s, max)| Factor::TWICE.get() * per_s > max);
        let reason = match (is_too_high, search.has_lost_leader()) {
            (true, _) => "it would exceed --max-rate",
            (_, true) => "the search has already cost the cluster its leader",
            _ => return self.measure_all(self.plan, &[Job { slot: *slot, point: overloaded }]).map(drop),
        };
        self.results.remark(format!("{}: no overload is measured, because {reason}", point.system));
        Ok(())
    }

    /// Searches capacities, and confirms them in continuous windows if the plan says so.
    fn search(&mut self, searches: &mut [(Job, Search)]) -> anyhow::Result<()> {
        self.measure_rates(self.plan, searches)?;
        let Some(window) = self.plan.confirm else { return Ok(()) };
        let plan = Plan { measure: window, turns: None, ..self.plan.clone() };
        for (job, search) in searches {
            let Some(confirmation) = search.confirmation() else { continue };
            let mut confirming =
                [(Job { slot: job.slot, point: job.point.confirming(window) }, confirmation)];
            self.measurer.wait_for_rest();
            self.measure_rates(&plan, &mut confirming)?;
            search.adopt(&confirming[0].1);
        }
        Ok(())
    }

    /// Measures the rates that searches ask for.
    fn measure_rates(&mut self, plan: &Plan, searches: &mut [(Job, Search)]) -> anyhow::Result<()> {
        loop {
            let (jobs, open): (Vec<Job>, Vec<&mut Search>) = searches
                .iter_mut()
                .filter_map(|(job, search)| {
                    let (rate_per_s, again) = search.next()?;
                    Some((Job { slot: job.slot, point: job.point.at_rate(rate_per_s, again) }, search))
                })
                .unzip();
            if jobs.is_empty() || self.interrupt.is_requested() {
                return Ok(());
            }
            for ((row, search), job) in self.measure_all(plan, &jobs)?.into_iter().zip(open).zip(&jobs) {
                let objective = job.point.objective.context("the point has no SLO")?;
                match row {
                    Some((cell, seen)) if seen.has_lost_leader || seen.has_lost_replica => {
                        search.note_lost_leader(&cell, objective)
                    }
                    Some((cell, _)) => search.note(&cell, objective),
                    None => search.note_missing_row(),
                }
            }
        }
    }

    /// The job with the closed loop that saturates its system. Each step has a cluster of its own, and no faults. `None` if a step has gone
    /// so wrong that it has become the job's row.
    pub(super) fn saturate(&mut self, job: &Job) -> anyhow::Result<Option<Job>> {
        let plan = Plan {
            measure: job.point.measure_length.unwrap_or(self.plan.measure).min(SATURATION_STEP_MAX),
            warmup: job.point.warmup_length.unwrap_or(self.plan.warmup).min(SATURATION_STEP_MAX / 2),
            ..self.plan.clone()
        };
        let mut search = Saturation::new(job.point.outstanding_range());
        while let Some(outstanding) = search.next() {
            let step = Job {
                slot: job.slot,
                point: Point {
                    faults: Schedule::default(),
                    is_profiled: false,
                    warmup_length: None,
                    measure_length: None,
                    ..job.point.with_outstanding(outstanding)
                },
            };
            let measured = self.measurer.continuous(&plan, &step, self.results)?;
            let cell = &measured.cell;
            if cell.verdict == Verdict::Violated || measured.has_harmed_cluster() || measured.has_left_keys {
                self.results.note_saturation(job, &search);
                return self.results.add(&step, measured).map(|_| None);
            }
            let is_bounded = cell.failed() == 0
                && cell.response_ns.p50.map(Duration::from_nanos) <= Some(step.point.saturated_latency_max())
                && !cell.reasons.contains(&Reason::FallsBehind);
            search.note(cell.throughput_per_s.filter(|_| is_bounded));
        }
        self.results.note_saturation(job, &search);
        Ok(Some(Job { slot: job.slot, point: job.point.with_outstanding(search.outstanding()) }))
    }
}
