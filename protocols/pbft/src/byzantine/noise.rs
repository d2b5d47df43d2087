//! Random misbehaviour: silence, old messages, changed messages.

use std::sync::Arc;

use qlab_kernel::{Effects, Index, NodeId, Outgoing, Term, Time, Wire};
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::{Forger, any_digest, edit};
use crate::Pbft;
use crate::message::{Message, PrePrepare};

/// Messages that are kept to be sent again.
const REMEMBERED_MAX: usize = 128;

/// Sends nothing to some replicas, or to all.
#[derive(Debug)]
pub struct Silent {
    /// Bit *n* is set if replica *n* receives nothing.
    to: u64,
}

impl Silent {
    /// Sends nothing to any replica.
    #[must_use]
    pub const fn to_all() -> Self {
        Self { to: u64::MAX }
    }

    /// Sends nothing to any replica, or to a random set of them.
    #[must_use]
    pub fn drawn(chance: &mut Pcg32) -> Self {
        if chance.random() { Self::to_all() } else { Self { to: chance.random() } }
    }
}

impl Byzantine<Pbft> for Silent {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, _: &mut Pcg32) {
        edit(effects, |to, message| (self.to >> to.0 & 1 == 0).then_some(message));
    }
}

/// Sends old messages again, to random replicas.
#[derive(Debug, Default)]
pub struct Replaying {
    remembered: Vec<Message>,
    receivers: Vec<NodeId>,
}

impl Byzantine<Pbft> for Replaying {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        let sends: Vec<Outgoing<Message>> = effects.take_sends().collect();
        for Outgoing { to, message, .. } in sends {
            if !self.receivers.contains(&to) {
                self.receivers.push(to);
            }
            if self.remembered.len() < REMEMBERED_MAX {
                self.remembered.push(message.clone());
            } else {
                self.remembered[chance.random_range(0..REMEMBERED_MAX)] = message.clone();
            }
            effects.send_early(to, message);
            if chance.random_bool(0.3) {
                let old = self.remembered[chance.random_range(0..self.remembered.len())].clone();
                effects.send_early(self.receivers[chance.random_range(0..self.receivers.len())], old);
            }
        }
    }
}

/// Changes its messages: flips a bit of the encoding, or changes a field and signs the message again.
#[derive(Debug)]
pub struct ChangedMessages {
    forger: Forger,
}

impl ChangedMessages {
    /// Signs with the keys of `forger`.
    #[must_use]
    pub const fn new(forger: Forger) -> Self {
        Self { forger }
    }

    fn change(&self, message: Message, chance: &mut Pcg32) -> Option<Message> {
        match chance.random_range(0..4) {
            0 | 1 => Some(message),
            2 => flipped(&message, chance),
            _ => Some(self.sign_another(message, chance)),
        }
    }

    /// Changes the view, the sequence number or the digest, and signs the result correctly.
    fn sign_another(&self, message: Message, chance: &mut Pcg32) -> Message {
        match message {
            Message::PrePrepare(PrePrepare { view, seq, requests, .. }) => Message::PrePrepare(PrePrepare {
                view: near_view(view, chance),
                seq: near(seq, chance),
                requests,
            }),
            Message::Prepare { view, seq, digest, .. } => {
                let digest = if chance.random() { digest } else { any_digest(chance) };
                Message::Prepare { view: near_view(view, chance), seq: near(seq, chance), digest }
            }
            Message::Commit { view, seq, digest, .. } => {
                let digest = if chance.random() { digest } else { any_digest(chance) };
                Message::Commit { view: near_view(view, chance), seq: near(seq, chance), digest }
            }
            Message::Checkpoint { seq, digest, .. } => self.forger.checkpoint(near(seq, chance), digest),
            Message::ViewChange(vote) => {
                let view = near_view(vote.view, chance);
                Message::ViewChange(Arc::new(self.forger.vote(
                    view,
                    vote.stable.clone(),
                    vote.reports.clone(),
                )))
            }
            Message::Status { view, active, stable, executed } => Message::Status {
                view: near_view(view, chance),
                active: active == chance.random::<bool>(),
                stable: near(stable, chance),
                executed: near(executed, chance),
            },
            other => other,
        }
    }
}

impl Byzantine<Pbft> for ChangedMessages {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Pbft>, chance: &mut Pcg32) {
        edit(effects, |_, message| self.change(message, chance));
    }
}

/// The message with one bit of its encoding flipped; `None` if the result cannot be decoded.
fn flipped(message: &Message, chance: &mut Pcg32) -> Option<Message> {
    let mut bytes = message.to_bytes();
    let place = chance.random_range(0..bytes.len());
    bytes[place] ^= 1 << chance.random_range(0..8);
    Message::decode_all(bytes.into()).ok()
}

fn near(seq: Index, chance: &mut Pcg32) -> Index {
    Index((seq.0 + chance.random_range(0..5)).saturating_sub(2))
}

fn near_view(view: Term, chance: &mut Pcg32) -> Term {
    Term((view.0 + chance.random_range(0..3)).saturating_sub(1))
}
