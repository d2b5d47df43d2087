//! Votes for every digest in the three phases, and signatures that are valid for some receivers only.

use std::collections::BTreeSet;
use std::sync::Arc;

use qlab_kernel::{Effects, Input, NodeId, Time};
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::primaries::Place;
use super::{Forger, edit};
use crate::Pbft;
use crate::message::{Message, PrePrepare};

/// Votes for everything: a replica that votes for a digest receives a prepare and a commit for the same digest. Two such
/// attackers support each other without coordination.
#[derive(Debug)]
pub struct VotingForAll {
    forger: Forger,
    received: Vec<(NodeId, Place)>,
    voted: BTreeSet<(NodeId, Place)>,
}

impl VotingForAll {
    /// Acts as the replica of `forger`.
    #[must_use]
    pub const fn new(forger: Forger) -> Self {
        Self { forger, received: Vec::new(), voted: BTreeSet::new() }
    }
}

impl Byzantine<Pbft> for VotingForAll {
    fn receive(&mut self, input: Input<Message>) -> Option<Input<Message>> {
        if let Input::Message { from, message } = &input {
            let place = match message {
                Message::PrePrepare(PrePrepare { view, seq, requests, .. }) => {
                    Some((*view, *seq, *requests.digest()))
                }
                Message::Prepare { view, seq, digest, .. } | Message::Commit { view, seq, digest, .. } => {
                    Some((*view, *seq, *digest))
                }
                _ => None,
            };
            self.received.extend(place.map(|place| (*from, place)));
        }
        Some(input)
    }

    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, _: &mut Pcg32) {
        // The votes of the correct core are dropped, because they support one digest only.
        let is_vote = |message: &Message| matches!(message, Message::Prepare { .. } | Message::Commit { .. });
        edit(effects, |_, message| (!is_vote(&message)).then_some(message));
        for (from, place) in self.received.drain(..) {
            if !self.voted.insert((from, place)) {
                continue;
            }
            let (view, seq, digest) = place;
            if self.forger.primary(view) != self.forger.me {
                effects.send_early(from, Message::Prepare { view, seq, digest });
            }
            effects.send_early(from, Message::Commit { view, seq, digest });
        }
    }
}

/// Sends an invalid signature to some receivers and a valid one to others.
#[derive(Debug, Default)]
pub struct BadSignatures;

impl Byzantine<Pbft> for BadSignatures {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        edit(effects, |_, mut message| {
            let signature = match &mut message {
                Message::Checkpoint { signature, .. } => signature,
                Message::ViewChange(vote) => &mut Arc::make_mut(vote).signature,
                Message::NewView(new_view) => &mut Arc::make_mut(new_view).signature,
                _ => return Some(message),
            };
            signature.0[chance.random_range(0..64)] ^= u8::from(chance.random::<bool>());
            Some(message)
        });
    }
}
