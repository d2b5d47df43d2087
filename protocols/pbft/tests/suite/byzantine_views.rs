//! View changes with one Byzantine replica, which signs only with its own key, while correct replicas lag or restart.

use std::sync::Arc;
use std::time::Duration;

use qlab_bft::request::Requests;
use qlab_driver::cluster::reliable;
use qlab_kernel::{Batch, Event, Index, NodeId, NodeSet, Term};
use qlab_keys::{Digest, SIGNATURE_BYTES, Signature};
use qlab_pbft::message::{NewView, PrePrepare, Prepared, StableCheckpoint, ViewChange};
use qlab_pbft::{Config, Message, Record};

use crate::world::{SECOND, World, as_received, clients, config, lose};

fn vote(world: &World, voter: u16, view: u64, prepared: Vec<Prepared>) -> Arc<ViewChange> {
    let (stable, signature) = (StableCheckpoint::default(), Signature([0; SIGNATURE_BYTES]));
    let mut vote = ViewChange { view: Term(view), voter: NodeId(voter), stable, prepared, signature };
    vote.signature = world.config.keys.sign(NodeId(voter), &vote.digest());
    Arc::new(vote)
}

/// Byzantine `primary` proposes a new request to some backups. Returns the request, and the primary's signature with those of the
/// backups that sent a prepare.
fn propose(world: &mut World, primary: u16, backups: &[u16], view: u64, seq: u64) -> (Requests, Prepared) {
    let request = as_received(world.write(3));
    let PrePrepare { view, seq, requests, signature } = world.proposal(primary, view, seq, request);
    let digest = *requests.digest();
    let mut signatures = vec![(NodeId(primary), signature)];
    for &backup in backups {
        let pre_prepare = PrePrepare { view, seq, requests: requests.clone(), signature };
        world.receive(backup.into(), primary, Message::PrePrepare(pre_prepare));
        let sends = std::mem::take(&mut world.members[usize::from(backup)].sends);
        signatures.extend(sends.iter().find_map(|outgoing| match outgoing.message {
            Message::Prepare { digest: of, signature, .. } if of == digest => {
                Some((NodeId(backup), signature))
            }
            _ => None,
        }));
    }
    signatures.sort_unstable_by_key(|(node, _)| *node);
    (requests, Prepared { view, seq, digest, signatures })
}

/// Whether replica 3 signs a new request that replica 1 proposes in view 1.
fn signs(world: &mut World, seq: u64) -> bool {
    assert_eq!((world.core(3).view(), world.core(3).is_active()), (Term(1), true));
    propose(world, 1, &[3], 1, seq).1.signatures.len() == 2
}

const fn is_agreement(message: &Message) -> bool {
    matches!(
        message,
        Message::PrePrepare(_) | Message::Prepare { .. } | Message::Commit { .. } | Message::Executed { .. }
    )
}

#[test]
fn a_lagging_backup_signs_nothing_up_to_the_checkpoint_of_a_new_view() {
    let mut world = World::new(Config { checkpoint_entries: 2, log_window: 8, ..config() });
    // View 0: 0, 1 and 2 execute entries 1 and 2. Replica 1 keeps its checkpoint message, so only it has the proof.
    lose(&mut world, |from, to, message| {
        let is_checkpoint = matches!(message, Message::Checkpoint { .. } | Message::Stable(_));
        from.0 == 3 || to.0 == 3 || from.0 == 1 && is_checkpoint
    });
    world.write_in_turn(0, clients(2));
    assert_eq!([0, 1, 2, 3].map(|place| world.core(place).executed().0), [2, 2, 2, 0]);
    assert_eq!([0, 1, 2, 3].map(|place| world.core(place).stable().0), [0, 2, 0, 0]);

    // View 1: only votes travel, and replica 1 tells only replica 3 of its vote and its new view.
    lose(&mut world, |from, to, message| match message {
        Message::ViewChange(_) | Message::FetchVotes { .. } => from.0 == 1 && to.0 != 3,
        Message::NewView(_) => (from.0, to.0) != (1, 3),
        _ => true,
    });
    world.write_to_all(2);
    world.run_until(5 * SECOND, |world| world.core(3).view() == Term(1) && world.core(3).is_active());
    assert_eq!(world.core(3).begun().unwrap().0.proposals, [], "view 1 begins after the checkpoint at 2");
    assert_eq!([1, 2, 3].map(|seq| signs(&mut world, seq)), [false, false, true]);
}

/// Entry 5 is committed in view 0. Replica 3 has entered view 1, whose proposal for that entry is above its window. Returns the entry.
fn plan_above_the_window() -> (World, Batch) {
    let mut world =
        World::new(Config { checkpoint_entries: 2, log_window: 4, window_entries: 4, ..config() });
    world.disconnected = [NodeId(3)].into_iter().collect();
    world.write_in_turn(0, clients(4));
    lose(&mut world, |_, to, message| matches!(message, Message::Commit { .. }) && to.0 != 0);
    world.write_in_turn(0, clients(1));
    assert_eq!([0, 1, 2, 3].map(|place| world.core(place).executed().0), [5, 4, 4, 0]);
    let fifth = world.executed(0)[4].clone();

    world.disconnected = NodeSet::EMPTY;
    lose(&mut world, |_, _, message| is_agreement(message) || matches!(message, Message::State { .. }));
    world.run_until(5 * SECOND, |world| world.core(3).view() == Term(1) && world.core(3).is_active());
    assert_eq!(world.core(3).begun().unwrap().0.proposals[0].seq, Index(5));
    (world, fifth)
}

/// Replica 3 installs the snapshot at 4, which moves entry 5 into its window. It stays in its view.
fn fetch_snapshot(world: &mut World) {
    lose(world, |_, _, message| is_agreement(message) || matches!(message, Message::ViewChange(_)));
    world.run_until(5 * SECOND, |world| world.core(3).stable() == Index(4));
}

#[test]
fn a_proposal_that_was_above_the_window_binds_when_the_window_moves() {
    let (mut world, fifth) = plan_above_the_window();
    fetch_snapshot(&mut world);
    assert_eq!(world.core(3).accepted_at(Index(5)), world.core(0).committed_at(Index(5)));
    assert_eq!([5, 6].map(|seq| signs(&mut world, seq)), [false, true]);

    world.disconnected = [NodeId(1)].into_iter().collect();
    world.network = reliable();
    world.run_until(10 * SECOND, |world| world.core(2).executed() >= Index(5));
    assert_eq!(world.executed(2)[4], fifth, "correct replicas 0 and 2 executed different entries 5");
}

#[test]
fn a_proposal_that_was_above_the_window_binds_after_a_restart() {
    let (mut world, _) = plan_above_the_window();
    world.members[3].restart();
    fetch_snapshot(&mut world);
    assert_eq!([5, 6].map(|seq| signs(&mut world, seq)), [false, true]);
}

#[test]
fn the_end_of_the_plan_outlasts_the_release_of_its_record() {
    let (mut world, _) = plan_above_the_window();
    let first = world.members[3].journal.last().unwrap().0;
    fetch_snapshot(&mut world);
    assert!(world.members[3].needed_from() > first, "the snapshot replaces all earlier records");
    let planned = Record::Planned { view: Term(1), last: Index(5) };
    assert!(world.members[3].needed_records().any(|(_, record)| *record == planned));
}

#[test]
fn a_replica_whose_journal_lacks_the_end_of_the_plan_signs_nothing_in_that_view() {
    let (mut world, _) = plan_above_the_window();
    world.members[3].journal.retain(|(_, record)| !matches!(record, Record::Planned { .. }));
    world.members[3].restart();
    fetch_snapshot(&mut world);
    assert_eq!([5, 6].map(|seq| signs(&mut world, seq)), [false, false]);
}

#[test]
fn a_stored_vote_with_short_certificates_is_made_again() {
    let mut world = World::new(config());
    world.write_in_turn(0, clients(1));
    world.disconnected = NodeSet::first(1);
    lose(&mut world, |_, _, message| matches!(message, Message::ViewChange(_)));
    world.write_to_all(1);
    world.run_until(5 * SECOND, |world| (1..4).all(|place| !world.core(place).is_active()));
    for member in &mut world.members[1..] {
        let Some((_, Record::Voted(vote))) = member.journal.last_mut() else { panic!("it has voted") };
        Arc::make_mut(vote).prepared[0].signatures.truncate(2);
        member.restart();
    }
    lose(&mut world, |_, _, _| false);
    world.run_until(SECOND, |world| (1..4).all(|place| world.core(place).is_active()));
    assert_eq!(world.core(1).view(), Term(1));
}

/// Replica 0 votes for every view ahead of time with this certificate, and never sends its requests. The network is reliable.
fn assert_progress_despite(world: &mut World, certificate: &Prepared) {
    for _ in 0..100 {
        world.write_to_all(0);
        for place in 1..4 {
            let view = world.core(place).view().0 + u64::from(world.core(place).is_active());
            let vote = vote(world, 0, view, vec![certificate.clone()]);
            world.receive(place, 0, Message::ViewChange(vote));
        }
        world.pass(Duration::from_millis(100));
        if world.have_executed(1..4, 1) {
            return assert_eq!(world.core(1).view(), Term(1), "the first correct primary succeeds");
        }
    }
    panic!("nothing was executed:{}", world.summary());
}

#[test]
fn a_new_view_does_not_propose_a_digest_whose_requests_no_correct_replica_has() {
    for backups in [&[1][..], &[1, 2], &[2, 3]] {
        for restarts in [false, true] {
            let mut world = World::new(config());
            world.disconnected = [NodeId(0)].into_iter().collect();
            let (_, certificate) = propose(&mut world, 0, backups, 0, 1);
            assert_eq!(certificate.signatures.len(), 1 + backups.len());
            if restarts {
                // The records of the requests are not durable yet.
                backups.iter().for_each(|backup| world.members[usize::from(*backup)].restart());
            }
            assert_progress_despite(&mut world, &certificate);
        }
    }
}

#[test]
fn a_new_primary_fetches_the_requests_of_a_certificate_that_only_one_vote_has() {
    let mut world = World::new(config());
    world.disconnected = [NodeId(0)].into_iter().collect();
    let (requests, certificate) = propose(&mut world, 0, &[2, 3], 0, 1);
    let Prepared { view, seq, digest, ref signatures } = certificate;
    world.receive(2, 3, Message::Prepare { view, seq, digest, signature: signatures[2].1 });
    world.members[3].restart();
    world.settle();
    assert_eq!([1, 2, 3].map(|place| world.core(place).prepared_at(seq).is_some()), [false, true, false]);

    world.write_to_all(0);
    world.run_until(2 * SECOND, |world| world.have_executed(1..4, 2));
    assert_eq!(world.core(1).view(), Term(1));
    assert_eq!(&world.executed(1)[0], requests.iter().next().unwrap().batch());
}

/// A signed new-view message that names these votes and proposes nothing.
fn empty_new_view(world: &World, primary: u16, view: u64, votes: Vec<(NodeId, Digest)>) -> Message {
    let signature = Signature([0; SIGNATURE_BYTES]);
    let mut new_view = NewView { view: Term(view), votes, proposals: Vec::new(), signature };
    new_view.signature = world.config.keys.sign(NodeId(primary), &new_view.statement());
    Message::NewView(Arc::new(new_view))
}

#[test]
fn a_new_view_waits_for_its_votes_although_a_byzantine_replica_sends_another_one() {
    let mut world = World::new(config());
    world.disconnected = [NodeId(0)].into_iter().collect();
    world.write_to_all(0);
    // A new-view message of replica 0 for a later view of its own. The votes that it names do not exist.
    let names = (0..3).map(|voter| (NodeId(voter), Digest::default())).collect();
    let other = empty_new_view(&world, 0, 400, names);
    for _ in 0..1000 {
        // Only the primary of a view gets the vote of replica 0 for it, so the backups must fetch that vote.
        for place in 1..4 {
            let view = (world.core(place).view().0 + 1..).find(|view| view % 4 == place as u64).unwrap();
            let vote = vote(&world, 0, view, Vec::new());
            world.receive(place, 0, Message::ViewChange(vote));
        }
        world.members.iter_mut().for_each(|member| member.pass(Duration::from_millis(50)));
        loop {
            (1..4).for_each(|place| world.receive(place, 0, other.clone()));
            world.members.iter_mut().for_each(|member| while member.sync() {});
            if !world.deliver() {
                break;
            }
        }
        if world.have_executed(1..4, 1) {
            return assert_eq!(world.core(1).view(), Term(1), "the first correct primary succeeds");
        }
    }
    panic!("nothing was executed:{}", world.summary());
}

#[test]
fn a_view_is_entered_once_although_the_messages_of_two_senders_wait_for_votes() {
    let mut world = World::new(config());
    lose(&mut world, |_, to, message| match message {
        Message::PrePrepare(_) => true,
        Message::ViewChange(_) => to.0 == 3,
        _ => false,
    });
    world.write_to_all(0);
    world.run_until(SECOND, |world| world.core(2).view() == Term(1) && world.core(2).is_active());
    let (new_view, votes) = world.core(2).begun().map(|(it, votes)| (it.clone(), votes.to_vec())).unwrap();
    for from in [1, 2] {
        world.receive(3, from, Message::NewView(Arc::new(new_view.clone())));
    }
    votes.into_iter().for_each(|vote| world.receive(3, 2, Message::ViewChange(vote)));
    let entered = world.members[3].events.iter().filter(|event| **event == Event::ViewEntered(Term(1)));
    assert_eq!(entered.count(), 1);
}

#[test]
fn a_prepare_with_an_invalid_signature_is_replaced_by_the_next_one() {
    let mut world = World::new(config());
    world.network = Box::new(|from, _, mut message| {
        if let (1, Message::Prepare { signature, .. }) = (from.0, &mut message) {
            signature.0[0] ^= 1;
        }
        Some(message)
    });
    world.write_in_turn(0, clients(1));
    for place in [0, 2, 3] {
        let signers = world.members[place].journal.iter().find_map(|(_, record)| match record {
            Record::Prepared(prepared) => Some(prepared.signatures.iter().map(|(node, _)| node.0).collect()),
            _ => None,
        });
        assert_eq!(signers, Some(vec![0, 2, 3]));
    }
}

#[test]
fn a_primary_that_has_spent_its_budget_can_send_each_named_vote_once() {
    for (corrupted_copies, verified, begins) in [(0, 0, true), (5, 1, false)] {
        let mut world = World::new(config());
        let votes = [0, 1, 2].map(|voter| vote(&world, voter, 1, vec![]));
        let signature = Signature([0; SIGNATURE_BYTES]);
        let corrupted = Message::ViewChange(Arc::new(ViewChange { signature, ..(*votes[0]).clone() }));
        votes[1..]
            .iter()
            .for_each(|vote| world.receive(3, vote.voter.0, Message::ViewChange(Arc::clone(vote))));
        // These cost as much as one long vote.
        (0..1_024).for_each(|_| world.receive(3, 1, corrupted.clone()));
        let names = votes.iter().map(|vote| (vote.voter, vote.digest())).collect();
        let new_view = empty_new_view(&world, 1, 1, names);
        world.receive(3, 1, new_view);
        let before = world.members[3].counter("verifications");
        (0..corrupted_copies).for_each(|_| world.receive(3, 1, corrupted.clone()));
        assert_eq!(world.members[3].counter("verifications") - before, verified);
        world.receive(3, 1, Message::ViewChange(Arc::clone(&votes[0])));
        assert_eq!((world.core(3).view(), world.core(3).is_active()), (Term(1), begins));
    }
}
