//! Snapshots for replicas that are too far behind for retransmission (Castro and Liskov, OSDI '99 §4.3).
//!
//! At least f + 1 correct replicas have the snapshot at the last stable checkpoint. One peer sends it, piece by piece; the others send the
//! hashes of the same pieces. A piece is correct if f + 1 replicas report the same hash for it, because one of them is correct.
//!
//! A source is replaced only if it stops or lies. A Byzantine one can slow a transfer to one piece in three status intervals.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Event, Index, Lsn, NodeId, Protocol, Seat, Term, Time, mutant};
use qlab_keys::{Digest, Hasher};
use qlab_parts::images::Received;
use qlab_parts::snapshot::Chunk;
use qlab_parts::{Images, Snapshot};

use crate::budget::Budget;
use crate::quorum::Quorum;

/// Maximum number of pieces in one answer.
const ANSWER_PIECES: Knob = Knob { usual: 8, tiny: 2 };
/// Status intervals without progress after which a replica requests a snapshot, tries another peer, or tries another snapshot.
const IDLE_INTERVALS_MAX: u32 = 2;
/// Status intervals for which a snapshot is kept for a replica that requests no more of it.
const SNAPSHOT_KEPT_INTERVALS: u32 = 20;

/// The proof of a stable checkpoint, and the messages and records with which its protocol transfers the snapshot.
pub trait Stable: Clone {
    /// The protocol.
    type Of: Protocol;

    /// The last entry in the snapshot.
    fn index(&self) -> Index;
    /// Asks for the pieces from `have_bytes` on, or only for their hashes.
    fn fetch_message(index: Index, have_bytes: u64, hashes: bool) -> <Self::Of as Protocol>::Message;
    /// Carries one piece.
    fn piece_message(chunk: Chunk) -> <Self::Of as Protocol>::Message;
    /// Carries the hashes of the pieces from `offset` on.
    fn hashes_message(index: Index, offset: u64, digests: Vec<Digest>) -> <Self::Of as Protocol>::Message;
    /// Stores a piece that was received.
    fn piece_record(chunk: Chunk) -> <Self::Of as Protocol>::Record;
}

/// A complete snapshot. All its pieces but the last are in the journal, from record `first` on.
#[derive(Debug)]
pub struct Arrived<S> {
    /// The reassembled state.
    pub snapshot: Snapshot,
    /// The checkpoint that it belongs to.
    pub stable: S,
    /// The piece that the caller must still write.
    pub last_chunk: Chunk,
    /// The record of the first piece.
    pub first: Lsn,
}

/// The snapshot that this replica receives, and those that it sends.
#[derive(Debug)]
pub struct StateTransfer<S> {
    seat: Seat,
    chunk_bytes: usize,
    incoming: Option<Incoming<S>>,
    /// Bytes of it at the last status interval, and the number of consecutive intervals without new bytes.
    had_bytes: u64,
    idle_intervals: u32,
    /// Snapshots that are being sent, and when their receivers last asked. Each is sent to the end even if a newer checkpoint
    /// becomes stable. Otherwise no transfer would finish where checkpoints follow each other faster than a snapshot is sent.
    outgoing: BTreeMap<NodeId, (Snapshot, Time)>,
    /// Bytes that were copied or hashed for each peer.
    budget: Budget,
}

/// A snapshot that this replica receives.
#[derive(Debug)]
struct Incoming<S> {
    /// Proof of the checkpoint at which the snapshot was made.
    stable: S,
    /// The peer that sends the pieces.
    source: NodeId,
    /// Number of earlier sources that were given up since the last piece was taken in.
    sources_tried: usize,
    /// Offset of the first piece that was requested last.
    asked_from: u64,
    /// Bytes of the pieces taken in so far.
    have_bytes: u64,
    /// Pieces that are not taken in yet, by offset.
    pieces: BTreeMap<u64, Piece>,
}

#[derive(Debug, Default)]
struct Piece {
    /// The piece itself, if the source has sent it.
    sent: Option<Chunk>,
    reported: BTreeMap<NodeId, Digest>,
}

/// The hash that replicas report for a piece of a snapshot.
fn piece_digest(chunk: &Chunk) -> Digest {
    Hasher::new("state").field(chunk).finish()
}

impl<S: Stable> Incoming<S> {
    fn new(stable: &S, source: NodeId) -> Self {
        let (stable, pieces) = (stable.clone(), BTreeMap::new());
        Self { stable, source, sources_tried: 0, asked_from: 0, have_bytes: 0, pieces }
    }

    /// The piece that begins at `offset`, if it was requested.
    fn piece(&mut self, offset: u64, chunk_bytes: usize) -> Option<&mut Piece> {
        let (ahead, chunk_bytes) = (offset.checked_sub(self.asked_from)?, chunk_bytes as u64);
        let is_asked = ahead % chunk_bytes == 0 && ahead / chunk_bytes < ANSWER_PIECES.get() as u64;
        (is_asked && offset >= self.have_bytes).then(|| self.pieces.entry(offset).or_default())
    }

    /// The next piece, and the hash that at least `weak` replicas report for it.
    fn confirmed(&self, weak: usize) -> Option<(&Piece, Digest)> {
        let piece = self.pieces.get(&self.have_bytes)?;
        let count = |digest: &Digest| piece.reported.values().filter(|reported| *reported == digest).count();
        piece.reported.values().find(|digest| count(digest) >= weak).map(|digest| (piece, *digest))
    }

    /// Continues the same snapshot with another source.
    fn change_source(&mut self, source: NodeId) {
        self.source = source;
        self.sources_tried += 1;
        self.pieces.clear();
    }
}

/// The sender.
impl<S: Stable> StateTransfer<S> {
    /// No transfer is in progress. Pieces have `chunk_bytes`, which must be equal on all replicas.
    pub const fn new(seat: Seat, chunk_bytes: usize) -> Self {
        Self {
            seat,
            chunk_bytes,
            incoming: None,
            had_bytes: 0,
            idle_intervals: 0,
            outgoing: BTreeMap::new(),
            budget: Budget::for_answers(chunk_bytes),
        }
    }

    /// The snapshots that are being sent.
    pub fn sent_snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        self.outgoing.values().map(|(snapshot, _)| snapshot)
    }

    /// Called in each status interval. Renews the budgets.
    /// Drops snapshots whose receivers have stopped asking. Otherwise the old state would stay in memory while they are down.
    pub fn forget_old(&mut self, now: Time, status_interval: Duration) {
        self.budget.renew(status_interval);
        self.outgoing.retain(|_, (_, asked_at)| *asked_at + status_interval * SNAPSHOT_KEPT_INTERVALS >= now);
    }

    /// The receiver of a snapshot fetches the entries after it, so it counts as still asking.
    pub fn keep_for(&mut self, peer: NodeId, now: Time) {
        self.outgoing.entry(peer).and_modify(|(_, asked_at)| *asked_at = now);
    }

    /// Answers a request for pieces or their hashes, within the budget of the peer.
    /// Returns false if the snapshot is neither among `held` nor being sent to that peer. The budget then pays for one small message.
    pub fn serve(
        &mut self,
        now: Time,
        to: NodeId,
        (index, have_bytes, hashes): (Index, u64, bool),
        held: &BTreeMap<Index, Snapshot>,
        effects: &mut Effects<S::Of>,
    ) -> bool {
        if !self.budget.has_room(to) {
            return true;
        }
        let outgoing = self.outgoing.get(&to).map(|(outgoing, _)| outgoing).filter(|it| it.index == index);
        let Some(snapshot) = outgoing.or_else(|| held.get(&index)).cloned() else {
            self.budget.charge_bytes(to, 0);
            return false;
        };
        let chunks = snapshot.chunks_from(have_bytes, self.chunk_bytes).take(ANSWER_PIECES.get());
        let chunks = chunks.inspect(|chunk| self.budget.charge_bytes(to, chunk.bytes.len()));
        // Early: the receiver accepts a piece only if f + 1 replicas report the same hash.
        if hashes {
            let digests = chunks.map(|chunk| piece_digest(&chunk)).collect();
            effects.send_early(to, S::hashes_message(index, have_bytes, digests));
        } else {
            chunks.for_each(|chunk| effects.send_early(to, S::piece_message(chunk)));
        }
        self.outgoing.insert(to, (snapshot, now));
        true
    }
}

/// The receiver.
impl<S: Stable> StateTransfer<S> {
    /// Called when this replica is behind `wanted`, and has executed nothing since the last status interval. Requests a snapshot if
    /// retransmission has not helped, or the next pieces of the one that is being received.
    pub fn pursue(&mut self, wanted: &S, effects: &mut Effects<S::Of>) {
        let have_bytes = self.incoming.as_ref().map_or(0, |incoming| incoming.have_bytes);
        let has_grown = std::mem::replace(&mut self.had_bytes, have_bytes) < have_bytes;
        self.idle_intervals = if has_grown { 0 } else { self.idle_intervals + 1 };
        if self.idle_intervals > IDLE_INTERVALS_MAX {
            self.change_source_or_snapshot(wanted);
        }
        self.fetch(effects);
    }

    /// A newer checkpoint is stable: if no piece has arrived yet, requests its snapshot instead. Peers may have dropped the older one.
    pub fn prefer(&mut self, wanted: &S, effects: &mut Effects<S::Of>) {
        let Some(incoming) = &mut self.incoming else { return };
        if incoming.have_bytes == 0 && incoming.stable.index() < wanted.index() {
            *incoming = Incoming::new(wanted, incoming.source);
            self.fetch(effects);
        }
    }

    /// Ends the transfer: the snapshot is complete, or is useless because entries were executed.
    pub fn end(&mut self) {
        (self.incoming, self.had_bytes, self.idle_intervals) = (None, 0, 0);
    }

    /// Tries the same snapshot with another source. Requests the newest one instead if no piece has arrived, or if no peer sends the rest.
    fn change_source_or_snapshot(&mut self, wanted: &S) {
        let peers = self.seat.peers();
        let before = self.incoming.as_ref().map_or(self.seat.me, |incoming| incoming.source);
        let next = peers.iter().find(|peer| *peer > before).or(peers.iter().next());
        let Some(source) = next else { return };
        match &mut self.incoming {
            Some(incoming) if incoming.have_bytes > 0 && incoming.sources_tried < peers.len() => {
                incoming.change_source(source);
            }
            incoming => *incoming = Some(Incoming::new(wanted, source)),
        }
        self.idle_intervals = 0;
    }

    fn fetch(&mut self, effects: &mut Effects<S::Of>) {
        let Some(incoming) = &mut self.incoming else { return };
        let Incoming { source, have_bytes, .. } = *incoming;
        incoming.asked_from = have_bytes;
        for peer in self.seat.peers().iter() {
            // Early: the message only asks for data.
            effects.send_early(peer, S::fetch_message(incoming.stable.index(), have_bytes, peer != source));
        }
    }

    /// Takes a piece from the source of the current transfer, and ignores any other.
    pub fn add_piece(&mut self, from: NodeId, chunk: Chunk) {
        let Some(incoming) = &mut self.incoming else { return };
        if incoming.source != from || (incoming.stable.index(), Term::ZERO) != (chunk.index, chunk.term) {
            return;
        }
        let Some(piece) = incoming.piece(chunk.offset, self.chunk_bytes) else { return };
        piece.reported.insert(from, piece_digest(&chunk));
        piece.sent = Some(chunk);
    }

    /// Takes the digests that a peer other than the source reports for the pieces from `offset` on.
    pub fn add_hashes(&mut self, from: NodeId, index: Index, offset: u64, digests: &[Digest]) {
        let is_asked =
            |incoming: &&mut Incoming<S>| incoming.stable.index() == index && incoming.source != from;
        let Some(incoming) = self.incoming.as_mut().filter(is_asked) else { return };
        for (digest, ahead) in digests.iter().zip((0..).step_by(self.chunk_bytes)) {
            if let Some(piece) = offset.checked_add(ahead).and_then(|at| incoming.piece(at, self.chunk_bytes))
            {
                piece.reported.insert(from, *digest);
            }
        }
    }

    /// Takes in every piece that is known to be correct. Requests more once all requested pieces are here.
    pub fn take_pieces(
        &mut self,
        executed: Index,
        images: &mut Images,
        effects: &mut Effects<S::Of>,
    ) -> Option<Arrived<S>> {
        let weak = Quorum::of(self.seat.members).weak();
        mutant!("pbft: one replica is enough to confirm a part of the state", weak = 1);
        loop {
            // A snapshot that does not go beyond the last executed entry is useless.
            let incoming = self.incoming.as_mut().filter(|it| it.stable.index() > executed)?;
            let (piece, right) = incoming.confirmed(weak)?;
            if *piece.reported.get(&incoming.source)? != right {
                effects.event(Event::Misbehaved(incoming.source));
                // Another source is asked at the next status interval.
                self.idle_intervals = IDLE_INTERVALS_MAX;
                return None;
            }
            let piece =
                incoming.pieces.remove(&incoming.have_bytes).expect("`confirmed` returned this piece");
            let chunk = piece.sent.expect("the source's hash is stored only with its piece");
            incoming.have_bytes = chunk.end();
            incoming.sources_tried = 0;
            let is_all = chunk.end() >= incoming.asked_from + (ANSWER_PIECES.get() * self.chunk_bytes) as u64;
            match images.receive(&chunk, effects.last().next()) {
                Received::Nothing => {}
                // No message waits for a piece, except for the last one.
                Received::Piece => _ = effects.persist_unawaited(S::piece_record(chunk)),
                Received::Last { snapshot, first } => {
                    let stable = incoming.stable.clone();
                    self.end();
                    return Some(Arrived { snapshot, stable, last_chunk: chunk, first });
                }
            }
            if is_all {
                self.fetch(effects);
            }
        }
    }
}
