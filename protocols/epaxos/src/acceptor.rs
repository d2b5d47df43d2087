//! How a replica votes, promises and learns: `HandlePreAccept`, `HandleAccept`, `HandleRecover` and `HandleCommit`.
//!
//! Two rules differ from the specification. A commit is taken in any ballot, because an instance has only one decision. And a replica that
//! has committed an instance never votes for it again: it answers with the commit, or not at all once the instance is discarded.
//! That answer leaves out the proposal if the question shows that its sender has it. No replica takes a commit without its proposal.

use qlab_kernel::{Batch, Lsn, NodeId, mutant};
use qlab_parts::copies::detached;

use crate::ids::{Ballot, Id, Prefix};
use crate::instances::Write;
use crate::record::{Change, Decision, Proposal, Vote};
use crate::requests::{items, parse_write};
use crate::step::{Answer, Question, Step};
use crate::{EPaxos, Effects};

impl EPaxos {
    pub(crate) fn on_proposal(&mut self, id: Id, proposal: Proposal, effects: &mut Effects) {
        let instance = self.instances.entry(id);
        if instance.proposal.is_none() && instance.decision.is_none() {
            let writes = Batch::trusted(detached(proposal.writes.bytes()));
            self.change(id, Change::Proposal(Proposal { writes, ..proposal }), effects);
        }
    }

    pub(crate) fn on_question(
        &mut self,
        from: NodeId,
        id: Id,
        ballot: Ballot,
        question: Question,
        effects: &mut Effects,
    ) {
        let instance = self.instances.entry(id);
        let promised = instance.promised;
        if let Some(decision) = instance.decision.clone() {
            return if question.needs_proposal() {
                self.send(from, Step::Commit { id, decision });
            } else {
                self.send_commit(from, id);
            };
        }
        if ballot < promised {
            return self.send(from, Step::Rejected { id, ballot: promised });
        }
        self.promise(id, ballot, effects);
        let instance = self.instances.entry(id);
        if ballot != Ballot::FIRST && instance.recovery_stage < question.recovery_stage() {
            (instance.recovery_stage, instance.ticks) = (question.recovery_stage(), 0);
        }
        let answer = match question {
            Question::PreAccept => self.pre_accept(id, effects),
            Question::Accept(decision) => self.accept(id, ballot, decision, effects),
            Question::Validate => self.validate(id),
            Question::Recover => {
                self.send_proposal(from, id);
                Some(Answer::Promised(self.instances.held(id).vote.clone()))
            }
        };
        if let Some(answer) = answer {
            self.send(from, Step::Answer { id, ballot, answer });
        }
    }

    /// Joins a ballot if it is higher. This ends an attempt in a lower ballot, and with it the owner's fast path.
    pub(crate) fn promise(&mut self, id: Id, ballot: Ballot, effects: &mut Effects) {
        let instance = self.instances.entry(id);
        if instance.promised < ballot && instance.decision.is_none() {
            mutant!(SINGLE_BALLOT, { crate::mutants::merge_ballots(instance) });
            self.attempts.remove(&id);
            self.change(id, Change::Promise(ballot), effects);
        }
    }

    fn pre_accept(&mut self, id: Id, effects: &mut Effects) -> Option<Answer> {
        let instance = self.instances.held(id);
        let initial = &instance.proposal.as_ref()?.initial;
        match &instance.vote {
            Vote::None => {
                let mut dependencies = self.conflicts(&instance.writes);
                // The owner has ordered its own instances: each depends on the earlier ones that conflict.
                dependencies.set_end(id.owner(), 0);
                dependencies.join(initial);
                self.change(id, Change::Vote(Vote::PreAccepted(dependencies.clone())), effects);
                Some(Answer::PreAccepted(dependencies))
            }
            Vote::PreAccepted(dependencies) => Some(Answer::PreAccepted(dependencies.clone())),
            Vote::Accepted { .. } => None,
        }
    }

    /// `ConflictingIds`. It never shrinks: an instance that leaves a register's pending ones is executed, or is a no-op.
    pub(crate) fn conflicts(&self, writes: &[Write]) -> Prefix {
        let mut conflicts = self.instances.floor.no_ops.clone();
        writes.iter().for_each(|write| self.store.registers.get(write.place).add_writers_to(&mut conflicts));
        conflicts
    }

    fn accept(
        &mut self,
        id: Id,
        ballot: Ballot,
        decision: Decision,
        effects: &mut Effects,
    ) -> Option<Answer> {
        let instance = self.instances.held(id);
        if instance.lacks_proposal_for(&decision) {
            return None;
        }
        let vote = Vote::Accepted { ballot, decision };
        if instance.vote != vote {
            self.change(id, Change::Vote(vote), effects);
        }
        Some(Answer::Accepted)
    }

    pub(crate) fn on_commit(&mut self, id: Id, decision: Decision, effects: &mut Effects) {
        let instance = self.instances.entry(id);
        if instance.decision.is_none() && !instance.lacks_proposal_for(&decision) {
            if decision == Decision::NoOp && instance.proposal.is_some() {
                self.peers.on_no_op(id.owner());
            }
            self.change(id, Change::Commit(decision), effects);
            self.counts.slow_writes += self.count_commit(id);
            self.execute(id);
        }
    }

    pub(crate) fn send_proposal(&mut self, to: NodeId, id: Id) {
        if let Some(proposal) = self.instances.held(id).proposal.clone() {
            self.send(to, Step::Proposal { id, proposal });
        }
    }

    /// Sends an instance with its proposal, if it is committed.
    pub(crate) fn send_commit(&mut self, to: NodeId, id: Id) {
        let Some(decision) = self.instances.decision(id).cloned() else { return };
        if decision != Decision::NoOp {
            self.send_proposal(to, id);
        }
        self.send(to, Step::Commit { id, decision });
    }

    /// Applies the change in the record `lsn`, when it is made and after a restart.
    pub(crate) fn apply(&mut self, lsn: Lsn, id: Id, change: Change) {
        let instance = self.instances.entry(id);
        instance.first_record.get_or_insert(lsn);
        match change {
            Change::Promise(ballot) => {
                (instance.promised, instance.recovery_stage, instance.ticks) = (ballot, 0, 0)
            }
            Change::Vote(vote) => instance.vote = vote,
            Change::Proposal(proposal) => {
                let writes = self.locate(&proposal.writes);
                self.index(id, proposal, writes);
            }
            Change::Commit(decision) => {
                assert!(
                    instance.decision.replace(decision.clone()).is_none(),
                    "an instance is committed once"
                );
                match decision {
                    Decision::NoOp => self.instances.floor.no_ops.insert(id),
                    Decision::After(dependencies) => self.instances.named.join(&dependencies),
                }
                self.attempts.remove(&id);
                self.proposing.uncommitted.remove(&id);
                self.unblock(id.owner());
            }
        }
    }

    /// Finds the register of each write.
    pub(crate) fn locate(&mut self, batch: &Batch) -> Vec<Write> {
        let mut writes = Vec::with_capacity(batch.commands());
        let keys = items(batch).enumerate().filter_map(|(position, bytes)| {
            let key = parse_write(bytes).ok()?.key();
            let start = bytes.as_ptr().addr() - batch.bytes().as_ptr().addr();
            writes.push(Write { place: 0, position, bytes: start..start + bytes.len() });
            Some(key)
        });
        let keys = self.store.registers.hash_all(keys);
        writes.iter_mut().zip(keys).for_each(|(write, key)| write.place = self.store.place(key));
        writes.sort_unstable_by_key(|write| (write.place, write.position));
        writes
    }

    /// Stores a proposal. From now on, the replica reports it as a conflict.
    pub(crate) fn index(&mut self, id: Id, proposal: Proposal, writes: Vec<Write>) {
        let added = writes.iter().filter(|write| self.store.registers.get_mut(write.place).add_pending(id));
        self.instances.entry(id).pending = added.count();
        self.instances.set_proposal(id, proposal, writes);
        self.unblock(id.owner());
    }
}
