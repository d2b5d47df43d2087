//! The laws of Paxos, over a common model of what every disk ever held. P1, P3 and P4 are shared with other protocols.
//!
//! Which values are chosen is computed from durable accepts of a quorum in one ballot, not taken from messages. P2 (only proposed
//! values) is part of P4. P7 (quorums intersect) holds for majorities. G1 checks that a client requested the value.

mod p5_proposals;
mod p6_learning;

use bytes::Bytes;
use qlab_engine::laws::{Laws, ObservedBurst, Verdict};
use qlab_kernel::{Lsn, NodeId};

use super::agreement::Chosen;
use super::registers::{Names, Registers};
use crate::Paxos;
use crate::message::KeyedStep;
use crate::single::{Config, FirstBallot, Record, Step, Value};

const NAMES: Names = Names {
    one_proposer: "P4 a ballot of an instance has one proposer",
    one_value: "P4 a ballot of an instance has one value",
    monotone: "P3 the promised ballot of an instance never decreases",
    below: "P3 an instance accepts no ballot below its promised ballot",
    promise: "P3 the promise of an instance is durable before it is sent",
    accept: "P3 the accept of an instance is durable before it is sent",
    complete: "P3 the promise of an instance reports its last accept",
};

/// All laws of Paxos.
#[derive(Debug)]
pub struct PaxosLaws {
    registers: Registers<Value>,
    chosen: Chosen<Bytes, Value>,
    proposals: p5_proposals::Proposals,
    learning: p6_learning::Learning,
}

impl PaxosLaws {
    /// Checks a step that a proposer sends.
    fn check_proposer(&mut self, burst: &ObservedBurst<'_, Paxos>, key: &Bytes, step: &Step) -> Verdict {
        match step {
            Step::Prepare { ballot } => self.registers.ballots.check_use(burst.process, key, *ballot),
            Step::Accept { ballot, value } => {
                self.registers.ballots.check_proposal(burst.process, key, *ballot, value)?;
                self.proposals.check(burst.node, key, *ballot, value, &self.chosen)
            }
            _ => Ok(()),
        }
    }
}

impl Laws<Paxos> for PaxosLaws {
    fn new(nodes: usize, config: &Config) -> Self {
        let promised_before = config.first_ballot == FirstBallot::Promised;
        Self {
            registers: Registers::new(nodes, NAMES),
            chosen: Chosen::new("P1 an instance has at most one chosen value"),
            proposals: p5_proposals::Proposals::new(nodes / 2 + 1, promised_before),
            learning: p6_learning::Learning::default(),
        }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, Paxos>) -> Verdict {
        // Steps that wait for the disk do not count yet, because a crash may undo them.
        let steps = || burst.output.released.iter().flat_map(|outgoing| &outgoing.message.steps);
        // Proposals come first, so that they are known when accepts are checked.
        for KeyedStep { key, step } in steps() {
            self.check_proposer(burst, key, step)?;
        }
        for (lsn, record) in &burst.output.records {
            self.registers.write(burst.process, *lsn, record)?;
            p6_learning::check_record(burst.process, record, &self.chosen)?;
            self.proposals.note_record(burst.node, burst.process, record, &self.registers);
        }
        for KeyedStep { key, step } in steps() {
            self.registers.check_acceptor(burst.process, key, step)?;
            self.proposals.note_step(burst.node, key, step);
        }
        self.learning.check(burst, &self.chosen)
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        let chosen = self.registers.synced(process, durable);
        chosen
            .into_iter()
            .try_for_each(|(key, accepted)| self.chosen.add(key, accepted.ballot, accepted.value))
    }

    fn ended(&mut self, process: usize) {
        self.learning.ended(process);
    }

    fn given(&mut self, _: NodeId, process: usize, lsn: Lsn, record: &Record) -> Verdict {
        self.registers.given(process, lsn, record)
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.registers.started(process, last);
        Ok(())
    }
}
