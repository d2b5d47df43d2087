//! No collapse: more outstanding requests, or an overload, do not lower the throughput. If a link is the
//! limit, it carries useful bytes.
//!
//! A request that waits in a queue costs nothing, so a server that does each piece of work once keeps its
//! throughput at any depth.
//!
//! A closed loop begins with one wave of requests. Until its operations have spread out, the links, cores and
//! disks work one after the other, and the congestion windows have not found the links' rates. So a loop
//! that misses a bound within its first waves is made again, for longer, and that run is judged.

use std::time::Duration;

use qlab_loadgen::keys::KeyDistribution;
use qlab_report::format::numbers::{bytes, count};

use super::{Broken, quiet, siblings};
use crate::plan::{Factor, Fault, Kind, Point};
use crate::stack::capacity::{Basis, Capacity, MIX_OPERATIONS_MIN, outstanding_max, throughput_per_s};
use crate::stack::conditions::Conditions;
use crate::stack::machine::LARGE_BYTES;
use crate::stack::numbers::percent;
use crate::stack::runs::{Arrivals, Load, Offer};

/// The share of the capacity that must be left. The rest allows for the sizes of batches, and for short runs.
const THROUGHPUT_SHARE_MIN: f64 = 0.8;
/// The same for a control. A short loop ends before the first compaction, which may write as much as the log.
const CONTROL_SHARE_MIN: f64 = 0.5;
/// An eventually consistent store may also leave two thirds of the work of a short loop for the rounds after
/// it, and reads of new keys return nothing at first.
const DEFERRING_CONTROL_SHARE_MIN: f64 = 1.0 / 3.0;
/// The use from which a link counts as the limit, and how many times the needed bytes it may then carry.
const FULL_LINK: f64 = 0.8;
const BYTES_FACTOR_MAX: f64 = 2.0;
/// The headers, votes and signatures of an operation for each pair of replicas, if it shares none of them.
const PAIR_BYTES: f64 = 512.0;
/// The longest wait in the deep queue. Clients give an operation up after 10 s, which is no collapse.
const QUEUE_TIME_MAX: Duration = Duration::from_secs(4);
/// The shortest deep loop, in timeouts of its clients. Retries must have time to begin.
const TIMEOUTS_MIN: f64 = 1.5;
/// The length of a loop that is made again, in times that the capacity needs for its outstanding requests.
const WAVES: f64 = 4.0;
/// Its shortest length, in which NewReno leaves its initial window.
const REPEATED_LENGTH_MIN: Duration = Duration::from_secs(2);
/// The load around an overload, as a share of the capacity. The overload doubles it.
const AROUND_OVERLOAD: f64 = 0.75;
/// The time before the overload and after it, and its length.
const OVERLOAD_MARGIN: Duration = Duration::from_millis(500);
const OVERLOAD_TIME: Duration = Duration::from_secs(2);

/// A closed loop that is deeper than the one that gave the capacity; `None` if a plan allows none.
pub(super) fn deep_queue(basis: &Basis<'_>, depth: f64) -> Option<Offer> {
    let Basis { conditions, capacity } = basis;
    let least = f64::from(2 * capacity.outstanding);
    let queue_max = capacity.per_s * QUEUE_TIME_MAX.as_secs_f64();
    let mut most = f64::from(outstanding_max(conditions)).min(queue_max);
    // Siblings may lower the throughput, which lengthens the wait.
    while most * siblings::byte_growth(&conditions.point, capacity.outstanding, most as u32) > queue_max {
        most *= 0.9;
    }
    if most < least {
        return None;
    }
    let outstanding = (least + depth * (most - least)).round() as u32;
    let length = conditions.point.client_timeout().mul_f64(TIMEOUTS_MIN);
    Some(Offer { is_quiet: Some(quiet::holds), ..Offer::closed(outstanding, length) })
}

/// An open loop that offers 1.5 times the capacity for a while. The backlog then lasts until the load ends.
/// If its siblings could make clients give up, the deepest queue that cannot takes its place.
pub(super) fn overload(basis: &Basis<'_>) -> Option<Offer> {
    let Basis { conditions, capacity } = basis;
    let [margin, duration] = [OVERLOAD_MARGIN, OVERLOAD_TIME].map(|time| conditions.stretched(time));
    let offer = Offer {
        arrivals: Arrivals::Open { per_s: AROUND_OVERLOAD * capacity.per_s },
        length: duration + 2 * margin,
        faults: [Fault { kind: Kind::Overload(Factor::TWICE), start: margin, duration }]
            .into_iter()
            .collect(),
        is_quiet: Some(quiet::holds),
    };
    let waiting = outstanding(basis, &offer);
    let growth = siblings::byte_growth(&conditions.point, capacity.outstanding, waiting);
    if f64::from(waiting - capacity.outstanding) * (growth - 1.0)
        > capacity.per_s * QUEUE_TIME_MAX.as_secs_f64()
    {
        deep_queue(basis, 1.0)
    } else {
        Some(offer)
    }
}

/// The longer loop that is judged in place of this one; `None` if this one is judged.
pub(super) fn longer_loop(basis: &Basis<'_>, offer: &Offer, load: &Load) -> Option<Offer> {
    let Arrivals::Closed { outstanding } = offer.arrivals else { return None };
    let holds = check_throughput(basis, offer, load).is_ok() && check_bytes(basis, offer, load).is_ok();
    // A longer run must not hide a stall or a missing verdict.
    if holds || !load.is_judged() || load.end().census.answers == 0 {
        return None;
    }
    // The first loop of a search has no capacity yet.
    let waves_s =
        if basis.capacity.per_s > 0.0 { WAVES * f64::from(outstanding) / basis.capacity.per_s } else { 0.0 };
    let length =
        basis.conditions.stretched(REPEATED_LENGTH_MIN).max(Duration::from_millis((1000.0 * waves_s) as u64));
    (length > offer.length).then(|| Offer { length, ..offer.clone() })
}

/// The system has a backlog from the start of the queue or the overload until it has answered everything.
pub(super) fn check_throughput(basis: &Basis<'_>, offer: &Offer, load: &Load) -> Result<(), Broken> {
    let capacity = basis.capacity;
    if load.end().census.answers == 0 {
        return Err(Broken(format!("{} completed no operation", offer.load())));
    }
    // The first loop of a search has no capacity yet.
    if capacity.outstanding == 0 {
        return Ok(());
    }
    let per_s = throughput_per_s(basis.conditions, load, offer.first_fault());
    let cause = if offer.faults.is_empty() { offer.load() } else { "the overload".to_owned() };
    let work = sibling_growth(basis, offer, load) * found_values(basis, load);
    // The allowances for a control and for this run must not multiply.
    let per_s_min =
        (THROUGHPUT_SHARE_MIN * capacity.per_s).max(control_share_min(basis) * capacity.first_per_s);
    let share_min = per_s_min / capacity.per_s * balance(basis.conditions, offer) / work;
    if per_s >= share_min * capacity.per_s {
        return Ok(());
    }
    Err(Broken(format!(
        "{cause} gave {}/s, {} of the {}/s of closed:{}; at least {} must be left",
        count(per_s),
        percent(per_s / capacity.per_s),
        count(capacity.per_s),
        capacity.outstanding,
        percent(share_min)
    )))
}

/// The control of a capacity has given this throughput.
pub(super) fn check_control(basis: &Basis<'_>, per_s: f64) -> Result<(), Broken> {
    let (capacity, share_min) = (basis.capacity, control_share_min(basis));
    if per_s >= share_min * capacity.per_s {
        return Ok(());
    }
    Err(Broken(format!(
        "closed:{} gave {}/s at first, and {}/s in a longer run; at least {} must be left",
        capacity.outstanding,
        count(capacity.per_s),
        count(per_s),
        percent(share_min)
    )))
}

/// A new cluster has no siblings yet.
fn control_share_min(Basis { conditions, capacity }: &Basis<'_>) -> f64 {
    let point = &conditions.point;
    let defers_work = point.eventual().is_some() || reads_new_keys(point);
    let share_min = if defers_work { DEFERRING_CONTROL_SHARE_MIN } else { CONTROL_SHARE_MIN };
    share_min / siblings::work_growth(point, 1, capacity.outstanding)
}

/// An operation needs no more bytes than it takes in a short queue. Nor does it need more than a copy of its
/// value for each replica, from the client and in each round trip, plus the votes of all replicas to each
/// other.
pub(super) fn check_bytes(basis: &Basis<'_>, offer: &Offer, load: &Load) -> Result<(), Broken> {
    let point = &basis.conditions.point;
    let replicas = f64::from(point.replicas);
    let copies = replicas * f64::from(1 + point.system.about().quorum_round_trips);
    let by_formula = copies * f64::from(point.values.mean()) + replicas * replicas * PAIR_BYTES;
    let Capacity { unqueued_bytes, unqueued_operations, .. } = basis.capacity;
    let mut unqueued = if unqueued_operations >= MIX_OPERATIONS_MIN { unqueued_bytes } else { f64::INFINITY };
    if point.key_distribution == KeyDistribution::Fresh {
        // In that short run, reads of new keys may have found nothing. Later ones must return a value.
        unqueued = unqueued.max(point.mix.read_fraction() * f64::from(point.values.mean()));
    }
    let needed = by_formula.min(unqueued) * siblings::count(point, outstanding(basis, offer));
    // An eventually consistent store still spreads the first write of each key when the load begins.
    let spreading = if point.eventual().is_some() && point.preloads() { f64::from(point.keys) } else { 0.0 };
    let (answers, sent) = (load.end().census.answers.max(1) as f64, load.end().census.datagram_bytes as f64);
    let allowed = BYTES_FACTOR_MAX * needed * (answers + spreading);
    if load.link_use < FULL_LINK || sent <= allowed {
        return Ok(());
    }
    Err(Broken(format!(
        "a link was full, and an operation sent {}; it needs {}, and may send twice that",
        bytes(sent / answers),
        bytes(needed)
    )))
}

/// An overload adds half of the capacity to the queue, as far as the windows of the connections allow.
fn outstanding(Basis { conditions, capacity }: &Basis<'_>, offer: &Offer) -> u32 {
    match offer.arrivals {
        Arrivals::Closed { outstanding } => outstanding,
        Arrivals::Open { per_s } => {
            let excess = (Factor::TWICE.get() * per_s - capacity.per_s)
                * conditions.stretched(OVERLOAD_TIME).as_secs_f64();
            outstanding_max(conditions).min(capacity.outstanding + excess as u32)
        }
    }
}

/// The share of the capacity that an open loop can use. It gives all connections the same load, so without a
/// leader, the replica with the most connections ends last. A closed loop gives that one less.
fn balance(conditions: &Conditions, offer: &Offer) -> f64 {
    let Point { system, connections, replicas, placement, .. } = &conditions.point;
    if matches!(offer.arrivals, Arrivals::Closed { .. }) || system.has_leader() || placement.is_some() {
        return 1.0;
    }
    f64::from(*connections) / f64::from(connections.div_ceil(*replicas) * replicas.min(connections))
}

/// How many times siblings may raise the cost of an operation, from the capacity's loop to this run. On a full link, only bytes count.
fn sibling_growth(basis: &Basis<'_>, offer: &Offer, load: &Load) -> f64 {
    let overhead_bytes = if load.link_use < FULL_LINK { LARGE_BYTES } else { 0 };
    siblings::accepted_growth(
        &basis.conditions.point,
        overhead_bytes,
        basis.capacity.outstanding,
        outstanding(basis, offer),
    )
}

/// How many times the bytes of an operation have grown because more reads of new keys found a value, if a link
/// is full. No operation needs more than one value.
fn found_values(Basis { conditions, capacity }: &Basis<'_>, load: &Load) -> f64 {
    let point = &conditions.point;
    if !reads_new_keys(point) || load.link_use < FULL_LINK || capacity.answer_bytes <= 0.0 {
        return 1.0;
    }
    let needed = point.mix.read_fraction() * f64::from(point.values.mean());
    (load.answer_bytes().min(needed) / capacity.answer_bytes).max(1.0)
}

fn reads_new_keys(point: &Point) -> bool {
    point.key_distribution == KeyDistribution::Fresh && point.mix.read_fraction() > 0.0
}
