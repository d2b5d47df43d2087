//! The registers of a replica.

use std::collections::BTreeMap;
use std::hash::Hasher;

use qlab_kernel::{NodeId, mutant};
use qlab_parts::copies::{ShortKey, keep};
use qlab_parts::prefetch::{AHEAD, Group, prefetch, prefetch_value};
use qlab_parts::{Keyed, Table};
use siphasher::sip::SipHasher13;

use super::Write;
use super::feed::{Feed, Position, Slot};

/// Estimated memory of a register besides its key and its value, in bytes.
const REGISTER_BYTES: usize = 200;

#[derive(Debug, Default)]
pub(super) struct Registers {
    table: Table<Register>,
    feed: Feed,
    /// The place of each tombstone, by its dot.
    tombstones: BTreeMap<(NodeId, u64), u32>,
    /// The exclusive or of the registers' hashes.
    content: u64,
    weight_bytes: usize,
}

#[derive(Debug)]
pub(super) struct Register {
    pub(super) key: ShortKey,
    pub(super) write: Write,
    pub(super) position: Position,
    slot: Slot,
    hash: u64,
}

impl Registers {
    pub(super) fn get(&self, key: &[u8]) -> Option<&Register> {
        mutant!(ANOTHER_KEY, { return self.table.from(0).next().map(|(_, register)| register) });
        self.table.find(key)
    }

    /// Stores a write unless the register has a later one. Returns whether it won. The value is copied: a shared one would keep
    /// its whole message in memory.
    pub(super) fn join(&mut self, key: &[u8], write: &Write) -> bool {
        let place = self.table.place(key);
        let wins = place.is_none_or(|place| write.wins_against(&self.table.get(place).write));
        mutant!("gossip: the write that arrives last wins", wins = true);
        if wins {
            self.store(place, key, write, write.value.as_deref());
        }
        wins
    }

    /// Stores a client's write, which has a later timestamp than all that this replica has seen, with a copy of `value`.
    pub(super) fn overwrite(&mut self, key: &[u8], write: &Write, value: Option<&[u8]>) -> &Write {
        let place = self.table.place(key);
        let wins = place.is_none_or(|place| write.wins_against(&self.table.get(place).write));
        assert!(wins, "a client's write is older than the one that it replaces");
        self.store(place, key, write, value)
    }

    fn store(&mut self, place: Option<usize>, key: &[u8], write: &Write, value: Option<&[u8]>) -> &Write {
        let place = place.inspect(|place| self.leave_out(*place)).unwrap_or_else(|| {
            let (key, write) = (ShortKey::from_slice(key), Write { value: None, ..*write });
            self.table.insert(Register { key, write, position: 0, slot: 0, hash: 0 })
        });
        let register = self.table.get_mut(place);
        register.write =
            Write { value: value.map(|value| keep(value, register.write.value.take())), ..*write };
        register.hash = hash(key, &register.write);
        (register.position, register.slot) = self.feed.push(place);
        if register.write.value.is_none() {
            self.tombstones.insert((register.write.origin, register.write.count), place as u32);
        }
        self.content ^= register.hash;
        self.weight_bytes += register.weight_bytes();
        &register.write
    }

    /// Takes a register's write out of the feed and of all sums.
    fn leave_out(&mut self, place: usize) {
        let register = self.table.get(place);
        self.feed.remove(register.position, register.slot);
        if register.write.value.is_none() {
            self.tombstones.remove(&(register.write.origin, register.write.count));
        }
        self.content ^= register.hash;
        self.weight_bytes -= register.weight_bytes();
    }

    /// Removes the tombstones of `origin` up to a count.
    pub(super) fn remove_tombstones(&mut self, origin: NodeId, count: u64) {
        while let Some((_, &place)) = self.tombstones.range((origin, 0)..=(origin, count)).next() {
            self.leave_out(place as usize);
            let key = self.table.get(place as usize).key.clone();
            self.table.remove(&key);
        }
    }

    /// The last position of the feed.
    pub(super) const fn end(&self) -> Position {
        self.feed.end()
    }

    /// The registers that have changed after a position, in the order of the feed. The values of the `needed` writes are prefetched.
    pub(super) fn after(
        &self,
        position: Position,
        needed: impl Fn(&Write) -> bool,
    ) -> impl Iterator<Item = &Register> {
        let mut places = self.feed.after(position).inspect(|place| self.table.prefetch_place(*place));
        let groups = std::iter::from_fn(move || {
            let group: Group<usize> = places.by_ref().take(AHEAD).collect();
            let writes =
                group.iter().map(|place| &self.table.get(*place).write).filter(|write| needed(write));
            writes.filter_map(|write| write.value.as_deref()).for_each(prefetch);
            (!group.is_empty()).then_some(group)
        });
        groups.flatten().map(|place| self.table.get(place))
    }

    /// Prefetches the registers and values of a group of keys.
    pub(super) fn prefetch<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        for (register, ()) in self.table.prefetch(keys.map(|key| (key, ()))) {
            prefetch_value(register.write.value.as_ref());
        }
    }

    /// The registers from a place of the table on: place, key and write.
    pub(super) fn from(&self, place: usize) -> impl Iterator<Item = (usize, &[u8], &Write)> {
        self.table.from(place).map(|(place, register)| (place, &*register.key, &register.write))
    }

    /// Number of places in the table, vacant ones included.
    pub(super) fn places(&self) -> usize {
        self.table.places()
    }

    pub(super) fn tombstones(&self) -> usize {
        self.tombstones.len()
    }

    /// A hash of all keys, values and timestamps. Tombstones are left out, because replicas remove them at different times.
    pub(super) const fn content(&self) -> u64 {
        self.content
    }

    /// Estimated memory of all registers, in bytes.
    pub(super) const fn weight_bytes(&self) -> usize {
        self.weight_bytes
    }

    /// Estimated memory of an average register, in bytes.
    pub(super) fn mean_bytes(&self) -> usize {
        self.weight_bytes / self.table.places().max(1)
    }

    pub(super) fn check(&self) {
        assert!(self.tombstones.len() <= self.table.places(), "a register has two tombstones");
    }
}

impl Register {
    fn weight_bytes(&self) -> usize {
        REGISTER_BYTES + self.key.len() + self.write.value_bytes()
    }
}

impl Keyed for Register {
    fn key(&self) -> &[u8] {
        &self.key
    }
}

/// Zero for a tombstone.
fn hash(key: &[u8], write: &Write) -> u64 {
    let Some(value) = &write.value else { return 0 };
    let mut hasher = SipHasher13::new_with_keys(write.version().count, key.len() as u64);
    hasher.write(key);
    hasher.write(value);
    hasher.finish()
}
