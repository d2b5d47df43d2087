//! The three phases: pre-prepare, prepare, commit (OSDI '99 §4.2).
//!
//! An entry costs the same syncs and messages however few requests it has. So while entries are in flight, the next one waits
//! for requests: see `batch_deadline`. That decides only when a primary proposes, on which no point of the safety argument depends. The wait
//! ends at the latest when the entries in flight are executed, as with a window of one entry.
//!
//! While they are stalled, the wait is much longer. A further entry could not be executed before them, and a window of tiny entries would
//! make the next view change expensive: each has a report in the votes, and is prepared again. Requests that backups demand
//! do not wait so long.

use std::collections::BTreeSet;
use std::time::Duration;

use qlab_bft::request::Requests;
use qlab_kernel::{Effects, Event, Index, NodeId, Time, mutant};
use qlab_keys::Digest;

use crate::Pbft;
use crate::message::{Message, PrePrepare, Proposal};
use crate::record::Record;
use crate::slots::{Accepted, Slot};

/// An entry waits until it has as many requests as all those in flight together, within these bounds. A host stops reading requests at the
/// upper one.
const SHARING_REQUESTS_MIN: usize = 16;
const SHARING_REQUESTS_MAX: usize = 512;
/// An entry waits one batch delay for each of so many parts of the window that is in use.
const WINDOW_PARTS: usize = 8;
/// An entry is stalled after one of so many parts of the view timeout. That is three round trips if the timeout is twelve, and two are usual.
const STALL_PARTS: u32 = 4;
/// How long after its pre-prepare the commit of an entry may wait for the messages of the next entry.
const COMMIT_DELAY: Duration = Duration::from_millis(2);

/// Work that is collected during a burst and done at its end.
#[derive(Debug, Default)]
pub(crate) struct Burst {
    /// Entries that may have become prepared or committed in this burst.
    pub(crate) touched: BTreeSet<Index>,
    /// Whether a pre-prepare or prepare was sent to all peers.
    has_voted: bool,
    /// Whether a vouch has arrived, which a doubted proposal may wait for.
    pub(crate) has_vouch: bool,
}

/// How a replica has authenticated the requests of a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ground {
    /// Their proofs are valid here.
    Proofs,
    /// By f + 1 supporters, or by a valid proof in another copy. A crash would lose both.
    Memory,
}

impl Pbft {
    /// Whether a sequence number lies between the watermarks (OSDI '99 §4.2).
    pub(crate) fn is_in_window(&self, seq: Index) -> bool {
        seq > self.slots.base() && seq.0 <= self.stable.seq.0 + self.config.log_window as u64
    }

    /// Proposes waiting requests, as far as the windows allow.
    pub(crate) fn propose(&mut self, now: Time, effects: &mut Effects<Self>) {
        while self.may_propose() && self.batch_deadline().is_none_or(|deadline| deadline <= now) {
            let demanded = self.take_demands();
            self.slots.at(self.next).is_direct = demanded.is_none();
            let is_proved =
                !self.needs_vouchers() || demanded.iter().flatten().all(|it| self.is_valid_copy(it));
            let taken = demanded.unwrap_or_else(|| self.backlog.take(self.config.entry_room()));
            taken.iter().for_each(|request| effects.batches(request.batch()));
            let requests = Requests::new(taken);
            self.relaying.remove_received(&requests);
            let (view, seq) = (self.view, self.next);
            let pre_prepare = PrePrepare { view, seq, requests };
            self.next = seq.next();
            self.accept(
                now,
                pre_prepare.clone(),
                if is_proved { Ground::Proofs } else { Ground::Memory },
                effects,
            );
            self.broadcast(Message::PrePrepare(pre_prepare), effects);
            self.burst.has_voted = true;
        }
    }

    /// Whether this replica is the primary, and has requests and room in the windows for an entry.
    fn may_propose(&self) -> bool {
        let has_requests = || !self.backlog.is_idle() || self.relaying.has_confirmed();
        self.is_primary() && self.may_prepare(self.next) && self.has_window() && has_requests()
    }

    /// Until when the next entry waits for more requests; `None` if it does not wait.
    pub(crate) fn batch_deadline(&self) -> Option<Time> {
        let in_flight = self.next.0.saturating_sub(self.answered().next().0);
        let enough = self
            .backlog
            .in_flight()
            .clamp(SHARING_REQUESTS_MIN, SHARING_REQUESTS_MAX)
            .min(self.config.entry_requests);
        let gathers = self.config.batching && in_flight > 0 && self.backlog.waiting() < enough;
        let oldest = self
            .backlog
            .oldest_waiting()
            .filter(|_| gathers && self.may_propose() && !self.backlog.fills(self.config.entry_bytes))?;
        // Entries pile up because processors are busy, or because replicas are distant. Only the latter have a large window.
        let delays = in_flight.div_ceil(self.config.window_entries.div_ceil(WINDOW_PARTS) as u64);
        let due = oldest + self.config.batch_delay * delays as u32;
        let proposed_at = self.slots.oldest_after(self.answered(), self.view);
        let is_stalled = proposed_at.is_some_and(|at| at + self.config.view_timeout / STALL_PARTS <= due);
        // The timers of backups run for a demanded request.
        Some(if is_stalled && !self.relaying.has_confirmed() { due + self.config.view_timeout } else { due })
    }

    fn has_window(&self) -> bool {
        self.is_in_window(self.next) && self.next.0 <= self.answered().0 + self.config.window_entries as u64
    }

    pub(crate) fn on_pre_prepare(
        &mut self,
        now: Time,
        from: NodeId,
        pre_prepare: PrePrepare,
        effects: &mut Effects<Self>,
    ) {
        let PrePrepare { view, seq, ref requests, .. } = pre_prepare;
        let is_active = mutant!(self.active, "pbft: a pre-prepare is accepted during a view change", true);
        if view != self.view || !is_active || !self.is_in_window(seq) {
            return;
        }
        let held = self.accepted_at(seq);
        let contradicts = held.is_some_and(|held| held != *requests.digest());
        // Only the new-view message proposes the entries of the plan, and nothing is proposed up to the plan's checkpoint. A
        // replica that lags has no accepted digest for such an entry, and must not take one from a pre-prepare. Neither must one
        // whose journal lacks the end of the plan.
        let is_planned = self.planned.is_none_or(|last| seq <= last);
        mutant!("pbft: a lagging backup prepares against the plan of its view", is_planned = false);
        if from != self.quorum.primary(view) || contradicts {
            effects.event(Event::Misbehaved(from));
        } else if held.is_none() && !is_planned {
            self.admit(now, pre_prepare, effects);
        }
    }

    /// Accepts the primary's proposal for an entry. The decision is final in this view.
    pub(crate) fn accept(
        &mut self,
        now: Time,
        pre_prepare: PrePrepare,
        ground: Ground,
        effects: &mut Effects<Self>,
    ) {
        let (view, seq, digest) = (pre_prepare.view, pre_prepare.seq, *pre_prepare.requests.digest());
        let record = Record::Accepted(pre_prepare.clone());
        let lsn = if mutant!(ground == Ground::Proofs, UNRECORDED_WORD, true) {
            // A replica that has lost this record sends no prepare for the entry again, and can recall it: see `pre_prepared`. It
            // becomes durable with the certificate that depends on it.
            effects.persist_unawaited(record)
        } else {
            self.gate = effects.persist(record);
            self.gate
        };
        self.pre_prepared.add(seq, Proposal { view, digest }, lsn);
        let slot = self.slots.at(seq);
        slot.doubted = None;
        slot.recorded(lsn);
        slot.keep_body(pre_prepare.requests);
        slot.accepted = Some(Accepted { digest, at: now });
        self.prepare(seq, effects);
    }

    /// Sends a prepare for an accepted entry if its requests are here.
    pub(crate) fn prepare(&mut self, seq: Index, effects: &mut Effects<Self>) {
        let Some(slot) = self.slots.get(seq) else { return };
        let Some(digest) = slot.accepted_digest().filter(|digest| slot.body(digest).is_some()) else {
            return;
        };
        self.burst.touched.insert(seq);
        if self.is_primary() || !self.may_prepare(seq) {
            return;
        }
        self.slots.at(seq).add_prepare(self.seat.me, digest);
        self.broadcast(Message::Prepare { view: self.view, seq, digest }, effects);
        self.burst.has_voted = true;
    }

    pub(crate) fn on_prepare(
        &mut self,
        from: NodeId,
        seq: Index,
        digest: Digest,
        effects: &mut Effects<Self>,
    ) {
        if !self.is_in_window(seq) {
            return;
        }
        let is_primary = from == self.quorum.primary(self.view);
        if is_primary || !self.slots.at(seq).add_prepare(from, digest) {
            effects.event(Event::Misbehaved(from));
        }
        self.burst.touched.insert(seq);
    }

    pub(crate) fn on_commit(
        &mut self,
        from: NodeId,
        seq: Index,
        digest: Digest,
        effects: &mut Effects<Self>,
    ) {
        if !self.is_in_window(seq) {
            return;
        }
        if !self.slots.at(seq).add_commit(from, digest) {
            effects.event(Event::Misbehaved(from));
        }
        self.burst.touched.insert(seq);
    }

    /// Accepts, certifies and commits entries according to the messages of this burst.
    pub(crate) fn conclude(&mut self, now: Time, effects: &mut Effects<Self>) {
        let mut touched = std::mem::take(&mut self.burst.touched);
        if std::mem::take(&mut self.burst.has_vouch) {
            let doubted = self.slots.after(self.executed).filter(|(_, slot)| slot.doubted.is_some());
            touched.extend(doubted.map(|(seq, _)| seq));
        }
        touched.retain(|seq| self.is_in_window(*seq));
        for seq in touched {
            self.accept_supported(now, seq, effects);
            self.certify(seq, effects);
            self.count_commits(seq);
        }
        self.burst.touched.clear();
    }

    /// Persists a certificate if the entry has become prepared, the paper's *prepared(m, v, n, i)*: this replica has its requests, the
    /// pre-prepare, and 2f matching prepares.
    fn certify(&mut self, seq: Index, effects: &mut Effects<Self>) {
        let (view, needed) = (self.view, self.quorum.prepares());
        mutant!("pbft: 2f - 1 prepares are enough instead of 2f", needed = needed - 1);
        let Some(slot) = self.slots.get_mut(seq).filter(|slot| !slot.is_prepared_in(view)) else { return };
        let Some(digest) = slot.accepted_digest() else { return };
        if slot.preparers(&digest).count() < needed || slot.body(&digest).is_none() {
            return;
        }
        let proposal = Proposal { view, digest };
        let lsn = effects.persist(Record::Prepared { seq, proposal });
        slot.recorded(lsn);
        slot.prepared = Some((proposal, lsn));
        self.writing.push_back((lsn, seq));
        self.reads.note_certificate(seq);
        mutant!(EARLY_COMMIT, { crate::mutants::commit_early(self.seat, view, seq, digest, effects) });
    }

    /// Sends the commits of entries whose certificates have become durable.
    pub(crate) fn send_commits(&mut self, now: Time, effects: &mut Effects<Self>) {
        let has_voted = std::mem::take(&mut self.burst.has_voted);
        if !has_voted && self.commit_deadline().is_some_and(|deadline| now < deadline) {
            return;
        }
        while let Some(seq) = self.certified.pop_front() {
            if let Some(Proposal { digest, .. }) = self.slots.get(seq).and_then(Slot::certificate) {
                // This may be early: a commit states that the certificate survives a crash, and it is durable.
                self.broadcast(Message::Commit { view: self.view, seq, digest }, effects);
            }
        }
    }

    /// Until when a commit waits for the messages of the next entry; `None` if it does not wait. It waits only if nothing depends on
    /// it: its entry has been answered tentatively, no later entry is known, and no read waits.
    pub(crate) fn commit_deadline(&self) -> Option<Time> {
        let (seq, _) =
            self.tentative.filter(|(seq, _)| self.certified == [*seq] && self.slots.last() == *seq)?;
        (!self.reads.are_waiting()).then_some(self.slots.get(seq)?.accepted?.at + COMMIT_DELAY)
    }

    /// Counts this replica's own commits once their certificates are durable.
    pub(crate) fn count_own_commits(&mut self) {
        while let Some((_, seq)) = self.writing.pop_front_if(|(lsn, _)| *lsn <= self.durable) {
            let (view, me) = (self.view, self.seat.me);
            let Some(slot) = self.slots.get_mut(seq) else { continue };
            let Some((prepared, lsn)) = &slot.prepared else { continue };
            if prepared.view == view && *lsn <= self.durable && self.active {
                let digest = prepared.digest;
                slot.add_commit(me, digest);
                self.burst.touched.insert(seq);
                self.certified.push_back(seq);
            }
        }
    }

    /// **The commit rule**, *committed(m, v, n)* in the paper: an entry is committed once 2f + 1 replicas hold its certificate
    /// durably. At least f + 1 of them are correct, and every quorum that can begin a later view contains one of these.
    /// Some of the 2f + 1 may instead report that they have executed it: point 8 of the safety argument.
    fn count_commits(&mut self, seq: Index) {
        let needed = self.quorum.certificate();
        mutant!("pbft: 2f commits are enough instead of 2f + 1", needed = needed - 1);
        let Some(slot) = self.slots.get_mut(seq) else { return };
        if slot.committed.is_none() {
            slot.committed = slot.committed_by(needed);
        }
    }
}
