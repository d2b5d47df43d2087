//! Byzantine replicas of PBFT. Each runs a correct core, whose inputs and messages a wrapper changes and signs with the replica's own keys.
//!
//! Under `slow-leader`, the throughput of `pbft` has a lower bound. With N < 1,024 requests outstanding, each is answered within T = client
//! timeout + four view timeouts + one agreement, unless later views fail too. So at least N / T are answered per second.
//!
//! | module | attacks |
//! |---|---|
//! | `adversary` | any message that can be built from what it has seen and the own key; withheld messages |
//! | `primaries` | proposals: conflicting, late, or without the requests of one client; votes that report either |
//! | `votes` | votes for every digest in the three phases; invalid signatures |
//! | `views` | the adversary with fixed tactics: constant view changes, false votes, false new views |
//! | `state` | wrong checkpoints, snapshot chunks, request bodies and answers to clients |
//! | `noise` | random misbehaviour: old messages, changed messages, silence |
//! | `measured` | those of measured runs |
//!
//! A Byzantine replica cannot sign for others. Everything else is allowed.

mod adversary;
pub(crate) mod measured;
mod noise;
mod primaries;
mod state;
mod views;
mod votes;

use qlab_bft::byzantine::{any_digest, edit};
use qlab_bft::quorum::Quorum;
use qlab_bft::request::{ClientRequest, Requests};
use qlab_kernel::{Batch, Effects, Index, Input, NodeId, NodeSet, Request, Sequence, SessionId, Term, Time};
use qlab_keys::{Digest, SIGNATURE_BYTES, Signature, Statement};
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::message::{Message, Report, StableCheckpoint, ViewChange, checkpoint_statement};
use crate::{Config, Pbft};

pub use adversary::Adversary;
pub use noise::{ChangedMessages, Replaying, Silent};
pub use primaries::{Censoring, DelayedProposals, Equivocating};
pub use state::{WrongAnswers, WrongBodies, WrongState};
pub use views::{ConstantViewChanges, FalseNewViews, FalseVotes};
pub use votes::{BadSignatures, VotingForAll};

/// The behaviour of a Byzantine replica.
pub type Behaviour = Box<dyn Byzantine<Pbft>>;

/// A replica with several behaviours switches between them after one burst in this many, on average.
const BURSTS_PER_BEHAVIOUR: u32 = 40;

/// Draws the [`Adversary`] in two of three cases. Otherwise draws one script, or up to four that alternate.
pub fn draw_behaviour(node: NodeId, nodes: usize, config: &Config, chance: &mut Pcg32) -> Option<Behaviour> {
    if chance.random_ratio(2, 3) {
        return draw_adversary(node, nodes, config, chance);
    }
    let forger = Forger { me: node, nodes, config: config.clone() };
    let count = [1, 1, 2, 4][chance.random_range(0..4)];
    let mut behaviours: Vec<Behaviour> = (0..count).map(|_| draw_script(&forger, chance)).collect();
    if count == 1 { behaviours.pop() } else { Some(Box::new(Alternating { behaviours, current: 0 })) }
}

/// Draws the [`Adversary`], and never a script.
pub fn draw_adversary(node: NodeId, nodes: usize, config: &Config, chance: &mut Pcg32) -> Option<Behaviour> {
    Some(Box::new(Adversary::drawn(Forger { me: node, nodes, config: config.clone() }, chance)))
}

/// Scripts do what the adversary does not: they delay, censor, corrupt bytes, and execute wrongly.
fn draw_script(forger: &Forger, chance: &mut Pcg32) -> Behaviour {
    let forger = forger.clone();
    match chance.random_range(0..7) {
        0 => Box::new(DelayedProposals::new(&forger.config, chance)),
        1 => Box::new(Censoring::drawn(chance)),
        2 => Box::new(WrongState::new(forger)),
        3 => Box::new(BadSignatures),
        4 => Box::new(WrongBodies::new(forger)),
        5 => Box::new(WrongAnswers),
        _ => Box::new(ChangedMessages::new(forger)),
    }
}

/// Creates messages that are signed with the keys of a Byzantine replica.
#[derive(Clone, Debug)]
pub struct Forger {
    /// The Byzantine replica.
    pub me: NodeId,
    /// Number of replicas in the cluster.
    pub nodes: usize,
    /// Holds the keys.
    pub config: Config,
}

impl Forger {
    fn sign(&self, statement: &Statement) -> Signature {
        self.config.keys.sign(self.me, statement)
    }

    fn quorum(&self) -> Quorum {
        Quorum::of(NodeSet::first(self.nodes))
    }

    fn primary(&self, view: Term) -> NodeId {
        self.quorum().primary(view)
    }

    fn peers(&self) -> NodeSet {
        NodeSet::first(self.nodes).without(self.me)
    }

    fn checkpoint(&self, seq: Index, digest: Digest) -> Message {
        Message::Checkpoint { seq, digest, signature: self.sign(&checkpoint_statement(seq, &digest)) }
    }

    fn vote(&self, view: Term, stable: StableCheckpoint, reports: Vec<Report>) -> ViewChange {
        ViewChange::signed(view, self.me, stable, reports, |statement| self.sign(statement))
    }
}

/// An entry with a request that its client has never made.
pub(crate) fn forged_requests() -> Requests {
    let request = Request::Write(Batch::of(SessionId::owned(0, 1), Sequence(1), &[b"forged"]));
    Requests::new(Vec::from_iter(ClientRequest::new(request, vec![0; SIGNATURE_BYTES].into())))
}

/// Several behaviours that alternate.
struct Alternating {
    behaviours: Vec<Behaviour>,
    current: usize,
}

impl Byzantine<Pbft> for Alternating {
    fn receive(&mut self, input: Input<Message>) -> Option<Input<Message>> {
        self.behaviours[self.current].receive(input)
    }

    fn rewrite(&mut self, now: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        if chance.random_ratio(1, BURSTS_PER_BEHAVIOUR) {
            self.current = chance.random_range(0..self.behaviours.len());
        }
        self.behaviours[self.current].rewrite(now, effects, chance);
    }
}

/// Looks up a behaviour by its name in a scenario.
#[cfg(feature = "simulation")]
pub(crate) fn behaviour_by_name(name: &str, forger: Forger) -> Option<Behaviour> {
    Some(match name {
        "equivocates" => Box::new(Equivocating::new(forger)),
        "votes-for-all" => Box::new(VotingForAll::new(forger)),
        "keeps-silent" => Box::new(Silent::to_all()),
        "sends-wrong-state" => Box::new(WrongState::new(forger)),
        "lies-to-clients" => Box::new(WrongAnswers),
        _ => return None,
    })
}
