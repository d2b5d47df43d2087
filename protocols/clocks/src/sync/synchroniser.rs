//! A clock made of these parts: filter each source, select the agreed interval, estimate the rate, steer the served clock.

use qlab_kernel::{NodeId, NodeSet, Time, mutant};

use super::config::Config;
use super::exchange::{Exchange, Impossible, Sample};
use super::filter::Filter;
use super::interval::Interval;
use super::rate::{Rate, RateEstimator};
use super::select::{NoMajority, select};
use super::served::ServedClock;

/// Status of a clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// No majority of the sources has answered eight times since the start, or since the last jump.
    Starting,
    /// No majority of the sources agrees: at least half of them are false, or too few have answered.
    Disputed(NoMajority),
    /// The error bound exceeds the configured maximum: the sources are unreachable or inaccurate, or the clock is still being
    /// slewed over a large offset.
    Adrift,
    /// The true time is within the bound, if fewer than half of the sources are false and the oscillator stays within the
    /// configured limit.
    Synchronised,
}

/// Why an answer was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnswerError {
    /// No request with this nonce is open: the answer is late, a duplicate, or a replay. Ignore it.
    #[error("the answer belongs to no open request; ignore it")]
    NotRequested,
    /// The timestamps contradict each other: count the answer against the source.
    #[error(transparent)]
    Impossible(#[from] Impossible),
}

/// A clock that follows sources.
#[derive(Clone, Debug)]
pub struct Synchroniser {
    config: Config,
    sources: Vec<Source>,
    rate: RateEstimator,
    /// The last interval on which the sources agreed.
    agreed: Option<Sample>,
    dispute: Option<NoMajority>,
    clock: ServedClock,
    /// Whether the clock has been set. From then on it is only slewed.
    is_set: bool,
}

#[derive(Clone, Debug)]
struct Source {
    node: NodeId,
    request: Option<Request>,
    filter: Filter,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    nonce: u64,
    sent: Time,
}

impl Synchroniser {
    /// The length and the limit of each list of samples.
    #[cfg(feature = "simulation")]
    pub(crate) fn samples(&self) -> impl Iterator<Item = (usize, usize)> {
        self.sources.iter().map(|source| source.filter.samples()).chain([self.rate.samples()])
    }

    /// A synchroniser without answers. The clock shows the oscillator's readings until it is set, once.
    #[must_use]
    pub fn new(config: &Config, sources: NodeSet, now: Time) -> Self {
        let source = |node| Source { node, request: None, filter: Filter::default() };
        Self {
            config: config.clone(),
            sources: sources.iter().map(source).collect(),
            // Half an interval: the answers of one poll share a note, those of two polls never do.
            rate: RateEstimator::new(config.frequency_error_ppb(), config.poll_interval / 2),
            agreed: None,
            dispute: None,
            clock: ServedClock::free(now),
            is_set: false,
        }
    }

    /// Records a request to `node`. An earlier request to it that is still open is abandoned.
    pub fn ask(&mut self, node: NodeId, nonce: u64, now: Time) {
        if let Some(source) = self.source(node) {
            source.request = Some(Request { nonce, sent: now });
        }
    }

    /// Handles an answer of `node`, written between `received_ns` and `answered_ns`, both correct within `error_ns`. The answer
    /// takes effect at the next [`update`](Self::update).
    pub fn answer(
        &mut self,
        node: NodeId,
        nonce: u64,
        times_ns: [u64; 2],
        error_ns: u64,
        now: Time,
    ) -> Result<(), AnswerError> {
        let rate = self.rate.rate();
        let frequency_error_ppb = self.config.frequency_error_ppb();
        let source = self.source(node).ok_or(AnswerError::NotRequested)?;
        let is_open = |request: &Request| {
            mutant!(request.nonce == nonce, "synchroniser: the nonce is not checked", true)
        };
        // The request is removed, so that a second answer to it is refused.
        let request = source.request.take_if(|request| is_open(request)).ok_or(AnswerError::NotRequested)?;
        let [received_ns, answered_ns] = times_ns;
        let exchange = Exchange { sent: request.sent, received_ns, answered_ns, returned: now };
        source.filter.push(exchange.sample(error_ns, frequency_error_ppb)?, rate);
        Ok(())
    }

    /// Selects the interval on which the sources agree at `now`, and steers the clock by it. Call this after each burst of
    /// answers. Without agreement the previous interval stays in use.
    pub fn update(&mut self, now: Time) {
        let rate = self.rate.rate();
        let received: Vec<Interval> =
            self.sources.iter().filter_map(|source| source.filter.best(now, rate)).collect();
        match select(&received, self.sources.len(), self.clock.read(now)) {
            Ok(interval) => {
                self.dispute = None;
                self.follow(now, interval);
            }
            Err(no_majority) => self.dispute = Some(no_majority),
        }
    }

    /// Status of the clock at `now`.
    #[must_use]
    pub fn status(&self, now: Time) -> Status {
        match (self.dispute, self.error_ns(now)) {
            _ if !self.is_ready() => Status::Starting,
            (Some(no_majority), _) => Status::Disputed(no_majority),
            (None, None) => Status::Starting,
            (None, Some(error_ns)) if u128::from(error_ns) > self.config.error_max.as_nanos() => {
                Status::Adrift
            }
            (None, Some(_)) => Status::Synchronised,
        }
    }

    /// The interval that contains the true time; `None` unless synchronised.
    #[must_use]
    pub fn now(&self, now: Time) -> Option<Interval> {
        self.bounds(now).filter(|_| self.status(now) == Status::Synchronised)
    }

    /// Reading of the clock: monotone once the clock is set, whatever its status.
    #[must_use]
    pub fn read(&self, now: Time) -> u64 {
        self.clock.read(now)
    }

    /// Maximum error of the reading, in nanoseconds; `None` while no interval is known.
    #[must_use]
    pub fn error_ns(&self, now: Time) -> Option<u64> {
        self.bounds(now).map(|bounds| bounds.error_ns(self.clock.read(now)))
    }

    /// Number of sources whose interval does not overlap the agreed one: NTP's falsetickers.
    #[must_use]
    pub fn falsetickers(&self, now: Time) -> usize {
        let Some(agreed) = self.bounds(now) else { return 0 };
        let rate = self.rate.rate();
        let known = self.sources.iter().filter_map(|source| source.filter.best(now, rate));
        known.filter(|interval| !interval.overlaps(agreed)).count()
    }

    /// The estimated rate of the oscillator.
    #[must_use]
    pub const fn rate(&self) -> Rate {
        self.rate.rate()
    }

    fn bounds(&self, now: Time) -> Option<Interval> {
        self.agreed.map(|agreed| agreed.interval_at(now, self.rate.rate()))
    }

    /// Whether the filters of a majority are full. Only then are there enough answers to single out the fast ones.
    fn is_ready(&self) -> bool {
        let full = self.sources.iter().filter(|source| source.filter.is_full()).count();
        full > self.sources.len() / 2
    }

    fn follow(&mut self, now: Time, interval: Interval) {
        if self.bounds(now).is_some_and(|bounds| !bounds.overlaps(interval)) {
            // Both contain the true time unless the oscillator jumped or half of the sources are false: discard everything known
            // so far.
            self.forget();
            return;
        }
        self.rate.note(now, interval);
        self.agreed = Some(Sample { at: now, interval });
        let (target_ns, drift_ppb) = (interval.middle_ns(), self.rate.rate().drift_ppb);
        if self.is_set {
            self.clock.steer(now, target_ns, drift_ppb, self.config.poll_interval);
        } else if self.is_ready() {
            self.clock.step(now, target_ns, drift_ppb);
            self.is_set = true;
        }
    }

    fn forget(&mut self) {
        self.rate.clear();
        self.agreed = None;
        for source in &mut self.sources {
            source.filter.clear();
        }
    }

    fn source(&mut self, node: NodeId) -> Option<&mut Source> {
        self.sources.iter_mut().find(|source| source.node == node)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const SOURCE: NodeId = NodeId(0);
    const SECOND: u64 = 1_000_000_000;

    fn follower() -> Synchroniser {
        Synchroniser::new(&Config::default(), NodeSet::first(1), Time(0))
    }

    /// A poll with a round trip of one millisecond, sent when the oscillator shows `sent`. The true time is `ahead_ns` ahead of
    /// it.
    fn poll(follower: &mut Synchroniser, sent: u64, ahead_ns: u64) -> Result<(), AnswerError> {
        let (halfway_ns, back) = (sent + ahead_ns + 500_000, Time(sent + 1_000_000));
        follower.ask(SOURCE, sent, Time(sent));
        follower.answer(SOURCE, sent, [halfway_ns; 2], 0, back)?;
        follower.update(back);
        Ok(())
    }

    #[test]
    fn a_request_accepts_one_answer_from_its_source_with_its_nonce() {
        let mut follower = follower();
        let not_requested = Err(AnswerError::NotRequested);
        assert_eq!(follower.answer(SOURCE, 7, [5; 2], 0, Time(9)), not_requested);
        follower.ask(SOURCE, 7, Time(1));
        assert_eq!(follower.answer(SOURCE, 8, [5; 2], 0, Time(9)), not_requested);
        assert_eq!(follower.answer(NodeId(1), 7, [5; 2], 0, Time(9)), not_requested);
        assert_eq!(follower.answer(SOURCE, 7, [5; 2], 0, Time(9)), Ok(()));
        assert_eq!(follower.answer(SOURCE, 7, [5; 2], 0, Time(9)), not_requested);
        follower.ask(SOURCE, 9, Time(10));
        assert!(matches!(follower.answer(SOURCE, 9, [6, 5], 0, Time(11)), Err(AnswerError::Impossible(_))));
    }

    #[test]
    fn falsetickers_are_counted() {
        let mut follower = Synchroniser::new(&Config::default(), NodeSet::first(3), Time(0));
        for i in 1..=8 {
            let now = Time(16 * i * SECOND);
            for (source, ahead_ns) in [(0, 0), (1, 0), (2, SECOND)] {
                follower.ask(NodeId(source), i, now);
                follower
                    .answer(NodeId(source), i, [now.0 + ahead_ns; 2], 0, now + Duration::from_millis(1))
                    .unwrap();
            }
            follower.update(now + Duration::from_millis(1));
            assert_eq!(follower.falsetickers(now + Duration::from_millis(2)), 1);
        }
        assert_eq!(follower.status(Time(129 * SECOND)), Status::Synchronised);
    }

    #[test]
    fn the_clock_is_set_after_eight_polls() {
        let mut follower = follower();
        for i in 1..=8 {
            let now = Time(16 * i * SECOND);
            assert_eq!((follower.status(now), follower.now(now)), (Status::Starting, None));
            assert_eq!(follower.read(now), now.0, "the clock is not set yet");
            poll(&mut follower, now.0, 3 * SECOND).unwrap();
        }
        let now = Time(129 * SECOND);
        assert_eq!(follower.status(now), Status::Synchronised);
        assert!(follower.read(now).abs_diff(132 * SECOND) < 1000);
        assert!(follower.now(now).unwrap().contains(132 * SECOND));
        assert!((500_000..700_000).contains(&follower.error_ns(now).unwrap()));
    }

    #[test]
    fn after_a_jump_the_clock_does_not_go_back_and_is_unsynchronised_for_eight_polls() {
        let mut follower = follower();
        for i in 1..=8 {
            poll(&mut follower, 16 * i * SECOND, 3 * SECOND).unwrap();
        }
        // The oscillator, or every source, has jumped by a second.
        for i in 9..=17 {
            poll(&mut follower, 16 * i * SECOND, 2 * SECOND).unwrap();
            let now = Time((16 * i + 1) * SECOND);
            assert_eq!(follower.now(now), None);
            let clock_ns = follower.read(now);
            assert!(clock_ns > now.0 + 5 * SECOND / 2, "the clock is slewed by at most 500 ppm for 16 s");
        }
        let now = Time(273 * SECOND);
        assert_eq!(
            follower.status(now),
            Status::Adrift,
            "the time is known, but the served clock is still being slewed"
        );
        assert!(follower.error_ns(now).unwrap() > SECOND / 2);
    }
}
