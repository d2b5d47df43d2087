//! A Byzantine replica that sends whatever it can build from the signatures that it has seen. It never stops, so progress is checked
//! while it acts.

use std::time::Duration;

use bytes::Bytes;
use qlab_bft::byzantine::{any_digest, corrupted, skip_entries, with_invalid_proofs};
use qlab_bft::request::{ClientRequest, Requests};
use qlab_engine::pick;
use qlab_kernel::{Batch, Command, Effects, Index, Input, NodeId, NodeSet, Request, Seat, Sequence, Time};
use qlab_machines::lock;
use qlab_system::Byzantine;
use rand::RngExt;
use rand::seq::IteratorRandom;
use rand_pcg::Pcg32;

use super::knowledge::Knowledge;
use crate::Jolteon;
use crate::block::Block;
use crate::byzantine::{edit_whole, stored};
use crate::certificate::{Certificates, Checkpoint, Qc, Timeout, Vote};
use crate::config::Config;
use crate::intake::is_tick;
use crate::message::Message;
use crate::message::Outline;
use crate::rounds::{Rotation, Round};

/// Shortest time between two of its own proposals. Otherwise a stable leader would fill a world with empty rounds.
const PROPOSAL_INTERVAL: Duration = Duration::from_millis(10);
pub(super) const BLOCK_REQUESTS_MAX: usize = 6;
/// Copies of a request for data that exceed a small budget.
const FLOOD_COPIES: usize = 12;

pub(super) struct Adversary {
    seat: Seat,
    rotation: Rotation,
    knowledge: Knowledge,
    tactics: Tactics,
    /// Whether it executes wrongly, so that its answers and snapshots are false.
    lies: bool,
    /// Blocks that it has seen in this burst.
    seen: Vec<Vote>,
    /// The last round for which it has made proposals, and when it may make the next.
    proposed: (Round, Time),
    next_noise: Time,
    /// The checkpoint that it has last seen signed.
    checkpoint: Index,
}

/// What it does for a while.
struct Tactics {
    until: Time,
    /// The peers that get nothing from its correct core.
    shunned: NodeSet,
    /// Whether it replaces the proposals and certificates of its core, and then whether it waits for a TC, which lets it fork.
    leads: bool,
    forks: bool,
    /// Whether it also proposes requests that no client sent.
    forges: bool,
    votes_for_all: bool,
    /// Whether it takes its requests from any time, and not from the latest.
    replays: bool,
    noise_interval: Duration,
}

impl Tactics {
    fn drawn(now: Time, peers: NodeSet, chance: &mut Pcg32) -> Self {
        let some = some_of(peers, chance);
        Self {
            until: now + Duration::from_millis(pick(chance, &[50, 300, 2_000, 1_000_000])),
            shunned: pick(chance, &[NodeSet::EMPTY, NodeSet::EMPTY, some, peers]),
            leads: chance.random_ratio(3, 4),
            forks: chance.random(),
            forges: chance.random_ratio(1, 4),
            votes_for_all: chance.random_ratio(2, 3),
            replays: chance.random_ratio(1, 3),
            noise_interval: Duration::from_millis(pick(chance, &[5, 30, 200])),
        }
    }
}

fn some_of(peers: NodeSet, chance: &mut Pcg32) -> NodeSet {
    peers.iter().filter(|_| chance.random()).collect()
}

impl Byzantine<Jolteon> for Adversary {
    fn receive(&mut self, input: Input<Message>) -> Option<Input<Message>> {
        match &input {
            Input::Message { from, message } => self.hear(*from, message),
            Input::Request { request, proof, .. } => {
                self.knowledge.requests.extend(ClientRequest::new(request.clone(), proof.clone()));
            }
            _ => {}
        }
        Some(input)
    }

    fn rewrite(&mut self, now: Time, effects: &mut Effects<Jolteon>, chance: &mut Pcg32) {
        if self.tactics.until <= now {
            self.tactics = Tactics::drawn(now, self.seat.peers(), chance);
        }
        if self.lies {
            skip_entries(effects, chance);
        }
        // Its core has filled the outlines of other leaders.
        for block in stored(effects) {
            self.hear(self.seat.me, &Message::Proposal { block, tc: None });
        }
        edit_whole(effects, |to, message| self.alter(to, message, chance));
        if self.tactics.leads && self.proposed.1 <= now {
            self.lead(now, effects, chance);
        }
        for vote in self.seen.drain(..).filter(|_| self.tactics.votes_for_all) {
            let to = self.rotation.leader(vote.block.round.next());
            if to != self.seat.me {
                effects.send_early(to, Message::Vote { vote, signature: self.knowledge.sign(&vote) });
            }
        }
        if self.next_noise <= now {
            self.next_noise = now + self.tactics.noise_interval;
            if let Some(message) = self.noise(chance) {
                let fetches = matches!(
                    message,
                    Message::Fetch { .. } | Message::FetchState { .. } | Message::WantProposal(_)
                );
                let copies = if fetches && chance.random_ratio(1, 16) { FLOOD_COPIES } else { 1 };
                for to in some_of(self.seat.peers(), chance).iter() {
                    (0..copies).for_each(|_| effects.send_early(to, message.clone()));
                }
            }
        }
    }
}

impl Adversary {
    pub(super) fn drawn(seat: Seat, config: &Config, chance: &mut Pcg32) -> Self {
        Self {
            seat,
            rotation: Rotation::new(seat.members, config),
            knowledge: Knowledge::new(seat, config.keys.clone()),
            tactics: Tactics::drawn(Time(0), seat.peers(), chance),
            lies: chance.random_ratio(1, 8),
            seen: Vec::new(),
            proposed: Default::default(),
            next_noise: Time(0),
            checkpoint: Index::ZERO,
        }
    }

    fn hear(&mut self, from: NodeId, message: &Message) {
        if let Message::Proposal { block, .. } = message
            && !self.knowledge.blocks.contains_key(&block.id)
        {
            self.seen.push(block.vote());
        }
        if let Message::Checkpoint { checkpoint, .. } = message {
            self.checkpoint = checkpoint.index;
        }
        self.knowledge.hear(from, message);
    }

    /// Withholds or corrupts a message of its core.
    fn alter(&mut self, to: NodeId, mut message: Message, chance: &mut Pcg32) -> Option<Message> {
        self.knowledge.hear(self.seat.me, &message);
        match &mut message {
            _ if self.tactics.shunned.contains(to) => return None,
            Message::Proposal { .. } | Message::Certificates(_) | Message::Timeout { .. }
                if self.tactics.leads =>
            {
                return None;
            }
            _ if !self.tactics.forges || chance.random() => {}
            Message::State(chunk) => chunk.bytes = corrupted(&chunk.bytes, chance),
            Message::StateHashes { digests, .. } => digests.fill_with(|| any_digest(chance)),
            Message::Blocks { blocks, .. } => {
                blocks[0] = Block::new(blocks[0].id.round, blocks[0].qc.clone(), self.body(chance))
            }
            _ => {}
        }
        Some(message)
    }

    /// Sends each peer one of two proposals, once it can begin a round of its own.
    fn lead(&mut self, now: Time, effects: &mut Effects<Jolteon>, chance: &mut Pcg32) {
        let Some(first @ Message::Proposal { .. }) = self.proposal(self.proposed.0.next(), chance) else {
            return;
        };
        let second = self.proposal(self.proposed.0.next(), chance);
        let others = if chance.random() { some_of(self.seat.peers(), chance) } else { NodeSet::EMPTY };
        for (receivers, proposal) in [(self.seat.peers().difference(others), Some(first)), (others, second)] {
            let Some(proposal @ Message::Proposal { block, .. }) = &proposal else { continue };
            self.proposed = (block.id.round, now + PROPOSAL_INTERVAL);
            self.hear(self.seat.me, proposal);
            receivers.iter().for_each(|to| effects.send_early(to, proposal.clone()));
        }
    }

    /// A proposal for the latest round from `earliest` on that it leads and can justify. After a TC it may extend any QC.
    fn proposal(&self, earliest: Round, chance: &mut Pcg32) -> Option<Message> {
        let high = self.knowledge.qc(0);
        let tc = self.knowledge.tc().filter(|tc| tc.round >= high.round());
        let round = tc.as_ref().map_or(high.round(), |tc| tc.round).next();
        if round < earliest
            || self.rotation.leader(round) != self.seat.me
            || self.tactics.forks && tc.is_none()
        {
            return None;
        }
        let qc = if tc.is_some() { self.old_qc(chance) } else { high };
        Some(Message::Proposal { block: Block::new(round, qc, self.body(chance)), tc })
    }

    fn old_qc(&self, chance: &mut Pcg32) -> Qc {
        self.knowledge.qc(pick(chance, &[0, 1, 1, 2, 3, usize::MAX]))
    }

    fn body(&self, chance: &mut Pcg32) -> Requests {
        let age =
            if self.tactics.replays { chance.random_range(0..=self.knowledge.requests.len()) } else { 0 };
        let known = self
            .knowledge
            .requests
            .iter()
            .rev()
            .skip(age)
            .take(BLOCK_REQUESTS_MAX)
            .filter(|_| chance.random_ratio(1, 3));
        let requests = Requests::fitting(known.cloned().collect()).unwrap_or_else(Requests::null);
        match chance.random_range(0..3) {
            0 if self.tactics.forges => with_invalid_proofs(&requests, chance),
            1 if self.tactics.forges => Requests::new(requests.iter().filter_map(forged).collect()),
            _ => requests,
        }
    }

    /// Any other message.
    fn noise(&self, chance: &mut Pcg32) -> Option<Message> {
        let knowledge = &self.knowledge;
        let block = knowledge.blocks.values().rev().take(4).choose(chance)?;
        let false_qc = knowledge.false_qc(block.vote(), chance.random_range(0..3));
        let qc = if chance.random_ratio(1, 5) { false_qc.clone() } else { self.old_qc(chance) };
        let certificates = Certificates {
            high: qc.clone(),
            commit: self.old_qc(chance),
            tc: knowledge.tc(),
            ..Certificates::default()
        };
        Some(match chance.random_range(0..15) {
            0..3 => {
                let latest = knowledge.tc().map_or(Round(0), |tc| tc.round).max(knowledge.qc(0).round());
                let round = self.rotation.last_of_view(Round(latest.0 + chance.random_range(0..3)));
                Message::Timeout {
                    round,
                    certificates,
                    signature: knowledge.sign(&Timeout { round, high_round: qc.round() }),
                }
            }
            3 | 4 => match self.proposal(Round(0), chance)? {
                Message::Proposal { block, tc } if chance.random() => {
                    Message::Outline(Outline::of(&block, tc).into())
                }
                proposal => proposal,
            },
            5 => Message::Certificates(certificates),
            6 => Message::Vote { vote: block.vote(), signature: knowledge.sign(&block.vote()) },
            7 => Message::Vouch {
                requests: self.body(chance).iter().map(|request| *request.digest()).collect(),
            },
            8 => Message::Fetch { qc, fetched: block.id, executed: block.parent() },
            9 => {
                let child = Block::new(block.id.round.next(), false_qc, self.body(chance));
                let blocks = [block.clone(), child].into_iter().take(chance.random_range(0..3)).collect();
                Message::Blocks { blocks, qc, ends_answer: chance.random() }
            }
            10 => {
                let checkpoint = Checkpoint { index: Index(chance.random_range(0..200)), block: block.id };
                Message::Checkpoint { checkpoint, signature: knowledge.sign(&checkpoint) }
            }
            11 => Message::Relay(self.body(chance).iter().next()?.clone()),
            12 => Message::WantProposal(block.id.round),
            13 => Message::FetchState {
                index: self.checkpoint,
                have_bytes: chance.random_range(0..64),
                hashes: chance.random(),
            },
            _ => self.tactics.forges.then_some(Message::Doubt)?,
        })
    }
}

/// The next request of the same session, with a command that its client never sent. A forged tick lets a second pass.
fn forged(request: &ClientRequest) -> Option<ClientRequest> {
    let burst = request.batch().bursts().last()?;
    let command = if is_tick(request) {
        lock::Command::Tick { after: burst.first.0, elapsed_ns: lock::lease::TICK_NS_MAX }.to_bytes()
    } else {
        Command::Put { key: b"forged", value: b"" }.to_bytes()
    };
    let batch = Batch::of(burst.session, Sequence(burst.first.0 + 1), &[&command]);
    ClientRequest::new(Request::Write(batch), Bytes::clone(request.proof()))
}
