//! What the adversary has seen, and the certificates that it can build from that and its own key.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_bft::quorum::Quorum;
use qlab_bft::request::ClientRequest;
use qlab_kernel::{NodeId, Seat};
use qlab_keys::{Keyring, Signature};

use crate::block::Block;
use crate::certificate::{BlockId, Certificate, Certificates, Qc, Signable, Tc, Timeout, Vote};
use crate::message::Message;
use crate::rounds::Round;

/// Number of blocks, votes, rounds and requests that it remembers.
const REMEMBERED: usize = 12;

pub(super) struct Knowledge {
    me: NodeId,
    needed: usize,
    keys: Keyring,
    votes: BTreeMap<Vote, BTreeMap<NodeId, Signature>>,
    /// For each round and signer, the timeout that reports the lowest QC.
    timeouts: BTreeMap<Round, BTreeMap<NodeId, (Round, Signature)>>,
    pub(super) qcs: BTreeMap<BlockId, Qc>,
    pub(super) blocks: BTreeMap<BlockId, Block>,
    pub(super) requests: Vec<ClientRequest>,
}

impl Knowledge {
    pub(super) fn new(seat: Seat, keys: Keyring) -> Self {
        Self {
            me: seat.me,
            needed: Quorum::of(seat.members).certificate(),
            keys,
            votes: BTreeMap::new(),
            timeouts: BTreeMap::new(),
            qcs: BTreeMap::from([Default::default()]),
            blocks: BTreeMap::new(),
            requests: Vec::new(),
        }
    }

    pub(super) fn sign(&self, content: &impl Signable) -> Signature {
        self.keys.sign(self.me, &content.statement())
    }

    pub(super) fn hear(&mut self, from: NodeId, message: &Message) {
        match message {
            Message::Proposal { block, tc } => {
                self.hear_certificates(&block.qc, tc.as_deref());
                if self.blocks.insert(block.id, block.clone()).is_none() {
                    self.requests.extend(block.requests.iter().take(2).cloned());
                }
            }
            Message::Vote { vote, signature } => self.hear_vote(from, *vote, *signature),
            Message::Timeout { round, certificates: Certificates { high, tc, .. }, signature } => {
                self.hear_certificates(high, tc.as_deref());
                self.hear_timeout(from, Timeout { round: *round, high_round: high.round() }, *signature);
            }
            Message::Certificates(Certificates { high, tc, .. }) => {
                self.hear_certificates(high, tc.as_deref())
            }
            Message::Blocks { qc, .. } | Message::Fetch { qc, .. } => self.hear_certificates(qc, None),
            _ => {}
        }
        self.requests.drain(..self.requests.len().saturating_sub(REMEMBERED));
        forget_old(&mut self.votes);
        forget_old(&mut self.timeouts);
        forget_old(&mut self.qcs);
        forget_old(&mut self.blocks);
    }

    fn hear_certificates(&mut self, qc: &Qc, tc: Option<&Tc>) {
        qc.signatures.iter().for_each(|(signer, signature)| self.hear_vote(*signer, qc.of, *signature));
        let Some(Tc { round, signatures }) = tc else { return };
        for &(signer, (high_round, signature)) in signatures {
            self.hear_timeout(signer, Timeout { round: *round, high_round }, signature);
        }
    }

    fn hear_vote(&mut self, signer: NodeId, vote: Vote, signature: Signature) {
        if self.qcs.contains_key(&vote.block) || !self.keys.verify(&vote.claim(signer, signature)) {
            return;
        }
        let own = (self.me, self.sign(&vote));
        let signatures = self.votes.entry(vote).or_default();
        signatures.extend([own, (signer, signature)]);
        if signatures.len() == self.needed {
            let signatures = signatures.clone().into_iter().collect();
            self.qcs.insert(vote.block, Arc::new(Certificate { of: vote, signatures }));
        }
    }

    fn hear_timeout(&mut self, signer: NodeId, timeout: Timeout, signature: Signature) {
        let held = self.timeouts.get(&timeout.round).and_then(|signatures| signatures.get(&signer));
        let is_lower = held.is_none_or(|(high_round, _)| timeout.high_round < *high_round);
        if signer != self.me && is_lower && self.keys.verify(&timeout.claim(signer, signature)) {
            let own = (Round(0), self.sign(&Timeout { high_round: Round(0), ..timeout }));
            let signatures = self.timeouts.entry(timeout.round).or_default();
            signatures.extend([(self.me, own), (signer, (timeout.high_round, signature))]);
        }
    }

    /// The latest TC, from the timeouts that report the lowest QCs.
    pub(super) fn tc(&self) -> Option<Arc<Tc>> {
        let (round, signatures) =
            self.timeouts.iter().rfind(|(_, signatures)| signatures.len() >= self.needed)?;
        let mut signatures: Vec<_> = signatures.clone().into_iter().collect();
        signatures.sort_by_key(|(_, (high_round, _))| *high_round);
        signatures.truncate(self.needed);
        signatures.sort_by_key(|(signer, _)| *signer);
        Some(Arc::new(Tc { round: *round, signatures }))
    }

    /// The QC that so many others follow, or the oldest one.
    pub(super) fn qc(&self, age: usize) -> Qc {
        self.qcs.values().nth_back(age.min(self.qcs.len() - 1)).cloned().unwrap_or_default()
    }

    /// An invalid QC from its own signature: too few times, repeated, or under the names of others.
    pub(super) fn false_qc(&self, vote: Vote, kind: u8) -> Qc {
        let (count, signature) = (if kind == 0 { 1 } else { self.needed as u16 }, self.sign(&vote));
        let signatures = (0..count).map(|other| (if kind == 2 { NodeId(other) } else { self.me }, signature));
        Arc::new(Certificate { of: vote, signatures: signatures.collect() })
    }
}

fn forget_old<K: Ord, V>(map: &mut BTreeMap<K, V>) {
    while map.len() > REMEMBERED {
        map.pop_first();
    }
}
