//! Snapshots that replace old slots (Paxos Made Live §5.5).
//!
//! A snapshot is written to the journal in chunks, as ordinary records, followed by a copy of the current promise. Once all of
//! them are durable, only the accepts in slots that the snapshot does not cover are still needed from before it. All other
//! earlier records can be released.
//!
//! Slots in memory are removed independently of the journal. A replica that needs slots no longer in memory is sent a snapshot of
//! the current state.

use qlab_kernel::{Commit, Effects, Event, Image, Index, Lsn, Term, Time, mutant};
use qlab_parts::Snapshot;
use qlab_parts::snapshot::{Chunk, removable_up_to};

use super::MultiPaxos;
use super::record::Record;

impl MultiPaxos {
    /// Requests a snapshot from the state machine if enough was applied since the last one, or another replica needs one.
    pub(super) fn request_snapshot(&mut self, now: Time, effects: &mut Effects<Self>) {
        let is_needed = self.catch_up.needs_snapshot(now, self.config.election_timeout_max);
        let next = effects.last().next();
        let needed_from = || {
            let needed_from = self.slots.first_record_after(self.applied).unwrap_or(next);
            mutant!(needed_from, "multi-paxos: the journal releases accepted values above the snapshot", next)
        };
        if self.images.ask(self.applied, self.config.snapshot_log_bytes as u64, is_needed, needed_from) {
            effects.commit(Commit::Capture);
        }
    }

    /// Receives the requested snapshot, which covers all slots up to `index`.
    pub(super) fn on_captured(&mut self, now: Time, index: Index, image: Image, effects: &mut Effects<Self>) {
        // A snapshot of chosen values is the same in every ballot.
        let snapshot = Snapshot { index, term: Term::ZERO, image };
        self.start_snapshots(now, &snapshot, effects);
        self.images.captured(&snapshot);
    }

    /// Writes the chunks of this replica's own snapshot that are due.
    pub(super) fn write_snapshot(&mut self, effects: &mut Effects<Self>) {
        if self.images.write(self.config.snapshot_chunk_bytes, |chunk| Record::Image { chunk }, effects) {
            let last = self.repeat_promise(effects);
            self.images.wrote_last(last);
        }
    }

    /// Removes applied slots from memory beyond `retained_log_bytes`, except those that another replica needs after the snapshot
    /// that is being sent to it.
    pub(super) fn compact_slots(&mut self) {
        let retained_bytes = self.config.retained_log_bytes;
        let bytes = self.slots.bytes().saturating_sub(retained_bytes);
        let until = removable_up_to(self.applied, bytes, self.catch_up.sent_snapshots());
        self.slots.compact(until, retained_bytes);
    }

    /// Installs a peer's snapshot, which covers more slots than this replica knows to be chosen. All its chunks but the last are
    /// in the journal, starting with record `first`.
    pub(super) fn install(
        &mut self,
        snapshot: &Snapshot,
        last_chunk: &Chunk,
        first: Lsn,
        effects: &mut Effects<Self>,
    ) {
        let index = snapshot.index;
        self.slots.remove_up_to(index);
        (self.chosen, self.applied) = (index, index);
        self.learning.clear_incoming();
        effects.commit(Commit::Restore { index, image: snapshot.image.clone() });
        effects.persist(Record::Image { chunk: last_chunk.clone() });
        // Determined now, because an accept that later replaces one of these may not be durable when their records are released.
        let needed_from = self.slots.first_record_after(index).map_or(first, |lsn| lsn.min(first));
        let last = self.repeat_promise(effects);
        self.images.installed(snapshot, needed_from, last);
        effects.event(Event::Installed(index));
        self.advance_chosen();
    }

    /// Writes the current promise again after a snapshot. Otherwise its older record would prevent the release of all records after it.
    fn repeat_promise(&mut self, effects: &mut Effects<Self>) -> Lsn {
        let again = Record::Promise { ballot: self.promised };
        let last = mutant!(effects.persist(again), RELEASED_PROMISE, effects.last());
        self.promise_lsn = last;
        last
    }
}
