//! Timeouts and sending in a long queue.

use std::collections::VecDeque;

use super::*;

/// 2,000 writes are outstanding. For 300 ms, the replica answers `answers` of them every 10 ms, in order, except for the first
/// `ignored`. Returns whether a command was overdue, and whether the driver has left the replica.
fn reaction(answers: usize, ignored: usize, may_censor: bool) -> (bool, bool) {
    let mut world = World::open(driver("closed:2000", "0", DriverConfig { pack: 1, ..config(1, 1, 4096) }));
    world.driver.expect_censorship(may_censor);
    let mut queue: VecDeque<_> = world.sent().into_iter().skip(ignored).collect();
    for _ in 0..3 * TIMEOUT_MS / 10 {
        world.pass(10);
        for (link, request) in queue.drain(..answers.min(queue.len())) {
            world.execute(link, &request);
        }
        world.deliver();
        queue.extend(world.sent());
    }
    (world.driver.counters().timeouts > 0, !world.redirects.is_empty())
}

#[test]
fn a_command_waits_beyond_its_timeout_while_the_queue_before_it_moves() {
    assert_eq!([reaction(50, 0, false), reaction(50, 0, true)], [(false, false); 2]);
}

#[test]
fn a_replica_whose_queue_stands_still_is_left() {
    assert_eq!(reaction(0, 0, false), (true, true));
}

#[test]
fn an_overtaken_command_is_sent_to_the_same_replica_again_unless_that_may_censor() {
    assert_eq!([reaction(250, 1, false), reaction(250, 1, true)], [(true, false), (true, true)]);
}

#[test]
fn a_replica_is_not_left_while_it_answers_the_end_of_a_long_queue() {
    let mut world = World::open(driver("closed:2000", "0", DriverConfig { pack: 1, ..config(1, 1, 4096) }));
    let queue = world.sent();
    world.driver.end_load(0);
    for requests in queue.chunks(queue.len() * 10 / (3 * TIMEOUT_MS as usize)) {
        world.pass(10);
        requests.iter().for_each(|(link, request)| world.execute(*link, request));
        world.deliver();
    }
    assert_eq!(
        (world.driver.outstanding(), world.driver.counters().timeouts, world.redirects.len()),
        (0, 0, 0)
    );
}

#[test]
fn a_connection_with_one_command_leaves_a_moving_queue_only_when_others_overtake_it() {
    let mut world = World::open(driver("closed:2000", "0", config(2000, 2000, 1)));
    let mut queue = VecDeque::from(world.sent());
    let (ignored, _) = queue.pop_front().unwrap();
    for _ in 0..80 {
        world.pass(10);
        queue.drain(..50).for_each(|(link, request)| world.execute(link, &request));
        world.deliver();
        queue.extend(world.sent());
    }
    assert_eq!(world.redirects, [(ignored, None)]);
}

/// An open loop of 50,000 writes a second. The first has been answered after `round_trip_ms`.
fn open_loop(contexts: bool, round_trip_ms: u64) -> World {
    let config = DriverConfig { pack: 1, contexts, ..config(4, 4, 4096) };
    let mut world = World::open(driver("open:50000", "0", config));
    world.pass(1);
    world.act(|_| true);
    world.pass(round_trip_ms);
    world.deliver();
    world
}

#[test]
fn writes_with_contexts_wait_in_the_generator_beyond_what_the_round_trip_needs() {
    let sent = |contexts, round_trip_ms| {
        let mut world = open_loop(contexts, round_trip_ms);
        world.pass(80);
        let requests = world.sent();
        // A write without an answer holds nothing back once others have overtaken it.
        requests[1..].iter().for_each(|(link, request)| world.execute(*link, request));
        world.pass(round_trip_ms);
        world.driver.end_load(0);
        world.deliver();
        (requests.len(), world.sent().len())
    };
    assert_eq!([sent(true, 0), sent(true, 2)], [(1024, 1024), (1424, 1424)]);
    assert!(matches!(sent(false, 0), (3500.., 0)));
}

#[test]
fn the_limit_of_writes_with_contexts_allows_for_a_fault_that_slows_them() {
    let mut world = open_loop(true, 0);
    world.driver.expect_slowdown(Duration::from_millis(5));
    world.pass(80);
    assert_eq!(world.sent().len(), 2024);
}

#[test]
fn generators_that_divide_the_keys_divide_the_limit_on_writes_with_contexts() {
    // The first generator has two of the three keys.
    let sent = [0, 1].map(|number| {
        let config = DriverConfig {
            pack: 1,
            contexts: true,
            keys: 3,
            share: Share { number, of: 2 },
            ..config(4, 4, 4096)
        };
        let mut driver = driver("open:50000", "0", config);
        driver.take_portion(Portion::default()).unwrap();
        let mut world = World::open(driver);
        world.pass(1);
        world.turn();
        world.pass(80);
        world.sent().len()
    });
    assert!(sent[0].abs_diff(683) < 20 && sent[1].abs_diff(341) < 20, "{sent:?}");
}

#[test]
fn a_write_that_was_only_held_back_has_no_unknown_outcome() {
    let mut world = open_loop(true, 0);
    world.pass(80);
    world.sent();
    world.driver.give_up(world.now_ns);
    assert_eq!(world.driver.counters().unknown, 1024);
}

#[test]
fn arrivals_wait_for_each_other_behind_a_long_queue_but_not_behind_a_long_distance() {
    let wait_ns = |round_trip_ms| {
        let mut world = open_loop(false, round_trip_ms);
        world.pass(40);
        let (link, request) = world.sent().remove(0);
        world.execute(link, &request);
        world.pass(90);
        world.deliver();
        world.sent();
        world.driver.deadline_ns() - world.now_ns
    };
    assert_eq!(wait_ns(0), 90 * MS / 100);
    assert!(wait_ns(90) < MS / 5);
}
