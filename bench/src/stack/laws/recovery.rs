//! Recovery: at up to half of the capacity, the backlog is gone soon after the last fault ends, and an
//! eventually consistent store converges.
//!
//! The deadline is the sum of three times, from the end of the last fault:
//!
//! 1. The *restart*, if a replica was killed.
//! 2. The *failover*: the client's timeout and two elections, since one may fail. A timer that doubles, such
//!    as QUIC's probe timeout (RFC 9002 §6.2.1) or PBFT's view timeout, may instead be as long as the faults
//!    were. The longer of the two is the *outage*.
//! 3. Three times the backlog of one outage, divided by the spare capacity. Clients are unserved for at most
//!    two outages, which leaves a margin of a half.
//!
//! A backlog makes siblings, and those lower the capacity. The half is of that lower capacity.

use std::time::Duration;

use qlab_os::model::Work;
use qlab_report::format::numbers::count;
use qlab_transport::Congestion;

use super::responses::Responses;
use super::siblings;
use super::{Broken, quiet};
use crate::measure::load::FAULT_SLICE;
use crate::plan::{Point, ROUND_TRIP_MIN};
use crate::stack::capacity::Basis;
use crate::stack::conditions::Conditions;
use crate::stack::experiment::Faults;
use crate::stack::machine::SEND;
use crate::stack::numbers::{percent, seconds};
use crate::stack::runs::{Arrivals, Load, Offer};

/// The longest election, in round trips of at least [`ROUND_TRIP_MIN`]. This is an assumption about the
/// system's timeouts: the Raft paper (§5.6) puts them one order of magnitude above the round trip.
const ELECTION_ROUND_TRIPS: u32 = 13;
const RATE_PER_S_MIN: f64 = 1.0;
/// The share of the capacity up to which the law holds.
const LOAD_SHARE_MAX: f64 = 0.5;
/// The highest rate, and the most traffic on all links together. More would take long to simulate.
const RATE_PER_S_MAX: f64 = 8000.0;
const BYTES_PER_S_MAX: f64 = 10e6;
const DRAIN_FACTOR: f64 = 3.0;
/// The load before the faults, and after the deadline: at least this time, and time for so many operations.
const CALM_MIN: Duration = Duration::from_millis(800);
const CALM_OPERATIONS: f64 = 20.0;
/// An operation is prompt within the client's timeout, or within so many times the p99 before the faults.
/// It never is after a whole failover.
const PROMPT_FACTOR: u32 = 3;
/// The share of prompt operations after the deadline. A store may go on refusing the share that it refused
/// before the faults, as one with siblings does if more writes of a key are concurrent than it holds.
const PROMPT_SHARE_MIN: f64 = 0.9;
/// A replica's sends for a new connection: three for the handshake, four probes of the MTU, and the first answer.
const HANDSHAKE_SENDS: u32 = 8;
/// What NewReno adds to its window in each round trip, at least (RFC 9002 §7.3.3).
const DATAGRAM_BYTES: f64 = 1200.0;
/// The time to which a busy replica limits a turn of its loop.
const TURN: Duration = Duration::from_millis(50);
/// The bytes of an operation in a connection besides its value.
pub(super) const OPERATION_BYTES: f64 = 100.0;

/// The rate of a load with faults, and its times from its start.
pub(super) struct Timetable {
    per_s: f64,
    /// The time in which clients and replicas get around a failed replica.
    failover: Duration,
    /// When the first fault begins, and when the last one ends.
    struck: Duration,
    pub(super) healed: Duration,
    /// When killed replicas must serve again; `None` if none is killed.
    restarted: Option<Duration>,
    deadline: Duration,
    /// The load goes on for a while after the deadline.
    end: Duration,
}

impl Timetable {
    pub(super) fn of(basis: &Basis<'_>, faults: &Faults) -> Self {
        let Basis { conditions, capacity } = basis;
        let faulty = Point { faults: faults.beginning_at(Duration::ZERO), ..conditions.point.clone() };
        let failover = faulty.client_timeout() + 2 * election(conditions);
        let outage = failover.max(faults.span());
        let per_s_max = RATE_PER_S_MAX.min(BYTES_PER_S_MAX / capacity.unqueued_bytes);
        let assured_per_s = assured_per_s(conditions, capacity.per_s);
        let mut per_s = (faults.load_share * assured_per_s).min(per_s_max);
        if faults.has_loss() && conditions.point.congestion == Congestion::NewReno {
            per_s = per_s.min(rate_after_loss_per_s(conditions, outage));
        }
        // The writes of a backlog are concurrent. If their siblings leave no spare capacity, the backlog keeps itself up.
        let sibling_cost = |per_s: f64| {
            siblings::work_growth(
                &conditions.point,
                capacity.outstanding,
                (per_s * outage.as_secs_f64()) as u32,
            )
        };
        while per_s * sibling_cost(per_s) > LOAD_SHARE_MAX * assured_per_s {
            per_s *= 0.9;
        }
        let per_s = per_s.max(RATE_PER_S_MIN);
        let calm = whole_slices(
            conditions.stretched(CALM_MIN).max(Duration::from_secs_f64(CALM_OPERATIONS / per_s)),
        );
        let healed = calm + faults.span();
        let last_kill =
            faults.faults.iter().filter(|fault| fault.kind.kills()).map(|fault| fault.start).max();
        let restarted = last_kill
            .map(|start| healed + restart(conditions, per_s * (calm + start).as_secs_f64(), capacity.per_s));
        let drain = outage.mul_f64(DRAIN_FACTOR * per_s / (assured_per_s - per_s).max(per_s));
        let deadline = whole_slices(restarted.unwrap_or(healed) + outage + drain);
        Self { per_s, failover, struck: calm, healed, restarted, deadline, end: deadline + calm }
    }

    pub(super) fn offer(&self, faults: &Faults) -> Offer {
        Offer {
            arrivals: Arrivals::Open { per_s: self.per_s },
            length: self.end,
            faults: faults.beginning_at(self.struck),
            is_quiet: Some(quiet::holds),
        }
    }

    /// Judges the operations that are due after the deadline, and the backlog meanwhile.
    pub(super) fn check_backlog(&self, load: &Load) -> Result<(), Broken> {
        let bound = seconds(self.deadline - self.healed);
        let before = Responses::before(load, self.struck);
        let after = load.slices_between(self.deadline, self.end);
        let prompt = (PROMPT_FACTOR * before.quantile(0.99)).clamp(load.client_timeout, self.failover);
        let (usual_share, share) = (before.share_within(prompt), Responses::of(after).share_within(prompt));
        if share < PROMPT_SHARE_MIN * before.share_accepted() {
            return Err(Broken(format!(
                "{bound} after the faults, {} of new operations completed within {}; before them, {} did",
                percent(share),
                seconds(prompt),
                percent(usual_share)
            )));
        }
        // By Little's law, prompt operations cannot make a longer queue.
        let (usual, mut backlog) = ((self.per_s * prompt.as_secs_f64()).ceil() as u64, 0_u64);
        for (number, slice) in load.slices.iter().enumerate() {
            backlog = (backlog + slice.offered).saturating_sub(slice.completed + slice.abandoned);
            if number + after.len() >= load.slices.len() && backlog <= usual {
                return Ok(());
            }
        }
        let [backlog, usual] = [backlog, usual].map(|operations| count(operations as f64));
        Err(Broken(format!(
            "{bound} after the faults, {backlog} operations still waited; at most {usual} may"
        )))
    }

    /// By the deadline, the replicas have had the capacity to repair what they missed. So they are equal one
    /// failover after the load, which is time for the last writes to spread. Only a write whose coordinator
    /// was killed may have to wait for the store's own interval of repair.
    pub(super) fn check_convergence(&self, conditions: &Conditions, load: &Load) -> Result<(), Broken> {
        let Some(eventual) = conditions.point.eventual() else { return Ok(()) };
        let repaired = self.restarted.map(|restarted| restarted + eventual.repair_interval);
        let allowed = self.failover + repaired.unwrap_or_default().saturating_sub(self.end);
        let took = match load.converged_after {
            Some(after) if after <= allowed => return Ok(()),
            Some(after) => format!("converged {} after the load", seconds(after)),
            None => "never converged".to_owned(),
        };
        Err(Broken(format!(
            "the replicas {took}; they may take {}, since the faults had ended {} before it did",
            seconds(allowed),
            seconds(self.end - self.healed)
        )))
    }
}

/// The time in which replicas notice that one has failed, and take over its work.
pub(super) fn election(conditions: &Conditions) -> Duration {
    ELECTION_ROUND_TRIPS * conditions.round_trip().max(ROUND_TRIP_MIN)
}

/// The capacity that a backlog can count on. Groups that share a core get equal parts of it from the kernel,
/// and a group without a backlog still uses its part, for smaller batches.
/// Without a leader, the connections of a faulty replica
/// move to the others, and the one that then has the most limits the load.
fn assured_per_s(conditions: &Conditions, capacity_per_s: f64) -> f64 {
    let Point { system, connections, replicas, placement, .. } = &conditions.point;
    let per_s = capacity_per_s / f64::from(sharing(conditions));
    if system.has_leader() || placement.is_some() || *replicas == 1 {
        return per_s;
    }
    per_s * f64::from(*connections)
        / f64::from(connections.div_ceil(replicas - 1) * replicas.min(connections))
}

/// The replicas on one core.
fn sharing(conditions: &Conditions) -> u32 {
    u32::from(conditions.point.groups).div_ceil(conditions.machine.cores)
}

/// A replica executes its log again, which is no slower than the capacity. The log has the `operations` of
/// the load, and the first write of each key. The replica also makes a handshake for each session.
fn restart(conditions: &Conditions, operations: f64, capacity_per_s: f64) -> Duration {
    let preloaded = if conditions.point.preloads() { conditions.point.keys } else { 0 };
    let handshake = Duration::from_nanos(Work::Signatures(3).time_ns()) + HANDSHAKE_SENDS * SEND;
    let handshakes = handshake * conditions.sessions() as u32;
    Duration::from_secs_f64((f64::from(preloaded) + operations) / capacity_per_s)
        + handshakes.div_f64(conditions.machine.speed)
}

/// Random loss shrinks the congestion window, and NewReno then needs a round trip for each datagram of it.
/// So a load with loss is no higher than the window that grows within an outage can carry. A replica with a backlog
/// reads acknowledgements once in a turn. That counts between sites, and for each group that shares a core.
fn rate_after_loss_per_s(conditions: &Conditions, outage: Duration) -> f64 {
    if sharing(conditions) == 1 && conditions.round_trip().is_zero() {
        return f64::INFINITY;
    }
    let round_trip_s = (conditions.round_trip() + sharing(conditions) * TURN).as_secs_f64();
    let window_bytes = DATAGRAM_BYTES * outage.as_secs_f64() / round_trip_s;
    window_bytes / round_trip_s / (f64::from(conditions.point.values.mean()) + OPERATION_BYTES)
}

fn whole_slices(time: Duration) -> Duration {
    FAULT_SLICE * time.as_nanos().div_ceil(FAULT_SLICE.as_nanos()) as u32
}
