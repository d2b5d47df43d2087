//! Each rule by which a backup rejects a new-view message, tested alone (TOCS 2002 §4.5). Those of the plan have tests of their own.

use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::{Event, Index, NodeId, Term};
use qlab_keys::Digest;
use qlab_pbft::Message;
use qlab_pbft::message::{Proposal, Report, StableCheckpoint, ViewChange, checkpoint_statement};

use crate::world::{World, config};

const ME: usize = 2;
const PRIMARY: u16 = 1;
const PROPOSAL: Proposal = Proposal { view: Term(0), digest: Digest([1; 32]) };

/// A backup whose peers are down, and the votes of a new-view message for it.
struct Fixture {
    world: World,
    votes: Vec<Arc<ViewChange>>,
}

fn prepared(seq: u64) -> Report {
    Report { seq: Index(seq), prepared: Some(PROPOSAL), pre_prepared: Vec::new() }
}

impl Fixture {
    /// Valid votes: two have a certificate for the second entry.
    fn new() -> Self {
        let mut world = World::new(config());
        world.disconnected = [0, 1, 3].into_iter().map(NodeId).collect();
        let vote = |voter| world.vote(voter, 1, if voter == 0 { Vec::new() } else { vec![prepared(2)] });
        Self { votes: [0, 1, 3].map(vote).to_vec(), world }
    }

    fn stable(&self, seq: u64) -> StableCheckpoint {
        let (seq, digest) = (Index(seq), Digest([5; 32]));
        let sign = |node| (node, self.world.config.keys.sign(node, &checkpoint_statement(seq, &digest)));
        StableCheckpoint { seq, digest, signatures: (0..3).map(NodeId).map(sign).collect() }
    }

    /// Changes the first vote, and signs it again.
    fn with_vote(mut self, change: impl Fn(&Self, &mut ViewChange)) -> Self {
        let mut vote = ViewChange::clone(&self.votes[0]);
        change(&self, &mut vote);
        vote.signature = self.world.config.keys.sign(NodeId(0), &vote.digest());
        self.votes[0] = Arc::new(vote);
        self
    }

    /// Whether the backup enters the view.
    fn enters_view(&mut self) -> bool {
        self.accepts(&self.world.new_view(PRIMARY, 1, &self.votes))
    }

    /// Delivers the votes and the new-view message in both orders. Returns whether the backup enters the view.
    fn accepts(&mut self, new_view: &Message) -> bool {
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
fn a_valid_new_view_is_accepted_with_the_plan_of_its_votes() {
    let mut fixture = Fixture::new();
    assert!(fixture.enters_view());
    let accepted = [1, 2, 3].map(|seq| fixture.world.core(ME).accepted_at(Index(seq)));
    assert_eq!(accepted, [Some(*Requests::null().digest()), Some(PROPOSAL.digest), None]);
}

#[test]
fn a_valid_new_view_with_a_stable_checkpoint_is_accepted() {
    let mut fixture = Fixture::new().with_vote(|fixture, vote| vote.stable = fixture.stable(1));
    assert!(fixture.enters_view());
    assert_eq!(fixture.world.core(ME).accepted_at(Index(1)), None);
}

/// A restart from a journal with signatures makes the vote anew, perhaps with a later checkpoint.
#[test]
fn a_new_view_may_name_another_vote_of_the_backup_itself() {
    let mut fixture = Fixture::new();
    fixture.votes.insert(2, fixture.world.vote(ME as u16, 1, vec![prepared(2)]));
    assert!(fixture.enters_view());
}

#[test]
fn a_new_view_for_the_current_view_is_ignored() {
    let mut fixture = Fixture::new();
    assert!(fixture.enters_view());
    let Fixture { mut world, votes } = fixture;
    let (records, new_view) = (world.members[ME].journal.len(), world.new_view(PRIMARY, 1, &votes));
    world.receive(ME, PRIMARY, new_view);
    assert!(world.members[ME].sends.is_empty(), "it asks for no votes");
    votes.into_iter().for_each(|vote| world.receive(ME, PRIMARY, Message::ViewChange(vote)));
    world.settle();
    assert_eq!((world.core(ME).view(), world.members[ME].journal.len()), (Term(1), records));
}

#[test]
fn a_new_view_signed_by_another_replica_is_rejected() {
    let mut fixture = Fixture::new();
    assert!(!fixture.accepts(&fixture.world.new_view(3, 1, &fixture.votes)));
}

#[test]
fn a_new_view_with_a_vote_of_a_nonmember_is_rejected() {
    let mut fixture = Fixture::new().with_vote(|_, vote| vote.voter = NodeId(4));
    fixture.votes.rotate_left(1);
    assert!(!fixture.enters_view());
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
    fixture.votes = [0, 1].map(|voter| fixture.world.vote(voter, 1, Vec::new())).to_vec();
    assert!(!fixture.enters_view());
}

#[test]
fn a_new_view_with_a_vote_for_another_view_is_rejected() {
    assert!(!Fixture::new().with_vote(|_, vote| vote.view = Term(2)).enters_view());
}

#[test]
fn a_new_view_whose_votes_leave_an_entry_undecided_is_rejected() {
    assert!(!Fixture::new().with_vote(|_, vote| vote.reports.push(prepared(1))).enters_view());
}

#[test]
fn a_new_view_with_a_vote_that_its_voter_has_not_signed_is_rejected() {
    let mut fixture = Fixture::new();
    Arc::make_mut(&mut fixture.votes[0]).reports.push(prepared(2));
    assert!(!fixture.enters_view());
}

#[test]
fn a_new_view_with_an_invalid_vote_is_rejected() {
    fn pre_prepared(seq: u64, pre_prepared: Vec<Proposal>) -> Report {
        Report { seq: Index(seq), prepared: None, pre_prepared }
    }
    const IN_NEW_VIEW: Proposal = Proposal { view: Term(1), ..PROPOSAL };

    let valid = |_: &Fixture, vote: &mut ViewChange| vote.reports.push(pre_prepared(2048, vec![PROPOSAL; 3]));
    assert!(Fixture::new().with_vote(valid).enters_view());
    let wrong: [fn(&Fixture, &mut ViewChange); 9] = [
        |_, vote| vote.reports.push(Report { prepared: Some(IN_NEW_VIEW), ..prepared(2) }),
        |_, vote| vote.reports.push(pre_prepared(2, vec![IN_NEW_VIEW])),
        |_, vote| vote.reports.push(pre_prepared(2, vec![PROPOSAL; 4])),
        |_, vote| vote.reports.push(pre_prepared(2049, vec![PROPOSAL])),
        |_, vote| vote.reports = vec![prepared(2), prepared(2)],
        |fixture, vote| (vote.stable, vote.reports) = (fixture.stable(1), vec![prepared(1)]),
        // A checkpoint with too few signatures, with one twice, and with those of another one.
        |fixture, vote| {
            vote.stable = fixture.stable(1);
            vote.stable.signatures.pop();
        },
        |fixture, vote| {
            vote.stable = fixture.stable(1);
            vote.stable.signatures[0] = vote.stable.signatures[1];
        },
        |fixture, vote| vote.stable = StableCheckpoint { seq: Index(2), ..fixture.stable(1) },
    ];
    for (which, corrupt) in wrong.into_iter().enumerate() {
        assert!(!Fixture::new().with_vote(corrupt).enters_view(), "corruption {which} was accepted");
    }
}
