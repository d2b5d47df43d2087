//! Snapshots on their way to the journal: when to take the next one, how fast to write it, and which records to release then.
//!
//! A replica writes at most one byte of a snapshot for each byte of its log, whatever the size of its state. It takes a snapshot
//! when the log has grown by four times the length of the last one, and writes it piece by piece as the log grows further. A
//! restart must read that log, so for a large state the factor falls to one. Only one snapshot
//! is written at a time. A peer's snapshot that arrives replaces a local one that is not complete.
//!
//! A snapshot shares the memory of the state. PBFT and Jolteon also keep their last stable checkpoint in memory.

use std::collections::VecDeque;

use crate::Snapshot;
use crate::pace::Pace;
use crate::snapshot::{Assembly, Chunk};
use qlab_kernel::knob::Knob;
use qlab_kernel::{Commit, Effects, Event, Image, Index, Lsn, Protocol, Seat};

/// The log between two snapshots, in lengths of the last one. With one, snapshots double the journal's bytes.
const LOG_PER_IMAGE: Knob = Knob { usual: 4, tiny: 1 };
/// That holds up to so many times the configured minimum of the log.
const LOG_PER_MINIMUM: u64 = 8;
/// Groups of sections that are freed at a time for each waiting image. The longer the queue, the faster it empties.
const FREED_GROUPS: Knob = Knob { usual: 32, tiny: 1 };
/// Pieces of an image that are freed for each piece written. More than one, to catch up after the image was shared.
const FREED_PIECES: Knob = Knob { usual: 4, tiny: 1 };

/// The bytes of log after which a snapshot of this length is due again.
#[must_use]
pub fn log_between_images(image_bytes: u64, log_bytes_min: u64) -> u64 {
    let log_bytes_max = log_bytes_min.saturating_mul(LOG_PER_MINIMUM);
    (LOG_PER_IMAGE.get() as u64 * image_bytes).clamp(log_bytes_min, log_bytes_max).max(image_bytes)
}

/// A replica's snapshots. The protocol defines which records contain them, and what else must be written with them.
#[derive(Debug, Default)]
pub struct Images {
    /// The last entry in the newest snapshot that is complete in the journal, and the bytes of its image.
    index: Index,
    bytes: u64,
    /// Bytes applied since the last snapshot was begun.
    log_bytes: u64,
    request: Option<CaptureRequest>,
    phase: Phase,
    /// The newest snapshot is complete. Once it is durable, the records before it are released.
    unreleased: Option<Unreleased>,
    /// Images that are no longer written. Once an image is not shared any more, it is freed in steps, to avoid a long pause.
    to_free: VecDeque<Image>,
}

/// The state machine has been asked for a snapshot.
#[derive(Debug)]
struct CaptureRequest {
    /// Set if the snapshot is to be written: the first record that is needed beside it, and the rate limit.
    writing: Option<(Lsn, Pace)>,
}

/// Once `last` is durable, no record before `needed_from` is needed.
#[derive(Debug)]
struct Unreleased {
    needed_from: Lsn,
    last: Lsn,
}

#[derive(Debug, Default)]
enum Phase {
    #[default]
    Idle,
    /// A local snapshot is being written, as fast as `pace` allows.
    Writing { snapshot: Snapshot, needed_from: Lsn, written_bytes: u64, freed_bytes: u64, pace: Pace },
    /// A peer's snapshot is being received. The record `first` contains its first piece.
    Receiving { assembly: Assembly, first: Lsn },
}

/// Result of receiving a piece of a peer's snapshot.
#[derive(Debug, PartialEq, Eq)]
pub enum Received {
    /// The piece is ignored: it was received before, or a piece before it is missing.
    Nothing,
    /// The piece must be written to the journal.
    Piece,
    /// The piece must be written to the journal and completes a snapshot, whose first piece is in the record `first`.
    /// [`Images::installed`] must be called next.
    Last {
        /// The complete snapshot.
        snapshot: Snapshot,
        /// The record that contains its first piece.
        first: Lsn,
    },
}

impl Images {
    /// The state after a recovery, with the newest snapshot in the journal. The next snapshot is due as if `log_bytes` had been
    /// applied since.
    #[must_use]
    pub fn recovered(newest: Option<&Snapshot>, log_bytes: u64) -> Self {
        let (index, bytes) =
            newest.map_or_else(Default::default, |newest| (newest.index, newest.image.len()));
        Self { index, bytes, log_bytes, ..Self::default() }
    }

    /// The state after a recovery, which also restores the state machine from the newest snapshot in the journal. Replicas take
    /// their next snapshots at different times, so that a majority is free while one replica takes its own.
    pub fn recover<P: Protocol>(
        seat: Seat,
        newest: Option<Snapshot>,
        log_bytes_min: u64,
        effects: &mut Effects<P>,
    ) -> Self {
        let head_start_bytes = log_bytes_min / seat.members.len() as u64 * u64::from(seat.me.0);
        let images = Self::recovered(newest.as_ref(), head_start_bytes);
        if let Some(Snapshot { index, image, .. }) = newest {
            effects.commit(Commit::Restore { index, image });
        }
        images
    }

    /// The last entry in the newest snapshot that is complete in the journal; zero without one.
    #[must_use]
    pub const fn index(&self) -> Index {
        self.index
    }

    /// Notes that `bytes` more were applied.
    pub fn log_grew(&mut self, bytes: usize) {
        self.log_bytes += bytes as u64;
        if let Phase::Writing { pace, .. } = &mut self.phase {
            pace.log_grew(bytes as u64);
        }
        let groups = FREED_GROUPS.get() * self.to_free.len();
        if let Some(mut image) = self.to_free.pop_front()
            && !image.discard(groups)
        {
            self.to_free.push_back(image);
        }
    }

    /// Frees an image in steps, once nothing else holds it.
    pub fn free_later(&mut self, image: Image) {
        // Two clones in the queue would wait for each other for ever.
        if !self.to_free.iter().any(|queued| queued.is_shared_with(&image)) {
            self.to_free.push_back(image);
        }
    }

    /// Whether to ask the state machine for a snapshot after `applied`: a peer needs one, or the log has grown by at least
    /// `log_bytes_min`, and as much as the length of the last snapshot calls for. `needed_from` is the first record with content after
    /// `applied`.
    pub fn ask(
        &mut self,
        applied: Index,
        log_bytes_min: u64,
        peer_needs_one: bool,
        needed_from: impl FnOnce() -> Lsn,
    ) -> bool {
        if matches!(&self.phase, Phase::Receiving { assembly, .. } if assembly.index() <= applied) {
            // The snapshot being received is obsolete, whether the rest of it arrives or not.
            self.phase = Phase::Idle;
        }
        let due_bytes = log_between_images(self.bytes, log_bytes_min);
        let is_idle = matches!(self.phase, Phase::Idle) && self.unreleased.is_none();
        let is_due = is_idle && self.log_bytes >= due_bytes;
        let asks = self.request.is_none() && (is_due || peer_needs_one);
        if asks {
            let writing = is_due.then(|| (needed_from(), Pace::new(self.log_bytes - due_bytes)));
            self.request = Some(CaptureRequest { writing });
        }
        asks
    }

    /// Takes the requested snapshot. If it is due, it is written from now on, unless a peer's snapshot is being received.
    pub fn captured(&mut self, snapshot: &Snapshot) {
        let request = self.request.take().expect("a snapshot is captured only after a request");
        let snapshot = snapshot.clone();
        if let (Some((needed_from, pace)), Phase::Idle) = (request.writing, &self.phase) {
            self.log_bytes = 0;
            self.phase = Phase::Writing { snapshot, needed_from, written_bytes: 0, freed_bytes: 0, pace };
        } else {
            self.free_later(snapshot.image);
        }
    }

    /// The next piece of the local snapshot, if the rate limit allows one. After the last piece, call
    /// [`wrote_last`](Self::wrote_last).
    pub fn next_piece(&mut self, chunk_bytes: usize) -> Option<Chunk> {
        let Phase::Writing { snapshot, written_bytes, freed_bytes, pace, .. } = &mut self.phase else {
            return None;
        };
        if !pace.allows(*written_bytes) {
            return None;
        }
        let chunk = snapshot.chunk(*written_bytes, chunk_bytes);
        *written_bytes = chunk.end().max(1);
        let until = chunk.end().min(*freed_bytes + FREED_PIECES.get() as u64 * chunk_bytes as u64);
        if snapshot.image.release(*freed_bytes..until) {
            *freed_bytes = until;
        }
        Some(chunk)
    }

    /// Writes the pieces of the local snapshot that are due. Returns whether this completes it: then the caller writes what must
    /// follow the snapshot, and calls [`wrote_last`](Self::wrote_last).
    pub fn write<P: Protocol>(
        &mut self,
        chunk_bytes: usize,
        record: impl Fn(Chunk) -> P::Record,
        effects: &mut Effects<P>,
    ) -> bool {
        while let Some(chunk) = self.next_piece(chunk_bytes) {
            let is_last = chunk.is_last();
            // No message waits for a piece: it becomes durable with the records that follow.
            effects.persist_unawaited(record(chunk));
            if is_last {
                return true;
            }
        }
        false
    }

    /// All pieces of the local snapshot are in records, and so is everything that must follow them, up to `last`.
    pub fn wrote_last(&mut self, last: Lsn) {
        let Phase::Writing { snapshot, needed_from, .. } = std::mem::take(&mut self.phase) else {
            panic!("no snapshot is being written");
        };
        self.complete(&snapshot, needed_from, last);
        self.free_later(snapshot.image);
    }

    /// Receives a piece of a peer's snapshot. If the piece is to be written, its record will be `next`.
    pub fn receive(&mut self, chunk: &Chunk, next: Lsn) -> Received {
        if chunk.offset == 0 && !matches!(self.phase, Phase::Receiving { .. }) {
            let receiving = Phase::Receiving { assembly: Assembly::default(), first: next };
            if let Phase::Writing { snapshot, .. } = std::mem::replace(&mut self.phase, receiving) {
                self.free_later(snapshot.image);
            }
        }
        let Phase::Receiving { assembly, first } = &mut self.phase else { return Received::Nothing };
        if assembly.has(chunk) || !assembly.takes(chunk) {
            return Received::Nothing;
        }
        if chunk.offset == 0 {
            *first = next;
        }
        match assembly.add(chunk) {
            Some(snapshot) => Received::Last { snapshot, first: *first },
            None => Received::Piece,
        }
    }

    /// Bytes received so far of the peer's snapshot that `chunk` belongs to.
    #[must_use]
    pub fn have_bytes(&self, chunk: &Chunk) -> u64 {
        match &self.phase {
            Phase::Receiving { assembly, .. } => assembly.have_bytes(chunk.index, chunk.term),
            _ => 0,
        }
    }

    /// A peer's snapshot was installed. All its pieces are in records, and so is everything that must follow them, up to `last`.
    /// Beside the snapshot, no record before `needed_from` is needed.
    pub fn installed(&mut self, snapshot: &Snapshot, needed_from: Lsn, last: Lsn) {
        self.log_bytes = 0;
        self.complete(snapshot, needed_from, last);
        self.free_later(snapshot.image.clone());
    }

    /// Releases the journal records that the newest snapshot replaces, if it has just become durable.
    pub fn release<P: Protocol>(&mut self, durable: Lsn, effects: &mut Effects<P>) {
        if let Some(needed_from) = self.needed_from(durable) {
            effects.release_below(needed_from);
            effects.event(Event::Compacted(self.index));
        }
    }

    fn needed_from(&mut self, durable: Lsn) -> Option<Lsn> {
        self.unreleased
            .take_if(|unreleased| unreleased.last <= durable)
            .map(|unreleased| unreleased.needed_from)
    }

    fn complete(&mut self, snapshot: &Snapshot, needed_from: Lsn, last: Lsn) {
        (self.index, self.bytes) = (snapshot.index, snapshot.image.len());
        self.phase = Phase::Idle;
        self.unreleased = Some(Unreleased { needed_from, last });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use qlab_kernel::Term;

    /// A snapshot whose image has 9 bytes.
    fn image(index: u64) -> Snapshot {
        Snapshot { index: Index(index), term: Term::ZERO, image: Bytes::from_static(b"state").into() }
    }

    #[test]
    fn an_image_that_is_handed_over_twice_is_freed() {
        let (mut images, image) = (Images::default(), Image::from(bytes::Bytes::from_static(b"state")));
        images.free_later(image.clone());
        images.free_later(image);
        images.log_grew(1);
        assert!(images.to_free.is_empty());
    }

    #[test]
    fn snapshot_is_written_as_the_log_grows_and_the_next_is_due_after_equal_growth() {
        let mut images = Images::default();
        images.log_grew(8);
        assert!(!images.ask(Index(3), 9, false, || Lsn(5)) && images.ask(Index(3), 8, false, || Lsn(5)));
        assert!(!images.ask(Index(3), 8, false, || Lsn(5)), "a snapshot was already requested");
        images.captured(&image(3));
        let piece = |images: &mut Images| images.next_piece(4).map(|chunk| chunk.end());
        assert_eq!((piece(&mut images), piece(&mut images)), (Some(4), None));
        images.log_grew(4);
        assert_eq!((piece(&mut images), piece(&mut images)), (Some(8), None));
        images.log_grew(4);
        assert_eq!(piece(&mut images), Some(9));
        images.wrote_last(Lsn(7));
        assert_eq!((images.index(), images.needed_from(Lsn(6))), (Index(3), None));
        images.log_grew(1);
        assert!(!images.ask(Index(9), 1, false, || Lsn(9)), "the last snapshot is not durable yet");
        assert_eq!((images.needed_from(Lsn(7)), images.needed_from(Lsn(8))), (Some(Lsn(5)), None));
        assert!(
            images.ask(Index(9), 1, false, || Lsn(9)),
            "the log grew by 9 bytes, the length of the last snapshot"
        );
    }

    #[test]
    fn replica_that_restarts_often_still_completes_a_snapshot() {
        let mut images = Images::recovered(None, 100);
        images.log_grew(1);
        assert!(images.ask(Index(3), 10, false, || Lsn(5)));
        images.captured(&image(3));
        images.log_grew(1);
        assert!(
            (0..3).all(|_| images.next_piece(4).is_some()),
            "the log had grown beyond the size at which a snapshot is due"
        );
    }

    #[test]
    fn snapshot_that_only_a_peer_needs_is_not_written_to_the_journal() {
        let mut images = Images::default();
        assert!(images.ask(Index(3), 10, true, || Lsn(5)));
        images.captured(&image(3));
        assert_eq!(images.next_piece(4), None);
    }

    #[test]
    fn repeated_piece_does_not_restart_the_transfer() {
        let mut images = Images::default();
        let (first, second) = (image(4).chunk(0, 5), image(4).chunk(5, 5));
        assert_eq!(images.receive(&second, Lsn(1)), Received::Nothing);
        assert_eq!(images.receive(&first, Lsn(2)), Received::Piece);
        assert_eq!((images.receive(&first, Lsn(3)), images.have_bytes(&first)), (Received::Nothing, 5));
        assert_eq!(images.receive(&second, Lsn(3)), Received::Last { snapshot: image(4), first: Lsn(2) });
        images.installed(&image(4), Lsn(2), Lsn(4));
        assert_eq!((images.index(), images.needed_from(Lsn(4))), (Index(4), Some(Lsn(2))));
    }

    #[test]
    fn interrupted_transfer_does_not_prevent_a_local_snapshot() {
        let mut images = Images::default();
        images.receive(&image(4).chunk(0, 5), Lsn(1));
        images.log_grew(10);
        assert!(!images.ask(Index(3), 10, false, || Lsn(2)));
        assert!(images.ask(Index(4), 10, false, || Lsn(2)));
    }
}
