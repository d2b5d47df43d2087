//! Reads: one round trip to a majority, without an instance and without a record.
//!
//! The replica collects the dependencies that a write of the same keys would get. It answers a read once it has executed those that write the
//! read's key. A write that any replica had executed when the read began is known to a majority, so it is among the dependencies. The value is
//! therefore at least as new as that of any earlier answer. The other protocols of the laboratory do not log their reads either.

use std::collections::BTreeMap;

use bytes::Bytes;
use qlab_kernel::command::{ABSENT, FOUND};
use qlab_kernel::knob::Knob;
use qlab_kernel::{Batch, NodeId, NodeSet, ReplyBody, mutant};
use qlab_parts::own_sessions::Client;

use crate::asked::Asked;
use crate::ids::{Id, Prefix};
use crate::requests::{Queue, items};
use crate::step::Step;
use crate::ticks::is_retry_due;
use crate::{EPaxos, Effects};

/// Size from which the reads of a burst share one copy of a value. Otherwise one request could copy it a hundred thousand times.
const SHARED_BYTES_MIN: Knob = Knob { usual: 512, tiny: 1 };

/// Reads in progress, in the order of their stages. `Limits::commands_max` limits them.
#[derive(Debug, Default)]
pub(crate) struct Reads {
    pub(crate) queue: Queue,
    /// Rounds that wait for a majority.
    rounds: BTreeMap<u64, Round>,
    /// Rounds that wait for the keys of their dependencies.
    answered: Vec<Round>,
    /// Reads that wait for a pending instance of a register.
    parked: BTreeMap<(Id, usize), Vec<(Client, Prefix)>>,
    woken: Vec<(usize, (Client, Prefix))>,
    /// Copies of large values, by place. Empty outside `advance_reads`, during which no value changes.
    shared: BTreeMap<usize, Bytes>,
}

#[derive(Debug)]
struct Round {
    keys: Batch,
    clients: Vec<Client>,
    answered: NodeSet,
    dependencies: Prefix,
    ticks: u64,
    asked: Asked,
}

impl Reads {
    fn copy(&mut self, place: usize, value: &[u8]) -> Bytes {
        let copy = || Bytes::copy_from_slice(value);
        if value.len() < SHARED_BYTES_MIN.get() {
            copy()
        } else {
            self.shared.entry(place).or_insert_with(copy).clone()
        }
    }

    /// An instance is no longer pending in a register.
    pub(crate) fn wake(&mut self, id: Id, place: usize) {
        if let Some(reads) = self.parked.remove(&(id, place)) {
            self.woken.extend(reads.into_iter().map(|read| (place, read)));
        }
    }
}

impl EPaxos {
    pub(crate) fn advance_reads(&mut self) {
        while !self.reads.queue.is_empty() && self.reads.rounds.len() < self.config.window() {
            self.begin_round();
        }
        let is_known = |round: &mut Round| self.instances.known.covers(&round.dependencies);
        for round in self.reads.answered.extract_if(.., is_known).collect::<Vec<_>>() {
            let places: Vec<_> = self.places(&round.keys).collect();
            self.store.registers.prefetch_values(places.iter().flatten().copied());
            for (client, place) in round.clients.into_iter().zip(places) {
                match place {
                    Some(place) => self.read(client, place, &round.dependencies),
                    None => self.replies.push((client, found(None))),
                }
            }
        }
        while let Some((place, (client, dependencies))) = self.reads.woken.pop() {
            self.read(client, place, &dependencies);
        }
        self.reads.shared.clear();
    }

    fn begin_round(&mut self) {
        let (keys, clients) = self.reads.queue.pop();
        let (round, own) = (self.incarnation.next_round(), self.writers(&keys));
        // Early: the question states nothing, and its round is unique across restarts.
        self.broadcast_early(&Step::Read { round, keys: keys.clone() });
        let (answered, dependencies) = (NodeSet::EMPTY, Prefix::default());
        let asked = Asked::at(self.now);
        self.reads.rounds.insert(round, Round { keys, clients, answered, dependencies, ticks: 0, asked });
        self.on_read_ok(self.seat.me, round, &own);
    }

    fn writers(&self, keys: &Batch) -> Prefix {
        let mut writers = Prefix::default();
        self.places(keys)
            .flatten()
            .for_each(|place| self.store.registers.get(place).add_writers_to(&mut writers));
        writers
    }

    fn places(&self, keys: &Batch) -> impl Iterator<Item = Option<usize>> {
        let registers = &self.store.registers;
        registers.hash_all(items(keys)).into_iter().map(|key| registers.place(key))
    }

    pub(crate) fn on_read(&mut self, from: NodeId, round: u64, keys: &Batch) {
        // Early: an instance that is not durable here only makes the read wait for more.
        self.outbox.early(from, Step::ReadOk { round, dependencies: self.writers(keys) });
    }

    pub(crate) fn on_read_ok(&mut self, from: NodeId, number: u64, dependencies: &Prefix) {
        let Some(round) = self.reads.rounds.get_mut(&number) else { return };
        round.answered.insert(from);
        round.dependencies.join(dependencies);
        if round.answered.len() >= mutant!(self.quorums.slow, LOCAL_READ, 1) {
            self.instances.named.join(&round.dependencies);
            self.reads.answered.extend(self.reads.rounds.remove(&number));
        }
    }

    fn read(&mut self, client: Client, place: usize, dependencies: &Prefix) {
        let register = self.store.registers.get(place);
        match register.pending_in(dependencies) {
            Some(id) => {
                self.reads.parked.entry((id, place)).or_default().push((client, dependencies.clone()))
            }
            None => {
                let value = register.value.as_deref().map(|value| self.reads.copy(place, value));
                self.replies.push((client, found(value)));
            }
        }
    }

    pub(crate) fn retry_reads(&mut self, effects: &Effects) {
        for (number, round) in &mut self.reads.rounds {
            if is_retry_due(&mut round.ticks) {
                let silent = self.peers.connected().difference(round.answered);
                for peer in round.asked.repeat(self.now, silent, effects).iter() {
                    self.outbox.gated(peer, Step::Read { round: *number, keys: round.keys.clone() });
                }
            }
        }
    }
}

fn found(value: Option<Bytes>) -> ReplyBody {
    let status = if value.is_some() { FOUND } else { ABSENT };
    ReplyBody::Found { status, value: value.unwrap_or_default() }
}
