//! A hash table that grows without a long pause.
//!
//! Each item has a key, and a place that never changes. An ordinary hash table doubles in one step. With millions of items that
//! takes longer than the timeout of a connection. Here the keys are spread over many small hash tables, and the items over pieces
//! of fixed size.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

use crate::prefetch::{AHEAD, Group, prefetch};

/// Number of hash tables. Each grows without reading an item, so few suffice, and their headers stay in the caches.
const SHARDS: usize = 64;
/// Items in a piece.
const PIECE_ITEMS: usize = 1024;
/// A table with fewer places stays in the processor's caches.
const PREFETCHED_PLACES_MIN: usize = 256;

/// An item with a key.
pub trait Keyed {
    /// The item's key, which never changes.
    fn key(&self) -> &[u8];
}

/// Items by key, and by place in the order of insertion. The places of removed items are used again.
#[derive(Clone, Debug)]
pub struct Table<T> {
    // Clients choose the keys, so they are hashed with a random seed. The function is not cryptographic, but no output
    // shows a hash: nothing depends on the order of the hashes.
    hasher: DefaultHashBuilder,
    /// The low half of each hash, and the place.
    shards: Vec<HashTable<(u32, u32)>>,
    pieces: Vec<Vec<Option<T>>>,
    vacant: Vec<u32>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self {
            hasher: DefaultHashBuilder::default(),
            shards: vec![HashTable::new(); SHARDS],
            pieces: Vec::new(),
            vacant: Vec::new(),
        }
    }
}

impl<T: Keyed> Table<T> {
    /// The place of the item with this key.
    #[must_use]
    pub fn place(&self, key: &[u8]) -> Option<usize> {
        let hash = self.hasher.hash_one(key);
        let found = self.shards[shard(hash)]
            .find(spread(hash as u32), |(_, place)| item(&self.pieces, *place).key() == key);
        found.map(|(_, place)| *place as usize)
    }

    /// The item with this key.
    #[must_use]
    pub fn find(&self, key: &[u8]) -> Option<&T> {
        self.place(key).map(|place| self.get(place))
    }

    /// Prefetches the items of a group of keys, and returns each with the note of its key, so that the caller can prefetch what
    /// they point to. No keys are compared: an item may be missing, or belong to another key.
    pub fn prefetch<'a, N>(&self, keys: impl Iterator<Item = (&'a [u8], N)>) -> Group<(&T, N)> {
        if self.places() < PREFETCHED_PLACES_MIN {
            return Group::new();
        }
        // Short loops, so that the processor runs ahead of their misses.
        let (mut hashes, mut notes) = ([0; AHEAD], Group::new());
        for (hash, (key, note)) in hashes.iter_mut().zip(keys) {
            *hash = self.hasher.hash_one(key);
            notes.push(note);
        }
        let mut slots = [None; AHEAD];
        for (slot, hash) in slots.iter_mut().zip(&hashes[..notes.len()]) {
            *slot = self.shards[shard(*hash)]
                .find(spread(*hash as u32), |_| true)
                .inspect(|slot| prefetch(*slot));
        }
        slots.iter().flatten().for_each(|(_, place)| self.prefetch_place(*place as usize));
        notes
            .into_iter()
            .zip(slots)
            .filter_map(|(note, slot)| Some((item(&self.pieces, slot?.1), note)))
            .collect()
    }

    /// Prefetches the item at `place`.
    pub fn prefetch_place(&self, place: usize) {
        prefetch(&self.pieces[place / PIECE_ITEMS][place % PIECE_ITEMS]);
    }

    /// The item at `place`, which must be in use.
    #[must_use]
    pub fn get(&self, place: usize) -> &T {
        item(&self.pieces, place as u32)
    }

    /// The item at `place`, which must be in use, for changes.
    pub fn get_mut(&mut self, place: usize) -> &mut T {
        let item = self.pieces[place / PIECE_ITEMS][place % PIECE_ITEMS].as_mut();
        item.expect("the place must be in use")
    }

    /// Adds an item and returns its place. The table must not contain the item's key yet.
    pub fn insert(&mut self, item: T) -> usize {
        let hash = self.hasher.hash_one(item.key());
        let place = self.vacant.pop().unwrap_or_else(|| self.add_place());
        self.pieces[place as usize / PIECE_ITEMS][place as usize % PIECE_ITEMS] = Some(item);
        self.shards[shard(hash)]
            .insert_unique(spread(hash as u32), (hash as u32, place), |(low, _)| spread(*low));
        place as usize
    }

    /// Removes the item with this key.
    pub fn remove(&mut self, key: &[u8]) -> Option<T> {
        let hash = self.hasher.hash_one(key);
        let has_key = |(_, place): &(u32, u32)| item(&self.pieces, *place).key() == key;
        let ((_, place), _) =
            self.shards[shard(hash)].find_entry(spread(hash as u32), has_key).ok()?.remove();
        self.vacant.push(place);
        self.pieces[place as usize / PIECE_ITEMS][place as usize % PIECE_ITEMS].take()
    }

    /// Number of places, vacant ones included.
    #[must_use]
    pub fn places(&self) -> usize {
        self.pieces.last().map_or(0, |last| (self.pieces.len() - 1) * PIECE_ITEMS + last.len())
    }

    /// The items from `place` on, each with its place.
    pub fn from(&self, place: usize) -> impl Iterator<Item = (usize, &T)> {
        let in_use = |place: usize| self.pieces[place / PIECE_ITEMS][place % PIECE_ITEMS].as_ref();
        (place..self.places()).filter_map(move |place| Some((place, in_use(place)?)))
    }

    fn add_place(&mut self) -> u32 {
        let place = self.places();
        if place.is_multiple_of(PIECE_ITEMS) {
            self.pieces.push(Vec::with_capacity(PIECE_ITEMS));
        }
        self.pieces.last_mut().expect("there is room in the last piece").push(None);
        u32::try_from(place).expect("a table has fewer than 2^32 places")
    }
}

/// Chooses a hash table by bits of the hash that the hash tables themselves do not use.
const fn shard(hash: u64) -> usize {
    (hash >> 40) as usize % SHARDS
}

/// The hash within a hash table, which uses its lowest and its highest bits.
const fn spread(low: u32) -> u64 {
    (low as u64) << 32 | low as u64
}

fn item<T>(pieces: &[Vec<Option<T>>], place: u32) -> &T {
    let item = pieces[place as usize / PIECE_ITEMS][place as usize % PIECE_ITEMS].as_ref();
    item.expect("the place must be in use")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    #[derive(Clone, Debug, PartialEq)]
    struct Item([u8; 2], u32);

    impl Keyed for Item {
        fn key(&self) -> &[u8] {
            &self.0
        }
    }

    proptest! {
        #[test]
        fn table_holds_the_same_items_as_a_map(steps in prop::collection::vec((any::<[u8; 2]>(), 0_u32..3), 0..4000)) {
            let (mut table, mut model) = (Table::default(), BTreeMap::new());
            for (mut key, value) in steps {
                key[0] %= 16;
                let known = table.find(&key).map(|Item(_, value)| *value);
                prop_assert_eq!(known, model.get(&key).copied());
                if known.is_some() {
                    prop_assert_eq!(table.remove(&key), model.remove(&key).map(|value| Item(key, value)));
                } else {
                    table.insert(Item(key, value));
                    model.insert(key, value);
                }
            }
            let mut items: Vec<_> = table.from(0).map(|(place, item)| (table.place(item.key()) == Some(place), item.clone())).collect();
            items.sort_unstable_by_key(|(_, item)| item.0);
            prop_assert_eq!(items, model.into_iter().map(|(key, value)| (true, Item(key, value))).collect::<Vec<_>>());
        }
    }

    #[test]
    fn items_keep_their_places_and_vacant_places_are_reused() {
        let mut table = Table::default();
        let places: Vec<usize> =
            (0..3000_u32).map(|i| table.insert(Item((i as u16).to_be_bytes(), i))).collect();
        assert!(places.iter().zip(0..).all(|(place, i)| table.get(*place).1 == i));
        table.remove(&5_u16.to_be_bytes());
        assert_eq!((table.insert(Item([200, 200], 1)), table.places()), (5, 3000));
    }
}
