//! When a command is late, and what the client does about it.
//!
//! A connection loses nothing while it lives, so silence mostly means a queue. A command is *late* once it has
//! waited for the timeout, and for twice as long as recent answers of its group have taken. Then:
//!
//! - If a later command of its lane was answered, it was lost or ignored. It is sent again.
//! - If its group has named another leader, or has answered later commands, its connection moves. So it does
//!   if the group has answered another connection's probe since, and is now silent again. In a closed loop, a
//!   connection that still gets answers stays in spite of later ones, until the longest wait is over.
//! - Otherwise the whole group is silent. Only its scout moves, and the other connections wait: see `moving`.
//!
//! This follows TCP's loss detection by time, with a probe for the tail (RFC 8985).
//!
//! A Byzantine leader cannot starve a client by keeping a queue in motion. The wait ends well before a command
//! is given up. Where a replica may censor, probes and lost commands go to all replicas. If it then answers
//! nothing but the probe, all late commands count as lost. One such complaint takes at most 16 requests to all
//! replicas; the others go to the leader, as usual.
//!
//! Nor can it starve a client by closing connections. A command that is sent again for that reason stays late or
//! becomes late as before: its wait counts from its first attempt, or from the last move of its connection.

use std::time::Duration;

use qlab_kernel::mutant;

use super::lane::Op;
use super::session::{LaneKind, Opening};
use super::{Driver, Load, Retry, Source, nanoseconds};
use crate::mix::Class;

/// Shortest timeout of a sweep's writes, unless a replica may censor them. Where a session belongs to one
/// replica, leaving it during a stall would lose their outcomes.
const SWEEP_WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a group's timeout is doubled while it stays silent, at most.
const DOUBLINGS_MAX: u32 = 3;

/// What the answers of a group have shown.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// When a write, and a read, was last answered.
    answered_ns: [u64; 2],
    /// The latest time at which an answered write, and an answered read, was first sent. An answer to a
    /// repeated command may be that to its first copy.
    sent_ns: [u64; 2],
    /// Each answer counts as a sign of a queue for as long as it has taken.
    queued_until_ns: u64,
    /// Timeouts of the scout in a row. An answer to a probe does not end them: the commands that it releases
    /// may need longer than the timeout again.
    timeouts: u32,
    /// When an answer last released the commands of a connection.
    pub(super) released_ns: u64,
}

impl Progress {
    pub(super) fn note(&mut self, kind: LaneKind, Attempts { first_ns, last_ns }: Attempts, now_ns: u64) {
        self.answered_ns[kind as usize] = now_ns;
        self.sent_ns[kind as usize] = self.sent_ns[kind as usize].max(first_ns);
        self.queued_until_ns = self.queued_until_ns.max(now_ns + now_ns.saturating_sub(last_ns));
        if last_ns >= self.released_ns {
            self.timeouts = 0;
        }
    }

    /// When a command was last answered.
    pub(super) fn answered_ns(&self) -> u64 {
        self.answered_ns[0].max(self.answered_ns[1])
    }

    /// Whether a command was answered after `lately_ns` that may be ahead of one sent at `sent_ns`. Reads and
    /// writes share a stream, so a small read can wait behind large writes.
    fn is_moving(&self, kind: LaneKind, sent_ns: u64, lately_ns: u64) -> bool {
        LaneKind::BOTH.into_iter().any(|other| {
            let is_ahead = other == kind || self.sent_ns[other as usize] <= sent_ns;
            is_ahead && self.answered_ns[other as usize] > lately_ns
        })
    }

    /// How long the latest command that was answered has waited.
    pub(super) fn latest_wait_ns(&self) -> u64 {
        self.answered_ns().saturating_sub(self.sent_ns[0].max(self.sent_ns[1]))
    }
}

/// When an answered command or opening was sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempts {
    pub(super) first_ns: u64,
    pub(super) last_ns: u64,
}

impl From<&Op> for Attempts {
    fn from(op: &Op) -> Self {
        Self { first_ns: op.sent_ns, last_ns: op.attempt_ns }
    }
}

impl Driver {
    /// Acts on the late commands of a session's lane.
    pub(super) fn check_lane(&mut self, number: usize, kind: LaneKind, now_ns: u64) {
        let link = self.sessions[number].link;
        if !self.links[link].up {
            return;
        }
        let late_before_ns = self.late_before_ns(link, kind, now_ns);
        let session = &mut self.sessions[number];
        let opening_ns = match session.opening {
            Opening::Asked { at_ns } | Opening::Repeated { at_ns } if kind == LaneKind::Writes => at_ns,
            _ => u64::MAX,
        };
        if opening_ns < now_ns.saturating_sub(self.patience_ns(link, now_ns)) {
            return self.on_silence(link, kind, opening_ns, now_ns);
        }
        if let Some(since_ns) =
            self.replaced_wait_ns(number, kind).filter(|since_ns| *since_ns < late_before_ns)
        {
            return self.on_silence(link, kind, since_ns, now_ns);
        }
        let lane = self.sessions[number].lane_of(kind);
        if lane.oldest_attempt_ns() >= late_before_ns {
            return;
        }
        let mut overtaken_ns = lane.overtaken_before_ns();
        if kind == LaneKind::Reads && self.has_conflicts {
            // Unordered reads pass those that wait to be ordered. Only a write takes the same way.
            let progress = &self.by_group[self.groups.of_number(link)].progress;
            overtaken_ns = overtaken_ns.min(progress.sent_ns[LaneKind::Writes as usize]);
        }
        let lost = lane.park_before(late_before_ns.min(overtaken_ns), usize::MAX);
        let oldest_ns = lane.oldest_attempt_ns();
        self.results.counters.timeouts += lost as u64;
        if lost > 0 && self.may_be_censored {
            // Complaints about one lane must not put off the timeouts of the others.
            self.park_late(link, now_ns);
            self.complain(link, now_ns);
        } else if lost > 0 {
            self.resend_parked(number, now_ns);
        }
        if self.links[link].up && oldest_ns.max(self.links[link].up_ns) < late_before_ns {
            self.on_silence(link, kind, oldest_ns, now_ns);
        }
    }

    /// Since when a lane has waited, if its connection was replaced meanwhile. Its attempts do not show that time.
    fn replaced_wait_ns(&mut self, number: usize, kind: LaneKind) -> Option<u64> {
        let session = &mut self.sessions[number];
        let link = &self.links[session.link];
        let since_ns = session.lane_of(kind).first_sent_ns().max(link.moved_ns);
        (since_ns < link.up_ns).then_some(since_ns)
    }

    /// A lane has had no answer to anything that it has sent since `since_ns`.
    fn on_silence(&mut self, link: usize, kind: LaneKind, since_ns: u64, now_ns: u64) {
        let group = self.groups.of_number(link);
        let progress = &self.by_group[group].progress;
        let lately_ns = now_ns.saturating_sub(nanoseconds(self.config.timeout));
        // Without a leader, the queues of replicas move at different speeds. A closed loop bounds them, so a move
        // would only send their commands again.
        let is_served = !self.may_be_censored
            && matches!(self.load, Load::Closed { .. })
            && self.links[link].answered_ns[kind as usize] > lately_ns
            && now_ns.saturating_sub(self.first_sent_ns(link)) < self.patience_max_ns();
        mutant!("client: a closed loop leaves a slow replica", is_served = false);
        let is_overtaken = progress.sent_ns[kind as usize] > since_ns && !is_served;
        let is_moving = progress.is_moving(kind, since_ns, lately_ns);
        // The group has served a connection that it had left waiting too, and has nothing more to answer.
        let is_passed_over = progress.released_ns > since_ns && progress.timeouts == 0 && !is_moving;
        if self.is_held(link) {
            self.park_late(link, now_ns);
        } else if self.is_served_only_by_probes(link, kind) {
            self.park_up_to(usize::MAX, link, now_ns);
            self.complain(link, now_ns);
        } else if is_overtaken || is_passed_over || self.has_new_leader(link) {
            self.park_late(link, now_ns);
            self.leave(link, now_ns);
        } else if is_moving && !self.may_be_censored {
            // The group still answers older commands. Leaving would only lengthen its queue.
        } else if self.take_scouting(link, now_ns) {
            self.park_late(link, now_ns);
            self.by_group[group].progress.timeouts += 1;
            self.leave(link, now_ns);
        } else {
            self.links[link].is_probing = true;
        }
    }

    /// Marks the late commands of a connection to be sent again. Where a replica may censor, the connection
    /// stays, and so the oldest of each lane is enough.
    fn park_late(&mut self, link: usize, now_ns: u64) {
        self.park_up_to(if self.may_be_censored { 1 } else { usize::MAX }, link, now_ns);
    }

    fn park_up_to(&mut self, count_max: usize, link: usize, now_ns: u64) {
        for kind in LaneKind::BOTH {
            let late_before_ns = self.late_before_ns(link, kind, now_ns);
            for number in self.sessions_of(link) {
                let is_late =
                    self.replaced_wait_ns(number, kind).is_some_and(|since_ns| since_ns < late_before_ns);
                let before_ns = if is_late { u64::MAX } else { late_before_ns };
                let parked = self.sessions[number].lane_of(kind).park_before(before_ns, count_max);
                self.results.counters.timeouts += parked as u64;
                if parked > 0 {
                    self.resend_parked(number, now_ns);
                }
            }
        }
    }

    /// Commands that were last sent before the returned time are late. Writes that must not be sent twice
    /// never are: they go on waiting.
    fn late_before_ns(&self, link: usize, kind: LaneKind, now_ns: u64) -> u64 {
        let before_ns = now_ns.saturating_sub(self.patience_ns(link, now_ns));
        let is_preloading = matches!(self.source, Source::Sweep { class: Class::Write, end: 1.., .. });
        match (kind, self.config.retry) {
            (LaneKind::Writes, Retry::ReadsOnly) => 0,
            (LaneKind::Writes, Retry::SameNumber) if is_preloading && !self.may_be_censored => {
                before_ns.min(now_ns.saturating_sub(nanoseconds(SWEEP_WRITE_TIMEOUT)))
            }
            _ => before_ns,
        }
    }

    /// How long a command may wait. The timeout doubles from the third one in a row, so a failover that meets
    /// one more silent replica is not delayed.
    pub(super) fn patience_ns(&self, link: usize, now_ns: u64) -> u64 {
        let progress = &self.by_group[self.groups.of_number(link)].progress;
        let doublings = progress.timeouts.saturating_sub(1).min(DOUBLINGS_MAX);
        let timeout_ns = nanoseconds(self.config.timeout);
        let mut latency_ns = progress.queued_until_ns.saturating_sub(now_ns);
        let has_writes = |number: usize| self.sessions[number].writes.has_sent();
        if self.has_bound_sessions && self.sessions_of(link).any(has_writes) {
            // A move loses the outcomes of writes, so the client would never learn that they only take long.
            latency_ns = latency_ns.max(self.round_trip_ns.unwrap_or(0));
        }
        let patience_ns = timeout_ns.saturating_mul(1 << doublings).saturating_add(2 * latency_ns);
        patience_ns.min(self.patience_max_ns()).max(timeout_ns)
    }

    /// When the oldest command of a connection was first sent.
    fn first_sent_ns(&self, link: usize) -> u64 {
        let sessions = self.sessions_of(link).map(|number| &self.sessions[number]);
        sessions.map(|it| it.writes.first_sent_ns().min(it.reads.first_sent_ns())).min().unwrap_or(u64::MAX)
    }

    /// The longest wait leaves time for another attempt before a command is given up.
    fn patience_max_ns(&self) -> u64 {
        nanoseconds(self.config.give_up) / 4 * 3
    }
}
