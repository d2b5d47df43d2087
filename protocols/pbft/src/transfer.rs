//! Retransmission to replicas that are behind: messages of the current view, new-view messages, and requests (Castro's thesis, §5.3).
//!
//! Replicas broadcast their progress at intervals; a peer that is ahead sends what is missing. A replica that is only slow is not
//! helped, because its next status shows progress. A replica that is far behind takes up to half a window of entries at a time, and
//! sends its next status as soon as it has executed them. A status promises nothing, so its time does not matter for safety.
//!
//! On a full link, no progress is no sign of a loss. So requests and votes are sent again only into a path that
//! is [clear](qlab_kernel::path::Path::is_clear). A peer that the others need stops their progress, and then
//! its path clears.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::knob::Knob;
use qlab_kernel::path::Fate;
use qlab_kernel::{Effects, Index, NodeId, NodeSet, Term, Time};
use qlab_keys::Digest;

use crate::message::Message;
use crate::record::Record;
use crate::{Begun, Pbft};

/// Maximum number of entries for which messages are sent again to a replica that makes no progress.
const RESENT_ENTRIES: Knob = Knob { usual: 64, tiny: 2 };
/// Maximum number of executed entries reported to it at a time, as long as their requests fit into [`RESENT_BYTES`].
const REPORTED_ENTRIES: Knob = Knob { usual: 512, tiny: 3 };
/// Maximum bytes of requests that are sent to it again, or that it will fetch.
const RESENT_BYTES: Knob = Knob { usual: 4 << 20, tiny: 500 };

/// The progress of the peers, and which of them to ask for missing data.
#[derive(Debug, Default)]
pub(crate) struct Transfer {
    /// The last executed entry in each peer's latest status.
    peers_executed: BTreeMap<NodeId, Index>,
    /// The last executed entry at the previous status interval.
    executed: Index,
    /// The end of the last status interval in which this replica executed an entry, or knew that it was behind.
    pub(crate) progress_at: Time,
    /// The last entry that was taken from a report, if the peers have further ones.
    taken_until: Option<Index>,
    /// Selects the next peer to ask.
    turn: usize,
    /// When pre-prepares were last sent to each peer again.
    resent_at: BTreeMap<NodeId, Time>,
    /// The time from which each peer can get this replica's votes again.
    resends_from: BTreeMap<NodeId, Time>,
}

/// The contents of [`Message::Status`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status {
    pub(crate) view: Term,
    pub(crate) active: bool,
    pub(crate) stable: Index,
    pub(crate) executed: Index,
}

impl Pbft {
    /// The last entry that this replica has executed, and each peer by its last status. A peer below the stable
    /// checkpoint does not count: it needs that state first.
    pub(crate) fn executed_by_all(&self) -> Index {
        let of_peers = self.transfer.peers_executed.values().filter(|executed| **executed >= self.stable.seq);
        of_peers.copied().fold(self.executed, Index::min)
    }

    /// The peers that have executed more than this replica, by their last statuses.
    pub(crate) fn peers_ahead(&self) -> NodeSet {
        let ahead = self.transfer.peers_executed.iter().filter(|(_, executed)| **executed > self.executed);
        ahead.map(|(peer, _)| *peer).collect()
    }

    /// Whether a stable checkpoint is known that this replica has not reached.
    pub(crate) fn is_behind(&self) -> bool {
        self.checkpoints.wanted.as_ref().is_some_and(|wanted| wanted.seq > self.executed)
    }

    /// Whether a peer has received all that was sent to it before the last status interval.
    pub(crate) fn is_clear(&self, now: Time, peer: NodeId, effects: &Effects<Self>) -> bool {
        effects.path(peer).is_clear(now, self.config.status_interval)
    }

    pub(crate) fn send_status(&self, effects: &mut Effects<Self>) {
        for peer in self.seat.peers().iter() {
            let (view, active, stable, executed) = (self.view, self.active, self.stable.seq, self.executed);
            // Early: at worst, a peer sends something that is already known here.
            effects.send_early(peer, Message::Status { view, active, stable, executed });
        }
    }

    /// Asks for the next entries once those of a report are executed. At one report for each status interval, a replica could stay
    /// behind for ever.
    pub(crate) fn continue_catching_up(&mut self, effects: &mut Effects<Self>) {
        if self.transfer.taken_until.take_if(|last| *last <= self.executed).is_some() {
            self.send_status(effects);
        }
    }

    /// Restarts the timer of entries if one was executed in this status interval, or if this replica is behind.
    pub(crate) fn note_progress(&mut self, now: Time) {
        if self.transfer.executed != self.executed || self.is_behind() {
            self.transfer.progress_at = now;
        }
    }

    /// Sends votes, checkpoints and waiting requests again. Asks for missing data if nothing was executed since the last interval.
    pub(crate) fn retransmit(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.repeat_vote(now, effects);
        self.views.collected.ask_again();
        self.views.may_begin = true;
        self.ask_for_forgotten(effects);
        self.send_checkpoints(effects);
        self.repeat_demands(now, effects);
        let makes_no_progress =
            std::mem::replace(&mut self.transfer.executed, self.executed) == self.executed;
        self.state_transfer.forget_old(now, self.config.status_interval);
        if !makes_no_progress {
            self.state_transfer.end();
            return;
        }
        self.transfer.turn += 1;
        let lacking =
            self.slots.after(self.executed).filter_map(|(seq, slot)| Some((seq, slot.missing_body()?)));
        for (seq, digest) in lacking.take(REPORTED_ENTRIES.get()).collect::<Vec<_>>() {
            self.fetch_body(seq, digest, effects);
        }
        if let Some(wanted) = self.checkpoints.wanted.as_ref().filter(|_| self.is_behind()) {
            self.state_transfer.pursue(wanted, effects);
        }
    }

    pub(crate) fn on_status(
        &mut self,
        now: Time,
        from: NodeId,
        Status { view, active, stable, executed }: Status,
        effects: &mut Effects<Self>,
    ) {
        let makes_no_progress = self.transfer.peers_executed.insert(from, executed) == Some(executed);
        if self.planned.is_some_and(|last| executed < last) {
            self.accept_planned(now, effects);
            let proposals = self.plan().map_or(0, |plan| plan.digests.len());
            self.budgets.statuses.charge_bytes(from, proposals * size_of::<Digest>());
        }
        let is_far = |last: Index, ahead: Index| last.0 + (self.config.log_window / 2) as u64 <= ahead.0;
        // A peer that has executed as much lacks only checkpoint messages. They may be on their way, so it gets the proof only if
        // they seem lost.
        let lacks_proof = executed < self.stable.seq || makes_no_progress || is_far(stable, self.stable.seq);
        if stable < self.stable.seq && lacks_proof {
            // Early: the signatures in it are sufficient proof.
            effects.send_early(from, Message::Stable(self.stable.clone()));
        }
        // A peer that is in another view or far behind learns of executed entries only by the messages below.
        let cannot_follow = self.active && (view != self.view || !active) || is_far(executed, self.executed);
        // The peer fetches the requests of a report at once, so they must fit its budget.
        if (makes_no_progress || cannot_follow) && !self.budgets.bodies.is_half_spent(from) {
            self.send_executed(from, executed, effects);
        }
        if self.active && (view < self.view || view == self.view && !active) {
            self.send_new_view(from, effects);
            return;
        }
        if self.active && active && view == self.view && makes_no_progress {
            self.resend_messages(now, from, executed, effects);
        }
    }

    /// Sends the new-view message of this view. A restarted replica no longer has it, and its peers must send it instead.
    fn send_new_view(&self, to: NodeId, effects: &mut Effects<Self>) {
        if let Some(Begun { new_view, .. }) = &self.views.begun {
            // Gated, as when the primary first sent it.
            effects.send(to, Message::NewView(Arc::clone(new_view)));
        }
    }

    pub(crate) fn on_fetch_votes(&self, now: Time, from: NodeId, view: Term, effects: &mut Effects<Self>) {
        if !self.is_clear(now, from, effects) {
            return;
        }
        let Some(Begun { votes, .. }) = self.views.begun.as_ref().filter(|it| it.new_view.view == view)
        else {
            return;
        };
        for vote in votes {
            // Gated: this replica's own vote may be among them.
            effects.send(from, Message::ViewChange(Arc::clone(vote)));
        }
    }

    /// Reports the entries executed after `executed`, as far as they are still in memory.
    fn send_executed(&self, to: NodeId, executed: Index, effects: &mut Effects<Self>) {
        let (mut digests, mut bytes) = (Vec::new(), 0);
        for (_, requests) in self.recent.after(executed).take(REPORTED_ENTRIES.get()) {
            digests.push(*requests.digest());
            bytes += requests.bytes();
            if bytes >= RESENT_BYTES.get() {
                break;
            }
        }
        if !digests.is_empty() {
            // Early: a committed entry remains committed.
            effects.send_early(to, Message::Executed { first: executed.next(), digests });
        }
    }

    /// Treats an entry as committed once f + 1 peers report it, because one of them is correct. These peers have its requests, too.
    pub(crate) fn on_executed(
        &mut self,
        from: NodeId,
        first: Index,
        digests: &[Digest],
        effects: &mut Effects<Self>,
    ) {
        let weak = self.quorum.weak();
        // Entries above the high watermark are allowed: the watermarks move only once this replica has reached a stable checkpoint.
        let last = self.executed.0 + (self.config.log_window / 2) as u64;
        let reported = first.0.saturating_add(digests.len() as u64).saturating_sub(1);
        let ahead = self.transfer.peers_executed.values().filter(|executed| executed.0 > reported).count();
        if reported > last || reported > self.executed.0 && ahead >= weak {
            self.transfer.taken_until.get_or_insert(Index(last.min(reported)));
        }
        for (seq, &digest) in (first.0..=last).map(Index).zip(digests) {
            if seq <= self.slots.base() {
                continue;
            }
            self.burst.touched.insert(seq);
            let slot = self.slots.at(seq);
            if slot.add_committed_report(from, digest) >= weak && slot.committed.is_none() {
                slot.committed = Some(digest);
                if slot.missing_body().is_some() {
                    // Early: the message only asks for data.
                    effects.send_early(from, Message::FetchBody { seq, digest });
                }
            }
        }
    }

    /// Sends this replica's messages of the current view again, for the entries that either replica has not executed. The peer
    /// may have received some of these entries in a snapshot, and may not have voted for them since.
    fn resend_messages(&mut self, now: Time, to: NodeId, executed: Index, effects: &mut Effects<Self>) {
        // When a partition ends, all statuses that the peer has sent meanwhile arrive at once.
        if self.transfer.resends_from.get(&to).is_some_and(|from| now < *from) {
            return;
        }
        self.transfer.resends_from.insert(to, now + self.config.status_interval / 2);
        let open = self.slots.after(executed.min(self.executed));
        let seqs: Vec<Index> = open.map(|(seq, _)| seq).take(RESENT_ENTRIES.get()).collect();
        let mut bytes = 0;
        for seq in seqs {
            if self.is_primary()
                && self.may_prepare(seq)
                && bytes < RESENT_BYTES.get()
                && self.may_lack_proposal(now, to, seq, effects)
                && let Some(pre_prepare) = self.pre_prepare_of(seq)
            {
                bytes += pre_prepare.requests.bytes();
                self.send_in_view(to, Message::PrePrepare(pre_prepare), effects);
            }
            self.resend_votes(to, seq, effects);
        }
        if bytes > 0 {
            self.transfer.resent_at.insert(to, now);
        }
    }

    /// A backup also drops a pre-prepare that has arrived, if that is beyond its watermarks or its view. Then it
    /// sends no prepare.
    fn may_lack_proposal(&self, now: Time, peer: NodeId, seq: Index, effects: &Effects<Self>) -> bool {
        let Some((slot, accepted)) = self.slots.get(seq).and_then(|slot| Some((slot, slot.accepted?))) else {
            return false;
        };
        let sent_at = accepted.at.max(self.transfer.resent_at.get(&peer).copied().unwrap_or_default());
        let (path, interval) = (effects.path(peer), self.config.status_interval);
        match path.fate(sent_at) {
            Fate::Lost => true,
            Fate::Arrived if slot.prepare_of(peer).is_none() => sent_at + interval <= now,
            _ => path.is_resend_due(now, sent_at, interval),
        }
    }

    fn resend_votes(&self, to: NodeId, seq: Index, effects: &mut Effects<Self>) {
        let (view, me) = (self.view, self.seat.me);
        let Some(slot) = self.slots.get(seq) else { return };
        let certified = slot.certificate().filter(|prepared| prepared.view == view).map(|it| it.digest);
        if let Some(digest) = slot.prepare_of(me) {
            self.send_in_view(to, Message::Prepare { view, seq, digest }, effects);
        }
        if let Some(digest) = certified {
            // Gated: the certificate may not be durable yet.
            effects.send(to, Message::Commit { view, seq, digest });
        }
    }

    pub(crate) fn fetch_body(&self, seq: Index, digest: Digest, effects: &mut Effects<Self>) {
        // Early: the message only asks for data.
        effects.send_early(self.next_peer(), Message::FetchBody { seq, digest });
    }

    /// The next peer to ask. Peers take turns, because some may be down or Byzantine.
    fn next_peer(&self) -> NodeId {
        let peers = self.seat.peers();
        let place = (self.transfer.turn + usize::from(self.seat.me.0)) % peers.len();
        peers.iter().nth(place).expect("a remainder is below the number of peers")
    }

    pub(crate) fn on_fetch_body(
        &self,
        now: Time,
        from: NodeId,
        seq: Index,
        digest: Digest,
        effects: &mut Effects<Self>,
    ) {
        if self.is_clear(now, from, effects)
            && let Some(requests) = self.body(seq, &digest)
        {
            // Early: the receiver checks the requests by their digest.
            effects.send_early(from, Message::Body { seq, requests: requests.clone() });
            if let Some(certificate) = self.slots.get(seq).and_then(|slot| slot.signed.as_deref()) {
                // Early: the signatures in it are sufficient proof.
                effects.send_early(from, Message::Certificate(certificate.clone()));
            }
        }
    }

    /// The requests of an entry, wherever this replica has them.
    pub(crate) fn body(&self, seq: Index, digest: &Digest) -> Option<&Requests> {
        let recent = || self.recent.get(seq).filter(|requests| requests.digest() == digest);
        let in_slot = self.slots.get(seq).and_then(|slot| slot.body(digest));
        in_slot.or_else(recent).or_else(|| self.views.collected.get(seq, digest))
    }

    pub(crate) fn on_body(&mut self, seq: Index, requests: Requests, effects: &mut Effects<Self>) {
        self.views.may_begin |= self.views.collected.add(seq, &requests);
        self.recall(seq, &requests, effects);
        let Some(slot) = self.slots.get_mut(seq) else { return };
        if slot.missing_body() != Some(*requests.digest()) {
            return;
        }
        // No message waits for this record, as with that of the pre-prepare.
        let lsn = effects.persist_unawaited(Record::Body { seq, requests: requests.clone() });
        slot.recorded(lsn);
        slot.keep_body(requests);
        self.prepare(seq, effects);
    }
}
