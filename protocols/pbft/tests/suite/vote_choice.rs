//! Which requests a new primary needs before it uses a vote. It is replica 1, and has none.

use qlab_kernel::{Index, NodeId, Term};
use qlab_keys::Digest;
use qlab_pbft::Message;
use qlab_pbft::message::{Report, StableCheckpoint, ViewChange, checkpoint_statement};

use crate::world::{World, alone, as_received, prepared, proposal};

/// Reports on the same proposal for entry 1: as prepared, and as pre-prepared.
fn reports(world: &mut World) -> (Vec<Report>, Vec<Report>) {
    let report = prepared(&proposal(0, 1, as_received(world.write(3))));
    let pre_prepared = Report { prepared: None, pre_prepared: Vec::from_iter(report.prepared), ..report };
    (vec![report], vec![pre_prepared])
}

#[test]
fn it_does_not_wait_for_requests_that_two_voters_hold() {
    let mut world = alone();
    let (prepared, _) = reports(&mut world);
    [0, 2].into_iter().for_each(|voter| world.give_vote(1, voter, 1, prepared.clone()));
    assert!(world.core(1).is_primary());
}

#[test]
fn it_does_not_fetch_requests_that_no_plan_can_take() {
    let mut world = alone();
    let (prepared, _) = reports(&mut world);
    world.give_vote(1, 0, 1, prepared);
    world.give_vote(1, 2, 1, Vec::new());
    assert_eq!((world.core(1).view(), world.fetches(1)), (Term(1), false));
}

#[test]
fn it_waits_for_supported_requests_until_a_checkpoint_covers_them() {
    let mut world = alone();
    let (prepared, pre_prepared) = reports(&mut world);
    world.give_vote(1, 0, 1, prepared);
    world.give_vote(1, 3, 1, pre_prepared);
    assert_eq!((world.core(1).is_primary(), world.fetches(1)), (false, true));

    let (keys, seq, digest) = (world.config.keys.clone(), Index(1), Digest([5; 32]));
    let signatures =
        (0..3).map(NodeId).map(|node| (node, keys.sign(node, &checkpoint_statement(seq, &digest))));
    let stable = StableCheckpoint { seq, digest, signatures: signatures.collect() };
    let vote = ViewChange::signed(Term(1), NodeId(2), stable, Vec::new(), |it| keys.sign(NodeId(2), it));
    world.receive(1, 2, Message::ViewChange(vote.into()));
    assert_eq!(world.core(1).begun().unwrap().votes.len(), 4);
}
