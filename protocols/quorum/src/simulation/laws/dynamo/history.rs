//! All writes, each with the values that its author (the client) had read: V1 (dots), V2 (lost updates), V3 (false siblings), V9 (reads). Clients
//! never write the same value twice, so that a value identifies a write.

use std::collections::HashMap;

use bytes::Bytes;
use qlab_causality::dotted::Context;
use qlab_causality::{Dot, HybridTime, VectorClock};
use qlab_engine::laws::{Verdict, broken};
use qlab_kernel::NodeId;

use crate::dynamo::{Conflicts, Content, State};

const DOTS: &str = "V1 a dot identifies one write";
const LOST: &str = "V2 a value is dropped only if a later write replaces it";
const WRITTEN: &str = "V9 a read returns only values of its key that its context covers";
const SIBLINGS: &str = "V3 only concurrent writes become siblings";

/// The writes of all keys.
#[derive(Debug)]
pub(crate) struct History {
    conflicts: Conflicts,
    keys: HashMap<Bytes, Key>,
}

/// Everything that was ever written under a key.
#[derive(Debug, Default)]
struct Key {
    /// What the author of each value had seen when it requested the write.
    seen: HashMap<Bytes, Context>,
    /// What the authors of deletions had seen. Deletions have no value that identifies them.
    deletions: Vec<Context>,
    writes: HashMap<Dot, Write>,
    /// Dots in the order in which they were assigned, and what the authors of the writes had seen; empty for deletions.
    order: Vec<(Dot, Context)>,
    dots: HashMap<Bytes, Dot>,
    /// Covers the writes that were deleted and then forgotten.
    forgotten: VectorClock,
}

/// A write that has a dot.
#[derive(Debug)]
struct Write {
    value: Option<Bytes>,
    written_at: HybridTime,
    /// Whether it was sent to another node. Until then, a crash may undo the write and free its dot.
    is_sent: bool,
}

impl History {
    /// An empty model of a store that resolves conflicts this way.
    pub(crate) fn new(conflicts: Conflicts) -> Self {
        Self { conflicts, keys: HashMap::new() }
    }

    /// A client requests a write. `seen` is what it had read.
    pub(crate) fn ask(&mut self, key: &Bytes, value: Option<Bytes>, seen: Context) {
        let key = self.keys.entry(key.clone()).or_default();
        match value {
            Some(value) => _ = key.seen.entry(value).or_insert(seen),
            None => key.deletions.push(seen),
        }
    }

    /// The dot of the write of a value.
    pub(crate) fn dot_of(&self, key: &Bytes, value: &Bytes) -> Option<Dot> {
        self.keys.get(key)?.dots.get(value).copied()
    }

    /// Whether a replica has recorded a deletion with this dot.
    pub(crate) fn is_deletion(&self, key: &Bytes, dot: Dot) -> bool {
        self.keys.get(key).and_then(|known| known.writes.get(&dot)).is_some_and(|write| write.value.is_none())
    }

    /// Records the dots in a state that a replica persists, unless they are known.
    pub(crate) fn record(&mut self, key: &Bytes, state: &State) {
        let known = self.keys.entry(key.clone()).or_default();
        for (dot, content) in state.dotted() {
            known.assign(dot, content);
        }
    }

    /// After a crash, `node` holds only `left`. Dots that it has assigned since, but sent to no other node, are free again.
    pub(crate) fn free_dots(&mut self, key: &Bytes, node: NodeId, left: &State) {
        let Some(known) = self.keys.get_mut(key) else { return };
        let is_gone = |dot: &Dot, write: &Write| dot.node == node && !left.knows(*dot) && !write.is_sent;
        for (dot, write) in known.writes.extract_if(|dot, write| is_gone(dot, write)) {
            known.order.retain(|(other, _)| *other != dot);
            known.dots.retain(|value, other| *other != dot || Some(value) != write.value.as_ref());
        }
    }

    /// Checks V1 (dots) and V3 (false siblings) for a state that leaves a replica.
    pub(crate) fn check_dots(&mut self, key: &Bytes, state: &State) -> Verdict {
        let Some(known) = self.keys.get_mut(key) else { return Ok(()) };
        for (dot, content) in state.dotted() {
            let Some(write) = known.writes.get_mut(&dot) else { continue };
            write.is_sent = true;
            if write.value != content.value {
                return broken(
                    DOTS,
                    format!("{dot:?} of {key:?} identifies {:?} and another write", content.value),
                );
            }
        }
        self.check_concurrency(key, state)
    }

    /// Checks V2 (lost updates) and V3 (false siblings) for a change of a replica's state.
    pub(crate) fn check_change(&self, key: &Bytes, before: &State, after: &State) -> Verdict {
        if self.conflicts == Conflicts::LastWriterWins {
            Self::check_last(key, before, after)?;
            return self.check_concurrency(key, after);
        }
        let Some(known) = self.keys.get(key) else { return Ok(()) };
        for (dot, content) in before.dotted() {
            let stays = after.dotted().any(|(other, _)| other == dot);
            // Later writes at a home that has forgotten a deletion cover the deletion, as if their authors had seen it.
            let is_forgotten = content.is_deletion() && covers(&known.forgotten, dot);
            if !stays && !is_forgotten && !known.is_replaced(dot, |by| after.knows(by)) {
                return broken(
                    LOST,
                    format!("{key:?}: {:?} ({dot:?}) is dropped, but no write replaces it", content.value),
                );
            }
        }
        self.check_concurrency(key, after)
    }

    /// V2 where the last writer wins: a value is dropped only for one that was written later.
    fn check_last(key: &Bytes, before: &State, after: &State) -> Verdict {
        let newest = after.dotted().map(|(dot, content)| (content.written_at, dot)).max();
        match before.dotted().find(|(dot, content)| Some((content.written_at, *dot)) > newest) {
            Some((dot, content)) => broken(
                LOST,
                format!("{key:?}: {:?} ({dot:?}) is dropped for an earlier write", content.value),
            ),
            None => Ok(()),
        }
    }

    /// Checks V3 (false siblings).
    fn check_concurrency(&self, key: &Bytes, state: &State) -> Verdict {
        match (self.conflicts, self.keys.get(key)) {
            (Conflicts::Siblings, Some(known)) => known.check_concurrency(key, state),
            (Conflicts::LastWriterWins, _) if state.values().len() > 1 => {
                broken(SIBLINGS, format!("{key:?} has siblings, although the last writer wins"))
            }
            _ => Ok(()),
        }
    }

    /// V9 and V2 for the answer to a read: a value that the context covers is returned, or was replaced by a write that the context covers.
    pub(crate) fn check_reading(&self, key: &Bytes, context: &VectorClock, values: &[Bytes]) -> Verdict {
        let is_covered = |dot: Dot| covers(context, dot);
        if let Some(value) = values.iter().find(|value| !self.dot_of(key, value).is_some_and(is_covered)) {
            return broken(
                WRITTEN,
                format!("a read of {key:?} returns {value:?} with the context {context:?}"),
            );
        }
        let Some(known) = self.keys.get(key) else { return Ok(()) };
        if self.conflicts == Conflicts::LastWriterWins {
            return known.check_winner(key, context, values);
        }
        for dot in known.order.iter().map(|(dot, _)| *dot).filter(|dot| is_covered(*dot)) {
            let Some(Write { value: Some(value), .. }) = known.writes.get(&dot) else { continue };
            // A replica that has forgotten a deleted key covers its own writes again, without their successors.
            let is_known = |by| is_covered(by) || covers(&known.forgotten, by);
            if !values.contains(value) && !known.is_replaced(dot, is_known) {
                return broken(
                    LOST,
                    format!(
                        "the context of a read of {key:?} covers {value:?} ({dot:?}), which the read does not return"
                    ),
                );
            }
        }
        Ok(())
    }

    /// A home forgets this state, in which everything is deleted.
    pub(crate) fn forget(&mut self, key: &Bytes, state: &State) {
        if let Some(known) = self.keys.get_mut(key) {
            known.forgotten.merge(state.context());
        }
    }

    /// Whether a write was forgotten after it was deleted.
    pub(crate) fn is_forgotten(&self, key: &Bytes, dot: Dot) -> bool {
        self.keys.get(key).is_some_and(|known| covers(&known.forgotten, dot))
    }
}

impl Key {
    fn assign(&mut self, dot: Dot, content: &Content) {
        let (value, written_at) = (content.value.as_ref(), content.written_at);
        if self.writes.get(&dot).is_some_and(|write| write.is_sent || write.value.as_ref() == value) {
            return;
        }
        if self.writes.insert(dot, Write { value: value.cloned(), written_at, is_sent: false }).is_some() {
            self.order.retain(|(other, _)| *other != dot);
        }
        let seen = value.and_then(|value| self.seen.get(value)).cloned().unwrap_or_default();
        self.order.push((dot, seen));
        if let Some(value) = value {
            self.dots.insert(value.clone(), dot);
        }
    }

    /// V2 and V3 for a read where the last writer wins. A replica that has forgotten a deleted key covers its writes again,
    /// without their successors, so those do not count.
    fn check_winner(&self, key: &Bytes, context: &VectorClock, values: &[Bytes]) -> Verdict {
        if values.len() > 1 {
            return broken(
                SIBLINGS,
                format!("a read of {key:?} has siblings, although the last writer wins"),
            );
        }
        let covered = self.writes.iter().filter(|(dot, _)| covers(context, **dot));
        match covered.max_by_key(|(dot, write)| (write.written_at, **dot)) {
            Some((dot, last)) if last.value.as_ref() != values.first() && !covers(&self.forgotten, *dot) => {
                broken(
                    LOST,
                    format!("a read of {key:?} returns {values:?}, but covers the later write {dot:?}"),
                )
            }
            _ => Ok(()),
        }
    }

    /// What the author of a value had seen.
    fn seen_by(&self, dot: Dot) -> Option<&Context> {
        self.seen.get(self.writes.get(&dot)?.value.as_ref()?)
    }

    /// Whether the author of a known write, or of a deletion, had seen this write and so replaced it.
    fn is_replaced(&self, dot: Dot, is_known: impl Fn(Dot) -> bool) -> bool {
        self.order.iter().rev().any(|(by, seen)| seen.covers(dot) && is_known(*by))
            || self.deletions.iter().any(|seen| seen.covers(dot))
    }

    fn check_concurrency(&self, key: &Bytes, state: &State) -> Verdict {
        for (by, _) in state.dotted() {
            let Some(seen) = self.seen_by(by) else { continue };
            if let Some((dot, _)) = state.dotted().find(|(dot, _)| *dot != by && seen.covers(*dot)) {
                return broken(
                    SIBLINGS,
                    format!(
                        "{key:?}: {by:?} and {dot:?} are siblings, but the author of {by:?} had read {dot:?}"
                    ),
                );
            }
        }
        Ok(())
    }
}

fn covers(context: &VectorClock, dot: Dot) -> bool {
    dot.count <= context.get(dot.node)
}

#[cfg(test)]
mod tests {
    use qlab_causality::dotted::Context;

    use super::*;

    const KEY: Bytes = Bytes::from_static(b"key");

    fn written(node: u16, physical_ns: u64) -> State {
        let mut state = State::default();
        let written_at = HybridTime { physical_ns, counter: 0 };
        let content = Content { written_at, value: Some(Bytes::from_static(b"value")) };
        state.write(NodeId(node), &Context::default(), content).unwrap();
        state
    }

    #[test]
    fn where_the_last_writer_wins_no_earlier_write_replaces_a_later_one() {
        let (late, early) = (written(0, 20), written(1, 10));
        let history = History::new(Conflicts::LastWriterWins);
        assert!(history.check_change(&KEY, &late, &early).is_err());
        assert!(history.check_change(&KEY, &late, &State::default()).is_err());
        assert!(history.check_change(&KEY, &early, &late).is_ok());
    }

    #[test]
    fn a_read_returns_the_value_that_its_context_covers_and_no_other() {
        for conflicts in [Conflicts::Siblings, Conflicts::LastWriterWins] {
            let (mut history, state) = (History::new(conflicts), written(0, 20));
            history.record(&KEY, &state);
            let passes = |context: &VectorClock, values: &[&'static str]| {
                let values: Vec<Bytes> = values.iter().map(|value| Bytes::from(*value)).collect();
                history.check_reading(&KEY, context, &values).is_ok()
            };
            assert!(passes(state.context(), &["value"]));
            assert!(!passes(state.context(), &[]));
            assert!(!passes(state.context(), &["value", "invented"]));
            assert!(!passes(&VectorClock::new(), &["value"]));
        }
    }
}
