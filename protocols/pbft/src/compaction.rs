//! Snapshots in the journal, which replace the beginning of the log.
//!
//! A restarted replica begins with its last snapshot that is not ahead of the stable checkpoint, and executes again the entries
//! that it had executed since. It thus reproduces the state at the stable checkpoint, which peers may need. Not every
//! checkpoint's snapshot is written to the journal: a replica writes its snapshots only as fast as its log grows.

use qlab_bft::state_transfer::Arrived;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Commit, Effects, Event, Image, Index, Lsn, Term, mutant};
use qlab_parts::Snapshot;
use qlab_parts::snapshot::removable_up_to;

use crate::Pbft;
use crate::message::StableCheckpoint;
use crate::recent::Recent;
use crate::record::Record;

/// Bytes of entries that are held for the receiver of a snapshot, even if another snapshot would be smaller. A replica answers only what it
/// executes itself. If a faulty primary leaves it out and gives no answers, a client that needs 2f + 1 of them waits for that replica
/// (Berger, Reiser and Bessani 2021). Agreement does not depend on how long executed entries are kept.
pub(crate) const HELD_BYTES_MIN: Knob = Knob { usual: 1 << 20, tiny: 1000 };

impl Pbft {
    /// Requests the state machine's snapshot at a checkpoint that was just reached. It is also written to the journal if the last
    /// one there is old.
    pub(crate) fn capture(&mut self, effects: &mut Effects<Self>) {
        let next = effects.last().next();
        let (first_record, checkpoints) = (self.first_record(), &self.checkpoints);
        // Includes entries before the snapshot: their certificates count until the snapshot's checkpoint is stable.
        let needed_from = || {
            let entries = first_record.unwrap_or(next);
            mutant!("pbft: the journal releases certificates above the stable checkpoint", entries = next);
            entries.min(checkpoints.first_record().unwrap_or(next))
        };
        let log_bytes = self.config.snapshot_log_bytes as u64;
        if self.images.ask(self.executed, log_bytes, false, needed_from) {
            self.journal_image = Some(self.executed);
        }
        effects.commit(Commit::Capture);
    }

    /// The first journal record about any entry after the stable checkpoint.
    fn first_record(&self) -> Option<Lsn> {
        let stable = self.stable.seq;
        self.slots
            .first_record_after(stable)
            .into_iter()
            .chain(self.pre_prepared.first_record_after(stable))
            .min()
    }

    /// Takes in the state machine's snapshot at `seq`.
    pub(crate) fn on_captured(&mut self, seq: Index, image: Image) {
        let snapshot = Snapshot { index: seq, term: Term::ZERO, image };
        if self.journal_image.take_if(|asked| *asked == seq).is_some() {
            self.images.captured(&snapshot);
        } else {
            self.images.free_later(snapshot.image.clone());
        }
        if seq >= self.stable.seq {
            self.checkpoints.images.insert(seq, snapshot);
        }
    }

    /// Writes the pieces of this replica's own snapshot that are due.
    pub(crate) fn write_snapshot(&mut self, effects: &mut Effects<Self>) {
        if self.images.write(self.config.snapshot_chunk_bytes, |chunk| Record::Image { chunk }, effects) {
            let last = self.repeat_view_and_checkpoint(effects);
            self.images.wrote_last(last);
        }
    }

    /// Installs a peer's snapshot at a stable checkpoint.
    pub(crate) fn install(&mut self, arrived: Arrived<StableCheckpoint>, effects: &mut Effects<Self>) {
        let Arrived { snapshot, stable, last_chunk, first } = arrived;
        let index = snapshot.index;
        effects.commit(Commit::Restore { index, image: snapshot.image.clone() });
        (self.executed, self.history) = (index, stable.digest);
        self.tentative = None;
        self.reads.answer(index, effects);
        self.recent = Recent::after_image(index);
        self.next = self.next.max(index.next());
        self.backlog.forget_all();
        self.relaying.forget_demands();
        self.checkpoints.reset_counts();
        // Before the last piece, because recovery ignores a snapshot without the hash of its history.
        let reached = self.record_history(effects);
        effects.persist(Record::Image { chunk: last_chunk });
        // Before the checkpoint is announced: without this proof, a restart would not begin with this snapshot.
        self.learn_stable(stable, effects);
        let needed_from = self.first_record().map_or(first, |lsn| lsn.min(first));
        let last = self.repeat_view_and_checkpoint(effects);
        self.images.installed(&snapshot, needed_from, last);
        self.checkpoints.images.insert(index, snapshot);
        effects.event(Event::Installed(index));
        self.announce_checkpoint(reached, effects);
    }

    /// Releases the journal records that a restart does not need.
    pub(crate) fn release_journal(&mut self, effects: &mut Effects<Self>) {
        let is_stable = self.images.index() <= self.stable.seq;
        mutant!("pbft: the journal releases records before the checkpoint is stable", is_stable = true);
        if is_stable {
            self.images.release(self.durable, effects);
        }
    }

    /// Discards old executed entries, except for those that a peer needs after a snapshot that it receives or may request.
    pub(crate) fn cut_recent(&mut self) {
        let retained_bytes = self.config.retained_log_bytes;
        let bytes = self.recent.bytes().saturating_sub(retained_bytes + HELD_BYTES_MIN.get());
        let until = removable_up_to(self.stable.seq, bytes, self.state_transfer.sent_snapshots());
        self.recent.cut(until, retained_bytes);
    }
}
