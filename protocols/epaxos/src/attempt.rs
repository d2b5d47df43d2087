//! A ballot that this replica leads: its stages, and the questions and answers of each stage.
//!
//! The replica counts its own answer before that answer is durable. The question leaves for the peers only after the records of the same
//! burst, so the answer of a peer implies that the own answer is durable. `proposing` has the one exception.

use std::collections::BTreeSet;

use qlab_kernel::{NodeId, NodeSet, Time};

use crate::asked::Asked;
use crate::ids::{Ballot, Id, Prefix};
use crate::record::Decision;
use crate::step::{Answer, Question, Step};
use crate::{EPaxos, Effects};

/// An attempt to commit an instance in the ballot that this replica has promised.
#[derive(Debug)]
pub(crate) struct Attempt {
    pub(crate) stage: Stage,
    /// The replicas that have answered in this stage.
    pub(crate) answered: NodeSet,
    /// Ticks since the stage began.
    pub(crate) ticks: u64,
    /// When the question was last sent, or the proposal that it needs.
    pub(crate) asked: Asked,
}

#[derive(Debug)]
pub(crate) enum Stage {
    /// Holds the union of the answers.
    PreAccepting(Prefix),
    Accepting(Decision),
    Recovering {
        /// The accepted decision with the highest ballot.
        accepted: Option<(Ballot, Decision)>,
        /// `|Rmax|`: the replicas that have pre-accepted the initial dependencies.
        votes: usize,
    },
    /// The recovery waits in this stage once the whole quorum has answered.
    Validating {
        /// `Q`: the majority that has promised.
        quorum: NodeSet,
        votes: usize,
        /// `I`: the instances that may invalidate the proposal.
        rivals: BTreeSet<Id>,
    },
}

impl Attempt {
    pub(crate) const fn new(stage: Stage, asked_at: Time) -> Self {
        Self { stage, answered: NodeSet::EMPTY, ticks: 0, asked: Asked::at(asked_at) }
    }
}

impl EPaxos {
    /// Begins a stage.
    pub(crate) fn enter(&mut self, id: Id, stage: Stage) {
        let instance = self.instances.held(id);
        // In the first ballot, the proposal left before the question.
        let asked_at = if instance.promised == Ballot::FIRST { instance.proposed_at } else { self.now };
        self.attempts.insert(id, Attempt::new(stage, asked_at));
        self.ask(id, self.seat.members);
    }

    /// Asks those of `replicas` whose answer is missing.
    pub(crate) fn ask(&mut self, id: Id, replicas: NodeSet) {
        let (attempt, ballot) = (&self.attempts[&id], self.instances.held(id).promised);
        let (question, asked) = match &attempt.stage {
            Stage::PreAccepting(_) => (Question::PreAccept, replicas),
            Stage::Accepting(decision) => (Question::Accept(decision.clone()), replicas),
            Stage::Recovering { .. } => (Question::Recover, replicas),
            Stage::Validating { quorum, .. } => (Question::Validate, *quorum),
        };
        let was_just_sent = ballot == Ballot::FIRST && attempt.ticks == 0;
        for to in asked.difference(attempt.answered).iter().filter(|to| replicas.contains(*to)) {
            if question.needs_proposal() && !was_just_sent {
                self.send_proposal(to, id);
            }
            self.send(to, Step::Ask { id, ballot, question: question.clone() });
        }
    }

    pub(crate) fn on_answer(
        &mut self,
        from: NodeId,
        id: Id,
        ballot: Ballot,
        answer: Answer,
        effects: &mut Effects,
    ) {
        if self.instances.get(id).is_none_or(|instance| instance.promised != ballot) {
            return;
        }
        match answer {
            Answer::PreAccepted(dependencies) => self.on_pre_accepted(from, id, &dependencies, effects),
            Answer::Accepted => self.on_accepted(from, id, effects),
            Answer::Promised(vote) => self.on_promised(from, id, vote),
            Answer::Validated(rivals) => self.on_validated(from, id, rivals),
            Answer::Invalidated => self.on_invalidated(id),
        }
    }
}
