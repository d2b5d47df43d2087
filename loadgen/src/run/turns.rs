//! A load in turns. Between two of them the generator sends nothing, and its tape stands still.
//!
//! A turn begins and ends with nothing outstanding, so each operation belongs to one turn, however late it is answered.

use std::time::Duration;

use qlab_trace::Sample;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator;
use tokio::sync::mpsc::UnboundedReceiver;

use super::growth::{self, LOOKS};
use super::outcome::{Outcome, RunError};
use super::shell::{DRAIN_MARGIN, Shell};
use super::spec::Spec;
use super::stop::Stop;
use crate::arrivals::Load;
use crate::clock::{monotonic_ns, nanoseconds, thread_cpu_ns};
use crate::mix::Class;
use crate::recorder::Recorder;
use crate::target::Target;
use crate::window::Window;

/// Longest sleep between turns, while all connections are up.
const SLEEP_MAX: Duration = Duration::from_secs(1);
/// Checks for the end of a stall in the time of a margin.
const CHECKS: u32 = 8;

/// Where a generator receives its turns and reports their results.
pub struct Turns {
    /// The load ends when this closes.
    pub offers: UnboundedReceiver<Offer>,
    /// Takes the results of each turn.
    pub report: Box<dyn FnMut(Taken) + Send>,
}

/// The order for one turn.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Offer {
    /// When it begins, by the generator's clock; `None` for at once.
    pub at_ns: Option<u64>,
    /// Time in which measured operations begin. The window of a closed loop goes on until all of them have ended.
    pub length: Duration,
    /// Load of an open loop before its window. An answer that takes longer is a sign of a stall.
    pub margin: Duration,
    /// The longest time by which an open loop's window grows while the system stalls.
    pub overtime: Duration,
    /// A closed loop in place of the specified one.
    pub outstanding: Option<u32>,
    /// Whether it is left out of the trace and of the counters of the window.
    pub is_warmup: bool,
}

/// The results of one turn.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Taken {
    /// Its window, in one slice.
    pub recorder: Recorder,
    /// Operations answered, with those of the margin.
    pub answered: u64,
    /// Processor time of the generator for these.
    pub cpu_ns: u64,
    /// When its last operation ended.
    pub drained_ns: u64,
    /// Whether the queue of an open loop grew.
    pub has_grown: bool,
}

impl Taken {
    /// Those answered in the window.
    fn operations(&self) -> u64 {
        Class::iter().map(|class| self.recorder.class(class).completed).sum()
    }
}

impl<T: Target> Shell<T> {
    /// Takes turns until there are no more. Returns whether the load was stopped before.
    pub(super) async fn take_turns(
        &mut self,
        spec: &Spec,
        mut turns: Turns,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<bool, RunError> {
        let mut tape_ns = 0;
        let stopped = loop {
            let offer = match stop.unless_given(self.next_offer(&mut turns.offers)).await.transpose()? {
                Some(Some(offer)) => offer,
                Some(None) => break false,
                None => break true,
            };
            match self.take_turn(spec, offer, &mut tape_ns, stop).await? {
                Some(taken) => (turns.report)(taken),
                None => break true,
            }
        };
        self.driver.give_up(self.now_ns);
        let empty = Window { start_ns: self.now_ns, end_ns: self.now_ns };
        *self.driver.recorder() = Recorder::new(empty, 1);
        self.driver.trace().window = empty;
        Ok(stopped)
    }

    /// Keeps the connections alive meanwhile. Cancel safe.
    async fn next_offer(&mut self, offers: &mut UnboundedReceiver<Offer>) -> Result<Option<Offer>, RunError> {
        loop {
            let wake_ns =
                if self.driver.is_ready() { self.after(SLEEP_MAX) } else { self.driver.deadline_ns() };
            tokio::select! {
                biased;
                offer = offers.recv() => return Ok(offer),
                woken = self.wake_at(wake_ns) => woken?,
            }
        }
    }

    /// `tape_ns` is the time of all turns so far. `None` if the load was stopped.
    async fn take_turn(
        &mut self,
        spec: &Spec,
        offer: Offer,
        tape_ns: &mut u64,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<Option<Taken>, RunError> {
        let load = offer.outstanding.map_or(spec.load, |outstanding| Load::Closed { outstanding });
        let drain_max = spec.give_up + DRAIN_MARGIN;
        let (margin, longest_ns) = match load {
            Load::Closed { .. } => (Duration::ZERO, nanoseconds(offer.length + drain_max)),
            Load::Open { .. } => (offer.margin, nanoseconds(offer.length + offer.overtime)),
        };
        // Made before the clock is read, because that takes a while.
        *self.driver.recorder() = Recorder::new(Window { start_ns: 0, end_ns: longest_ns }, longest_ns);
        while let Some(at_ns) = offer.at_ns.filter(|at_ns| monotonic_ns() < *at_ns) {
            if stop.unless_given(self.wake(at_ns)).await.transpose()?.is_none() {
                return Ok(None);
            }
        }
        let (answered, cpu_ns) = (self.driver.counters().completed, thread_cpu_ns());
        self.now_ns = monotonic_ns();
        let (origin_ns, start_ns) = (self.now_ns - *tape_ns, self.after(margin));
        self.driver.recorder().begin_at(start_ns);
        self.driver.trace().window =
            if offer.is_warmup { Window::NONE } else { self.driver.recorder().window() };
        self.target.begin_load();
        self.driver.offer_from(origin_ns, load);
        self.carry_out();
        let mut ages_ns = [0; LOOKS];
        if let Load::Open { .. } = load {
            for (look, age_ns) in (1..).zip(&mut ages_ns) {
                if self.offer(start_ns + nanoseconds(offer.length) * look / LOOKS as u64, stop).await? {
                    return Ok(None);
                }
                *age_ns =
                    self.driver.awaited_since_ns().map_or(0, |since_ns| self.now_ns.saturating_sub(since_ns));
            }
            if self.outlast_stall(margin, start_ns + longest_ns, stop).await? {
                return Ok(None);
            }
            self.driver.recorder().cut(self.now_ns + 1);
        } else if self.offer(start_ns + nanoseconds(offer.length), stop).await? {
            return Ok(None);
        }
        self.driver.end_load(self.now_ns);
        *tape_ns = self.now_ns - origin_ns;
        if stop.unless_given(self.drain(drain_max)).await.transpose()?.is_none() {
            return Ok(None);
        }
        let (answered, cpu_ns) = (self.driver.counters().completed - answered, thread_cpu_ns() - cpu_ns);
        if offer.is_warmup {
            self.counters_before = *self.driver.counters();
        }
        self.driver.trace().window = Window::NONE;
        let mut recorder = std::mem::replace(self.driver.recorder(), Recorder::new(Window::NONE, 1));
        recorder.cut(self.now_ns + 1);
        Ok(Some(Taken {
            recorder,
            answered,
            cpu_ns,
            drained_ns: self.now_ns,
            has_grown: growth::grows(ages_ns),
        }))
    }

    /// Offers the load until all operations of some moment were answered within `prompt`, or until `until_ns`. Otherwise the end of a turn
    /// would spare a stalled system the rest of its arrivals. Returns whether the load was stopped.
    async fn outlast_stall(
        &mut self,
        prompt: Duration,
        until_ns: u64,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<bool, RunError> {
        let mut mark_ns = self.now_ns;
        while self.now_ns < until_ns
            && self.driver.awaited_since_ns().is_some_and(|since_ns| since_ns <= mark_ns)
        {
            if self.offer(until_ns.min(self.after(prompt / CHECKS).max(self.now_ns + 1)), stop).await? {
                return Ok(true);
            }
            if self.now_ns > mark_ns + nanoseconds(prompt) {
                mark_ns = self.now_ns;
            }
        }
        Ok(false)
    }
}

/// The turns of one generator that count, joined to one window.
pub struct Joined {
    recorder: Recorder,
    windows: Vec<Window>,
    cpu_ns: u64,
}

impl Joined {
    /// No turns yet. None will begin before `start_ns`.
    #[must_use]
    pub fn new(start_ns: u64) -> Self {
        Self {
            recorder: Recorder::new(Window { start_ns, end_ns: start_ns }, 1),
            windows: Vec::new(),
            cpu_ns: 0,
        }
    }

    /// Adds a turn of `length_ns`, which is also charged `deferred_ns`.
    pub fn add(&mut self, taken: &Taken, length_ns: u64, deferred_ns: u64) {
        self.recorder.append(&taken.recorder, length_ns, deferred_ns);
        self.windows.push(taken.recorder.window());
        let share = taken.operations() as f64 / taken.answered.max(1) as f64;
        self.cpu_ns += (taken.cpu_ns as f64 * share) as u64;
    }

    /// Makes them the window of the generator's outcome.
    pub fn fill(mut self, outcome: &mut Outcome) {
        for trace in &mut outcome.traces {
            // A trace keeps the clock of its generator.
            let ahead_ns = trace.window.start_ns.wrapping_sub(outcome.recorder.window().start_ns);
            let Window { start_ns, end_ns } = self.recorder.span();
            trace.window =
                Window { start_ns: start_ns.wrapping_add(ahead_ns), end_ns: end_ns.wrapping_add(ahead_ns) };
            let mut kept = Sample::default();
            for (command, exchange) in trace.exchanges.commands() {
                let at_ns = exchange.intended_ns.wrapping_sub(ahead_ns);
                let next = self.windows.partition_point(|window| window.end_ns <= at_ns);
                if self.windows.get(next).is_some_and(|window| window.contains(at_ns)) {
                    kept.add(*command, *exchange);
                }
            }
            trace.exchanges = kept;
        }
        self.recorder.tally = outcome.recorder.tally;
        (outcome.recorder, outcome.cpu_ns, outcome.busiest_cpu_ns) =
            (self.recorder, self.cpu_ns, self.cpu_ns);
    }
}

/// What the clients of all generators have seen in a turn.
#[derive(Clone, Copy, Debug)]
pub struct Glance {
    /// Operations answered in the window.
    pub operations: u64,
    /// Their share of all that were answered in the turn.
    pub share: f64,
    /// Operations that were refused or given up.
    pub failed: u64,
    /// The length of the window. With several generators, it is such that their throughputs add up.
    pub length_ns: u64,
    /// The median response time.
    pub p50_ns: Option<u64>,
    /// The longest one.
    pub max_ns: Option<u64>,
    /// The time without any queue: the quickest answer, for the kind of operation and the generator where that is longest.
    pub unqueued_ns: u64,
    /// The time from the start of the first generator to that of the last.
    pub apart_ns: u64,
    /// When the last operation ended.
    pub drained_ns: u64,
    /// Whether a queue grew.
    pub has_grown: bool,
}

impl Glance {
    /// # Panics
    /// Without a generator.
    #[must_use]
    pub fn of(taken: &[Taken]) -> Self {
        let records = || taken.iter().flat_map(|it| Class::iter().map(|class| it.recorder.class(class)));
        let mut all = taken[0].recorder.progress(0);
        taken[1..].iter().for_each(|it| all.merge(&it.recorder.progress(0)));
        let response = Some(&all.response).filter(|it| !it.is_empty());
        let length_ns = |it: &Taken| it.recorder.window().len_ns();
        let per_ns: f64 = taken.iter().map(|it| it.operations() as f64 / length_ns(it) as f64).sum();
        let starts_ns = || taken.iter().map(|it| it.recorder.window().start_ns);
        Self {
            apart_ns: starts_ns().max().unwrap_or(0) - starts_ns().min().unwrap_or(0),
            drained_ns: taken.iter().map(|it| it.drained_ns).max().unwrap_or(0),
            has_grown: taken.iter().any(|it| it.has_grown),
            operations: all.completed,
            share: all.completed as f64 / taken.iter().map(|it| it.answered).sum::<u64>().max(1) as f64,
            failed: records().map(|it| it.errors + it.unknown).sum(),
            length_ns: if per_ns > 0.0 {
                (all.completed as f64 / per_ns).round() as u64
            } else {
                length_ns(&taken[0])
            },
            p50_ns: response.map(|it| it.value_at_quantile(0.5)),
            max_ns: response.map(|it| it.max()),
            unqueued_ns: records().map(|it| it.service.min()).max().unwrap_or_default(),
        }
    }
}
