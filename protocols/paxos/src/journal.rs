//! The journal of an acceptor. The changes since the last flush share a record, and all registers are rewritten from time to time,
//! so that older records can be released.

use std::collections::VecDeque;

use bytes::Bytes;
use qlab_kernel::{Effects, Lsn, Protocol, mutant};
use qlab_parts::Incarnation;
use qlab_parts::rewriting::{Rewriting, Task};

use crate::record::{Change, ITEM_BYTES, Record, Stored};
use crate::registers::Registers;

/// The journal of an acceptor, and this replica's incarnation.
#[derive(Clone, Debug)]
pub(crate) struct Journal<V> {
    pub(crate) incarnation: Incarnation,
    /// Every record up to this one is durable.
    durable: Lsn,
    /// Changes of the acceptor that have no record yet: those of each full record, the others, and the bytes of the others.
    full: Vec<Vec<(Bytes, Change<V>)>>,
    changes: Vec<(Bytes, Change<V>)>,
    changes_bytes: usize,
    /// Number of changes in this incarnation, and of durable ones.
    changed: u64,
    durably_changed: u64,
    /// Records that are not durable, each with the number of changes that are durable with it.
    unsynced: VecDeque<(Lsn, u64)>,
    /// Bytes at which a record is complete.
    record_bytes: usize,
    rewriting: Rewriting,
}

impl<V: Stored> Journal<V> {
    /// Reads the records of earlier incarnations, of which `durable` is the last. The highest ballots count, so the order of
    /// records and repeated records do not matter.
    pub(crate) fn recover(
        records: impl Iterator<Item = Record<V>>,
        durable: Lsn,
        record_bytes: usize,
    ) -> (Self, Registers<V>) {
        let mut registers = Registers::default();
        let (mut incarnation, mut rewriting) = (Incarnation::default(), Rewriting::default());
        for record in records {
            match record {
                Record::Life { incarnation: earlier } => {
                    mutant!(incarnation.follow(earlier), SAME_INCARNATION, ());
                }
                Record::Changes { changes } => {
                    for (key, change) in &changes {
                        rewriting.grew(change_bytes(key, change));
                        registers.replay_change(key, change);
                    }
                }
                Record::Images { images } => {
                    images.iter().for_each(|(key, image)| registers.replay_image(&key, &image));
                }
            }
        }
        (
            Self {
                incarnation,
                durable,
                full: Vec::new(),
                changes: Vec::new(),
                changes_bytes: 0,
                changed: 0,
                durably_changed: 0,
                unsynced: VecDeque::new(),
                record_bytes,
                rewriting,
            },
            registers,
        )
    }

    /// Whether the record of this incarnation is durable. Every message waits for that.
    pub(crate) fn is_incarnation_durable(&self) -> bool {
        self.incarnation.is_durable(self.durable)
    }

    /// The last durable record.
    pub(crate) const fn durable(&self) -> Lsn {
        self.durable
    }

    pub(crate) fn set_durable(&mut self, lsn: Lsn) {
        self.durable = lsn.max(self.durable);
        while let Some((_, changed)) = self.unsynced.pop_front_if(|(record, _)| *record <= lsn) {
            self.durably_changed = changed;
        }
    }

    /// Whether the change with this number is durable.
    pub(crate) const fn is_change_durable(&self, number: u64) -> bool {
        number <= self.durably_changed
    }

    /// Adds a change to the next record. Returns its number, from 1.
    pub(crate) fn change(&mut self, key: Bytes, change: Change<V>) -> u64 {
        self.changes_bytes += change_bytes(&key, &change);
        self.changes.push((key, change));
        if self.changes_bytes >= self.record_bytes {
            self.end_record();
        }
        self.changed += 1;
        self.changed
    }

    fn end_record(&mut self) {
        self.rewriting.grew(std::mem::take(&mut self.changes_bytes));
        let next = Vec::with_capacity(self.changes.len().next_power_of_two());
        self.full.push(std::mem::replace(&mut self.changes, next));
    }

    /// Writes the new changes.
    pub(crate) fn write<P: Protocol<Record: From<Record<V>>>>(&mut self, effects: &mut Effects<P>) {
        self.incarnation.write(|incarnation| Record::Life { incarnation }.into(), effects);
        if !self.changes.is_empty() {
            self.end_record();
        }
        for changes in self.full.drain(..) {
            let changed = self.unsynced.back().map_or(self.durably_changed, |(_, changed)| *changed)
                + changes.len() as u64;
            self.unsynced.push_back((effects.persist(Record::Changes { changes }.into()), changed));
        }
    }

    /// Rewrites some registers if that is due. No message of this flush waits for their records. Returns whether a rewrite has
    /// begun: then the caller writes again what it keeps besides registers.
    pub(crate) fn rewrite<P: Protocol<Record: From<Record<V>>>>(
        &mut self,
        registers: &Registers<V>,
        rewrite_log_bytes: usize,
        effects: &mut Effects<P>,
    ) -> bool {
        let due_bytes = rewrite_log_bytes.max(registers.weight_bytes());
        let task = self.rewriting.task(due_bytes, self.durable, effects);
        match task {
            None => {}
            Some(Task::Begin) => {
                let incarnation = self.incarnation.number();
                self.rewriting.begun(effects.persist(Record::Life { incarnation }.into()));
            }
            Some(Task::Write { next }) => {
                let next = registers.from(next);
                let images = next.map(|(place, register)| (place, &register.key[..], register.image()));
                let record = |images| Record::Images { images }.into();
                self.rewriting.write(self.record_bytes, images, registers.len(), record, effects);
            }
        }
        task == Some(Task::Begin)
    }
}

fn change_bytes<V: Stored>(key: &Bytes, change: &Change<V>) -> usize {
    match change {
        Change::Promise { .. } => ITEM_BYTES + key.len(),
        Change::Accept { value, .. } => ITEM_BYTES + key.len() + value.size_bytes(),
    }
}
