//! A bounded table that clients share, in which each client keeps a fair share.
//!
//! Tables of sessions, routes or waiting queries are bounded, and clients decide what is in them. If the oldest entry were
//! evicted, one client could fill the table and evict the entries of all others. Here **the client with the largest share loses
//! an entry**: its least recently used one. If several clients have the largest share and the client that asks for room is one of
//! them, that client loses the entry. So a client keeps its entries as long as they take at most *maximum ÷ clients*, whatever
//! the others do. A fixed quota for each client would guarantee no more, and would leave room unused that a single client could
//! use.
//!
//! A client is identified by its place in the roster, which is in the upper bits of each [`SessionId`](qlab_kernel::SessionId). Hosts
//! accept requests in a session only from its owner, so the client is authenticated before an entry is made.
//!
//! Evictions depend only on the calls and their order: replicas that make the same calls keep the same entries.

use std::collections::{BTreeMap, BTreeSet};

/// Entries of several clients, with a limited total weight.
#[derive(Clone, Debug)]
pub struct SharedTable<K, V> {
    entries: BTreeMap<K, Entry<V>>,
    shares: BTreeMap<u16, Share<K>>,
    weight: usize,
    weight_max: usize,
    /// Number of uses of the whole table so far. It serves as the table's clock.
    uses: u64,
}

#[derive(Clone, Debug)]
struct Entry<V> {
    client: u16,
    weight: usize,
    /// Time of the last use, in uses of the whole table.
    used: u64,
    /// The value of `used` when the entry was last sorted into its client's share. Using an entry does not sort.
    sorted_at: u64,
    value: V,
}

/// The entries of one client.
#[derive(Clone, Debug)]
struct Share<K> {
    weight: usize,
    /// Sorted by [`Entry::sorted_at`].
    by_use: BTreeSet<(u64, K)>,
}

/// A visit to an entry that may turn out to be a use.
#[derive(Debug)]
pub(crate) struct Visit<'a> {
    used: &'a mut u64,
    now: u64,
}

impl Visit<'_> {
    pub(crate) const fn count_as_use(&mut self) {
        *self.used = self.now;
    }
}

impl<K: Ord + Copy, V> SharedTable<K, V> {
    /// An empty table for entries with a total weight of `weight_max`.
    #[must_use]
    pub const fn new(weight_max: usize) -> Self {
        Self { entries: BTreeMap::new(), shares: BTreeMap::new(), weight: 0, weight_max, uses: 0 }
    }

    /// Returns an entry and does not count as a use.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    /// Returns an entry with the time of its last use, and does not count as a use.
    #[must_use]
    pub(crate) fn get_with_use(&self, key: &K) -> Option<(u64, &V)> {
        self.entries.get(key).map(|entry| (entry.used, &entry.value))
    }

    /// Returns an entry and does not count as a use.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key).map(|entry| &mut entry.value)
    }

    /// Returns an entry and marks it as the last one used.
    pub fn use_entry(&mut self, key: &K) -> Option<&mut V> {
        let (value, mut visit) = self.visit(key)?;
        visit.count_as_use();
        Some(value)
    }

    /// Returns an entry and advances the clock. The caller decides whether this is a use.
    pub(crate) fn visit(&mut self, key: &K) -> Option<(&mut V, Visit<'_>)> {
        self.uses += 1;
        let Entry { value, used, .. } = self.entries.get_mut(key)?;
        Some((value, Visit { used, now: self.uses }))
    }

    /// By how much the largest share exceeds that of `client`.
    pub(crate) fn gap_to_largest_share(&self, client: u16) -> usize {
        let largest = self.shares.values().map(|share| share.weight).max().unwrap_or_default();
        largest - self.shares.get(&client).map_or(0, |share| share.weight)
    }

    /// Adds an entry of `client`, or replaces the one with the same key. Call [`make_room`](Self::make_room) first.
    pub fn insert(&mut self, client: u16, key: K, weight: usize, value: V) {
        self.uses += 1;
        self.restore(client, key, weight, self.uses, value);
    }

    /// Evicts one entry if the table has no room for another entry of `client` with this weight. Call this until it returns
    /// `None`. An entry that is heavier than the whole table is added to an empty one.
    pub fn make_room(&mut self, client: u16, weight: usize) -> Option<(K, V)> {
        if self.weight + weight <= self.weight_max {
            return None;
        }
        let most = |(other, share): &(&u16, &Share<K>)| (share.weight, **other == client);
        let (heaviest, _) = self.shares.iter().max_by_key(most)?;
        let key = self.least_recently_used(*heaviest);
        self.remove(&key).map(|value| (key, value))
    }

    /// Removes an entry.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let Entry { client, weight, sorted_at, value, .. } = self.entries.remove(key)?;
        self.weight -= weight;
        let share = self.shares.get_mut(&client).expect("every entry is in its client's share");
        share.weight -= weight;
        share.by_use.remove(&(sorted_at, *key));
        if share.by_use.is_empty() {
            self.shares.remove(&client);
        }
        Some(value)
    }

    /// Removes all entries for which `should_remove` is true. Returns them in the order of their keys.
    pub fn extract_if(&mut self, should_remove: impl Fn(&V) -> bool) -> Vec<(K, V)> {
        let removed = self.entries.iter().filter(|(_, entry)| should_remove(&entry.value));
        let keys: Vec<K> = removed.map(|(key, _)| *key).collect();
        keys.into_iter().filter_map(|key| self.remove(&key).map(|value| (key, value))).collect()
    }

    /// All entries in the order of their keys, with the time of their last use.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&K, u64, &V)> {
        self.entries.iter().map(|(key, entry)| (key, entry.used, &entry.value))
    }

    /// Number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The maximum total weight of the entries.
    #[must_use]
    pub(crate) const fn weight_max(&self) -> usize {
        self.weight_max
    }

    /// Number of uses of the table so far. A copy needs this number and the entries of [`iter`](Self::iter) to evict the same
    /// entries.
    #[must_use]
    pub const fn uses(&self) -> u64 {
        self.uses
    }

    /// Sets the number of uses of a copy.
    pub(crate) const fn restore_uses(&mut self, uses: u64) {
        self.uses = uses;
    }

    /// Adds an entry to a copy, as it was in the original table.
    pub fn restore(&mut self, client: u16, key: K, weight: usize, used: u64, value: V) {
        self.remove(&key);
        self.weight += weight;
        let share = self.shares.entry(client).or_insert_with(|| Share { weight: 0, by_use: BTreeSet::new() });
        share.weight += weight;
        share.by_use.insert((used, key));
        self.entries.insert(key, Entry { client, weight, used, sorted_at: used, value });
    }

    /// Finds the least recently used entry of a client. Entries that were used since the share was sorted are sorted again, at
    /// most once for each use.
    fn least_recently_used(&mut self, client: u16) -> K {
        let share = self.shares.get_mut(&client).expect("the client has a share");
        loop {
            let (sorted_at, key) = share.by_use.pop_first().expect("no share is empty");
            let entry = self.entries.get_mut(&key).expect("every key in a share has an entry");
            entry.sorted_at = entry.used;
            share.by_use.insert((entry.used, key));
            if entry.used == sorted_at {
                return key;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn add(table: &mut SharedTable<u32, ()>, client: u16, key: u32, weight: usize) -> Vec<u32> {
        let evicted = std::iter::from_fn(|| table.make_room(client, weight)).map(|(key, ())| key).collect();
        table.insert(client, key, weight, ());
        evicted
    }

    #[test]
    fn full_table_evicts_the_least_recently_used_entry_of_the_client_with_most_entries() {
        let mut table = SharedTable::new(4);
        for (client, key) in [(1, 10), (2, 20), (2, 21), (2, 22)] {
            assert_eq!(add(&mut table, client, key, 1), [0; 0]);
        }
        assert!(table.use_entry(&20).is_some());
        assert_eq!(add(&mut table, 1, 11, 1), [21]);
        assert_eq!(
            add(&mut table, 1, 12, 1),
            [10],
            "of two clients with equal shares, the one that needs room loses an entry"
        );
        assert_eq!(add(&mut table, 3, 30, 1), [22]);
    }

    #[test]
    fn heavy_entry_first_evicts_entries_of_its_own_client() {
        let mut table = SharedTable::new(10);
        for (client, key, weight) in [(1, 10, 1), (1, 11, 1), (1, 12, 1), (2, 20, 6)] {
            assert_eq!(add(&mut table, client, key, weight), [0; 0]);
        }
        assert_eq!(add(&mut table, 2, 21, 6), [20]);
        assert_eq!(
            add(&mut table, 2, 22, 99),
            [21, 10, 11, 12],
            "an entry heavier than the table evicts all others"
        );
    }

    proptest! {
        #[test]
        fn client_within_its_fair_share_loses_no_entry_to_another_client(
            calls in prop::collection::vec((0_u16..4, 0_u32..30, any::<bool>()), 1..200),
            weight_max in 4_usize..12,
        ) {
            let mut table = SharedTable::new(weight_max);
            for (client, number, is_use) in calls {
                let key = u32::from(client) * 100 + number;
                if is_use || table.get(&key).is_some() {
                    table.use_entry(&key);
                    continue;
                }
                let entries = |table: &SharedTable<u32, ()>, client: u32| {
                    table.iter().filter(|(key, ..)| **key / 100 == client).count()
                };
                let before: Vec<usize> = (0..4).map(|client| entries(&table, client)).collect();
                let mut copy = SharedTable::new(weight_max);
                table.iter().for_each(|(key, used, ())| copy.restore((key / 100) as u16, *key, 1, used, ()));
                copy.restore_uses(table.uses());
                let evicted = add(&mut table, client, key, 1);
                prop_assert_eq!(&evicted, &add(&mut copy, client, key, 1), "a restored copy evicts the same entries");
                for key in evicted {
                    let owner = key / 100;
                    prop_assert!(owner == u32::from(client) || before[owner as usize] > weight_max / 4);
                }
                prop_assert!(table.len() <= weight_max);
            }
        }
    }
}
