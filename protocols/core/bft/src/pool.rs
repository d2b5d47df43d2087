//! Requests that wait at a replica: by digest, and in a queue for each client.
//!
//! A request stays in one place until it is removed, and the queues link these places. So a request leaves the middle of a queue as
//! cheaply as its front. The owner of a pool limits its size.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::{Index, IndexMut};

use hashbrown::{DefaultHashBuilder, HashTable};
use qlab_keys::Digest;

use crate::request::ClientRequest;

/// Names an item until it is removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place(u32);

/// Items that each hold another request. The digest of an item's request must not change.
#[derive(Debug)]
pub struct Pool<T> {
    nodes: Vec<Option<Node<T>>>,
    free: Vec<Place>,
    /// Nothing may depend on the order of this table: it differs from run to run.
    places: HashTable<Place>,
    hasher: DefaultHashBuilder,
    /// The queues that are not empty, by client.
    queues: BTreeMap<u16, Ends>,
    requests: usize,
    queued: usize,
    queued_bytes: usize,
}

#[derive(Debug)]
struct Node<T> {
    item: T,
    /// `None` if the item is not in its queue.
    neighbours: Option<Neighbours>,
}

#[derive(Clone, Copy, Debug)]
struct Neighbours {
    older: Option<Place>,
    newer: Option<Place>,
}

#[derive(Debug)]
struct Ends {
    oldest: Place,
    newest: Place,
}

impl<T: AsRef<ClientRequest>> Pool<T> {
    /// The place of the request with this digest.
    pub fn find(&self, digest: &Digest) -> Option<Place> {
        self.places
            .find(hash(&self.hasher, digest), |place| self[*place].as_ref().digest() == digest)
            .copied()
    }

    /// The item of the request with this digest.
    pub fn get(&self, digest: &Digest) -> Option<&T> {
        self.find(digest).map(|place| &self[place])
    }

    /// Adds an item whose request is not here, at the end of its client's queue.
    pub fn insert(&mut self, item: T) {
        self.requests += item.as_ref().count();
        let Self { nodes, free, places, hasher, .. } = self;
        let place = free.pop().unwrap_or_else(|| {
            nodes.push(None);
            Place(u32::try_from(nodes.len() - 1).expect("a pool has far fewer than 2^32 items"))
        });
        nodes[place.0 as usize] = Some(Node { item, neighbours: None });
        let hash_at = |place: &Place| hash(hasher, node(nodes, *place).item.as_ref().digest());
        places.insert_unique(hash_at(&place), place, hash_at);
        self.enqueue(place);
    }

    /// Removes an item from the pool and from its queue. Panics if the place has none.
    pub fn remove(&mut self, place: Place) -> T {
        self.unqueue(place);
        let Node { item, .. } = self.nodes[place.0 as usize].take().expect("a place has an item");
        let entry =
            self.places.find_entry(hash(&self.hasher, item.as_ref().digest()), |other| *other == place);
        entry.expect("every item is in the table").remove();
        self.free.push(place);
        self.requests -= item.as_ref().count();
        item
    }

    /// Moves an item to the end of its client's queue.
    pub fn enqueue(&mut self, place: Place) {
        self.unqueue(place);
        let client = self[place].as_ref().client();
        let older = self.queues.get_mut(&client).map(|ends| std::mem::replace(&mut ends.newest, place));
        match older {
            Some(older) => self.neighbours(older).newer = Some(place),
            None => _ = self.queues.insert(client, Ends { oldest: place, newest: place }),
        }
        self.node_mut(place).neighbours = Some(Neighbours { older, newer: None });
        self.queued += self[place].as_ref().count();
        self.queued_bytes += self[place].as_ref().len();
    }

    /// Takes an item out of its queue, if it is in it. It stays in the pool.
    pub fn unqueue(&mut self, place: Place) {
        let Some(Neighbours { older, newer }) = self.node_mut(place).neighbours.take() else { return };
        older.into_iter().for_each(|older| self.neighbours(older).newer = newer);
        newer.into_iter().for_each(|newer| self.neighbours(newer).older = older);
        let client = self[place].as_ref().client();
        let ends = self.queues.get_mut(&client).expect("a queue with an item has ends");
        match (older, newer) {
            (None, None) => _ = self.queues.remove(&client),
            (None, Some(newer)) => ends.oldest = newer,
            (Some(older), None) => ends.newest = older,
            (Some(_), Some(_)) => {}
        }
        self.queued -= self[place].as_ref().count();
        self.queued_bytes -= self[place].as_ref().len();
    }
}

impl<T> Pool<T> {
    /// Number of items, queued or not.
    pub fn len(&self) -> usize {
        self.places.len()
    }

    /// Whether there is no item, queued or not.
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// The requests that they [count](ClientRequest::count) as.
    pub const fn requests(&self) -> usize {
        self.requests
    }

    /// The same for the items in all queues.
    pub const fn queued(&self) -> usize {
        self.queued
    }

    /// Bytes of their encodings.
    pub const fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Whether the item still waits in its client's queue.
    pub fn is_queued(&self, place: Place) -> bool {
        node(&self.nodes, place).neighbours.is_some()
    }

    /// All items, queued or not.
    pub fn places(&self) -> impl Iterator<Item = Place> {
        self.nodes.iter().zip(0..).filter(|(node, _)| node.is_some()).map(|(_, place)| Place(place))
    }

    /// The oldest item of each queue, by client.
    pub fn fronts(&self) -> impl Iterator<Item = Place> {
        self.queues.values().map(|ends| ends.oldest)
    }

    /// The same, beginning after client `last` and ending with it.
    pub fn fronts_after(&self, last: u16) -> impl Iterator<Item = Place> {
        let earlier = self.queues.iter().take_while(move |(client, _)| **client <= last);
        self.queues.range((Excluded(last), Unbounded)).chain(earlier).map(|(_, ends)| ends.oldest)
    }

    /// An item and the newer ones in its queue.
    pub fn queue_from(&self, first: Place) -> impl Iterator<Item = &T> {
        std::iter::successors(Some(first), |place| node(&self.nodes, *place).neighbours?.newer)
            .map(|place| &self[place])
    }

    fn neighbours(&mut self, place: Place) -> &mut Neighbours {
        self.node_mut(place).neighbours.as_mut().expect("a neighbour is queued")
    }

    fn node_mut(&mut self, place: Place) -> &mut Node<T> {
        self.nodes[place.0 as usize].as_mut().expect("a place has an item")
    }
}

fn node<T>(nodes: &[Option<Node<T>>], place: Place) -> &Node<T> {
    nodes[place.0 as usize].as_ref().expect("a place has an item")
}

/// Half of a digest is enough, because a pool holds only digests that this replica has computed.
#[inline]
fn hash(hasher: &DefaultHashBuilder, digest: &Digest) -> u64 {
    hasher.hash_one(u128::from_le_bytes(digest.0.as_chunks().0[0]))
}

impl<T> Default for Pool<T> {
    fn default() -> Self {
        let (nodes, free, places, hasher, queues) = Default::default();
        Self { nodes, free, places, hasher, queues, requests: 0, queued: 0, queued_bytes: 0 }
    }
}

impl<T> Index<Place> for Pool<T> {
    type Output = T;

    fn index(&self, place: Place) -> &T {
        &node(&self.nodes, place).item
    }
}

impl<T> IndexMut<Place> for Pool<T> {
    fn index_mut(&mut self, place: Place) -> &mut T {
        &mut self.node_mut(place).item
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::request::tests::request;

    #[test]
    fn a_pool_behaves_like_a_list_and_reuses_its_places() {
        let (mut pool, mut chance) = (Pool::default(), rand_pcg::Pcg32::seed_from_u64(1));
        // Each request, and whether it is queued.
        let mut list: Vec<(ClientRequest, bool)> = Vec::new();
        for _ in 0..3_000 {
            let request = request(chance.random_range(0..3), chance.random_range(1..=6));
            let place = pool.find(request.digest());
            assert_eq!(
                place.map(|place| pool.is_queued(place)),
                list.extract_if(.., |(it, _)| *it == request).next().map(|(_, is_queued)| is_queued)
            );
            match (place, chance.random_range(0..3)) {
                (None, _) => {
                    pool.insert(Box::new(request.clone()));
                    list.push((request, true));
                }
                (Some(place), 0) => {
                    pool.enqueue(place);
                    list.push((request, true));
                }
                (Some(place), 1) => {
                    pool.unqueue(place);
                    list.push((request, false));
                }
                (Some(place), _) => assert_eq!(*pool.remove(place), request),
            }
            let last = chance.random_range(0..3);
            let mut queued =
                Vec::from_iter(list.iter().filter(|(_, is_queued)| *is_queued).map(|(it, _)| it));
            assert_eq!(pool.queued_bytes(), queued.iter().map(|it| it.len()).sum::<usize>());
            queued.sort_by_key(|it| (it.client() <= last, it.client()));
            assert_eq!(
                (pool.len(), pool.places().count(), pool.queued()),
                (list.len(), list.len(), queued.len())
            );
            assert!(
                pool.fronts_after(last).flat_map(|front| pool.queue_from(front)).map(Box::as_ref).eq(queued)
            );
        }
        assert!(pool.nodes.len() <= 3 * 6);
    }
}
