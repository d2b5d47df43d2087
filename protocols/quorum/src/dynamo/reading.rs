//! Reads: they join the states that a read quorum reports. Read repair then updates stale homes (DeCandia et al. 2007, §5).

use qlab_kernel::knob::Knob;
use qlab_kernel::path::Fate;
use qlab_kernel::{Effects, NodeSet, Time};
use qlab_parts::copies::ShortKey;
use qlab_parts::own_sessions::Client;
use qlab_parts::prefetch::AHEAD;

use super::Dynamo;
use super::content::{State, is_tombstone};
use super::coordinator::counted;
use super::digest::Digest;
use super::message::Step;
use super::operation::{Operation, Read, Task};
use super::prefetch::Needs;

/// Maximum number of keys that wait to be compared. Anti-entropy repairs the others.
const UNCOMPARED_MAX: Knob = Knob { usual: 1 << 16, tiny: 1 };

impl Dynamo {
    pub(super) fn begin_read(&mut self, now: Time, client: Client, key: &[u8], effects: &mut Effects<Self>) {
        self.counts.reads += 1;
        if let Some(state) = self.read_alone(key) {
            self.answer(client, state, effects);
            self.compare_later(now, key);
        } else if self.is_quorum(key)
            && self.store.get(key).is_some_and(|entry| entry.state.values().len() > 1)
        {
            // The key is busy, so every home would differ and send all its siblings. They are asked if the disk stalls.
            self.read(now, Some(client), key, NodeSet::from_iter([self.seat.me]), effects);
            self.compare_later(now, key);
        } else {
            self.read(now, Some(client), key, self.first_asked(key), effects);
        }
    }

    fn is_quorum(&self, key: &[u8]) -> bool {
        self.quorums.read == 1 && self.homes_of(key).contains(self.seat.me)
    }

    /// The state held, if this replica can answer a read alone and at once.
    fn read_alone(&self, key: &[u8]) -> Option<State> {
        let (state, _, lsn) = self.is_quorum(key).then(|| self.held(key))?;
        (lsn <= self.durable).then_some(state)
    }

    /// The replicas that a read asks first: all homes with read repair, otherwise R of them.
    fn first_asked(&self, key: &[u8]) -> NodeSet {
        let homes = self.homes_of(key);
        if self.config.read_repair {
            return homes;
        }
        let me = homes.iter().filter(|home| *home == self.seat.me);
        let others = self.ring.homes_in_order(key).filter(|home| *home != self.seat.me);
        me.chain(others).take(self.quorums.read).collect()
    }

    /// Reads the state of a key from the replicas in `asked`, for a client or only for read repair.
    fn read(
        &mut self,
        now: Time,
        client: Option<Client>,
        key: &[u8],
        asked: NodeSet,
        effects: &mut Effects<Self>,
    ) {
        let key = self.scratch.copy(key);
        let (me, homes) = (self.seat.me, self.homes_of(&key));
        let (base, known, lsn) = self.held(&key);
        let read = Read::new(base, known, asked, now);
        let has_state = homes.contains(me) || self.store.get(&key).is_some();
        let round = self.begin(now, Operation { key: key.clone(), homes, client, task: Task::Read(read) });
        for peer in asked.without(me).iter() {
            self.ask(peer, round, &key);
        }
        if !has_state {
            return;
        }
        if lsn <= self.durable {
            self.on_same(now, me, round, effects);
        } else {
            self.own.push_back((lsn, round));
        }
    }

    /// Schedules read repair for a key that was read from this replica alone. One later comparison serves many reads and delays none.
    fn compare_later(&mut self, now: Time, key: &[u8]) {
        if !self.config.read_repair {
            return;
        }
        if self.uncompared.is_empty() {
            self.uncompared_at = now + self.config.read_repair_interval;
        }
        if self.uncompared.len() < UNCOMPARED_MAX.get()
            && self.uncompared_set.insert(ShortKey::from_slice(key))
        {
            self.uncompared.push(ShortKey::from_slice(key));
        }
    }

    /// Reads the scheduled keys from all their homes, to repair the stale ones.
    pub(super) fn compare_reads(&mut self, now: Time, effects: &mut Effects<Self>) {
        if now < self.uncompared_at {
            return;
        }
        self.uncompared_set.clear();
        for keys in std::mem::take(&mut self.uncompared).chunks(AHEAD) {
            self.prefetch(keys.iter().map(|key| (&key[..], Needs::State)));
            keys.iter().for_each(|key| self.read(now, None, key, self.homes_of(key), effects));
        }
    }

    /// Answers the client when a read quorum has reported. Ends the read when all replicas in `asked` have.
    pub(super) fn progress_read(&mut self, now: Time, round: u64, effects: &mut Effects<Self>) {
        let Some(operation) = self.operations.get_mut(round) else { return };
        let Task::Read(read) = &mut operation.task else { return };
        self.config.conflicts.resolve(read.joined());
        let answered = read.answered();
        let is_enough = counted(answered, operation.homes, self.config.sloppy) >= self.quorums.read;
        let is_all = read.asked.difference(answered).is_empty();
        let client = operation.client.take_if(|_| is_enough);
        let is_complete = is_all && operation.client.is_none();
        if let Some(client) = client {
            let joined = read.joined().clone();
            self.answer(client, joined, effects);
        }
        if is_complete {
            self.end_read(now, round, effects);
        }
    }

    /// When a write that is in progress here has sent the state with this digest. `None` if that state has a
    /// value of another coordinator, which a delta does not bring.
    fn own_write_under_way(&self, key: &[u8], digest: Digest) -> Option<Time> {
        let entry =
            self.store.get(key).filter(|it| it.digest == digest && self.operations.contains(it.round))?;
        entry.sent_at.filter(|_| entry.state.dotted().all(|(dot, _)| dot.node == self.seat.me))
    }

    /// Read repair (§5): sends the joined state to the homes that reported a different one.
    ///
    /// What an old read has found may have been deleted and forgotten since. And a home that holds nothing needs no
    /// tombstone: it may have removed it, and would keep it for another grace period.
    pub(super) fn end_read(&mut self, now: Time, round: u64, effects: &mut Effects<Self>) {
        let Some(Operation { key, homes, task: Task::Read(mut read), .. }) = self.operations.remove(round)
        else {
            return;
        };
        let is_old = now.since(read.began_at) > self.config.tombstone_grace / 4;
        if read.is_unanimous() || !self.config.read_repair || is_old {
            return;
        }
        let joined = Digest::of(&key, read.joined());
        let is_deleted = is_tombstone(read.joined());
        let mut behind = NodeSet::EMPTY;
        for (node, digest) in read.reports() {
            if homes.contains(node) && digest != joined && !(is_deleted && digest == Digest::default()) {
                behind.insert(node);
            }
        }
        if behind.contains(self.seat.me) {
            self.counts.repairs += 1;
            self.absorb(now, &key, read.joined().clone(), effects);
        }
        let written_at = self.own_write_under_way(&key, joined);
        for peer in behind.without(self.seat.me).iter() {
            // A question overtakes a write that is under way. Each read of the key would send that write again.
            if written_at
                .is_some_and(|at| matches!(effects.path(peer).fate(at), Fate::UnderWay | Fate::Arrived))
            {
                continue;
            }
            self.counts.repairs += 1;
            // Early: the state is durable on the replicas that reported it. The answer is not awaited: if the message is lost,
            // anti-entropy repairs the home.
            let (key, state) = (key.clone(), read.joined().clone());
            self.outbox.early(peer, Step::Store { round, key, state });
        }
    }
}
