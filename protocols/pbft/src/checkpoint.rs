//! Checkpoints: points of the history that 2f + 1 replicas agree on. The log up to a stable checkpoint can be discarded (OSDI '99 §4.3).
//!
//! In the paper, replicas agree on a digest of the state. Here they agree on a hash of the history that led to the state, so the cost does
//! not depend on the size of the state. A replica that has announced a checkpoint can reach it again after any crash, from its last
//! snapshot in the journal and the entries since. The snapshot made at each checkpoint stays in memory, for replicas that are behind.
//!
//! A newer proof does not displace one that a replica is about to reach or to make durable. Otherwise a replica that stays behind, or has a
//! slow disk, would never discard its log. Any proof is safe to adopt once it is reached and durable, however old it is.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::{Effects, Event, Index, Lsn, NodeId, Time, mutant};
use qlab_keys::{Digest, Signature};
use qlab_parts::Snapshot;

use crate::Pbft;
use crate::config::Config;
use crate::message::{Message, Signed, StableCheckpoint, checkpoint_statement};
use crate::record::Record;

/// The checkpoints that this replica has reached, and the checkpoint messages of its peers.
#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    /// Entries and bytes executed since the last checkpoint. All replicas count alike, and so reach the same checkpoints.
    entries: usize,
    bytes: usize,
    /// Digests of the entries executed since the last record of them.
    unrecorded: Vec<Digest>,
    /// Checkpoints that this replica has reached and that are not stable: the hash of the history, and the record that contains it.
    reached: BTreeMap<Index, (Digest, Lsn)>,
    /// Snapshots at checkpoints, from the stable one on.
    pub(crate) images: BTreeMap<Index, Snapshot>,
    votes: BTreeMap<Index, BTreeMap<NodeId, (Digest, Signature)>>,
    /// The newest proof of a stable checkpoint that this replica has not reached.
    pub(crate) wanted: Option<StableCheckpoint>,
    /// The first such proof that it has learned since it last reached one.
    milestone: Option<StableCheckpoint>,
    /// The proofs that are not durable yet, and their records, oldest first.
    stabilizing: VecDeque<(StableCheckpoint, Lsn)>,
}

impl Checkpoints {
    /// Counts an executed entry. Returns whether a checkpoint follows it.
    pub(crate) fn is_due(&mut self, requests: &Requests, config: &Config) -> bool {
        self.unrecorded.push(*requests.digest());
        self.entries += 1;
        self.bytes += requests.bytes();
        let is_due = self.entries >= config.checkpoint_entries || self.bytes >= config.checkpoint_bytes;
        if is_due {
            (self.entries, self.bytes) = (0, 0);
        }
        is_due
    }

    /// A peer's snapshot was installed. The entries counted before do not lead to its checkpoint.
    pub(crate) fn reset_counts(&mut self) {
        (self.entries, self.bytes) = (0, 0);
        self.unrecorded.clear();
    }

    /// The entries counted so far were executed again after a restart. The journal has their digests already.
    pub(crate) fn forget_unrecorded(&mut self) {
        self.unrecorded = Vec::new();
    }

    /// The first record of a checkpoint that is reached but not stable.
    pub(crate) fn first_record(&self) -> Option<Lsn> {
        self.reached.first_key_value().map(|(_, (_, lsn))| *lsn)
    }
}

impl Pbft {
    /// Announces the checkpoint that this replica has reached, by execution or by installing a snapshot; `lsn` is its record.
    pub(crate) fn announce_checkpoint(&mut self, lsn: Lsn, effects: &mut Effects<Self>) {
        let (seq, digest) = (self.executed, self.history);
        self.reach_checkpoint(seq, digest, lsn);
        self.send_checkpoint(seq, effects);
        self.count_checkpoints(seq, &digest, effects);
        let milestone = self.checkpoints.milestone.take_if(|milestone| milestone.seq <= seq);
        if let Some(reached) = self.checkpoints.wanted.take_if(|wanted| wanted.seq <= seq).or(milestone) {
            self.learn_stable(reached, effects);
        }
    }

    /// Persists the digests of the entries executed since the last such record.
    pub(crate) fn record_history(&mut self, effects: &mut Effects<Self>) -> Lsn {
        effects.persist(self.take_unrecorded())
    }

    /// The same between checkpoints. After a restart of all replicas, the next view then prepares only the last
    /// entries again. No message waits for this record, because none says that it is durable.
    pub(crate) fn record_progress(&mut self, effects: &mut Effects<Self>) {
        if !self.checkpoints.unrecorded.is_empty() {
            effects.persist_unawaited(self.take_unrecorded());
        }
    }

    fn take_unrecorded(&mut self) -> Record {
        let digests = std::mem::take(&mut self.checkpoints.unrecorded);
        Record::Executed { seq: self.executed, history: self.history, digests }
    }

    /// Adds this replica's own signature for the checkpoint at `seq`, whose record is `lsn`.
    pub(crate) fn reach_checkpoint(&mut self, seq: Index, digest: Digest, lsn: Lsn) {
        let signature = self.authenticator.sign(&checkpoint_statement(seq, &digest));
        self.checkpoints.reached.insert(seq, (digest, lsn));
        self.checkpoints.votes.entry(seq).or_default().insert(self.seat.me, (digest, signature));
    }

    /// Repeats the messages for all reached checkpoints that are not stable yet: a lost one could keep them from becoming stable. A
    /// replica that is behind repeats none, because its peers already have a later stable checkpoint.
    pub(crate) fn send_checkpoints(&self, effects: &mut Effects<Self>) {
        if self.is_behind() {
            return;
        }
        self.checkpoints.reached.keys().for_each(|seq| self.send_checkpoint(*seq, effects));
    }

    fn send_checkpoint(&self, seq: Index, effects: &mut Effects<Self>) {
        let own = self.checkpoints.votes.get(&seq).and_then(|votes| votes.get(&self.seat.me));
        let Some((digest, signature)) = own else { return };
        for peer in self.seat.peers().iter() {
            // Gated: the message states that this replica can reach the checkpoint again after any crash.
            effects.send(peer, Message::Checkpoint { seq, digest: *digest, signature: *signature });
        }
    }

    pub(crate) fn on_checkpoint(
        &mut self,
        from: NodeId,
        seq: Index,
        digest: Digest,
        signature: Signature,
        effects: &mut Effects<Self>,
    ) {
        let is_known = |votes: &BTreeMap<NodeId, _>| votes.contains_key(&from);
        if !self.is_in_window(seq) || self.checkpoints.votes.get(&seq).is_some_and(is_known) {
            return;
        }
        let claim = crate::message::claim((from, signature), checkpoint_statement(seq, &digest));
        if !self.authenticator.are_valid(&[claim]) {
            effects.event(Event::Misbehaved(from));
            return;
        }
        self.checkpoints.votes.entry(seq).or_default().insert(from, (digest, signature));
        self.count_checkpoints(seq, &digest, effects);
    }

    fn count_checkpoints(&mut self, seq: Index, digest: &Digest, effects: &mut Effects<Self>) {
        let needed = self.quorum.certificate();
        mutant!("pbft: f + 1 replicas are enough to make a checkpoint stable", needed = self.quorum.weak());
        let Some(votes) = self.checkpoints.votes.get(&seq) else { return };
        let same = votes.iter().filter(|(_, (reported, _))| reported == digest);
        let signatures: Vec<Signed> =
            same.map(|(node, (_, signature))| (*node, *signature)).take(needed).collect();
        if signatures.len() == needed {
            self.learn_stable(StableCheckpoint { seq, digest: *digest, signatures }, effects);
        }
    }

    pub(crate) fn on_stable(&mut self, from: NodeId, stable: StableCheckpoint, effects: &mut Effects<Self>) {
        let wanted = self.checkpoints.wanted.as_ref().map_or(Index::ZERO, |wanted| wanted.seq);
        if stable.seq <= self.newest_stable().seq.max(wanted) {
            return;
        }
        let mut claims = Vec::new();
        stable.claims(&mut claims);
        if stable.is_formed(self.quorum) && self.authenticator.are_valid(&claims) {
            self.learn_stable(stable, effects);
            self.checkpoints.wanted.iter().for_each(|wanted| self.state_transfer.prefer(wanted, effects));
        } else {
            effects.event(Event::Misbehaved(from));
        }
    }

    /// The newest stable checkpoint, even if its proof is not durable yet.
    pub(crate) fn newest_stable(&self) -> &StableCheckpoint {
        self.checkpoints.stabilizing.back().map_or(&self.stable, |(stable, _)| stable)
    }

    /// Takes in the proof of a stable checkpoint. Once this replica has reached it, the log up to it can be discarded.
    pub(crate) fn learn_stable(&mut self, stable: StableCheckpoint, effects: &mut Effects<Self>) {
        if stable.seq <= self.newest_stable().seq {
            return;
        }
        if stable.seq > self.executed {
            self.checkpoints.milestone.get_or_insert_with(|| stable.clone());
            if self.checkpoints.wanted.as_ref().is_none_or(|wanted| wanted.seq < stable.seq) {
                self.checkpoints.wanted = Some(stable);
            }
            return;
        }
        if let Some((digest, _)) = self.checkpoints.reached.get(&stable.seq) {
            assert_eq!(
                *digest, stable.digest,
                "2f + 1 replicas have executed a different history up to {}",
                stable.seq
            );
        }
        let lsn = effects.persist(Record::Stable(stable.clone()));
        self.checkpoints.stabilizing.push_back((stable, lsn));
    }

    /// Moves the watermarks once the proof of a stable checkpoint is durable. A restarted replica thus knows a window that
    /// contains all entries it may have sent messages about.
    pub(crate) fn stabilize(&mut self, now: Time, effects: &mut Effects<Self>) {
        let durable = self.checkpoints.stabilizing.partition_point(|(_, lsn)| *lsn <= self.durable);
        let Some((stable, _)) = self.checkpoints.stabilizing.drain(..durable).next_back() else {
            return;
        };
        let seq = stable.seq;
        self.stable = stable;
        self.slots.forget_up_to(seq);
        self.pre_prepared.forget_up_to(seq);
        self.checkpoints.reached = self.checkpoints.reached.split_off(&seq.next());
        self.checkpoints.images = self.checkpoints.images.split_off(&seq);
        self.checkpoints.votes = self.checkpoints.votes.split_off(&seq.next());
        self.next = self.next.max(seq.next());
        mutant!("pbft: a lagging backup prepares against the plan of its view", { return });
        self.accept_planned(now, effects);
    }

    /// Persists the stable checkpoint and the views again, because the journal will release their earlier records. Without them, a
    /// restarted replica could send conflicting messages. Records about entries after the stable checkpoint are kept anyway.
    pub(crate) fn repeat_view_and_checkpoint(&self, effects: &mut Effects<Self>) -> Lsn {
        let stable = self.newest_stable();
        if stable.seq > Index::ZERO {
            effects.persist(Record::Stable(stable.clone()));
        }
        for (view, last) in self.pre_prepared.plan_ends() {
            effects.persist(Record::Planned { view, last });
        }
        match self.views.votes.get(&self.seat.me) {
            Some(vote) if !self.active => effects.persist(Record::Voted(Arc::clone(vote))),
            _ => effects.persist(Record::Entered { view: self.view }),
        }
    }
}
