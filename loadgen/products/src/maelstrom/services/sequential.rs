//! `seq-kv`: sequential consistency.
//!
//! An operation first tries a random state between the last one that its node has seen and the newest. If it changes nothing there, it
//! takes place there: so do reads, failed `cas`, and writes of the value that the key had. Otherwise it takes place in the newest state.

use std::collections::{HashMap, VecDeque};

use rand::{Rng, RngExt};

use super::Store;
use super::request::{Answer, Operation, Text, is_same};

/// Writes by which an operation may lag. Maelstrom keeps 32 states, too.
pub(super) const LAG_MAX: usize = 31;

#[derive(Default)]
pub(super) struct Sequential {
    pub(super) newest: Store,
    /// The number of the newest state.
    version: usize,
    /// The key and former value of the last writes, oldest first.
    overwritten: VecDeque<(Text, Option<Text>)>,
    /// The last state that each node has seen.
    seen: HashMap<usize, usize>,
}

impl Sequential {
    pub(super) fn execute(
        &mut self,
        node: usize,
        operation: &Operation<'_>,
        chance: &mut impl Rng,
    ) -> Answer {
        let (seen, oldest) = (self.seen.entry(node).or_default(), self.version - self.overwritten.len());
        *seen = chance.random_range(oldest.max(*seen)..=self.version);
        let newest = self.newest.values.get(&operation.key);
        let next_write = self.overwritten.range(*seen - oldest..).find(|(key, _)| *key == operation.key);
        let value = next_write.map_or(newest, |(_, former)| former.as_ref());
        let (answer, written) = operation.on(value)?;
        if written.is_none_or(|written| value.is_some_and(|value| is_same(written, value))) {
            return Ok(answer);
        }
        *seen = self.version;
        let former = newest.cloned();
        let answer = self.newest.execute(operation)?;
        if self.overwritten.len() == LAG_MAX {
            self.overwritten.pop_front();
        }
        self.overwritten.push_back((operation.key.clone(), former));
        self.version += 1;
        *seen = self.version;
        Ok(answer)
    }
}
