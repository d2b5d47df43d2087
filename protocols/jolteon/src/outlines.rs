//! Proposals that only name their requests.
//!
//! Where leaders rotate, every replica has the requests from their clients, so a leader sends an *outline* of its block. A replica fills
//! it from its mempool, and treats the result as a proposal of that sender. If a request does not arrive soon, or the block is not the one
//! named, it asks for the whole proposal. So an outline lets a leader do nothing that it could not do with a proposal.
//!
//! On a full link, requests arrive late, and whole proposals would fill it further. So a replica that has asked
//! for a request which then came from its client waits longer, for up to half a round timeout. It also waits
//! that much longer before it fetches a block. Both equal a slow network, so safety does not depend on them.
//!
//! From a wait of one status interval on, the replicas get requests in very different orders. One with few
//! requests then vouches at once and proposes only confirmed ones, like a wary replica: see `mempool`. A faulty
//! client can cause all this. A round then costs the wait, and up to two status intervals for the vouches.

use std::sync::Arc;
use std::time::Duration;

use qlab_bft::request::{ClientRequest, REQUESTS_MAX, Requests};
use qlab_kernel::fields::ShortList;
use qlab_kernel::{Effects, Event, NodeId, Time, wire};
use qlab_keys::Digest;

use crate::Jolteon;
use crate::block::Block;
use crate::certificate::{BlockId, Qc, Tc};
use crate::config::Config;
use crate::message::{ITEMS_MAX, Message};

/// A replica waits for missing requests for at least this part of a status interval.
const PATIENCE_DIVISOR: u32 = 20;
/// A longer wait loses this part in each status interval.
const DECAY_DIVISOR: u32 = 16;
/// No request is late while only confirmed ones are proposed. So that lasts until the wait is this part of a
/// status interval.
const CALM_DIVISOR: u32 = 8;
/// The time of a byte at 100 Mbit/s.
const BYTE_NS: u64 = 80;

/// What so many bytes take on a slow link, up to half a round timeout.
pub(crate) fn transfer_time(bytes: usize, config: &Config) -> Duration {
    Duration::from_nanos(BYTE_NS * bytes as u64).min(config.round_timeout / 2)
}

/// How late the requests of outlines have been.
#[derive(Debug, Default)]
pub(crate) struct Lateness {
    pub(crate) patience: Duration,
    /// Whether that has lately reached a status interval, while the pool had few requests.
    pub(crate) is_high: bool,
    /// A request that this replica has stopped waiting for, and when its outline came.
    missed: Option<(Digest, Time)>,
}

impl Lateness {
    /// A request has come from its client.
    pub(crate) fn note_arrival(&mut self, now: Time, request: &Digest, round_timeout: Duration) {
        if let Some((_, since)) = self.missed.take_if(|(missed, _)| missed == request) {
            self.patience = self.patience.max(2 * now.since(since)).min(round_timeout / 2);
        }
    }

    /// Called in each status interval.
    pub(crate) fn decay(&mut self, now: Time, requests: usize, config: &Config) {
        // A replica vouches again only for so many, and the others would expire.
        let patience_min = config.status_interval / if self.is_high { CALM_DIVISOR } else { 1 };
        self.is_high = self.patience >= patience_min && requests <= ITEMS_MAX / 2;
        self.patience -= self.patience / DECAY_DIVISOR;
        self.missed.take_if(|(_, since)| *since + config.round_timeout <= now);
    }
}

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
    since: Time,
    pub(crate) until: Time,
}

impl Jolteon {
    pub(crate) fn on_outline(&mut self, now: Time, from: NodeId, outline: Arc<Outline>) {
        let waiting = self.outlines.iter().filter(|unfilled| unfilled.from == from).count();
        // A leader repeats its outline until its round ends.
        let is_known = self.voting.has_proposal(outline.block.round)
            || self.outlines.iter().any(|it| it.from == from && it.outline.block == outline.block);
        if !is_known && waiting < self.config.outlines_max && outline.block.round > self.tree.root().round {
            let found = Vec::with_capacity(outline.requests.len());
            let patience = self.intake.lateness.patience.max(self.config.status_interval / PATIENCE_DIVISOR);
            let bytes = outline.requests.len() * self.mempool.bytes() / self.mempool.len().max(1);
            // A whole proposal would not come sooner.
            let patience = patience.max(transfer_time(bytes, &self.config));
            self.outlines.push(Unfilled { from, outline, found, since: now, until: now + patience });
        }
    }

    pub(crate) fn fill_outlines(&mut self, now: Time, effects: &mut Effects<Self>) {
        for mut unfilled in std::mem::take(&mut self.outlines) {
            if self.voting.has_proposal(unfilled.outline.block.round) {
                continue;
            }
            let missing = unfilled.outline.requests[unfilled.found.len()..].iter();
            unfilled.found.extend(missing.map_while(|digest| self.mempool.get(digest).cloned()));
            let is_filled = unfilled.found.len() == unfilled.outline.requests.len();
            if !is_filled && now < unfilled.until {
                self.outlines.push(unfilled);
                continue;
            }
            let Unfilled { from, outline, found, since, .. } = unfilled;
            if let Some(missing) = outline.requests.get(found.len()) {
                self.intake.lateness.missed.get_or_insert((*missing, since));
            }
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
