//! Timeouts in a long queue.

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
