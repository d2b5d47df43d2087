//! Runs many seeds in parallel and sums up the results.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rayon::prelude::*;

use crate::extremes::Extremes;
use crate::faults::{Choice, Tally};
use crate::laws::Violation;
use crate::marks::Marks;
use crate::panics::catch;
use crate::schedule::Schedule;
use crate::shrink::shrink;
use crate::subject::{Subject, Variant};
use crate::world::{Outcome, Setup, run};

const PANIC: &str = "panic";

/// The results of many worlds.
#[derive(Clone, Debug, Default)]
pub struct Summary {
    /// Worlds that were run.
    pub seeds: u64,
    /// Events in all worlds.
    pub events: u64,
    /// Messages delivered: between replicas, from clients and to them.
    pub messages: u64,
    /// Virtual time that passed in them.
    pub simulated: Duration,
    /// Operations that clients completed or gave up.
    pub operations: u64,
    /// Faults that took effect.
    pub tally: Tally,
    /// Notable events that happened.
    pub marks: Marks,
    /// The failures with the smallest seeds, at most [`FAILURES_MAX`].
    pub failures: Vec<Failure>,
}

/// Largest number of failures in a summary.
pub const FAILURES_MAX: usize = 10;

/// A world in which a law was broken.
#[derive(Clone, Debug)]
pub struct Failure {
    /// Its seed.
    pub seed: u64,
    /// Name of the law.
    pub law: String,
    /// How it was broken.
    pub what: String,
}

impl Summary {
    fn of(seed: u64, outcome: Outcome) -> Self {
        let failure = |Violation { law, what }| Failure { seed, law: law.to_owned(), what };
        Self {
            seeds: 1,
            events: outcome.events,
            messages: outcome.messages,
            simulated: outcome.simulated,
            operations: outcome.operations,
            tally: outcome.tally,
            marks: outcome.marks,
            failures: outcome.violation.map(failure).into_iter().collect(),
        }
    }

    /// Adds another summary.
    #[must_use]
    pub fn merge(mut self, other: Self) -> Self {
        self.seeds += other.seeds;
        self.events += other.events;
        self.messages += other.messages;
        self.simulated += other.simulated;
        self.operations += other.operations;
        self.tally.add(&other.tally);
        self.marks.merge(&other.marks);
        self.failures.extend(other.failures);
        self.failures.sort_by_key(|failure| failure.seed);
        self.failures.truncate(FAILURES_MAX);
        self
    }

    /// Faults that took effect, by name.
    #[must_use]
    pub fn faults(&self) -> BTreeMap<&'static str, u64> {
        self.tally.iter().map(|(fault, count)| (fault.name(), count)).collect()
    }
}

/// Runs the worlds of all seeds on the threads of the current rayon pool. `progress` receives the summary of each world when it ends.
pub fn campaign(
    seeds: Range<u64>,
    world: &(dyn Fn(u64) -> Outcome + Sync),
    progress: &(dyn Fn(&Summary) + Sync),
) -> Summary {
    let run_seed = |seed| {
        let summary = Summary::of(seed, world(seed));
        progress(&summary);
        summary
    };
    seeds.into_par_iter().map(run_seed).reduce(Summary::default, Summary::merge)
}

/// The schedule of a seed for this system. Its sizes are the usual ones, so it suits a fixed [`Setup::config`].
///
/// For a few seeds of the built-in systems, `qlab sim` has more replicas or larger values. [`crate::worlds`] gives those schedules.
pub fn schedule<S: Subject>(seed: u64, choice: Choice) -> Schedule {
    schedule_of_variant::<S>(seed, choice, None)
}

/// The schedule of a seed for one of the system's [variants](Subject::VARIANTS), or for its usual worlds.
pub(crate) fn schedule_of_variant<S: Subject>(
    seed: u64,
    choice: Choice,
    variant: Option<&'static str>,
) -> Schedule {
    schedule_with::<S>(seed, choice, variant, &Extremes::default())
}

/// The schedule of a seed that also draws the configuration. Rarely it has many replicas or large values.
pub fn schedule_of_any_size<S: Subject>(
    seed: u64,
    choice: Choice,
    variant: Option<&'static str>,
) -> Schedule {
    schedule_with::<S>(seed, choice, variant, &Extremes::of(seed, S::REACH))
}

fn schedule_with<S: Subject>(
    seed: u64,
    choice: Choice,
    variant: Option<&'static str>,
    extremes: &Extremes,
) -> Schedule {
    let nodes = |drawn| extremes.nodes.unwrap_or_else(|| S::nodes(drawn));
    let mut schedule = Schedule { variant, ..Schedule::drawn(seed, choice, nodes) };
    extremes.adapt(&mut schedule);
    S::adapt(&mut schedule);
    if let Some(variant) = Variant::<S>::named(variant) {
        (variant.adapt)(&mut schedule);
    }
    schedule
}

/// Runs one world. A panic counts as a broken law.
pub fn attempt<S: Subject>(schedule: &Schedule, setup: &Setup<S>) -> Outcome {
    catch(|| run(schedule, setup)).unwrap_or_else(|message| Outcome {
        violation: Some(Violation { law: PANIC, what: message }),
        ..Outcome::default()
    })
}

/// Events after which no smaller world is tried. Hundreds of worlds that never end would take hours.
const SHRINKING_EVENTS_MAX: u64 = 30_000_000;

/// Reduces a failing world to the smallest one found that breaks the same law. `None` if the world does not fail.
pub fn cut_down(schedule: &Schedule, world: &dyn Fn(&Schedule) -> Outcome) -> Option<(Schedule, Outcome)> {
    let law = world(schedule).violation?.law;
    let mut events = 0;
    let smallest = shrink(schedule, |candidate| {
        let outcome = (events < SHRINKING_EVENTS_MAX).then(|| world(candidate));
        let violation = outcome.inspect(|it| events += it.events).and_then(|it| it.violation);
        violation.is_some_and(|violation| violation.law == law)
    });
    let outcome = world(&smallest);
    Some((smallest, outcome))
}
