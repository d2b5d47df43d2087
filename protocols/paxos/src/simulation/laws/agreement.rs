//! P1 (Paxos, Multi-Paxos): at most one value is ever chosen in an instance. P5 (Paxos Made Simple §2.2, P2b): ballots above the one in
//! which a value was chosen propose that value.

use std::collections::HashMap;
use std::fmt::Debug;
use std::hash::Hash;

use qlab_engine::laws::{Verdict, broken};

use crate::Ballot;
use crate::record::Accepted;

/// The values that are chosen, whether any replica knows it or not, by instance: a register or a slot. Each has the ballot in which
/// it was first found chosen.
#[derive(Debug)]
pub(crate) struct Chosen<K, V> {
    law: &'static str,
    values: HashMap<K, Accepted<V>>,
}

impl<K: Debug + Eq + Hash, V: Eq> Chosen<K, V> {
    /// `law` is the name to report if the law is broken.
    pub(crate) fn new(law: &'static str) -> Self {
        Self { law, values: HashMap::new() }
    }

    pub(crate) fn get(&self, key: &K) -> Option<&Accepted<V>> {
        self.values.get(key)
    }

    /// Checks a proposal by P5, whose name is `law`. Accepts that are not durable yet may still complete a choice in an earlier ballot;
    /// P1 detects that.
    pub(crate) fn check_proposal(&self, law: &'static str, key: &K, ballot: Ballot, value: &V) -> Verdict {
        let Some(chosen) = self.get(key).filter(|it| ballot > it.ballot && it.value != *value) else {
            return Ok(());
        };
        let (node, first) = (ballot.node, chosen.ballot);
        broken(
            law,
            format!("{node} proposes another value for {key:?} in {ballot} than was chosen in {first}"),
        )
    }

    /// A quorum has accepted a value in one ballot.
    pub(crate) fn add(&mut self, key: K, ballot: Ballot, value: V) -> Verdict {
        let Some(first) = self.values.get(&key) else {
            self.values.insert(key, Accepted { ballot, value });
            return Ok(());
        };
        if first.value == value {
            return Ok(());
        }
        let first = first.ballot;
        let what = format!("{key:?}: one value is chosen in ballot {first}, another one in {ballot}");
        broken(self.law, what)
    }
}
