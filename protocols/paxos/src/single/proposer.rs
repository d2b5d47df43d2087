//! The proposer of every instance that has an attempt (Paxos Made Simple §2.2): phase 1 and phase 2.

use bytes::Bytes;
use qlab_kernel::{Effects, NodeId, NodeSet, Time, mutant};
use qlab_parts::Outbox;

use super::commands::Commands;
use super::config::FirstBallot;
use super::{Paxos, Step, Value};
use crate::Ballot;
use crate::attempts::Phase;
use crate::instances::{Instances, RegisterProtocol, SendStep};
use crate::registers::Place;

impl RegisterProtocol for Paxos {
    type Value = Value;
    type Commands = Commands;

    fn instances(&mut self) -> &mut Instances<Value, Commands> {
        &mut self.instances
    }

    fn on_question(&mut self, from: NodeId, key: &Bytes, question: Step) {
        match question {
            Step::Prepare { ballot } => self.on_prepare(from, key, ballot),
            Step::Accept { ballot, value } => self.on_accept(from, key, ballot, value),
            Step::Ask { round } => self.on_ask(from, key, round),
            _ => unreachable!("{question:?} is an answer"),
        }
    }

    /// Proposes the claimed value. Skips phase 1 if this replica may use the first ballot.
    fn propose(&mut self, now: Time, place: Place) {
        let claim = self.instances.attempts.get(place).and_then(|attempt| attempt.commands.claim.clone());
        match claim {
            Some(value) if self.owns_first_ballot(place) => {
                let incarnation = self.instances.journal.incarnation.number();
                let ballot = Ballot::ZERO.next_of(self.instances.seat.me).of_incarnation(incarnation);
                // Not early: the use of the first ballot must be durable before any other replica learns of it. Otherwise this
                // replica could use the ballot again after a restart, for another value.
                let send: SendStep<Value> = mutant!(Outbox::gated, EARLY_FIRST_BALLOT, Outbox::early);
                self.begin(now, place, Phase::accepting(ballot, value), send);
            }
            _ => self.prepare(now, place),
        }
    }

    /// Phase 1a.
    fn prepare(&mut self, now: Time, place: Place) {
        let ballot = self.instances.next_ballot(place, self.floor);
        mutant!(SHARED_BALLOT, ballot = Ballot { node: NodeId(0), incarnation: 0, ..ballot });
        let round = self.instances.journal.incarnation.next_round();
        // Early: the ballot contains the incarnation. So no other proposer ever uses it, even if a crash loses this replica's own promise.
        self.begin(now, place, Phase::preparing(ballot, round), Outbox::early);
    }

    /// Phase 2a, once a quorum has promised the ballot: proposes the value accepted in the highest ballot, or else the claimed one.
    fn on_promise(&mut self, now: Time, place: Place, effects: &mut Effects<Self>) {
        let quorum = self.instances.quorum;
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return };
        let Phase::Preparing { ballot, round, promised, highest, .. } = &mut attempt.phase else { return };
        if promised.len() < mutant!(quorum, "paxos: half of the promises are enough", quorum - 1) {
            return;
        }
        let (ballot, round) = (*ballot, *round);
        let found = highest.take().map(|accepted| accepted.value);
        let claim = attempt.commands.claim.clone();
        mutant!("paxos: a proposer overwrites an accepted value", found = claim.clone().or(found));
        match found.or(claim) {
            // Early: if a crash loses this replica's accept of its own proposal, the effect is that of a slow accept. The replica
            // never proposes in this ballot again, because the ballot contains the incarnation.
            Some(value) => self.begin(now, place, Phase::accepting(ballot, value), Outbox::early),
            None => self.conclude_absent(now, place, round, effects),
        }
    }

    /// **Chosen**: accepted durably by a quorum in one ballot (Paxos Made Simple §2.2).
    fn on_accepted(&mut self, now: Time, place: Place, effects: &mut Effects<Self>) {
        let quorum = self.instances.quorum;
        let Some(attempt) = self.instances.attempts.get(place) else { return };
        let Phase::Accepting { ballot, value, accepted, .. } = &attempt.phase else { return };
        if accepted.len() < mutant!(quorum, "paxos: half of the accepts are enough", quorum - 1) {
            return;
        }
        let (ballot, value) = (*ballot, value.clone());
        self.instances.decisions += 1;
        self.instances.round_trips += attempt.round_trips;
        self.queue_decision(now, place, ballot);
        self.learn(place, &value, effects);
    }

    fn on_told(&mut self, now: Time, place: Place, effects: &mut Effects<Self>) {
        self.conclude_read(now, place, effects);
    }

    fn on_decision(&mut self, place: Place, decision: Step, effects: &mut Effects<Self>) {
        match decision {
            Step::Chosen { ballot } => self.on_chosen(place, ballot, effects),
            Step::Decided { value } => self.learn(place, &value, effects),
            _ => unreachable!("{decision:?} is no decision"),
        }
    }
}

impl Paxos {
    fn owns_first_ballot(&self, place: Place) -> bool {
        let register = self.instances.registers.get(place);
        self.config.first_ballot == FirstBallot::Promised
            && register.is_untouched()
            && first_owner(&register.key, self.instances.seat.members) == self.instances.seat.me
    }
}

/// The owner of an instance's first ballot. It is the same on every replica, and ownership is spread over all of them (FNV-1a).
fn first_owner(key: &[u8], members: NodeSet) -> NodeId {
    let hash = key.iter().fold(0xCBF2_9CE4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01B3)
    });
    // Use the upper half, because similar keys have similar lower bits.
    let index = (hash >> 32) as usize % members.len();
    members.iter().nth(index).expect("the index is below the number of members")
}
