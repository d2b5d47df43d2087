//! Requests that pass a backup: a correct primary stays whatever others relay, and one that censors is replaced.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use qlab_bft::request::ClientRequest;
use qlab_kernel::{Batch, NodeId, Request, Term};
use qlab_pbft::{Config, Message};

use crate::world::{SECOND, World, as_received, config, lose, partly_valid, proposal, signed};

const BYZANTINE: u16 = 3;

/// Client 0 has so many requests executed. Every backup has seen them, with their proofs, in the pre-prepares.
fn old_requests(world: &mut World, count: usize) -> Vec<ClientRequest> {
    let requests: Vec<_> = (0..count).map(|_| world.write(0)).collect();
    requests.iter().for_each(|request| world.ask(0, request.clone()));
    world.settle();
    world.pass(SECOND + Duration::from_millis(50));
    assert_eq!(world.commands(1), count);
    requests.into_iter().map(as_received).collect()
}

/// Replica 3 relays these requests to the correct backups, and not to the primary.
fn replay(world: &mut World, requests: &[ClientRequest]) {
    for place in 0..3 {
        if !world.core(place).is_primary() {
            requests.iter().for_each(|it| world.receive(place, BYZANTINE, Message::Relay(it.clone())));
        }
    }
    world.settle();
}

#[test]
fn a_backup_cannot_depose_a_correct_primary_by_relaying_old_requests() {
    for count in [16, 17] {
        let mut world = World::new(config());
        let old = old_requests(&mut world, count);
        replay(&mut world, &old);
        world.pass(3 * SECOND);
        assert_eq!(world.core(1).view(), Term(0), "{count} requests deposed the correct primary 0");
    }
}

/// Each lost view would double the timeout. Replica 3 replays requests in three views, and proposes nothing in its own.
#[test]
fn a_backup_cannot_lengthen_the_time_for_which_it_may_stall_as_primary() {
    let mut world = World::new(config());
    let old = old_requests(&mut world, 3000);
    for view in 0..4 {
        if view != BYZANTINE {
            replay(&mut world, &old[usize::from(view) % 2 * 1500..][..1500]);
            world.pass(2 * SECOND);
            world.write_to_all(2);
            world.settle();
        }
        assert_eq!(world.core(1).view(), Term(view.into()), "{}", world.summary());
        lose(&mut world, move |from, _, message| from.0 == view && matches!(message, Message::PrePrepare(_)));
        let request = world.write(1);
        world.ask_all(request.clone());
        let limit = if view == BYZANTINE { SECOND + Duration::from_millis(20) } else { SECOND };
        world.run_until(limit, |world| has_executed(world, 1, &request.0));
    }
}

fn has_executed(
    world: &World,
    place: usize,
    (Request::Write(batch) | Request::Read(batch)): &Request,
) -> bool {
    let first = |batch: &Batch| batch.bursts().map(|it| (it.session, it.first)).collect::<Vec<_>>();
    world.executed(place).iter().any(|entry| first(entry).contains(&first(batch)[0]))
}

/// Entries that 64 simultaneous requests of client 0 need.
fn entries_for_a_burst(world: &mut World) -> u64 {
    let primary = (0..4).find(|place| world.core(*place).is_primary()).unwrap();
    let (entries, before) = (world.core(1).executed().0, world.commands(1));
    (0..64).for_each(|_| world.write_to(primary, 0));
    world.run_until(SECOND, |world| world.commands(1) == before + 64);
    world.core(1).executed().0 - entries
}

#[test]
fn a_backup_cannot_put_a_correct_client_in_bad_standing_for_good() {
    let mut world = World::new(config());
    let old = old_requests(&mut world, 1).remove(0);
    let entries_before = entries_for_a_burst(&mut world);

    // One message: an old request, with only the primary's MAC intact. Replica 3 is correct from now on.
    world.receive(0, BYZANTINE, Message::Relay(valid_at(&old, |place| place == 0)));
    world.settle();
    world.write_to_all(1);
    world.pass(600 * SECOND);

    let bad = [0, 1, 2].map(|place| world.core(place).is_in_bad_standing(0));
    let seen = (world.core(1).view(), bad, entries_for_a_burst(&mut world));
    assert_eq!(seen, (Term(0), [false; 3], entries_before), "view, bad standing, entries for 64 requests");
}

/// A copy of the request in which only some MACs are intact.
fn valid_at(request: &ClientRequest, is_valid: impl Fn(usize) -> bool) -> ClientRequest {
    as_received((Request::Write(request.batch().clone()), partly_valid(request.proof(), is_valid)))
}

fn as_sent(request: &ClientRequest) -> (Request, Bytes) {
    (Request::Write(request.batch().clone()), request.proof().clone())
}

fn new_requests(world: &mut World, client: u16, count: usize) -> Vec<ClientRequest> {
    (0..count).map(|_| as_received(world.write(client))).collect()
}

/// Each message takes 10 ms, so that the primary orders only so many entries within a timeout.
fn pass_slowly(world: &mut World, time: Duration) {
    for _ in 0..time.as_millis() / 10 {
        for member in &mut world.members {
            member.pass(Duration::from_millis(10));
            while member.sync() {}
        }
        world.deliver();
    }
}

/// The last f replicas send nothing but what a test gives in their name. Returns the number of the others.
fn silence_faulty(world: &mut World) -> usize {
    let correct = world.members.len() - world.members.len() / 3;
    lose(world, move |from, _, _| usize::from(from.0) >= correct);
    correct
}

#[track_caller]
fn assert_first_view(world: &World, correct: usize, case: &str) {
    let stays = |place| world.core(place).view() == Term(0) && !world.core(place).is_in_bad_standing(0);
    assert!((0..correct).all(stays), "{case}: {}", world.summary());
}

/// One request in each entry, and one entry at a time.
fn narrow(config: Config) -> Config {
    Config { batching: false, window_entries: 1, ..config }
}

#[test]
fn more_requests_than_the_primary_can_order_in_time_cost_no_view_and_starve_no_client() {
    for (config, is_from_client) in [(config(), false), (config(), true), (signed(), false), (signed(), true)]
    {
        let mut world = World::new(narrow(config));
        for (number, request) in new_requests(&mut world, 0, 600).into_iter().enumerate() {
            // The primary has a long queue of its own, and each backup has other requests.
            let place = number % 4;
            if is_from_client || place == 0 {
                world.ask(place, as_sent(&request));
            } else {
                world.receive(place % 2 + 1, BYZANTINE, Message::Relay(request));
            }
        }
        let (to_primary, to_backup) = (world.write(1), world.write(2));
        world.ask(0, to_primary.clone());
        world.ask(1, to_backup.clone());
        pass_slowly(&mut world, 2 * SECOND);
        assert!(world.commands(1) < 100, "the primary is not overloaded");
        assert!(has_executed(&world, 1, &to_primary.0) && has_executed(&world, 1, &to_backup.0));
        assert_first_view(&world, 3, "overload");
    }
}

#[test]
fn a_backup_cannot_displace_the_demands_of_another() {
    let mut world = World::new(config());
    let flood = new_requests(&mut world, 0, 10_000);
    let request = world.write(1);
    world.ask(1, request.clone());
    world.deliver();
    flood.iter().for_each(|it| world.receive(0, BYZANTINE, Message::Relay(valid_at(it, |place| place == 0))));
    world.settle();
    assert!(has_executed(&world, 1, &request.0));
}

/// Every faulty backup relays the copy, which also is its vouch. It does so to some replicas only, and never supports an entry.
#[test]
fn no_copy_of_a_request_costs_a_view_wherever_it_is_valid_and_whoever_gets_it() {
    for mut world in [World::new(config()), World::of_seven(config())] {
        let correct = silence_faulty(&mut world);
        for valid in 0..1 << correct {
            for receivers in [0b1, 0b10, 0b11, 0b110, !0b1, !0] {
                for request in new_requests(&mut world, 0, 1) {
                    let copy = valid_at(&request, |place| valid >> place & 1 == 1);
                    for to in (0..correct).filter(|to| receivers >> to & 1 == 1) {
                        for from in correct..world.members.len() {
                            world.receive(to, from as u16, Message::Relay(copy.clone()));
                        }
                    }
                }
            }
            world.pass(SECOND);
            assert_first_view(&world, correct, &format!("valid at {valid:b}"));
        }
    }
}

#[test]
fn copies_that_different_backups_vouch_for_cost_no_view() {
    let mut world = World::new(Config { window_entries: 1, ..config() });
    silence_faulty(&mut world);
    // The first entry keeps the window closed until the other two are confirmed.
    for (request, voucher) in new_requests(&mut world, 0, 3).iter().zip([1, 1, 2]) {
        let copy = Message::Relay(valid_at(request, |place| place == voucher));
        world.receive(0, BYZANTINE, copy.clone());
        world.receive(voucher, BYZANTINE, copy);
    }
    // Only the demands of replica 3 reach the primary.
    lose(&mut world, |from, _, message| from.0 == BYZANTINE || matches!(message, Message::Relay(_)));
    world.pass(2 * SECOND);
    assert_first_view(&world, 3, "different vouchers");
    assert_eq!(world.commands(1), 3);
}

#[test]
fn late_vouches_for_discarded_demands_do_not_delay_an_open_one() {
    let mut world = World::new(narrow(config()));
    silence_faulty(&mut world);
    let mut discarded = Vec::new();
    for _ in 0..30 {
        for backup in [1, 2] {
            let copy = valid_at(&new_requests(&mut world, 0, 1)[0], |place| place == backup);
            world.receive(backup, BYZANTINE, Message::Relay(copy.clone()));
            discarded.push(copy);
        }
        world.pass(SECOND);
    }
    // A relay counts as a vouch.
    discarded.into_iter().for_each(|copy| world.receive(0, BYZANTINE, Message::Relay(copy)));
    let intact = new_requests(&mut world, 0, 1).remove(0);
    [1, 2].into_iter().for_each(|backup| world.receive(backup, BYZANTINE, Message::Relay(intact.clone())));
    pass_slowly(&mut world, 2 * SECOND);
    assert_first_view(&world, 3, "late vouches");
    assert!(has_executed(&world, 1, &as_sent(&intact).0));
}

/// That happens if a backup enters the view later than the others.
#[test]
fn vouches_that_miss_the_primary_cost_no_view() {
    for is_from_client in [false, true] {
        let mut world = World::new(config());
        lose(&mut world, |from, to, _| from.0 == BYZANTINE || (from.0, to.0) == (2, 0));
        for request in new_requests(&mut world, 0, 500) {
            if is_from_client {
                world.ask(1, as_sent(&request));
            }
            world.receive(1, BYZANTINE, Message::Relay(request));
        }
        world.settle();
        silence_faulty(&mut world);
        pass_slowly(&mut world, 2 * SECOND);
        assert_first_view(&world, 3, &format!("from the client: {is_from_client}"));
    }
}

/// Primary 0 orders a copy that is valid at only one backup. In the next view, it must not count as a voucher of that copy.
#[test]
fn what_a_primary_has_confirmed_costs_no_later_view() {
    for voucher in [1, 2] {
        let mut world = World::new(config());
        let copy = Message::Relay(valid_at(&new_requests(&mut world, 0, 1)[0], |place| place == voucher));
        [voucher, 0].into_iter().for_each(|place| world.receive(place, BYZANTINE, copy.clone()));
        world.settle();
        lose(&mut world, |from, _, message| from.0 == 0 && matches!(message, Message::PrePrepare(_)));
        world.write_to_all(1);
        world.pass(3 * SECOND);
        assert_eq!((world.core(2).view(), world.commands(2)), (Term(1), 2));
        world.receive(voucher, BYZANTINE, copy);
        world.pass(3 * SECOND);
        assert!((0..3).all(|place| world.core(place).view() == Term(1)), "{}", world.summary());
    }
}

#[test]
fn a_backup_demands_one_copy_of_its_peers_at_a_time() {
    let (mut world, relays) = (World::of_seven(config()), Rc::new(Cell::new(0)));
    let counted = Rc::clone(&relays);
    lose(&mut world, move |from, to, message| {
        counted
            .set(counted.get() + u32::from((from.0, to.0) == (1, 0) && matches!(message, Message::Relay(_))));
        from.0 == 0
    });
    for (request, from) in new_requests(&mut world, 0, 10).into_iter().zip([5, 6].into_iter().cycle()) {
        world.receive(1, from, Message::Relay(request));
    }
    world.settle();
    assert_eq!(relays.get(), 1);
}

#[test]
fn a_faulty_client_cannot_depose_the_primary_through_the_backups() {
    let mut world = World::new(config());
    silence_faulty(&mut world);
    for valid in 0..8 {
        let copy = valid_at(&new_requests(&mut world, 0, 1)[0], |place| valid >> place & 1 == 1);
        for backup in [1, 2] {
            world.ask(backup, as_sent(&copy));
            world.receive(backup, BYZANTINE, Message::Relay(copy.clone()));
        }
        world.pass(2 * SECOND);
        assert_first_view(&world, 3, &format!("valid at {valid:b}"));
    }
}

#[test]
fn a_request_that_is_replayed_at_any_time_after_its_execution_costs_no_view() {
    let mut world = World::new(Config { status_interval: Duration::from_millis(250), ..config() });
    for age_ms in (0..=600).step_by(50) {
        let request = new_requests(&mut world, 0, 1);
        world.ask(0, as_sent(&request[0]));
        pass_slowly(&mut world, Duration::from_millis(age_ms));
        replay(&mut world, &request);
        pass_slowly(&mut world, SECOND);
        assert_first_view(&world, 3, &format!("after {age_ms} ms"));
    }
}

/// Primary 0 orders all requests but one of client 0. Meanwhile it gives the backups corrupted copies of that one, and older requests of the
/// same client. With seven replicas, a faulty backup does that as well.
#[test]
fn a_primary_that_censors_one_request_is_replaced_whatever_is_relayed() {
    let configs = [config(), narrow(config()), signed()];
    for mut world in configs.into_iter().flat_map(|it| [World::new(it.clone()), World::of_seven(it)]) {
        let old = old_requests(&mut world, 50);
        let censored = new_requests(&mut world, 0, 1).remove(0);
        let (digest, last) = (*censored.digest(), world.members.len() - 1);
        let faulty = if last == 6 { 6 } else { 0 };
        lose(&mut world, move |from, to, message| match message {
            Message::Relay(request) => to.0 == 0 && *request.digest() == digest,
            Message::Vouch { .. } => from.0 == 0 || from.0 == faulty,
            _ => false,
        });
        for backup in 1..=last.min(5) {
            world.receive(backup, faulty, Message::Relay(valid_at(&censored, |place| place == backup)));
            old.iter().for_each(|it| world.receive(backup, faulty, Message::Relay(it.clone())));
            world.ask(backup, as_sent(&censored));
        }
        for _ in 0..13 {
            world.write_to(0, 1);
            world.pass(Duration::from_millis(100));
        }
        assert_eq!(world.core(2).view(), Term(1), "{}", world.summary());
        assert!(has_executed(&world, 2, &as_sent(&censored).0));
    }
}

#[test]
fn backups_follow_a_primary_that_has_left_its_view_although_one_of_them_is_down() {
    let mut world = World::new(config());
    world.write_in_turn(0, [0]);
    world.disconnected.insert(NodeId(3));
    world.members[0].restart();
    world.pass(SECOND);
    world.write_to_all(1);
    world.run_until(SECOND, |world| world.commands(1) == 2);
}

#[test]
fn a_client_whose_proof_a_primary_has_corrupted_regains_its_standing() {
    let mut world = World::new(config());
    let entries_before = entries_for_a_burst(&mut world);
    let corrupted = valid_at(&new_requests(&mut world, 0, 1)[0], |_| false);
    let proposal = Message::PrePrepare(proposal(0, world.core(1).executed().next().0, corrupted));
    world.disconnected.insert(NodeId(0));
    (1..4).for_each(|backup| world.receive(backup, 0, proposal.clone()));
    world.write_to_all(1);
    world.run_until(SECOND, |world| world.commands(1) == 65);
    world.disconnected.remove(NodeId(0));
    world.pass(SECOND);
    assert!(world.core(1).is_in_bad_standing(0));
    assert!(entries_for_a_burst(&mut world) < 32, "its requests no longer share entries");
    world.pass(8 * SECOND);
    assert!((0..4).all(|place| !world.core(place).is_in_bad_standing(0)));
    assert_eq!(entries_for_a_burst(&mut world), entries_before);
}

/// No backup can authenticate the whole entry, and no client has enough doubters to lose its standing.
#[test]
fn clients_cannot_stall_an_entry_together() {
    for mut world in [World::new, World::of_seven].map(|new| new(Config { window_entries: 1, ..config() })) {
        let correct = silence_faulty(&mut world);
        // This keeps the window closed, so that the others share an entry.
        world.write_to(0, 0);
        for client in [1, 2] {
            let request = new_requests(&mut world, client, 1).remove(0);
            world.ask(
                0,
                as_sent(&valid_at(&request, |place| place == 0 || place % 2 == usize::from(client) % 2)),
            );
        }
        world.pass(2 * SECOND);
        assert_first_view(&world, correct, "two clients");
        assert_eq!((world.commands(1), world.executed(1).len()), (3, 2));
    }
}

/// A faulty client gives copies to the backups at which they are valid. The faulty backups vouch for them to the `informed` replicas.
fn collude(world: &mut World, valid: usize, informed: std::ops::Range<usize>) {
    let copy = valid_at(&new_requests(world, 3, 1)[0], |place| valid >> place & 1 == 1);
    for (to, from) in informed.flat_map(|to| [(to, 5), (to, 6)]) {
        world.receive(to, from, Message::Vouch { request: copy.copy_digest() });
    }
    (1..5).for_each(|backup| world.ask(backup, as_sent(&copy)));
}

#[test]
fn faulty_backups_that_hide_their_vouches_from_the_primary_cost_no_view() {
    let mut world = World::of_seven(config());
    let correct = silence_faulty(&mut world);
    for valid in 0..1 << correct {
        collude(&mut world, valid, 1..5);
        pass_slowly(&mut world, SECOND);
        assert_first_view(&world, correct, &format!("valid at {valid:b}"));
    }
    assert!(world.commands(1) >= 10, "ten copies are valid at three or four correct backups");
}

#[test]
fn demands_with_different_vouchers_share_an_entry() {
    let mut world = World::of_seven(Config { window_entries: 1, ..config() });
    let correct = silence_faulty(&mut world);
    world.write_to(0, 0);
    [0b00110, 0b01010, 0b10010].into_iter().for_each(|valid| collude(&mut world, valid, 0..5));
    pass_slowly(&mut world, 2 * SECOND);
    assert_first_view(&world, correct, "three sets of vouchers");
    assert_eq!(world.executed(1)[1].commands(), 3);
}

/// The primary and another replica are faulty. Neither can count twice.
#[test]
fn f_replicas_get_no_forged_request_accepted_or_repaired() {
    let mut world = World::of_seven(config());
    let forged = valid_at(&new_requests(&mut world, 0, 1)[0], |_| false);
    let proposal = proposal(0, world.core(1).executed().next().0, forged.clone());
    let (view, seq, digest) = (proposal.view, proposal.seq, *proposal.requests.digest());
    let vouch = Message::Vouch { request: forged.copy_digest() };
    let repairs = |world: &mut World| {
        world.receive(1, 6, Message::Relay(forged.clone()));
        world.members[1].sends.iter().any(|sent| matches!(sent.message, Message::Relay(_)))
    };
    world.receive(1, 0, Message::PrePrepare(proposal));
    world.receive(1, 6, Message::Prepare { view, seq, digest });
    [0, 6].into_iter().for_each(|faulty| world.receive(1, faulty, vouch.clone()));
    assert_eq!((repairs(&mut world), world.core(1).accepted_at(seq)), (false, None));
    world.receive(1, 2, vouch);
    assert_eq!(
        (repairs(&mut world), world.core(1).accepted_at(seq)),
        (true, Some(digest)),
        "a third replica"
    );
}

#[test]
fn a_client_stalls_a_primary_only_once_although_a_faulty_backup_ends_the_stall_in_time() {
    let mut world = World::new(Config { window_entries: 1, ..config() });
    silence_faulty(&mut world);
    let copies =
        Vec::from_iter(new_requests(&mut world, 3, 2).iter().map(|it| valid_at(it, |place| place == 0)));
    copies.iter().for_each(|copy| world.ask(0, as_sent(copy)));
    world.pass(Duration::from_millis(300));
    (1..3).for_each(|backup| {
        world.receive(backup, BYZANTINE, Message::Vouch { request: copies[0].copy_digest() })
    });
    world.write_in_turn(0, [0]);
    assert_eq!((world.commands(1), world.core(0).is_in_bad_standing(3)), (2, true));
    world.pass(2 * SECOND);
    assert_first_view(&world, 3, "a stall that ended");
}
