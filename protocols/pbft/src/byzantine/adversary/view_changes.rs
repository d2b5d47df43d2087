//! The votes and new-view messages that the adversary builds.

use std::sync::Arc;

use qlab_kernel::{Index, Term};
use qlab_keys::Digest;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_pcg::Pcg32;

use super::tactics::Evidence;
use super::{Adversary, pick};
use crate::byzantine::{any_digest, forged_requests};
use crate::message::{Message, NewView, Proposal, Report, StableCheckpoint, ViewChange};

impl Adversary {
    /// A vote of the adversary. It is valid unless its checkpoint is forged: no replica can check its reports.
    pub(super) fn vote(
        &self,
        view: Term,
        checkpoint: Evidence,
        certificates: Evidence,
        chance: &mut Pcg32,
    ) -> Arc<ViewChange> {
        let stable = self.stable(checkpoint, chance);
        let window = (stable.seq.0 + 1..=stable.seq.0 + self.window()).map(Index);
        let latest = Term(view.0.saturating_sub(1));
        let reports = window.filter_map(|seq| {
            if let Some(invented) = &self.knowledge.invented
                && self.tactics.invents
                && [1, self.window()].contains(&(seq.0 - stable.seq.0))
            {
                let proposal = Proposal { view: latest, digest: *invented.digest() };
                return Some(Report { seq, prepared: Some(proposal), pre_prepared: vec![proposal] });
            }
            let known = self.knowledge.proposals(seq, view);
            let forge = |chance: &mut Pcg32| {
                let digests = [self.digest_at(seq, chance), *forged_requests().digest()];
                (seq == stable.seq.next() || !known.is_empty()).then(|| (latest, pick(chance, &digests)))
            };
            let prepared =
                choose(certificates, &known, forge, chance).map(|(view, digest)| Proposal { view, digest });
            // Support for every digest in the highest view lets a plan take as many as its rules allow.
            let supported =
                known.iter().filter(|_| self.tactics.pre_prepares_all).take(self.forger.nodes - 1);
            let pre_prepared =
                Vec::from_iter(supported.map(|&(_, digest)| Proposal { view: latest, digest }));
            (prepared.is_some() || !pre_prepared.is_empty()).then_some(Report { seq, prepared, pre_prepared })
        });
        let reports = reports.collect();
        Arc::new(self.forger.vote(view, stable, reports))
    }

    /// A vote with a valid checkpoint and any reports.
    pub(super) fn any_vote(&self, view: Term, chance: &mut Pcg32) -> Arc<ViewChange> {
        use Evidence::{Any, Forged, Newest, Omitted};

        self.vote(
            view,
            pick(chance, &[Omitted, Newest, Newest, Any]),
            pick(chance, &[Omitted, Newest, Any, Forged]),
            chance,
        )
    }

    pub(super) fn stable(&self, evidence: Evidence, chance: &mut Pcg32) -> StableCheckpoint {
        let provable = self.knowledge.provable_checkpoints(&self.forger);
        let newest = provable.last().map_or(Index::ZERO, |(seq, _)| *seq);
        let forge = |chance: &mut Pcg32| Some((newest.next(), any_digest(chance)));
        let chosen = choose(evidence, &provable, forge, chance);
        chosen.map(|checkpoint| self.knowledge.stable(&self.forger, checkpoint)).unwrap_or_default()
    }

    /// A new-view message from a vote of the adversary and 2f or more others, followed by these votes. Empty if fewer are known. The
    /// votes may leave an entry undecided.
    pub(super) fn new_view(&self, view: Term, chance: &mut Pcg32) -> Vec<Message> {
        let (mut votes, needed) =
            (self.knowledge.votes_of_others(&self.forger, view), self.forger.quorum().prepares());
        if votes.len() < needed {
            return Vec::new();
        }
        votes.shuffle(chance);
        votes.truncate(pick(chance, &[needed, needed, votes.len()]));
        votes.push(self.any_vote(view, chance));
        votes.sort_unstable_by_key(|vote| vote.voter);
        let mut named: Vec<_> = votes.iter().map(|vote| (vote.voter, vote.digest())).collect();
        if chance.random_ratio(self.tactics.false_new_view_percent, 100) {
            match chance.random_range(0..3) {
                0 => drop(named.pop()),
                1 => named = vec![named[0]; named.len()],
                _ => named[0].1 = any_digest(chance),
            }
        }
        let new_view = Message::NewView(Arc::new(NewView::signed(view, named, |it| self.forger.sign(it))));
        std::iter::once(new_view).chain(votes.into_iter().map(Message::ViewChange)).collect()
    }
}

/// One of the `provable` checkpoints or known proposals, which are in order of age, or the result of `forge`.
fn choose<T: Copy>(
    evidence: Evidence,
    provable: &[(T, Digest)],
    forge: impl FnOnce(&mut Pcg32) -> Option<(T, Digest)>,
    chance: &mut Pcg32,
) -> Option<(T, Digest)> {
    match evidence {
        Evidence::Omitted => None,
        Evidence::Newest => provable.last().copied(),
        Evidence::Oldest => provable.first().copied(),
        Evidence::Any => provable.choose(chance).copied().filter(|_| chance.random_ratio(3, 4)),
        Evidence::Forged => forge(chance),
    }
}
