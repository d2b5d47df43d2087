//! The behaviours of a Byzantine replica in a measured run. Simulations draw them, too.

use qlab_bft::byzantine::{Censoring, Silent, Slow, edit, with_invalid_proofs};
use qlab_bft::request::Requests;
use qlab_kernel::{Batch, Effects, NodeId, Seat, Time};
use qlab_system::{Behaviour, Byzantine};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::Jolteon;
use crate::block::Block;
use crate::certificate::Signable;
use crate::config::Config;
use crate::message::{Message, Record};
use crate::rounds::Rotation;

pub(crate) fn begin(behaviour: Behaviour, seat: Seat, config: &Config) -> Box<dyn Byzantine<Jolteon>> {
    match behaviour {
        Behaviour::Silent => {
            Box::new(Silent(|message| matches!(message, Message::Proposal { .. } | Message::Outline(_))))
        }
        Behaviour::Slow => Box::new(Slow::within(config.round_timeout, config.status_interval, relayed)),
        Behaviour::Equivocating => {
            Box::new(Equivocating { seat, config: config.clone(), earlier: Requests::null() })
        }
        Behaviour::Censoring => Box::new(Censoring::new(relayed)),
        Behaviour::Forging => Box::new(Forging),
    }
}

fn relayed(message: &Message) -> Option<&Batch> {
    if let Message::Relay(request) = message { Some(request.batch()) } else { None }
}

/// The blocks that the core has stored in this burst.
pub(crate) fn stored(effects: &Effects<Jolteon>) -> Vec<Block> {
    let block = |(_, record): (_, &Record)| {
        if let Record::Block(block) = record { Some(block.clone()) } else { None }
    };
    effects.records().filter_map(block).collect()
}

/// Changes or drops messages, after replacing each outline by its proposal.
pub(crate) fn edit_whole(
    effects: &mut Effects<Jolteon>,
    mut change: impl FnMut(NodeId, Message) -> Option<Message>,
) {
    let blocks = stored(effects);
    edit(effects, |to, message| {
        let Message::Outline(outline) = message else { return change(to, message) };
        let block = blocks.iter().find(|block| block.id == outline.block)?.clone();
        change(to, Message::Proposal { block, tc: outline.tc.clone() })
    });
}

/// Sends half of its peers another valid block of the same round: an empty one, or one with requests that it has proposed before.
/// Votes for both.
struct Equivocating {
    seat: Seat,
    config: Config,
    earlier: Requests,
}

impl Byzantine<Jolteon> for Equivocating {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Jolteon>, _: &mut Pcg32) {
        let (peers, mut second) = (self.seat.peers(), None);
        edit_whole(effects, |to, mut message| {
            if let Message::Proposal { block, .. } = &mut message
                && peers.iter().take(peers.len() / 2).any(|peer| peer == to)
            {
                let other = if block.requests.is_empty() {
                    self.earlier.clone()
                } else {
                    self.earlier = block.requests.clone();
                    Requests::null()
                };
                *block = Block::new(block.id.round, block.qc.clone(), other);
                second = Some(block.vote());
            }
            Some(message)
        });
        let Some(vote) = second else { return };
        let next_leader = Rotation::new(self.seat.members, &self.config).leader(vote.block.round.next());
        if next_leader != self.seat.me {
            let signature = self.config.keys.sign(self.seat.me, &vote.statement());
            effects.send_early(next_leader, Message::Vote { vote, signature });
        }
    }
}

/// Corrupts half of its signatures, and the proofs of clients in half of its proposals.
struct Forging;

impl Byzantine<Jolteon> for Forging {
    fn rewrite(&mut self, _: Time, effects: &mut Effects<Jolteon>, chance: &mut Pcg32) {
        edit_whole(effects, |_, mut message| {
            match &mut message {
                _ if chance.random() => {}
                Message::Proposal { block, .. } => {
                    *block = Block::new(
                        block.id.round,
                        block.qc.clone(),
                        with_invalid_proofs(&block.requests, chance),
                    );
                }
                Message::Vote { signature, .. }
                | Message::Timeout { signature, .. }
                | Message::Checkpoint { signature, .. } => signature.0[0] ^= 1,
                _ => {}
            }
            Some(message)
        });
    }
}
