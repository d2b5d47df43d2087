//! What a host does with the replicas of a cluster in a turn. It times the load's aftermath by its own clock.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_host::control::{ContentStatus, Status};
use qlab_probes::effort::Effort;
use serde::{Deserialize, Serialize};

use super::barrier::{Passed, Step};
use crate::common::clock::{Stopwatch, wait};

/// Longest wait for the replicas to rest, and each part of it between two checks for a cancellation.
pub(crate) const REST_TIME_MAX: Duration = Duration::from_secs(30);
const PATIENCE: Duration = Duration::from_secs(1);
/// Interval between two comparisons of the replicas.
pub(crate) const COMPARE_INTERVAL: Duration = Duration::from_millis(10);

/// What the replicas do.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Duty {
    /// They take the load of a turn, if it has generators, and then rest.
    Serve {
        /// The longest wait for equal replicas; `None` unless they may differ.
        convergence_time_max: Option<Duration>,
        /// The shortest wait after the last answer.
        linger: Duration,
    },
    /// Their clocks go on for good.
    Wake,
}

/// The replicas of a cluster on one host, and the other parties of their turn.
pub(crate) trait Attendee {
    /// What the replicas have used so far.
    type Counters;

    /// `None` if the turn is broken off.
    fn pass(&mut self, step: Step) -> anyhow::Result<Option<Passed>>;

    /// Whether waiting is of no use any more.
    fn is_cancelled(&mut self) -> bool;

    /// The work of their processes since the last call. With `patience`, it first waits at most so long for them to rest.
    fn effort(&mut self, patience: Option<Duration>) -> anyhow::Result<Effort>;

    fn counters(&mut self) -> anyhow::Result<Self::Counters>;

    /// For each replica, its status in each group.
    fn statuses(&mut self) -> anyhow::Result<BTreeMap<u16, Vec<Status>>>;

    /// Stops their clocks, if they are the laboratory's own. All hosts do so after this step.
    fn stand_still(&mut self, after: Passed) -> anyhow::Result<()>;

    /// Lets the clocks go on, if they stand still.
    fn resume(&mut self, after: Passed) -> anyhow::Result<()>;
}

/// What was measured of the replicas in a turn.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Attended<C> {
    /// Their work in the pause before it, until its last answer, and from then on.
    pub(crate) pause: Effort,
    pub(crate) during: Effort,
    pub(crate) aftermath: Effort,
    pub(crate) before: C,
    pub(crate) after: C,
    /// `None` unless they may differ.
    pub(crate) convergence: Option<Convergence>,
    /// Whether a host has resumed, or has noticed the last answer, late because of lost datagrams.
    pub(crate) was_late: bool,
}

/// How the wait for equal replicas has ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Convergence {
    /// With the time of each replica's last record, by its own clock.
    Equal(BTreeMap<u16, u64>),
    NotAfter(Duration),
}

/// Runs a turn; `None` if it is broken off. Nothing is measured of [`Duty::Wake`].
pub(crate) fn attend<A: Attendee<Counters: Default>>(
    replicas: &mut A,
    duty: Duty,
) -> anyhow::Result<Option<Attended<A::Counters>>> {
    let Some(begun) = replicas.pass(Step::Begin)? else { return Ok(None) };
    let Duty::Serve { convergence_time_max, linger } = duty else {
        replicas.resume(begun)?;
        return Ok(replicas.pass(Step::End)?.map(|_| Attended::default()));
    };
    let (pause, before) = (replicas.effort(None)?, replicas.counters()?);
    replicas.resume(begun)?;
    if replicas.pass(Step::Resumed)?.is_none() {
        return Ok(None);
    }
    let Some(drained) = replicas.pass(Step::Drained)? else { return Ok(None) };
    let (waited, during, mut convergence) = (Stopwatch::start(), replicas.effort(None)?, None);
    if let Some(time_max) = convergence_time_max {
        let Some(found) = converge(replicas, drained, time_max)? else { return Ok(None) };
        convergence = Some(found);
    }
    wait(linger.saturating_sub(waited.elapsed()));
    let mut aftermath = replicas.effort(Some(PATIENCE))?;
    while aftermath.goes_on && waited.elapsed() < REST_TIME_MAX {
        if replicas.is_cancelled() {
            return Ok(None);
        }
        aftermath = aftermath.then(replicas.effort(Some(PATIENCE))?);
    }
    let Some(rested) = replicas.pass(Step::Rested)? else { return Ok(None) };
    replicas.stand_still(rested)?;
    let after = replicas.counters()?;
    // The answers to the laboratory's own questions are no late work.
    replicas.effort(None)?;
    let was_late = begun.is_late || drained.is_late;
    let attended = Attended { pause, during, aftermath, before, after, convergence, was_late };
    Ok(replicas.pass(Step::End)?.map(|_| attended))
}

/// All hosts give up after the same comparison, because the coordinator's clock decides.
fn converge(
    replicas: &mut impl Attendee,
    drained: Passed,
    time_max: Duration,
) -> anyhow::Result<Option<Convergence>> {
    loop {
        let statuses = replicas.statuses()?;
        let contents = statuses.values().map(|groups| content(groups)).collect();
        let Some(compared) = replicas.pass(Step::Compared(contents))? else { return Ok(None) };
        if compared.are_equal {
            let last_ns =
                |groups: &[Status]| groups.iter().map(Status::unchanged_since_ns).max().unwrap_or(0);
            let records = statuses.iter().map(|(node, groups)| (*node, last_ns(groups)));
            return Ok(Some(Convergence::Equal(records.collect())));
        }
        let waited = Duration::from_nanos(compared.at_ns - drained.at_ns);
        if waited >= time_max {
            return Ok(Some(Convergence::NotAfter(waited)));
        }
        wait(COMPARE_INTERVAL);
    }
}

/// The content of a replica in all groups together, which fits a datagram. It holds the same ranges in each group.
fn content(groups: &[Status]) -> ContentStatus {
    let (mut ranges, mut in_transit) = (BTreeMap::<u16, blake3::Hasher>::new(), 0);
    for content in groups.iter().filter_map(|status| status.content.as_ref()) {
        in_transit += content.in_transit;
        for (range, hash) in &content.ranges {
            ranges.entry(*range).or_default().update(&hash.to_le_bytes());
        }
    }
    let first_word = |hasher: blake3::Hasher| {
        u64::from_le_bytes(*hasher.finalize().as_bytes().first_chunk().expect("a hash has 32 bytes"))
    };
    let ranges = ranges.into_iter().map(|(range, hasher)| (range, first_word(hasher))).collect();
    ContentStatus { ranges, in_transit }
}

impl<T> Attended<Vec<T>> {
    /// Adds the replicas of another host.
    pub(crate) fn add(&mut self, other: Self) {
        self.pause = self.pause.beside(other.pause);
        self.during = self.during.beside(other.during);
        self.aftermath = self.aftermath.beside(other.aftermath);
        self.was_late |= other.was_late;
        self.before.extend(other.before);
        self.after.extend(other.after);
        match (&mut self.convergence, other.convergence) {
            (Some(Convergence::Equal(own)), Some(Convergence::Equal(others))) => own.extend(others),
            (own, others) => *own = others,
        }
    }
}

impl<C> Attended<C> {
    pub(crate) fn map<D>(self, convert: impl Fn(C) -> D) -> Attended<D> {
        let Self { pause, during, aftermath, before, after, convergence, was_late } = self;
        Attended {
            pause,
            during,
            aftermath,
            before: convert(before),
            after: convert(after),
            convergence,
            was_late,
        }
    }
}
