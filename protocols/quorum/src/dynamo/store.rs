//! The keys and states that a replica holds, and the Merkle trees of its ranges.

use qlab_kernel::{Lsn, NodeId, NodeSet, Time};
use qlab_parts::copies::ShortKey;
use qlab_parts::prefetch::Group;
use qlab_parts::{Keyed, Table};

use super::content::{State, values_bytes};
use super::digest::{Digest, Tree};
use super::ring::{BUCKETS, Place, Ring};

/// Estimated memory of an entry besides its key and values, in bytes.
pub(super) const ENTRY_BYTES: usize = 320;

#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    pub(crate) key: ShortKey,
    pub(crate) place: Place,
    pub(crate) state: State,
    pub(crate) digest: Digest,
    /// Journal record of the state.
    pub(crate) lsn: Lsn,
    /// Homes that have not acknowledged this state. It is sent to them until they do (hinted handoff).
    pub(crate) unacknowledged: NodeSet,
    /// Round of the handoff. It changes with each write of this replica, and outside the homes with every new
    /// state. So the acknowledgement of an older state does not count.
    pub(crate) round: u64,
    /// When a write sent the state of this round to the homes; `None` if none did.
    pub(crate) sent_at: Option<Time>,
    /// Of a tombstone: a stand-in has sent a state of the key since the first examination began.
    pub(crate) is_hinted: bool,
}

impl Keyed for Entry {
    fn key(&self) -> &[u8] {
        &self.key
    }
}

impl Entry {
    fn weight_bytes(&self) -> usize {
        ENTRY_BYTES + self.key.len() + values_bytes(&self.state) + size_of_val(self.state.ahead())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Store {
    ring: Ring,
    entries: Table<Entry>,
    /// By range; `None` if this replica is not a home of the range.
    ranges: Vec<Option<Range>>,
    weight_bytes: usize,
    hints: usize,
}

/// The Merkle tree and the keys of a range.
#[derive(Clone, Debug)]
struct Range {
    tree: Tree,
    /// Slots of the keys, by bucket.
    buckets: Vec<Vec<usize>>,
}

impl Default for Range {
    fn default() -> Self {
        Self { tree: Tree::default(), buckets: vec![Vec::new(); BUCKETS] }
    }
}

impl Store {
    pub(crate) fn new(ring: Ring, me: NodeId) -> Self {
        let is_home = |range: usize| ring.homes(range as u16).contains(me);
        Self {
            ring,
            entries: Table::default(),
            ranges: (0..ring.ranges()).map(|range| is_home(range).then(Range::default)).collect(),
            weight_bytes: 0,
            hints: 0,
        }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<&Entry> {
        self.entries.find(key)
    }

    pub(crate) fn get_mut(&mut self, key: &[u8]) -> Option<&mut Entry> {
        self.entries.place(key).map(|slot| self.entries.get_mut(slot))
    }

    /// Replaces the state of a key by a copy of `state`. `lsn` is the journal record of the new state.
    pub(crate) fn set(&mut self, key: &[u8], state: &State, lsn: Lsn) -> &Entry {
        let slot = self.entries.place(key).unwrap_or_else(|| self.add(key));
        let entry = self.entries.get_mut(slot);
        self.weight_bytes -= entry.weight_bytes();
        let before = entry.digest.in_tree(&entry.state);
        entry.state.keep(state);
        entry.lsn = lsn;
        entry.digest = Digest::of(&entry.key, &entry.state);
        let after = entry.digest.in_tree(&entry.state);
        self.weight_bytes += entry.weight_bytes();
        if let Some(range) = &mut self.ranges[usize::from(entry.place.range)] {
            range.tree.toggle(entry.place.bucket, Digest(before.0 ^ after.0));
        }
        entry
    }

    /// See [`Table::prefetch`].
    pub(crate) fn prefetch<'a, N>(&self, keys: impl Iterator<Item = (&'a [u8], N)>) -> Group<(&Entry, N)> {
        self.entries.prefetch(keys)
    }

    pub(crate) fn remove(&mut self, key: &[u8]) {
        let Some(slot) = self.entries.place(key) else { return };
        let Some(entry) = self.entries.remove(key) else { return };
        self.weight_bytes -= entry.weight_bytes();
        if let Some(range) = &mut self.ranges[usize::from(entry.place.range)] {
            range.tree.toggle(entry.place.bucket, entry.digest.in_tree(&entry.state));
            range.buckets[usize::from(entry.place.bucket)].retain(|other| *other != slot);
        } else {
            self.hints -= 1;
        }
    }

    /// The Merkle tree of a range; `None` if this replica is not a home of the range.
    pub(crate) fn tree(&self, range: u16) -> Option<&Tree> {
        self.ranges.get(usize::from(range))?.as_ref().map(|range| &range.tree)
    }

    /// The keys of a bucket; none if this replica is not a home of the range.
    pub(crate) fn bucket(&self, range: u16, bucket: u16) -> impl Iterator<Item = &Entry> {
        let range = self.ranges.get(usize::from(range)).and_then(Option::as_ref);
        let slots = range.and_then(|range| range.buckets.get(usize::from(bucket)));
        slots.into_iter().flatten().map(|slot| self.entries.get(*slot))
    }

    /// Estimated memory of all entries, in bytes.
    pub(crate) const fn weight_bytes(&self) -> usize {
        self.weight_bytes
    }

    /// Number of keys that this replica is not a home of.
    pub(crate) const fn hints(&self) -> usize {
        self.hints
    }

    /// Number of slots, free ones included.
    pub(crate) fn len(&self) -> usize {
        self.entries.places()
    }

    /// The entries from `slot` on, each with its slot.
    pub(crate) fn from(&self, slot: usize) -> impl Iterator<Item = (usize, &Entry)> {
        self.entries.from(slot)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries.from(0).map(|(_, entry)| entry)
    }

    fn add(&mut self, key: &[u8]) -> usize {
        let place = self.ring.place(key);
        let entry = Entry { key: key.into(), place, ..Entry::default() };
        self.weight_bytes += entry.weight_bytes();
        let slot = self.entries.insert(entry);
        if let Some(range) = &mut self.ranges[usize::from(place.range)] {
            range.buckets[usize::from(place.bucket)].push(slot);
        } else {
            self.hints += 1;
        }
        slot
    }
}

#[cfg(test)]
mod tests {
    use super::super::content::Content;
    use super::*;
    use bytes::Bytes;
    use qlab_causality::HybridTime;

    fn written(state: &State, value: Option<&'static [u8]>) -> State {
        let mut state = state.clone();
        let content = Content { written_at: HybridTime::default(), value: value.map(Bytes::from_static) };
        let read = state.context().clone();
        state.write(NodeId(0), &read.clone().into(), content).unwrap();
        state
    }

    #[test]
    fn removed_keys_and_tombstones_do_not_change_the_tree() {
        let ring = Ring::new(3, 3);
        let mut store = Store::new(ring, NodeId(0));
        let range = ring.place(b"key").range;
        let root = |store: &Store| store.tree(range).unwrap().root();
        let one = written(&State::default(), Some(b"one"));
        store.set(b"key", &one, Lsn(1));
        let with_one = root(&store);
        assert_ne!(with_one, Digest::default());
        assert_eq!(store.weight_bytes(), ENTRY_BYTES + 6);
        store.set(b"key", &written(&one, None), Lsn(2));
        assert_eq!(root(&store), Digest::default());
        assert_eq!(store.bucket(range, ring.place(b"key").bucket).count(), 1);
        store.set(b"key", &one, Lsn(3));
        assert_eq!(root(&store), with_one);
        store.remove(b"key");
        assert_eq!((root(&store), store.weight_bytes(), store.iter().count()), (Digest::default(), 0, 0));
        store.set(b"other", &State::default(), Lsn(4));
        assert_eq!(store.len(), 1, "the free slot was not reused");
    }

    #[test]
    fn a_replica_has_trees_only_for_ranges_it_is_a_home_of() {
        let ring = Ring::new(5, 3);
        let store = Store::new(ring, NodeId(4));
        let homes = (0..5).filter(|range| store.tree(*range).is_some()).count();
        assert_eq!(homes, 3);
    }
}
