//! Seeded bugs, each with the invariants that must find it.

pub(super) mod caspaxos;
pub(super) mod multi_paxos;
pub(super) mod paxos;

use qlab_kernel::mutants::active;
use qlab_kernel::{Index, NodeId, NodeSet, Seat};
use qlab_parts::Limits;

use crate::instances::Instances;
use crate::message::Step;
use crate::multi::slots::Slots;
use crate::record::Stored;
use crate::registers::Place;

pub(crate) const CAS_EARLY_PROMISE: &str = "caspaxos: a promise is sent before it is durable";
pub(crate) const FULL_ACCEPTOR: &str = "caspaxos: a full acceptor ignores proposals";
pub(crate) const NO_NEXT_PROMISE: &str =
    "caspaxos: an acceptor accepts a state without promising the next ballot";
pub(crate) const CAS_EARLY_ACK: &str = "caspaxos: an accepted state is acknowledged before it is durable";
pub(crate) const CAS_SHARED_BALLOT: &str = "caspaxos: two proposers use the same ballot";
pub(crate) const STALE_READ_REPLIES: &str = "caspaxos: a read uses replies to requests sent before it";
pub(crate) const SAME_INCARNATION: &str = "paxos: a replica keeps its incarnation after a restart";
pub(crate) const EARLIER_IS_CHOSEN: &str =
    "multi-paxos: a follower treats a value of an earlier ballot as chosen";
pub(crate) const OWN_ACCEPT_COUNTS: &str =
    "multi-paxos: a leader counts its own accepts before they are durable";
pub(crate) const CHOSEN_GAPS: &str = "multi-paxos: no-ops that fill gaps are chosen without a quorum";
pub(crate) const MULTI_EARLY_ACK: &str =
    "multi-paxos: an accepted value is acknowledged before it is durable";
pub(crate) const OVERWRITES: &str = "multi-paxos: a new leader overwrites accepted values";
pub(crate) const RELEASED_PROMISE: &str = "multi-paxos: the journal releases the latest promise";
pub(crate) const MULTI_EARLY_PROMISE: &str = "multi-paxos: a promise is sent before it is durable";
pub(crate) const MULTI_BROKEN_PROMISE: &str = "multi-paxos: an acceptor accepts a ballot below its promise";
pub(crate) const NO_SECOND_BALLOT: &str =
    "multi-paxos: an elected replica whose ballot has failed does not try again";
pub(crate) const NO_PHASE_1: &str = "multi-paxos: an elected replica leads without phase 1";
pub(crate) const READS_BEFORE_CHOSEN: &str =
    "multi-paxos: a leader answers reads before it knows all chosen values";
pub(crate) const EARLY_PROMISE: &str = "paxos: a promise is sent before it is durable";
pub(crate) const FULL_PROPOSER: &str =
    "paxos: a proposer uses the first ballot without space to store its value";
pub(crate) const REJECTS_PROMISED: &str = "paxos: an acceptor rejects the ballot that it promised";
pub(crate) const EARLY_ACK: &str = "paxos: an accepted value is acknowledged before it is durable";
pub(crate) const EARLY_FIRST_BALLOT: &str =
    "paxos: a proposal in the first ballot is sent before it is durable";
pub(crate) const SHARED_BALLOT: &str = "paxos: two proposers use the same ballot";
pub(crate) const MIXED_BALLOTS: &str = "paxos: a learner counts accepts of different ballots together";

impl<V: Stored, C> Instances<V, C> {
    pub(crate) fn answer_early(&mut self, to: NodeId, place: Place, step: Step<V>) {
        if to == self.seat.me { self.answer(to, place, step) } else { self.send_early(to, place, step) }
    }

    pub(crate) fn refuses_peer(&self, from: NodeId, value: &V, limits: &Limits) -> bool {
        from != self.seat.me && self.lacks_space(value, limits)
    }

    pub(crate) fn refuses_own(&self, from: NodeId, value: &V, limits: &Limits) -> bool {
        from == self.seat.me && self.lacks_space(value, limits)
    }
}

/// Counts all replicas as acceptors of a no-op that fills a gap up to `inherited_last`.
pub(crate) fn gap(by: NodeSet, seat: Seat, slots: &Slots, index: Index, inherited_last: Index) -> NodeSet {
    let is_gap = index <= inherited_last && slots.batch(index).is_empty();
    if is_gap && active(CHOSEN_GAPS) { seat.members } else { by }
}
