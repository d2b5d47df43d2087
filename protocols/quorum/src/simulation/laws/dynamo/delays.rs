//! The one exception to V6 and V8: a value that has reached a replica too late.
//!
//! A message is late if it waits for its sender's disk, the network and its receiver for over half the grace period.
//! The other half is left for read repair and for clocks that drift. A copy counts from the last time that its sender
//! sent that value to that receiver, because any of them could have arrived in its place.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use qlab_engine::laws::ObservedBurst;
use qlab_kernel::{Lsn, NodeId, Time};

use crate::Dynamo;
use crate::dynamo::{Message, Step};

#[derive(Debug)]
pub(crate) struct Delays {
    delay_max: Duration,
    /// By sender, receiver and value.
    sent_at: HashMap<(NodeId, NodeId, Bytes), Time>,
    /// By process: when the records were made that no burst has seen durable, and the last one that is.
    unsynced: HashMap<usize, (VecDeque<(Lsn, Time)>, Lsn)>,
    /// The values of the next burst, with their senders.
    arriving: Vec<(NodeId, Bytes)>,
    late: HashSet<Bytes>,
}

impl Delays {
    pub(crate) fn new(tombstone_grace: Duration) -> Self {
        let (sent_at, unsynced, arriving, late) = Default::default();
        Self { delay_max: tombstone_grace / 2, sent_at, unsynced, arriving, late }
    }

    pub(crate) fn was_late(&self, value: &Bytes) -> bool {
        self.late.contains(value)
    }

    pub(crate) fn received(&mut self, from: NodeId, message: &Message) {
        self.arriving.extend(values(message).map(|value| (from, value.clone())));
    }

    pub(crate) fn synced(&mut self, process: usize, durable: Lsn) {
        self.unsynced.entry(process).or_default().1 = durable;
    }

    pub(crate) fn started(&mut self, process: usize) {
        self.unsynced.remove(&process);
    }

    pub(crate) fn note_burst(&mut self, burst: &ObservedBurst<'_, Dynamo>) {
        for (from, value) in self.arriving.drain(..) {
            let sent_at = self.sent_at.get(&(from, burst.node, value.clone()));
            if sent_at.is_some_and(|sent_at| burst.now.since(*sent_at) > self.delay_max) {
                self.late.insert(value);
            }
        }
        let (records, durable) = self.unsynced.entry(burst.process).or_default();
        // What leaves after a sync may have waited for all of it.
        let made_at = records.front().filter(|(lsn, _)| lsn <= durable).map_or(burst.now, |(_, at)| *at);
        records.retain(|(lsn, _)| lsn > durable);
        records.extend(burst.output.records.iter().map(|(lsn, _)| (*lsn, burst.now)));
        for outgoing in &burst.output.released {
            for value in values(&outgoing.message) {
                let sent_at = self.sent_at.entry((burst.node, outgoing.to, value.clone())).or_default();
                *sent_at = made_at.max(*sent_at);
            }
        }
    }
}

fn values(message: &Message) -> impl Iterator<Item = &Bytes> {
    let states = message.steps.iter().filter_map(|step| match step {
        Step::Store { state, .. } | Step::Told { state, .. } => Some(state),
        _ => None,
    });
    states.flat_map(|state| state.values()).filter_map(|content| content.value.as_ref())
}
