//! The votes and new-view messages that the adversary builds.

use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::{Index, Term};
use qlab_keys::Digest;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_pcg::Pcg32;

use super::tactics::Evidence;
use super::{Adversary, pick};
use crate::byzantine::any_digest;
use crate::message::{Message, NewView, StableCheckpoint, ViewChange};
use crate::new_view::plan;

impl Adversary {
    /// A vote of the adversary. It is valid unless its evidence is forged.
    pub(super) fn vote(
        &self,
        view: Term,
        checkpoint: Evidence,
        certificates: Evidence,
        chance: &mut Pcg32,
    ) -> Arc<ViewChange> {
        let (forger, knowledge) = (&self.forger, &self.knowledge);
        let stable = self.stable(checkpoint, chance);
        let window = (stable.seq.0 + 1..=stable.seq.0 + self.window()).map(Index);
        let prepared = window.filter_map(|seq| {
            let provable = knowledge.provable_entries(forger, seq, view);
            let forge = |chance: &mut Pcg32| {
                let is_next = seq == stable.seq.next();
                (is_next || !provable.is_empty())
                    .then(|| (Term(view.0.saturating_sub(1)), self.digest(chance)))
            };
            Some(knowledge.prepared(forger, seq, choose(certificates, &provable, forge, chance)?))
        });
        let prepared = prepared.collect();
        Arc::new(forger.vote(view, stable, prepared))
    }

    /// A vote with any valid evidence.
    pub(super) fn any_vote(&self, view: Term, chance: &mut Pcg32) -> Arc<ViewChange> {
        let valid = [Evidence::Omitted, Evidence::Newest, Evidence::Newest, Evidence::Any];
        self.vote(view, pick(chance, &valid), pick(chance, &valid), chance)
    }

    pub(super) fn stable(&self, evidence: Evidence, chance: &mut Pcg32) -> StableCheckpoint {
        let provable = self.knowledge.provable_checkpoints(&self.forger);
        let newest = provable.last().map_or(Index::ZERO, |(seq, _)| *seq);
        let forge = |chance: &mut Pcg32| Some((newest.next(), any_digest(chance)));
        let chosen = choose(evidence, &provable, forge, chance);
        chosen.map(|checkpoint| self.knowledge.stable(&self.forger, checkpoint)).unwrap_or_default()
    }

    /// A new-view message from a vote of the adversary and any 2f others, followed by these votes. Empty if fewer are known.
    pub(super) fn new_view(&self, view: Term, chance: &mut Pcg32) -> Vec<Message> {
        let mut votes = self.knowledge.votes_of_others(&self.forger, view);
        // Another Byzantine replica may report any sequence number, and a plan has a proposal for each one before it. A vote that is
        // just beyond its window stays: backups must refuse it.
        votes.retain(|vote| {
            vote.prepared.iter().all(|it| it.seq.0.saturating_sub(vote.stable.seq.0) <= 4 * self.window())
        });
        votes.shuffle(chance);
        votes.truncate(self.forger.quorum().certificate() - 1);
        votes.push(self.any_vote(view, chance));
        votes.sort_unstable_by_key(|vote| vote.voter);
        let Some(plan) = plan(&votes, self.forger.quorum().certificate()) else { return Vec::new() };
        let mut named: Vec<_> = votes.iter().map(|vote| (vote.voter, vote.digest())).collect();
        let (next, mut proposals) = (plan.last().next(), plan.proposals);
        if chance.random_ratio(self.tactics.false_new_view_percent, 100) {
            let null = *Requests::null().digest();
            match chance.random_range(0..6) {
                0 => drop(proposals.pop()),
                1 => proposals.push((next, self.digest(chance))),
                2 => proposals.iter_mut().for_each(|(_, digest)| *digest = null),
                3 => drop(named.pop()),
                4 => named = vec![named[0]; named.len()],
                _ => named[0].1 = any_digest(chance),
            }
        }
        let new_view =
            Message::NewView(Arc::new(NewView::signed(view, named, &proposals, |it| self.forger.sign(it))));
        std::iter::once(new_view).chain(votes.into_iter().map(Message::ViewChange)).collect()
    }
}

/// One of the `provable` checkpoints or certificates, which are in order of age, or the result of `forge`.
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
