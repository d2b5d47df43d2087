//! The event loop that every phase of a run uses.

use std::sync::Arc;
use std::time::Duration;

use qlab_trace::ProcessorWaits;
use tokio::sync::mpsc::Sender;

use super::counted::{self, Reported};
use super::outcome::RunError;
use super::spec::Spec;
use super::stop::Stop;
use crate::clock::{monotonic_ns, nanoseconds};
use crate::driver::{Action, Counters, Driver, DriverConfig};
use crate::history::Piece;
use crate::pace::Pacer;
use crate::shared_loop::SharedLoop;
use crate::tape::Tape;
use crate::target::{Event, Target};

/// Time that draining may take after the last operation has been given up.
pub(super) const DRAIN_MARGIN: Duration = Duration::from_secs(1);

/// Connects the driver to the target, the timer and the clock.
pub(super) struct Shell<T> {
    pub(super) driver: Driver,
    pub(super) target: T,
    pub(super) shared_loop: Option<Arc<SharedLoop>>,
    /// The number of this generator.
    generator: u32,
    pacer: Pacer,
    waits: ProcessorWaits,
    events: Vec<Event>,
    pub(super) now_ns: u64,
    history_operations_max: usize,
    history_taker: Option<Sender<Piece>>,
    pub(super) handed_over_ns: Option<u64>,
    pub(super) counters_before: Counters,
    /// The driver's count of retries when they were last recorded.
    recorded_retries: u64,
    /// `None` unless it runs in a model that counts work.
    reported: Option<Reported>,
}

impl<T: Target> Shell<T> {
    pub(super) fn new(target: T, spec: &Spec) -> Result<Self, RunError> {
        // With contexts, the generators take the positions by their keys, not in turn.
        let in_turn = if spec.contexts { 1 } else { spec.share.of };
        let tape =
            Tape::draw(spec.load, spec.mix, spec.key_distribution, spec.keys, spec.tape_entries(), spec.seed)
                .shared_by(in_turn)
                .with_surges(spec.surges.clone());
        let config = DriverConfig {
            client: spec.client,
            groups: target.groups(),
            links: target.links(),
            sessions: spec.sessions * target.groups(),
            window: spec.window,
            pack: spec.pack,
            workload: spec.workload,
            keys: spec.keys,
            values: spec.values.clone(),
            first_value_id: spec.first_value_id,
            timeout: spec.timeout,
            give_up: spec.give_up,
            retry: target.retry(),
            contexts: spec.contexts,
            share: spec.share,
            seed: spec.seed,
            entropy: spec.entropy,
        };
        let mut driver = Driver::new(config, spec.load, tape);
        driver.audit(spec.audit.clone(), spec.warmup + spec.measure + spec.cooldown);
        driver.delete(spec.mix);
        driver.expect_slowdown(spec.slowdown);
        driver.track(spec.tracked_one_in);
        driver.expect_censorship(target.may_censor());
        driver.expect_bound_sessions(target.binds_sessions());
        Ok(Self {
            driver,
            target,
            shared_loop: None,
            generator: spec.share.number,
            pacer: Pacer::new()?,
            waits: ProcessorWaits::of_this_thread(),
            events: Vec::new(),
            now_ns: monotonic_ns(),
            history_operations_max: spec.history_operations_max,
            history_taker: spec.history_taker.clone(),
            handed_over_ns: None,
            counters_before: Counters::default(),
            recorded_retries: 0,
            reported: qlab_os::model::is_counted().then(Reported::default),
        })
    }

    /// Offers the load until `until_ns`. Returns true if it was stopped before, or if the history is full.
    pub(super) async fn offer(
        &mut self,
        until_ns: u64,
        stop: &mut Stop<'_, impl Future<Output = ()>>,
    ) -> Result<bool, RunError> {
        while self.now_ns < until_ns {
            if self.is_full() {
                return Ok(true);
            }
            match stop.unless_given(self.wake(until_ns)).await {
                Some(woken) => woken?,
                None => return Ok(true),
            }
        }
        Ok(false)
    }

    /// Waits until nothing is outstanding, for at most `time_limit`, then gives up the rest. Returns whether there was no rest.
    pub(super) async fn drain(&mut self, time_limit: Duration) -> Result<bool, RunError> {
        let until_ns = self.after(time_limit);
        self.carry_out();
        while !self.driver.is_done() && self.now_ns < until_ns {
            self.wake(until_ns).await?;
        }
        let done = self.driver.is_done();
        self.driver.give_up(self.now_ns);
        Ok(done)
    }

    /// Waits for an event or the driver's deadline, then processes events and actions. Cancel safe.
    pub(super) async fn wake(&mut self, not_after_ns: u64) -> Result<(), RunError> {
        self.wake_at(self.driver.deadline_ns().min(not_after_ns)).await
    }

    /// The same with another deadline.
    pub(super) async fn wake_at(&mut self, wake_ns: u64) -> Result<(), RunError> {
        // A target that always has events must not starve signals and timers.
        tokio::task::coop::consume_budget().await;
        let released = async {
            match self.shared_loop.as_ref().zip(self.driver.awaited_position()) {
                Some((shared_loop, position)) => shared_loop.wait_for(self.generator, position).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = self.target.receive(&mut self.events) => {}
            () = released => {}
            paced = self.pacer.wait_until(wake_ns) => paced?,
        }
        // The clock is read after the frames have arrived: an operation must not seem to end before its effect can have been
        // seen.
        self.now_ns = monotonic_ns();
        self.driver.trace().waited(self.waits.take_ns(self.now_ns), self.now_ns);
        for event in self.events.drain(..) {
            match event {
                Event::Up { link } => self.driver.link_up(link),
                Event::Down { link } => self.driver.link_down(link, self.now_ns),
                Event::Frame { link, frame } => self.driver.frame(link, &frame, self.now_ns),
            }
        }
        while let Some((link, home)) = self.target.take_returning() {
            self.driver.return_home(link, home);
        }
        self.carry_out();
        self.hand_over();
        Ok(())
    }

    /// Whether the history has no room for the operations of a load that goes on.
    fn is_full(&self) -> bool {
        self.driver.history_len() >= self.history_operations_max && !self.driver.is_done()
    }

    /// Hands the oldest operations over if there are too many and their receiver has room. It never waits for the receiver, which
    /// would delay the load.
    fn hand_over(&mut self) {
        if self.driver.history_len() >= self.history_operations_max
            && let Some(taker) = &self.history_taker
            && let Ok(room) = taker.try_reserve()
        {
            room.send(self.driver.take_oldest(self.history_operations_max, self.now_ns));
            self.handed_over_ns.get_or_insert(self.now_ns);
        }
    }

    pub(super) fn carry_out(&mut self) {
        if let Some(shared_loop) = &self.shared_loop {
            self.driver.set_released(shared_loop.release(self.generator, self.driver.releases()));
        }
        self.driver.advance(self.now_ns);
        let retries = self.driver.counters().retries;
        if retries > self.recorded_retries {
            self.driver.recorder().retried(retries - self.recorded_retries, self.now_ns);
            self.recorded_retries = retries;
        }
        if let Some(reported) = &mut self.reported {
            reported.update(self.driver.counters());
        }
        for action in self.driver.actions() {
            match action {
                Action::Send { link, request } => {
                    if self.reported.is_some() {
                        counted::sent(&request);
                    }
                    self.target.send(link, request);
                }
                Action::Redirect { link, leader } => self.target.redirect(link, leader),
            }
        }
    }

    pub(super) fn after(&self, duration: Duration) -> u64 {
        self.now_ns.saturating_add(nanoseconds(duration))
    }
}
