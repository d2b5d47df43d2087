//! P4 (Paxos, Multi-Paxos) and K1 (CASPaxos): a ballot has one proposer, in one of its incarnations. In each instance it has one
//! value, which that proposer proposed first.

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::Hash;

use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::NodeId;

use crate::Ballot;

/// The proposer that used each ballot, and the values proposed in it, by instance: a register or a slot.
#[derive(Debug)]
pub(crate) struct Ballots<K, V> {
    one_proposer: &'static str,
    one_value: &'static str,
    incarnations: HashMap<usize, u64>,
    users: HashMap<(K, Ballot), (usize, u64)>,
    proposed: HashMap<(K, Ballot), V>,
}

impl<K: Clone + Debug + Eq + Hash, V: Clone + Eq> Ballots<K, V> {
    /// The arguments are the names of the two laws.
    pub(crate) fn new(one_proposer: &'static str, one_value: &'static str) -> Self {
        Self {
            one_proposer,
            one_value,
            incarnations: HashMap::new(),
            users: HashMap::new(),
            proposed: HashMap::new(),
        }
    }

    pub(crate) fn started(&mut self, process: usize) {
        *self.incarnations.entry(process).or_default() += 1;
    }

    /// A scenario starts with an accept of this value, which counts as proposed.
    pub(crate) fn given(&mut self, key: &K, ballot: Ballot, value: &V) {
        self.proposed.insert((key.clone(), ballot), value.clone());
    }

    /// Checks that no other process uses the ballot, and no other incarnation of this one.
    pub(crate) fn check_use(&mut self, process: usize, key: &K, ballot: Ballot) -> Verdict {
        let user = (process, self.incarnations.get(&process).copied().unwrap_or_default());
        let first = *self.users.entry((key.clone(), ballot)).or_insert(user);
        if first == user {
            return Ok(());
        }
        let what = format!("(process, incarnation) {first:?} and {user:?} use ballot {ballot} of {key:?}");
        broken(self.one_proposer, what)
    }

    /// Checks a proposal of a process.
    pub(crate) fn check_proposal(&mut self, process: usize, key: &K, ballot: Ballot, value: &V) -> Verdict {
        self.check_use(process, key, ballot)?;
        let proposed = self.proposed.entry((key.clone(), ballot)).or_insert_with(|| value.clone());
        if proposed == value {
            return Ok(());
        }
        let what = format!("process {process} proposes two values for {key:?} in ballot {ballot}");
        broken(self.one_value, what)
    }

    /// Checks an accept that a node persists.
    pub(crate) fn check_accept(&self, node: NodeId, key: &K, ballot: Ballot, value: &V) -> Verdict {
        let proposed = self.proposed.get(&(key.clone(), ballot));
        // A proposer may accept its own proposal before it sends the proposal.
        let is_first = proposed.is_none() && ballot.node == node;
        if is_first || proposed == Some(value) {
            return Ok(());
        }
        let what =
            format!("{node} accepts a value for {key:?} in ballot {ballot} that was not proposed there");
        broken(self.one_value, what)
    }
}
