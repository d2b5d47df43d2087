//! Links that are slow, cut, or work in one direction.

use std::collections::VecDeque;

use qlab_kernel::path::Path;
use qlab_kernel::{Batch, Command, Input, NodeId, Request, Sequence, SessionId, Time};
use qlab_parts::Steps;

use super::Net;
use crate::Config;
use crate::config::BOUNDS;
use crate::ids::{Ballot, Id};
use crate::step::{Question, Step};

/// One tick of all replicas. Delivers the messages on timely links, and returns the other messages.
fn tick(net: &mut Net, is_timely: fn(usize, usize) -> bool) -> Vec<(usize, usize, Steps<Step>)> {
    (0..net.replicas.len()).for_each(|at| net.give(at, Input::Timeout));
    let mut held = Vec::new();
    while let Some(flying) = net.flying.pop_front() {
        if is_timely(flying.0, flying.1) { net.deliver(flying) } else { held.push(flying) }
    }
    held
}

/// Replica 2 has missed 90 keys. Its links carry one proposal or piece in a tick. Returns how many they carry.
fn catch_up_slowly(retained_bytes: usize) -> usize {
    let mut config = Config { retained_bytes, ..Config::default() };
    config.limits.rewrite_log_bytes = 50;
    let mut net = Net::with(3, &config);
    for key in '!'..='z' {
        net.append(0, &key.to_string());
        net.ticks(1, &[0, 1]);
    }
    net.ticks(2, &[0, 1]);
    let (mut links, mut carried) = ([VecDeque::new(), VecDeque::new()], 0);
    for _ in 0..200 {
        for (from, _, message) in tick(&mut net, |_, to| to != 2) {
            links[from].extend(message.steps);
        }
        for (from, link) in links.iter_mut().enumerate() {
            let large =
                link.iter().position(|it| matches!(it, Step::Proposal { .. } | Step::Registers { .. }));
            carried += usize::from(large.is_some());
            let steps = link.drain(..large.map_or(link.len(), |at| at + 1)).collect();
            net.deliver((from, 2, Steps { steps }));
        }
    }
    assert_eq!(net.value(2, "z"), "0");
    carried
}

#[test]
fn a_slow_link_carries_each_piece_of_a_copy_once() {
    assert_eq!(catch_up_slowly(0), 45);
}

#[test]
fn a_slow_link_carries_each_fetched_commit_once() {
    assert_eq!(catch_up_slowly(1 << 20), 90);
}

#[test]
fn a_replica_that_reaches_one_peer_discards_what_that_peer_has_discarded() {
    let mut net = Net::with(5, &Config { retained_bytes: 0, ..Config::default() });
    net.append(0, "k");
    for _ in 0..10 {
        tick(&mut net, |from, to| from.max(to) < 4 || from.min(to) == 0);
    }
    assert_eq!((net.value(4, "k"), net.core(4).instances.bytes()), ("0", 0));
}

#[test]
fn a_replica_that_cannot_send_limits_its_memory_and_catches_up_later() {
    let mut net = Net::with(3, &Config { retained_bytes: 0, ..Config::default() });
    net.append(0, "k");
    net.settle(&[0, 1]);
    net.append(1, "k");
    let put = Command::Put { key: b"k", value: &vec![b'v'; BOUNDS.excess_bytes / 256] }.to_bytes();
    for sequence in 2..300 {
        net.request(1, Request::Write(Batch::of(SessionId(2), Sequence(sequence), &[&put[..]])));
        tick(&mut net, |from, _| from != 2);
    }
    assert!(net.core(2).instances.bytes().abs_diff(BOUNDS.excess_bytes) < 2 * put.len());
    net.ticks(10, &[0, 1, 2]);
    assert_eq!((net.value(2, "k"), net.core(2).instances.bytes()), (net.value(1, "k"), 0));
}

#[test]
fn a_distant_owner_commits_a_conflicting_write_and_its_back_off_decays() {
    let mut net = Net::new(3);
    // The round trip of replica 0 takes more than four timeouts.
    let mut delayed = VecDeque::from(vec![Vec::new(); 8]);
    net.append(0, "k");
    for _ in 0..250 {
        net.append(1, "k");
        delayed.push_back(tick(&mut net, |from, to| from.min(to) > 0));
        delayed.pop_front().unwrap().into_iter().for_each(|flying| net.deliver(flying));
    }
    assert_eq!(net.value(0, "k").matches('0').count(), 1);
    net.ticks(2000, &[0, 1, 2]);
    assert_eq!(net.core(1).peers.back_off(NodeId(0)), 0);
}

const ARRIVED: Path = Path { lost_until: Time(0), ..Path::UNKNOWN };
const UNDER_WAY: Path = Path { under_way_since: Some(Time(0)), ..Path::UNKNOWN };

#[test]
fn proposals_and_reads_are_not_sent_again_while_they_are_under_way() {
    for (path, is_repeated) in [(UNDER_WAY, false), (ARRIVED, true), (Path::UNKNOWN, true)] {
        let mut net = Net::new(3);
        net.replicas[0].effects.set_paths(&[path; 3]);
        net.append(0, "a");
        let get = Command::Get { key: b"b" }.to_bytes();
        net.request(0, Request::Read(Batch::of(SessionId(9), Sequence(1), &[&get])));
        net.flying.clear();
        net.ticks(8, &[0, 1, 2]);
        assert_eq!(net.answers.len(), if is_repeated { 2 } else { 0 });
    }
}

#[test]
fn a_repeated_fetch_is_ignored_while_its_answer_is_under_way() {
    let mut net = Net::new(3);
    let fetch = |number| Step::Fetch { round: 1, ids: vec![Id::new(NodeId(0), number)] };
    let copy = |place| Step::FetchRegisters { round: 1, place };
    let mut is_answered = |path, step| {
        net.replicas[0].effects.set_paths(&[path; 3]);
        net.flying.clear();
        net.deliver((2, 0, Steps { steps: vec![step] }));
        !net.flying.is_empty()
    };
    for (step, next) in [(fetch(1), fetch(2)), (copy(0), copy(1))] {
        assert!(is_answered(UNDER_WAY, step.clone()));
        assert!(!is_answered(UNDER_WAY, step.clone()));
        assert!(is_answered(Path::UNKNOWN, step));
        assert!(is_answered(UNDER_WAY, next));
    }
}

#[test]
fn no_proposal_goes_to_a_replica_that_has_it_or_is_getting_it() {
    let mut net = Net::new(3);
    net.append(0, "k");
    net.settle(&[0, 1, 2]);
    let id = Id::new(NodeId(0), 1);
    let mut proposals = |(from, to): (usize, usize), path, step| {
        net.replicas[to].effects.set_paths(&[path; 3]);
        net.deliver((from, to, Steps { steps: vec![step] }));
        let steps = net.flying.drain(..).flat_map(|(.., message)| message.steps);
        steps.filter(|step| matches!(step, Step::Proposal { .. })).count()
    };
    let ask = |question| Step::Ask { id, ballot: Ballot::FIRST, question };
    assert_eq!(
        [Question::PreAccept, Question::Recover].map(|it| proposals((0, 1), ARRIVED, ask(it))),
        [0, 1]
    );
    let fetch = Step::Fetch { round: 1, ids: vec![id] };
    let fetched = [(0, UNDER_WAY), (0, ARRIVED), (1, UNDER_WAY)];
    assert_eq!(fetched.map(|(to, path)| proposals((2, to), path, fetch.clone())), [0, 1, 1]);
}
