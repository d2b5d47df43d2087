//! A harmless minority: a slow or returning follower causes no election, and does not stall the clients of a
//! healthy quorum.
//!
//! The p99 stays within three times that before the fault, plus two times that no protocol can avoid:
//!
//! - The leader sends the follower what it has missed. A sender that is paced by acknowledgements has at most one window of QUIC
//!   ahead of other traffic, on its link and on its core.
//! - The next nearest quorum may be farther away, by up to the longest round trip in each of two phases.

use std::time::Duration;

use qlab_os::model::Work;
use qlab_transport::STREAM_WINDOW_BYTES;

use super::Broken;
use super::recovery::{OPERATION_BYTES, election};
use super::responses::Responses;
use crate::plan::Point;
use crate::stack::conditions::Conditions;
use crate::stack::numbers::seconds;
use crate::stack::runs::{Load, Offer};

const LATENCY_FACTOR_MAX: u32 = 3;
const PHASES_MAX: u32 = 2;
/// A byte is encrypted, put into a datagram, and copied by the kernel. Each costs about the same.
const BYTE_PASSES: u64 = 3;

pub(super) fn check(conditions: &Conditions, offer: &Offer, load: &Load) -> Result<(), Broken> {
    let (point, fault) = (&conditions.point, offer.faults.faults()[0]);
    let elections = load.end().census.elections - load.sample_at(fault.start).census.elections;
    if elections > 0 {
        return Err(Broken(format!("the fault of one follower caused elections: {elections}")));
    }
    let before = Responses::before(load, fault.start).quantile(0.99);
    let allowed = LATENCY_FACTOR_MAX * before
        + catch_up_time(conditions, offer, load)
        + PHASES_MAX * conditions.round_trip();
    let check = |when: &str, (from, to), quantile: f64, allowed: Duration| {
        let latency = Responses::of(load.slices_between(from, to)).quantile(quantile);
        if latency <= allowed {
            return Ok(());
        }
        let (rank, [latency, before, allowed]) = (100.0 * quantile, [latency, before, allowed].map(seconds));
        Err(Broken(format!(
            "{when}, p{rank:.0} was {latency}; p99 was {before} before, so it may be {allowed}"
        )))
    };
    if point.system.has_leader() {
        return check("from the fault of one follower on", (fault.start, offer.length), 0.99, allowed);
    }
    // Without a leader, the victim serves its share of the clients, who have no healthy quorum. Operations
    // that conflict with theirs wait until those are recovered (Moraru et al., SOSP 2013, §4.7). Such a low
    // quantile would hide a stall in a long time, so the fault and the return are judged apart.
    let (quantile, election) = (0.99 - 1.0 / f64::from(point.replicas), election(conditions));
    let noticed = fault.start + load.client_timeout + election;
    check("while one replica was faulty", (fault.start, fault.end()), quantile, allowed + election)?;
    // By then, the clients of a silent victim have left it. A slow disk still answers them, and a move could lose the outcomes of writes.
    let slowdown = Point { faults: offer.faults.clone(), ..point.clone() }.slowdown();
    check("after the failover from one faulty replica", (noticed, fault.end()), 0.99, allowed + slowdown)?;
    check("when one replica returned", (fault.end(), fault.end() + 2 * election), quantile, allowed)
}

/// The time that the missed bytes take on the link, or to be encrypted and copied, whichever is longer.
fn catch_up_time(conditions: &Conditions, offer: &Offer, load: &Load) -> Duration {
    let (Conditions { point, machine, .. }, fault) = (conditions, offer.faults.faults()[0]);
    let missed = load
        .slices_between(fault.start, fault.end() + election(conditions))
        .iter()
        .map(|slice| slice.offered);
    let missed_bytes = missed.sum::<u64>() as f64 * (f64::from(point.values.mean()) + OPERATION_BYTES);
    let bytes = missed_bytes.min(STREAM_WINDOW_BYTES.into());
    let on_link = Duration::from_secs_f64(bytes / machine.link_bytes_per_s());
    let work = Duration::from_nanos(BYTE_PASSES * Work::Bytes(bytes as usize).time_ns());
    on_link.max(work.div_f64(machine.speed))
}
