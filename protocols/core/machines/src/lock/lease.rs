//! Leases without synchronised clocks: how long the service keeps a lease, how long its holder may rely on it, and how the
//! service derives its time from the clocks of many replicas.
//!
//! Let every clock's rate lie within 1 ± ρ of true time, ρ = [`CLOCK_DRIFT_PPM_MAX`]. A tick names the tick before it, and the
//! time that its proposer's clock has measured since the proposer *executed* that tick. The service accepts one successor of each
//! tick. So successive ticks count disjoint intervals of true time, each between the commits of its two ticks, whichever replica
//! leads and however often a tick is proposed, delayed or repeated. The sum of these intervals is *service time*. It passes at
//! most 1 + ρ times as fast as true time. It may pass more slowly, if there is no leader, a tick is lost, or a tick is cut at
//! [`TICK_NS_MAX`]. Then leases last longer: clients wait longer, and safety is not affected.
//!
//! A renewal is committed between two ticks, and the first tick after it may count time from before it. So a lease runs from the
//! *next* tick, which is committed after the renewal was sent. From there the service waits [`kept_ns`] = ttl·(1 + ρ), at least
//! ttl of true time. The holder counts [`believed_ns`] = ttl·(1 − ρ) on its own clock from the time when it *sent* the renewal,
//! at most ttl of true time. Hence the holder stops using its locks before the service ends the lease.
//!
//! Ticks are sent in [a session of the replicas' own](INTERNAL_SESSION), each under its own number. So it does not matter which
//! replica proposes them and how often. Clients use other sessions and cannot make time pass.
//!
//! Where replicas may be Byzantine, every replica makes each tick, and all ticks count [`TICK_INTERVAL`]. The protocol commits one only
//! after a correct replica has made it. That replica is the proposer of the argument above.
//!
//! All this relies on ρ. A process that is paused between reading its clock and acting, or a host that was suspended together
//! with its clock, may act after its lease has ended. So a resource that must not be damaged checks fencing tokens.

use std::time::Duration;

use qlab_kernel::{Batch, BatchBuilder, Outcome, Sequence, Time, mutant};

use super::{Command, RENEWED};
use crate::service::INTERNAL_SESSION;

/// Largest error of a clock's rate, in millionths. Leases rely on it; replicas and holders must use the same value.
pub const CLOCK_DRIFT_PPM_MAX: u64 = 10_000;
/// The shortest time to live, in nanoseconds.
pub const TTL_NS_MIN: u64 = 1_000_000;
/// The longest time to live, in nanoseconds: an hour.
pub const TTL_NS_MAX: u64 = 3_600_000_000_000;
/// The most nanoseconds that one tick counts. This limits the harm of a wrong tick.
pub const TICK_NS_MAX: u64 = 1_000_000_000;
/// How often a leader proposes a tick. A lease may end late by this much, and each tick adds 85 bytes to the log.
pub const TICK_INTERVAL: Duration = Duration::from_millis(50);

/// How long the service keeps a lease, in service time, from the tick after the renewal.
#[must_use]
pub fn kept_ns(ttl_ns: u64) -> u64 {
    ttl_ns + drift_ns(ttl_ns)
}

/// How long a holder may rely on its lease, by its own clock, from the time when it sent the renewal.
#[must_use]
pub fn believed_ns(ttl_ns: u64) -> u64 {
    ttl_ns - drift_ns(ttl_ns)
}

/// Rounded up, which is the safe direction for the service and for the holder.
fn drift_ns(ttl_ns: u64) -> u64 {
    let drift_ppm_max = mutant!(CLOCK_DRIFT_PPM_MAX, "locks: leases ignore clock drift", 0);
    (ttl_ns * drift_ppm_max).div_ceil(1_000_000)
}

/// A client's view of its owner's lease: whether it may still use the locks that it was granted.
#[derive(Clone, Debug)]
pub struct Holder {
    ttl_ns: u64,
    /// The renewal that was sent last, and the time when it was first sent: a retry is the same request.
    renewal: Option<(Sequence, Time)>,
    /// The time when the last answered renewal was first sent; `None` if that renewal was refused.
    renewed: Option<Time>,
}

impl Holder {
    /// A holder without a lease yet. Opening an owner counts as its first renewal.
    #[must_use]
    pub const fn new(ttl_ns: u64) -> Self {
        Self { ttl_ns, renewal: None, renewed: None }
    }

    /// Call this before a renewal is sent, for the first time or again.
    pub fn ask(&mut self, number: Sequence, now: Time) {
        if self.renewal.is_none_or(|(renewal, _)| renewal != number) {
            self.renewal = Some((number, now));
        }
    }

    /// Processes an answer. Returns whether the holder may rely on its lease now. Only answers to the last renewal have an effect.
    pub fn hear(&mut self, number: Sequence, outcome: Outcome, now: Time) -> bool {
        if let Some((_, sent)) = self.renewal.take_if(|(renewal, _)| *renewal == number) {
            mutant!("locks: a client counts its lease from the reply instead of the request", sent = now);
            let granted = matches!(outcome.status, RENEWED | super::OPENED);
            self.renewed = granted.then_some(sent);
        }
        self.may_believe(now)
    }

    /// Whether the lease is valid, by the holder's clock. Call this before each use of a lock, and use the lock soon after.
    #[must_use]
    pub fn may_believe(&self, now: Time) -> bool {
        self.renewed.is_some_and(|sent| now.0.saturating_sub(sent.0) < believed_ns(self.ttl_ns))
    }
}

/// A replica's view of service time: what a tick may count if this replica proposes it.
#[derive(Clone, Debug, Default)]
pub struct Metronome {
    /// The last tick executed here, and the time when this replica noticed that.
    last_tick: Option<(u64, Time)>,
    /// The time when this replica last proposed a tick.
    proposed: Option<Time>,
    /// Whether a tick counts at most [`TICK_INTERVAL`], so that the due ticks of all replicas are equal.
    pub(crate) is_in_unison: bool,
}

impl Metronome {
    /// Call this after entries were executed or a snapshot was restored, with the state machine's [`ticks`](super::Locks::ticks)
    /// and a time that was read from the clock *afterwards*.
    pub fn hear(&mut self, ticks: u64, now: Time) {
        if self.last_tick.is_none_or(|(last_tick, _)| last_tick != ticks) {
            self.last_tick = Some((ticks, now));
        }
    }

    /// The tick that a leader proposes now; `None` before the first call of `hear`.
    #[must_use]
    pub fn tick(&self, now: Time) -> Option<Command<'static>> {
        let (after, since) = self.last_tick?;
        let until = if self.is_in_unison { now.min(since + TICK_INTERVAL) } else { now };
        Some(Command::Tick { after, elapsed_ns: until.0.saturating_sub(since.0) })
    }

    /// The time at which the next tick is due. A lost tick is proposed again after the same interval.
    #[must_use]
    pub fn due(&self) -> Option<Time> {
        let (_, executed) = self.last_tick?;
        Some(self.proposed.map_or(executed, |proposed| executed.max(proposed)) + TICK_INTERVAL)
    }

    /// The next tick as a request, if it is due.
    pub fn propose(&mut self, now: Time) -> Option<Batch> {
        let (after, _) = self.last_tick.filter(|_| self.due() <= Some(now))?;
        self.proposed = Some(now);
        let number = Sequence(after + 1);
        let mut builder = BatchBuilder::new();
        // A proposer does not know whether an earlier one has opened the session. Opening it twice is harmless.
        builder.begin(INTERNAL_SESSION, Sequence::ZERO, Sequence::ZERO);
        builder.begin(INTERNAL_SESSION, number, number);
        builder.push_bytes(&self.tick(now)?.to_bytes());
        Some(builder.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_service_keeps_a_lease_longer_than_its_holder_relies_on_it() {
        assert_eq!((kept_ns(1_000_000), believed_ns(1_000_000)), (1_010_000, 990_000));
        assert_eq!((kept_ns(1_000_001), believed_ns(1_000_001)), (1_010_002, 990_000));
        assert_eq!(kept_ns(TTL_NS_MAX), 3_636_000_000_000);
    }

    #[test]
    fn a_holder_counts_its_lease_from_the_first_sending_of_the_answered_renewal() {
        let renewed = Outcome::of(RENEWED);
        let mut holder = Holder::new(1_000_000);
        assert!(!holder.may_believe(Time(0)));
        holder.ask(Sequence(1), Time(100));
        holder.ask(Sequence(1), Time(500_000));
        assert!(holder.hear(Sequence(1), renewed, Time(600_000)));
        assert!(holder.may_believe(Time(990_099)) && !holder.may_believe(Time(990_100)));
        holder.ask(Sequence(2), Time(900_000));
        assert!(holder.hear(Sequence(1), renewed, Time(950_000)), "a repeated answer changes nothing");
        assert!(!holder.may_believe(Time(990_100)), "a repeated answer does not confirm the second renewal");
        assert!(holder.hear(Sequence(2), renewed, Time(1_000_000)));
        holder.ask(Sequence(3), Time(1_100_000));
        assert!(!holder.hear(Sequence(3), Outcome::of(super::super::NO_OWNER), Time(1_100_001)));
    }

    #[test]
    fn a_tick_counts_the_time_since_the_previous_tick_was_executed() {
        let mut metronome = Metronome::default();
        assert_eq!(metronome.tick(Time(5)), None);
        metronome.hear(7, Time(10));
        metronome.hear(7, Time(30));
        assert_eq!(metronome.tick(Time(50)), Some(Command::Tick { after: 7, elapsed_ns: 40 }));
        metronome.hear(8, Time(60));
        assert_eq!(metronome.tick(Time(61)), Some(Command::Tick { after: 8, elapsed_ns: 1 }));
    }
}
