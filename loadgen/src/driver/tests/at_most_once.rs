//! Systems that do not execute a repeated write exactly once: a write is sent at most once.

use super::*;

#[test]
fn without_exactly_once_a_write_is_not_sent_twice() {
    let config = DriverConfig { retry: Retry::ReadsOnly, ..config(1, 1, 64) };
    let mut world = World::open(driver("closed:8", "a", config));
    world.act(|_| false);
    world.driver.link_down(0, world.now_ns);
    world.driver.link_up(0);
    let mut sent = world.sent();
    world.driver.end_load(world.now_ns);
    sent.iter().for_each(|(link, request)| world.execute(*link, request));
    world.deliver();
    sent.extend(world.sent());
    let (writes, reads): (Vec<_>, Vec<_>) =
        sent.into_iter().partition(|(_, request)| matches!(request, Request::Write(_)));
    let counters = world.driver.counters();
    assert!(counters.unknown > 0 && counters.retries > 0);
    assert_eq!(counters.unknown + counters.retries, 8);
    assert!(numbers_of(&writes).into_iter().all(|number| number > counters.unknown));
    assert_eq!(numbers_of(&reads)[0], 1);
}

#[test]
fn without_exactly_once_a_timeout_repeats_reads_and_gives_up_no_write() {
    let config = DriverConfig { retry: Retry::ReadsOnly, ..config(1, 2, 64) };
    let mut world = World::open(driver("closed:8", "a", config));
    let first = world.sent();
    world.driver.end_load(world.now_ns);
    let is_write = |request: &Request| matches!(request, Request::Write(_));
    let reads = first.iter().filter(|(_, request)| !is_write(request)).cloned().collect::<Vec<_>>();
    world.pass(TIMEOUT_MS + 20);
    let again = world.sent();
    assert!(!reads.is_empty() && again.iter().all(|(_, request)| !is_write(request)));
    assert_eq!(numbers_of(&again), numbers_of(&reads));
    world.pass(GIVE_UP_MS - TIMEOUT_MS - 30);
    world.sent();
    first.iter().for_each(|(link, request)| world.execute(*link, request));
    world.deliver();
    let counters = world.driver.counters();
    assert_eq!((counters.unknown, counters.redirects, counters.completed), (0, 0, 8));
}

#[test]
fn without_exactly_once_a_connection_without_waiting_writes_is_redirected() {
    let config = DriverConfig { retry: Retry::ReadsOnly, ..config(1, 1, 64) };
    let mut world = World::open(driver("closed:4", "c", config));
    world.sent();
    world.pass(TIMEOUT_MS + 20);
    world.sent();
    assert_eq!(world.redirects, [(0, None)]);
}

#[test]
fn without_exactly_once_a_lost_write_does_not_redirect_an_active_connection() {
    let config = DriverConfig { retry: Retry::ReadsOnly, ..config(1, 1, 64) };
    let mut world = World::open(driver("open:20/constant", "0", config));
    while world.driver.outstanding() == 0 {
        world.act(|_| false);
        world.pass(10);
    }
    // Answers take a while: there is always another write on its way.
    for _ in 0..2 * GIVE_UP_MS / 60 {
        world.pass(60);
        let arrived = std::mem::take(&mut world.wire);
        world.act(|_| true);
        let on_the_way = std::mem::replace(&mut world.wire, arrived);
        world.deliver();
        world.wire = on_the_way;
    }
    world.deliver();
    let counters = world.driver.counters();
    assert_eq!((counters.unknown, counters.redirects), (1, 0));
    assert!(counters.completed > GIVE_UP_MS / 60);
}

#[test]
fn without_exactly_once_a_silent_connection_is_redirected_after_give_up() {
    let config = DriverConfig { retry: Retry::ReadsOnly, ..config(1, 1, 64) };
    let mut world = World::open(driver("open:20/constant", "0", config));
    for _ in 0..GIVE_UP_MS / 10 {
        world.act(|_| false);
        world.pass(10);
    }
    assert_eq!((world.driver.counters().unknown, world.redirects.len()), (0, 0));
    world.pass(100);
    world.act(|_| false);
    assert_eq!(world.redirects, [(0, None)]);
}
