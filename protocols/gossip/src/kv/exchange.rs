//! Rounds and exchanges: a replica sends its feed in batches, and takes in the feeds of its peers.

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, NodeId, Time, mutant};
use qlab_parts::prefetch::{AHEAD, Group};
use qlab_parts::rewriting::{Items, ItemsBuilder};

use super::feed::Position;
use super::message::{Cursor, Deltas, Digest};
use super::peer::{Peer, Size};
use super::{GossipStore, Message, Write};
use crate::Exchange;

/// Registers that are examined for one batch. After a restart most are skipped, and clients must not wait for the whole feed.
const EXAMINED_MAX: Knob = Knob { usual: 4096, tiny: 2 };

impl GossipStore {
    pub(super) fn begin_round(&mut self, now: Time, to: NodeId) {
        let exchange = self.config.node.exchange;
        let offer = (exchange != Exchange::Pull).then(|| self.cursor_at(self.registers.end()));
        let pulls = exchange != Exchange::Push && self.try_pull(now, to);
        let round = Message::Round { digest: self.digest_for(to), pulls, offer };
        self.outbox.push((to, round));
    }

    pub(super) fn on_round(
        &mut self,
        now: Time,
        from: NodeId,
        digest: &Digest,
        pulls: bool,
        offer: Option<Cursor>,
    ) {
        if self.note_digest(now, from, digest) < self.registers.end() && pulls {
            self.peer(from).open();
        }
        if offer.is_some_and(|end| self.peer(from).cursor < end) && self.try_pull(now, from) {
            self.pull(from);
        }
    }

    /// Asks a peer for an exchange.
    pub(super) fn pull(&mut self, peer: NodeId) {
        self.outbox.push((peer, Message::Round { digest: self.digest_for(peer), pulls: true, offer: None }));
    }

    pub(super) fn on_received(&mut self, now: Time, from: NodeId, digest: &Digest, gap: Option<u32>) {
        let position = self.note_digest(now, from, digest);
        let peer = self.peer(from);
        if gap == Some(peer.attempt) {
            peer.go_back(position);
        }
    }

    /// Notes what a peer has. Returns how far it has taken in this replica's feed.
    fn note_digest(&mut self, now: Time, from: NodeId, digest: &Digest) -> Position {
        let Cursor { life, position } = digest.cursor;
        let is_current = mutant!(life == self.life, "gossip: a cursor of an earlier life counts", true);
        let position = if is_current { position.min(self.registers.end()) } else { 0 };
        let peer = &mut self.peers[usize::from(from.0)];
        peer.knowledge.merge(&digest.knowledge);
        peer.note_received(now, position, &self.config);
        position
    }

    /// Sends one batch of each exchange that is due. The next burst sends the next, so that clients are answered in between.
    pub(super) fn continue_exchanges(&mut self, burst_bytes: usize) {
        for to in self.seat.peers().iter() {
            if self.peers[usize::from(to.0)].may_send(&self.config) {
                let deltas = self.next_batch(to, burst_bytes.min(self.config.batch_bytes));
                self.outbox.push((to, Message::Deltas(deltas)));
            }
        }
    }

    /// The next batch of an exchange. It is empty if the window is full.
    fn next_batch(&mut self, to: NodeId, bytes_max: usize) -> Deltas {
        let after = self.cursor_at(self.peers[usize::from(to.0)].sent);
        let peer = &mut self.peers[usize::from(to.0)];
        let examined_max = if peer.has_room(&self.config) { EXAMINED_MAX.get() } else { 0 };
        let mut until = self.registers.end();
        let expected_bytes =
            examined_max.min(until.saturating_sub(after.position) as usize) * self.registers.mean_bytes();
        // The last write of a full batch exceeds its size.
        let mut writes =
            ItemsBuilder::with_capacity(expected_bytes.min(bytes_max + self.registers.mean_bytes()));
        let lacks = |write: &Write| write.origin != to && !write.is_covered_by(&peer.knowledge);
        let mut own_bytes = 0;
        for (examined, register) in self.registers.after(after.position, lacks).enumerate() {
            if examined == examined_max || writes.bytes() >= bytes_max {
                until = register.position - 1;
                break;
            }
            if lacks(&register.write) {
                let bytes_before = writes.bytes();
                writes.push(&register.key, &register.write);
                if register.write.origin == self.seat.me {
                    own_bytes += writes.bytes() - bytes_before;
                }
                self.counts.exchanged += 1;
            }
        }
        let ends_feed = until == self.registers.end();
        let size = Size::new(writes.bytes(), own_bytes, self.seat.members.len());
        peer.note_sent(until, size, ends_feed, &self.config);
        mutant!("gossip: every batch carries the sender's knowledge", ends_feed = true);
        let knowledge = ends_feed.then(|| self.knowledge.clone());
        Deltas { after, until, attempt: peer.attempt, writes: writes.finish(), knowledge }
    }

    pub(super) fn on_deltas(
        &mut self,
        now: Time,
        from: NodeId,
        deltas: &Deltas,
        effects: &mut Effects<Self>,
    ) {
        // Writes count even after a gap: the order in which they arrive does not matter.
        self.take_in_all(&deltas.writes, effects);
        self.note_arrival(now, from, deltas.writes.bytes());
        let Deltas { after, until, attempt, .. } = *deltas;
        let peer = self.peer(from);
        let is_current = peer.note_batch(after.life, attempt);
        if !mutant!(is_current, "gossip: a batch of an earlier attempt counts", true) {
            return;
        }
        let has_gap = mutant!(after > peer.cursor, "gossip: a gap in an exchange is not noticed", false);
        if !has_gap {
            peer.cursor.position = peer.cursor.position.max(until);
            if let Some(knowledge) = &deltas.knowledge {
                self.learn(knowledge);
                self.pulls.note_end(from);
            }
        }
        if has_gap || !deltas.writes.is_empty() {
            let received =
                Message::Received { digest: self.digest_for(from), gap: has_gap.then_some(attempt) };
            self.outbox.push((from, received));
        }
    }

    fn take_in_all(&mut self, writes: &Items<Write>, effects: &mut Effects<Self>) {
        let (mut writes, mut group) = (writes.iter(), Group::<(Bytes, Write)>::new());
        loop {
            group.clear();
            group.extend(writes.by_ref().take(AHEAD));
            if group.is_empty() {
                return;
            }
            let unknown = group.iter().filter(|(_, write)| !write.is_covered_by(&self.knowledge));
            self.registers.prefetch(unknown.map(|(key, _)| &key[..]));
            group.iter().for_each(|(key, write)| self.take_in(key, write, effects));
        }
    }

    fn take_in(&mut self, key: &[u8], write: &Write, effects: &mut Effects<Self>) {
        let is_new = self.seat.members.contains(write.origin) && !write.is_covered_by(&self.knowledge);
        if is_new && self.registers.join(key, write) {
            mutant!(self.observe(write.written_at), "gossip: the clock ignores the timestamps of peers", ());
            self.journal.note_winner(key, write, &mut self.objects, &self.config, effects);
        } else {
            self.counts.redundant += 1;
        }
        if is_new {
            self.learn_next(write);
        }
    }

    fn digest_for(&self, peer: NodeId) -> Digest {
        Digest { knowledge: self.knowledge.clone(), cursor: self.peers[usize::from(peer.0)].cursor }
    }

    const fn cursor_at(&self, position: Position) -> Cursor {
        Cursor { life: self.life, position }
    }

    pub(super) fn peer(&mut self, node: NodeId) -> &mut Peer {
        &mut self.peers[usize::from(node.0)]
    }
}
