//! The general adversary. It records every proposal and signature that it sees, and sends messages that it builds from these and its own key.
//!
//! A replica gets a *turn* when it reports its status, and when any replica votes for a new view. In a turn, the adversary
//! builds messages for that replica's view and window. Its correct core only supplies ordinary messages, which may be withheld.
//!
//! | module | holds |
//! |---|---|
//! | `knowledge` | what the adversary has seen, and the proofs that follow from it |
//! | `tactics` | the choices that last for a view or longer |
//! | `budgets` | how many old requests it proposes and relays |
//! | `view_changes` | votes and new-view messages |
//! | `arbitrary` | messages of any kind, view and sequence number |

mod arbitrary;
mod budgets;
mod knowledge;
pub(super) mod tactics;
#[cfg(test)]
mod tests;
mod view_changes;

use std::collections::{BTreeMap, BTreeSet};

use qlab_bft::request::{ClientRequest, Requests};
use qlab_kernel::{Effects, Index, Input, NodeId, NodeSet, Term, Time};
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::primaries::Place;
use super::{Forger, edit, forged_requests};
use crate::Pbft;
use crate::message::{Message, NUMBERS_MAX, PrePrepare};
use budgets::Budgets;
use knowledge::Knowledge;
use tactics::{Tactics, VotedView};

/// Largest number of entries for which a backup gets proposals in one turn.
const PROPOSALS_MAX: u64 = 8;

/// A Byzantine replica that sends what it can build from what it has seen and its own key, to replicas of its choice.
#[derive(Debug)]
pub struct Adversary {
    forger: Forger,
    knowledge: Knowledge,
    tactics: Tactics,
    budgets: Budgets,
    /// Probability that the tactics are drawn again when a higher view is seen, in percent. Tactics under which nothing was
    /// executed in a whole view are kept.
    change_percent: u32,
    /// The highest view in `progress`.
    view: Term,
    /// The last entry that any replica had executed when `view` was first seen.
    executed: Index,
    progress: BTreeMap<NodeId, Progress>,
    /// The replicas that get a turn after this burst.
    turns: NodeSet,
    /// Replicas that have voted since their last status. Their further votes cause no turns: two adversaries would answer each
    /// other without end.
    voters: NodeSet,
    /// What other replicas have accepted in this burst.
    accepted: Vec<(NodeId, Place)>,
    /// The forged and invented bodies that replicas have asked for in this burst.
    fetches: Vec<(NodeId, Index, Requests)>,
    /// What the adversary has supported. It does so once, for the same reason.
    supported: BTreeSet<(NodeId, Place)>,
    /// The adversary's proposals as a primary. Backups must get equal ones, or no certificate could result.
    proposals: BTreeMap<Term, BTreeMap<Index, Requests>>,
    /// The first new-view message of each of its views, with the votes that it names.
    new_views: BTreeMap<Term, Vec<Message>>,
}

/// What a replica has last reported about itself.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    view: Term,
    /// Whether the replica has voted for `view` and not yet entered it.
    is_changing: bool,
    stable: Index,
    executed: Index,
}

impl Adversary {
    /// Signs with the keys of `forger`. Draws its budgets, its tactics, and how often it changes them: never, in some views, or in each view.
    #[must_use]
    pub fn drawn(forger: Forger, chance: &mut Pcg32) -> Self {
        let tactics = Tactics::drawn(forger.peers(), chance);
        let change_percent = pick(chance, &[0, 0, 50, 100]);
        Self { change_percent, budgets: Budgets::drawn(chance), ..Self::with(forger, tactics) }
    }

    /// An adversary that never changes its tactics.
    pub(super) const fn with(forger: Forger, tactics: Tactics) -> Self {
        Self {
            forger,
            knowledge: Knowledge::new(),
            tactics,
            budgets: Budgets::FIXED,
            change_percent: 0,
            view: Term::ZERO,
            executed: Index::ZERO,
            progress: BTreeMap::new(),
            turns: NodeSet::EMPTY,
            voters: NodeSet::EMPTY,
            accepted: Vec::new(),
            fetches: Vec::new(),
            supported: BTreeSet::new(),
            proposals: BTreeMap::new(),
            new_views: BTreeMap::new(),
        }
    }

    fn observe(&mut self, from: NodeId, message: &Message) {
        self.knowledge.record(from, message);
        let known = self.progress_of(from);
        match *message {
            // Another Byzantine replica may report numbers that would overflow.
            Message::Status { view, active, stable, executed }
                if view.0.max(stable.0).max(executed.0) < NUMBERS_MAX =>
            {
                self.progress.insert(from, Progress { view, is_changing: !active, stable, executed });
                self.turns.insert(from);
                self.voters.remove(from);
            }
            Message::ViewChange(ref vote)
                if vote.voter == from && (known.view.0 + 1..NUMBERS_MAX).contains(&vote.view.0) =>
            {
                self.progress.insert(from, Progress { view: vote.view, is_changing: true, ..known });
                if self.voters.insert(from) {
                    self.turns = self.forger.peers();
                }
            }
            Message::PrePrepare(PrePrepare { view, seq, ref requests, .. }) => {
                self.accepted.push((from, (view, seq, *requests.digest())));
            }
            Message::FetchBody { seq, digest } => {
                let invented = self.knowledge.invented.clone().filter(|_| self.tactics.served.contains(from));
                let asked = invented.into_iter().chain([forged_requests()]).find(|it| *it.digest() == digest);
                self.fetches.extend(asked.map(|requests| (from, seq, requests)));
            }
            Message::Prepare { view, seq, digest, .. } if from != self.forger.primary(view) => {
                self.accepted.push((from, (view, seq, digest)));
                // A new primary has sent no pre-prepare for the entries of its plan.
                self.accepted.push((self.forger.primary(view), (view, seq, digest)));
            }
            _ => {}
        }
    }

    fn progress_of(&self, node: NodeId) -> Progress {
        self.progress.get(&node).copied().unwrap_or_default()
    }

    fn change_tactics(&mut self, chance: &mut Pcg32) {
        let highest = self.progress.values().map(|progress| progress.view).max().unwrap_or_default();
        if highest <= std::mem::replace(&mut self.view, highest) {
            return;
        }
        let executed = self.progress.values().map(|progress| progress.executed).max().unwrap_or_default();
        if executed > std::mem::replace(&mut self.executed, executed)
            && chance.random_ratio(self.change_percent, 100)
        {
            self.tactics = Tactics::drawn(self.forger.peers(), chance);
        }
    }

    /// The messages of a replica's turn.
    fn turn(&mut self, to: NodeId, chance: &mut Pcg32) -> Vec<Message> {
        let (progress, tactics) = (self.progress_of(to), self.tactics);
        let mut messages = Vec::new();
        if tactics.leads && self.forger.primary(progress.view) == self.forger.me {
            if progress.is_changing {
                messages = self.begin_view(progress.view, chance);
            }
            messages.extend(self.propose(progress, chance));
        }
        if let Some(view) = self.voted_view(to, progress) {
            messages.push(Message::ViewChange(self.vote(
                view,
                tactics.checkpoint,
                tactics.certificates,
                chance,
            )));
        }
        for _ in 0..tactics.arbitrary_messages {
            messages.extend(self.arbitrary(progress, chance));
        }
        messages
    }

    /// A new-view message and its votes: the same for all backups, unless the adversary equivocates.
    fn begin_view(&mut self, view: Term, chance: &mut Pcg32) -> Vec<Message> {
        let other = self.new_view(view, chance);
        if other.is_empty() || chance.random_ratio(self.tactics.equivocation_percent, 100) {
            return other;
        }
        self.new_views.entry(view).or_insert(other).clone()
    }

    /// Pre-prepares for a backup's window, whatever the view's plan says and whatever the backup has executed.
    fn propose(&mut self, progress: Progress, chance: &mut Pcg32) -> Vec<Message> {
        let Progress { view, stable, executed, .. } = progress;
        let first = stable.0.max(executed.0.saturating_sub(PROPOSALS_MAX / 2)) + 1;
        let entries = (first..=stable.0 + self.window()).take(PROPOSALS_MAX as usize).map(Index);
        let propose = |seq| {
            let other = self.any_body(chance);
            let proposals = self.proposals.entry(view).or_default();
            if proposals.len() < self.budgets.entries {
                let repeated = self.knowledge.latest_request.as_ref().filter(|_| self.budgets.repeats);
                proposals
                    .entry(seq)
                    .or_insert_with(|| repeated.map_or(other.clone(), |it| Requests::new(vec![it.clone()])));
            }
            let common = proposals.get(&seq)?.clone();
            let equivocates = chance.random_ratio(self.tactics.equivocation_percent, 100);
            Some(Message::PrePrepare(PrePrepare {
                view,
                seq,
                requests: if equivocates { other } else { common },
            }))
        };
        entries.filter_map(propose).collect()
    }

    fn voted_view(&self, to: NodeId, progress: Progress) -> Option<Term> {
        let next = if progress.is_changing { progress.view } else { progress.view.next() };
        match self.tactics.votes? {
            VotedView::Highest => Some(self.view).filter(|view| *view >= next),
            VotedView::Next => Some(next),
            VotedView::NextOfReceiver => (next.0..).map(Term).find(|view| self.forger.primary(*view) == to),
        }
    }

    /// Sends a prepare and a commit for what each replica has accepted.
    fn support(&mut self, effects: &mut Effects<Pbft>) {
        let is_new = |accepted: &(NodeId, Place)| {
            self.tactics.supports && accepted.0 != self.forger.me && self.supported.insert(*accepted)
        };
        for (to, (view, seq, digest)) in self.accepted.drain(..).filter(is_new) {
            if self.forger.primary(view) != self.forger.me {
                effects.send_early(to, Message::Prepare { view, seq, digest });
            }
            effects.send_early(to, Message::Commit { view, seq, digest });
        }
    }

    const fn window(&self) -> u64 {
        self.forger.config.log_window as u64
    }
}

impl Byzantine<Pbft> for Adversary {
    fn receive(&mut self, input: Input<Message>) -> Option<Input<Message>> {
        match &input {
            Input::Message { from, message } => self.observe(*from, message),
            Input::Request { request, proof, .. } => {
                if let Some(request) = ClientRequest::new(request.clone(), proof.clone()) {
                    self.knowledge.record_request(&request);
                }
            }
            _ => {}
        }
        Some(input)
    }

    fn rewrite(&mut self, now: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        self.change_tactics(chance);
        edit(effects, |to, message| {
            self.knowledge.record(self.forger.me, &message);
            self.tactics.passes(to, &message).then_some(message)
        });
        self.support(effects);
        for (to, seq, requests) in self.fetches.drain(..) {
            effects.send_early(to, Message::Body { seq, requests });
        }
        self.flood(now, effects, chance);
        for to in std::mem::take(&mut self.turns).iter() {
            self.turn(to, chance).into_iter().for_each(|message| effects.send_early(to, message));
        }
    }
}

/// Draws one of the choices.
fn pick<T: Copy>(chance: &mut Pcg32, choices: &[T]) -> T {
    choices[chance.random_range(0..choices.len())]
}
