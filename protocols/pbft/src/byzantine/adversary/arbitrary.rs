//! Arbitrary messages: any kind, with old and future views and sequence numbers, and any content that the adversary knows.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::{Index, Term};
use qlab_keys::Digest;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::tactics::Evidence;
use super::{Adversary, Progress, pick};
use crate::byzantine::any_digest;
use crate::message::{Message, PrePrepare, ViewChange};

/// Copies of a request for data that exceed a small budget.
const FLOOD_COPIES: usize = 12;

impl Adversary {
    /// A message for a replica with this progress; several if it is a new view or a flood. Empty if the adversary lacks the drawn content.
    pub(super) fn arbitrary(&mut self, progress: Progress, chance: &mut Pcg32) -> Vec<Message> {
        let (view, seq) = (any_view(progress.view, chance), self.any_seq(progress, chance));
        if chance.random_ratio(1, 16) {
            return self.new_view(view, chance);
        }
        let message = self.arbitrary_at(view, seq, chance);
        self.budgets.relays -= usize::from(matches!(message, Some(Message::Relay(_))));
        let fetches = matches!(
            message,
            Some(Message::FetchVotes { .. } | Message::FetchBody { .. } | Message::FetchState { .. })
        );
        let copies = if fetches && chance.random_ratio(1, 16) { FLOOD_COPIES } else { 1 };
        std::iter::repeat_n(message, copies).flatten().collect()
    }

    fn arbitrary_at(&self, view: Term, seq: Index, chance: &mut Pcg32) -> Option<Message> {
        let (forger, knowledge) = (&self.forger, &self.knowledge);
        let digest = self.digest_at(seq, chance);
        Some(match chance.random_range(0..18) {
            0 | 1 => Message::PrePrepare(PrePrepare { view, seq, requests: self.any_body(chance) }),
            2 => Message::Prepare { view, seq, digest },
            3 => Message::Commit { view, seq, digest },
            4 => {
                let (seq, digest) = any_of(&knowledge.checkpoints, chance)?.0;
                forger.checkpoint(*seq, if chance.random() { *digest } else { any_digest(chance) })
            }
            5 => {
                let evidence = pick(chance, &[Evidence::Newest, Evidence::Any, Evidence::Forged]);
                Message::Stable(self.stable(evidence, chance))
            }
            6 => Message::ViewChange(self.any_vote(view, chance)),
            7 => Message::ViewChange(self.vote_of_any_replica(view, chance)?),
            8 => Message::NewView(Arc::clone(any_of(&knowledge.new_views, chance)?.1)),
            9 => Message::Executed { first: seq, digests: vec![digest, self.digest_at(seq.next(), chance)] },
            10 => Message::Body { seq, requests: self.any_body(chance) },
            11 if self.budgets.relays > 0 => Message::Relay(any_of(&knowledge.requests, chance)?.1.clone()),
            11 | 12 => Message::Doubt { request: any_of(&knowledge.requests, chance)?.1.copy_digest() },
            13 => Message::Vouch { request: any_of(&knowledge.requests, chance)?.1.copy_digest() },
            14 => Message::FetchVotes { view },
            15 => Message::FetchBody { seq, digest },
            16 => {
                Message::FetchState { seq, have_bytes: chance.random_range(0..64), hashes: chance.random() }
            }
            _ => {
                let stable = Index(chance.random_range(0..=seq.0));
                Message::Status { view, active: chance.random(), stable, executed: seq }
            }
        })
    }

    /// A recorded vote: unchanged, or for `view` without its reports and signed with the adversary's key.
    fn vote_of_any_replica(&self, view: Term, chance: &mut Pcg32) -> Option<Arc<ViewChange>> {
        let mut vote = ViewChange::clone(any_of(&self.knowledge.votes, chance)?.1);
        if chance.random() {
            (vote.view, vote.reports) = (view, Vec::new());
            vote.signature = self.forger.sign(&vote.digest());
        }
        Some(Arc::new(vote))
    }

    /// Mostly the next entries of the receiver. Otherwise any entry up to just above its window.
    fn any_seq(&self, progress: Progress, chance: &mut Pcg32) -> Index {
        let (next, above) = (progress.executed.0 + 1, progress.stable.0 + self.window() + 1);
        let (first, last) =
            pick(chance, &[(next, next), (next, next + 2), (progress.stable.0, above), (1, above)]);
        Index(chance.random_range(first..=last))
    }

    /// A null request, a recorded body, or a new body with a recorded request.
    pub(super) fn any_body(&self, chance: &mut Pcg32) -> Requests {
        let body = match chance.random_range(0..4) {
            0 => None,
            1 => any_of(&self.knowledge.bodies, chance).map(|(_, body)| body.clone()),
            _ => any_of(&self.knowledge.requests, chance).map(|(_, it)| Requests::new(vec![it.clone()])),
        };
        body.unwrap_or_else(Requests::null)
    }

    /// The digest of any body, or one of no body.
    fn digest(&self, chance: &mut Pcg32) -> Digest {
        if chance.random() { *self.any_body(chance).digest() } else { any_digest(chance) }
    }

    /// Mostly a digest that was proposed for this entry.
    pub(super) fn digest_at(&self, seq: Index, chance: &mut Pcg32) -> Digest {
        let proposed = self.knowledge.bodies.range((seq, Digest::default())..(seq.next(), Digest::default()));
        let digests: Vec<Digest> = proposed.map(|((_, digest), _)| *digest).collect();
        if digests.is_empty() || chance.random_ratio(1, 4) {
            self.digest(chance)
        } else {
            pick(chance, &digests)
        }
    }
}

/// Mostly the receiver's view or the next. Otherwise an old view, or one far ahead.
fn any_view(view: Term, chance: &mut Pcg32) -> Term {
    let (old, ahead) = (chance.random_range(0..=view.0), view.0 + pick(chance, &[2, 3, 4, 1000]));
    Term(pick(chance, &[view.0, view.0, view.0, view.0, view.0 + 1, view.0 + 1, old, ahead]))
}

fn any_of<'a, K, V>(map: &'a BTreeMap<K, V>, chance: &mut Pcg32) -> Option<(&'a K, &'a V)> {
    map.iter().nth(chance.random_range(0..map.len().max(1)))
}
