//! Simulates the whole stack: load generator, client, QUIC, host, journal, core and checker, in the virtual
//! time of a model that counts work.
//!
//! A seed draws conditions and makes several runs under them, each on a new cluster. Closed loops of growing
//! depth find the fault-free capacity. One experiment follows: a deep queue, an overload, or an open loop
//! with faults. The laws compare it with the capacity, and with the time before its faults.
//!
//! | module | what it holds |
//! |---|---|
//! | `conditions`, `machine`, `experiment` | what a seed draws |
//! | `observer`, `runs` | what is recorded of a run; how it is made |
//! | `capacity` | the search for the fault-free throughput |
//! | `laws` | the laws, each with its bound and the argument for it |
//! | `explanation`, `numbers` | a violation in words |

mod capacity;
mod conditions;
mod experiment;
mod explanation;
mod laws;
mod machine;
#[cfg(all(test, feature = "mutants"))]
mod mutants;
mod numbers;
mod observer;
mod runs;

use std::path::Path;
use std::time::Duration;

use qlab_os::model::Digest;

use self::capacity::{Basis, Capacity, Search};
use self::conditions::Conditions;
#[cfg(test)]
pub(crate) use self::explanation::DETAIL_LINES_MAX;
pub(crate) use self::laws::Law;
use self::laws::{Broken, Check};
use self::runs::{Offer, Run, Runner};
use crate::common::interrupt::Interrupt;
use crate::plan::System;

/// That of a main thread.
const STACK_BYTES: usize = 8 << 20;

/// The results of one seed.
#[derive(Debug, Default)]
pub(crate) struct Simulation {
    pub(crate) seed: u64,
    /// What the seed has drawn, in a few lines.
    pub(crate) conditions: Vec<String>,
    /// The fault-free throughput; `None` if a run of its search has completed nothing.
    pub(crate) capacity_per_s: Option<f64>,
    pub(crate) digest: Digest,
    pub(crate) events: u64,
    pub(crate) messages: u64,
    /// Those that the checker has judged.
    pub(crate) operations: u64,
    pub(crate) simulated: Duration,
    /// The names of the faults that struck.
    pub(crate) faults: Vec<String>,
    /// The name of the experiment. Without a violation, `None` means that the seed has tested nothing: no fault took effect.
    pub(crate) experiment: Option<&'static str>,
    /// The laws that applied to at least one run.
    pub(crate) checked: Vec<Law>,
    /// The first violation of each law.
    pub(crate) violations: Vec<Violation>,
}

#[derive(Debug)]
pub(crate) struct Violation {
    pub(crate) law: Law,
    /// The value and its bound.
    pub(crate) what: String,
    /// The load of the run, its course and its traffic.
    pub(crate) details: Vec<String>,
}

/// Simulates a seed, with files in `dir`. After an interrupt, the results are incomplete.
pub(crate) fn simulate(
    system: System,
    seed: u64,
    dir: &Path,
    interrupt: &Interrupt,
) -> anyhow::Result<Simulation> {
    simulate_alone(&Conditions::draw(system, seed)?, dir, interrupt)
}

fn simulate_alone(conditions: &Conditions, dir: &Path, interrupt: &Interrupt) -> anyhow::Result<Simulation> {
    // The checker divides its memory among the threads of its pool, whose number must not vary. And while it
    // waits, a shared pool would begin another seed on this thread, inside this one's model.
    let pool = rayon::ThreadPoolBuilder::new().num_threads(1).stack_size(STACK_BYTES).build()?;
    pool.install(|| simulate_under(conditions, dir, interrupt))
}

fn simulate_under(conditions: &Conditions, dir: &Path, interrupt: &Interrupt) -> anyhow::Result<Simulation> {
    let (runner, mut search) = (Runner::new(conditions, dir, interrupt)?, Search::new(conditions));
    let mut simulation =
        Simulation { seed: conditions.seed, conditions: conditions.lines(), ..Simulation::default() };
    while let Some(offer) = search.next_offer() {
        let run = simulation.run(&runner, &mut search, offer)?;
        match &run.outcome {
            Ok(load) if load.end().census.answers > 0 => search.add(load),
            _ => return Ok(simulation),
        }
    }
    let capacity = search.basis().capacity;
    let (conditions, offer) = first_that_fits(conditions, capacity)?;
    let mut search = Search::ended(&conditions, capacity);
    let run = simulation.run(&runner, &mut search, offer)?;
    let is_tested =
        run.offer.faults.is_overload_only() || run.outcome.is_ok_and(|load| !load.struck.is_empty());
    simulation.experiment = is_tested.then(|| run.offer.name());
    simulation.capacity_per_s = Some(search.basis().capacity.per_s);
    Ok(simulation)
}

/// Draws experiments until one has a load at this capacity. One with faults always has.
fn first_that_fits(conditions: &Conditions, capacity: Capacity) -> anyhow::Result<(Conditions, Offer)> {
    let mut conditions = conditions.clone();
    loop {
        match laws::offer(&Basis { conditions: &conditions, capacity }) {
            Some(offer) => return Ok((conditions, offer)),
            None => conditions.draw_another_experiment()?,
        }
    }
}

impl Simulation {
    pub(crate) fn is_skipped(&self) -> bool {
        self.experiment.is_none() && self.violations.is_empty()
    }

    /// Makes a run and checks it. Returns the run that was judged, which may have replaced it.
    fn run(&mut self, runner: &Runner<'_>, search: &mut Search<'_>, offer: Offer) -> anyhow::Result<Run> {
        let mut run = runner.run(offer)?;
        if let Some(longer) = laws::longer_offer(&search.basis(), &run) {
            self.add_without(Law::NoCollapse, &search.basis(), &run);
            run = runner.run(longer)?;
        }
        let assumed = search.basis();
        if let Some(offer) = laws::control_offer(&assumed, &run) {
            let control = runner.run(offer)?;
            if let Ok(load) = &control.outcome {
                search.correct(load, Duration::ZERO);
            }
            let mut checks = laws::check(&search.basis(), &control);
            checks.push(laws::check_control(&assumed, &search.basis()));
            self.add(&control, checks);
            if let Ok(load) = &control.outcome {
                search.correct(load, laws::drain_start(&assumed, &run.offer));
            }
        }
        if let Some(lighter) = laws::lighter_offer(&assumed, &search.basis(), &run) {
            self.add_without(Law::Recovery, &assumed, &run);
            run = runner.run(lighter)?;
        } else if !run.offer.faults.is_overload_only() {
            // Its timetable follows from the capacity that was assumed.
            self.add(&run, laws::check(&assumed, &run));
            return Ok(run);
        }
        self.add(&run, laws::check(&search.basis(), &run));
        Ok(run)
    }

    /// Adds a run that another one replaces for this law.
    fn add_without(&mut self, law: Law, basis: &Basis<'_>, run: &Run) {
        let mut checks = laws::check(basis, run);
        checks.retain(|check| check.law != law);
        self.add(run, checks);
    }

    fn add(&mut self, run: &Run, checks: Vec<Check>) {
        self.digest.add(run.digest.value());
        self.events += run.events;
        self.simulated += run.simulated;
        for period in &run.record.periods {
            self.messages += period.traffic.values().map(|traffic| traffic.messages).sum::<u64>();
        }
        if let Ok(load) = &run.outcome {
            self.operations += load.judged_operations;
            self.faults.extend(load.struck.iter().map(|kind| experiment::fault_name(*kind)));
        }
        for Check { law, stage, outcome } in checks {
            if !self.checked.contains(&law) {
                self.checked.push(law);
            }
            if let Err(Broken(what)) = outcome
                && self.violations.iter().all(|violation| violation.law != law)
            {
                self.violations.push(Violation { law, what, details: explanation::details(run, stage) });
            }
        }
    }
}
