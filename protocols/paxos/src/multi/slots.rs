//! The values that an acceptor has accepted, by slot. Slots are filled in any order.

use std::collections::BTreeMap;

use qlab_kernel::{Batch, Index, Lsn};
use qlab_parts::copies::LogMemory;

use super::message::Run;
use crate::Ballot;

/// Slots after `base`; any of them may be empty.
#[derive(Debug, Default)]
pub(crate) struct Slots {
    /// Slots up to here are no longer in memory.
    base: Index,
    slots: BTreeMap<Index, Slot>,
    /// For the values that come from peers.
    pub(crate) memory: LogMemory,
    /// Bytes of all values.
    bytes: usize,
}

/// A slot that holds a value.
#[derive(Debug)]
pub(crate) struct Slot {
    /// The ballot in which the value was accepted; [`Ballot::CHOSEN`] if a peer sent it as chosen.
    pub(crate) ballot: Ballot,
    pub(crate) batch: Batch,
    /// The journal record of the value last accepted here. A value that a peer sent as chosen has no record
    /// before it is applied. So the record of the value accepted before it must be kept.
    pub(crate) lsn: Option<Lsn>,
}

impl Slots {
    /// Empty slots after `base`.
    #[allow(dead_code, reason = "a seeded bug uses it, whenever any crate turns those on")]
    pub(crate) fn after(base: Index) -> Self {
        Self { base, ..Self::default() }
    }

    /// The last slot that is no longer in memory.
    pub(crate) const fn base(&self) -> Index {
        self.base
    }

    /// The last slot that holds a value; the base if none does.
    pub(crate) fn last(&self) -> Index {
        self.slots.last_key_value().map_or(self.base, |(index, _)| *index)
    }

    pub(crate) fn get(&self, index: Index) -> Option<&Slot> {
        self.slots.get(&index)
    }

    /// The ballot of the value at `index`; zero if the slot is empty.
    pub(crate) fn ballot(&self, index: Index) -> Ballot {
        self.get(index).map_or(Ballot::ZERO, |slot| slot.ballot)
    }

    /// The value at `index`, which must be in memory.
    pub(crate) fn batch(&self, index: Index) -> Batch {
        self.get(index).expect("the value must be in memory").batch.clone()
    }

    /// Stores an accepted value, in place of any value accepted there before.
    pub(crate) fn accept(&mut self, index: Index, ballot: Ballot, batch: Batch, lsn: Lsn) {
        self.put(index, Slot { ballot, batch, lsn: Some(lsn) });
    }

    /// Stores a value that a peer sent as chosen.
    pub(crate) fn learn(&mut self, index: Index, batch: Batch) {
        let lsn = self.get(index).and_then(|slot| slot.lsn);
        let batch = self.memory.keep(batch);
        self.put(index, Slot { ballot: Ballot::CHOSEN, batch, lsn });
    }

    /// The accepted slots from `first` on, as at most `runs_max` runs of slots of the same ballot. If there are more, also
    /// returns the last slot that these runs cover.
    pub(crate) fn runs(&self, first: Index, runs_max: usize) -> (Vec<Run>, Option<Index>) {
        let mut runs: Vec<Run> = Vec::new();
        for (&index, slot) in self.slots.range(first..) {
            let is_full = runs.len() == runs_max;
            match runs.last_mut() {
                Some(run) if run.last.next() == index && run.ballot == slot.ballot => run.last = index,
                Some(run) if is_full => {
                    let until = run.last;
                    return (runs, Some(until));
                }
                _ => runs.push(Run { first: index, last: index, ballot: slot.ballot }),
            }
        }
        (runs, None)
    }

    /// Removes the slots up to `index`.
    pub(crate) fn remove_up_to(&mut self, index: Index) {
        while let Some(first) = self.slots.first_entry().filter(|first| *first.key() <= index) {
            self.bytes -= first.remove().batch.len();
        }
        self.base = self.base.max(index);
    }

    /// Removes slots up to `index`, oldest first, until the rest fits into `retained_bytes`. All slots up to `index` must hold a value.
    pub(crate) fn compact(&mut self, index: Index, retained_bytes: usize) {
        while self.base < index && self.bytes > retained_bytes {
            self.remove_up_to(self.base.next());
        }
    }

    /// Bytes of all values.
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The earliest journal record of a value accepted in a slot after `index`.
    pub(crate) fn first_record_after(&self, index: Index) -> Option<Lsn> {
        self.slots.range(index.next()..).filter_map(|(_, slot)| slot.lsn).min()
    }

    fn put(&mut self, index: Index, slot: Slot) {
        assert!(index > self.base, "slot {index} is covered by a snapshot up to {}", self.base);
        self.bytes += slot.batch.len();
        let old = self.slots.insert(index, slot);
        self.bytes -= old.map_or(0, |old| old.batch.len());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use qlab_kernel::{NodeId, Term};

    proptest! {
        #[test]
        fn runs_report_every_accepted_slot_over_several_messages(
            accepted in prop::collection::btree_map(1_u64..60, 1_u64..4, 0..40), runs_max in 1_usize..5,
        ) {
            let mut slots = Slots::default();
            let ballot = |round| Ballot { round: Term(round), ..Ballot::ZERO };
            for (lsn, (&index, &round)) in accepted.iter().enumerate() {
                slots.accept(Index(index), ballot(round), Batch::default(), Lsn(lsn as u64));
            }
            let mut reported = BTreeMap::new();
            let mut next = Some(Index(1));
            while let Some(first) = next {
                let (runs, until) = slots.runs(first, runs_max);
                prop_assert!(runs.len() <= runs_max);
                let of = |run: &Run| (run.first.0..=run.last.0).map(|index| (index, run.ballot.round.0)).collect::<Vec<_>>();
                reported.extend(runs.iter().flat_map(of));
                next = until.map(Index::next);
            }
            prop_assert_eq!(reported, accepted);
        }
    }

    #[test]
    fn the_record_of_an_accepted_value_is_kept_if_a_peer_sends_the_chosen_value() {
        let mut slots = Slots::default();
        let ballot = Ballot::ZERO.next_of(NodeId(1));
        slots.accept(Index(5), ballot, Batch::default(), Lsn(9));
        slots.accept(Index(6), ballot, Batch::default(), Lsn(3));
        slots.learn(Index(6), Batch::default());
        slots.learn(Index(7), Batch::default());
        assert_eq!(slots.first_record_after(Index(4)), Some(Lsn(3)));
        slots.compact(Index(6), 0);
        assert_eq!(
            (slots.base(), slots.last()),
            (Index::ZERO, Index(7)),
            "empty values do not count towards the retained bytes"
        );
        slots.remove_up_to(Index(6));
        assert_eq!(slots.first_record_after(Index(6)), None);
    }
}
