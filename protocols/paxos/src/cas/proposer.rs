//! The proposer of every register that has an attempt (§2.2): phase 1 and phase 2.

use bytes::Bytes;
use qlab_kernel::command::{ABSENT, FOUND, STORED};
use qlab_kernel::{Effects, NodeId, Outcome, ReplyBody, Time, mutant};
use qlab_parts::Outbox;

use super::commands::{Commands, Waiting};
use super::{Accepted, CasPaxos, State, Step, successor};
use crate::Ballot;
use crate::attempts::Phase;
use crate::instances::{Instances, RegisterProtocol};
use crate::registers::Place;

impl RegisterProtocol for CasPaxos {
    type Value = State;
    type Commands = Commands;

    fn instances(&mut self) -> &mut Instances<State, Commands> {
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

    /// Changes the register: with phase 2 alone if the last proposal was this replica's, otherwise with both phases.
    fn propose(&mut self, now: Time, place: Place) {
        match self.promised_before(place) {
            Some((ballot, state)) => self.propose_change(now, place, ballot, state),
            None => self.prepare(now, place),
        }
    }

    /// Phase 1a.
    fn prepare(&mut self, now: Time, place: Place) {
        if self.yield_to_rival(now, place) {
            return;
        }
        let ballot = self.next_ballot(place);
        mutant!(CAS_SHARED_BALLOT, ballot = Ballot { node: NodeId(0), incarnation: 0, ..ballot });
        let round = self.instances.journal.incarnation.next_round();
        // Early: the ballot contains the incarnation. So no other proposer ever uses it, even if a crash loses this replica's own promise.
        self.begin(now, place, Phase::preparing(ballot, round), Outbox::early);
    }

    /// Once a quorum has promised the ballot, the state accepted in the highest ballot is the latest one.
    fn on_promise(&mut self, now: Time, place: Place, _: &mut Effects<Self>) {
        let quorum = self.instances.quorum;
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return };
        let Phase::Preparing { ballot, promised, highest, .. } = &mut attempt.phase else { return };
        if promised.len() < mutant!(quorum, "caspaxos: half of the promises are enough", quorum - 1) {
            return;
        }
        let (ballot, latest) = (*ballot, highest.take().map(|accepted| accepted.value));
        self.propose_change(now, place, ballot, latest.unwrap_or_default());
    }

    /// **Chosen**: accepted durably by a quorum in one ballot (§2.2).
    fn on_accepted(&mut self, now: Time, place: Place, effects: &mut Effects<Self>) {
        let quorum = self.instances.quorum;
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return };
        let Phase::Accepting { value: state, accepted, .. } = &mut attempt.phase else { return };
        if accepted.len() < mutant!(quorum, "caspaxos: half of the accepts are enough", quorum - 1) {
            return;
        }
        let (state, commands) = (std::mem::take(state), &mut attempt.commands);
        let change = commands.change.take().expect("a change was proposed");
        let answered = commands.take(commands.covered);
        commands.covered = 0;
        self.instances.decisions += 1;
        self.instances.round_trips += std::mem::take(&mut attempt.round_trips);
        (attempt.phase, attempt.rejections) = (Phase::BackingOff, 0);
        attempt.resend.reset_wait();
        let outcomes = state.outcomes(change).expect("the proposal contains the change");
        for (at, waiting) in answered.iter().enumerate() {
            if waiting.write.is_none() {
                self.answer_read(waiting, &state, effects);
            } else {
                let outcome = if outcomes.is_empty() { Outcome::of(STORED) } else { outcomes[at] };
                self.answer_write(waiting, outcome, effects);
            }
        }
        self.continue_attempt(now, place);
    }

    fn on_told(&mut self, now: Time, place: Place, effects: &mut Effects<Self>) {
        self.conclude_read(now, place, effects);
    }
}

impl CasPaxos {
    /// Continues with the commands of a register that have no answer yet.
    pub(super) fn continue_attempt(&mut self, now: Time, place: Place) {
        let Some(attempt) = self.instances.attempts.get(place) else { return };
        let waiting = &attempt.commands.waiting;
        if waiting.is_empty() {
            self.instances.attempts.remove(place);
            self.instances.registers.remove_if_untouched(place);
        } else if waiting.iter().all(|waiting| waiting.write.is_none()) {
            self.start_read(now, place);
        } else {
            self.propose(now, place);
        }
    }

    /// The ballot that a quorum promised when it accepted this replica's last proposal, and that proposal (§2.2.1). `None` if this
    /// replica's own acceptor knows of a later ballot.
    fn promised_before(&self, place: Place) -> Option<(Ballot, State)> {
        let Instances { seat, registers, journal, .. } = &self.instances;
        let register = registers.get(place);
        let Accepted { ballot, value } = register.accepted.as_ref()?;
        let is_own = (ballot.node, ballot.incarnation) == (seat.me, journal.incarnation.number());
        // An attempt ends only when its last proposal is chosen, so this one was. The own acceptor has accepted each proposal, or
        // has promised a later ballot: so the next ballot is not used yet.
        let next = successor(*ballot);
        (is_own && register.promised == next).then(|| (next, value.clone()))
    }

    /// Phase 2a: proposes the latest state with this replica's change.
    fn propose_change(&mut self, now: Time, place: Place, ballot: Ballot, latest: State) {
        let Some(attempt) = self.instances.attempts.get_mut(place) else { return };
        let state = attempt.commands.change(ballot, latest);
        // Early: if a crash loses this replica's accept of its own proposal, the effect is that of a slow accept. The replica never
        // proposes in this ballot again, because the ballot contains the incarnation.
        self.begin(now, place, Phase::accepting(ballot, state), Outbox::early);
    }

    fn answer_write(&mut self, waiting: &Waiting, outcome: Outcome, effects: &mut Effects<Self>) {
        let (session, sequence) = waiting.client;
        self.sessions.complete_with(waiting.client, outcome);
        // Early: the change is durable on a quorum, whatever this replica loses in a crash.
        effects.reply_early(session, sequence, ReplyBody::Written(outcome));
    }

    /// Answers a read from a state that was chosen after the read had arrived, or that was the latest one then.
    pub(super) fn answer_read(&mut self, waiting: &Waiting, state: &State, effects: &mut Effects<Self>) {
        let (session, sequence) = waiting.client;
        self.sessions.complete(waiting.client);
        let status = if state.value.is_some() { FOUND } else { ABSENT };
        let value = state.value.clone().unwrap_or_default();
        // Early: the state is durable on a quorum, or a quorum had accepted none.
        effects.reply_early(session, sequence, ReplyBody::Found { status, value });
    }
}
