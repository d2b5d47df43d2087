//! Snapshots for replicas that are too far behind for retransmission (OSDI '99 §4.3).
//!
//! At least f + 1 correct replicas have the snapshot at the last stable checkpoint. One peer sends it, piece by piece; the others send the
//! hashes of the same pieces. A piece is correct if f + 1 replicas report the same hash for it, because one of them is correct.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_kernel::{Effects, Event, Index, NodeId, Term, Time, mutant};
use qlab_keys::{Digest, Hasher};
use qlab_parts::Snapshot;
use qlab_parts::images::Received;
use qlab_parts::snapshot::Chunk;

use crate::Pbft;
use crate::message::{Message, StableCheckpoint};
use crate::record::Record;

/// Maximum number of pieces in one answer.
const ANSWER_PIECES: usize = 8;
/// Status intervals without progress after which a replica requests a snapshot, tries another peer, or tries another snapshot.
const IDLE_INTERVALS_MAX: u32 = 2;
/// Status intervals for which a snapshot is kept for a replica that requests no more of it.
const SNAPSHOT_KEPT_INTERVALS: u32 = 20;

/// The snapshot that this replica receives, and those that it sends.
#[derive(Debug, Default)]
pub(crate) struct StateTransfer {
    incoming: Option<Incoming>,
    /// Bytes of it at the last status interval, and the number of consecutive intervals without new bytes.
    had_bytes: u64,
    idle_intervals: u32,
    /// Snapshots that are being sent, and when their receivers last asked. Each is sent to the end even if a newer checkpoint
    /// becomes stable. Otherwise no transfer would finish where checkpoints follow each other faster than a snapshot is sent.
    outgoing: BTreeMap<NodeId, (Snapshot, Time)>,
}

/// A snapshot that this replica receives.
#[derive(Debug)]
struct Incoming {
    /// Proof of the checkpoint at which the snapshot was made.
    stable: StableCheckpoint,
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

impl StateTransfer {
    /// The snapshots that are being sent.
    pub(crate) fn sent_snapshots(&self) -> impl Iterator<Item = &Snapshot> {
        self.outgoing.values().map(|(snapshot, _)| snapshot)
    }

    /// Drops snapshots whose receivers have stopped asking. Otherwise the old state would stay in memory while they are down.
    pub(crate) fn forget_old(&mut self, now: Time, status_interval: Duration) {
        self.outgoing.retain(|_, (_, asked_at)| *asked_at + status_interval * SNAPSHOT_KEPT_INTERVALS >= now);
    }
}

impl Incoming {
    fn new(stable: &StableCheckpoint, source: NodeId) -> Self {
        let (stable, pieces) = (stable.clone(), BTreeMap::new());
        Self { stable, source, sources_tried: 0, asked_from: 0, have_bytes: 0, pieces }
    }

    /// The piece that begins at `offset`, if it was requested.
    fn piece(&mut self, offset: u64, chunk_bytes: usize) -> Option<&mut Piece> {
        let (ahead, chunk_bytes) = (offset.checked_sub(self.asked_from)?, chunk_bytes as u64);
        let is_asked = ahead % chunk_bytes == 0 && ahead / chunk_bytes < ANSWER_PIECES as u64;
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

impl Pbft {
    /// Called when nothing was executed since the last status interval. Requests a snapshot if retransmission has not helped, or
    /// the next pieces of the one that is being received.
    pub(crate) fn continue_state_transfer(&mut self, effects: &mut Effects<Self>) {
        if !self.is_behind() {
            return;
        }
        let transfer = &mut self.state_transfer;
        let have_bytes = transfer.incoming.as_ref().map_or(0, |incoming| incoming.have_bytes);
        let has_grown = std::mem::replace(&mut transfer.had_bytes, have_bytes) < have_bytes;
        transfer.idle_intervals = if has_grown { 0 } else { transfer.idle_intervals + 1 };
        if transfer.idle_intervals > IDLE_INTERVALS_MAX {
            self.change_source_or_snapshot();
        }
        self.fetch_state(effects);
    }

    /// A newer checkpoint is stable: if no piece has arrived yet, requests its snapshot instead. Peers may have dropped the older one.
    pub(crate) fn request_newest_snapshot(&mut self, effects: &mut Effects<Self>) {
        let (Some(wanted), Some(incoming)) = (&self.checkpoints.wanted, &mut self.state_transfer.incoming)
        else {
            return;
        };
        if incoming.have_bytes == 0 && incoming.stable.seq < wanted.seq {
            *incoming = Incoming::new(wanted, incoming.source);
            self.fetch_state(effects);
        }
    }

    /// Ends the transfer: the snapshot is complete, or is useless because entries were executed.
    pub(crate) fn end_state_transfer(&mut self) {
        let transfer = &mut self.state_transfer;
        (transfer.incoming, transfer.had_bytes, transfer.idle_intervals) = (None, 0, 0);
    }

    /// Tries the same snapshot with another source. Requests the newest one instead if no piece has arrived, or if no peer sends the rest.
    fn change_source_or_snapshot(&mut self) {
        let Some(wanted) = &self.checkpoints.wanted else { return };
        let peers = self.seat.peers();
        let transfer = &mut self.state_transfer;
        let before = transfer.incoming.as_ref().map_or(self.seat.me, |incoming| incoming.source);
        let next = peers.iter().find(|peer| *peer > before).or(peers.iter().next());
        let Some(source) = next else { return };
        match &mut transfer.incoming {
            Some(incoming) if incoming.have_bytes > 0 && incoming.sources_tried < peers.len() => {
                incoming.change_source(source);
            }
            incoming => *incoming = Some(Incoming::new(wanted, source)),
        }
        transfer.idle_intervals = 0;
    }

    fn fetch_state(&mut self, effects: &mut Effects<Self>) {
        let Some(incoming) = &mut self.state_transfer.incoming else { return };
        let Incoming { source, have_bytes, .. } = *incoming;
        let seq = incoming.stable.seq;
        incoming.asked_from = have_bytes;
        for peer in self.seat.peers().iter() {
            // Early: the message only asks for data.
            effects.send_early(peer, Message::FetchState { seq, have_bytes, hashes: peer != source });
        }
    }

    pub(crate) fn on_fetch_state(
        &mut self,
        now: Time,
        from: NodeId,
        seq: Index,
        have_bytes: u64,
        hashes: bool,
        effects: &mut Effects<Self>,
    ) {
        let outgoing = self.state_transfer.outgoing.get(&from).filter(|(outgoing, _)| outgoing.index == seq);
        let Some(snapshot) =
            outgoing.map(|(outgoing, _)| outgoing).or_else(|| self.checkpoints.images.get(&seq))
        else {
            if seq < self.stable.seq {
                // Early: the signatures in it are sufficient proof.
                effects.send_early(from, Message::Stable(self.stable.clone()));
            }
            return;
        };
        let snapshot = snapshot.clone();
        let chunks = snapshot.chunks_from(have_bytes, self.config.snapshot_chunk_bytes).take(ANSWER_PIECES);
        // Early: the receiver accepts a piece only if f + 1 replicas report the same hash.
        if hashes {
            let digests = chunks.map(|chunk| piece_digest(&chunk)).collect();
            effects.send_early(from, Message::StateHashes { seq, offset: have_bytes, digests });
        } else {
            chunks.for_each(|chunk| effects.send_early(from, Message::State { chunk }));
        }
        self.state_transfer.outgoing.insert(from, (snapshot, now));
    }

    pub(crate) fn on_state(&mut self, from: NodeId, chunk: Chunk, effects: &mut Effects<Self>) {
        let Some(incoming) = &mut self.state_transfer.incoming else { return };
        if incoming.source != from || (incoming.stable.seq, Term::ZERO) != (chunk.index, chunk.term) {
            return;
        }
        let Some(piece) = incoming.piece(chunk.offset, self.config.snapshot_chunk_bytes) else { return };
        piece.reported.insert(from, piece_digest(&chunk));
        piece.sent = Some(chunk);
        self.take_pieces(effects);
    }

    pub(crate) fn on_state_hashes(
        &mut self,
        from: NodeId,
        seq: Index,
        offset: u64,
        digests: &[Digest],
        effects: &mut Effects<Self>,
    ) {
        let chunk_bytes = self.config.snapshot_chunk_bytes;
        let Some(incoming) =
            self.state_transfer.incoming.as_mut().filter(|incoming| incoming.stable.seq == seq)
        else {
            return;
        };
        for (digest, ahead) in digests.iter().zip((0..).step_by(chunk_bytes)) {
            if incoming.source != from
                && let Some(piece) =
                    offset.checked_add(ahead).and_then(|offset| incoming.piece(offset, chunk_bytes))
            {
                piece.reported.insert(from, *digest);
            }
        }
        self.take_pieces(effects);
    }

    /// Takes in every piece that is known to be correct. Requests more once all requested pieces are here.
    fn take_pieces(&mut self, effects: &mut Effects<Self>) {
        let (weak, executed) = (self.quorum.weak(), self.executed);
        mutant!("pbft: one replica is enough to confirm a part of the state", weak = 1);
        // A snapshot that does not go beyond the last executed entry is useless.
        while let Some(incoming) = self.state_transfer.incoming.as_mut().filter(|it| it.stable.seq > executed)
        {
            let Some((piece, right)) = incoming.confirmed(weak) else { break };
            let source = incoming.source;
            let is_right = piece.reported.get(&source).map(|reported| *reported == right);
            match is_right {
                None => break,
                Some(false) => {
                    effects.event(Event::Misbehaved(source));
                    // Another source is asked at the next status interval.
                    self.state_transfer.idle_intervals = IDLE_INTERVALS_MAX;
                    break;
                }
                Some(true) => {}
            }
            let piece =
                incoming.pieces.remove(&incoming.have_bytes).expect("`confirmed` returned this piece");
            let chunk = piece.sent.expect("the source's hash is stored only with its piece");
            incoming.have_bytes = chunk.end();
            incoming.sources_tried = 0;
            let is_all = chunk.end()
                >= incoming.asked_from + (ANSWER_PIECES * self.config.snapshot_chunk_bytes) as u64;
            match self.images.receive(&chunk, effects.last().next()) {
                Received::Nothing => {}
                // No message waits for a piece, except for the last one.
                Received::Piece => _ = effects.persist_unawaited(Record::Image { chunk }),
                Received::Last { snapshot, first } => {
                    let stable = incoming.stable.clone();
                    self.end_state_transfer();
                    self.install(snapshot, stable, chunk, first, effects);
                }
            }
            if is_all {
                self.fetch_state(effects);
            }
        }
    }
}
