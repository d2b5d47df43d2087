//! Reads that wait until their leader has confirmed its leadership, and the rounds of heartbeats that confirm it.
//!
//! A leader may answer a read from its own state once it is certain that no other replica led when the read arrived. Either of
//! two facts makes it certain:
//!
//! - Enough replicas have answered a round of heartbeats that began after the read arrived (Raft thesis §6.4: ReadIndex).
//! - Enough replicas have answered a round so recently that none of them votes for another leader yet (§6.4.1: a lease, which
//!   relies on clocks).
//!
//! Each protocol defines how many replicas are enough, and what else must hold. This module keeps the reads and counts the rounds.
//!
//! Nearby, one round is under way at a time, and the reads that arrive meanwhile share the next. Over a long round trip that would cost a
//! read half a round trip on average, so rounds overlap there. Safety does not depend on when a round begins: a read needs an answer to a
//! round that began after it arrived, and an answer confirms only its own round and earlier ones.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Batch, Commit, Effects, Protocol, Refusal, Ticket, Time, mutant};

use crate::intake::weight;

/// Rounds whose start times are kept. Forgetting older ones only makes the lease look shorter.
const OPEN_ROUNDS_MAX: Knob = Knob { usual: 64, tiny: 2 };
/// Rounds overlap if no round of this leader was confirmed faster than this. Queues lengthen a round, so only the fastest shows the distance.
const DISTANT: Duration = Duration::from_millis(1);
/// Most rounds that reads begin in one round trip. They begin at equal distances, so a read waits for up to this part of a round trip.
const ROUNDS_PER_TRIP: u32 = 8;
/// Reads begin no round while so many are unanswered. That leaves room for the periodic heartbeats of a long round trip.
const OVERLAP_MAX: usize = 2 * ROUNDS_PER_TRIP as usize;

/// A leader's waiting reads, and its rounds of heartbeats.
#[derive(Debug, Default)]
pub struct WaitingReads {
    queue: VecDeque<Waiting>,
    /// Bytes of the queries in `queue`, and their number.
    bytes: usize,
    commands: usize,
    /// The last round begun.
    round: u64,
    /// Rounds that too few replicas have answered yet, with their start times.
    open_rounds: VecDeque<(u64, Time)>,
    /// The last round that enough replicas have answered, with its start time.
    confirmed: Option<(u64, Time)>,
    /// The shortest time in which a round was confirmed.
    round_trip: Option<Duration>,
    /// The leader has asked a successor to take over. The successor need not wait for the lease to end, even if this leader has
    /// resumed.
    lease_given_up: bool,
}

#[derive(Debug)]
struct Waiting {
    ticket: Ticket,
    batch: Batch,
    /// The first round that begins after this read arrived.
    round: u64,
}

impl WaitingReads {
    /// Adds a read at the end.
    pub fn push(&mut self, ticket: Ticket, batch: Batch) {
        self.bytes += batch.len();
        self.commands += weight(&batch);
        let round =
            mutant!(self.round + 1, "reads: a round that began before a read confirms it", self.round);
        self.queue.push_back(Waiting { ticket, batch, round });
    }

    /// Number of waiting reads.
    #[must_use]
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    pub(crate) const fn commands(&self) -> usize {
        self.commands
    }

    /// Whether no read waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Bytes of the waiting reads.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether a round should begin for the reads that wait.
    #[must_use]
    pub fn want_round(&self, now: Time) -> bool {
        self.needs_round() && self.open_rounds.is_empty() || self.overlap_at().is_some_and(|at| at <= now)
    }

    /// When a round should begin although others are under way. The leader must flush then.
    #[must_use]
    pub fn overlap_at(&self) -> Option<Time> {
        let round_trip = self.round_trip.filter(|it| *it >= DISTANT)?;
        let (_, began) = self.open_rounds.back()?;
        let has_room = self.open_rounds.len() < OVERLAP_MAX.min(OPEN_ROUNDS_MAX.get());
        (self.needs_round() && has_room).then(|| *began + round_trip / ROUNDS_PER_TRIP)
    }

    /// Whether a read needs a round that has not begun.
    fn needs_round(&self) -> bool {
        self.queue.back().is_some_and(|read| read.round > self.round)
    }

    /// Begins a round. Returns its number.
    pub fn begin_round(&mut self, now: Time) -> u64 {
        self.round += 1;
        if self.open_rounds.len() == OPEN_ROUNDS_MAX.get() {
            self.open_rounds.pop_front();
        }
        self.open_rounds.push_back((self.round, now));
        self.round
    }

    /// The last round begun.
    #[must_use]
    pub const fn round(&self) -> u64 {
        self.round
    }

    /// Notes that enough replicas have answered every round up to `answered`.
    pub fn confirm(&mut self, now: Time, answered: u64) {
        while let Some((round, began)) = self.open_rounds.pop_front_if(|(round, _)| *round <= answered) {
            let took = now.since(began);
            self.round_trip = Some(self.round_trip.map_or(took, |shortest| shortest.min(took)));
            self.confirmed = Some((round, began));
        }
    }

    /// Ends the lease: from now on, only rounds confirm leadership.
    pub fn give_up_lease(&mut self) {
        self.lease_given_up = mutant!(true, "reads: a lease stays valid during a leadership transfer", false);
    }

    /// Whether no other leader can have been elected yet. The lease runs from the time when the round *began*: other replicas
    /// received it later, and refuse votes for at least as long from then.
    #[must_use]
    pub fn has_lease(&self, now: Time, lease: Duration) -> bool {
        let runs = |began| mutant!(now < began + lease, "reads: a lease never expires", true);
        !self.lease_given_up && self.confirmed.is_some_and(|(_, began)| runs(began))
    }

    /// Answers every read that needs no round after `confirmed_round`.
    pub fn answer<P: Protocol>(&mut self, confirmed_round: u64, effects: &mut Effects<P>) {
        while let Some(read) = self.queue.pop_front_if(|read| read.round <= confirmed_round) {
            self.bytes -= read.batch.len();
            self.commands -= weight(&read.batch);
            effects.commit(Commit::Query { ticket: read.ticket, batch: read.batch, unordered_in: None });
        }
    }

    /// Refuses all waiting reads, because another replica leads.
    pub fn refuse_all<P: Protocol>(&mut self, effects: &mut Effects<P>) {
        (self.bytes, self.commands) = (0, 0);
        for read in self.queue.drain(..) {
            effects.refuse(read.ticket, read.batch, Refusal::NotLeader(None));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_nanos(100);

    const MS: u64 = 1_000_000;

    /// Reads after rounds that took so long, with a round that began at 1 s and is under way, and a read that arrived after it.
    fn after_rounds(round_trips_ns: &[u64]) -> WaitingReads {
        let mut reads = WaitingReads::default();
        for &ns in round_trips_ns {
            let round = reads.begin_round(Time(0));
            reads.confirm(Time(ns), round);
        }
        reads.begin_round(Time(1_000 * MS));
        reads.push(Ticket(1), Batch::default());
        reads
    }

    #[test]
    fn nearby_reads_that_arrive_during_a_round_share_the_next_one_even_if_queues_have_grown() {
        for round_trips_ns in [&[][..], &[MS / 2, 50 * MS]] {
            let (mut reads, later) = (after_rounds(round_trips_ns), Time(2_000 * MS));
            assert!(!reads.want_round(later) && reads.overlap_at().is_none(), "a round is under way");
            reads.confirm(later, reads.round());
            assert!(reads.want_round(later), "the read arrived after that round began");
        }
    }

    #[test]
    fn distant_rounds_begin_an_eighth_of_a_round_trip_apart_while_reads_need_them() {
        let mut reads = after_rounds(&[16 * MS]);
        for eighth in 1..16 {
            let at = Time((1_000 + 2 * eighth) * MS);
            assert_eq!(reads.overlap_at(), Some(at));
            assert!(!reads.want_round(Time(at.0 - 1)) && reads.want_round(at));
            reads.begin_round(at);
            assert_eq!(reads.overlap_at(), None, "every read has its round");
            reads.push(Ticket(1), Batch::default());
        }
        assert!(!reads.want_round(Time(9_000 * MS)), "sixteen rounds are unanswered");
    }

    #[test]
    fn lease_runs_from_the_start_of_the_last_confirmed_round() {
        let mut reads = WaitingReads::default();
        assert!(!reads.has_lease(Time(0), LEASE));
        reads.begin_round(Time(1000));
        let second = reads.begin_round(Time(1050));
        reads.begin_round(Time(1090));
        reads.confirm(Time(1100), second);
        assert!(reads.has_lease(Time(1149), LEASE) && !reads.has_lease(Time(1150), LEASE));
        reads.give_up_lease();
        assert!(!reads.has_lease(Time(1051), LEASE));
    }
}
