//! The invariants of the paper's appendix, and those that restarts and clients add.
//!
//! A block counts as certified as soon as the Byzantine replicas could complete its QC, whether any replica holds one or not.

use std::collections::{BTreeMap, BTreeSet};

use qlab_bft::quorum::Quorum;
use qlab_engine::laws::disks::{Content, Disks};
use qlab_engine::laws::{Laws, ObservedBurst, Verdict, broken};
use qlab_kernel::{Lsn, NodeId, NodeSet, Request};
use qlab_keys::{Digest, request_statement};

use crate::Jolteon;
use crate::block::Block;
use crate::certificate::{BlockId, Certificates, Qc};
use crate::config::{CommitRule, Config};
use crate::intake::is_tick;
use crate::message::{Message, Record};
use crate::rounds::Round;

const ONE_BLOCK: &str = "J1 a round has at most one certified block";
const VALID_QC: &str = "J1 replicas accept only certificates of 2f + 1 voters";
const ONE_VOTE: &str = "J2 replicas vote once in a round, and not after its timeout";
const DURABLE: &str = "J2 votes, their blocks and timeouts are durable before they count";
const REPORTED: &str = "J3 a timeout reports the certificate of every block that its sender voted for";
const EXTENDS: &str = "J4 later certified blocks extend a committed block";
const COMMITTED: &str = "J5 replicas execute only committed blocks";
const AUTHENTIC: &str = "J6 certified blocks contain only requests that their clients sent";
const SIGNED: &str = "J7 timeout certificates and stable checkpoints rest on 2f + 1 disks";

/// What a disk says about the promises of its replica.
#[derive(Clone, Debug, Default)]
struct Promises {
    voted: Round,
    timed_out: Round,
    high_round: Round,
    locked: Round,
    executed: Round,
    blocks: BTreeSet<BlockId>,
}

impl Content for Promises {
    type Record = Record;

    fn apply(&mut self, record: &Record) {
        match record {
            Record::Block(block) => _ = self.blocks.insert(block.id),
            Record::State { safety, executed } => {
                (self.high_round, self.locked, self.executed) =
                    (safety.certificates.high.round(), safety.locked, executed.round);
                (self.voted, self.timed_out) =
                    (self.voted.max(safety.voted.round), self.timed_out.max(safety.timed_out));
            }
            Record::Base(_) | Record::Image(_) => {}
        }
    }
}

/// What a correct replica has sent, across its restarts.
#[derive(Clone, Debug, Default)]
struct Sent {
    votes: BTreeMap<Round, BlockId>,
    /// The highest round of a QC in a block that it has voted for.
    high_round: Round,
}

/// The laws of Jolteon.
#[derive(Debug)]
pub struct JolteonLaws {
    quorum: Quorum,
    /// Blocks of consecutive rounds that commit the first of them.
    chain: usize,
    /// Replicas that the laws have not heard of. They hear only of correct ones.
    byzantine: NodeSet,
    disks: Disks<Promises>,
    sent: Vec<Sent>,
    /// Each block that a correct replica has stored, with its correct voters.
    blocks: BTreeMap<BlockId, (Block, NodeSet)>,
    certified: BTreeMap<Round, BlockId>,
    /// The paper's *globally direct-committed* blocks, and their ancestors.
    committed: BTreeSet<BlockId>,
    /// The requests of each correct client.
    asked: BTreeMap<u16, BTreeSet<Digest>>,
    /// What correct replicas have vouched for. They do so at once for their own ticks.
    vouched: BTreeSet<Digest>,
}

impl Laws<Jolteon> for JolteonLaws {
    fn new(nodes: usize, config: &Config) -> Self {
        Self {
            quorum: Quorum::of(NodeSet::first(nodes)),
            chain: if config.commit_rule == CommitRule::TwoChain { 2 } else { 3 },
            byzantine: NodeSet::first(nodes),
            disks: Disks::new(nodes),
            sent: vec![Sent::default(); nodes],
            blocks: BTreeMap::new(),
            certified: BTreeMap::from([Default::default()]),
            committed: BTreeSet::from([BlockId::default()]),
            asked: BTreeMap::new(),
            vouched: BTreeSet::new(),
        }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, Jolteon>) -> Verdict {
        let ObservedBurst { process, node, core, output, .. } = *burst;
        for outgoing in &output.released {
            match &outgoing.message {
                Message::Vote { vote, .. } => {
                    self.count_vote(node, vote.block)?;
                }
                Message::Timeout { round, certificates, .. } => {
                    self.check_timeout(node, *round, certificates.high.round())?
                }
                Message::Vouch { requests } => self.vouched.extend(requests),
                _ => {}
            }
        }
        for (lsn, record) in &output.records {
            if let Record::Block(block) = record {
                self.check_qc(node, &block.qc)?;
                self.blocks.entry(block.id).or_insert_with(|| (block.clone(), NodeSet::EMPTY));
            }
            if let (Record::State { safety, .. }, before) = (record, &self.disks.disk(process).written)
                && (before.voted.next()..=before.timed_out).contains(&safety.voted.round)
            {
                return broken(ONE_VOTE, format!("{node} votes for {:?} after its timeout", safety.voted));
            }
            self.disks.write(process, *lsn, record.clone());
        }
        self.check_qc(node, &core.safety.certificates.high)?;
        self.check_qc(node, &core.safety.certificates.commit)?;
        let Certificates { tc, stable, .. } = &core.safety.certificates;
        if !self.has_quorum(|disk| tc.as_ref().is_none_or(|tc| disk.timed_out >= tc.round))
            || !self.has_quorum(|disk| disk.executed >= stable.of.block.round)
        {
            return broken(SIGNED, format!("{node} holds {tc:?} and {stable:?}"));
        }
        if !self.committed.contains(&core.tree.root()) {
            return broken(COMMITTED, format!("{node} has executed {:?}", core.tree.root()));
        }
        Ok(())
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        self.disks.synced(process, durable);
        Ok(())
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.byzantine.remove(self.disks.node(process));
        self.disks.started(process, last);
        Ok(())
    }

    fn asked(&mut self, request: &Request) {
        let (Request::Write(batch) | Request::Read(batch)) = request;
        if let Some(burst) = batch.bursts().next() {
            self.asked.entry(burst.session.owner()).or_default().insert(request_statement(request));
        }
    }
}

impl JolteonLaws {
    /// Whether the Byzantine replicas and the correct ones with such a disk are 2f + 1.
    fn has_quorum(&self, holds: impl Fn(&Promises) -> bool) -> bool {
        let correct = NodeSet::first(self.disks.nodes()).difference(self.byzantine).iter();
        correct.filter(|node| holds(&self.disks.disk(node.0.into()).durable)).count() + self.byzantine.len()
            >= self.quorum.certificate()
    }

    fn check_timeout(&self, node: NodeId, round: Round, high_round: Round) -> Verdict {
        let (sent, disk) = (&self.sent[usize::from(node.0)], &self.disks.disk(node.0.into()).durable);
        if disk.timed_out < round {
            return broken(DURABLE, format!("{node} times out {round:?}"));
        }
        // A vote to the replica itself may show in a QC before an earlier timeout has left.
        let is_latest = sent.votes.last_key_value().is_none_or(|(voted, _)| *voted <= round);
        if is_latest && high_round < sent.high_round {
            return broken(REPORTED, format!("{node} reports {high_round:?} after {:?}", sent.high_round));
        }
        Ok(())
    }

    /// A leader's vote to itself shows only here.
    fn check_qc(&mut self, holder: NodeId, qc: &Qc) -> Verdict {
        if qc.round() == Round(0) {
            return Ok(());
        }
        let signers: NodeSet = qc.signatures.iter().map(|(signer, _)| *signer).collect();
        let is_true = self.blocks.get(&qc.block()).is_some_and(|(block, _)| block.vote() == qc.of);
        if signers.len() < self.quorum.certificate() || !is_true {
            return broken(VALID_QC, format!("{holder} holds {qc:?}"));
        }
        let uncounted = signers.difference(self.byzantine).difference(self.blocks[&qc.block()].1);
        uncounted.iter().try_for_each(|voter| self.count_vote(voter, qc.block()))
    }

    fn count_vote(&mut self, voter: NodeId, id: BlockId) -> Verdict {
        let (sent, disk) = (&mut self.sent[usize::from(voter.0)], &self.disks.disk(voter.0.into()).durable);
        if disk.voted < id.round || !disk.blocks.contains(&id) {
            return broken(DURABLE, format!("{voter} votes for {id:?}"));
        }
        if let Some(other) = sent.votes.insert(id.round, id).filter(|other| *other != id) {
            return broken(ONE_VOTE, format!("{voter} votes for {other:?} and {id:?}"));
        }
        let (block, voters) = self.blocks.get_mut(&id).expect("a durable block is known");
        if disk.high_round < block.qc.round() || disk.locked < block.qc.of.parent.round {
            return broken(DURABLE, format!("{voter} votes for {id:?} without the QC or the lock"));
        }
        sent.high_round = sent.high_round.max(block.qc.round());
        if voters.insert(voter) && voters.len() + self.byzantine.len() == self.quorum.certificate() {
            self.certify(id)?;
        }
        Ok(())
    }

    fn certify(&mut self, id: BlockId) -> Verdict {
        if let Some(other) = self.certified.insert(id.round, id) {
            return broken(ONE_BLOCK, format!("{other:?} and {id:?}"));
        }
        for request in self.blocks[&id].0.requests.iter() {
            if self.asked.get(&request.client()).is_some_and(|asked| !asked.contains(request.digest()))
                || is_tick(request) && !self.vouched.contains(request.digest())
            {
                return broken(AUTHENTIC, format!("{id:?} contains {request:?}"));
            }
        }
        let ancestor = self.ancestors(id).nth(self.chain - 1);
        let committed = ancestor.filter(|ancestor| ancestor.round.0 + self.chain as u64 == id.round.0 + 1);
        let new = committed
            .into_iter()
            .flat_map(|it| self.ancestors(it))
            .take_while(|it| !self.committed.contains(it));
        self.committed.extend(new.collect::<Vec<_>>());
        let latest = *self.committed.last().expect("the genesis block is committed");
        for (_, later) in self.certified.range(latest.round..) {
            if self.ancestors(*later).find(|ancestor| ancestor.round <= latest.round) != Some(latest) {
                return broken(EXTENDS, format!("{later:?} does not extend {latest:?}"));
            }
        }
        Ok(())
    }

    /// The block itself, its parent, and so on.
    fn ancestors(&self, id: BlockId) -> impl Iterator<Item = BlockId> {
        std::iter::successors(Some(id), |id| self.blocks.get(id).map(|(block, _)| block.parent()))
    }
}
