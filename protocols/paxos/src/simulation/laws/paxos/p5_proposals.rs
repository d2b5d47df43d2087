//! P5 (Paxos Made Simple §2.2, P2c): a proposal is the value that some quorum of promises reports with the highest ballot, or any
//! value if the quorum reports none. Above the ballot in which a value was chosen, only that value is proposed (P2b).

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::NodeId;

use crate::Ballot;
use crate::simulation::laws::agreement::Chosen;
use crate::simulation::laws::registers::Registers;
use crate::single::{Accepted, Change, Record, Step, Value};

const CHOSEN: &str = "P5 higher ballots of an instance propose its chosen value";
const HIGHEST: &str = "P5 the promises of a quorum permit the proposed value";

/// Every promise of every ballot.
#[derive(Debug)]
pub(crate) struct Proposals {
    quorum: usize,
    /// Whether the first round of every instance is promised beforehand.
    promised_before: bool,
    promises: HashMap<(Bytes, Ballot), HashMap<NodeId, Option<Accepted>>>,
    checked: HashSet<(Bytes, Ballot)>,
}

impl Proposals {
    pub(crate) fn new(quorum: usize, promised_before: bool) -> Self {
        Self { quorum, promised_before, promises: HashMap::new(), checked: HashSet::new() }
    }

    /// A proposer sends no message for its own promise: the promise is taken from its record.
    pub(crate) fn note_record(
        &mut self,
        node: NodeId,
        process: usize,
        record: &Record,
        registers: &Registers<Value>,
    ) {
        let Record::Changes { changes } = record else { return };
        for (key, change) in changes {
            if let Change::Promise { ballot } = change
                && ballot.node == node
            {
                let accepted = registers.accepted(process, key).filter(|accepted| accepted.ballot < *ballot);
                self.promised(node, key, *ballot, accepted.cloned());
            }
        }
    }

    pub(crate) fn note_step(&mut self, node: NodeId, key: &Bytes, step: &Step) {
        if let Step::Promise { ballot, accepted } = step {
            self.promised(node, key, *ballot, accepted.clone());
        }
    }

    /// Checks the first proposal of each ballot; P4 covers the later ones. Accepts that are not durable yet may still complete a
    /// choice in an earlier ballot; P1 detects that.
    pub(crate) fn check(
        &mut self,
        node: NodeId,
        key: &Bytes,
        ballot: Ballot,
        value: &Value,
        chosen: &Chosen<Bytes, Value>,
    ) -> Verdict {
        if !self.checked.insert((key.clone(), ballot)) {
            return Ok(());
        }
        chosen.check_proposal(CHOSEN, key, ballot, value)?;
        let is_first = self.promised_before && ballot.round.0 == 1;
        if is_first || self.is_allowed(key, ballot, value) {
            return Ok(());
        }
        broken(
            HIGHEST,
            format!("{node} proposes a value for {key:?} in {ballot} that no quorum of promises permits"),
        )
    }

    fn is_allowed(&self, key: &Bytes, ballot: Ballot, value: &Value) -> bool {
        let Some(promises) = self.promises.get(&(key.clone(), ballot)) else { return false };
        let reported: Vec<Option<&Accepted>> = promises.values().map(Option::as_ref).collect();
        let ballot = |accepted: &Option<&Accepted>| accepted.map_or(Ballot::ZERO, |accepted| accepted.ballot);
        // Number of promises that could form the quorum if `highest` is the highest ballot accepted in it.
        let up_to = |highest: Ballot| reported.iter().filter(|accepted| ballot(accepted) <= highest).count();
        up_to(Ballot::ZERO) >= self.quorum
            || reported
                .iter()
                .flatten()
                .any(|accepted| accepted.value == *value && up_to(accepted.ballot) >= self.quorum)
    }

    fn promised(&mut self, node: NodeId, key: &Bytes, ballot: Ballot, accepted: Option<Accepted>) {
        // Only the first promise counts: later ones may report what was accepted in this very ballot.
        self.promises.entry((key.clone(), ballot)).or_default().entry(node).or_insert(accepted);
    }
}
