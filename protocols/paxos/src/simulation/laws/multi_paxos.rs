//! The laws of Multi-Paxos, over a common model of what every disk ever held. P1 and P4 are shared with Paxos.
//!
//! Which values are chosen is computed from durable accepts of a quorum in one ballot, not taken from messages.
//!
//! Some numbers have no check of their own:
//!
//! | law | covered by |
//! |---|---|
//! | P2 only proposed values are chosen; M4 a leader proposes one value for each slot | P4 |
//! | P7 quorums intersect | the check of the configuration |
//! | M1 each slot has one chosen value | P1 |
//! | M2 slots are executed in order, without gaps | G5 |
//! | M3 phase 1 covers all slots | P5 |
//! | M6 no accept is forgotten too early | P3: a promise reports every accept that the disk ever held |
//! | M7 membership changes | not implemented |

mod ledger;
mod p3_promises;
mod p6_learning;

use qlab_engine::laws::fresh_reads::FreshReads;
use qlab_engine::laws::{Laws, ObservedBurst, Verdict};
use qlab_kernel::{Batch, Index, Lsn, NodeId, SessionId};

use super::ballots::Ballots;
use crate::multi::{Config, Message, Record};
use crate::{Ballot, MultiPaxos};

const PROPOSALS: &str = "P5 higher ballots propose the chosen value of a slot";

/// All laws of Multi-Paxos.
#[derive(Debug)]
pub struct MultiPaxosLaws {
    ledger: ledger::Ledger,
    ballots: Ballots<Index, Batch>,
    learning: p6_learning::Learning,
    reads: FreshReads,
}

impl MultiPaxosLaws {
    fn check_record(&mut self, burst: &ObservedBurst<'_, MultiPaxos>, record: &Record) -> Verdict {
        p3_promises::check_record(burst.process, record, &self.ledger)?;
        let Record::Accept { ballot, index, batch } = record else { return Ok(()) };
        if *ballot == Ballot::CHOSEN {
            return p6_learning::check_decision(burst.process, *index, batch, &self.ledger);
        }
        // The leader of a ballot persists each value before it sends the value to others.
        if ballot.node == burst.node {
            self.ballots.check_proposal(burst.process, index, *ballot, batch)?;
            self.ledger.chosen.check_proposal(PROPOSALS, index, *ballot, batch)?;
        }
        self.ballots.check_accept(burst.node, index, *ballot, batch)
    }
}

impl Laws<MultiPaxos> for MultiPaxosLaws {
    fn new(nodes: usize, config: &Config) -> Self {
        Self {
            ledger: ledger::Ledger::new(nodes, config.quorums(nodes).phase_2),
            ballots: Ballots::new(
                "P4 a ballot has one proposer for the whole log",
                "P4 a ballot has one value in each slot",
            ),
            learning: p6_learning::Learning::default(),
            reads: FreshReads::new(
                "M8 reads reflect all slots that were known as chosen before their request",
            ),
        }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, MultiPaxos>) -> Verdict {
        for (lsn, record) in &burst.output.records {
            self.check_record(burst, record)?;
            self.ledger.disks.write(burst.process, *lsn, record.clone());
        }
        for outgoing in &burst.output.released {
            if let Message::Prepare { ballot, .. } = &outgoing.message {
                // A ballot is used for the whole log. Slot 0, which holds no value, stands for it.
                self.ballots.check_use(burst.process, &Index::ZERO, *ballot)?;
            }
            p3_promises::check_message(burst.process, &outgoing.message, &self.ledger)?;
        }
        p3_promises::check_state(burst, &self.ledger)?;
        self.learning.check(burst, &self.ledger)?;
        self.reads.check(burst)
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        self.ledger.synced(process, durable)
    }

    fn ended(&mut self, process: usize) {
        self.learning.ended(process);
    }

    fn given(&mut self, _: NodeId, process: usize, lsn: Lsn, record: &Record) -> Verdict {
        if let Record::Accept { ballot, index, batch } = record {
            self.ballots.given(index, *ballot, batch);
        }
        self.ledger.disks.write(process, lsn, record.clone());
        Ok(())
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.ledger.disks.started(process, last);
        self.ballots.started(process);
        Ok(())
    }

    fn queried(&mut self, session: SessionId, sequence: u64) {
        self.reads.asked(session, sequence, self.learning.furthest());
    }
}
