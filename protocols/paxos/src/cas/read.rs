//! Reads in one round trip.
//!
//! A read asks all acceptors which state they have accepted. If a quorum reports the same ballot, its state is chosen, and it is the
//! latest one: every state that was chosen before the read shares an acceptor with this quorum, and that acceptor reports this
//! ballot or a later one. If a quorum has accepted nothing, nothing was chosen.
//!
//! If the answers differ, a change is under way. Then the read takes part in a change of its own, like a command that changes
//! nothing (§2.2).
//!
//! An answer waits for the journal only if the accept that it reports is not durable yet. It promises nothing, so the argument above
//! needs no other record. It leaves out [`State::applied`]: only proposers use that, and they take their states from promises.

use bytes::Bytes;
use qlab_kernel::{Effects, NodeId, Time, mutant};
use qlab_parts::Outbox;

use super::{Accepted, CasPaxos, State, Step};
use crate::Ballot;
use crate::attempts::Phase;
use crate::instances::RegisterProtocol;
use crate::registers::Place;

impl CasPaxos {
    /// Asks all acceptors what they have accepted.
    pub(super) fn start_read(&mut self, now: Time, place: Place) {
        let round = self.instances.journal.incarnation.next_round();
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return };
        attempt.commands.covered = attempt.commands.waiting.len();
        // Early: a read request contains no promise. Its round contains the incarnation, so it is not reused after a restart.
        self.begin(now, place, Phase::reading(round), Outbox::early);
    }

    /// The acceptor reports the ballot and the value that it has accepted.
    pub(super) fn on_ask(&mut self, from: NodeId, key: &Bytes, round: u64) {
        let instances = &mut self.instances;
        let Some(place) = instances.registers.place(key) else {
            return instances.answer_reader(from, key, round);
        };
        let register = instances.registers.get(place);
        let accepted = register.accepted.as_ref().map(|Accepted { ballot, value: state }| Accepted {
            ballot: *ballot,
            value: State { value: state.value.clone(), applied: Vec::new() },
        });
        let told = Step::Told { round, accepted };
        if !instances.journal.is_change_durable(register.accept_number) {
            instances.answer(from, place, told);
        } else if from == instances.seat.me {
            instances.own.add_durable(place, told);
        } else {
            // Early: the accept is durable.
            instances.send_early(from, place, told);
        }
    }

    /// Another acceptor has answered.
    pub(super) fn conclude_read(&mut self, now: Time, place: Place, effects: &mut Effects<Self>) {
        let quorum = self.instances.quorum;
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return };
        let Phase::Reading { answers, .. } = &attempt.phase else { return };
        let count = answers.len();
        if let Some(state) = agreed(answers, quorum) {
            let commands = &mut attempt.commands;
            let covered = mutant!(commands.covered, STALE_READ_REPLIES, commands.waiting.len());
            let answered = commands.take(covered);
            attempt.resend.reset_wait();
            answered.iter().for_each(|waiting| self.answer_read(waiting, &state, effects));
            self.continue_attempt(now, place);
        } else if count == self.instances.seat.members.len() {
            self.propose(now, place);
        } else if count >= quorum {
            // The last answers usually arrive at once, and settle it.
            self.instances.attempts.set_alarm(place, now + self.config.back_off);
        }
    }
}

/// The state that a quorum has accepted in the same ballot, if there is one.
fn agreed(answers: &[(NodeId, Option<Accepted>)], quorum: usize) -> Option<State> {
    let ballot = |accepted: &Option<Accepted>| accepted.as_ref().map_or(Ballot::ZERO, |a| a.ballot);
    let needed = mutant!(quorum, "caspaxos: a read returns an accepted state without a quorum", 1);
    let (_, latest) = answers.iter().find(|(_, accepted)| {
        answers.iter().filter(|(_, other)| ballot(other) == ballot(accepted)).count() >= needed
    })?;
    Some(latest.as_ref().map_or_else(State::default, |accepted| accepted.value.clone()))
}
