//! What a replica reports as pre-prepared, also after a crash.

use std::time::Duration;

use qlab_bft::request::ClientRequest;
use qlab_kernel::{Index, NodeId, NodeSet, Term};
use qlab_pbft::message::{PrePrepare, Proposal, Report};
use qlab_pbft::{Config, Message, Record};

use crate::world::{
    SECOND, World, alone, as_received, clients, config, enter, lose, partly_valid, prepared, proposal,
};

/// A new request whose MAC is invalid at one replica.
fn invalid_at(world: &mut World, place: usize) -> ClientRequest {
    let (request, proof) = world.write(3);
    as_received((request, partly_valid(&proof, |at| at != place)))
}

fn prepare(PrePrepare { view, seq, requests }: &PrePrepare) -> Message {
    Message::Prepare { view: *view, seq: *seq, digest: *requests.digest() }
}

/// Whether a replica has sent a pre-prepare or prepare before its next sync, and after it.
fn sent_around_sync(world: &mut World, place: usize) -> [bool; 2] {
    [(); 2].map(|()| {
        let member = &mut world.members[place];
        let has_sent = member
            .sends
            .iter()
            .any(|it| matches!(it.message, Message::PrePrepare(_) | Message::Prepare { .. }));
        while member.sync() {}
        has_sent
    })
}

#[test]
fn a_prepare_waits_for_the_disk_only_if_a_proof_is_invalid_at_its_sender() {
    for (invalid, is_early) in [(3, true), (1, false)] {
        let mut world = alone();
        let proposal = proposal(0, 1, invalid_at(&mut world, invalid));
        world.receive(1, 0, Message::PrePrepare(proposal.clone()));
        world.receive(1, 2, prepare(&proposal));
        assert_eq!(sent_around_sync(&mut world, 1), [is_early, true]);
    }
}

#[test]
fn a_prepare_waits_for_the_disk_if_only_another_copy_has_a_valid_proof() {
    let mut world = alone();
    let (request, proof) = world.write(3);
    let corrupted = as_received((request.clone(), partly_valid(&proof, |_| false)));
    world.ask(1, (request, proof));
    world.receive(1, 0, Message::PrePrepare(proposal(0, 1, corrupted)));
    assert_eq!(sent_around_sync(&mut world, 1), [false, true]);
}

#[test]
fn a_pre_prepare_waits_for_the_disk_only_if_a_proof_is_invalid_at_the_primary() {
    for (invalid, is_early) in [(3, true), (0, false)] {
        let mut world = alone();
        let request = invalid_at(&mut world, invalid);
        [1, 2].into_iter().for_each(|backup| world.receive(0, backup, Message::Relay(request.clone())));
        assert_eq!(sent_around_sync(&mut world, 0), [is_early, true]);
    }
}

/// The primary fails for good. Replica 2 holds the only certificate, and replica 3 has lost its pre-prepare.
#[test]
fn a_view_change_ends_although_a_crash_has_lost_the_support_for_a_certificate() {
    let mut world = World::new(config());
    world.settle();
    world.disconnected.insert(NodeId(0));
    let proposal = proposal(0, 1, as_received(world.write(3)));
    [2, 3].into_iter().for_each(|backup| world.receive(backup, 0, Message::PrePrepare(proposal.clone())));
    world.members[2].sends.clear();
    world.receive(2, 3, prepare(&proposal));
    world.members[3].restart();
    world.write_to_all(0);
    world.run_until(5 * SECOND, |world| world.have_executed(1..4, 2));
    assert_eq!(&world.executed(1)[0], proposal.requests.iter().next().unwrap().batch());
    assert_eq!(world.core(1).view(), Term(2), "the votes for view 1 decide nothing");
}

/// Replica 3 waits in vain for `view`, while a vote has this proposal as prepared. Returns the view for which its next vote reports the digest.
fn recalled_in(world: &mut World, view: u64, claimed: &PrePrepare) -> Option<u64> {
    for (voter, reports) in [(0, vec![prepared(claimed)]), (1, Vec::new())] {
        let vote = world.vote(voter, view, reports);
        world.receive(3, voter, Message::ViewChange(vote));
    }
    world.pass(config().status_interval);
    world.receive(3, 0, Message::Body { seq: claimed.seq, requests: claimed.requests.clone() });
    world.run_until(60 * SECOND, |world| world.core(3).view() > Term(view));
    let reports = world.last_vote(3).reports.iter().filter(|report| report.seq == claimed.seq);
    let mut pre_prepared = reports.flat_map(|report| &report.pre_prepared);
    pre_prepared.find(|it| it.digest == *claimed.requests.digest()).map(|it| it.view.0)
}

#[test]
fn a_digest_is_recalled_only_with_valid_proofs() {
    for (invalid, recalled) in [(2, Some(0)), (3, None)] {
        let mut world = alone();
        let claimed = proposal(0, 1, invalid_at(&mut world, invalid));
        assert_eq!(recalled_in(&mut world, 1, &claimed), recalled);
    }
}

#[test]
fn a_digest_is_recalled_only_for_a_view_in_which_its_entry_was_free() {
    for (seq, claimed_view, recalled) in [(1, 4, 0), (2, 4, 2), (3, 4, 4), (3, 1, 1)] {
        let mut world = alone();
        enter(&mut world, 2, 1);
        enter(&mut world, 4, 2);
        world.members[3].restart();
        let claimed = proposal(claimed_view, seq, as_received(world.write(3)));
        assert_eq!(recalled_in(&mut world, 5, &claimed), Some(recalled), "entry {seq}");
    }
}

#[test]
fn a_snapshot_keeps_the_views_in_which_the_open_entries_were_free() {
    let config = Config { checkpoint_entries: 2, log_window: 8, snapshot_log_bytes: 1, ..config() };
    let mut world = World::new(config);
    world.disconnected = NodeSet::from_iter([NodeId(3)]);
    world.write_in_turn(0, clients(2));
    enter(&mut world, 1, 0);
    enter(&mut world, 2, 3);
    world.disconnected = NodeSet::EMPTY;
    lose(&mut world, |_, _, message| matches!(message, Message::ViewChange(_) | Message::NewView(_)));
    world.run_until(SECOND, |world| world.core(3).stable() == Index(2));
    world.pass(Duration::from_millis(10));
    let planned = Record::Planned { view: Term(1), last: Index(0) };
    assert!(world.members[3].needed_from().0 > 4, "the first record of view 1 is released");
    assert!(world.members[3].needed_records().any(|(_, record)| *record == planned));
}

#[test]
fn a_vote_has_room_for_the_digests_that_peers_have_prepared() {
    let mut world = alone();
    let mut proposals = Vec::new();
    for view in [1, 2, 4, 5, 6] {
        enter(&mut world, view, 0);
        proposals.push(proposal(view, 1, as_received(world.write(3))));
        world.receive(3, (view % 4) as u16, Message::PrePrepare(proposals.last().unwrap().clone()));
    }
    world.settle();
    world.members[3].restart();
    for voter in [0, 1] {
        let vote = world.vote(voter, 8, vec![prepared(&proposals[0])]);
        world.receive(3, voter, Message::ViewChange(vote));
    }
    world.settle();
    let pre_prepared =
        [0, 4, 3].map(|at| Proposal { view: proposals[at].view, digest: *proposals[at].requests.digest() });
    assert_eq!(
        world.last_vote(3).reports,
        [Report { seq: Index(1), prepared: None, pre_prepared: pre_prepared.to_vec() }]
    );
}

#[test]
fn a_vote_reports_an_accepted_proposal() {
    let mut world = alone();
    let accepted = proposal(0, 1, as_received(world.write(3)));
    world.receive(3, 0, Message::PrePrepare(accepted.clone()));
    world.run_until(5 * SECOND, |world| !world.core(3).is_active());
    let pre_prepared = Vec::from_iter(prepared(&accepted).prepared);
    assert_eq!(world.last_vote(3).reports, [Report { seq: Index(1), prepared: None, pre_prepared }]);
}

#[test]
fn only_certificates_of_earlier_views_are_recalled() {
    for (claimed_view, fetches) in [(0, true), (1, false)] {
        let mut world = alone();
        let claimed = proposal(claimed_view, 1, as_received(world.write(3)));
        world.give_vote(3, 0, 2, vec![prepared(&claimed)]);
        world.give_vote(3, 1, 1, Vec::new());
        world.members[3].pass(config().status_interval);
        assert_eq!(world.fetches(3), fetches);
    }
}
