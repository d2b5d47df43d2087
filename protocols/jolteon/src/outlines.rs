//! Proposals that only name their requests.
//!
//! Where leaders rotate, every replica has the requests from their clients, so a leader sends an *outline* of its block. A replica fills
//! it from its mempool, and treats the result as a proposal of that sender. If a request does not arrive soon, or the block is not the one
//! named, it asks for the whole proposal. So an outline lets a leader do nothing that it could not do with a proposal.

use std::sync::Arc;

use qlab_bft::request::{ClientRequest, REQUESTS_MAX, Requests};
use qlab_kernel::fields::ShortList;
use qlab_kernel::{Effects, Event, NodeId, Time, wire};
use qlab_keys::Digest;

use crate::Jolteon;
use crate::block::Block;
use crate::certificate::{BlockId, Qc, Tc};
use crate::message::Message;

/// A replica waits for missing requests for this part of a status interval.
const PATIENCE_DIVISOR: u32 = 20;

/// A proposal with digests instead of requests.
#[derive(Clone, Debug)]
pub struct Outline {
    pub(crate) block: BlockId,
    qc: Qc,
    pub(crate) tc: Option<Arc<Tc>>,
    requests: Vec<Digest>,
}

wire!(struct Outline { block, qc, tc, requests: ShortList<REQUESTS_MAX> });

impl Outline {
    pub(crate) fn of(block: &Block, tc: Option<Arc<Tc>>) -> Self {
        let requests = block.requests.iter().map(|request| *request.digest()).collect();
        Self { block: block.id, qc: Arc::clone(&block.qc), tc, requests }
    }
}

/// An outline, and the first of its requests.
#[derive(Debug)]
pub(crate) struct Unfilled {
    from: NodeId,
    outline: Arc<Outline>,
    found: Vec<ClientRequest>,
    pub(crate) until: Time,
}

impl Jolteon {
    pub(crate) fn on_outline(&mut self, now: Time, from: NodeId, outline: Arc<Outline>) {
        let waiting = self.outlines.iter().filter(|unfilled| unfilled.from == from).count();
        if waiting < self.config.outlines_max && outline.block.round > self.tree.root().round {
            let (found, until) = (
                Vec::with_capacity(outline.requests.len()),
                now + self.config.status_interval / PATIENCE_DIVISOR,
            );
            self.outlines.push(Unfilled { from, outline, found, until });
        }
    }

    pub(crate) fn fill_outlines(&mut self, now: Time, effects: &mut Effects<Self>) {
        for mut unfilled in std::mem::take(&mut self.outlines) {
            let missing = unfilled.outline.requests[unfilled.found.len()..].iter();
            unfilled.found.extend(missing.map_while(|digest| self.mempool.get(digest).cloned()));
            let is_filled = unfilled.found.len() == unfilled.outline.requests.len();
            if !is_filled && now < unfilled.until {
                self.outlines.push(unfilled);
                continue;
            }
            let Unfilled { from, outline, found, .. } = unfilled;
            let block = is_filled
                .then_some(found)
                .and_then(Requests::fitting)
                .map(|body| Block::new(outline.block.round, Arc::clone(&outline.qc), body));
            let Some(block) = block.filter(|block| block.id == outline.block) else {
                self.tell(from, Message::WantProposal(outline.block.round), effects);
                continue;
            };
            if self.on_proposal(from, block, outline.tc.clone()).is_err() {
                effects.event(Event::Misbehaved(from));
            }
        }
    }
}
