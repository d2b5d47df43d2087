//! A replica that synchronises its clock: answers requests for the time, and polls the references.

use std::convert::Infallible;

use qlab_kernel::readings::{ClockReading, Readings};
use qlab_kernel::{Effects, Event, Input, Lsn, NodeId, Protocol, Refusal, Request, Seat, Time};
use qlab_parts::Configuration;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::config::Config;
use super::interval::Interval;
use super::message::{ClockMessage, ERROR_NS_MAX};
use super::synchroniser::{AnswerError, Status, Synchroniser};

/// A replica that keeps time. The clocks of true references are the common scale; every other replica follows the references.
#[derive(Debug)]
pub struct Clock {
    config: Config,
    /// Draws the nonces.
    chance: Pcg32,
    /// `None` on a reference.
    follower: Option<Follower>,
}

#[derive(Debug)]
struct Follower {
    synchroniser: Synchroniser,
    poll_at: Time,
    /// Whether an answer has arrived since the last flush.
    has_new_answers: bool,
    /// Number of requests sent.
    questions: u64,
    /// Number of answers accepted.
    answers: u64,
}

impl Protocol for Clock {
    const NAME: &'static str = "clock";
    type Config = Config;
    type Message = ClockMessage;
    /// A clock stores nothing and polls again after a restart.
    type Record = Infallible;

    /// Panics if the configuration is not [valid](Config::validate) or names a reference that is no member.
    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        _: impl Iterator<Item = (Lsn, Infallible)>,
        _: &mut Effects<Self>,
    ) -> Self {
        if let Err(error) = config.validate(seat.members.len()) {
            panic!("{error}");
        }
        for reference in config.references.iter() {
            assert!(
                seat.members.contains(reference),
                "clock: reference {reference} is not a member of the cluster"
            );
        }
        // The seed includes the time, so that a restarted replica does not draw the nonces of its former life.
        let mut chance = Pcg32::new(seat.seed ^ now.0, seat.me.0.into());
        let is_reference = config.references.contains(seat.me);
        let follower = (!is_reference).then(|| Follower::new(config, now, &mut chance));
        Self { config: config.clone(), chance, follower }
    }

    fn step(&mut self, now: Time, input: Input<ClockMessage>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { from, message: ClockMessage::Ask { nonce } } => {
                self.on_ask(now, from, nonce, effects);
            }
            Input::Message {
                from,
                message: ClockMessage::Answer { nonce, received_ns, answered_ns, error_ns },
            } => {
                let Some(follower) = &mut self.follower else { return };
                follower.has_new_answers = true;
                let answer =
                    follower.synchroniser.answer(from, nonce, [received_ns, answered_ns], error_ns, now);
                follower.answers += u64::from(answer.is_ok());
                if let Err(AnswerError::Impossible(_)) = answer {
                    effects.event(Event::Misbehaved(from));
                }
            }
            Input::Timeout => self.on_timeout(now, effects),
            // No replica of this protocol executes commands, so there is no leader to name.
            Input::Request { ticket, request: Request::Write(batch) | Request::Read(batch), .. } => {
                effects.refuse(ticket, batch, Refusal::NotLeader(None));
            }
            Input::Durable(_) | Input::Captured { .. } | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, now: Time, _: &mut Effects<Self>) {
        if let Some(follower) = &mut self.follower
            && std::mem::take(&mut follower.has_new_answers)
        {
            follower.synchroniser.update(now);
        }
    }

    fn deadline(&self) -> Option<Time> {
        self.follower.as_ref().map(|follower| follower.poll_at)
    }

    /// The interval is included only while the clock is synchronised.
    fn counters(&self, now: Time) -> Vec<(&'static str, u64)> {
        let mut counters = vec![("reading_ns", self.read(now))];
        if let Some(Interval { earliest_ns, latest_ns }) = self.now(now) {
            counters.extend([("earliest_ns", earliest_ns), ("latest_ns", latest_ns)]);
        }
        if let Some(follower) = &self.follower {
            counters.extend([
                ("questions", follower.questions),
                ("answers", follower.answers),
                ("falsetickers", follower.synchroniser.falsetickers(now) as u64),
                ("disputed", u64::from(matches!(self.status(now), Status::Disputed(_)))),
            ]);
        }
        counters
    }

    fn readings(&self, now: Time) -> Readings {
        let falsetickers =
            self.synchroniser().map_or(0, |synchroniser| synchroniser.falsetickers(now) as u64);
        let clock = ClockReading {
            reading_ns: self.read(now),
            claim_ns: self.now(now).map(|interval| (interval.earliest_ns, interval.latest_ns)),
            falsetickers,
            is_disputed: matches!(self.status(now), Status::Disputed(_)),
        };
        Readings { clock: Some(clock), ..Readings::default() }
    }

    fn check(&self) {
        if let Some(follower) = &self.follower {
            let rate = follower.synchroniser.rate();
            let error_ppb_max = self.config.frequency_error_ppb();
            assert!(rate.error_ppb <= error_ppb_max, "the rate error exceeds the configured maximum");
        }
    }
}

impl Clock {
    /// The length and the limit of each list of samples.
    #[cfg(feature = "simulation")]
    pub(crate) fn samples(&self) -> impl Iterator<Item = (usize, usize)> {
        self.follower.iter().flat_map(|follower| follower.synchroniser.samples())
    }

    /// The interval that contains the true time; `None` unless synchronised. A reference counts itself as true.
    #[must_use]
    pub fn now(&self, now: Time) -> Option<Interval> {
        match &self.follower {
            None => Some(Interval::around(now.0, self.reference_error_ns())),
            Some(follower) => follower.synchroniser.now(now),
        }
    }

    /// Reading of the replica's clock, in nanoseconds on the common scale.
    #[must_use]
    pub fn read(&self, now: Time) -> u64 {
        self.synchroniser().map_or(now.0, |synchroniser| synchroniser.read(now))
    }

    /// Maximum error of the reading, in nanoseconds; `None` unless synchronised.
    #[must_use]
    pub fn error_ns(&self, now: Time) -> Option<u64> {
        self.now(now).map(|bounds| bounds.error_ns(self.read(now)))
    }

    /// Status of the replica's clock.
    #[must_use]
    pub fn status(&self, now: Time) -> Status {
        self.synchroniser().map_or(Status::Synchronised, |synchroniser| synchroniser.status(now))
    }

    /// The synchroniser; `None` on a reference.
    #[must_use]
    pub const fn synchroniser(&self) -> Option<&Synchroniser> {
        match &self.follower {
            None => None,
            Some(follower) => Some(&follower.synchroniser),
        }
    }

    fn on_ask(&mut self, now: Time, from: NodeId, nonce: u64, effects: &mut Effects<Self>) {
        // A replica that is not synchronised does not answer.
        if let Some(error_ns) = self.error_ns(now).filter(|error_ns| *error_ns <= ERROR_NS_MAX) {
            let time_ns = self.read(now);
            // T2 = T3, because a step takes no time. The time that the host takes counts as delay.
            let answer = ClockMessage::Answer { nonce, received_ns: time_ns, answered_ns: time_ns, error_ns };
            effects.send(from, answer);
        }
    }

    fn on_timeout(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Some(follower) = &mut self.follower else { return };
        if now < follower.poll_at {
            return;
        }
        for source in self.config.references.iter() {
            let nonce = self.chance.random();
            follower.synchroniser.ask(source, nonce, now);
            follower.questions += 1;
            effects.send(source, ClockMessage::Ask { nonce });
        }
        follower.poll_at = now + self.config.poll_interval;
    }

    fn reference_error_ns(&self) -> u64 {
        u64::try_from(self.config.reference_error.as_nanos()).unwrap_or(u64::MAX)
    }
}

impl Follower {
    fn new(config: &Config, now: Time, chance: &mut Pcg32) -> Self {
        let synchroniser = Synchroniser::new(config, config.references, now);
        // A random time in the second half of an interval, so that replicas that start together do not poll together.
        let wait = config.poll_interval.mul_f64(chance.random_range(0.5..1.0));
        Self { synchroniser, poll_at: now + wait, has_new_answers: false, questions: 0, answers: 0 }
    }
}
