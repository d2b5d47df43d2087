//! How many rounds a run has, and the order of the measurements in each.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use qlab_report::Cell;
use qlab_report::View;
use qlab_report::format::place::Step;
use qlab_report::tables::ratio_list;
use serde::Serialize;

use super::job::{Job, Row};
use super::measurer::Measurer;
use super::results::Results;
use super::search::Search;
use crate::common::interrupt::Interrupt;
use crate::plan::{Load, Plan, Point, Slot, has_ratios};

/// Decides what is measured next, from the plan and the rows so far.
pub(super) struct Runner<'a, 'p> {
    pub(super) plan: &'p Plan,
    pub(super) measurer: &'a mut dyn Measurer,
    pub(super) results: &'a mut Results<'p>,
    pub(super) interrupt: &'a Interrupt,
    /// The last search for a capacity, by the point's place in the plan.
    pub(super) searches: BTreeMap<usize, Search>,
    /// `None` unless the plan wants one, and a round has ended.
    pub(super) precision: Option<Precision>,
}

/// What has come of a wanted precision.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Precision {
    /// The largest distance of an interval's end from its ratio that was wanted, as a share.
    wanted: f64,
    /// The largest one that the run has; `None` if it has too few rounds.
    reached: Option<f64>,
    /// False if the time was over before.
    is_met: bool,
}

impl<'a, 'p> Runner<'a, 'p> {
    pub(super) const fn new(
        plan: &'p Plan,
        measurer: &'a mut dyn Measurer,
        results: &'a mut Results<'p>,
        interrupt: &'a Interrupt,
    ) -> Self {
        Self { plan, measurer, results, interrupt, searches: BTreeMap::new(), precision: None }
    }

    pub(super) fn run_all(&mut self) -> anyhow::Result<()> {
        let plan = self.plan;
        self.results.checkpoint()?;
        for (round, slots) in (1..).zip(plan.round_orders()) {
            if round > plan.rounds {
                self.results.note_rounds(round);
                self.results.progress.inc_length(slots.len() as u64);
            }
            if plan.precision.is_some() {
                // The error of a search that all rounds share would be in no interval, and would not shrink.
                self.results.carried.saturating.clear();
            }
            let (began, earlier_rows) = (self.results.elapsed(), self.results.earlier_rows.len());
            let untested = self.results.carried.untested.len();
            self.run_round(slots)?;
            let has_measured = self.results.cells().iter().rev().any(|cell| cell.round == round)
                || self.results.carried.untested.len() > untested;
            // A part of this round may have been measured before the run was resumed.
            let took = if earlier_rows > 0 {
                self.results.elapsed() / round
            } else {
                self.results.elapsed() - began
            };
            let has_gone_on = self.results.earlier_rows.keys().any(|row| row.round > round);
            if self.interrupt.is_requested()
                || !has_measured && !has_gone_on
                || !has_gone_on && self.is_last(round, took)
            {
                break;
            }
        }
        self.conclude_searches();
        Ok(())
    }

    /// Whether the run ends with a round that `took` so long. It says why, unless the plan has simply been carried out.
    fn is_last(&mut self, round: u32, took: Duration) -> bool {
        let (Plan { rounds, precision, max_time, .. }, cells) = (self.plan, self.results.cells());
        self.precision = precision.map(|wanted| Precision {
            wanted,
            reached: ratio_list::reach(&View::of(cells)),
            is_met: ratio_list::is_precise(&View::of(cells), wanted),
        });
        let is_done = round >= *rounds && self.precision.is_none_or(|precision| precision.is_met);
        if !is_done && max_time.is_none_or(|most| self.results.elapsed() + took <= most) {
            return false;
        }
        self.results.note_rounds(round);
        let percent = |share: f64| format!("{:.1} %", 100.0 * share);
        let (all, each) =
            if has_ratios(&self.plan.points) { ("ratios", "ratio") } else { ("capacities", "capacity") };
        let within = |reached: Option<f64>| {
            reached.map_or(format!("the {all} have no intervals yet"), |it| {
                format!("every {each} is known within {}", percent(it))
            })
        };
        match self.precision {
            Some(Precision { reached, is_met: true, .. }) => self
                .results
                .remark(format!("the precision is reached after round {round}: {}", within(reached))),
            Some(Precision { wanted, reached, .. }) => self.results.remark(format!(
                "--max-time is over after round {round}, before a precision of {} was certain: {}",
                percent(wanted),
                within(reached)
            )),
            None if !is_done => {
                self.results.remark(format!("--max-time is over after round {round} of {rounds}"))
            }
            None => {}
        }
        true
    }

    fn run_round(&mut self, slots: Vec<Slot>) -> anyhow::Result<()> {
        let (mut fixed, mut searched, mut relative) = (Vec::new(), Vec::new(), Vec::new());
        for slot in slots {
            let point = &self.plan.points[slot.point];
            let saturated = self
                .results
                .carried
                .saturating
                .get(&slot.point)
                .map(|outstanding| point.with_outstanding(*outstanding));
            let job = Job { slot, point: saturated.unwrap_or_else(|| point.clone()) };
            match self.measurer.obstacle(point) {
                Some(reason) => self.leave_out(&job, reason),
                None if point.objective.is_some() => searched.push(job),
                None if point.percent_of.is_some() => relative.push(job),
                None => fixed.push(job),
            }
        }
        self.measure_all(self.plan, &fixed)?;
        self.search_capacities(searched)?;
        if self.interrupt.is_requested() {
            return Ok(());
        }
        let relative = Vec::from_iter(relative.into_iter().filter_map(|job| self.with_rate(job)));
        self.measure_all(self.plan, &relative).map(drop)
    }

    fn leave_out(&mut self, job: &Job, remark: String) {
        let miss = format!("{}: it was not measured", job.step());
        // A run that was resumed comes here again.
        if !job.point.slo.is_empty() && !self.results.carried.misses.contains(&miss) {
            self.results.carried.misses.push(miss);
        }
        self.results.remark(remark);
        self.results.progress.inc(1);
    }

    /// Gives a job its share of the lowest throughput, or of its system's, in another cell of the same round.
    fn with_rate(&mut self, job: Job) -> Option<Job> {
        let is_reference = |row: &&Cell| {
            row.round == job.slot.round
                && job.point.percent_of.as_ref() == Some(&row.cell)
                && (!job.point.percent_of_own || row.system == job.point.system.to_string())
        };
        let throughputs =
            self.results.cells().iter().filter(is_reference).filter_map(|row| row.throughput_per_s);
        let Some(lowest_per_s) = throughputs.min_by(f64::total_cmp) else {
            self.leave_out(
                &job,
                format!("{}: left out, because the cell of percent_of has no throughput", job.step()),
            );
            return None;
        };
        Some(Job {
            slot: job.slot,
            point: Point { load: job.point.load.relative_to(lowest_per_s), ..job.point },
        })
    }

    /// The row of each job that gets one. Open loops take their turns before closed ones, whose heavy writes would reach into their tails.
    pub(super) fn measure_all(&mut self, plan: &Plan, jobs: &[Job]) -> anyhow::Result<Vec<Option<Row>>> {
        let mut rows: Vec<_> = jobs.iter().map(|job| self.results.replay(job)).collect();
        let kind = |Job { point, .. }: &Job| {
            Some((point.load.is_closed(), plan.turn_of(point)?, point.measure(plan.measure)))
        };
        for (is_closed, length, measure) in BTreeSet::from_iter(jobs.iter().filter_map(kind)) {
            let takes_part = |(job, row): &(&Job, &mut Option<Row>)| {
                row.is_none() && kind(job) == Some((is_closed, length, measure))
            };
            let (jobs, rows): (Vec<_>, Vec<_>) = jobs.iter().zip(&mut rows).filter(takes_part).unzip();
            if !jobs.is_empty() && !self.interrupt.is_requested() {
                let measured =
                    self.persist(|runner| runner.measurer.interleaved(plan, &jobs, length, runner.results))?;
                for (row, measured) in rows.into_iter().zip(measured) {
                    *row = measured;
                }
            }
        }
        for (job, row) in jobs.iter().zip(&mut rows).filter(|(job, _)| plan.turn_of(&job.point).is_none()) {
            if row.is_none() && !self.interrupt.is_requested() {
                *row = self.persist(|runner| runner.measure_continuous(plan, job))?;
            }
        }
        Ok(rows)
    }

    fn measure_continuous(&mut self, plan: &Plan, job: &Job) -> anyhow::Result<Option<Row>> {
        let point = &job.point;
        self.results.announce(&format!("round {}", job.step()));
        if point.load == Load::Saturate && point.has_load() {
            return self.saturate(job)?.map_or(Ok(None), |job| self.measure_continuous(plan, &job));
        }
        let may_be_tried_again = point.objective.is_some()
            && job.slot.round == 1
            && point.place.steps.last() != Some(&Step::Again);
        if point.load.rate_per_s().is_some() && !point.subject.is_simulated() && !may_be_tried_again {
            self.measurer.wait_for_rest();
        }
        let measured = self.measurer.continuous(plan, job, self.results)?;
        self.results.add(job, measured)
    }
}
