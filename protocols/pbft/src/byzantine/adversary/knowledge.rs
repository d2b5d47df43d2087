//! What the adversary has seen, and the certificates that it can assemble from that.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_bft::request::{ClientRequest, Requests};
use qlab_kernel::{Index, NodeId, NodeSet, Term};
use qlab_keys::{Digest, Signature, Statement};

use crate::byzantine::Forger;
use crate::message::{
    Message, NewView, PrePrepare, Prepared, Signed, StableCheckpoint, ViewChange, acceptance_statement,
    checkpoint_statement,
};

/// The signatures over one statement.
type Signatures = BTreeMap<NodeId, Signature>;

/// Every signature, vote and request that the adversary has seen. Nothing is forgotten, because simulated runs are short.
#[derive(Debug)]
pub(super) struct Knowledge {
    acceptances: BTreeMap<(Index, Term, Digest), Signatures>,
    pub(super) checkpoints: BTreeMap<(Index, Digest), Signatures>,
    pub(super) votes: BTreeMap<(Term, NodeId), Arc<ViewChange>>,
    pub(super) new_views: BTreeMap<Term, Arc<NewView>>,
    /// The bodies of entries, with the sequence numbers for which they were proposed.
    pub(super) bodies: BTreeMap<(Index, Digest), Requests>,
    pub(super) requests: BTreeMap<Digest, ClientRequest>,
    pub(super) latest_request: Option<ClientRequest>,
}

impl Knowledge {
    pub(super) const fn new() -> Self {
        Self {
            acceptances: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
            votes: BTreeMap::new(),
            new_views: BTreeMap::new(),
            bodies: BTreeMap::new(),
            requests: BTreeMap::new(),
            latest_request: None,
        }
    }

    /// Records the content of a message. Signatures are not verified.
    pub(super) fn record(&mut self, forger: &Forger, from: NodeId, message: &Message) {
        match message {
            Message::PrePrepare(PrePrepare { view, seq, requests, signature }) => {
                self.record_acceptance(*seq, *view, *requests.digest(), &[(from, *signature)]);
                self.record_body(*seq, requests);
            }
            Message::Prepare { view, seq, digest, signature } => {
                self.record_acceptance(*seq, *view, *digest, &[(from, *signature)]);
            }
            Message::Checkpoint { seq, digest, signature } => {
                self.checkpoints.entry((*seq, *digest)).or_default().insert(from, *signature);
            }
            Message::Stable(stable) => self.record_stable(stable),
            Message::ViewChange(vote) => self.record_vote(vote),
            Message::NewView(new_view) => self.record_new_view(forger.primary(new_view.view), new_view),
            Message::Body { seq, requests } => self.record_body(*seq, requests),
            Message::Relay(request) => self.record_request(request),
            _ => {}
        }
    }

    pub(super) fn record_request(&mut self, request: &ClientRequest) {
        self.requests
            .entry(*request.digest())
            .or_insert_with(|| self.latest_request.insert(request.clone()).clone());
    }

    fn record_acceptance(&mut self, seq: Index, view: Term, digest: Digest, signatures: &[Signed]) {
        self.acceptances.entry((seq, view, digest)).or_default().extend(signatures.iter().copied());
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
        for Prepared { view, seq, digest, signatures } in &vote.prepared {
            self.record_acceptance(*seq, *view, *digest, signatures);
        }
    }

    fn record_new_view(&mut self, primary: NodeId, new_view: &Arc<NewView>) {
        for it in &new_view.proposals {
            self.record_acceptance(it.seq, new_view.view, it.digest, &[(primary, it.signature)]);
        }
        self.new_views.insert(new_view.view, Arc::clone(new_view));
    }

    /// The checkpoints that are stable if the adversary signs them too, oldest first.
    pub(super) fn provable_checkpoints(&self, forger: &Forger) -> Vec<(Index, Digest)> {
        let is_provable = |signatures| signers(forger, signatures).len() >= forger.quorum().certificate();
        self.checkpoints.iter().filter(|(_, signatures)| is_provable(signatures)).map(|(at, _)| *at).collect()
    }

    /// The proof of a checkpoint. It is valid if the checkpoint is provable.
    pub(super) fn stable(&self, forger: &Forger, (seq, digest): (Index, Digest)) -> StableCheckpoint {
        let (known, statement) = (self.checkpoints.get(&(seq, digest)), checkpoint_statement(seq, &digest));
        StableCheckpoint { seq, digest, signatures: assemble(forger, known, &statement, forger.me) }
    }

    /// The views before `before` and the digests with which an entry is prepared if the adversary signs it too, oldest first.
    pub(super) fn provable_entries(&self, forger: &Forger, seq: Index, before: Term) -> Vec<(Term, Digest)> {
        let all =
            self.acceptances.range((seq, Term::ZERO, Digest::default())..(seq, before, Digest::default()));
        let provable = all.filter(|((_, view, _), signatures)| {
            let signers = signers(forger, signatures);
            signers.len() >= forger.quorum().certificate() && signers.contains(forger.primary(*view))
        });
        provable.map(|((_, view, digest), _)| (*view, *digest)).collect()
    }

    /// The certificate of an entry. It is valid if the entry is provable.
    pub(super) fn prepared(&self, forger: &Forger, seq: Index, (view, digest): (Term, Digest)) -> Prepared {
        let known = self.acceptances.get(&(seq, view, digest));
        let statement = acceptance_statement(view, seq, &digest);
        Prepared { view, seq, digest, signatures: assemble(forger, known, &statement, forger.primary(view)) }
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

/// 2f + 1 signatures, with one in the name of `required`. The adversary's own key replaces those that it has not seen.
fn assemble(
    forger: &Forger,
    known: Option<&Signatures>,
    statement: &Statement,
    required: NodeId,
) -> Vec<Signed> {
    let seen = |node: NodeId| known.and_then(|known| known.get(&node)).filter(|_| node != forger.me);
    let mut nodes: Vec<NodeId> = NodeSet::first(forger.nodes).iter().collect();
    nodes.sort_by_key(|node| (*node != required, *node != forger.me, seen(*node).is_none()));
    nodes.truncate(forger.quorum().certificate());
    nodes.sort_unstable();
    let own = forger.sign(statement);
    nodes.into_iter().map(|node| (node, seen(node).copied().unwrap_or(own))).collect()
}
