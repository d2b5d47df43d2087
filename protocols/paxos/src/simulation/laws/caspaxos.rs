//! The laws of CASPaxos, over a common model of what every disk ever held.
//!
//! | law | states |
//! |---|---|
//! | K1 | A ballot of a register has one proposer, in one of its incarnations, and one state. |
//! | K2 | Acceptors keep their promises. Promises and accepts are durable before they are sent. An accept promises the next ballot. |
//! | K3 | A proposal contains every change that was chosen in an earlier ballot. |
//! | K4 | A read returns the state that was the latest chosen one at the time of the request, or a later one. |
//! | K5 | A write is answered only if its change is chosen. |
//!
//! K1 and K2 are shared with Paxos, except for the checks in this file. Which states are chosen is computed from durable accepts of
//! a quorum in one ballot, not taken from messages. That each change is applied once follows from G1 and G3.

mod k3_changes;
mod k4_answers;

use bytes::Bytes;
use qlab_engine::laws::{Laws, ObservedBurst, Verdict, broken};
use qlab_kernel::{Lsn, Request};

use super::registers::{Names, Registers};
use crate::CasPaxos;
use crate::cas::{Config, Record, State, Step, successor};
use crate::message::KeyedStep;
use crate::record::{self, Change};

const PROPOSER: &str = "K1 proposers use only ballots with their own number";
const NEXT: &str = "K2 an accept also promises the proposer's next ballot";
const BELOW: &str = "K2 a register promises and accepts no ballot below its promised ballot";
const NAMES: Names = Names {
    one_proposer: "K1 a ballot of a register has one proposer",
    one_value: "K1 a ballot of a register has one state",
    monotone: BELOW,
    below: BELOW,
    promise: "K2 the promise of a register is durable before it is sent",
    accept: "K2 the accept of a register is durable before it is sent",
    complete: "K2 the promise of a register reports its last accept",
};

/// All laws of CASPaxos.
#[derive(Debug)]
pub struct CasPaxosLaws {
    registers: Registers<State>,
    chosen: k3_changes::Chosen,
    answers: k4_answers::Answers,
}

impl CasPaxosLaws {
    /// Checks a step that a proposer sends.
    fn check_proposer(&mut self, burst: &ObservedBurst<'_, CasPaxos>, key: &Bytes, step: &Step) -> Verdict {
        let (Step::Prepare { ballot } | Step::Accept { ballot, .. }) = step else { return Ok(()) };
        if ballot.node != burst.node {
            return broken(PROPOSER, format!("{} uses the ballot {ballot} for {key:?}", burst.node));
        }
        let Step::Accept { value: state, .. } = step else {
            return self.registers.ballots.check_use(burst.process, key, *ballot);
        };
        self.registers.ballots.check_proposal(burst.process, key, *ballot, state)?;
        self.chosen.check_proposal(key, *ballot, state)
    }

    /// Checks a step that an acceptor sends.
    fn check_acceptor(&self, process: usize, key: &Bytes, step: &Step) -> Verdict {
        self.registers.check_acceptor(process, key, step)?;
        let Step::Accepted { ballot } = step else { return Ok(()) };
        if self.registers.promised(process, key) >= successor(*ballot) {
            return Ok(());
        }
        broken(NEXT, format!("process {process} accepted {key:?} in {ballot} without the next promise"))
    }
}

impl Laws<CasPaxos> for CasPaxosLaws {
    fn new(nodes: usize, _: &Config) -> Self {
        Self {
            registers: Registers::new(nodes, NAMES),
            chosen: k3_changes::Chosen::default(),
            answers: k4_answers::Answers::default(),
        }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, CasPaxos>) -> Verdict {
        let steps = || burst.output.released.iter().flat_map(|outgoing| &outgoing.message.steps);
        // Proposals come first, so that they are known when accepts are checked.
        for KeyedStep { key, step } in steps() {
            self.check_proposer(burst, key, step)?;
        }
        for (lsn, record) in &burst.output.records {
            if let Record::Acceptor(record) = record {
                self.registers.write(burst.process, *lsn, record)?;
            }
            let Record::Acceptor(record::Record::Changes { changes }) = record else { continue };
            for (key, change) in changes {
                if let Change::Accept { value: state, .. } = change {
                    self.chosen.note_accept(key, state);
                }
            }
        }
        for KeyedStep { key, step } in steps() {
            self.check_acceptor(burst.process, key, step)?;
        }
        for (_, frame) in &burst.output.answers {
            self.answers.check(burst.node, frame, &self.chosen)?;
        }
        Ok(())
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        let chosen = self.registers.synced(process, durable);
        chosen.into_iter().try_for_each(|(key, accepted)| self.chosen.add(&key, accepted))
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.registers.started(process, last);
        Ok(())
    }

    fn asked(&mut self, request: &Request) {
        self.answers.asked(request, &self.chosen);
    }
}
