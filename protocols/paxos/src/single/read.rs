//! Reads: the chosen value, or the proof that there is none.
//!
//! A read asks a quorum what it has accepted. There are three cases:
//!
//! 1. No acceptor of the quorum has accepted anything. Then no value was chosen when the read arrived. Any quorum that accepts a
//!    value shares an acceptor with this one, and that acceptor accepted the value only after it was asked.
//! 2. All of them have accepted a value in the same ballot, or one of them knows the chosen value. The read returns that value,
//!    which never changes.
//! 3. Otherwise another proposer may be about to finish. The reader backs off to let it finish. Then the reader completes the
//!    instance itself, like any proposer.

use qlab_kernel::{Effects, NodeId, Time, mutant};
use qlab_parts::Outbox;

use super::commands::{CommandKind, Waiting};
use super::{Accepted, Paxos, Value};
use crate::attempts::Phase;
use crate::instances::RegisterProtocol;
use crate::registers::Place;

impl Paxos {
    /// Asks all acceptors what they have accepted.
    pub(super) fn start_read(&mut self, now: Time, place: Place) {
        let round = self.instances.journal.incarnation.next_round();
        // Early: a read request contains no promise. Its round contains the incarnation, so it is not reused after a restart.
        self.begin(now, place, Phase::reading(round), Outbox::early);
    }

    /// Another acceptor has answered.
    pub(super) fn conclude_read(&mut self, now: Time, place: Place, effects: &mut Effects<Self>) {
        let quorum = self.instances.quorum;
        let Some(attempt) = self.instances.attempts.get(place) else { return };
        let Phase::Reading { round, answers } = &attempt.phase else { return };
        if answers.len() < quorum {
            return;
        }
        if let Some(value) = chosen(answers, quorum) {
            let value = value.clone();
            self.learn(place, &value, effects);
        } else if answers.iter().all(|(_, accepted)| accepted.is_none()) {
            self.conclude_absent(now, place, *round, effects);
        } else if attempt.commands.claim.is_some() {
            self.propose(now, place);
        } else {
            self.instances.back_off(now, place);
        }
    }

    /// Handles the case that a quorum had accepted nothing when it was asked in `round`. Reads that arrived before that round are
    /// answered: the register is absent.
    pub(super) fn conclude_absent(
        &mut self,
        now: Time,
        place: Place,
        round: u64,
        effects: &mut Effects<Self>,
    ) {
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return };
        let commands = &mut attempt.commands;
        let before = commands.waiting.len();
        commands.waiting.retain(|waiting| {
            let is_kept = !matches!(waiting.kind, CommandKind::Get { after } if after < round);
            if !is_kept {
                // Early: the quorum had accepted nothing at that time, whatever this replica loses in a crash.
                effects.reply_early(waiting.client.0, waiting.client.1, Waiting::absent());
            }
            is_kept
        });
        self.waiting -= before - commands.waiting.len();
        if commands.claim.is_some() {
            self.propose(now, place);
        } else if commands.waiting.is_empty() {
            self.instances.attempts.remove(place);
            self.instances.registers.remove_if_untouched(place);
        } else {
            self.start_read(now, place);
        }
    }
}

/// The value that a quorum has accepted in one ballot, if there is one.
fn chosen(answers: &[(NodeId, Option<Accepted>)], quorum: usize) -> Option<&Value> {
    answers.iter().filter_map(|(_, accepted)| accepted.as_ref()).find_map(|accepted| {
        let matching = answers.iter().filter(|(_, other)| {
            other.as_ref().is_some_and(|other| {
                mutant!(other.ballot == accepted.ballot, MIXED_BALLOTS, other.ballot > crate::Ballot::ZERO)
            })
        });
        let needed = mutant!(quorum, "paxos: a read returns an accepted value without a quorum", 1);
        (matching.count() >= needed).then_some(&accepted.value)
    })
}
