//! The registers that a replica knows: what its acceptor has promised and accepted in each. Each register is an instance of its own.

use bytes::Bytes;
use qlab_parts::prefetch::{Group, prefetch};
use qlab_parts::{Keyed, Table};

use crate::Ballot;
use crate::record::{Accepted, Change, Image, Stored};

/// Position of a register in the table.
pub(crate) type Place = usize;

/// Approximate memory of a register without its key and value, in bytes: its share of the tables.
const REGISTER_BYTES: usize = 192;

/// The acceptor's state in one register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Register<V> {
    pub(crate) key: Bytes,
    pub(crate) promised: Ballot,
    /// Its ballot is [`Ballot::CHOSEN`] once a value that cannot change any more is known to be chosen.
    pub(crate) accepted: Option<Accepted<V>>,
    /// The journal's number for the last accept; zero if this incarnation has accepted nothing here.
    pub(crate) accept_number: u64,
}

impl<V> Keyed for Register<V> {
    fn key(&self) -> &[u8] {
        &self.key
    }
}

impl<V: Stored> Register<V> {
    /// Ballot of the accepted value; zero without one.
    pub(crate) fn accepted_in(&self) -> Ballot {
        self.accepted.as_ref().map_or(Ballot::ZERO, |accepted| accepted.ballot)
    }

    pub(crate) fn decided(&self) -> Option<&V> {
        self.accepted.as_ref().filter(|accepted| accepted.ballot == Ballot::CHOSEN).map(|a| &a.value)
    }

    pub(crate) fn image(&self) -> Image<V> {
        Image { promised: self.promised, accepted: self.accepted.clone() }
    }

    /// Whether the acceptor has neither promised nor accepted anything in this instance.
    pub(crate) fn is_untouched(&self) -> bool {
        self.promised == Ballot::ZERO && self.accepted.is_none()
    }

    fn weight_bytes(&self) -> usize {
        REGISTER_BYTES + self.key.len() + self.accepted.as_ref().map_or(0, |a| a.value.size_bytes())
    }
}

/// Registers by key, and by place in order of appearance.
#[derive(Clone, Debug)]
pub(crate) struct Registers<V> {
    all: Table<Register<V>>,
    weight_bytes: usize,
    decided: usize,
}

impl<V> Default for Registers<V> {
    fn default() -> Self {
        Self { all: Table::default(), weight_bytes: 0, decided: 0 }
    }
}

impl<V: Stored> Registers<V> {
    pub(crate) fn get(&self, place: Place) -> &Register<V> {
        self.all.get(place)
    }

    pub(crate) fn place(&self, key: &[u8]) -> Option<Place> {
        self.all.place(key)
    }

    /// Prefetches the registers of a group of keys. The flag of a key says whether its value is needed, too.
    pub(crate) fn prefetch<'a>(&self, keys: impl Iterator<Item = (&'a [u8], bool)>) {
        let registers = self.all.prefetch(keys);
        registers.iter().for_each(|(register, _)| prefetch(&register.key[..]));
        let needed = registers
            .iter()
            .filter_map(|(register, needs_value)| register.accepted.as_ref().filter(|_| *needs_value));
        V::prefetch(&needed.map(|accepted| &accepted.value).collect::<Group<_>>());
    }

    /// The place of a key's register, which is created if there is none.
    pub(crate) fn get_or_create(&mut self, key: &[u8]) -> Place {
        if let Some(place) = self.place(key) {
            return place;
        }
        // Copy the key, so that the register does not keep the received frame in memory.
        let key = Bytes::copy_from_slice(key);
        let register = Register { key, promised: Ballot::ZERO, accepted: None, accept_number: 0 };
        self.weight_bytes += register.weight_bytes();
        self.all.insert(register)
    }

    /// Removes a register in which nothing was promised or accepted, so that a read of an absent key leaves nothing behind.
    pub(crate) fn remove_if_untouched(&mut self, place: Place) {
        let register = self.all.get(place);
        if register.is_untouched() {
            self.weight_bytes -= register.weight_bytes();
            let key = register.key.clone();
            self.all.remove(&key);
        }
    }

    pub(crate) fn promise(&mut self, place: Place, ballot: Ballot) {
        let promised = &mut self.all.get_mut(place).promised;
        *promised = ballot.max(*promised);
    }

    /// Stores an accepted or chosen value, unless the register has one of the same or a higher ballot.
    pub(crate) fn accept(&mut self, place: Place, ballot: Ballot, value: &V) {
        let register = self.all.get_mut(place);
        if register.accepted.as_ref().is_some_and(|accepted| accepted.ballot >= ballot) {
            return;
        }
        if ballot == Ballot::CHOSEN {
            self.decided += 1;
        } else {
            register.promised = ballot.max(register.promised);
        }
        self.weight_bytes -= register.weight_bytes();
        if let Some(accepted) = &mut register.accepted {
            accepted.ballot = ballot;
            accepted.value.copy_from(value);
        } else {
            register.accepted = Some(Accepted { ballot, value: value.copied() });
        }
        self.weight_bytes += register.weight_bytes();
    }

    pub(crate) fn set_accept_number(&mut self, place: Place, number: u64) {
        self.all.get_mut(place).accept_number = number;
    }

    /// Applies a change from the journal. The highest ballot counts.
    pub(crate) fn replay_change(&mut self, key: &[u8], change: &Change<V>) {
        let place = self.get_or_create(key);
        match change {
            Change::Promise { ballot } => self.promise(place, *ballot),
            Change::Accept { ballot, value } => self.accept(place, *ballot, value),
        }
    }

    /// Applies a register's state from the journal. The highest ballot counts.
    pub(crate) fn replay_image(&mut self, key: &[u8], image: &Image<V>) {
        let place = self.get_or_create(key);
        self.promise(place, image.promised);
        if let Some(Accepted { ballot, value }) = &image.accepted {
            self.accept(place, *ballot, value);
        }
    }

    /// Approximate memory of all registers, in bytes.
    pub(crate) const fn weight_bytes(&self) -> usize {
        self.weight_bytes
    }

    /// Number of registers whose value is known to be chosen.
    #[cfg(feature = "simulation")]
    pub(crate) const fn decided(&self) -> usize {
        self.decided
    }

    /// Number of places, including vacant ones.
    pub(crate) fn len(&self) -> usize {
        self.all.places()
    }

    /// The registers from `place` on in which something was promised or accepted, each with its place.
    pub(crate) fn from(&self, place: Place) -> impl Iterator<Item = (Place, &Register<V>)> {
        self.all.from(place).filter(|(_, register)| !register.is_untouched())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::single::Value;
    use qlab_kernel::{NodeId, Sequence, SessionId};

    fn value(bytes: usize) -> Value {
        Value { session: SessionId(1), sequence: Sequence(1), bytes: vec![7; bytes].into() }
    }

    #[test]
    fn weight_bytes_matches_the_registers_and_untouched_registers_are_removed() {
        let mut registers = Registers::default();
        let read = registers.get_or_create(b"absent");
        registers.remove_if_untouched(read);
        assert_eq!((registers.weight_bytes(), registers.place(b"absent")), (0, None));
        let place = registers.get_or_create(b"key");
        assert_eq!(place, read, "the place of a removed register is reused");
        let ballot = Ballot::ZERO.next_of(NodeId(1));
        registers.accept(place, ballot, &value(10));
        registers.remove_if_untouched(place);
        assert_eq!(registers.weight_bytes(), REGISTER_BYTES + 13);
        registers.accept(place, Ballot::CHOSEN, &value(20));
        assert_eq!((registers.weight_bytes(), registers.decided()), (REGISTER_BYTES + 23, 1));
        registers.accept(place, ballot.next_of(NodeId(2)), &value(30));
        assert_eq!(registers.get(place).decided(), Some(&value(20)), "a chosen value must not change");
        assert_eq!(registers.get(place).promised, ballot, "a chosen value must not change the promise");
    }
}
