//! The choices that the adversary keeps for a view or longer.
//!
//! Most attacks need the same choice many times in a row, such as a message that is never sent. A new choice for each message would
//! hardly ever give that (Groce et al., Swarm Testing, ISSTA 2012).

use qlab_kernel::{NodeId, NodeSet};
use rand::RngExt;
use rand_pcg::Pcg32;

use super::pick;
use crate::message::Message;

/// What the adversary withholds, and what it sends instead.
#[derive(Clone, Copy, Debug)]
pub(in crate::byzantine) struct Tactics {
    /// For each [`Kind`], whether the messages of the correct core are withheld.
    pub(in crate::byzantine) withholds: [bool; KINDS],
    /// Replicas from which nothing is withheld.
    pub(in crate::byzantine) spared: NodeSet,
    /// Whether each replica gets a prepare and a commit for every digest that it has accepted.
    pub(in crate::byzantine) supports: bool,
    /// The view for which the adversary builds votes. With `None`, only the correct core votes.
    pub(in crate::byzantine) votes: Option<VotedView>,
    /// The checkpoint in these votes.
    pub(in crate::byzantine) checkpoint: Evidence,
    /// The certificate of each entry in these votes.
    pub(in crate::byzantine) certificates: Evidence,
    /// Whether these votes report every known digest as pre-prepared in the last view.
    pub(in crate::byzantine) pre_prepares_all: bool,
    /// Whether these votes report an entry that no primary has proposed, as prepared and pre-prepared in the last view. Its request is
    /// genuine. They do so for the first and the last entry of their window.
    pub(in crate::byzantine) invents: bool,
    /// The replicas that get the requests of that entry when they ask.
    pub(in crate::byzantine) served: NodeSet,
    /// Whether the adversary builds the new-view messages of its views, and proposes for every entry in a backup's window.
    pub(in crate::byzantine) leads: bool,
    /// Percentage of the new-view messages that name too few votes, or wrong ones.
    pub(in crate::byzantine) false_new_view_percent: u32,
    /// Percentage of the proposals and new-view messages that differ from those for the other backups.
    pub(in crate::byzantine) equivocation_percent: u32,
    /// Number of arbitrary messages in each turn.
    pub(in crate::byzantine) arbitrary_messages: usize,
}

/// The view of a vote, relative to its receiver.
#[derive(Clone, Copy, Debug)]
pub(in crate::byzantine) enum VotedView {
    /// The highest view that another replica has voted for or entered.
    Highest,
    /// The first view that has not begun at the receiver.
    Next,
    /// The first of these views whose primary is the receiver.
    NextOfReceiver,
}

/// Which one of the provable checkpoints, or of the known proposals for an entry, a vote reports.
#[derive(Clone, Copy, Debug)]
pub(in crate::byzantine) enum Evidence {
    Omitted,
    Newest,
    Oldest,
    /// Any of them, or none.
    Any,
    /// A checkpoint whose signatures are made with the wrong key, or any digest as prepared in the last view.
    Forged,
}

/// Messages that are withheld together.
#[derive(Clone, Copy, Debug)]
enum Kind {
    PrePrepare,
    Prepare,
    Commit,
    Checkpoint,
    ViewChange,
    NewView,
    Transfer,
    Other,
}

pub(in crate::byzantine) const KINDS: usize = Kind::Other as usize + 1;

impl Tactics {
    /// The adversary acts as a correct replica.
    pub(in crate::byzantine) const CORRECT: Self = Self {
        withholds: [false; KINDS],
        spared: NodeSet::EMPTY,
        supports: false,
        votes: None,
        checkpoint: Evidence::Newest,
        certificates: Evidence::Newest,
        pre_prepares_all: false,
        invents: false,
        served: NodeSet::EMPTY,
        leads: false,
        false_new_view_percent: 0,
        equivocation_percent: 0,
        arbitrary_messages: 0,
    };

    pub(super) fn drawn(peers: NodeSet, chance: &mut Pcg32) -> Self {
        use Evidence::{Any, Forged, Newest, Oldest, Omitted};
        use VotedView::{Highest, Next, NextOfReceiver};

        // Common probabilities, so that an adversary that withholds everything or tries everything is not rare.
        let (withheld, active) = (pick(chance, &[0.2, 0.5, 0.8, 1.0]), pick(chance, &[0.1, 0.5, 0.9]));
        let spared = pick(chance, &[0.0, 0.0, 0.0, 0.5]);
        let withholds: [bool; KINDS] = std::array::from_fn(|_| chance.random_bool(withheld));
        // A vote with the proof would disclose a checkpoint that is withheld.
        let hides_checkpoint = withholds[Kind::Checkpoint as usize] && chance.random_ratio(2, 3);
        Self {
            withholds,
            spared: peers.iter().filter(|_| chance.random_bool(spared)).collect(),
            supports: chance.random_bool(active),
            votes: pick(
                chance,
                &[None, Some(Highest), Some(Next), Some(NextOfReceiver), Some(NextOfReceiver)],
            ),
            checkpoint: if hides_checkpoint {
                Omitted
            } else {
                pick(chance, &[Omitted, Newest, Newest, Newest, Any, Forged])
            },
            certificates: pick(chance, &[Omitted, Newest, Newest, Oldest, Any, Forged, Forged]),
            pre_prepares_all: chance.random(),
            invents: chance.random_ratio(1, 3),
            served: peers.iter().filter(|_| chance.random()).collect(),
            leads: chance.random_bool(active),
            false_new_view_percent: pick(chance, &[0, 0, 50]),
            equivocation_percent: pick(chance, &[0, 0, 40]),
            arbitrary_messages: if chance.random_bool(active) { pick(chance, &[0, 1, 4]) } else { 0 },
        }
    }

    /// Whether a message of the correct core is sent. Those that the adversary builds itself are not.
    pub(super) fn passes(&self, to: NodeId, message: &Message) -> bool {
        let kind = Kind::of(message);
        let is_replaced = match kind {
            Kind::ViewChange => self.votes.is_some(),
            Kind::PrePrepare | Kind::NewView => self.leads,
            Kind::Prepare | Kind::Commit => self.supports,
            Kind::Checkpoint | Kind::Transfer | Kind::Other => false,
        };
        !is_replaced && (!self.withholds[kind as usize] || self.spared.contains(to))
    }
}

impl Kind {
    const fn of(message: &Message) -> Self {
        match message {
            Message::PrePrepare(_) => Self::PrePrepare,
            Message::Prepare { .. } => Self::Prepare,
            Message::Commit { .. } => Self::Commit,
            Message::Checkpoint { .. } | Message::Stable(_) => Self::Checkpoint,
            Message::ViewChange(_) => Self::ViewChange,
            Message::NewView(_) => Self::NewView,
            Message::Body { .. }
            | Message::Executed { .. }
            | Message::State { .. }
            | Message::StateHashes { .. } => Self::Transfer,
            _ => Self::Other,
        }
    }
}
