use qlab_kernel::client::{AnswerBody, AnswerBuilder, answers};
use qlab_kernel::{Batch, Refusal, Request, Sequence, SessionId, Term};

use super::*;
use crate::Votes;

const SESSION: SessionId = SessionId(7);
const LONG: &[u8] = &[1; 2000];

/// A client of four replicas, and its last read.
struct Client {
    votes: Votes,
    number: Sequence,
}

impl Client {
    /// Its first read is on its way, with replica 0 as the replier.
    fn new() -> Self {
        let mut client = Self { votes: Votes::new(4, 2).with_unordered_reads(true), number: Sequence::ZERO };
        (1..3).for_each(|from| _ = client.take(from, |answer| answer.moved(Some(NodeId(0)))));
        assert_eq!(client.read(), Some(Readers { replicas: NodeSet::first(4), replier: Some(NodeId(0)) }));
        client
    }

    /// What the client makes of the time.
    fn advance(&mut self, ms: u64) -> Option<Vec<u8>> {
        let mut accepted = Vec::new();
        self.votes.set_time(Time(0) + Duration::from_millis(ms));
        self.votes.end_disputes(&mut accepted);
        accepted.first().map(|frame| result(frame))
    }

    fn read(&mut self) -> Option<Readers> {
        self.number = self.number.next();
        self.repeat()
    }

    fn repeat(&mut self) -> Option<Readers> {
        self.votes.asked(&Request::Read(Batch::of(SESSION, self.number, &[b"key"])))
    }

    /// What the client makes of a frame: a value, or "conflict".
    fn take(&mut self, from: u16, write: impl FnOnce(&mut AnswerBuilder)) -> Option<Vec<u8>> {
        let (mut frame, mut accepted) = (AnswerBuilder::new(), Vec::new());
        write(&mut frame);
        self.votes.take(NodeId(from), &frame.finish(), &mut accepted).unwrap();
        accepted.first().map(|frame| result(frame))
    }

    /// Each replica answers from another entry.
    fn answer(&mut self, from: u16, mark: impl Fn(&mut AnswerBuilder), bytes: &[u8]) -> Option<Vec<u8>> {
        let number = self.number;
        self.take(from, |answer| {
            answer.begin_values(SESSION, number, Index(from.into()));
            mark(answer);
            answer.push_value(0, bytes);
        })
    }

    fn value(&mut self, from: u16, value: &[u8]) -> Option<Vec<u8>> {
        self.answer(from, |answer| answer.mark_unordered(Form::Values), value)
    }

    fn digest(&mut self, from: u16, value: &[u8]) -> Option<Vec<u8>> {
        self.answer(from, |answer| answer.mark_unordered(Form::Digests), &long_value_digest(value).unwrap())
    }

    /// An answer from entry 9.
    fn ordered(&mut self, from: u16, form: Form, value: &[u8]) -> Option<Vec<u8>> {
        let number = self.number;
        self.take(from, |answer| {
            answer.begin_values(SESSION, number, Index(9));
            match form {
                Form::Values => answer.push_value(0, value),
                Form::Digests => {
                    answer.mark_digests();
                    answer.push_value(0, &long_value_digest(value).unwrap());
                }
            }
        })
    }
}

/// A client whose read has ended in a conflict, and is being ordered.
fn after_conflict() -> Client {
    let mut client = Client::new();
    assert_eq!([client.digest(1, &[7; 2000]), client.digest(2, &[8; 2000])], [None, None]);
    assert_eq!((client.digest(3, &[9; 2000]).unwrap(), client.repeat()), (b"conflict".to_vec(), None));
    client
}

fn result(frame: &[u8]) -> Vec<u8> {
    match answers(frame).next().unwrap().unwrap().body {
        AnswerBody::Values(values) => values.iter().next().unwrap().1.to_vec(),
        AnswerBody::Refused(Refusal::Conflict) => b"conflict".to_vec(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn three_equal_values_from_different_entries_are_accepted_once() {
    let mut client = Client::new();
    assert_eq!(
        [1, 1, 2, 3, 0].map(|from| client.value(from, b"x")),
        [None, None, None, Some(b"x".to_vec()), None]
    );
}

#[test]
fn a_replica_that_lies_at_once_is_outvoted() {
    let mut client = Client::new();
    assert_eq!([client.value(3, b"lie"), client.value(1, b"x"), client.value(2, b"x")], [None, None, None]);
    assert_eq!(client.value(0, b"x").unwrap(), b"x");
    assert_eq!(client.advance(100), None);
}

#[test]
fn a_conflict_waits_for_no_reader_that_could_not_end_it() {
    let mut client = Client::new();
    assert_eq!([client.value(0, b"x"), client.value(1, b"y")], [None, None]);
    assert_eq!(client.value(2, b"z").unwrap(), b"conflict");
}

#[test]
fn a_read_whose_first_three_answers_differ_is_ordered_after_as_long_again() {
    let mut client = Client::new();
    assert_eq!([client.value(0, b"new"), client.value(1, b"old")], [None, None]);
    assert_eq!([client.advance(10), client.value(2, b"old"), client.advance(19)], [None, None, None]);
    assert_eq!(client.votes.deadline(), Some(Time(20_000_000)));
    assert_eq!(client.advance(20).unwrap(), b"conflict");
    assert_eq!((client.repeat(), client.value(3, b"old")), (None, None));
    let ordered = [0, 1].map(|from| client.ordered(from, Form::Values, b"new"));
    assert_eq!(ordered, [None, Some(b"new".to_vec())]);
}

#[test]
fn an_ordered_read_takes_the_leaders_value_before_or_after_the_digests() {
    for order in [&[0, 1][..], &[1, 0], &[1, 2, 3, 0]] {
        let mut client = after_conflict();
        let form = |from| if from == 0 { Form::Values } else { Form::Digests };
        let mut results = Vec::from_iter(order.iter().map(|from| client.ordered(*from, form(*from), LONG)));
        assert_eq!(results.pop().unwrap().unwrap(), LONG);
        assert!(results.iter().all(Option::is_none), "{order:?}");
        assert_eq!(client.read().unwrap().replier, Some(NodeId(0)));
    }
}

#[test]
fn the_value_of_a_forgotten_leader_is_kept() {
    let mut client = after_conflict();
    client.votes.forget_leader();
    assert_eq!((client.repeat(), client.ordered(0, Form::Values, LONG)), (None, None));
    assert_eq!(client.ordered(1, Form::Digests, LONG).unwrap(), LONG);
}

#[test]
fn an_ordered_read_with_a_wrong_value_of_the_leader_makes_all_replicas_send_values() {
    let mut client = after_conflict();
    assert_eq!(client.ordered(0, Form::Values, &[2; 2000]), None);
    assert_eq!([1, 2, 3].map(|from| client.ordered(from, Form::Digests, LONG)), [None, None, None]);
    assert_eq!((client.repeat(), client.ordered(1, Form::Values, LONG).unwrap()), (None, LONG.to_vec()));
    assert_eq!(client.read().unwrap().replier, None);
}

#[test]
fn a_refusal_counts_as_another_answer() {
    let mut client = Client::new();
    assert_eq!([0, 1].map(|from| client.value(from, b"x")), [None, None]);
    let refusal = client.take(2, |answer| answer.refuse_numbers(SESSION, Sequence(1), 1, Refusal::Conflict));
    assert_eq!((refusal, client.value(3, b"y").unwrap()), (None, b"conflict".to_vec()));
}

#[test]
fn late_refusals_of_an_attempt_do_not_refuse_the_next_one() {
    let mut client = Client::new();
    let refuse =
        |answer: &mut AnswerBuilder| answer.refuse_numbers(SESSION, Sequence(1), 1, Refusal::Conflict);
    assert_eq!(
        [0, 1, 2, 3].map(|from| client.take(from, refuse)),
        [None, Some(b"conflict".to_vec()), None, None]
    );
}

#[test]
fn a_tentative_answer_does_not_count_as_an_unordered_one() {
    let mut client = Client::new();
    assert_eq!([0, 1].map(|from| client.value(from, b"x")), [None, None]);
    assert_eq!(client.answer(2, |answer| answer.mark_tentative(Term(0)), b"x"), None);
}

#[test]
fn a_long_value_is_accepted_with_two_digests_whenever_it_arrives() {
    for digests_before in 0..=3 {
        let mut client = Client::new();
        let mut results = Vec::from_iter((1..=digests_before).map(|from| client.digest(from, LONG)));
        results.push(client.value(0, LONG));
        results.extend((digests_before + 1..=2).map(|from| client.digest(from, LONG)));
        assert_eq!(results.pop().unwrap().unwrap(), LONG);
        assert!(results.iter().all(Option::is_none));
    }
}

#[test]
fn a_replier_with_another_value_or_only_a_digest_causes_a_conflict() {
    for answer in [|it: &mut Client| it.value(0, &[2; 2000]), |it: &mut Client| it.digest(0, LONG)] {
        let mut client = Client::new();
        assert_eq!([1, 2, 3].map(|from| client.digest(from, LONG)), [None, None, None]);
        assert_eq!(answer(&mut client).unwrap(), b"conflict");
    }
}

#[test]
fn a_digest_does_not_match_a_short_value_with_its_bytes() {
    let mut client = Client::new();
    assert_eq!([client.value(0, &long_value_digest(LONG).unwrap()), client.digest(1, LONG)], [None, None]);
    assert_eq!((client.digest(2, LONG), client.advance(100).unwrap()), (None, b"conflict".to_vec()));
}

#[test]
fn all_readers_send_values_for_twice_as_long_after_each_silence_of_the_replier() {
    let mut client = Client::new();
    for expected in [255, 511] {
        assert_eq!([1, 2, 3].map(|from| client.digest(from, LONG)), [None, None, None]);
        assert_eq!((client.advance(1_000), client.repeat()), (None, None));
        let mut reads = 0;
        while client.read().unwrap().form(NodeId(1)) == Form::Values {
            assert_eq!([1, 2, 3].map(|from| client.value(from, LONG)), [None, None, Some(LONG.to_vec())]);
            reads += 1;
        }
        assert_eq!(reads, expected);
    }
}

#[test]
fn without_a_replier_no_digest_takes_the_place_of_a_value() {
    let mut client = Client::new();
    (1..4).for_each(|from| _ = client.digest(from, LONG));
    assert_eq!((client.repeat(), client.read().unwrap().replier), (None, None));
    assert_eq!([client.value(1, LONG), client.value(2, LONG), client.digest(0, LONG)], [None, None, None]);
    assert_eq!(client.value(3, LONG).unwrap(), LONG);
}

#[test]
fn a_read_that_is_given_up_without_any_answer_is_no_fault_of_the_replier() {
    let (mut client, mut frames) = (Client::new(), Vec::new());
    client.votes.give_up_unordered(&mut frames);
    assert_eq!((result(&frames[0]), client.read().unwrap().replier), (b"conflict".to_vec(), Some(NodeId(0))));
}

#[test]
fn a_read_is_ordered_at_once_if_too_few_replicas_can_be_reached() {
    let read = Request::Read(Batch::of(SESSION, Sequence(2), &[b"key"]));
    assert_eq!(Client::new().votes.asked_among(&read, NodeSet::first(2)), None);
}

#[test]
fn reads_are_ordered_at_once_only_while_conflicts_are_common() {
    let mut client = Client::new();
    let mut attempts_of_20_000 = |conflict_every: u64| {
        let attempt = |number: &u64| {
            let is_tried = client.read().is_some();
            let last: &[u8] = if number.is_multiple_of(conflict_every) { b"y" } else { b"x" };
            for (from, value) in [(0, &b"x"[..]), (1, b"x"), (2, last), (3, last)] {
                client.value(from, value);
            }
            is_tried
        };
        (1..=20_000).filter(attempt).count()
    };
    assert_eq!(attempts_of_20_000(30), 20_000);
    assert!(attempts_of_20_000(10) < 1_000);
    assert!(attempts_of_20_000(1) < 100);
    assert!(attempts_of_20_000(u64::MAX) >= 20_000 - 8_192);
}

#[test]
fn conflicts_of_long_values_order_the_reads_of_each_session_after_its_first_attempt() {
    let mut client = Client::new();
    let is_ordered = (0..100).any(|_| {
        client.value(0, &[2; 2000]);
        (1..4).for_each(|from| _ = client.digest(from, LONG));
        client.read().is_none()
    });
    assert!(is_ordered);
    let repliers = [1, 2].map(|number| {
        let read = Request::Read(Batch::of(SessionId(8), Sequence(number), &[b"key"]));
        client.votes.asked(&read).map(|readers| readers.replier)
    });
    assert_eq!(repliers, [Some(Some(NodeId(0))), None]);
}
