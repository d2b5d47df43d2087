//! Values found by each read, and the values that each write replaced, for the judges of stores that are not linearizable.
//!
//! Such stores return several values of a key side by side. A write carries a context, which covers the values that it replaces
//! ([`qlab_causality::context`]). A generator acts as one application: its context of a key covers what all its
//! sessions have read and written. Nothing replaces the writes of another generator if the load has no
//! reads. So generators that share such a load divide its keys, and each takes the arrivals of its own.

use std::ops::Range;

use bytes::Bytes;
use qlab_causality::context::{ClientContext, Reading};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::history::{FOREIGN, NEVER};
use crate::values::Values;

/// A read and the values that it found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// The key's number.
    pub key: u32,
    /// When it was first sent.
    pub sent_ns: u64,
    answered_ns: u64,
    first: usize,
    count: usize,
}

impl Sighting {
    /// From its sending to its answer, or to [`NEVER`] if that time is not known.
    #[doc(hidden)]
    #[must_use]
    pub const fn time_ns(&self) -> Range<u64> {
        self.sent_ns..self.answered_ns
    }
}

/// All reads, and the values that each write replaced.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Sightings {
    reads: Vec<Sighting>,
    values: Vec<u64>,
    replacements: Vec<Replacement>,
    /// The places of those that a store need not have made, ascending.
    #[serde(default)]
    uncertain: Vec<usize>,
}

/// A write whose context covered an earlier value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Replacement {
    /// Id of the earlier value.
    pub replaced: u64,
    /// Id of the value that was written.
    pub by: u64,
}

impl Sightings {
    /// Records a read.
    pub fn saw(&mut self, key: u32, sent_ns: u64, values: impl Iterator<Item = u64>) {
        self.saw_during(key, sent_ns..NEVER, values);
    }

    /// The same with the time of its answer.
    #[doc(hidden)]
    pub fn saw_during(&mut self, key: u32, time_ns: Range<u64>, values: impl Iterator<Item = u64>) {
        let (first, Range { start: sent_ns, end: answered_ns }) = (self.values.len(), time_ns);
        self.values.extend(values);
        self.reads.push(Sighting { key, sent_ns, answered_ns, first, count: self.values.len() - first });
    }

    /// Records that the write of one value replaces another value.
    pub fn replaced(&mut self, replaced: u64, by: u64) {
        self.replacements.push(Replacement { replaced, by });
    }

    /// The same, and whether an acknowledgement of the write proves it.
    #[doc(hidden)]
    pub fn replaced_with_certainty(&mut self, Replacement { replaced, by }: Replacement, is_certain: bool) {
        self.uncertain.extend((!is_certain).then_some(self.replacements.len()));
        self.replaced(replaced, by);
    }

    /// Adds those of a generator that has other keys.
    pub(crate) fn append(&mut self, other: &Self) {
        other
            .reads
            .iter()
            .for_each(|read| self.saw_during(read.key, read.time_ns(), other.values(read).iter().copied()));
        self.uncertain.extend(other.uncertain.iter().map(|place| self.replacements.len() + place));
        self.replacements.extend(&other.replacements);
    }

    /// All reads, in the order in which they were answered.
    #[must_use]
    pub fn reads(&self) -> &[Sighting] {
        &self.reads
    }

    /// The ids of the values that a read found; [`FOREIGN`] for values that no generator wrote.
    #[must_use]
    pub fn values(&self, read: &Sighting) -> &[u64] {
        &self.values[read.first..read.first + read.count]
    }

    /// The replacements in the order in which the writes were sent. Those of a write that was sent twice may be listed twice.
    #[must_use]
    pub fn replacements(&self) -> &[Replacement] {
        &self.replacements
    }

    /// The same, each with whether an acknowledgement of its write proves it. A retry may name more than the copy
    /// that took effect, and a replica remembers only so many single writes that have not reached it.
    #[doc(hidden)]
    pub fn with_certainty(&self) -> impl Iterator<Item = (Replacement, bool)> {
        let mut uncertain = self.uncertain.iter().peekable();
        self.replacements
            .iter()
            .enumerate()
            .map(move |(place, it)| (*it, uncertain.next_if_eq(&&place).is_none()))
    }
}

/// The context of each key, and all reads and writes so far.
#[derive(Debug, Default)]
pub(crate) struct Contexts {
    keys: FxHashMap<u32, Known>,
    sightings: Sightings,
}

/// What the generator knows of a key.
#[derive(Debug, Default)]
struct Known {
    context: ClientContext<Current>,
    /// Values that the context covers and that no acknowledged write has replaced.
    current: Vec<Current>,
}

#[derive(Clone, Copy, Debug)]
struct Current {
    id: u64,
    /// Since when the context covers it.
    since_ns: u64,
}

impl Contexts {
    /// Records the result of a read. Returns the highest id among its values, if there are any; `None` if `bytes` cannot be
    /// parsed.
    pub(crate) fn found(
        &mut self,
        key: u32,
        sent_ns: u64,
        now_ns: u64,
        bytes: &[u8],
        written: &Values,
    ) -> Option<Option<u64>> {
        let Reading { context, values } = Reading::decode(Bytes::copy_from_slice(bytes)).ok()?;
        let ids = || values.iter().map(|value| written.id(value).unwrap_or(FOREIGN));
        self.sightings.saw_during(key, sent_ns..now_ns, ids());
        let known = self.keys.entry(key).or_default();
        known.context.add_read(&context);
        ids().for_each(|id| cover(&mut known.current, id, now_ns));
        Some(ids().max())
    }

    /// Appends the payload of a put to `bytes`: the context of the key, and the value unless it deletes.
    pub(crate) fn update(
        &mut self,
        key: u32,
        id: u64,
        is_retry: bool,
        value: Option<&[u8]>,
        bytes: &mut Vec<u8>,
    ) {
        let known = self.keys.entry(key).or_default();
        // A write that is sent again may have been read already. It does not replace itself.
        let covered = known.current.iter().map(|value| (value, !is_retry));
        for (value, is_certain) in covered.chain(known.context.single_writes().map(|value| (value, false))) {
            if value.id != id {
                self.sightings
                    .replaced_with_certainty(Replacement { replaced: value.id, by: id }, is_certain);
            }
        }
        known.context.put(bytes, value);
    }

    /// A put that was first sent at `sent_ns` was acknowledged, with this number in its outcome.
    pub(crate) fn wrote(&mut self, key: u32, id: u64, sent_ns: u64, now_ns: u64, number: u64) {
        let Known { context, current } = self.keys.entry(key).or_default();
        current.retain(|value| value.since_ns >= sent_ns);
        context.forget_replaced(|value| value.since_ns < sent_ns);
        context.add_write(number, Current { id, since_ns: now_ns }, |value| cover(current, value.id, now_ns));
    }

    pub(crate) fn into_sightings(self) -> Sightings {
        self.sightings
    }
}

/// Adds a value that the context covers from now on.
fn cover(current: &mut Vec<Current>, id: u64, now_ns: u64) {
    if current.iter().all(|value| value.id != id) {
        current.push(Current { id, since_ns: now_ns });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::ValueSizes;
    use qlab_causality::Dot;
    use qlab_causality::context::Put;
    use qlab_kernel::NodeId;

    fn values() -> Values {
        Values::new(ValueSizes::fixed(16).unwrap(), 7)
    }

    fn value(id: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        values().write(id, &mut bytes);
        bytes
    }

    /// The result of a get, with a context that covers the first `count` writes of replica 0.
    fn reading(count: u8, ids: &[u64]) -> Vec<u8> {
        let mut bytes = if count == 0 { vec![0] } else { vec![1, 2 * count] };
        for id in ids {
            bytes.extend_from_slice(&16_u32.to_le_bytes());
            bytes.extend_from_slice(&value(*id));
        }
        bytes
    }

    /// Number of writes of replica 0 that the context of the next put of key 1 covers.
    fn covered(contexts: &mut Contexts, id: u64) -> usize {
        let mut bytes = Vec::new();
        contexts.update(1, id, false, Some(b"value"), &mut bytes);
        let context = Put::decode(bytes.into()).unwrap().context;
        (1..10).filter(|count| context.covers(Dot { node: NodeId(0), count: *count })).count()
    }

    fn replacements(contexts: Contexts) -> Vec<(u64, u64)> {
        contexts.into_sightings().replacements().iter().map(|pair| (pair.replaced, pair.by)).collect()
    }

    #[test]
    fn a_write_replaces_the_values_that_were_read() {
        let mut contexts = Contexts::default();
        assert_eq!(covered(&mut contexts, 7), 0, "the key is unknown");
        assert_eq!(contexts.found(1, 10, 11, &reading(1, &[7]), &values()), Some(Some(7)));
        assert_eq!(contexts.found(1, 20, 21, &reading(3, &[8, 9]), &values()), Some(Some(9)));
        assert_eq!(contexts.found(2, 30, 31, &reading(0, &[]), &values()), Some(None));
        assert_eq!(contexts.found(2, 30, 31, b"?", &values()), None);
        assert_eq!(covered(&mut contexts, 11), 3);
        assert_eq!(contexts.sightings.reads().len(), 3);
        assert_eq!(replacements(contexts), [(7, 11), (8, 11), (9, 11)]);
    }

    #[test]
    fn a_write_that_is_sent_again_after_it_was_read_does_not_replace_itself() {
        let mut contexts = Contexts::default();
        covered(&mut contexts, 7);
        contexts.found(1, 10, 11, &reading(1, &[7]), &values());
        covered(&mut contexts, 7);
        assert_eq!(replacements(contexts), []);
    }

    #[test]
    fn only_what_the_vector_of_a_first_attempt_covers_is_certainly_replaced() {
        let mut contexts = Contexts::default();
        contexts.wrote(1, 7, 10, 20, 1 << 16);
        contexts.wrote(1, 8, 10, 20, 3 << 16);
        [false, true].into_iter().for_each(|is_retry| contexts.update(1, 9, is_retry, None, &mut Vec::new()));
        let mut sightings = contexts.into_sightings();
        sightings.append(&sightings.clone());
        let certainty =
            Vec::from_iter(sightings.with_certainty().map(|(it, is_certain)| (it.replaced, is_certain)));
        assert_eq!(certainty, [(7, true), (8, false), (7, false), (8, false)].repeat(2));
    }

    #[test]
    fn a_write_replaces_earlier_writes_of_the_generator_but_not_concurrent_ones() {
        let number = |count: u64| count << 16;
        let mut contexts = Contexts::default();
        (7..9).for_each(|id| _ = covered(&mut contexts, id));
        contexts.wrote(1, 8, 10, 20, number(2));
        assert_eq!(covered(&mut contexts, 9), 1, "write 7 is not answered");
        contexts.wrote(1, 7, 10, 30, number(1));
        assert_eq!(covered(&mut contexts, 10), 2);
        contexts.wrote(1, 10, 40, 50, number(4));
        contexts.wrote(1, 9, 25, 60, number(3));
        assert_eq!(covered(&mut contexts, 11), 4);
        assert_eq!(replacements(contexts), [(8, 9), (7, 10), (8, 10), (9, 11), (10, 11)]);
    }
}
