//! Log compaction and snapshot transfer (Raft §7).
//!
//! A snapshot is written to the journal in chunks, as ordinary records, followed by a copy of the current vote. Once all of them are
//! durable, only the entries that the snapshot does not cover are still needed from before it. All other earlier records can be released.
//!
//! The log in memory is compacted independently of the journal. A follower that needs entries no longer in memory is sent a
//! snapshot of the current state.

use qlab_kernel::{Commit, Effects, Event, Image, Index, Lsn, NodeId, Time, mutant};
use qlab_parts::Snapshot;
use qlab_parts::images::Received;
use qlab_parts::snapshot::Chunk;

use crate::membership::Membership;
use crate::message::{Message, Place};
use crate::record::Record;
use crate::{Raft, Role};

impl Raft {
    /// Requests a snapshot from the state machine if the log has grown enough or a follower needs one.
    pub(crate) fn request_snapshot(&mut self, now: Time, effects: &mut Effects<Self>) {
        let timeout = self.config.election_timeout_min;
        let is_needed = matches!(&self.role, Role::Leader(leader) if leader.needs_snapshot(now, timeout));
        let next = effects.last().next();
        let needed_from = || {
            let needed_from = self.log.lsn_after(self.applied).unwrap_or(next);
            mutant!(needed_from, "raft: the journal releases entries above the snapshot", next)
        };
        if self.images.ask(self.applied, self.config.snapshot_log_bytes as u64, is_needed, needed_from) {
            effects.commit(Commit::Capture);
        }
    }

    /// Receives the requested snapshot, which covers the log up to `index`.
    pub(crate) fn on_captured(&mut self, now: Time, index: Index, image: Image) {
        let term = self.log.term_at(index).expect("the log keeps the term of the last applied entry");
        let snapshot = Snapshot { index, term, image };
        if let Role::Leader(leader) = &mut self.role {
            leader.start_snapshots(now, &snapshot, &self.log);
        }
        self.images.captured(&snapshot);
    }

    /// Writes the chunks of this replica's own snapshot that are due.
    pub(crate) fn write_snapshot(&mut self, effects: &mut Effects<Self>) {
        let record = |chunk: Chunk| {
            let membership = self.memberships.at(chunk.index);
            mutant!(LATEST_CONFIGURATION, membership = self.memberships.latest());
            Record::of_chunk(chunk, false, membership, self.config.initial_membership(self.seat.members))
        };
        if self.images.write(self.config.snapshot_chunk_bytes, record, effects) {
            let last = self.repeat_vote(effects);
            self.images.wrote_last(last);
        }
    }

    pub(crate) fn on_install(
        &mut self,
        from: NodeId,
        chunk: &Chunk,
        membership: Membership,
        effects: &mut Effects<Self>,
    ) {
        if chunk.index <= self.commit {
            // Committed entries are the same on the leader.
            self.queue_acknowledgement(from, chunk.index);
            return;
        }
        match self.images.receive(chunk, effects.last().next()) {
            Received::Nothing => {}
            Received::Piece => {
                // Messages wait only for the last chunk.
                effects.persist_unawaited(Record::Snapshot { chunk: chunk.clone(), replaces_log: false });
            }
            Received::Last { snapshot, first } => {
                self.install(&snapshot, membership, chunk, first, effects);
                self.queue_acknowledgement(from, snapshot.index);
                return;
            }
        }
        let have_bytes = self.images.have_bytes(chunk);
        // Early: it only paces the sender. The snapshot itself is acknowledged once it is complete and durable.
        effects.send_early(from, Message::InstallReply { term: self.term, index: chunk.index, have_bytes });
    }

    /// Installs a snapshot from the leader. All its chunks but the last are in the journal, starting with record `first`.
    fn install(
        &mut self,
        snapshot: &Snapshot,
        membership: Membership,
        last_chunk: &Chunk,
        first: Lsn,
        effects: &mut Effects<Self>,
    ) {
        let index = snapshot.index;
        let place = Place { index, term: snapshot.term };
        let replaces_log = !self.log.holds(place);
        mutant!("raft: a snapshot replaces the log even without a conflict", replaces_log = true);
        mutant!("raft: a snapshot does not replace a conflicting log", replaces_log = false);
        self.log.forget_up_to(place, replaces_log);
        self.memberships.restore(index, membership, replaces_log);
        (self.commit, self.applied) = (index, index);
        effects.commit(Commit::Restore { index, image: snapshot.image.clone() });
        let initial = self.config.initial_membership(self.seat.members);
        effects.persist(Record::of_chunk(last_chunk.clone(), replaces_log, membership, initial));
        // Determined now, because an entry that later replaces one of these may not be durable when their records are released.
        let needed_from = self.log.lsn_after(index).map_or(first, |lsn| lsn.min(first));
        let last = self.repeat_vote(effects);
        self.images.installed(snapshot, needed_from, last);
        effects.event(Event::Installed(index));
    }

    /// Writes the current vote again after a snapshot. Otherwise its older record would prevent the release of all records after it.
    fn repeat_vote(&mut self, effects: &mut Effects<Self>) -> Lsn {
        let again = Record::Vote { term: self.term, voted_for: self.voted_for };
        let last =
            mutant!(effects.persist(again), "raft: the journal releases the latest vote", effects.last());
        self.vote_lsn = last;
        last
    }
}
