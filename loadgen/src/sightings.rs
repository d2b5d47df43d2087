//! Values found by each read, and the values that each write replaced, for the judges of stores that are not linearizable.
//!
//! Such stores return several values of a key side by side. A write carries a context, which covers the values that it replaces
//! ([`qlab_causality::context`]). A generator acts as one application: its context of a key covers what all its
//! sessions have read and written. Nothing replaces the writes of another generator if the load has no
//! reads. So generators that share such a load divide its keys, and each takes the arrivals of its own.

mod single_dots;

use std::ops::Range;

use bytes::Bytes;
use qlab_causality::Dot;
use qlab_causality::context::{ClientContext, Reading, version_of};
use qlab_kernel::eventual::Version;
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use self::single_dots::SingleDots;
use crate::history::FOREIGN;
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
    /// From its sending to its answer.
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
}

/// A write whose context covered an earlier value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Replacement {
    /// Id of the earlier value.
    pub replaced: u64,
    /// Id of the value that was written.
    pub by: u64,
    /// Whether the store must have made it if the write took effect. A retry may name other values than the copy that took effect, and a
    /// replica remembers only so many single dots of writes that have not reached it.
    pub is_certain: bool,
}

impl Sightings {
    /// Records a read.
    pub fn saw(&mut self, key: u32, time_ns: Range<u64>, values: impl Iterator<Item = u64>) {
        let (first, Range { start: sent_ns, end: answered_ns }) = (self.values.len(), time_ns);
        self.values.extend(values);
        self.reads.push(Sighting { key, sent_ns, answered_ns, first, count: self.values.len() - first });
    }

    /// Records that the write of one value replaces another value.
    pub fn replaced(&mut self, replacement: Replacement) {
        self.replacements.push(replacement);
    }

    /// Adds those of a generator that has other keys.
    pub(crate) fn append(&mut self, other: &Self) {
        for read in &other.reads {
            self.saw(read.key, read.time_ns(), other.values(read).iter().copied());
        }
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
}

/// The context of each key, and all reads and writes so far.
#[derive(Debug, Default)]
pub(crate) struct Contexts {
    keys: FxHashMap<u32, Known>,
    /// By their ids, the writes that have named single dots, were sent once, and are not known to have taken effect.
    namings: FxHashMap<u64, Naming>,
    sightings: Sightings,
}

/// The single dots of a write.
#[derive(Debug)]
struct Naming {
    /// The places of their replacements.
    places: Range<usize>,
    /// [`SingleDots::covered`] when the write was sent.
    covered: usize,
}

/// What the generator knows of a key.
#[derive(Debug, Default)]
struct Known {
    context: ClientContext<Current>,
    /// Values that the context covers and that no acknowledged write has replaced.
    current: Vec<Current>,
    /// `None` until a write needs a single dot.
    single_dots: Option<Box<SingleDots>>,
    /// When a read was last answered, or begun because of a refusal.
    read_ns: u64,
}

#[derive(Clone, Copy, Debug)]
struct Current {
    id: u64,
    /// Since when the context covers it.
    since_ns: u64,
}

impl Contexts {
    /// Records the result of a read. Returns the highest id among its values of the largest part of a mix, if there are any; `None` if `bytes` cannot be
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
        let ids = values.iter().map(|value| written.id(value).unwrap_or(FOREIGN));
        self.sightings.saw(key, sent_ns..now_ns, ids);
        let known = self.keys.entry(key).or_default();
        known.context.add_read(&context);
        known.read_ns = now_ns;
        let ids = &self.sightings.values[self.sightings.values.len() - values.len()..];
        for &id in ids {
            cover(&mut known.current, id, now_ns);
            known.confirm(self.namings.remove(&id), &mut self.sightings.replacements);
        }
        Some(ids.iter().copied().max_by_key(|id| (*id == FOREIGN, written.sizes().part_of(*id), *id)))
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
        let replacements = &mut self.sightings.replacements;
        // A write that is sent again may have been read already. It does not replace itself.
        for value in known.current.iter().filter(|value| value.id != id) {
            replacements.push(Replacement { replaced: value.id, by: id, is_certain: !is_retry });
        }
        let first = replacements.len();
        for value in known.context.single_writes() {
            replacements.push(Replacement { replaced: value.id, by: id, is_certain: false });
        }
        if is_retry {
            // This copy may lack a dot that the first one has named.
            self.namings.remove(&id);
        } else if let Some(single_dots) = known.single_dots.as_mut().filter(|_| replacements.len() > first) {
            let covered = single_dots.covered(known.context.covered());
            self.namings.insert(id, Naming { places: first..replacements.len(), covered });
        }
        known.context.put(bytes, value);
    }

    /// A put that was first sent at `sent_ns` was acknowledged, with this number in its outcome.
    pub(crate) fn wrote(&mut self, key: u32, id: u64, sent_ns: u64, now_ns: u64, number: u64) {
        let known = self.keys.entry(key).or_default();
        known.confirm(self.namings.remove(&id), &mut self.sightings.replacements);
        let Known { context, current, single_dots, .. } = known;
        current.retain(|value| value.since_ns >= sent_ns);
        context.forget_replaced(|value| value.since_ns < sent_ns);
        context.add_write(number, Current { id, since_ns: now_ns }, |value| cover(current, value.id, now_ns));
        let Version { writer: node, count } = version_of(number);
        if count > context.covered().get(node) {
            single_dots.get_or_insert_default().add(Dot { node, count }, context.covered());
        }
    }

    /// A put that was first sent at `sent_ns` was refused as full. Returns whether to read the key now. There is no need if a read has
    /// renewed the context since then, or was begun to do so.
    pub(crate) fn refused(&mut self, key: u32, id: u64, sent_ns: u64, now_ns: u64) -> bool {
        self.namings.remove(&id);
        let known = self.keys.entry(key).or_default();
        let is_due = known.read_ns <= sent_ns;
        if is_due {
            known.read_ns = now_ns;
        }
        is_due
    }

    pub(crate) fn into_sightings(self) -> Sightings {
        self.sightings
    }
}

impl Known {
    /// A write has taken effect. The replacements of its single dots are certain if its replica had room for them.
    fn confirm(&self, naming: Option<Naming>, replacements: &mut [Replacement]) {
        if let (Some(Naming { places, covered }), Some(single_dots)) = (naming, &self.single_dots)
            && single_dots.fit(covered)
        {
            replacements[places].iter_mut().for_each(|replacement| replacement.is_certain = true);
        }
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
    use crate::sizes::ValueSizes;
    use qlab_causality::context::Put;
    use qlab_causality::dotted::SIBLINGS_MAX;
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

    /// The context covers write 7 with its vector, and write 8 with a single dot. Write 9 is sent.
    fn after_a_gap() -> Contexts {
        let mut contexts = Contexts::default();
        contexts.wrote(1, 7, 10, 20, 1 << 16);
        contexts.wrote(1, 8, 10, 20, 3 << 16);
        covered(&mut contexts, 9);
        contexts
    }

    fn certainly_replaced(contexts: &Contexts, by: u64) -> Vec<u64> {
        let certain = contexts.sightings.replacements().iter().filter(|it| it.is_certain && it.by == by);
        certain.map(|it| it.replaced).collect()
    }

    #[test]
    fn a_single_dot_is_certainly_replaced_once_its_write_is_acknowledged_or_read() {
        let (mut acknowledged, mut read) = (after_a_gap(), after_a_gap());
        assert_eq!(certainly_replaced(&read, 9), [7]);
        acknowledged.wrote(1, 9, 30, 40, 4 << 16);
        read.found(1, 30, 40, &reading(4, &[9]), &values());
        assert_eq!([acknowledged, read].map(|it| certainly_replaced(&it, 9)), [[7, 8]; 2]);
    }

    #[test]
    fn of_a_write_that_was_sent_twice_only_the_first_vector_is_certain() {
        let mut contexts = after_a_gap();
        contexts.wrote(1, 6, 10, 35, 1 << 16 | 1);
        contexts.update(1, 9, true, None, &mut Vec::new());
        contexts.wrote(1, 9, 30, 40, 4 << 16);
        assert_eq!(certainly_replaced(&contexts, 9), [7]);
    }

    #[test]
    fn single_dots_are_uncertain_while_a_replica_may_have_no_room_for_them() {
        for (others, certain) in [(SIBLINGS_MAX as u64 - 1, &[7, 8][..]), (SIBLINGS_MAX as u64, &[7])] {
            let mut contexts = after_a_gap();
            // Writes that name these may overtake write 9.
            (10..10 + others).for_each(|id| contexts.wrote(1, id, 10, 35, id << 16));
            contexts.wrote(1, 9, 30, 40, 4 << 16);
            assert_eq!(certainly_replaced(&contexts, 9), certain);

            // The vector closes the gap, so that there is room again.
            contexts.wrote(1, 2, 10, 50, 2 << 16);
            [5, 6, 7, 8, 9].into_iter().for_each(|count| contexts.wrote(1, 900 + count, 10, 50, count << 16));
            contexts.wrote(1, 1000, 10, 50, 1000 << 16);
            covered(&mut contexts, 1001);
            contexts.wrote(1, 1001, 60, 70, 1001 << 16);
            assert!(certainly_replaced(&contexts, 1001).contains(&1000));
        }
    }

    #[test]
    fn one_read_serves_all_refused_writes_that_were_sent_before_it() {
        let mut contexts = Contexts::default();
        assert_eq!([7, 8].map(|id| contexts.refused(1, id, 10, 20)), [true, false]);
        assert!(contexts.refused(2, 9, 10, 20), "another key");
        contexts.found(1, 20, 30, &reading(0, &[]), &values());
        assert_eq!([25, 30].map(|sent_ns| contexts.refused(1, 10, sent_ns, 40)), [false, true]);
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
