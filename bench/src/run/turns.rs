//! Measures several clusters in turns. Each has a thread that makes its [measurement](crate::measure), and waits for calls in the middle of it.
//!
//! Clusters start side by side, warm up one after another, take their turns, and are then judged side by side. If they do not all fit, they do so
//! in [sittings](super::resources::sittings), and the first cluster stays for all of them. A cluster with several groups starts alone, because
//! its many handshakes beside others would outlast the timeouts of its leaders.

use std::collections::BTreeMap;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{Scope, ScopedJoinHandle};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use indicatif::ProgressBar;
use qlab_report::Verdict;
use qlab_report::format::numbers::{count, nanoseconds};
use qlab_report::format::turn::{Noise, Turn};

use super::clusters::Clusters;
use super::cycles::Table;
use super::job::{Job, Row};
use super::measurer::Measurer;
use super::resources;
use super::results::Results;
use crate::agent::{Order, Report};
use crate::common::clock::wait;
use crate::common::console;
use crate::common::witness::Witness;
use crate::hosts::Dialogue;
use crate::measure::turns::{Call, Closing, Line, Reply};
use crate::measure::{self, Measurement, load};
use crate::plan::Plan;
use crate::trial::Trial;

/// The pause before the warm-up, which shows what each cluster does when it is idle. A second one after it shows late work.
pub(super) const IDLE_TIME: Duration = Duration::from_millis(100);

/// A cluster that is alive.
pub(super) struct Seat<'scope> {
    /// The place of its job.
    place: usize,
    step: String,
    calls: Sender<Call>,
    pub(super) replies: Receiver<Reply>,
    has_started: bool,
    /// That of its turns; `None` until it is warm.
    length: Option<Duration>,
    pub(super) thread: ScopedJoinHandle<'scope, anyhow::Result<Measurement>>,
}

impl<'scope> Seat<'scope> {
    pub(super) fn start(
        scope: &'scope Scope<'scope, '_>,
        place: usize,
        trial: Trial<'scope>,
        step: String,
        length: Duration,
    ) -> Self {
        let ((calls, its_calls), (its_replies, replies)) = (mpsc::channel(), mpsc::channel());
        let line = Line { length, calls: its_calls, replies: its_replies };
        let thread = scope.spawn(move || measure::in_turns(&trial, &load::spec(&trial), line));
        Self { place, step, calls, replies, has_started: false, length: None, thread }
    }

    /// Waits until it is ready for its warm-up. Returns false if its load has ended.
    fn await_start(&mut self) -> bool {
        self.has_started = self.has_started || self.replies.recv().is_ok();
        self.has_started
    }

    /// `None` if its load has ended.
    pub(super) fn call(&self, call: Call) -> Option<Reply> {
        self.calls.send(call).ok()?;
        self.replies.recv().ok()
    }
}

/// The replies of these clusters to a call; `None` for one whose load has ended. Other hosts queue the turns themselves, so
/// they get all calls at once. Otherwise a cluster is called when its reply is asked for.
fn call_all(seats: Vec<&Seat<'_>>, call: Call, are_queued: bool) -> impl Iterator<Item = Option<Reply>> {
    if are_queued {
        seats.iter().for_each(|seat| _ = seat.calls.send(call));
    }
    seats.into_iter().map(move |seat| if are_queued { seat.replies.recv().ok() } else { seat.call(call) })
}

impl Clusters<'_> {
    /// See [`Measurer::interleaved`].
    pub(super) fn measure_in_turns(
        &mut self,
        plan: &Plan,
        jobs: &[&Job],
        length: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<Vec<Option<Row>>> {
        let points = Vec::from_iter(jobs.iter().map(|job| &job.point));
        let rank =
            |place: &usize| (points[*place].system != points[*place].system.floor(), points[*place].groups);
        let floor = (0..points.len()).min_by_key(rank).unwrap_or(0);
        let sittings = resources::sittings(plan, &points, floor, &resources::of(self.hosts, self.work));
        if sittings.len() > 1 {
            let (count, shared) = (sittings.len(), points[floor]);
            results.remark(format!(
                "the clusters take turns in {count} blocks, which share {} {}: not all fit at once",
                shared.system, shared.cell
            ));
        }
        let (mut rows, started) = (vec![None; jobs.len()], self.elapsed());
        std::thread::scope(|scope| {
            let (mut seats, mut is_whole) = (Vec::new(), Ok(true));
            for (number, sitting) in sittings.iter().enumerate() {
                for &place in (number == 0).then_some(&floor).into_iter().chain(sitting) {
                    let has_groups = |place: usize| points[place].groups > 1;
                    if has_groups(place) || seats.last().is_some_and(|it: &Seat<'_>| has_groups(it.place)) {
                        // `deal` finds a load that has ended.
                        seats.iter_mut().for_each(|seat| _ = seat.await_start());
                    }
                    let trial = self.trial(plan, jobs[place]);
                    if let Some(warning) = load::warning(trial.point, &load::spec(&trial)) {
                        results.remark(warning);
                    }
                    seats.push(Seat::start(scope, place, trial, jobs[place].step(), length));
                }
                is_whole = self.deal(plan, &mut seats, jobs, length, results);
                if number + 1 < sittings.len() {
                    is_whole =
                        self.end(plan, seats.split_off(1), jobs, &mut rows, started, results).and(is_whole);
                }
                if !matches!(is_whole, Ok(true)) {
                    break;
                }
            }
            self.end(plan, seats, jobs, &mut rows, started, results)?;
            ensure!(
                is_whole?,
                "the turns have ended early, because a history has filled the memory: choose a shorter window, and more rounds"
            );
            Ok(rows)
        })
    }

    /// Ends clusters, and records the rows of all that do not fail.
    fn end(
        &mut self,
        plan: &Plan,
        seats: Vec<Seat<'_>>,
        jobs: &[&Job],
        rows: &mut [Option<Row>],
        started: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<()> {
        // This drops their lines.
        let threads = BTreeMap::from_iter(seats.into_iter().map(|seat| (seat.place, seat.thread)));
        let mut ended = Ok(());
        for (place, thread) in threads {
            let measured = thread.join().unwrap_or_else(|_| Err(anyhow!("the measurement panicked")));
            let row = measured
                .with_context(|| jobs[place].step())
                .and_then(|it| self.record_turns(plan, jobs[place], it, started, results));
            ended = ended.and(row.map(|row| rows[place] = row));
        }
        ended
    }

    /// Returns false if a load has ended early.
    fn deal(
        &mut self,
        plan: &Plan,
        seats: &mut [Seat<'_>],
        jobs: &[&Job],
        planned: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<bool> {
        results.announce(&format!(
            "round {}: {} clusters in turns, {}",
            jobs[0].slot.round,
            seats.len(),
            jobs[0].point.place.cell
        ));
        if !seats.iter_mut().all(Seat::await_start) {
            return Ok(false);
        }
        if !jobs[0].point.load.is_closed() {
            self.wait_for_rest();
        }
        // The laboratory's own replicas stand still instead.
        let any_idles = jobs.iter().any(|job| !job.point.system.capabilities().instructions);
        let idle_time = if any_idles { IDLE_TIME } else { Duration::ZERO };
        wait(idle_time);
        let (mut longer, mut lengths) =
            (Vec::new(), Vec::from_iter(seats.iter().filter_map(|seat| seat.length)));
        let cold = &seats[lengths.len()..];
        let mut replies = call_all(Vec::from_iter(cold), Call::WarmUp, !self.hosts.is_empty());
        for seat in cold {
            results.progress.set_message(format!("warm-up of round {}", seat.step));
            let Some(Some(Reply::Warm(length))) = replies.next() else { return Ok(false) };
            lengths.push(length);
            longer.extend((length > planned).then_some(jobs[seat.place].point.system));
        }
        drop(replies);
        seats.iter_mut().zip(&lengths).for_each(|(seat, length)| seat.length = Some(*length));
        wait(idle_time);
        for system in longer {
            results.remark(format!(
                "turns of {planned:?} are too short for the latency of {system}, so it gets longer ones"
            ));
        }
        let is_used_here = self.hosts.is_empty() || plan.loads_from_here();
        let witness = is_used_here.then(|| Witness::begin(self.work)).transpose()?;
        let hosts = self.hosts.iter().map(|agent| agent.dialogue()).collect();
        let mut table = Seated { seats, witness, hosts, progress: &results.progress, is_live: self.is_live };
        if !self.dealer.deal(&mut table, &lengths, jobs[0].point.measure(plan.measure))? {
            return Ok(false);
        }
        Ok(seats.iter().all(|seat| seat.call(Call::Sustain).is_some()))
    }

    pub(super) fn record_turns(
        &mut self,
        plan: &Plan,
        job: &Job,
        measurement: Measurement,
        started: Duration,
        results: &mut Results<'_>,
    ) -> anyhow::Result<Option<Row>> {
        let has_turns = measurement.window.counted_turns().next().is_some();
        if !has_turns && measurement.judgement.verdict != Verdict::Violated {
            // `qlab ab` asks for the result of the search alone.
            if let Some(search) = measurement.window.turns.and_then(|turns| turns.saturation) {
                results.note_saturation(job, &search);
            }
            return Ok(None);
        }
        let measured = self.conclude(&self.trial(plan, job), measurement, started);
        results.add(job, measured)
    }
}

/// The clusters of a sitting.
struct Seated<'a> {
    seats: &'a [Seat<'a>],
    /// That of this host machine, if it takes part.
    witness: Option<Witness>,
    /// Those of the others.
    hosts: Vec<Dialogue>,
    progress: &'a ProgressBar,
    is_live: bool,
}

impl Table for Seated<'_> {
    fn cycle(&mut self, order: &[usize]) -> anyhow::Result<bool> {
        let seats = Vec::from_iter(order.iter().map(|place| &self.seats[*place]));
        for (seat, reply) in seats.iter().zip(call_all(seats.clone(), Call::Turn, !self.hosts.is_empty())) {
            let Some(Reply::Took(Turn { operations, length_ns, p50_ns, .. })) = reply else {
                return Ok(false);
            };
            let median = p50_ns.map(|ns| format!(", p50 {}", nanoseconds(ns as f64))).unwrap_or_default();
            let figures = format!("{}/s{median}", count(operations as f64 * 1e9 / length_ns as f64));
            if self.is_live {
                self.progress.suspend(|| console::note(format!("{}: {figures}", seat.step)));
            } else {
                self.progress.set_message(format!("{figures} in round {}", seat.step));
            }
        }
        Ok(true)
    }

    fn noise(&mut self) -> anyhow::Result<Option<Noise>> {
        let mut noise = self.witness.as_mut().map_or(Ok(None), Witness::noise)?;
        for report in Dialogue::ask_all(self.hosts.iter().map(|host| (host, Order::Witness)))? {
            if let Report::Witnessed(there) = report {
                noise = noise.or(there);
            }
        }
        Ok(noise)
    }

    /// A cluster that has ended says so at its next turn.
    fn close(&mut self, closing: Closing) -> anyhow::Result<()> {
        self.seats.iter().for_each(|seat| _ = seat.call(Call::Close(closing)));
        Ok(())
    }
}
