//! One gossiping node: rounds of anti-entropy, membership, objects. The size of the cluster is not limited. Hosts drive a node
//! through [`GossipStore`](crate::GossipStore), large simulations drive it directly.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::readings::{Probes, Readings};
use qlab_kernel::{NodeId, Seat, Sink, Time};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::delta::{Delta, Entry, encoded_bytes};
use crate::digest::{Digest, Summary};
use crate::key::{Key, Kind, NAME_BYTES_MAX};
use crate::member_state::{MemberState, Rumour};
use crate::membership::{Counters, Membership};
use crate::message::{Body, Message};
use crate::objects::{Object, Objects, Operation};
use crate::store::Store;
use crate::{Actor, Config, Exchange, Life, Roster};

/// Messages to send, each with its receiver.
pub type Outbox = Vec<(NodeId, Message)>;

/// Why a write was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// The entry does not fit a message: write less, or configure larger messages on all nodes.
    #[error("the entry is too large: with its name and value it may take at most {entry_bytes_max} bytes")]
    TooLarge {
        /// Maximum bytes of an encoded entry.
        entry_bytes_max: usize,
    },
    /// The store is full: delete entries, or configure a larger store.
    #[error("the store is full: it holds at most {store_bytes_max} bytes; delete entries first")]
    Full {
        /// Maximum bytes of the store.
        store_bytes_max: usize,
    },
}

/// State of a gossiping node.
#[derive(Debug)]
pub struct Node {
    me: NodeId,
    config: Config,
    roster: Roster,
    chance: Pcg32,
    store: Store,
    objects: Objects,
    membership: Membership,
    /// Own tombstones that are still kept: when they expire, and their versions.
    deletions: VecDeque<(Time, u64)>,
    /// Rounds begun.
    rounds: u64,
    /// First writer of the next digest.
    digest_from: Actor,
    next_round: Time,
}

impl Node {
    /// A node at the start of a life. Rounds and probes begin at `first_round`.
    #[must_use]
    pub fn new(
        me: NodeId,
        life: Life,
        roster: Roster,
        config: &Config,
        seed: u64,
        first_round: Time,
    ) -> Self {
        assert!(roster.contains(me), "node {me} is not in its own roster");
        Self {
            me,
            config: config.clone(),
            chance: Pcg32::new(seed, u64::from(me.0)),
            store: Store::new(config.store_bytes_max),
            objects: Objects::default(),
            membership: Membership::new(me, life, roster.clone(), config, first_round),
            roster,
            deletions: VecDeque::new(),
            rounds: 0,
            digest_from: Actor::MIN,
            next_round: first_round,
        }
    }

    /// The node of a replica that starts now. A random first delay spreads the rounds of different nodes over time.
    pub(crate) fn seated(seat: Seat, life: Life, config: &Config, now: Time) -> Self {
        let interval_ns = config.round_interval.as_nanos().try_into().unwrap_or(u64::MAX);
        let mut chance = Pcg32::new(seat.seed, u64::from(seat.me.0));
        let wait = Duration::from_nanos(chance.random_range(0..=interval_ns));
        Self::new(seat.me, life, Roster::new(seat.members.iter()), config, chance.random(), now + wait)
    }

    pub(crate) fn readings(&self) -> Readings {
        let Counters { probes: sent, unanswered, .. } = self.membership.counters();
        Readings { probes: Some(Probes { sent, unanswered }), ..Readings::default() }
    }

    /// Rounds and probes since the start, by name.
    pub(crate) fn counters(&self) -> Vec<(&'static str, u64)> {
        let Counters { probes, unanswered, declared_dead, objections } = self.membership.counters();
        vec![
            ("rounds", self.rounds),
            ("probes", probes),
            ("unanswered", unanswered),
            ("declared_dead", declared_dead),
            ("objections", objections),
        ]
    }

    /// The writer of local entries: this node in its present life.
    #[must_use]
    pub const fn actor(&self) -> Actor {
        Actor { node: self.me, life: self.membership.incarnation().life }
    }

    /// This node's view of the membership.
    #[must_use]
    pub const fn membership(&self) -> &Membership {
        &self.membership
    }

    /// The entries of all writers that this node knows.
    #[must_use]
    pub const fn store(&self) -> &Store {
        &self.store
    }

    /// An object as this node knows it; `None` if the node knows of no operation on it.
    #[must_use]
    pub fn object(&self, kind: Kind, name: &Bytes) -> Option<&Object> {
        self.objects.get(kind, name)
    }

    /// Every object, in the order of kinds and names.
    pub fn objects(&self) -> impl Iterator<Item = (Kind, &Bytes, &Object)> {
        self.objects.iter()
    }

    /// Number of rounds that this node has started.
    #[must_use]
    pub const fn rounds(&self) -> u64 {
        self.rounds
    }

    /// A hash of [all objects](Self::encode_objects). It is equal on nodes that know the same entries.
    #[must_use]
    pub fn content(&self) -> u64 {
        let mut bytes = Vec::new();
        self.encode_objects(&mut bytes);
        let hash = blake3::hash(&bytes);
        u64::from_le_bytes(hash.as_bytes()[..8].try_into().expect("a hash has 32 bytes"))
    }

    /// Encodes all objects. The bytes are equal on nodes that know the same entries.
    pub fn encode_objects(&self, sink: &mut impl Sink) {
        self.objects.encode(sink);
    }

    /// Applies an operation to an object. Peers receive it in the rounds that follow.
    pub fn operate(&mut self, name: &Bytes, operation: Operation) -> Result<(), WriteError> {
        let entry_bytes_max = self.config.entry_bytes_max();
        let fits = name.len() <= NAME_BYTES_MAX && operation.fits();
        let change = self.objects.prepare(self.actor(), name, operation, entry_bytes_max);
        let change = change.filter(|_| fits).ok_or(WriteError::TooLarge { entry_bytes_max })?;
        self.write(change.key.clone(), Some(change.value.clone()))?;
        self.objects.commit(change);
        Ok(())
    }

    /// Writes a value that only this node may write and that spreads to all nodes.
    pub fn set(&mut self, name: Bytes, value: Bytes) -> Result<(), WriteError> {
        let entry_bytes_max = self.config.entry_bytes_max();
        let entry = Entry { version: 1, key: Key::own(name), value: Some(value) };
        if entry.key.name.len() > NAME_BYTES_MAX || encoded_bytes(&entry) > entry_bytes_max {
            return Err(WriteError::TooLarge { entry_bytes_max });
        }
        self.write(entry.key, entry.value).map(|_| ())
    }

    /// Deletes a value that [`Self::set`] wrote. Without such a value nothing happens.
    pub fn delete(&mut self, now: Time, name: Bytes) -> Result<(), WriteError> {
        let key = Key::own(name);
        if self.store.value(self.actor(), &key).is_some() {
            let version = self.write(key, None)?;
            self.deletions.push_back((now + self.config.tombstone_retention, version));
        }
        Ok(())
    }

    fn write(&mut self, key: Key, value: Option<Bytes>) -> Result<u64, WriteError> {
        let full = WriteError::Full { store_bytes_max: self.config.store_bytes_max };
        self.store.write(self.actor(), key, value).ok_or(full)
    }

    /// Handles a message. Returns false if the sender violates the protocol; the parts that do so are ignored.
    pub fn receive(&mut self, now: Time, from: NodeId, message: Message, outbox: &mut Outbox) -> bool {
        if from == self.me || !self.roster.contains(from) {
            return false;
        }
        let own_state = Rumour { node: from, state: MemberState::alive(message.incarnation) };
        let mut is_valid = self.membership.receive_rumour(now, own_state);
        for rumour in message.rumours {
            is_valid &= self.membership.receive_rumour(now, rumour);
        }
        is_valid & self.receive_body(from, message.body, outbox)
    }

    fn receive_body(&mut self, from: NodeId, body: Body, outbox: &mut Outbox) -> bool {
        match body {
            Body::Digest(digest) => self.receive_digest(from, &digest, outbox),
            Body::Want(wanted) => self.send_deltas(from, wanted, outbox),
            Body::Deltas(deltas) => return self.receive_deltas(deltas),
            Body::Ping { sequence, prober } => {
                let ack = self.membership.acknowledge_ping(sequence, prober);
                self.send(from, ack, outbox);
            }
            Body::Ack { sequence, prober, target } => {
                let forwarded = self.membership.receive_ack(sequence, prober, target);
                self.send_all(forwarded, outbox);
            }
            Body::PingRequest { sequence, target } => {
                let forwarded = self.membership.relay_ping(from, sequence, target);
                self.send_all(forwarded, outbox);
            }
        }
        true
    }

    fn receive_digest(&mut self, from: NodeId, digest: &Digest, outbox: &mut Outbox) {
        for summary in &digest.summaries {
            self.detect_lost_disk(*summary);
        }
        if self.config.exchange != Exchange::Push {
            let updates = self.store.updates_for(digest);
            self.send_deltas(from, updates, outbox);
        }
        if self.config.exchange != Exchange::Pull {
            let wanted = self.store.wanted_from(digest);
            if !wanted.is_empty() {
                self.send(from, Body::Want(wanted), outbox);
            }
        }
    }

    /// Detects that this node has lost its disk: a peer knows a later life, or a higher version in the present life.
    fn detect_lost_disk(&mut self, theirs: Summary) {
        let me = self.actor();
        let newer = theirs.origin == me && theirs.version > self.store.summary(me).version;
        if newer || (theirs.origin.node == self.me && theirs.origin.life > me.life) {
            self.membership.start_later_life(theirs.origin.life);
        }
    }

    fn receive_deltas(&mut self, deltas: Vec<Delta>) -> bool {
        let mut is_valid = true;
        for delta in deltas {
            if !self.roster.contains(delta.origin.node) {
                is_valid = false;
                continue;
            }
            let Delta { origin, collected, version, .. } = delta;
            self.detect_lost_disk(Summary { collected, version, ..Summary::unknown(origin) });
            // A node never takes its own entries from a peer.
            if delta.origin != self.actor() {
                is_valid &= self.apply(delta);
            }
        }
        is_valid
    }

    fn apply(&mut self, delta: Delta) -> bool {
        let mut is_valid = true;
        for entry in self.store.apply(delta) {
            if entry.key.kind != Kind::Own {
                is_valid &= self.objects.join(&entry).is_ok();
            }
        }
        is_valid
    }

    /// Sends the entries that a peer lacks. The first writer gets most of the space in the message, so it is drawn at random.
    fn send_deltas(&mut self, to: NodeId, mut theirs: Vec<Summary>, outbox: &mut Outbox) {
        if theirs.is_empty() {
            return;
        }
        let first = self.chance.random_range(0..theirs.len());
        theirs.rotate_left(first);
        let deltas = self.store.deltas(&theirs, self.chance.random(), self.config.deltas_bytes_max());
        if !deltas.is_empty() {
            self.send(to, Body::Deltas(deltas), outbox);
        }
    }

    /// The time at which [`Self::tick`] must run next.
    #[must_use]
    pub fn deadline(&self) -> Time {
        self.next_round.min(self.membership.deadline())
    }

    /// Starts a round and probes if they are due.
    pub fn tick(&mut self, now: Time, outbox: &mut Outbox) {
        if self.next_round <= now {
            self.next_round = now + self.config.round_interval;
            self.collect_tombstones(now);
            self.begin_round(outbox);
        }
        let probes = self.membership.tick(now, &mut self.chance);
        self.send_all(probes, outbox);
    }

    /// Sends a digest to random peers. Dead peers are included, so that the parts of a healed network find each other.
    fn begin_round(&mut self, outbox: &mut Outbox) {
        self.rounds += 1;
        let digest = self.store.digest(self.digest_from, self.config.digest_writers_max);
        self.digest_from = digest.until.unwrap_or(Actor::MIN);
        for peer in self.roster.choose(self.config.fanout, &[self.me], &mut self.chance) {
            self.send(peer, Body::Digest(digest.clone()), outbox);
        }
    }

    fn collect_tombstones(&mut self, now: Time) {
        while let Some((_, version)) = self.deletions.pop_front_if(|(until, _)| *until <= now) {
            self.store.collect_tombstones(self.actor(), version);
        }
    }

    fn send_all(&mut self, bodies: impl IntoIterator<Item = (NodeId, Body)>, outbox: &mut Outbox) {
        for (to, body) in bodies {
            self.send(to, body, outbox);
        }
    }

    fn send(&mut self, to: NodeId, body: Body, outbox: &mut Outbox) {
        let rumours = self.membership.rumours_for(to);
        let incarnation = self.membership.incarnation();
        outbox.push((to, Message { incarnation, rumours, body }));
    }

    /// Panics if an invariant of this node alone is broken.
    pub fn check(&self) {
        self.store.check();
        self.membership.check();
    }
}
