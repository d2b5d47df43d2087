//! Bounded retries: they grow with the delayed operations, not with the length of an outage. Without faults
//! there are almost none.
//!
//! QUIC loses nothing while a connection lives. So a command needs another copy only after a connection or a
//! leader was replaced. Three copies allow for two such changes, and for one timeout. A client that looks for a
//! replica sends the others only probes, which are copies of one read and one write of each session.

use std::time::Duration;

use qlab_os::model::census::Period;
use qlab_report::format::numbers::count;

use super::Broken;
use super::responses::Responses;
use crate::stack::conditions::Conditions;
use crate::stack::experiment::Experiment;
use crate::stack::observer::{Record, Stage};
use crate::stack::runs::{Load, Offer};

const COPIES_MAX: u64 = 3;
/// Reads and writes have their own probes.
const LANES: u64 = 2;
/// Without faults, one command in so many may be sent again, as it is when a new session finds its leader.
const CALM_ONE_IN: u64 = 100;

/// An opening is a delayed operation as long as the cluster has no leader.
pub(super) fn check_openings(conditions: &Conditions, record: &Record) -> Result<(), Broken> {
    let census = record.period(Stage::Opening).map(Period::sum).unwrap_or_default();
    let sessions = conditions.sessions();
    let allowed = sessions * (1 + COPIES_MAX * addressed(conditions, false));
    if census.openings <= allowed {
        return Ok(());
    }
    Err(Broken(format!(
        "{sessions} sessions sent {} openings, and discarded {} late answers; at most {allowed} may be sent",
        count(census.openings as f64),
        count(census.discarded_answers as f64)
    )))
}

pub(super) fn check_commands(conditions: &Conditions, offer: &Offer, load: &Load) -> Result<(), Broken> {
    let (end, all) = (load.end(), Responses::of(&load.slices));
    let (mut allowed, retries) = (end.census.commands / CALM_ONE_IN, end.census.retries);
    let situation = if offer.faults.is_overload_only() {
        // A client cannot tell a long queue from a leader that ignores it. It may probe once in a timeout.
        let timeouts = Duration::from_nanos(end.at_ns).div_duration_f64(load.client_timeout) as u64;
        let probes = all.slower_than(load.client_timeout).min(conditions.sessions() * timeouts);
        allowed += probes + conditions.sessions().min(end.census.commands);
        format!("without a fault, {} commands", count(end.census.commands as f64))
    } else {
        let usual = Responses::before(load, offer.first_fault()).quantile(0.99).min(load.client_timeout);
        let delayed = all.slower_than(usual);
        // A fault also strikes the operations that are under way, and these may still complete in time.
        let under_way = (end.census.commands as f64 * usual.div_duration_f64(offer.length)) as u64;
        let (faults, sessions) = (offer.faults.faults().len() as u64, conditions.sessions());
        let affected = delayed + faults * (under_way + sessions);
        let is_minority = matches!(&conditions.experiment, Experiment::Faults(it) if it.is_minority);
        let probes = (addressed(conditions, is_minority) - 1) * affected.min(faults * sessions * LANES);
        allowed += COPIES_MAX * (affected + probes);
        format!("{} delayed operations", count(delayed as f64))
    };
    if retries <= allowed {
        return Ok(());
    }
    Err(Broken(format!(
        "{situation} had {} retries; at most {} may be sent",
        count(retries as f64),
        count(allowed as f64)
    )))
}

/// A client that counts votes addresses all replicas with each retry. Any other client addresses one at a
/// time. It has no reason to try more than two while a single follower is faulty.
fn addressed(Conditions { point, .. }: &Conditions, is_minority: bool) -> u64 {
    if point.system.about().tolerates_byzantine {
        1
    } else if is_minority {
        2
    } else {
        point.replicas.into()
    }
}
