//! Scenarios for Multi-Paxos from the papers. The test plays the peers of one replica of three.

use std::time::Duration;

use bytes::Bytes;
use qlab_driver::cluster::Member;
use qlab_kernel::limits::SNAPSHOT_CHUNK_BYTES;
use qlab_kernel::{Batch, Commit, Index, Input, Lsn, NodeId, Sequence, SessionId, Term};
use qlab_parts::Snapshot;
use qlab_paxos::multi::message::RUNS_MAX;
use qlab_paxos::multi::{Config, Message, Record, Run, Span};
use qlab_paxos::{Ballot, MultiPaxos};

const ME: NodeId = NodeId(0);
const FIRST: NodeId = NodeId(1);
const SECOND: NodeId = NodeId(2);

/// A single replica whose disk syncs at once.
struct SingleReplica(Member<MultiPaxos>);

impl SingleReplica {
    fn new() -> Self {
        Self(Member::new(ME.0, 3, Config::default()))
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        self.0.give_and_sync(Input::Message { from, message });
    }

    /// The messages sent to `to` since the last call.
    fn sent_to(&mut self, to: NodeId) -> Vec<Message> {
        let sent = std::mem::take(&mut self.0.sends);
        sent.into_iter().filter(|outgoing| outgoing.to == to).map(|outgoing| outgoing.message).collect()
    }

    /// The entries that the replica has applied so far.
    fn applied(&self) -> Vec<(Index, Batch)> {
        let applied = |commit: &Commit| match commit {
            Commit::Apply { index, batch } => Some((*index, batch.clone())),
            _ => None,
        };
        self.0.commits.iter().filter_map(applied).collect()
    }

    fn wait(&mut self, time: Duration) {
        self.0.now = self.0.now + time;
        self.0.give_and_sync(Input::Timeout);
    }

    /// Waits for the election timeout, grants the canvass, and returns the ballot that the replica prepares.
    fn campaign(&mut self) -> Ballot {
        self.wait(Config::default().election_timeout_max);
        let Some(Message::Canvass { ballot, .. }) = self.sent_to(FIRST).pop() else {
            panic!("the replica sent no canvass")
        };
        let chosen = Index::ZERO;
        self.receive(FIRST, Message::CanvassReply { ballot, granted: true, promised: Ballot::ZERO, chosen });
        let is_prepare =
            |message: &Message| matches!(message, Message::Prepare { ballot: sent, .. } if *sent == ballot);
        assert!(self.sent_to(FIRST).iter().any(is_prepare), "the replica sent no prepare after the canvass");
        ballot
    }

    fn promised(&mut self, ballot: Ballot, runs: Vec<Run>) {
        let (first, chosen) = (Index(1), Index::ZERO);
        self.receive(FIRST, Message::Promise { ballot, first, until: None, chosen, runs });
    }
}

fn value(text: &str) -> Batch {
    Batch::of(SessionId(1), Sequence(1), &[text.as_bytes()])
}

fn ballot(round: u64, node: NodeId) -> Ballot {
    Ballot { round: Term(round), node, incarnation: 0 }
}

fn accept(ballot: Ballot, index: u64, commit: u64, text: &str) -> Message {
    Message::Accept { ballot, index: Index(index), commit: Index(commit), batch: value(text) }
}

fn accepted(ballot: Ballot, index: Index) -> Message {
    Message::Accepted { ballot, spans: vec![Span { first: index, last: index }] }
}

fn prepare(ballot: Ballot, handover: Ballot) -> Message {
    Message::Prepare { ballot, first: Index(1), handover }
}

fn heartbeat(ballot: Ballot, round: u64, commit: u64) -> Message {
    Message::Heartbeat { ballot, round, commit: Index(commit), oldest: Index::ZERO }
}

fn fetched(ballot: Ballot, index: u64, accepted_in: Ballot, text: &str) -> Message {
    Message::Value { ballot, index: Index(index), accepted_in, batch: value(text) }
}

fn proposed(sent: &[Message]) -> Vec<(u64, Bytes)> {
    let accept = |message: &Message| match message {
        Message::Accept { index, batch, .. } => Some((index.0, batch.bytes().clone())),
        _ => None,
    };
    sent.iter().filter_map(accept).collect()
}

#[test]
fn a_new_leader_proposes_the_value_of_the_highest_ballot_and_fills_gaps_with_no_ops() {
    // Paxos Made Simple §2.2 (P2c) and §3.
    let mut replica = SingleReplica::new();
    replica.receive(SECOND, accept(ballot(1, SECOND), 1, 0, "old"));
    let mine = replica.campaign();
    let later = ballot(2, FIRST);
    assert!(mine > ballot(1, SECOND));
    let run = |index: u64, ballot| Run { first: Index(index), last: Index(index), ballot };
    replica.promised(mine, vec![run(1, later), run(3, later)]);
    let sent = replica.sent_to(FIRST);
    let fetches = |index: u64| Message::Fetch { ballot: mine, index: Index(index), accepted_in: later };
    assert!(sent.contains(&fetches(1)) && sent.contains(&fetches(3)), "{sent:?}");
    assert_eq!(proposed(&sent), [], "the replica proposed before it had the values");
    for (index, text) in [(1, "new"), (3, "newer")] {
        replica.receive(FIRST, fetched(mine, index, later, text));
    }
    assert!(replica.0.core().is_leader());
    let expected =
        [(1, value("new").bytes().clone()), (2, Bytes::new()), (3, value("newer").bytes().clone())];
    assert_eq!(proposed(&replica.sent_to(FIRST)), expected);
    // The replica and one peer are a quorum. Slots are accepted in any order and applied in order.
    replica.receive(FIRST, accepted(mine, Index(3)));
    replica.receive(FIRST, accepted(mine, Index(2)));
    assert_eq!(replica.applied(), []);
    replica.receive(SECOND, accepted(mine, Index(1)));
    assert_eq!(
        replica.applied(),
        [(Index(1), value("new")), (Index(2), Batch::default()), (Index(3), value("newer"))]
    );
}

#[test]
fn a_candidate_keeps_its_fetched_values_for_the_next_election() {
    let mut replica = SingleReplica::new();
    let runs = vec![Run { first: Index(1), last: Index(2), ballot: ballot(1, FIRST) }];
    let fetched_slots = |sent: Vec<Message>| -> Vec<u64> {
        let index = |message| match message {
            Message::Fetch { index, .. } => Some(index.0),
            _ => None,
        };
        sent.into_iter().filter_map(index).collect()
    };

    let first = replica.campaign();
    replica.promised(first, runs.clone());
    assert_eq!(fetched_slots(replica.sent_to(FIRST)), [1, 2]);
    let accepted_in = ballot(1, FIRST);
    replica.receive(FIRST, fetched(first, 1, accepted_in, "one"));
    replica.receive(SECOND, prepare(ballot(9, SECOND), Ballot::ZERO));

    let second = replica.campaign();
    replica.promised(second, runs);
    assert_eq!(fetched_slots(replica.sent_to(FIRST)), [2], "the replica fetched a value twice");
    replica.receive(FIRST, fetched(second, 2, accepted_in, "two"));
    let expected = [(1, value("one").bytes().clone()), (2, value("two").bytes().clone())];
    assert_eq!(proposed(&replica.sent_to(FIRST)), expected);
}

#[test]
fn a_lost_slot_is_sent_again_although_later_slots_are_acknowledged() {
    let mut replica = SingleReplica::new();
    (1..=8).for_each(|index| replica.receive(SECOND, accept(ballot(1, SECOND), index, 0, "value")));
    let mine = replica.campaign();
    replica.promised(mine, vec![Run { first: Index(1), last: Index(8), ballot: ballot(1, SECOND) }]);
    assert_eq!(proposed(&replica.sent_to(FIRST)).len(), 8);
    for index in (2..=8).map(Index) {
        replica.receive(FIRST, accepted(mine, index));
        replica.wait(Config::default().election_timeout_min / 6);
        // A late reply to an earlier heartbeat must not count as progress.
        for (round, received) in [(index.0, Index::ZERO), (1, Index(1))] {
            replica.receive(FIRST, Message::HeartbeatReply { ballot: mine, round, received });
        }
    }
    assert_eq!(proposed(&replica.sent_to(FIRST)).first().map(|(index, _)| *index), Some(1));
}

#[test]
fn a_candidate_does_not_fetch_values_that_it_accepted_in_the_highest_ballot() {
    let mut replica = SingleReplica::new();
    replica.receive(SECOND, accept(ballot(1, SECOND), 1, 0, "known"));
    let mine = replica.campaign();
    replica.promised(mine, vec![Run { first: Index(1), last: Index(1), ballot: ballot(1, SECOND) }]);
    assert!(
        replica.0.core().is_leader(),
        "the replica accepted the value in the same ballot, so it needs no fetch"
    );
    assert_eq!(proposed(&replica.sent_to(SECOND)), [(1, value("known").bytes().clone())]);
}

#[test]
fn slots_accepted_in_an_earlier_ballot_are_requested_before_they_count_as_chosen() {
    let mut replica = SingleReplica::new();
    replica.receive(FIRST, accept(ballot(1, FIRST), 1, 0, "lost"));
    let leader = ballot(2, SECOND);
    replica.receive(SECOND, accept(leader, 2, 2, "second"));
    assert_eq!(
        replica.applied(),
        [],
        "the value of slot 1 was accepted in an earlier ballot, so it may not be the chosen one"
    );
    let request = Message::Learn { first: Index(1), image: Index::ZERO, have_bytes: 0 };
    for round in 1..=3 {
        replica.receive(SECOND, heartbeat(leader, round, 2));
        replica.0.now = replica.0.now + Config::default().heartbeat_interval * 2;
    }
    assert!(replica.sent_to(SECOND).contains(&request));
    replica.receive(SECOND, Message::Chosen { index: Index(1), batch: value("won"), last: true });
    assert_eq!(replica.applied(), [(Index(1), value("won")), (Index(2), value("second"))]);
}

#[test]
fn a_replica_with_an_active_leader_promises_other_ballots_only_on_request_of_that_leader() {
    let mut replica = SingleReplica::new();
    let leader = ballot(3, FIRST);
    replica.receive(FIRST, accept(leader, 1, 0, "x"));
    replica.0.sends.clear();
    let rival = ballot(4, SECOND);
    replica.receive(SECOND, prepare(rival, Ballot::ZERO));
    replica.receive(SECOND, prepare(rival, ballot(2, FIRST)));
    assert_eq!(
        (replica.0.core().promised(), replica.sent_to(SECOND)),
        (leader, vec![]),
        "the replica broke a promise that leases depend on"
    );
    replica.receive(SECOND, prepare(rival, leader));
    assert_eq!(replica.0.core().promised(), rival);
    let accepted = Run { first: Index(1), last: Index(1), ballot: leader };
    let promise = Message::Promise {
        ballot: rival,
        first: Index(1),
        until: None,
        chosen: Index::ZERO,
        runs: vec![accepted],
    };
    assert_eq!(replica.sent_to(SECOND), [promise]);
}

#[test]
fn an_acceptor_supports_no_other_election_while_a_candidate_reads_its_long_report() {
    let (mut replica, config) = (SingleReplica::new(), Config::default());
    let (earlier, candidate) = (ballot(1, FIRST), ballot(2, SECOND));
    // Every other slot, as with thrifty sending, so that each is a run of its own.
    for run in 0..=RUNS_MAX as u64 {
        replica.receive(FIRST, accept(earlier, 2 * run + 1, 0, "v"));
    }
    replica.receive(SECOND, prepare(candidate, earlier));
    replica.wait(config.election_timeout_max);
    assert_eq!(replica.0.core().role(), "canvassing");
    let pause = config.election_timeout_min / 2;
    let mut grants_after = |first| {
        let prepare = Message::Prepare { ballot: candidate, first: Index(first), handover: earlier };
        replica.receive(SECOND, prepare);
        replica.wait(pause);
        replica.receive(FIRST, Message::Canvass { ballot: ballot(3, FIRST), chosen: Index::ZERO });
        let Some(Message::CanvassReply { granted, .. }) = replica.sent_to(FIRST).pop() else {
            panic!("the canvass was not answered")
        };
        (granted, replica.0.core().role())
    };
    for _ in 0..=config.election_timeout_max.div_duration_f64(pause) as u32 {
        assert_eq!(grants_after(1), (false, "follower"));
    }
    assert!(grants_after(2 * RUNS_MAX as u64).0, "the last part of a report kept the acceptor waiting");
}

/// The ballot of the slots in a long report.
const EARLIER: Ballot = Ballot { round: Term(1), node: SECOND, incarnation: 0 };

/// A candidate that has received `parts` parts of a report, each with one slot, over twice the longest election timeout.
fn candidate_with_a_long_report() -> (SingleReplica, Ballot, u64) {
    let (mut replica, config) = (SingleReplica::new(), Config::default());
    replica.receive(SECOND, heartbeat(EARLIER, 1, 0));
    let (mine, pause) = (replica.campaign(), config.election_timeout_min / 2);
    let parts = 2 * config.election_timeout_max.div_duration_f64(pause) as u64;
    for slot in 1..=parts {
        replica.wait(pause);
        replica.receive(FIRST, part_of_report(mine, slot, Some(Index(slot))));
    }
    (replica, mine, parts)
}

fn part_of_report(candidate: Ballot, slot: u64, until: Option<Index>) -> Message {
    let first = Index(slot);
    let runs = vec![Run { first, last: first, ballot: EARLIER }];
    Message::Promise { ballot: candidate, first, until, chosen: Index::ZERO, runs }
}

#[test]
fn a_candidate_completes_a_report_that_outlasts_its_election_timeout() {
    let (mut replica, mine, parts) = candidate_with_a_long_report();
    replica.receive(SECOND, Message::Canvass { ballot: ballot(9, SECOND), chosen: Index::ZERO });
    assert!(matches!(replica.sent_to(SECOND).pop(), Some(Message::CanvassReply { granted: false, .. })));
    replica.receive(FIRST, part_of_report(mine, parts + 1, None));
    let fetches =
        (1..=parts + 1).map(|slot| Message::Fetch { ballot: mine, index: Index(slot), accepted_in: EARLIER });
    assert_eq!(replica.sent_to(FIRST), Vec::from_iter(fetches));
}

#[test]
fn a_candidate_times_out_if_only_old_parts_of_a_report_arrive() {
    let (mut replica, mine, parts) = candidate_with_a_long_report();
    for _ in 0..parts {
        replica.wait(Config::default().election_timeout_min / 2);
        replica.receive(FIRST, part_of_report(mine, parts, Some(Index(parts))));
    }
    assert_eq!(replica.0.core().role(), "canvassing");
}

#[test]
fn promises_and_accepted_values_survive_a_crash_and_no_ballot_is_used_twice() {
    let mut replica = SingleReplica::new();
    replica.receive(FIRST, accept(ballot(1, FIRST), 1, 0, "kept"));
    let mine = replica.campaign();
    replica.0.restart();
    assert_eq!(replica.0.core().promised(), mine);
    replica.receive(FIRST, accept(ballot(1, FIRST), 2, 0, "too late"));
    assert_eq!(replica.sent_to(FIRST), [Message::Stale { promised: mine }]);
    assert!(replica.campaign() > mine);
    replica.promised(replica.0.core().promised(), vec![]);
    assert_eq!(proposed(&replica.sent_to(FIRST)), [(1, value("kept").bytes().clone())]);
}

#[test]
fn a_snapshot_transfer_continues_at_the_offset_that_the_receiver_has() {
    let snapshot = Snapshot {
        index: Index(50),
        term: Term::ZERO,
        image: Bytes::from(vec![7; 12 * SNAPSHOT_CHUNK_BYTES]).into(),
    };
    let chunks = snapshot.chunks_from(0, SNAPSHOT_CHUNK_BYTES);
    let records = chunks.map(|chunk| Record::Image { chunk });
    let mut replica = SingleReplica::new();
    replica.0.journal = (1..).map(Lsn).zip(records).collect();
    replica.0.restart();
    replica.0.snapshot_bytes = 12 * SNAPSHOT_CHUNK_BYTES;
    let have_bytes = 9 * SNAPSHOT_CHUNK_BYTES as u64;
    replica.receive(FIRST, Message::Learn { first: Index(1), image: Index(50), have_bytes });
    let offsets = replica.sent_to(FIRST).into_iter().map(|message| match message {
        Message::Image { chunk, last } => (chunk.offset, last),
        other => panic!("{other:?}"),
    });
    let next = |chunk: u64| chunk * SNAPSHOT_CHUNK_BYTES as u64;
    assert_eq!(
        offsets.collect::<Vec<_>>(),
        [(next(9), false), (next(10), false), (next(11), false), (next(12), true)]
    );
}

/// After a crash without that promise, the replica would take any candidate for the successor of the ballot that it remembers.
#[test]
fn a_reply_that_supports_a_lease_waits_until_the_promise_is_durable() {
    let mut replica = SingleReplica::new();
    let leader = ballot(1, FIRST);
    let reply = |round| Message::HeartbeatReply { ballot: leader, round, received: Index::ZERO };
    replica.0.give(Input::Message { from: FIRST, message: heartbeat(leader, 1, 0) });
    assert_eq!(replica.sent_to(FIRST), []);
    replica.0.sync();
    assert_eq!(replica.sent_to(FIRST), [reply(1)]);

    replica.0.give(Input::Message { from: FIRST, message: accept(leader, 1, 0, "not synced") });
    replica.0.give(Input::Message { from: FIRST, message: heartbeat(leader, 2, 0) });
    assert_eq!(replica.sent_to(FIRST), [reply(2)], "a later reply does not wait for the disk");

    replica.0.restart();
    replica.receive(SECOND, prepare(ballot(2, SECOND), Ballot::ZERO));
    assert_eq!(replica.0.core().promised(), leader);
}

/// A replica that lacks slot 1 when its leader asks it to take over, and that leader's ballot.
fn lagging_successor() -> (SingleReplica, Ballot) {
    let mut replica = SingleReplica::new();
    let leader = ballot(1, FIRST);
    replica.receive(FIRST, accept(leader, 2, 0, "second"));
    replica.receive(FIRST, heartbeat(leader, 1, 2));
    replica.receive(FIRST, Message::TakeOver { ballot: leader });
    assert_eq!(
        replica.0.core().promised(),
        leader,
        "the replica became a candidate although it lacks slot 1"
    );
    (replica, leader)
}

fn first_slot() -> Message {
    Message::Chosen { index: Index(1), batch: value("first"), last: true }
}

#[test]
fn a_successor_becomes_a_candidate_as_soon_as_it_has_learned_all_chosen_slots() {
    let (mut replica, leader) = lagging_successor();
    replica.receive(FIRST, first_slot());
    assert!(replica.0.core().promised() > leader);
}

#[test]
fn a_request_to_take_over_ends_with_its_ballot_or_if_it_is_not_repeated() {
    let (mut replica, _) = lagging_successor();
    let next = ballot(2, SECOND);
    replica.receive(SECOND, accept(next, 3, 0, "third"));
    replica.receive(FIRST, first_slot());
    assert_eq!(replica.0.core().promised(), next, "the replica acted on the request of an earlier leader");

    let (mut replica, leader) = lagging_successor();
    replica.wait(Config::default().heartbeat_interval);
    replica.receive(FIRST, first_slot());
    assert_eq!(replica.0.core().promised(), leader);
    replica.receive(FIRST, Message::TakeOver { ballot: leader });
    assert!(replica.0.core().promised() > leader);
}

#[test]
fn messages_that_no_correct_replica_can_send_are_ignored() {
    let mut replica = SingleReplica::new();
    let far = Ballot { round: Term(u64::MAX), node: FIRST, incarnation: 0 };
    replica.receive(FIRST, prepare(far, Ballot::ZERO));
    replica.receive(FIRST, accept(ballot(1, SECOND), 1, 0, "in the ballot of another replica"));
    replica.receive(FIRST, accept(ballot(1, FIRST), u64::MAX, 0, "beyond"));
    assert_eq!((replica.0.core().promised(), replica.0.journal.len()), (Ballot::ZERO, 0));
}

#[test]
fn an_acceptor_with_a_gap_limits_its_slots_and_accepts_again_once_the_gap_is_filled() {
    let config =
        Config { retained_log_bytes: 0, snapshot_log_bytes: 1, window_bytes: 1, ..Config::default() };
    let mut replica = SingleReplica(Member::new(ME.0, 3, config));
    let mut accepts = |index| {
        replica.receive(FIRST, accept(ballot(1, FIRST), index, index - 1, "a"));
        replica.sent_to(FIRST).iter().any(|message| matches!(message, Message::Accepted { .. }))
    };
    assert!((2..100).filter(|index| accepts(*index)).eq(2..=8));
    assert!(accepts(1) && accepts(9));
}

#[test]
fn an_accepted_value_releases_the_buffer_in_which_it_arrived() {
    let (mut replica, batch, index) = (SingleReplica::new(), value("a"), Index(1));
    let accept = Message::Accept { ballot: ballot(1, FIRST), index, commit: index, batch: batch.clone() };
    replica.receive(FIRST, accept);
    assert!(batch.bytes().is_unique());
    assert_eq!(replica.applied(), [(index, batch)]);
}
