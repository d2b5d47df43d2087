//! Each rule by which a backup rejects a new-view message, tested alone (OSDI '99 §4.4).

use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::{Event, Index, NodeId, Term};
use qlab_keys::{Digest, SIGNATURE_BYTES, Signature};
use qlab_pbft::Message;
use qlab_pbft::message::{
    NewView, Prepared, Proposal, StableCheckpoint, ViewChange, acceptance_statement, checkpoint_statement,
};

use crate::world::{World, config};

const ME: usize = 2;
const PRIMARY: u16 = 1;
const UNSIGNED: Signature = Signature([0; SIGNATURE_BYTES]);

/// A backup whose peers are down, and a new-view message for it.
struct Fixture {
    world: World,
    votes: Vec<Arc<ViewChange>>,
    proposals: Vec<Proposal>,
}

impl Fixture {
    /// A valid new-view message: one vote has a certificate for the second entry.
    fn new() -> Self {
        let mut world = World::new(config());
        world.disconnected = [0, 1, 3].into_iter().map(NodeId).collect();
        let mut fixture = Self { world, votes: Vec::new(), proposals: Vec::new() };
        let prepared = vec![fixture.certificate(0, 2, Digest([1; 32]))];
        fixture.votes = vec![
            fixture.vote(1, 0, |_| {}),
            fixture.vote(1, 1, |_| {}),
            fixture.vote(1, 3, |vote| vote.prepared = prepared.clone()),
        ];
        fixture.proposals = fixture.proposed(&[(1, *Requests::null().digest()), (2, Digest([1; 32]))]);
        fixture
    }

    fn sign(&self, node: u16, statement: &Digest) -> Signature {
        self.world.config.keys.sign(NodeId(node), statement)
    }

    fn certificate(&self, view: u64, seq: u64, digest: Digest) -> Prepared {
        let (view, seq) = (Term(view), Index(seq));
        let statement = acceptance_statement(view, seq, &digest);
        let signatures = (0..3).map(|node| (NodeId(node), self.sign(node, &statement))).collect();
        Prepared { view, seq, digest, signatures }
    }

    fn stable(&self, seq: u64) -> StableCheckpoint {
        let (seq, digest) = (Index(seq), Digest([5; 32]));
        let statement = checkpoint_statement(seq, &digest);
        let signatures = (0..3).map(|node| (NodeId(node), self.sign(node, &statement))).collect();
        StableCheckpoint { seq, digest, signatures }
    }

    fn vote(&self, view: u64, voter: u16, change: impl Fn(&mut ViewChange)) -> Arc<ViewChange> {
        let mut vote = ViewChange {
            view: Term(view),
            voter: NodeId(voter),
            stable: StableCheckpoint::default(),
            prepared: Vec::new(),
            signature: UNSIGNED,
        };
        change(&mut vote);
        vote.signature = self.sign(voter, &vote.digest());
        Arc::new(vote)
    }

    fn proposed(&self, digests: &[(u64, Digest)]) -> Vec<Proposal> {
        let propose = |(seq, digest): &(u64, Digest)| {
            let seq = Index(*seq);
            let signature = self.sign(PRIMARY, &acceptance_statement(Term(1), seq, digest));
            Proposal { seq, digest: *digest, signature }
        };
        digests.iter().map(propose).collect()
    }

    fn new_view(&self) -> NewView {
        let votes = self.votes.iter().map(|vote| (vote.voter, vote.digest())).collect();
        NewView { view: Term(1), votes, proposals: self.proposals.clone(), signature: UNSIGNED }
    }

    fn signed(&self, signer: u16, mut new_view: NewView) -> Message {
        new_view.signature = self.sign(signer, &new_view.statement());
        Message::NewView(Arc::new(new_view))
    }

    /// Whether the backup enters the view.
    fn enters_view(self) -> bool {
        let new_view = self.signed(PRIMARY, self.new_view());
        self.accepts(&new_view)
    }

    /// Delivers the votes and the new-view message in both orders. Returns whether the backup enters the view.
    fn accepts(mut self, new_view: &Message) -> bool {
        for new_view_first in [true, false] {
            self.world.members[ME].restart();
            let mut messages: Vec<Message> = self.votes.iter().cloned().map(Message::ViewChange).collect();
            messages.insert(if new_view_first { 0 } else { messages.len() }, new_view.clone());
            for message in messages {
                self.world.receive(ME, PRIMARY, message);
                self.world.settle();
            }
            let events = &self.world.members[ME].events;
            if events.contains(&Event::ViewEntered(Term(1))) {
                assert_eq!(self.world.core(ME).view(), Term(1));
                return true;
            }
            assert!(
                events.contains(&Event::Misbehaved(NodeId(PRIMARY))),
                "the rejection was not reported: {events:?}"
            );
        }
        false
    }
}

#[test]
fn a_valid_new_view_is_accepted() {
    assert!(Fixture::new().enters_view());
}

#[test]
fn a_valid_new_view_with_a_stable_checkpoint_is_accepted() {
    let mut fixture = Fixture::new();
    fixture.votes[0] = fixture.vote(1, 0, |vote| {
        vote.stable = fixture.stable(1);
        vote.prepared = vec![fixture.certificate(0, 2, Digest([1; 32]))];
    });
    fixture.proposals.remove(0);
    assert!(fixture.enters_view());
}

#[test]
fn a_new_view_for_the_current_view_is_ignored() {
    let fixture = Fixture::new();
    let new_view = fixture.signed(PRIMARY, fixture.new_view());
    let Fixture { mut world, votes, .. } = fixture;
    votes.into_iter().for_each(|vote| world.receive(ME, PRIMARY, Message::ViewChange(vote)));
    world.receive(ME, PRIMARY, new_view.clone());
    world.settle();
    let records = world.members[ME].journal.len();
    world.receive(ME, PRIMARY, new_view);
    world.settle();
    assert_eq!((world.core(ME).view(), world.members[ME].journal.len()), (Term(1), records));
}

#[test]
fn a_new_view_signed_by_another_replica_is_rejected() {
    let fixture = Fixture::new();
    let new_view = fixture.signed(3, fixture.new_view());
    assert!(!fixture.accepts(&new_view));
}

#[test]
fn a_new_view_with_a_vote_of_a_nonmember_is_rejected() {
    let fixture = Fixture::new();
    let mut new_view = fixture.new_view();
    new_view.votes[2].0 = NodeId(4);
    let new_view = fixture.signed(PRIMARY, new_view);
    assert!(!fixture.accepts(&new_view));
}

#[test]
fn a_new_view_with_a_duplicate_vote_is_rejected() {
    let mut fixture = Fixture::new();
    fixture.votes[0] = Arc::clone(&fixture.votes[1]);
    assert!(!fixture.enters_view());
}

#[test]
fn a_new_view_with_only_two_votes_is_rejected() {
    let mut fixture = Fixture::new();
    fixture.votes.remove(0);
    assert!(!fixture.enters_view());
}

#[test]
fn a_new_view_with_a_vote_for_another_view_is_rejected() {
    let mut fixture = Fixture::new();
    fixture.votes[0] = fixture.vote(2, 0, |_| {});
    assert!(!fixture.enters_view());
}

#[test]
fn a_new_view_with_an_invalid_vote_is_rejected() {
    let wrong: [fn(&Fixture, &mut ViewChange); 9] = [
        // A signature over another statement, of another replica, twice, and too few.
        |fixture, vote| vote.prepared[0].signatures[0].1 = fixture.sign(0, &Digest([9; 32])),
        |_, vote| vote.prepared[0].signatures[2].0 = NodeId(3),
        |_, vote| vote.prepared[0].signatures[0] = vote.prepared[0].signatures[1],
        |_, vote| vote.prepared[0].signatures.truncate(2),
        // Three valid signatures, but none of the primary.
        |fixture, vote| {
            let statement = acceptance_statement(Term(0), Index(2), &Digest([1; 32]));
            vote.prepared[0].signatures =
                (1..4).map(|node| (NodeId(node), fixture.sign(node, &statement))).collect();
        },
        // Prepared in the next view; above the window; listed twice.
        |fixture, vote| vote.prepared = vec![fixture.certificate(1, 2, Digest([1; 32]))],
        |fixture, vote| vote.prepared = vec![fixture.certificate(0, 2049, Digest([1; 32]))],
        |_, vote| vote.prepared.push(vote.prepared[0].clone()),
        // A checkpoint with too few signatures.
        |fixture, vote| {
            vote.stable = fixture.stable(1);
            vote.stable.signatures.pop();
        },
    ];
    for (which, corrupt) in wrong.into_iter().enumerate() {
        let mut fixture = Fixture::new();
        fixture.votes[2] = fixture.vote(1, 3, |vote| {
            vote.prepared = vec![fixture.certificate(0, 2, Digest([1; 32]))];
            corrupt(&fixture, vote);
        });
        assert!(!fixture.enters_view(), "corruption {which} was accepted");
    }
}

#[test]
fn a_new_view_whose_proposals_differ_from_its_votes_is_rejected() {
    let null = *Requests::null().digest();
    let (prepared, other) = (Digest([1; 32]), Digest([2; 32]));
    for wrong in [
        vec![],
        vec![(2, prepared)],
        vec![(1, null), (2, other)],
        vec![(1, null), (2, null)],
        vec![(1, other), (2, prepared)],
        vec![(1, null), (2, prepared), (3, other)],
        vec![(2, prepared), (1, null)],
    ] {
        let mut fixture = Fixture::new();
        fixture.proposals = fixture.proposed(&wrong);
        assert!(!fixture.enters_view(), "{wrong:?}");
    }
}
