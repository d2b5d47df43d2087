//! The laws of performance. They compare a system with itself under the same conditions, and target
//! metastable failures: an overload that goes on after its trigger has ended (Bronson et al., HotOS 2021).
//!
//! Each bound follows from timeouts, round trips and capacity. Change one only with an argument from the
//! protocol or from queueing, written beside it.

mod bounded_retries;
mod harmless_minority;
mod no_collapse;
mod quiet;
mod recovery;
mod responses;
mod siblings;
#[cfg(test)]
mod tests;

use std::time::Duration;

use qlab_report::Verdict;

use self::recovery::Timetable;
use super::capacity::Basis;
use super::experiment::{Experiment, Faults};
use super::observer::Stage;
use super::runs::{Failure, Load, Offer, Run};

/// The share of the assumed capacity below which a corrected one replaces a run with faults.
const CORRECTION_MIN: f64 = 0.8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumIter, strum::IntoStaticStr)]
pub(crate) enum Law {
    /// The run passes the consistency check of `qlab run`.
    #[strum(serialize = "verdict")]
    Verdict,
    #[strum(serialize = "no collapse")]
    NoCollapse,
    #[strum(serialize = "recovery")]
    Recovery,
    #[strum(serialize = "bounded retries")]
    BoundedRetries,
    #[strum(serialize = "harmless minority")]
    HarmlessMinority,
    #[strum(serialize = "quiet afterwards")]
    QuietAfterwards,
}

impl Law {
    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}

/// A value and the bound that it misses, in words.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Broken(pub(super) String);

/// One part of a law, applied to a run.
#[derive(Debug)]
pub(super) struct Check {
    pub(super) law: Law,
    /// The part of the run that shows a violation.
    pub(super) stage: Stage,
    pub(super) outcome: Result<(), Broken>,
}

/// The load of the seed's experiment; `None` if the capacity has needed the deepest queue already.
pub(super) fn offer(basis: &Basis<'_>) -> Option<Offer> {
    match &basis.conditions.experiment {
        Experiment::DeepQueue { depth } => no_collapse::deep_queue(basis, *depth),
        Experiment::Overload => no_collapse::overload(basis),
        Experiment::Faults(faults) => Some(Timetable::of(basis, faults).offer(faults)),
    }
}

/// The load that replaces a run which is too short to judge its throughput.
pub(super) fn longer_offer(basis: &Basis<'_>, run: &Run) -> Option<Offer> {
    no_collapse::longer_loop(basis, &run.offer, run.outcome.as_ref().ok()?)
}

/// The control of the capacity; `None` if the run has missed no bound that follows from the capacity.
pub(super) fn control_offer(basis: &Basis<'_>, run: &Run) -> Option<Offer> {
    let load = run.outcome.as_ref().ok()?;
    let outcome = match faults_of(basis, &run.offer) {
        Some(faults) => Timetable::of(basis, faults).check_backlog(load),
        None => no_collapse::check_throughput(basis, &run.offer, load),
    };
    let length = run.offer.length.max(Duration::from_millis(load.end().at_ns / 1_000_000));
    (outcome.is_err() && basis.capacity.outstanding > 0)
        .then(|| Offer::closed(basis.capacity.outstanding, length))
}

/// When the backlog of a run begins to drain; zero without faults. It cannot profit from the quick start of a new cluster, so the capacity
/// for a lighter load is what the control gives from then on.
pub(super) fn drain_start(basis: &Basis<'_>, offer: &Offer) -> Duration {
    faults_of(basis, offer).map_or(Duration::ZERO, |faults| Timetable::of(basis, faults).healed)
}

/// A control must not excuse a system that slows down with time.
pub(super) fn check_control(assumed: &Basis<'_>, corrected: &Basis<'_>) -> Check {
    let outcome = no_collapse::check_control(assumed, corrected.capacity.per_s);
    Check { law: Law::NoCollapse, stage: Stage::Load, outcome }
}

/// The load that replaces a run with faults, if a control has shown that its load was too high. A small
/// correction must not give a system a second chance, and none may hide a cluster that stayed broken.
pub(super) fn lighter_offer(assumed: &Basis<'_>, corrected: &Basis<'_>, run: &Run) -> Option<Offer> {
    let (faults, load) = (faults_of(assumed, &run.offer)?, run.outcome.as_ref().ok()?);
    let has_converged = assumed.conditions.point.eventual().is_none() || load.converged_after.is_some();
    let is_too_high = corrected.capacity.per_s < CORRECTION_MIN * assumed.capacity.per_s;
    (is_too_high && has_converged && load.is_judged()).then(|| Timetable::of(corrected, faults).offer(faults))
}

fn faults_of<'a>(basis: &Basis<'a>, offer: &Offer) -> Option<&'a Faults> {
    match &basis.conditions.experiment {
        Experiment::Faults(faults) if !offer.faults.is_empty() => Some(faults),
        _ => None,
    }
}

/// Checks all laws that apply to a run.
pub(super) fn check(basis: &Basis<'_>, run: &Run) -> Vec<Check> {
    let (conditions, offer, mut checks) = (basis.conditions, &run.offer, Vec::new());
    let mut add = |law, stage, outcome| checks.push(Check { law, stage, outcome });
    add(Law::BoundedRetries, Stage::Opening, bounded_retries::check_openings(conditions, &run.record));
    let load = match &run.outcome {
        Ok(load) => load,
        Err(failure) => {
            checks.push(of_failure(failure, run.record.last_stage().unwrap_or(Stage::Opening)));
            return checks;
        }
    };
    match faults_of(basis, offer) {
        Some(faults) => {
            let timetable = Timetable::of(basis, faults);
            add(Law::Recovery, Stage::Load, timetable.check_backlog(load));
            add(Law::Recovery, Stage::LastReads, timetable.check_convergence(conditions, load));
            if faults.is_minority {
                add(Law::HarmlessMinority, Stage::Load, harmless_minority::check(conditions, offer, load));
            }
        }
        None => {
            add(Law::NoCollapse, Stage::Load, no_collapse::check_throughput(basis, offer, load));
            add(Law::NoCollapse, Stage::Load, no_collapse::check_bytes(basis, offer, load));
        }
    }
    add(Law::BoundedRetries, Stage::Load, bounded_retries::check_commands(conditions, offer, load));
    if let Some((before, after)) = run.record.idle_before.zip(run.record.idle_after) {
        add(Law::QuietAfterwards, Stage::LastReads, quiet::check(&conditions.point, &before, &after));
    }
    add_verdict(&mut checks, load);
    checks
}

/// After a collapse, keys stay unread and replicas lag. That law then explains an unknown verdict. A run
/// without any write has one, too, and the system is not at fault.
fn add_verdict(checks: &mut Vec<Check>, load: &Load) {
    let is_collapse = |it: &Check| matches!(it.law, Law::NoCollapse | Law::Recovery) && it.outcome.is_err();
    if !load.is_read_back && !checks.iter().any(is_collapse) {
        let broken = Broken("after the load, not all keys could be read".to_owned());
        checks.push(Check { law: Law::NoCollapse, stage: Stage::LastReads, outcome: Err(broken) });
    }
    let outcome = match load.verdict {
        Verdict::Unknown if load.has_only_reads || checks.iter().any(is_collapse) => return,
        verdict if verdict.holds() => Ok(()),
        verdict => Err(Broken(format!("{}: {}", verdict.name(), load.explanation))),
    };
    checks.push(Check { law: Law::Verdict, stage: Stage::Load, outcome });
}

/// A cluster that runs and never serves its clients has collapsed. Any other failure leaves no verdict.
fn of_failure(failure: &Failure, stage: Stage) -> Check {
    let (law, what) = match (failure, stage) {
        (Failure::Unserved, Stage::Opening) => (Law::NoCollapse, "not all sessions opened".to_owned()),
        (Failure::Unserved, _) => {
            (Law::NoCollapse, "not all keys could be written before the load".to_owned())
        }
        (Failure::Error(error), _) => (Law::Verdict, format!("the run ended without a verdict: {error}")),
    };
    Check { law, stage, outcome: Err(Broken(what)) }
}
