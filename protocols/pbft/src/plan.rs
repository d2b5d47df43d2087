//! **What a new view must propose**: the decision procedure of TOCS 2002, §4.5 and figure 4.
//!
//! For each entry after the latest checkpoint that any vote proves, the votes decide by the first of these rules that applies.
//!
//! - **A.** A digest that some vote reports as prepared, if there is a view *v* such that
//!   - **A1.** in 2f + 1 votes, no other digest is prepared in *v* or later, and
//!   - **A2.** in f + 1 votes, this digest is pre-prepared in *v* or later.
//! - **B.** No digest, if the entry is prepared in none of 2f + 1 votes. It gets a null request, or stays free if rule A decides no later one.
//!
//! If neither applies, the primary waits for another vote. The paper's rule A3, that it has the requests, is in `vote_choice`.
//!
//! The paper takes *v* from the vote that has the digest prepared, and lets the same digest in a later view contradict it. The safety
//! argument needs neither, and without them fewer entries stay undecided.

use std::borrow::Borrow;

use qlab_bft::quorum::Quorum;
use qlab_bft::request::Requests;
use qlab_kernel::{Index, Term, mutant};
use qlab_keys::Digest;

use crate::message::{Proposal, Report, StableCheckpoint, ViewChange};

/// The checkpoint and the proposals with which a view begins. All replicas compute the same plan from the same votes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The latest stable checkpoint that any vote proves: the paper's *min-s*.
    pub stable: StableCheckpoint,
    /// The digests of the consecutive entries after it.
    pub digests: Vec<Digest>,
}

impl Plan {
    /// The last entry that the plan decides: the paper's *max-s*.
    #[must_use]
    pub const fn last(&self) -> Index {
        Index(self.stable.seq.0 + self.digests.len() as u64)
    }

    /// The digest of an entry; `None` outside the plan.
    #[must_use]
    pub fn digest_at(&self, seq: Index) -> Option<Digest> {
        self.digests.get(seq.0.checked_sub(self.stable.seq.0 + 1)? as usize).copied()
    }
}

/// The plan that follows from valid votes of distinct replicas. `None` if they are fewer than 2f + 1, or leave an entry undecided.
#[must_use]
pub fn plan<V: Borrow<ViewChange>>(votes: &[V], quorum: Quorum) -> Option<Plan> {
    if votes.len() < quorum.certificate() {
        return None;
    }
    let votes: Vec<&ViewChange> = votes.iter().map(Borrow::borrow).collect();
    let stable = votes.iter().map(|vote| &vote.stable).max_by_key(|stable| stable.seq)?.clone();
    let last = votes.iter().filter_map(|vote| vote.prepared().next_back()).map(|(seq, _)| seq.0).max();
    let mut decided = Vec::new();
    for seq in (stable.seq.0 + 1..=last.unwrap_or(0)).map(Index) {
        let entry = Entry::of(&votes, seq, quorum);
        let digest = entry.by_rule_a();
        if digest.is_none() && !entry.has_rule_b() {
            return None;
        }
        decided.push(digest);
    }
    while decided.pop_if(|digest| digest.is_none()).is_some() {}
    mutant!(SKIPPED_GAPS, { decided.retain(Option::is_some) });
    let null = *Requests::null().digest();
    Some(Plan { stable, digests: decided.into_iter().map(|digest| digest.unwrap_or(null)).collect() })
}

/// What the votes say about one entry.
pub(crate) struct Entry<'a> {
    /// One for each vote.
    reports: Vec<Option<&'a Report>>,
    quorum: Quorum,
}

impl<'a> Entry<'a> {
    pub(crate) fn of<V: Borrow<ViewChange>>(votes: &'a [V], seq: Index, quorum: Quorum) -> Self {
        Self { reports: votes.iter().map(|vote| vote.borrow().report(seq)).collect(), quorum }
    }

    /// What each vote reports as prepared.
    pub(crate) fn prepared(&self) -> impl Iterator<Item = Option<Proposal>> {
        self.reports.iter().map(|report| report.and_then(|report| report.prepared))
    }

    /// Any digest that satisfies the rule is safe. This takes the one of the highest view.
    fn by_rule_a(&self) -> Option<Digest> {
        let supported = self.prepared().flatten().filter_map(|Proposal { digest, .. }| {
            Some(Proposal { view: self.supported_in(&digest)?, digest })
        });
        supported.filter(|proposal| self.is_unopposed(proposal)).max().map(|proposal| proposal.digest)
    }

    /// Rule A1.
    fn is_unopposed(&self, proposal: &Proposal) -> bool {
        mutant!(OPPOSED_DIGEST, { return true });
        let allows = |prepared: &Option<Proposal>| {
            prepared
                .is_none_or(|prepared| prepared.digest == proposal.digest || prepared.view < proposal.view)
        };
        self.prepared().filter(allows).count() >= self.quorum.certificate()
    }

    /// The highest view for which a digest satisfies rule A2.
    pub(crate) fn supported_in(&self, digest: &Digest) -> Option<Term> {
        let views = self.reports.iter().flatten().filter_map(|report| report.pre_prepared_in(digest));
        let mut views: Vec<Term> = views.collect();
        views.sort_unstable();
        let needed = mutant!(self.quorum.weak(), UNSUPPORTED_DIGEST, self.quorum.faulty());
        views.into_iter().nth_back(needed - 1)
    }

    fn has_rule_b(&self) -> bool {
        let needed = mutant!(self.quorum.certificate(), EARLY_NULL, self.quorum.prepares());
        self.prepared().filter(Option::is_none).count() >= needed
    }
}

#[cfg(test)]
mod tests;
