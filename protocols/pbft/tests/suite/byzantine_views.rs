//! View changes with one Byzantine replica, which signs only with its own key, while correct replicas lag or restart.

use std::sync::Arc;
use std::time::Duration;

use qlab_driver::cluster::reliable;
use qlab_kernel::{Batch, Event, Index, NodeId, NodeSet, Term, Time};
use qlab_pbft::message::PrePrepare;
use qlab_pbft::{Config, Message, Record};

use crate::world::{SECOND, World, as_received, clients, config, lose, prepared, proposal};

/// Byzantine `primary` proposes a new request to some backups. Returns the proposal, and how many of them sent a prepare, which is lost.
fn propose(world: &mut World, primary: u16, backups: &[u16], view: u64, seq: u64) -> (PrePrepare, usize) {
    let proposal = proposal(view, seq, as_received(world.write(3)));
    let prepare =
        Message::Prepare { view: proposal.view, seq: proposal.seq, digest: *proposal.requests.digest() };
    let mut prepares = 0;
    for &backup in backups {
        world.receive(backup.into(), primary, Message::PrePrepare(proposal.clone()));
        let sends = std::mem::take(&mut world.members[usize::from(backup)].sends);
        prepares += usize::from(sends.iter().any(|outgoing| outgoing.message == prepare));
    }
    (proposal, prepares)
}

/// Whether replica 3 prepares a new request that replica 1 proposes in view 1.
fn prepares(world: &mut World, seq: u64) -> bool {
    assert_eq!((world.core(3).view(), world.core(3).is_active()), (Term(1), true));
    propose(world, 1, &[3], 1, seq).1 == 1
}

const fn is_agreement(message: &Message) -> bool {
    matches!(
        message,
        Message::PrePrepare(_) | Message::Prepare { .. } | Message::Commit { .. } | Message::Executed { .. }
    )
}

#[test]
fn a_lagging_backup_prepares_nothing_up_to_the_checkpoint_of_a_new_view() {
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
    assert_eq!(world.core(3).begun().unwrap().plan.digests, [], "view 1 begins after the checkpoint at 2");
    assert_eq!([1, 2, 3].map(|seq| prepares(&mut world, seq)), [false, false, true]);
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
    assert_eq!(world.core(3).begun().unwrap().plan.last(), Index(5));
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
    assert_eq!([5, 6].map(|seq| prepares(&mut world, seq)), [false, true]);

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
    assert_eq!([5, 6].map(|seq| prepares(&mut world, seq)), [false, true]);
}

#[test]
fn the_end_of_the_plan_is_repeated_after_a_snapshot() {
    let (mut world, _) = plan_above_the_window();
    let planned = Record::Planned { view: Term(1), last: Index(5) };
    fetch_snapshot(&mut world);
    assert!(world.members[3].needed_records().any(|(_, record)| *record == planned));
}

#[test]
fn a_replica_whose_journal_lacks_the_end_of_the_plan_accepts_nothing_in_that_view() {
    let (mut world, _) = plan_above_the_window();
    for (_, record) in &mut world.members[3].journal {
        if let Record::Began { view, .. } = *record {
            *record = Record::Entered { view };
        }
    }
    world.members[3].restart();
    fetch_snapshot(&mut world);
    assert_eq!([5, 6].map(|seq| prepares(&mut world, seq)), [false, false]);
    assert_eq!([5, 6].map(|seq| world.core(3).accepted_at(Index(seq))), [None, None]);
}

#[test]
fn a_vote_reports_nothing_beyond_its_window() {
    let (mut world, _) = plan_above_the_window();
    [0, 2].into_iter().for_each(|voter| world.give_vote(3, voter, 2, Vec::new()));
    while world.members[3].sync() {}
    let vote = world.last_vote(3);
    assert_eq!((vote.view, vote.reports.len()), (Term(2), 0));
}

#[test]
fn a_plan_beyond_the_window_is_reported_after_a_snapshot_and_a_restart() {
    let (mut world, _) = plan_above_the_window();
    let fifth = world.core(0).committed_at(Index(5));
    // It gets no requests for the entry, so it makes no other record of it.
    lose(&mut world, |_, _, message| {
        is_agreement(message) || matches!(message, Message::ViewChange(_) | Message::Body { .. })
    });
    world.run_until(5 * SECOND, |world| world.core(3).stable() == Index(4));
    world.members[3].restart();
    world.run_until(5 * SECOND, |world| !world.core(3).is_active());
    let report = &world.last_vote(3).reports[0];
    assert_eq!((report.seq, Some(report.pre_prepared[0].digest)), (Index(5), fifth));
    assert_eq!(report.pre_prepared[0].view, Term(1));
}

/// Replica 0 votes for every view ahead of time with this proposal as prepared, and never sends its requests. The network is reliable.
fn assert_progress_despite(world: &mut World, proposal: &PrePrepare) {
    for _ in 0..100 {
        world.write_to_all(0);
        for place in 1..4 {
            let view = world.core(place).view().0 + u64::from(world.core(place).is_active());
            let vote = world.vote(0, view, vec![prepared(proposal)]);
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
            let (proposal, prepares) = propose(&mut world, 0, backups, 0, 1);
            assert_eq!(prepares, backups.len());
            if restarts {
                // The records of the requests are not durable yet.
                backups.iter().for_each(|backup| world.members[usize::from(*backup)].restart());
            }
            assert_progress_despite(&mut world, &proposal);
        }
    }
}

/// Replica 2 has pre-prepared the digest, and the new primary lacks its requests. So the vote of replica 0 could put it into the plan.
#[test]
fn a_new_view_does_not_propose_a_supported_digest_whose_requests_are_lost() {
    let mut world = World::new(config());
    world.disconnected = [NodeId(0)].into_iter().collect();
    let (proposal, _) = propose(&mut world, 0, &[2], 0, 1);
    lose(&mut world, |_, _, message| matches!(message, Message::Body { .. }));
    assert_progress_despite(&mut world, &proposal);
}

#[test]
fn a_new_primary_fetches_the_requests_of_a_certificate_that_only_one_vote_has() {
    let mut world = World::new(config());
    world.disconnected = [NodeId(0)].into_iter().collect();
    let (PrePrepare { view, seq, requests }, _) = propose(&mut world, 0, &[2, 3], 0, 1);
    world.receive(2, 3, Message::Prepare { view, seq, digest: *requests.digest() });
    world.settle();
    assert_eq!([1, 2, 3].map(|place| world.core(place).prepared_at(seq).is_some()), [false, true, false]);

    world.write_to_all(0);
    world.run_until(2 * SECOND, |world| world.have_executed(1..4, 2));
    assert_eq!(world.core(1).view(), Term(1));
    assert_eq!(&world.executed(1)[0], requests.iter().next().unwrap().batch());
}

#[test]
fn a_new_view_waits_for_its_votes_although_a_byzantine_replica_sends_another_one() {
    let mut world = World::new(config());
    world.disconnected = [NodeId(0)].into_iter().collect();
    world.write_to_all(0);
    // A new-view message of replica 0 for a later view of its own. The votes that it names are never sent.
    let other = world.new_view(0, 400, &[0, 1, 2].map(|voter| world.vote(voter, 400, Vec::new())));
    for _ in 0..1000 {
        // Only the primary of a view gets the vote of replica 0 for it, so the backups must fetch that vote.
        for place in 1..4 {
            let view = (world.core(place).view().0 + 1..).find(|view| view % 4 == place as u64).unwrap();
            let vote = world.vote(0, view, Vec::new());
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
    let (new_view, votes) =
        world.core(2).begun().map(|it| (Arc::clone(&it.new_view), it.votes.clone())).unwrap();
    for from in [1, 2] {
        world.receive(3, from, Message::NewView(Arc::clone(&new_view)));
    }
    votes.into_iter().for_each(|vote| world.receive(3, 2, Message::ViewChange(vote)));
    let entered = world.members[3].events.iter().filter(|event| **event == Event::ViewEntered(Term(1)));
    assert_eq!(entered.count(), 1);
}

/// The vote is the only sign of the entry, and it may lie.
#[test]
fn a_single_vote_with_a_certificate_deposes_no_primary() {
    let mut world = World::new(config());
    let claimed = proposal(0, 9, as_received(world.write(3)));
    let vote = world.vote(3, 1, vec![prepared(&claimed)]);
    (0..3).for_each(|place| world.receive(place, 3, Message::ViewChange(Arc::clone(&vote))));
    world.run_until(5 * SECOND, |world| world.members[0].now >= Time(0) + 4 * SECOND);
    assert_eq!([0, 1, 2].map(|place| world.core(place).view()), [Term(0); 3]);
}
