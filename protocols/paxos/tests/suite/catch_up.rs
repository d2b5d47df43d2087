//! A Multi-Paxos follower returns, and learns the slots that it has missed.

use std::collections::VecDeque;
use std::time::Duration;

use qlab_driver::cluster::Cluster;
use qlab_kernel::{Index, Input, NodeId, NodeSet, Outgoing, Wire};
use qlab_paxos::MultiPaxos;
use qlab_paxos::multi::{Config, Message, Span};

use super::restart::{elect, write};
use super::{DELIVERED, UNDER_WAY};

/// A cluster in which a follower has missed `slots` values of 2 KiB, its leader, and that follower.
fn with_a_late_follower(config: &Config, slots: u64) -> (Cluster<MultiPaxos>, usize, NodeId) {
    let mut cluster = Cluster::<MultiPaxos>::new(3, config);
    cluster.members.iter_mut().for_each(|member| member.snapshot_bytes = 1 << 20);
    let leader = elect(&mut cluster);
    let follower = NodeId((leader as u16 + 1) % 3);
    cluster.disconnected.insert(follower);
    write(&mut cluster, leader, slots, 2 << 10);
    cluster.disconnected = NodeSet::EMPTY;
    (cluster, leader, follower)
}

/// The leader's link carries 100 Mbit/s. Returns the milliseconds until the follower has caught up, and the
/// longest queue at that link in milliseconds.
fn catch_up_on_a_narrow_link(config: &Config) -> (usize, usize) {
    const BYTES_PER_MS: usize = 12_500;
    let (mut cluster, leader, follower) = with_a_late_follower(config, 2000);
    let (mut queue, mut sent_bytes, mut queued_bytes_max) = (VecDeque::new(), 0, 0);
    for elapsed_ms in 0..5000 {
        if cluster.members[usize::from(follower.0)].core().chosen() == Index(2000) {
            return (elapsed_ms, queued_bytes_max / BYTES_PER_MS);
        }
        cluster.members.iter_mut().for_each(|member| member.pass(Duration::from_millis(1)));
        for sent in std::mem::take(&mut cluster.members[leader].sends) {
            queue.push_back((sent.message.to_bytes().len(), sent));
        }
        cluster.deliver();
        let queued_bytes: usize = queue.iter().map(|(bytes, _)| bytes).sum();
        queued_bytes_max = queued_bytes_max.max(queued_bytes);
        sent_bytes = queued_bytes.min(sent_bytes + BYTES_PER_MS);
        while let Some((bytes, sent)) = queue.pop_front_if(|(bytes, _)| *bytes <= sent_bytes) {
            sent_bytes -= bytes;
            let Outgoing { to, message, .. } = sent;
            let from = NodeId(leader as u16);
            cluster.members[usize::from(to.0)].give_and_sync(Input::Message { from, message });
        }
    }
    panic!("the follower does not catch up");
}

#[test]
fn slots_for_a_returning_follower_make_only_a_short_queue_at_the_leader() {
    let (took_ms, queue_ms) = catch_up_on_a_narrow_link(&Config::default());
    // The 4 MB alone take 340 ms.
    assert!(took_ms < 700 && queue_ms <= 8, "{took_ms} ms, with a queue of {queue_ms} ms");
}

#[test]
fn a_snapshot_for_a_returning_follower_makes_only_a_short_queue_at_the_leader() {
    let config = Config { retained_log_bytes: 0, snapshot_chunk_bytes: 32 << 10, ..Config::default() };
    let (took_ms, queue_ms) = catch_up_on_a_narrow_link(&config);
    assert!(took_ms < 400 && queue_ms <= 12, "{took_ms} ms, with a queue of {queue_ms} ms");
}

#[test]
fn a_repeated_question_is_ignored_while_its_answer_is_under_way() {
    // Only the first slot has an accept in flight.
    let config = Config { window_entries: 1, ..Config::default() };
    let (mut cluster, leader, from) = with_a_late_follower(&config, 100);
    let leader = &mut cluster.members[leader];
    let ballot = leader.core().promised();
    let learn = |first| Message::Learn { first: Index(first), image: Index::ZERO, have_bytes: 0 };
    let rival = ballot.next_of(from);
    let fetch = |index| Message::Fetch { ballot: rival, index: Index(index), accepted_in: ballot };
    for (question, next) in [(learn(2), learn(50)), (fetch(1), fetch(2))] {
        let mut is_answered = |paths: &[_], message: &Message| {
            leader.set_paths(paths);
            leader.give(Input::Message { from, message: message.clone() });
            !std::mem::take(&mut leader.sends).is_empty()
        };
        assert!(is_answered(&UNDER_WAY, &question));
        assert!(!is_answered(&UNDER_WAY, &question), "{question:?}");
        assert!(is_answered(&DELIVERED, &question));
        assert!(is_answered(&UNDER_WAY, &next));
    }
}

#[test]
fn a_proposed_value_is_not_sent_again_while_it_is_under_way() {
    let (mut cluster, leader, _) = with_a_late_follower(&Config::default(), 0);
    cluster.network = Box::new(|_, _, it| (!matches!(it, Message::Accept { .. })).then_some(it));
    write(&mut cluster, leader, 1, 100);
    cluster.network = qlab_driver::cluster::reliable();
    for (paths, chosen) in [(UNDER_WAY, 0), (DELIVERED, 1)] {
        cluster.members[leader].set_paths(&paths);
        cluster.pass(Duration::from_secs(1));
        assert_eq!(cluster.members[leader].core().chosen(), Index(chosen));
    }
}

#[test]
fn a_chosen_value_goes_to_a_slow_follower_as_an_accept_or_as_an_answer_and_not_as_both() {
    let config = Config { window_entries: 2, ..Config::default() };
    let (mut cluster, leader, from) = with_a_late_follower(&config, 10);
    let leader = &mut cluster.members[leader];
    leader.set_paths(&UNDER_WAY);
    let ballot = leader.core().promised();
    let mut slots_sent_after = |message| {
        leader.give(Input::Message { from, message });
        let slot = |sent: Outgoing<Message>| match sent.message {
            Message::Accept { index, .. } | Message::Chosen { index, .. } => Some(index.0),
            _ => None,
        };
        Vec::from_iter(std::mem::take(&mut leader.sends).into_iter().filter_map(slot))
    };
    let learn = |first| Message::Learn { first: Index(first), image: Index::ZERO, have_bytes: 0 };
    assert!(slots_sent_after(learn(1)).is_empty(), "the accepts of two slots are under way");
    let answered = slots_sent_after(learn(3));
    assert_eq!(answered.first(), Some(&3));
    let spans = vec![Span { first: Index(1), last: Index(2) }];
    let accepts = slots_sent_after(Message::Accepted { ballot, spans });
    assert!(accepts.iter().all(|slot| !answered.contains(slot)), "{answered:?}, then {accepts:?}");
}
