//! Attacks by primaries: conflicting proposals for different backups, late proposals, none with requests of one client.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use qlab_bft::byzantine::commands_of;
use qlab_bft::request::Requests;
use qlab_kernel::{Effects, Index, Input, NodeId, NodeSet, Term, Time};
use qlab_keys::Digest;
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::measured::relayed;
use super::{Forger, VotingForAll, edit};
use crate::message::{Message, PrePrepare, Proposal, Report, ViewChange};
use crate::{Config, Pbft};

/// One of the clients below this number is censored: low numbers are the most likely to exist in a world.
const CENSORED_MAX: u16 = 3;

/// Number of accepted digests that an equivocating primary remembers.
const REMEMBERED_MAX: usize = 256;

/// Proposes different requests to different replicas for the same entry, and votes for both. In a view change, it reports as prepared
/// whatever other replicas have accepted.
#[derive(Debug)]
pub struct Equivocating {
    forger: Forger,
    voting: VotingForAll,
    /// What other replicas have accepted.
    accepted: BTreeSet<Place>,
    /// Receivers of the alternative proposal in every view; `None` if they are drawn for each view.
    fixed_receivers: Option<NodeSet>,
    /// For each view: whether a replica receives the alternative proposal, by replica.
    receivers: BTreeMap<Term, Vec<bool>>,
}

impl Equivocating {
    /// Signs with the keys of `forger`. The receivers of the alternative proposal are drawn at random in each view.
    #[must_use]
    pub fn new(forger: Forger) -> Self {
        Self {
            voting: VotingForAll::new(forger.clone()),
            forger,
            accepted: BTreeSet::new(),
            fixed_receivers: None,
            receivers: BTreeMap::new(),
        }
    }

    /// Sends the alternative proposal to the replicas in `receivers`.
    #[must_use]
    pub(crate) fn with_alternative_for(forger: Forger, receivers: NodeSet) -> Self {
        Self { fixed_receivers: Some(receivers), ..Self::new(forger) }
    }

    fn is_receiver(&mut self, view: Term, to: NodeId, chance: &mut Pcg32) -> bool {
        if let Some(receivers) = self.fixed_receivers {
            return receivers.contains(to);
        }
        let nodes = self.forger.nodes;
        let receivers =
            self.receivers.entry(view).or_insert_with(|| (0..nodes).map(|_| chance.random()).collect());
        receivers[usize::from(to.0)]
    }

    /// The vote with certificates for a random choice of the digests that other replicas have accepted.
    fn falsify(&self, vote: &ViewChange, chance: &mut Pcg32) -> ViewChange {
        let mut reports: BTreeMap<Index, Report> =
            vote.reports.iter().map(|it| (it.seq, it.clone())).collect();
        for &(view, seq, digest) in &self.accepted {
            if view < vote.view && seq > vote.stable.seq && chance.random() {
                reports.insert(
                    seq,
                    Report { seq, prepared: Some(Proposal { view, digest }), pre_prepared: Vec::new() },
                );
            }
        }
        self.forger.vote(vote.view, vote.stable.clone(), reports.into_values().collect())
    }
}

impl Byzantine<Pbft> for Equivocating {
    fn receive(&mut self, input: Input<Message>) -> Option<Input<Message>> {
        if let Input::Message { message, .. } = &input
            && let Some(place) = acceptance(message)
        {
            self.accepted.insert(place);
            if self.accepted.len() > REMEMBERED_MAX {
                self.accepted.pop_first();
            }
        }
        self.voting.receive(input)
    }

    fn rewrite(&mut self, now: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        self.voting.rewrite(now, effects, chance);
        edit(effects, |to, message| {
            Some(match message {
                Message::PrePrepare(PrePrepare { view, seq, requests, .. })
                    if self.forger.primary(view) == self.forger.me && self.is_receiver(view, to, chance) =>
                {
                    Message::PrePrepare(PrePrepare { view, seq, requests: alternative_to(&requests) })
                }
                Message::ViewChange(vote) if vote.voter == self.forger.me => {
                    Message::ViewChange(Arc::new(self.falsify(&vote, chance)))
                }
                other => other,
            })
        });
    }
}

/// What a pre-prepare or prepare accepts.
pub(super) fn acceptance(message: &Message) -> Option<Place> {
    match message {
        Message::PrePrepare(PrePrepare { view, seq, requests }) => Some((*view, *seq, *requests.digest())),
        Message::Prepare { view, seq, digest } => Some((*view, *seq, *digest)),
        _ => None,
    }
}

/// The same requests in reverse order, or none if there are fewer than two.
fn alternative_to(requests: &Requests) -> Requests {
    let mut list: Vec<_> = requests.iter().cloned().collect();
    if list.len() < 2 {
        return Requests::null();
    }
    list.reverse();
    Requests::new(list)
}

/// Delays its proposals by 40 to 99 % of the view timeout.
#[derive(Debug)]
pub struct DelayedProposals {
    delay: Duration,
    held: VecDeque<(Time, NodeId, Message)>,
}

impl DelayedProposals {
    /// Draws a delay below the view timeout of `config`.
    #[must_use]
    pub fn new(config: &Config, chance: &mut Pcg32) -> Self {
        let percent = chance.random_range(40..100);
        Self { delay: config.view_timeout * percent / 100, held: VecDeque::new() }
    }
}

impl Byzantine<Pbft> for DelayedProposals {
    fn rewrite(&mut self, now: Time, effects: &mut Effects<Pbft>, _: &mut Pcg32) {
        let (at, held) = (now + self.delay, &mut self.held);
        edit(effects, |to, message| {
            if let Message::PrePrepare(_) = message {
                held.push_back((at, to, message));
                return None;
            }
            Some(message)
        });
        while let Some((_, to, message)) = self.held.pop_front_if(|(at, ..)| *at <= now) {
            effects.send_early(to, message);
        }
    }
}

/// Ignores the requests of one client.
#[derive(Debug)]
pub struct Censoring {
    client: u16,
}

impl Censoring {
    /// Ignores one of the first clients.
    #[must_use]
    pub fn drawn(chance: &mut Pcg32) -> Self {
        Self { client: chance.random_range(0..CENSORED_MAX) }
    }
}

impl Byzantine<Pbft> for Censoring {
    fn receive(&mut self, input: Input<Message>) -> Option<Input<Message>> {
        let client = commands_of(&input, relayed)
            .and_then(|batch| batch.bursts().next())
            .map(|burst| burst.session.owner());
        (client != Some(self.client)).then_some(input)
    }

    fn rewrite(&mut self, _: Time, _: &mut Effects<Pbft>, _: &mut Pcg32) {}
}

/// What a vote is for: view, sequence number and digest.
pub(super) type Place = (Term, Index, Digest);
