//! What an outage costs in retries and moves, with one queue in front of a correct store.

use std::collections::VecDeque;

use super::*;
use crate::driver::session::number_of;

/// How the replica behaves.
#[derive(Clone, Copy)]
enum Replica {
    /// It serves so many requests in 10 ms.
    Serves(usize),
    Refuses(Option<NodeId>),
}

const STALLED: Replica = Replica::Serves(0);
const QUICK: Replica = Replica::Serves(usize::MAX);

struct Outage {
    world: World,
    queue: VecDeque<(usize, Request)>,
}

impl Outage {
    fn new(load: &str, links: usize, may_censor: bool) -> Self {
        let config = DriverConfig { pack: 1, give_up: Duration::from_secs(10), ..config(links, links, 4096) };
        let mut driver = driver(load, "0", config);
        driver.expect_censorship(may_censor);
        (0..links).for_each(|link| driver.link_up(link));
        Self { world: World::new(driver), queue: VecDeque::new() }
    }

    fn loaded(load: &str, links: usize, may_censor: bool) -> Self {
        let mut outage = Self::new(load, links, may_censor);
        outage.pass(10, QUICK);
        let start_ns = outage.world.now_ns;
        outage.world.driver.begin_load(
            start_ns,
            Window { start_ns, end_ns: start_ns + 20_000 * MS },
            1000 * MS,
        );
        outage
    }

    /// A move loses the requests of its connection, unless the target keeps that.
    fn pass(&mut self, ms: u64, replica: Replica) {
        let Self { world, queue } = self;
        for _ in 0..ms / 10 {
            world.pass(10);
            let moves = world.redirects.len();
            queue.extend(world.sent());
            for (link, _) in world.redirects[moves..].iter().copied() {
                queue.retain(|(other, _)| *other != link || world.driver.may_be_censored);
                world.driver.link_up(link);
            }
            match replica {
                Replica::Serves(count) => {
                    for (link, request) in queue.drain(..count.min(queue.len())) {
                        world.execute(link, &request);
                    }
                    world.deliver();
                }
                Replica::Refuses(leader) => {
                    for (link, request) in queue.drain(..) {
                        world.refuse(link, &request, Refusal::NotLeader(leader));
                    }
                }
            }
        }
    }

    fn counters(&self) -> Counters {
        *self.world.driver.counters()
    }

    fn moved_links(&self) -> usize {
        BTreeSet::from_iter(self.world.redirects.iter().map(|(link, _)| *link)).len()
    }
}

#[test]
fn a_stall_costs_a_few_probes_however_many_commands_wait() {
    for may_censor in [false, true] {
        let mut outage = Outage::loaded("open:4000/constant", 16, may_censor);
        outage.pass(7_000, STALLED);
        assert!(outage.counters().retries <= 16, "{:?}", outage.counters());
        assert_eq!(outage.world.driver.outstanding(), 28_000);
        outage.pass(100, QUICK);
        assert_eq!((outage.world.driver.outstanding(), outage.counters().unknown), (0, 0));
        assert!(outage.counters().retries <= 1000, "{:?}", outage.counters());
    }
}

#[test]
fn without_a_leader_one_connection_searches_and_all_follow_its_news() {
    let mut outage = Outage::loaded("closed:640", 64, false);
    outage.pass(3_000, Replica::Refuses(None));
    assert_eq!(outage.moved_links(), 1);
    assert!(outage.counters().retries <= 3_000 / 60, "{:?}", outage.counters());
    outage.world.redirects.clear();
    while outage.moved_links() < 64 {
        assert!(outage.world.redirects.len() <= 1, "all others follow at once");
        outage.pass(10, Replica::Refuses(Some(NodeId(2))));
    }
    assert!(outage.world.redirects[1..].iter().all(|(_, leader)| *leader == Some(NodeId(2))));
    outage.pass(10, QUICK);
    assert!(outage.counters().completed >= 630);
}

#[test]
fn requests_that_were_lost_in_silence_are_sent_again_once_a_probe_is_answered() {
    for may_censor in [false, true] {
        let mut outage = Outage::loaded("closed:160", 16, may_censor);
        outage.pass(10, STALLED);
        outage.queue.clear();
        outage.world.driver.end_load(outage.world.now_ns);
        outage.pass(TIMEOUT_MS + 16 * 60, QUICK);
        assert_eq!((outage.counters().completed, outage.counters().retries), (160, 160));
    }
}

#[test]
fn a_connection_returns_home_only_when_its_commands_are_answered() {
    let mut outage = Outage::loaded("closed:10", 1, false);
    outage.pass(10, STALLED);
    outage.world.driver.return_home(0, NodeId(2));
    outage.pass(20, Replica::Serves(3));
    assert_eq!((outage.world.redirects.len(), outage.queue.len()), (0, 4), "nothing new is sent");
    outage.pass(100, QUICK);
    assert_eq!(outage.world.redirects, [(0, Some(NodeId(2)))]);
    let counters = outage.counters();
    assert!(counters.completed > 20 && counters.unknown == 0 && counters.retries == 0, "{counters:?}");
}

#[test]
fn a_returning_connection_that_must_leave_its_replica_goes_home() {
    let mut outage = Outage::loaded("closed:10", 1, false);
    outage.pass(10, STALLED);
    outage.world.driver.return_home(0, NodeId(2));
    outage.pass(2 * TIMEOUT_MS, STALLED);
    assert_eq!(outage.world.redirects.first(), Some(&(0, Some(NodeId(2)))));
}

#[test]
fn only_a_bound_session_without_unanswered_writes_is_renewed_on_a_new_connection() {
    for (is_bound, read_fraction, expected) in [(true, "1", true), (true, "0", false), (false, "1", false)] {
        let mut world = World::open(driver("closed:4", read_fraction, config(1, 1, 64)));
        world.driver.expect_bound_sessions(is_bound);
        world.sent();
        let id = world.driver.sessions[0].writes.id();
        world.driver.link_down(0, world.now_ns);
        world.driver.link_up(0);
        let is_renewed = world.driver.sessions[0].writes.id() != id;
        assert_eq!(is_renewed, expected);
        if is_renewed {
            let [(_, opening), (_, read)] = &world.sent()[..] else { panic!("a read waits for no opening") };
            assert!(matches!(read, Request::Read(_)));
            world.execute(0, opening);
            world.deliver();
            assert!(world.driver.links[0].is_probing, "an opening does not show that the replica serves");
        }
    }
}

#[test]
fn a_bound_session_waits_longer_where_even_the_fastest_write_is_slow() {
    for (is_bound, fastest_ms, has_moved) in
        [(true, TIMEOUT_MS * 4 / 5, false), (true, 0, true), (false, TIMEOUT_MS * 4 / 5, true)]
    {
        let mut outage = Outage::loaded("closed:1", 1, false);
        outage.world.driver.expect_bound_sessions(is_bound);
        outage.pass(fastest_ms, STALLED);
        outage.pass(10, QUICK);
        outage.pass(2 * TIMEOUT_MS, STALLED);
        assert_eq!(outage.moved_links() > 0, has_moved, "{is_bound}, {fastest_ms} ms");
    }
}

#[test]
fn a_bound_session_waits_longer_only_while_it_has_an_unanswered_write() {
    let mut outage = Outage::loaded("open:1/constant", 1, false);
    outage.world.driver.expect_bound_sessions(true);
    outage.world.driver.round_trip_ns = Some(3 * TIMEOUT_MS * MS);
    let patience_ms = |outage: &Outage| outage.world.driver.patience_ns(0, outage.world.now_ns) / MS;
    assert_eq!(patience_ms(&outage), TIMEOUT_MS);
    while outage.queue.is_empty() {
        outage.pass(10, STALLED);
    }
    assert_eq!(patience_ms(&outage), 7 * TIMEOUT_MS);
}

#[test]
fn complaints_about_one_lane_do_not_hide_a_censored_command_of_another() {
    let config = DriverConfig { pack: 1, ..config(1, 2, 4096) };
    let mut driver = driver("closed:9", "0", config);
    driver.expect_censorship(true);
    driver.link_up(0);
    let mut outage = Outage { world: World::new(driver), queue: VecDeque::new() };
    outage.pass(10, QUICK);
    let start_ns = outage.world.now_ns;
    outage.world.driver.begin_load(start_ns, Window { start_ns, end_ns: u64::MAX }, 1000 * MS);
    let mut copies = 0;
    for _ in 0..3 * TIMEOUT_MS / 10 {
        outage.pass(10, STALLED);
        // The primary ignores the second session, and in each step the first command of the other.
        let mut is_first = true;
        for (link, request) in std::mem::take(&mut outage.queue) {
            let (Request::Write(batch) | Request::Read(batch)) = &request;
            let burst = batch.bursts().next().unwrap();
            if number_of(burst.session) == 1 {
                copies += u32::from(burst.first.0 == 1);
            } else if !(std::mem::take(&mut is_first) && burst.first.0 % 4 == 1) {
                outage.world.execute(link, &request);
            }
        }
        outage.world.deliver();
    }
    assert!(copies >= 2, "{copies}");
}

#[test]
fn a_probe_that_is_never_answered_does_not_hold_the_other_commands_back() {
    let mut outage = Outage::loaded("closed:5", 1, false);
    for _ in 0..4 * TIMEOUT_MS / 10 {
        let has_moved = outage.moved_links() > 0;
        outage.pass(10, STALLED);
        outage.queue.retain(|request| has_moved && numbers_of(std::slice::from_ref(request)) != [1]);
        for (link, request) in std::mem::take(&mut outage.queue) {
            outage.world.execute(link, &request);
        }
        outage.world.deliver();
    }
    assert!(outage.counters().completed >= 4);
}

#[test]
fn a_backlog_that_takes_longer_than_the_timeout_is_answered_in_the_end() {
    let mut outage = Outage::loaded("closed:100", 1, false);
    let mut waited_ms = 0;
    // The replica answers all requests together, and needs 3 ms for each.
    while outage.counters().completed < 100 {
        assert!(outage.counters().retries < 500, "{:?}", outage.counters());
        let is_ready = waited_ms >= 3 * outage.queue.len();
        let moves = outage.world.redirects.len();
        outage.pass(10, Replica::Serves(if is_ready { outage.queue.len() } else { 0 }));
        waited_ms = if is_ready || outage.world.redirects.len() > moves { 0 } else { waited_ms + 10 };
    }
}

#[test]
fn censored_commands_go_to_all_replicas_together() {
    let mut outage = Outage::loaded("closed:64", 1, true);
    outage.pass(10, STALLED);
    outage.queue.clear();
    outage.world.driver.end_load(outage.world.now_ns);
    while outage.world.redirects.len() < 2 {
        outage.pass(10, QUICK);
    }
    outage.pass(10, STALLED);
    assert_eq!((outage.counters().completed, outage.queue.len()), (1, 63));
}

#[test]
fn a_replica_is_not_left_while_it_answers_a_queue_that_takes_almost_until_giving_up() {
    let mut outage = Outage::loaded("closed:900", 1, false);
    outage.pass(12_000, Replica::Serves(1));
    assert_eq!((outage.counters().retries, outage.counters().unknown, outage.moved_links()), (0, 0, 0));
}

#[test]
fn a_group_is_still_probed_after_all_sent_commands_were_given_up() {
    let mut outage = Outage::loaded("closed:40", 4, false);
    outage.pass(25_000, STALLED);
    assert!(outage.counters().unknown >= 40);
    outage.queue.clear();
    outage.pass(1_000, QUICK);
    assert!(outage.counters().completed >= 40);
}

/// The store could open all sessions in 1.3 s.
#[test]
fn sessions_open_after_a_stall_of_two_seconds() {
    for may_censor in [false, true] {
        let mut outage = Outage::new("closed:1", 256, may_censor);
        outage.pass(2_000, STALLED);
        outage.pass(1_500, Replica::Serves(2));
        assert!(outage.world.driver.is_ready(), "{:?}", outage.counters());
    }
}

#[test]
fn the_first_retry_has_the_bytes_of_the_original_and_the_second_says_what_is_settled() {
    let mut outage = Outage::loaded("closed:2", 1, true);
    outage.pass(10, Replica::Serves(1));
    outage.world.driver.end_load(outage.world.now_ns);
    outage.pass(3 * TIMEOUT_MS, STALLED);
    let copies = Vec::from_iter(outage.queue.iter().map(|(_, Request::Write(it) | Request::Read(it))| it));
    assert_eq!(copies[0], copies[1]);
    let settled = Vec::from_iter(copies.iter().map(|batch| batch.bursts().next().unwrap().settled.0));
    assert_eq!(settled, [1, 1, 2]);
}
