//! A replica: its inputs, the order of its work in a burst, and the two ways in which it sends.

use std::collections::VecDeque;

use qlab_bft::authentication::Authenticator;
use qlab_bft::budget::Budget;
use qlab_bft::quorum::Quorum;
use qlab_kernel::{
    Effects, Event, Index, Input, Lsn, NodeId, NodeSet, Protocol, Readings, Seat, Time, mutant,
};

use crate::certificate::BlockId;
use crate::checkpoints::Checkpoints;
use crate::config::{Config, Leader};
use crate::fetching::Fetching;
use crate::intake::Intake;
use crate::mempool::Mempool;
use crate::message::{Message, Record};
use crate::outlines::Unfilled;
use crate::pacemaker::Pacemaker;
use crate::proposing::Proposing;
use crate::recovery;
use crate::rounds::Rotation;
use crate::safety::Safety;
use crate::tree::Tree;
use crate::verification::Checked;
use crate::voting::Voting;

/// A replica of Jolteon.
#[derive(Debug)]
pub struct Jolteon {
    pub(crate) seat: Seat,
    pub(crate) quorum: Quorum,
    pub(crate) rotation: Rotation,
    pub(crate) config: Config,
    pub(crate) authenticator: Authenticator,

    pub(crate) safety: Safety,
    pub(crate) tree: Tree,
    /// The last entry of the state machine.
    pub(crate) applied: Index,

    pub(crate) mempool: Mempool,
    pub(crate) intake: Intake,
    pub(crate) proposing: Proposing,
    pub(crate) outlines: Vec<Unfilled>,
    pub(crate) voting: Voting,
    pub(crate) pacemaker: Pacemaker,
    pub(crate) fetching: Fetching,
    pub(crate) checkpoints: Checkpoints,
    /// Bytes that each peer has asked for in this status interval.
    pub(crate) sent_blocks: Budget,
    pub(crate) sent_proposals: Budget,
    pub(crate) sent_certificates: Budget,

    pub(crate) durable: Lsn,
    /// Signed messages to this replica itself. Like those to peers, each waits for a record.
    pub(crate) own: VecDeque<(Lsn, Message)>,
    pub(crate) status_at: Time,
    pub(crate) counts: Counts,
}

/// The counters that `system` describes.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) blocks: u64,
    messages: u64,
    pub(crate) timeouts: u64,
}

impl Protocol for Jolteon {
    const NAME: &'static str = "jolteon";
    const EVERY_REPLICA_ANSWERS: bool = true;
    const EVERY_REPLICA_TICKS: bool = true;
    type Config = Config;
    type Message = Message;
    type Record = Record;

    fn recover(
        seat: Seat,
        config: &Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Record)>,
        effects: &mut Effects<Self>,
    ) -> Self {
        recovery::recover(seat, config, now, records, effects)
    }

    fn step(&mut self, now: Time, input: Input<Message>, effects: &mut Effects<Self>) {
        match input {
            Input::Message { from, message } => {
                if !self.seat.peers().contains(from) || self.on_message(now, from, message, effects).is_err()
                {
                    effects.event(Event::Misbehaved(from));
                }
            }
            Input::Request { ticket, request, proof } => {
                self.on_request(now, ticket, request, proof, effects)
            }
            Input::Durable(lsn) => {
                self.durable = lsn;
                self.checkpoints.images.release(lsn, effects);
                self.receive_own(now, effects);
            }
            Input::Captured { index, image } => self.on_captured(index, image),
            Input::Timeout if self.status_at <= now => {
                self.status_at = now + self.config.status_interval;
                self.sent_blocks.renew(self.config.status_interval);
                self.sent_proposals.renew(self.config.status_interval);
                self.sent_certificates.renew(self.config.status_interval);
                self.review_requests(now);
                self.repeat_and_ask(now, effects);
                self.review_checkpoints(now, effects);
                self.receive_own(now, effects);
            }
            // The other timers are read in `flush`. Only certificates change the leader.
            Input::Timeout | Input::Yield { .. } => {}
        }
    }

    fn flush(&mut self, now: Time, effects: &mut Effects<Self>) {
        self.fill_outlines(now, effects);
        self.store_proposals(effects);
        self.execute_committed(now, effects);
        self.vote(now, effects);
        self.send_vouches(now, effects);
        self.propose(now, effects);
        self.keep_pace(now, effects);
        self.fetch(now, effects);
        // Last, so that no message sent above waits for these records.
        self.compact(effects);
    }

    fn deadline(&self) -> Option<Time> {
        let outline = self.outlines.iter().filter_map(|unfilled| unfilled.asks_at).min();
        [Some(self.status_at), outline, self.view_deadline(), self.fetching.due].into_iter().flatten().min()
    }

    fn leader(&self) -> Option<NodeId> {
        Some(self.round_leader())
    }

    fn counters(&self, _: Time) -> Vec<(&'static str, u64)> {
        let Counts { blocks, messages, timeouts } = self.counts;
        let own = [("blocks", blocks), ("messages", messages), ("timeouts", timeouts)];
        own.into_iter().chain(self.authenticator.counters()).collect()
    }

    fn readings(&self, _: Time) -> Readings {
        self.authenticator.readings()
    }

    fn backlog(&self) -> usize {
        // The pool takes all that it has room for, so that it has the requests of its peers.
        if !self.may_hold_clients() || self.awaits_requests() || self.intake.lateness.is_high {
            return 0;
        }
        let proposed = self.requests_up_to(self.safety.voted);
        self.mempool.requests().saturating_sub(proposed.unwrap_or_default())
    }

    fn request_room(&self) -> usize {
        if self.may_hold_clients() { self.mempool.room(self.config.client_bytes_max) } else { usize::MAX }
    }

    fn check(&self) {
        let (committed, high) = (self.committed().round, self.safety.certificates.high.round());
        let known = self.tree.root().round.max(self.stable().block.round);
        assert!(
            known <= committed && committed <= high,
            "executed and stable blocks are known to be committed"
        );
        assert!(
            self.safety.voted.round <= self.safety.round(),
            "a replica votes only in a round that has begun"
        );
    }
}

impl Jolteon {
    /// A replica goes on reading while it may need the same requests as its peers, to confirm one.
    fn may_hold_clients(&self) -> bool {
        let keeps_up = self.status_at < self.voting.voted_at + self.config.round_timeout;
        let proposes = self.is_stable_leader() || self.config.leader == Leader::Rotating && keeps_up;
        proposes && !self.intake.is_wary()
    }

    fn on_message(
        &mut self,
        now: Time,
        from: NodeId,
        message: Message,
        effects: &mut Effects<Self>,
    ) -> Checked {
        let sent = effects.sends().len();
        match message {
            Message::Proposal { block, tc } => self.on_proposal(from, block, tc)?,
            Message::Outline(outline) => self.on_outline(now, from, outline),
            Message::WantProposal(_) if !self.sent_proposals.has_room(from) => {}
            Message::WantProposal(round) => {
                self.send_proposal(now, from, round, effects);
                self.sent_proposals.charge_sent(from, &effects.sends()[sent..]);
            }
            Message::Vote { vote, signature } => self.on_vote(from, vote, signature, effects),
            Message::Timeout { round, certificates, signature } => {
                self.on_timeout(from, round, certificates, signature, effects)?
            }
            Message::Status { round, high_round, committed, stable } => {
                if round < self.safety.round()
                    || high_round < self.safety.certificates.high.round()
                    || committed < self.committed().round
                    || stable < self.stable().index
                {
                    self.answer_lagging(from, effects);
                }
            }
            Message::Certificates(certificates) => self.on_certificates(certificates, effects)?,
            Message::Vouch { requests } => self.on_vouch(now, from, &requests),
            Message::Relay(request) => self.on_relay(now, from, request),
            Message::Doubt => self.become_wary(now),
            Message::Fetch { .. } if !self.sent_blocks.has_room(from) => {}
            // The last answer may still be under way.
            Message::Fetch { .. } if !effects.path(from).is_clear(now, self.config.status_interval) => {}
            Message::Fetch { qc, fetched, executed } => {
                self.checkpoints.transfer.keep_for(from, now);
                self.on_fetch(from, &qc, [fetched, executed], effects)?;
                self.sent_blocks.charge_sent(from, &effects.sends()[sent..]);
            }
            Message::Blocks { blocks, qc, ends_answer } => {
                self.on_blocks(now, from, (&blocks, &qc), ends_answer, effects)?
            }
            Message::Checkpoint { checkpoint, signature } => {
                self.on_checkpoint(from, checkpoint, signature, effects)?
            }
            Message::FetchState { index, have_bytes, hashes } => {
                let Checkpoints { transfer, snapshots, .. } = &mut self.checkpoints;
                if !transfer.serve(now, from, (index, have_bytes, hashes), snapshots, effects) {
                    self.send_certificates(from, effects);
                }
            }
            Message::State(chunk) => {
                self.checkpoints.transfer.add_piece(from, chunk);
                self.take_pieces(now, effects);
            }
            Message::StateHashes { index, offset, digests } => {
                self.checkpoints.transfer.add_hashes(from, index, offset, &digests);
                self.take_pieces(now, effects);
            }
        }
        Ok(())
    }

    pub(crate) fn round_leader(&self) -> NodeId {
        self.rotation.leader(self.safety.round())
    }

    pub(crate) fn leads(&self) -> bool {
        self.round_leader() == self.seat.me
    }

    pub(crate) fn is_stable_leader(&self) -> bool {
        self.config.leader == Leader::Stable && self.leads()
    }

    pub(crate) fn committed(&self) -> BlockId {
        self.safety.committed(self.config.commit_rule)
    }

    /// Number of requests that are certified and not executed; `None` if blocks are missing.
    pub(crate) fn uncommitted_requests(&self) -> Option<usize> {
        self.requests_up_to(self.safety.certificates.high.block())
    }

    fn requests_up_to(&self, tip: BlockId) -> Option<usize> {
        Some(self.tree.branch(tip)?.iter().map(|block| block.requests.count()).sum())
    }

    /// Each other replica of `among` has its turn, because some may be down or Byzantine.
    pub(crate) fn peer_in_turn(&self, among: NodeSet, turn: usize) -> NodeId {
        let peers = among.without(self.seat.me);
        peers
            .iter()
            .nth((turn + usize::from(self.seat.me.0)) % peers.len())
            .expect("a remainder is below the number of peers")
    }

    pub(crate) fn persist_state(&self, effects: &mut Effects<Self>) {
        effects.persist(Record::State { safety: self.safety.clone(), executed: self.tree.root() });
    }

    /// Sends a message that this replica has signed, once all records are durable. It may be among the receivers itself.
    pub(crate) fn promise(&mut self, to: NodeSet, message: &Message, effects: &mut Effects<Self>) {
        mutant!(EARLY_VOTE if !to.contains(self.seat.me), { return self.tell_all(message, effects) });
        for peer in to.without(self.seat.me).iter() {
            self.counts.messages += 1;
            effects.send(peer, message.clone());
        }
        if to.contains(self.seat.me) {
            self.own.push_back((effects.last(), message.clone()));
        }
    }

    fn receive_own(&mut self, now: Time, effects: &mut Effects<Self>) {
        while let Some((_, message)) = self.own.pop_front_if(|(record, _)| *record <= self.durable) {
            self.on_message(now, self.seat.me, message, effects).expect("a replica's own message is valid");
        }
    }

    /// Sends a message early. It has no new signature of this replica, so it promises nothing that a crash could undo.
    pub(crate) fn tell(&mut self, to: NodeId, message: Message, effects: &mut Effects<Self>) {
        self.counts.messages += 1;
        effects.send_early(to, message);
    }

    pub(crate) fn tell_all(&mut self, message: &Message, effects: &mut Effects<Self>) {
        self.seat.peers().iter().for_each(|peer| self.tell(peer, message.clone(), effects));
    }
}
