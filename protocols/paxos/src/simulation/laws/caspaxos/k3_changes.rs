//! K3: a proposal contains every change that was chosen in an earlier ballot (§2.2). A state names the last change of each replica.

use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::Bytes;
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::NodeId;

use crate::Ballot;
use crate::cas::{Accepted, State};

const LAW: &str = "K3 proposed states contain all changes chosen in earlier ballots";

/// The states that are chosen in each register, whether any replica knows it or not.
#[derive(Debug, Default)]
pub(crate) struct Chosen {
    states: HashMap<Bytes, BTreeMap<Ballot, State>>,
    /// The changes in these states.
    changes: HashSet<(Bytes, Ballot)>,
    /// Number of commands in each change that was accepted.
    commands: HashMap<(Bytes, Ballot), usize>,
    /// Number of commands that each node has executed in each register, in these changes.
    executed: HashMap<(NodeId, Bytes), usize>,
}

impl Chosen {
    /// The last state that was chosen in a ballot below `ballot`.
    pub(crate) fn below(&self, key: &Bytes, ballot: Ballot) -> Option<(Ballot, &State)> {
        let (ballot, state) = self.states.get(key)?.range(..ballot).next_back()?;
        Some((*ballot, state))
    }

    /// The states that were chosen from `ballot` on.
    pub(crate) fn from(&self, key: &Bytes, ballot: Ballot) -> impl Iterator<Item = &State> {
        let states = self.states.get(key).into_iter();
        states.flat_map(move |states| states.range(ballot..)).map(|(_, state)| state)
    }

    /// Number of commands that a node has executed in a register, in all chosen changes.
    pub(crate) fn executed(&self, node: NodeId, key: &Bytes) -> usize {
        self.executed.get(&(node, key.clone())).copied().unwrap_or_default()
    }

    /// Checks a proposal. Accepts that are not durable yet may still complete a choice in an earlier ballot; then
    /// [`add`](Self::add) compares the two chosen states.
    pub(crate) fn check_proposal(&self, key: &Bytes, ballot: Ballot, state: &State) -> Verdict {
        self.below(key, ballot).map_or(Ok(()), |(_, earlier)| check(key, earlier, ballot, state))
    }

    /// An acceptor has accepted a state. Its newest change has an outcome for each command.
    pub(crate) fn note_accept(&mut self, key: &Bytes, state: &State) {
        if let Some(newest) = state.applied.last() {
            self.commands.insert((key.clone(), newest.change), newest.outcomes.len());
        }
    }

    /// A majority has accepted a state in one ballot.
    pub(crate) fn add(&mut self, key: &Bytes, accepted: Accepted) -> Verdict {
        let Accepted { ballot, value: state } = accepted;
        let states = self.states.entry(key.clone()).or_default();
        if states.contains_key(&ballot) {
            return Ok(());
        }
        if let Some((_, earlier)) = states.range(..ballot).next_back() {
            check(key, earlier, ballot, &state)?;
        }
        if let Some((later_ballot, later)) = states.range(ballot..).next() {
            check(key, &state, *later_ballot, later)?;
        }
        for applied in &state.applied {
            if self.changes.insert((key.clone(), applied.change)) {
                let executed = self.executed.entry((applied.change.node, key.clone())).or_default();
                *executed += self.commands[&(key.clone(), applied.change)];
            }
        }
        states.insert(ballot, state);
        Ok(())
    }
}

/// Checks the state `later` of `ballot` against one that was chosen in an earlier ballot.
fn check(key: &Bytes, chosen: &State, ballot: Ballot, later: &State) -> Verdict {
    for applied in &chosen.applied {
        let change = applied.change;
        let is_in = |other: Ballot| other.node == change.node && other >= change;
        if !later.applied.iter().any(|other| is_in(other.change)) {
            let what = format!("the chosen change {change} of {key:?} is missing in ballot {ballot}");
            return broken(LAW, what);
        }
    }
    Ok(())
}
