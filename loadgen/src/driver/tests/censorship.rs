//! A primary that ignores requests, and makes the target replace its connections again and again.

use super::*;

/// Intervals between two replacements, in ms. The shortest is within the pause before a repeated complaint.
const INTERVALS_MS: [u64; 3] = [10, 40, 90];

fn world(load: &str, links: usize) -> World {
    let config = DriverConfig { pack: 1, give_up: Duration::from_secs(10), ..config(links, links, 4096) };
    let mut driver = driver(load, "0", config);
    driver.expect_censorship(true);
    World::new(driver)
}

/// Runs for `ms`, and returns the times of the complaints in ms. With `serves_complaints`, the primary executes
/// what a connection sends first after its complaint, because that goes to all replicas.
fn complaints(world: &mut World, ms: u64, interval_ms: u64, serves_complaints: bool) -> Vec<u64> {
    let mut times = Vec::new();
    world.sent();
    for at_ms in (10..=ms).step_by(10) {
        world.pass(10);
        world.sent();
        for (link, _) in std::mem::take(&mut world.redirects) {
            times.push(at_ms);
            world.driver.link_up(link);
            for (_, request) in world.sent().iter().filter(|(other, _)| serves_complaints && *other == link) {
                world.execute(link, request);
            }
            world.deliver();
        }
        if at_ms % interval_ms == 0 {
            (0..world.driver.links.len()).for_each(|link| world.driver.link_up(link));
            world.sent();
        }
    }
    times
}

#[test]
fn replaced_connections_put_off_no_complaint_about_a_command() {
    let times = |interval_ms| {
        let mut world = World::open(world("closed:64", 4).driver);
        complaints(&mut world, 1_000, interval_ms, false)
    };
    let undisturbed = times(u64::MAX);
    assert_eq!(undisturbed[0], TIMEOUT_MS + 10);
    for interval_ms in INTERVALS_MS {
        assert_eq!(times(interval_ms), undisturbed, "every {interval_ms} ms");
    }
}

#[test]
fn replaced_connections_put_off_no_complaint_about_an_opening() {
    let times = |interval_ms| {
        let mut world = world("closed:1", 1);
        world.driver.link_up(0);
        complaints(&mut world, 1_000, interval_ms, false)
    };
    let undisturbed = times(u64::MAX);
    assert_eq!(undisturbed[0], TIMEOUT_MS + 10);
    for interval_ms in INTERVALS_MS {
        assert_eq!(times(interval_ms), undisturbed, "every {interval_ms} ms");
    }
}

#[test]
fn a_primary_that_serves_only_complaints_must_serve_all_commands_although_it_replaces_connections() {
    for interval_ms in INTERVALS_MS {
        let mut world = World::open(world("closed:64", 4).driver);
        world.sent();
        world.driver.end_load(world.now_ns);
        complaints(&mut world, 4 * TIMEOUT_MS, interval_ms, true);
        assert_eq!(world.driver.counters().completed, 64, "every {interval_ms} ms");
    }
}

#[test]
fn reads_that_wait_to_be_ordered_are_not_lost_because_unordered_ones_pass_them() {
    let mut driver = driver("closed:12", "1", DriverConfig { pack: 1, ..config(1, 1, 4096) });
    driver.expect_censorship(true);
    let mut world = World::open(driver);
    let sent = world.sent();
    for (link, request) in &sent[..8] {
        world.refuse(*link, request, Refusal::Conflict);
    }
    assert_eq!(world.sent().len(), 8, "they are sent again, and wait in the primary's queue");
    for (link, request) in &sent[8..] {
        world.execute(*link, request);
    }
    while world.driver.counters().timeouts == 0 {
        world.pass(1);
        world.turn();
    }
    assert_eq!(world.driver.counters().timeouts, 1, "one probe, and not all eight");
}
