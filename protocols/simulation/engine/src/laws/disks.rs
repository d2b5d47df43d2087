//! A model of the disks of all processes: what they hold, and which of their records are durable.

use std::collections::{HashMap, VecDeque};
use std::fmt::Debug;

use bytes::Bytes;
use qlab_kernel::{Lsn, NodeId};

/// What a disk holds, as far as the laws need it.
pub trait Content: Clone + Debug + Default {
    /// A record that changes the content.
    type Record: Debug;

    /// Changes the content by a record.
    fn apply(&mut self, record: &Self::Record);
}

/// Registers, each of which a record replaces.
impl<V: Clone + Debug> Content for HashMap<Bytes, V> {
    /// The state of a key; `None` if the key is forgotten.
    type Record = (Bytes, Option<V>);

    fn apply(&mut self, (key, state): &Self::Record) {
        match state {
            Some(state) => _ = self.insert(key.clone(), state.clone()),
            None => _ = self.remove(key),
        }
    }
}

/// The disks of all processes.
#[derive(Debug)]
pub struct Disks<C: Content> {
    nodes: usize,
    disks: Vec<Disk<C>>,
}

/// The disk of one process.
#[derive(Debug)]
pub struct Disk<C: Content> {
    /// The content after the durable records.
    pub durable: C,
    /// The content after all records, durable or not.
    pub written: C,
    /// The records that are not durable yet.
    pending: VecDeque<(Lsn, C::Record)>,
}

impl<C: Content> Disk<C> {
    fn empty() -> Self {
        Self { durable: C::default(), written: C::default(), pending: VecDeque::new() }
    }
}

impl<C: Content> Disks<C> {
    /// Two disks for each node, because it may have a twin.
    pub fn new(nodes: usize) -> Self {
        Self { nodes, disks: (0..2 * nodes).map(|_| Disk::empty()).collect() }
    }

    /// Number of nodes.
    pub const fn nodes(&self) -> usize {
        self.nodes
    }

    /// The node that a process belongs to. Twins belong to the same one.
    pub fn node(&self, process: usize) -> NodeId {
        NodeId((process % self.nodes) as u16)
    }

    /// The disk of a process.
    pub fn disk(&self, process: usize) -> &Disk<C> {
        &self.disks[process]
    }

    /// A process persists a record.
    pub fn write(&mut self, process: usize, lsn: Lsn, record: C::Record) {
        let disk = &mut self.disks[process];
        disk.written.apply(&record);
        disk.pending.push_back((lsn, record));
    }

    /// All records up to `durable` are durable. Returns those that were not before.
    pub fn synced(&mut self, process: usize, durable: Lsn) -> Vec<C::Record> {
        let disk = &mut self.disks[process];
        let mut records = Vec::new();
        while let Some((_, record)) = disk.pending.pop_front_if(|(lsn, _)| *lsn <= durable) {
            disk.durable.apply(&record);
            records.push(record);
        }
        records
    }

    /// A process starts from a journal that ends with `last`. Returns its lost records: those that never became durable.
    pub fn started(&mut self, process: usize, last: Lsn) -> VecDeque<(Lsn, C::Record)> {
        let disk = &mut self.disks[process];
        if last == Lsn::ZERO {
            // The disk was replaced, or nothing was ever written.
            *disk = Disk::empty();
        }
        disk.written = disk.durable.clone();
        std::mem::take(&mut disk.pending)
    }
}
