//! Latency in hops, retries, memory and catching up.

use bytes::Bytes;
use qlab_kernel::{Batch, Command, Input, Outcome, ReplyBody, Request, Sequence, SessionId, Ticket};

use super::unsynced::Lagging;
use super::{ALL, Net};
use crate::Config;

/// Every replica writes its key before each of 200 hops. Returns the most hops that a write of each replica has taken.
fn most_hops(keys: [&str; 5]) -> [u64; 5] {
    let mut net = Net::with(5, &Config { window_instances: Some(4096), ..Config::default() });
    let (mut most, mut answered) = ([0; 5], 0);
    for hop in 0..220 {
        ALL.iter().filter(|_| hop < 200).for_each(|at| net.append(*at, keys[*at]));
        net.hop(ALL);
        for (session, _) in net.answers.drain(..) {
            let (began, at) = ((session - 1) / 5, (session - 1) as usize % 5);
            most[at] = most[at].max(hop + 1 - began);
            answered += 1;
        }
    }
    assert_eq!(answered, 1000);
    most
}

#[test]
fn writes_without_conflicts_take_one_round_trip_even_beside_conflicts() {
    assert_eq!(most_hops(["a", "b", "c", "d", "e"]), [2; 5]);
    assert_eq!(most_hops(["k", "k", "k", "d", "e"])[3..], [2; 2]);
}

#[test]
fn latency_does_not_grow_when_all_writes_conflict() {
    assert_eq!(most_hops(["k"; 5]), [5; 5]);
}

#[test]
fn a_retried_write_is_executed_once() {
    let mut net = Net::new(5);
    net.append(0, "k");
    net.retry(0, "k");
    net.settle(ALL);
    net.retry(0, "k");
    assert_eq!(net.answers[0], net.answers[1]);
    net.restart(0);
    net.retry(0, "k");
    net.retry(1, "k");
    net.ticks(4, ALL);
    assert_eq!(net.answers[2..], vec![(1, ReplyBody::Written(Outcome::of(Outcome::EXPIRED))); 2]);
    assert!(ALL.iter().all(|at| net.value(*at, "k") == "0"));
}

#[test]
fn instances_are_discarded_under_steady_conflicts() {
    let mut net = Net::new(5);
    for _ in 0..100 {
        for at in ALL {
            net.append(*at, "k");
            net.give(*at, Input::Timeout);
        }
        net.hop(ALL);
        net.hop(ALL);
        assert!(net.core(0).instances.iter().count() <= 30);
    }
    net.ticks(3, ALL);
    assert_eq!((net.core(0).instances.bytes(), net.value(0, "k").len()), (0, 500));
}

#[test]
fn a_replica_copies_the_registers_of_discarded_instances_and_keeps_them_in_a_restart() {
    let mut net = Net::with(3, &Config { retained_bytes: 0, ..Config::default() });
    net.append(0, "ab");
    net.append(1, "bc");
    net.ticks(6, &[0, 1]);
    assert_eq!(net.core(0).instances.bytes() + net.core(1).instances.bytes(), 0);
    net.ticks(5, &[0, 1, 2]);
    net.restart(2);
    assert_eq!(["a", "b", "c"].map(|key| net.value(2, key)), ["0", "01", "1"]);
}

#[test]
fn one_sync_lets_an_owner_fill_a_window_of_any_size() {
    for window_instances in [1, 64, 4096] {
        let mut net = Net::with(
            3,
            &Config { window_instances: Some(window_instances), batch_bytes: 1, ..Config::default() },
        );
        net.request(0, Request::Write(Batch::of(SessionId(1), Sequence::ZERO, &[])));
        let (mut it, put) = (Lagging::new(net), Command::Put { key: b"k", value: b"v" }.to_bytes());
        let request = Request::Write(Batch::of(SessionId(1), Sequence(1), &vec![&put[..]; 5000]));
        it.step(0, Input::Request { ticket: Ticket(0), request, proof: Bytes::new() });
        it.flush(0);
        it.sync(0);
        assert_eq!(it.net.core(0).counts.instances, window_instances as u64);
    }
}

#[test]
fn the_reads_of_a_request_share_a_large_value_and_later_reads_get_the_new_one() {
    let mut net = Net::new(1);
    for bytes in [600, 1200] {
        net.append(0, &"k".repeat(600));
        net.answers.clear();
        let get = Command::Get { key: b"k" }.to_bytes();
        net.request(0, Request::Read(Batch::of(SessionId(9), Sequence(1), &[&get[..]; 2])));
        let [(_, ReplyBody::Found { value: first, .. }), (_, ReplyBody::Found { value: second, .. })] =
            &net.answers[..]
        else {
            panic!("{:?}", net.answers)
        };
        assert_eq!((first.as_ptr(), first.len()), (second.as_ptr(), bytes));
    }
}

#[test]
fn complete_batches_exceed_only_the_default_window() {
    let instances = |window_instances, batch_bytes| {
        let mut net = Net::with(3, &Config { window_instances, batch_bytes, ..Config::default() });
        net.request(0, Request::Write(Batch::of(SessionId(1), Sequence::ZERO, &[])));
        let (mut it, put) = (Lagging::new(net), Command::Put { key: b"k", value: b"v" }.to_bytes());
        for sequence in 1..=40 {
            let request = Request::Write(Batch::of(SessionId(1), Sequence(sequence), &[&put]));
            it.step(0, Input::Request { ticket: Ticket(0), request, proof: Bytes::new() });
            it.flush(0);
            it.sync(0);
        }
        it.net.core(0).counts.instances
    };
    // The last batch waits until a write follows it.
    assert_eq!([instances(None, 1), instances(Some(4), 1), instances(None, 1000)], [39, 4, 4]);
}
