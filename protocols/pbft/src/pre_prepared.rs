//! What a replica has pre-prepared in any view: the paper's *Q* (TOCS 2002 §4.5).
//!
//! A report that a digest is pre-prepared in a view says two things: the digest is safe in that view, and its requests come from their
//! clients. If one replica has a certificate, f + 1 correct ones must be able to say so, or no later view might decide the entry. So a
//! replica sends a pre-prepare or prepare only if it can recall it after a crash:
//!
//! - The digests of a plan are durable with their view, also those beyond the window.
//! - A proposal whose proofs are all valid here needs no record. The replica can check them again, and the end of the plan tells it that the
//!   entry was free. See `forgotten`.
//! - Any other proposal was accepted on the word of peers, and the messages about it wait for its record.
//!
//! An entry gains a digest with each view that proposes another one, until a checkpoint covers it. A vote has room for one digest for each peer,
//! and those that the peers report as prepared come first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use qlab_kernel::{Index, Lsn, Term, mutant};
use qlab_keys::Digest;

use crate::Pbft;
use crate::message::{Proposal, Report};

/// The pre-prepared digests of the entries after the stable checkpoint, and the views in which these entries were free.
#[derive(Debug, Default)]
pub(crate) struct PrePrepared {
    entries: BTreeMap<Index, Digests>,
    /// The last entry of the plan of each entered view, unless a later view has left as much free. Both ascend.
    plan_ends: BTreeMap<Term, Index>,
}

#[derive(Debug)]
struct Digests {
    /// Each digest with its highest view.
    proposals: Vec<Proposal>,
    /// No record that a restart needs of them is before this one.
    first_lsn: Lsn,
}

impl PrePrepared {
    /// Adds a proposal whose record is `lsn`.
    pub(crate) fn add(&mut self, seq: Index, proposal: Proposal, lsn: Lsn) {
        let new = || Digests { proposals: Vec::with_capacity(1), first_lsn: lsn };
        let Digests { proposals, .. } = self.entries.entry(seq).or_insert_with(new);
        match proposals.iter_mut().find(|known| known.digest == proposal.digest) {
            Some(known) => known.view = known.view.max(proposal.view),
            None => proposals.push(proposal),
        }
    }

    /// Whether the digest is pre-prepared in that view or a later one.
    pub(crate) fn has(&self, seq: Index, proposal: &Proposal) -> bool {
        self.at(seq).iter().any(|known| known.digest == proposal.digest && known.view >= proposal.view)
    }

    fn at(&self, seq: Index) -> &[Proposal] {
        self.entries.get(&seq).map_or(&[], |digests| &digests.proposals)
    }

    /// This replica has entered a view with these digests for the entries after `after`.
    pub(crate) fn add_plan(&mut self, view: Term, after: Index, digests: &[Digest], lsn: Lsn) {
        self.add_plan_end(view, Index(after.0 + digests.len() as u64));
        for (seq, &digest) in (after.0 + 1..).zip(digests) {
            mutant!(UNREPORTED_PLAN, { break });
            self.add(Index(seq), Proposal { view, digest }, lsn);
        }
    }

    /// Notes that this replica has entered a view whose plan ends with `last`.
    pub(crate) fn add_plan_end(&mut self, view: Term, last: Index) {
        self.plan_ends.retain(|earlier, end| *earlier > view || *end < last);
        self.plan_ends.insert(view, last);
    }

    pub(crate) fn plan_ends(&self) -> impl Iterator<Item = (Term, Index)> {
        self.plan_ends.iter().map(|(view, last)| (*view, *last))
    }

    /// The last view that this replica has entered with the entry free.
    pub(crate) fn free_in(&self, seq: Index) -> Term {
        self.plan_ends.iter().rfind(|(_, last)| **last < seq).map_or(Term::ZERO, |(view, _)| *view)
    }

    pub(crate) fn forget_up_to(&mut self, seq: Index) {
        self.entries = self.entries.split_off(&seq.next());
        self.plan_ends = self.plan_ends.split_off(&self.free_in(seq.next()));
    }

    /// The first record about any entry after `seq`.
    pub(crate) fn first_record_after(&self, seq: Index) -> Option<Lsn> {
        self.entries.range(seq.next()..).map(|(_, digests)| digests.first_lsn).min()
    }
}

impl Pbft {
    /// What this replica's vote says about the entries in its window.
    pub(crate) fn reports(&self) -> Vec<Report> {
        let last_pre_prepared = self.pre_prepared.entries.last_key_value().map(|(seq, _)| *seq);
        let last = self.slots.last().max(last_pre_prepared.unwrap_or_default());
        let entries = (self.stable.seq.0 + 1..=last.0).map(Index).take_while(|seq| self.is_in_window(*seq));
        let reports = entries.map(|seq| self.report(seq));
        reports.filter(|report| report.prepared.is_some() || !report.pre_prepared.is_empty()).collect()
    }

    fn report(&self, seq: Index) -> Report {
        let prepared = self.prepared_at(seq);
        let mut pre_prepared = self.pre_prepared.at(seq).to_vec();
        pre_prepared.retain(|proposal| Some(*proposal) != prepared);
        let is_prepared_at_peer = |proposal: &Proposal| {
            let peers = self.views.votes.values().filter(|vote| vote.voter != self.seat.me);
            peers.filter_map(|vote| vote.report(seq)?.prepared).any(|it| it.digest == proposal.digest)
        };
        pre_prepared.sort_unstable_by_key(|proposal| Reverse((is_prepared_at_peer(proposal), *proposal)));
        pre_prepared.truncate(self.quorum.peers());
        Report { seq, prepared, pre_prepared }
    }
}
