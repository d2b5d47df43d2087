//! Prefetches the memory that the next steps need.

use qlab_parts::prefetch::{prefetch, prefetch_value};

use super::operation::Task;
use super::{Dynamo, Step};

/// How much of a key's memory a step reads or writes. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Needs {
    Entry,
    State,
    Values,
}

impl Dynamo {
    pub(super) fn prefetch_steps(&self, steps: &[Step]) {
        for step in steps {
            let (Step::Same { round } | Step::Told { round, .. } | Step::Stored { round, .. }) = step else {
                continue;
            };
            match self.operations.get(*round).map(|operation| &operation.task) {
                Some(Task::Read(read)) => read.base.prefetch(),
                Some(Task::Store { state, .. }) => state.prefetch(),
                _ => {}
            }
        }
        self.prefetch(steps.iter().filter_map(|step| match step {
            Step::Ask { key, .. } | Step::Stored { key, .. } => Some((&key[..], Needs::Entry)),
            Step::Store { key, state, .. } => {
                state.prefetch();
                Some((&key[..], Needs::Values))
            }
            _ => None,
        }));
    }

    pub(super) fn prefetch<'a>(&self, keys: impl Iterator<Item = (&'a [u8], Needs)>) {
        let entries = self.store.prefetch(keys);
        let needing =
            |least| entries.iter().filter(move |(_, needs)| *needs >= least).map(|(entry, _)| entry);
        needing(Needs::State).for_each(|entry| entry.state.prefetch());
        needing(Needs::Values).filter_map(|entry| entry.state.values().next()).for_each(prefetch);
        for entry in needing(Needs::Values) {
            prefetch_value(entry.state.values().next().and_then(|content| content.value.as_ref()));
            self.store.tree(entry.place.range).inspect(|tree| tree.prefetch(entry.place.bucket));
        }
    }
}
