//! Proposals that only name their requests.
//!
//! Where leaders rotate, every replica has the requests from their clients, so a leader sends an *outline* of its block. A replica fills
//! it from its mempool, and treats the result as a proposal of that sender. If a request does not arrive soon, or the block is not the one
//! named, it asks for the whole proposal. So an outline lets a leader do nothing that it could not do with a proposal.
//!
//! On a full link, requests arrive late, and a whole proposal arrives later still. So a replica that has asked
//! keeps the outline, and takes whichever comes first. If a missing request does come from its client, the replica
//! will wait longer before it asks for a proposal or fetches a block, for up to half a round timeout. A wait
//! equals a slow network, so safety does not depend on it.
//!
//! From a wait of one status interval on, the replicas get requests in very different orders. One with few
//! requests then vouches at once and proposes only confirmed ones, like a wary replica: see `mempool`. A faulty
//! client can cause all this. A round then costs the wait, and two message delays for the vouch and its echoes.
//! Nobody echoes for a retry or from a large mempool, and the periodic vouches take up to two status intervals.

use std::sync::Arc;
use std::time::Duration;

use qlab_bft::request::{ClientRequest, Requests};
use qlab_kernel::{Effects, Event, NodeId, Time};
use qlab_keys::Digest;
use qlab_parts::slow_link::time_on_slow_link;

use crate::Jolteon;
use crate::block::Block;
use crate::config::{Config, KEPT_TIMEOUTS};
use crate::message::{ITEMS_MAX, Message, Outline};

/// A replica waits for missing requests for at least this part of a status interval.
const PATIENCE_DIVISOR: u32 = 20;
/// A longer wait loses this part in each status interval.
const DECAY_DIVISOR: u32 = 16;
/// No request is late while only confirmed ones are proposed. So that lasts until the wait is this part of a
/// status interval.
const CALM_DIVISOR: u32 = 8;

/// What so many bytes take on a slow link, up to half a round timeout. Without that wait, rounds time out in a prediction with
/// values of 64 KiB and links of 100 Mbit/s.
pub(crate) fn transfer_time(bytes: usize, config: &Config) -> Duration {
    time_on_slow_link(bytes).min(config.round_timeout / 2)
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

/// An outline, and the first of its requests.
#[derive(Debug)]
pub(crate) struct Unfilled {
    from: NodeId,
    outline: Arc<Outline>,
    found: Vec<ClientRequest>,
    since: Time,
    /// When the whole proposal is asked for; `None` once it was.
    pub(crate) asks_at: Option<Time>,
}

impl Jolteon {
    pub(crate) fn on_outline(&mut self, now: Time, from: NodeId, outline: Arc<Outline>) {
        // A leader repeats its outline until its round ends, so a lost proposal is asked for again. An outline
        // that is only kept never takes the place of a new one.
        let is_full = self.outlines_of(from) >= self.config.outlines_max;
        self.outlines.retain(|it| {
            it.from != from || it.asks_at.is_some() || !is_full && it.outline.block != outline.block
        });
        let is_known = self.voting.has_proposal(outline.block.round)
            || self.outlines.iter().any(|it| it.from == from && it.outline.block == outline.block);
        let has_room = self.outlines_of(from) < self.config.outlines_max;
        if !is_known && has_room && outline.block.round > self.tree.root().round {
            let found = Vec::with_capacity(outline.requests.len());
            let patience = self.intake.lateness.patience.max(self.config.status_interval / PATIENCE_DIVISOR);
            let bytes = outline.requests.len() * self.mempool.bytes() / self.mempool.len().max(1);
            // A whole proposal would not come sooner.
            let patience = patience.max(transfer_time(bytes, &self.config));
            self.outlines.push(Unfilled { from, outline, found, since: now, asks_at: Some(now + patience) });
        }
    }

    /// Whether an outline waits for requests from clients. A faulty replica can name any later round, so a kept
    /// outline of such a round does not count.
    pub(crate) fn awaits_requests(&self) -> bool {
        let next = self.safety.round().next();
        self.outlines.iter().any(|it| it.asks_at.is_some() || it.outline.block.round <= next)
    }

    fn outlines_of(&self, leader: NodeId) -> usize {
        self.outlines.iter().filter(|unfilled| unfilled.from == leader).count()
    }

    pub(crate) fn fill_outlines(&mut self, now: Time, effects: &mut Effects<Self>) {
        for mut unfilled in std::mem::take(&mut self.outlines) {
            let round = unfilled.outline.block.round;
            let is_old = unfilled.since + self.config.round_timeout * KEPT_TIMEOUTS <= now;
            if self.voting.has_proposal(round) || round <= self.tree.root().round || is_old {
                continue;
            }
            let missing = unfilled.outline.requests[unfilled.found.len()..].iter();
            unfilled.found.extend(missing.map_while(|digest| self.mempool.get(digest).cloned()));
            if let Some(missing) = unfilled.outline.requests.get(unfilled.found.len()) {
                if unfilled.asks_at.take_if(|at| *at <= now).is_some() {
                    self.intake.lateness.missed.get_or_insert((*missing, unfilled.since));
                    self.tell(unfilled.from, Message::WantProposal(round), effects);
                }
                self.outlines.push(unfilled);
                continue;
            }
            let Unfilled { from, outline, found, .. } = unfilled;
            let block = Requests::fitting(found).map(|body| Block::new(round, Arc::clone(&outline.qc), body));
            let Some(block) = block.filter(|block| block.id == outline.block) else {
                self.tell(from, Message::WantProposal(round), effects);
                continue;
            };
            if self.on_proposal(from, block, outline.tc.clone()).is_err() {
                effects.event(Event::Misbehaved(from));
            }
        }
    }
}
