//! Bounded retries: they grow with the delayed operations, not with the length of an outage. Without faults
//! there are almost none.
//!
//! QUIC loses nothing while a connection lives. So a command needs another copy only after a connection or a
//! leader was replaced. Three copies allow for two such changes, and for one timeout. A client that looks for a
//! replica sends each one only a probe.

use std::time::Duration;

use qlab_os::model::census::Period;
use qlab_report::format::numbers::count;

use super::Broken;
use super::responses::Responses;
use crate::stack::conditions::Conditions;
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
    let allowed = sessions * (1 + probes_max(conditions));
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
        let of_fault = COPIES_MAX * under_way + conditions.sessions() * LANES * probes_max(conditions);
        allowed += COPIES_MAX * delayed + offer.faults.faults().len() as u64 * of_fault;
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

/// The probes with which a session finds a replica that serves. A client that counts votes addresses all replicas with each probe.
/// Any other client tries one at a time.
fn probes_max(Conditions { point, .. }: &Conditions) -> u64 {
    COPIES_MAX * if point.system.about().tolerates_byzantine { 1 } else { point.replicas.into() }
}
