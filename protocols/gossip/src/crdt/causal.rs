//! Values that are tied to dots: the common base of the multi-value register and of the set whose additions win.

use std::collections::BTreeMap;

use bytes::Bytes;
use qlab_kernel::{Reader, Sink, Wire, WireError, mutant};

use super::canonical::{Element, put_count, take_map};
use super::{Crdt, Dot, DotContext};
use crate::Actor;

/// Live dots with their values, and every dot ever seen. A dot that was seen and is not live has been removed for good. This
/// replaces tombstones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CausalStore {
    values: BTreeMap<Dot, Bytes>,
    /// The live dots of each value, in ascending order.
    dots: BTreeMap<Bytes, Vec<Dot>>,
    seen: DotContext,
}

impl CausalStore {
    /// The distinct live values, in ascending order.
    pub(super) fn values(&self) -> impl ExactSizeIterator<Item = &Bytes> {
        self.dots.keys()
    }

    /// Whether a live dot has this value.
    pub(super) fn contains(&self, value: &[u8]) -> bool {
        self.dots.contains_key(value)
    }

    /// The live dots of a value.
    pub(super) fn dots_of(&self, value: &[u8]) -> Vec<Dot> {
        self.dots.get(value).cloned().unwrap_or_default()
    }

    /// All live dots.
    pub(super) fn dots(&self) -> Vec<Dot> {
        self.values.keys().copied().collect()
    }

    /// The delta of a write by `actor`: a new dot replaces the dots in `replaced`.
    pub(super) fn write(&self, actor: Actor, value: Bytes, replaced: Vec<Dot>) -> Self {
        let dot = self.seen.next_dot(actor);
        let mut delta = Self::removal(replaced);
        delta.seen.insert(dot);
        delta.add_dot(dot, value);
        delta
    }

    /// The delta that removes these dots.
    pub(super) fn removal(dots: Vec<Dot>) -> Self {
        let mut delta = Self::default();
        for dot in dots {
            delta.seen.insert(dot);
        }
        delta
    }

    /// The dots that this state has seen.
    pub(super) const fn context(&self) -> &DotContext {
        &self.seen
    }

    fn add_dot(&mut self, dot: Dot, value: Bytes) {
        let dots = self.dots.entry(value.clone()).or_default();
        let at = dots.partition_point(|other| *other < dot);
        dots.insert(at, dot);
        self.values.insert(dot, value);
    }

    fn remove_dot(&mut self, dot: Dot) {
        let Some(value) = self.values.remove(&dot) else { return };
        let dots = self.dots.get_mut(&value).expect("both maps hold the same dots");
        dots.retain(|other| *other != dot);
        if dots.is_empty() {
            self.dots.remove(&value);
        }
    }

    /// Dots that are live here and removed in `other`. Visits only the ranges that `other` has seen, so that a small delta is
    /// cheap.
    fn removed_in(&self, other: &Self) -> Vec<Dot> {
        let covered = other.seen.spans().flat_map(|(first, last)| self.values.range(first..=last));
        covered.map(|(dot, _)| *dot).filter(|dot| !other.values.contains_key(dot)).collect()
    }
}

impl Crdt for CausalStore {
    fn merge(&mut self, other: &Self) {
        let removed = self.removed_in(other);
        for (dot, value) in &other.values {
            if !self.seen.contains(*dot) {
                self.add_dot(*dot, value.clone());
            }
        }
        mutant!(REMOVES_CONCURRENT, removed = crate::mutants::with_equal_values(&self.values, removed));
        for dot in removed {
            self.remove_dot(dot);
        }
        self.seen.merge(&other.seen);
    }
}

impl Wire for CausalStore {
    fn encode(&self, sink: &mut impl Sink) {
        self.seen.encode(sink);
        put_count(sink, self.values.len());
        for (dot, value) in &self.values {
            dot.encode(sink);
            Element::encode(value, sink);
        }
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let mut store = Self { seen: DotContext::decode(reader)?, ..Self::default() };
        let values =
            take_map(reader, "order of dots", |reader| Ok((Dot::decode(reader)?, Element::decode(reader)?)))?;
        for (dot, value) in values {
            if !store.seen.contains(dot) {
                return Err(WireError::Invalid { what: "live dot", value: dot.counter });
            }
            store.add_dot(dot, value);
        }
        Ok(store)
    }
}
