//! Phase 1 of a candidate: what its quorum has accepted, and which values it lacks (Paxos Made Simple §2.2, P2c; §3).
//!
//! A promise names slots and ballots, not values. A ballot has one value per slot, so a candidate that accepted the slot in the
//! same ballot already has the value. This is the usual case, because a candidate and its quorum mostly followed the same leader
//! before. The candidate fetches a missing value from an acceptor that named it. Before it leads, it also learns every slot that
//! an acceptor knows to be chosen, like any replica that is behind.
//!
//! A long report takes several round trips, and is valid only in its ballot. If it outlasted the election timeout, every election would
//! begin it again. So a candidate that receives a new part, and an acceptor that has more to report, act as if they had heard a leader: they
//! start no election and grant no canvass. The acceptors that have finished are no quorum, so only replicas that have not promised can help
//! one of them to win. This is safe, because any replica may wait or ignore a candidate. It ends, because reports are finite and repeated
//! parts do not count for the candidate. The same goes for a candidate that receives a new value, and an acceptor
//! that is asked for a later slot than before in its promised ballot. Others may still elect a rival then, but
//! fetched values remain valid in the next ballot.
//!
//! A candidate repeats its fetches at short intervals. An acceptor ignores a repeated fetch while its answer
//! is under way. That equals a lost message, and ends when the transport has delivered or dropped the answer.

use std::collections::{BTreeMap, BTreeSet};

use qlab_kernel::knob::Knob;
use qlab_kernel::path::Fate;
use qlab_kernel::{Batch, Effects, Index, NodeId, Time, mutant};

use super::message::{Message, Run};
use super::{MultiPaxos, Role};
use crate::Ballot;

/// Maximum number of values requested at the same time.
const FETCHES_IN_FLIGHT: Knob = Knob { usual: 16, tiny: 1 };

/// State that only a candidate has.
#[derive(Debug, Default)]
pub(crate) struct Candidacy {
    /// The first slot that the candidate asks about.
    first: Index,
    /// The ballot of the leader that requested this election; zero if none did.
    handover: Ballot,
    /// When unanswered requests are repeated.
    pub(crate) retry_at: Time,
    promises: BTreeMap<NodeId, Report>,
    /// A quorum has promised. Later promises are ignored, so that the set of values to learn no longer grows.
    closed: bool,
    /// The value to propose is known for every slot up to here.
    known: Index,
    /// Slots whose values were requested and have not arrived.
    fetching: BTreeSet<Index>,
}

/// What one acceptor has reported in its promises.
#[derive(Debug)]
struct Report {
    chosen: Index,
    runs: Vec<Run>,
    /// The first slot that the acceptor has not reported yet; `None` once its report is complete.
    next: Option<Index>,
}

/// An answer to a fetch.
#[derive(Debug)]
pub(crate) struct SentValue {
    ballot: Ballot,
    index: Index,
    at: Time,
    /// The highest slot that was sent in this ballot.
    highest: Index,
}

impl Candidacy {
    pub(crate) fn new(first: Index, handover: Ballot, retry_at: Time) -> Self {
        Self { first, handover, retry_at, ..Self::default() }
    }

    /// The next prepare message for an acceptor.
    pub(crate) fn prepare_message(&self, peer: NodeId, ballot: Ballot) -> Message {
        let first = self.promises.get(&peer).and_then(|report| report.next).unwrap_or(self.first);
        Message::Prepare { ballot, first, handover: self.handover }
    }

    /// The last slot in which an acceptor has reported an accepted value.
    pub(crate) fn last(&self) -> Index {
        let last = |report: &Report| report.runs.last().map_or(Index::ZERO, |run| run.last);
        self.promises.values().map(last).max().unwrap_or_default()
    }

    fn has_reported_all(&self, peer: NodeId) -> bool {
        self.promises.get(&peer).is_some_and(|report| report.next.is_none())
    }

    /// The acceptor that knows the most slots to be chosen, and the last of them.
    fn furthest(&self) -> Option<(NodeId, Index)> {
        self.promises.iter().map(|(node, report)| (*node, report.chosen)).max_by_key(|(_, chosen)| *chosen)
    }

    /// The highest ballot in which a value was accepted in a slot, and an acceptor that has this value.
    fn highest(&self, index: Index) -> Option<(Ballot, NodeId)> {
        let accepted =
            |(node, report): (&NodeId, &Report)| report.ballot(index).map(|ballot| (ballot, *node));
        self.promises.iter().filter_map(accepted).max()
    }
}

impl Report {
    fn ballot(&self, index: Index) -> Option<Ballot> {
        let at = self.runs.partition_point(|run| run.last < index);
        self.runs.get(at).filter(|run| run.first <= index).map(|run| run.ballot)
    }
}

impl MultiPaxos {
    pub(super) fn on_promise(
        &mut self,
        now: Time,
        from: NodeId,
        (first, until): (Index, Option<Index>),
        chosen: Index,
        runs: Vec<Run>,
        effects: &mut Effects<Self>,
    ) {
        let Role::Preparing(candidacy) = &mut self.role else { return };
        if candidacy.closed {
            return;
        }
        let empty = Report { chosen, runs: Vec::new(), next: Some(candidacy.first) };
        let report = candidacy.promises.entry(from).or_insert(empty);
        if report.next != Some(first) {
            return;
        }
        report.chosen = report.chosen.max(chosen);
        report.runs.extend(runs);
        report.next = until.map(Index::next);
        if until.is_some() {
            effects.send(from, candidacy.prepare_message(from, self.promised));
            self.election_timer.hear_leader(now);
        }
    }

    /// Becomes leader once a quorum has reported everything and this replica has every value that may have been chosen.
    pub(super) fn conclude_phase_1(&mut self, now: Time, effects: &mut Effects<Self>) {
        if self.close_phase_1(now, effects) && self.has_values_to_propose(effects) {
            self.lead(now, effects);
        }
    }

    /// Whether a quorum has reported everything, and this replica has learned every slot that the quorum knows to be chosen.
    fn close_phase_1(&mut self, now: Time, effects: &mut Effects<Self>) -> bool {
        // A candidate counts its own promise only once it is durable, like any other promise.
        let own = usize::from(self.durable >= self.promise_lsn);
        let Role::Preparing(candidacy) = &mut self.role else { return false };
        let complete = candidacy.promises.values().filter(|report| report.next.is_none()).count();
        let quorum = self.quorums.phase_1;
        mutant!("multi-paxos: a quorum of phase 1 lacks one promise", quorum = quorum - 1);
        if complete + own < quorum {
            return false;
        }
        let is_first = !std::mem::replace(&mut candidacy.closed, true);
        candidacy.promises.retain(|_, report| report.next.is_none());
        let Some((source, chosen)) = candidacy.furthest().filter(|(_, chosen)| *chosen > self.chosen) else {
            return true;
        };
        if is_first {
            self.record_source(now, source, chosen);
            self.learn_now(now, effects);
        }
        false
    }

    /// Whether this replica has every value that it must propose again. Fetches the missing ones.
    fn has_values_to_propose(&mut self, effects: &mut Effects<Self>) -> bool {
        let Role::Preparing(candidacy) = &mut self.role else { return false };
        let (slots, fetched) = (&self.slots, &self.fetched);
        let last = slots.last().max(candidacy.last());
        mutant!("multi-paxos: a new leader does not fetch accepted values", { return true });
        let missing = |candidacy: &Candidacy, index: Index| {
            let known_in = slots.ballot(index).max(fetched.get(&index).map_or(Ballot::ZERO, |value| value.0));
            candidacy.highest(index).filter(|(ballot, _)| *ballot > known_in)
        };
        candidacy.known = candidacy.known.max(self.chosen);
        while candidacy.known < last && missing(candidacy, candidacy.known.next()).is_none() {
            candidacy.known = candidacy.known.next();
        }
        if candidacy.known >= last {
            return true;
        }
        if candidacy.fetching.is_empty() {
            let missing_values = (candidacy.known.next().0..=last.0).map(Index).filter_map(|index| {
                missing(candidacy, index).map(|(ballot, holder)| (index, ballot, holder))
            });
            for (index, accepted_in, holder) in
                missing_values.take(FETCHES_IN_FLIGHT.get()).collect::<Vec<_>>()
            {
                candidacy.fetching.insert(index);
                effects.send(holder, Message::Fetch { ballot: self.promised, index, accepted_in });
            }
        }
        false
    }

    /// Repeats the requests that were not answered.
    pub(super) fn retry_phase_1(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Preparing(candidacy) = &mut self.role else { return };
        candidacy.fetching.clear();
        if candidacy.closed {
            self.learn_if_stalled(now, effects);
        } else if self.durable >= self.promise_lsn {
            let silent = self.seat.peers().iter().filter(|peer| !candidacy.has_reported_all(*peer));
            for peer in silent {
                effects.send(peer, candidacy.prepare_message(peer, self.promised));
            }
        }
    }

    pub(super) fn on_fetch(
        &mut self,
        now: Time,
        from: NodeId,
        ballot: Ballot,
        index: Index,
        accepted_in: Ballot,
        effects: &mut Effects<Self>,
    ) {
        // A candidate fetches in the order of the slots.
        if let Some(sent) = self.sent_values.get(&from)
            && sent.ballot == ballot
            && index <= sent.index
            && effects.path(from).fate(sent.at) == Fate::UnderWay
        {
            return;
        }
        let Some(slot) = self.slots.get(index) else { return };
        let known = if index <= self.chosen { Ballot::CHOSEN } else { slot.ballot };
        if known == accepted_in || known == Ballot::CHOSEN {
            let batch = slot.batch.clone();
            let earlier = self.sent_values.get(&from).filter(|sent| sent.ballot == ballot);
            let highest = earlier.map_or(Index::ZERO, |sent| sent.highest);
            if index > highest && ballot == self.promised {
                self.election_timer.hear_leader(now);
            }
            self.sent_values.insert(from, SentValue { ballot, index, at: now, highest: highest.max(index) });
            // Early: the ballot's value for this slot was fixed when it was proposed, and the promise has already stated that it
            // was accepted.
            effects.send_early(from, Message::Value { ballot, index, accepted_in: known, batch });
        }
    }

    pub(super) fn on_value(&mut self, now: Time, index: Index, accepted_in: Ballot, batch: Batch) {
        let Role::Preparing(candidacy) = &mut self.role else { return };
        let is_wanted = candidacy.highest(index).is_some_and(|(ballot, _)| ballot <= accepted_in);
        if candidacy.closed && candidacy.fetching.remove(&index) && is_wanted {
            self.fetched.insert(index, (accepted_in, self.slots.memory.keep(batch)));
            self.election_timer.hear_leader(now);
        }
    }
}
