//! What the adversary has seen, and the proofs that it can assemble from that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use qlab_bft::request::{ClientRequest, Requests};
use qlab_kernel::{Index, NodeId, NodeSet, Term};
use qlab_keys::{Digest, Signature, Statement};

use crate::byzantine::Forger;
use crate::message::{
    Message, NewView, PrePrepare, Proposal, Signed, StableCheckpoint, ViewChange, checkpoint_statement,
};

/// The signatures over one statement.
type Signatures = BTreeMap<NodeId, Signature>;

/// Every proposal, signature, vote and request that the adversary has seen. Nothing is forgotten, because simulated runs are short.
#[derive(Debug)]
pub(super) struct Knowledge {
    proposals: BTreeSet<(Index, Proposal)>,
    pub(super) checkpoints: BTreeMap<(Index, Digest), Signatures>,
    pub(super) votes: BTreeMap<(Term, NodeId), Arc<ViewChange>>,
    pub(super) new_views: BTreeMap<Term, Arc<NewView>>,
    /// The bodies of entries, with the sequence numbers for which they were proposed.
    pub(super) bodies: BTreeMap<(Index, Digest), Requests>,
    pub(super) requests: BTreeMap<Digest, ClientRequest>,
    pub(super) latest_request: Option<ClientRequest>,
    /// A body with the first request that the adversary has seen.
    pub(super) invented: Option<Requests>,
}

impl Knowledge {
    pub(super) const fn new() -> Self {
        Self {
            proposals: BTreeSet::new(),
            checkpoints: BTreeMap::new(),
            votes: BTreeMap::new(),
            new_views: BTreeMap::new(),
            bodies: BTreeMap::new(),
            requests: BTreeMap::new(),
            latest_request: None,
            invented: None,
        }
    }

    /// Records the content of a message. Signatures are not verified.
    pub(super) fn record(&mut self, from: NodeId, message: &Message) {
        match message {
            Message::PrePrepare(PrePrepare { view, seq, requests }) => {
                self.proposals.insert((*seq, Proposal { view: *view, digest: *requests.digest() }));
                self.record_body(*seq, requests);
            }
            Message::Prepare { view, seq, digest } => {
                self.proposals.insert((*seq, Proposal { view: *view, digest: *digest }));
            }
            Message::Checkpoint { seq, digest, signature } => {
                self.checkpoints.entry((*seq, *digest)).or_default().insert(from, *signature);
            }
            Message::Stable(stable) => self.record_stable(stable),
            Message::ViewChange(vote) => self.record_vote(vote),
            Message::NewView(new_view) => _ = self.new_views.insert(new_view.view, Arc::clone(new_view)),
            Message::Body { seq, requests } => self.record_body(*seq, requests),
            Message::Relay(request) => self.record_request(request),
            _ => {}
        }
    }

    pub(super) fn record_request(&mut self, request: &ClientRequest) {
        self.invented.get_or_insert_with(|| Requests::new(vec![request.clone()]));
        self.requests
            .entry(*request.digest())
            .or_insert_with(|| self.latest_request.insert(request.clone()).clone());
    }

    fn record_body(&mut self, seq: Index, requests: &Requests) {
        requests.iter().for_each(|request| self.record_request(request));
        self.bodies.entry((seq, *requests.digest())).or_insert_with(|| requests.clone());
    }

    fn record_stable(&mut self, StableCheckpoint { seq, digest, signatures }: &StableCheckpoint) {
        if *seq > Index::ZERO {
            self.checkpoints.entry((*seq, *digest)).or_default().extend(signatures.iter().copied());
        }
    }

    fn record_vote(&mut self, vote: &Arc<ViewChange>) {
        if self.votes.insert((vote.view, vote.voter), Arc::clone(vote)).as_ref() == Some(vote) {
            return;
        }
        self.record_stable(&vote.stable);
        for report in &vote.reports {
            self.proposals.extend(report.proposals().map(|proposal| (report.seq, *proposal)));
        }
    }

    /// The checkpoints that are stable if the adversary signs them too, oldest first.
    pub(super) fn provable_checkpoints(&self, forger: &Forger) -> Vec<(Index, Digest)> {
        let is_provable = |signatures| signers(forger, signatures).len() >= forger.quorum().certificate();
        self.checkpoints.iter().filter(|(_, signatures)| is_provable(signatures)).map(|(at, _)| *at).collect()
    }

    /// The proof of a checkpoint. It is valid if the checkpoint is provable.
    pub(super) fn stable(&self, forger: &Forger, (seq, digest): (Index, Digest)) -> StableCheckpoint {
        let (known, statement) = (self.checkpoints.get(&(seq, digest)), checkpoint_statement(seq, &digest));
        StableCheckpoint { seq, digest, signatures: assemble(forger, known, &statement) }
    }

    /// The views before `before` and the digests that any replica has pre-prepared for an entry, oldest first.
    pub(super) fn proposals(&self, seq: Index, before: Term) -> Vec<(Term, Digest)> {
        let bound = |view| (seq, Proposal { view, digest: Digest::default() });
        self.proposals.range(bound(Term::ZERO)..bound(before)).map(|(_, it)| (it.view, it.digest)).collect()
    }

    /// The votes of the other replicas for a view.
    pub(super) fn votes_of_others(&self, forger: &Forger, view: Term) -> Vec<Arc<ViewChange>> {
        forger.peers().iter().filter_map(|voter| self.votes.get(&(view, voter))).cloned().collect()
    }
}

/// The replicas whose signatures are known, and the adversary.
fn signers(forger: &Forger, signatures: &Signatures) -> NodeSet {
    let members = NodeSet::first(forger.nodes);
    members.iter().filter(|node| *node == forger.me || signatures.contains_key(node)).collect()
}

/// 2f + 1 signatures. The adversary's own key replaces those that it has not seen.
fn assemble(forger: &Forger, known: Option<&Signatures>, statement: &Statement) -> Vec<Signed> {
    let seen = |node: NodeId| known.and_then(|known| known.get(&node)).filter(|_| node != forger.me);
    let mut nodes: Vec<NodeId> = NodeSet::first(forger.nodes).iter().collect();
    nodes.sort_by_key(|node| (*node != forger.me, seen(*node).is_none()));
    nodes.truncate(forger.quorum().certificate());
    nodes.sort_unstable();
    let own = forger.sign(statement);
    nodes.into_iter().map(|node| (node, seen(node).copied().unwrap_or(own))).collect()
}
