//! Votes of correct and of Byzantine replicas.

use proptest::prelude::*;

use super::*;
use qlab_kernel::client::AnswerBuilder;
use qlab_kernel::{Batch, BatchBuilder, Index, Outcome, Term};

const SESSION: SessionId = SessionId(7);

/// An accepted answer to a command: the command's number, the index, the status, and the number or value.
type Accepted = (u64, Index, u8, Vec<u8>);

fn commands(first: u64, settled: u64, count: u64) -> Batch {
    let mut batch = BatchBuilder::new();
    batch.begin(SESSION, Sequence(first), Sequence(settled));
    (0..count).for_each(|_| batch.push_bytes(b"x"));
    batch.finish()
}

fn ask(votes: &mut Votes, first: u64, settled: u64, count: u64) {
    votes.asked(&Request::Write(commands(first, settled, count)));
}

/// Four replicas, of which two must agree, were asked so many commands.
fn awaiting(count: u64) -> Votes {
    let mut votes = Votes::new(4, 2);
    ask(&mut votes, 1, 1, count);
    votes
}

fn written(first: u64, index: u64, numbers: &[u64]) -> Bytes {
    let mut answers = AnswerBuilder::new();
    answers.begin_written(SESSION, Sequence(first), Index(index));
    numbers.iter().for_each(|number| answers.push_outcome(Outcome { status: 0, number: *number }));
    answers.finish()
}

fn found(first: u64, value: &[u8]) -> Bytes {
    let mut answers = AnswerBuilder::new();
    answers.begin_values(SESSION, Sequence(first), Index(1));
    answers.push_value(0, value);
    answers.finish()
}

fn busy(first: u64, count: u32) -> Bytes {
    let mut answers = AnswerBuilder::new();
    answers.refuse_numbers(SESSION, Sequence(first), count, Refusal::Busy);
    answers.finish()
}

fn moved_to(leader: u16) -> Bytes {
    let mut answers = AnswerBuilder::new();
    answers.moved(Some(NodeId(leader)));
    answers.finish()
}

fn take(votes: &mut Votes, from: u16, frame: &[u8]) -> Vec<Accepted> {
    let mut frames = Vec::new();
    votes.take(NodeId(from), frame, &mut frames).unwrap();
    frames.iter().flat_map(|frame| items(frame)).collect()
}

/// The answers in a frame, one for each command. A refusal has status 200.
fn items(frame: &[u8]) -> Vec<Accepted> {
    let mut items = Vec::new();
    for answer in answers(frame).map(Result::unwrap) {
        let numbers = answer.first.0..;
        match answer.body {
            AnswerBody::Written(outcomes) => items.extend(
                numbers
                    .zip(outcomes.iter())
                    .map(|(number, o)| (number, answer.index, o.status, o.number.to_le_bytes().to_vec())),
            ),
            AnswerBody::Values(values) => items.extend(
                numbers
                    .zip(values.iter())
                    .map(|(number, (status, value))| (number, answer.index, status, value.to_vec())),
            ),
            AnswerBody::Refused(_) => items.push((answer.first.0, answer.index, 200, vec![])),
            AnswerBody::Moved(_) => panic!("a change of leader is not returned as an answer"),
        }
    }
    items
}

#[test]
fn tentative_answers_count_once_three_of_four_replicas_gave_them_in_the_same_view() {
    let in_view = |view| {
        let mut answers = AnswerBuilder::new();
        answers.begin_written(SESSION, Sequence(1), Index(5));
        answers.mark_tentative(Term(view));
        answers.push_outcome(Outcome { status: 0, number: 1 });
        answers.finish()
    };
    let committed = written(1, 5, &[1]);
    let accepted = |frames: &[(u16, &Bytes)]| -> usize {
        let mut votes = awaiting(1);
        frames.iter().map(|(from, frame)| take(&mut votes, *from, frame).len()).sum()
    };
    let (old, new) = (in_view(0), in_view(1));
    assert_eq!(accepted(&[(0, &new), (1, &new)]), 0);
    assert_eq!(accepted(&[(0, &new), (1, &new), (2, &new)]), 1);
    assert_eq!(accepted(&[(0, &new), (1, &new), (2, &old), (3, &old)]), 0);
    assert_eq!(accepted(&[(0, &old), (1, &new), (0, &new), (2, &new)]), 1, "only the newest answer counts");
    assert_eq!(accepted(&[(0, &new), (1, &committed), (2, &new)]), 1, "who knows more supports the others");
    assert_eq!(accepted(&[(0, &committed), (1, &new), (2, &committed)]), 1);
}

#[test]
fn answer_is_accepted_after_two_equal_results_and_only_once() {
    let mut votes = awaiting(3);
    assert!(take(&mut votes, 2, &written(1, 5, &[10, 11, 12])).is_empty());
    let rest = take(&mut votes, 0, &written(2, 5, &[11, 12]));
    assert_eq!(rest.iter().map(|item| item.0).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(take(&mut votes, 1, &written(1, 5, &[10, 11, 12])).len(), 1);
    assert!(take(&mut votes, 3, &written(1, 5, &[10, 11, 12])).is_empty());
}

#[test]
fn each_replica_has_one_vote_and_its_newest_result_counts() {
    let mut votes = awaiting(1);
    for number in [1, 1, 2] {
        assert!(take(&mut votes, 3, &written(1, 5, &[number])).is_empty());
    }
    assert!(take(&mut votes, 0, &written(1, 5, &[1])).is_empty(), "replica 3 has replaced this result");
    assert_eq!(take(&mut votes, 1, &written(1, 5, &[2])).len(), 1);
}

#[test]
fn status_number_index_and_kind_must_all_agree() {
    let mut votes = awaiting(1);
    let mut failed = AnswerBuilder::new();
    failed.begin_written(SESSION, Sequence(1), Index(5));
    failed.push_outcome(Outcome { status: 1, number: 0 });
    assert!(take(&mut votes, 0, &written(1, 5, &[0])).is_empty());
    assert!(take(&mut votes, 1, &written(1, 6, &[0])).is_empty());
    assert!(take(&mut votes, 2, &failed.finish()).is_empty());
    assert!(take(&mut votes, 3, &found(1, &0_u64.to_le_bytes())).is_empty());
}

#[test]
fn short_and_long_values_are_compared_completely() {
    for len in [0, 1, 1024, 1025, 100_000] {
        let mut votes = awaiting(1);
        let (correct, longer) = (vec![7; len], vec![7; len + 1]);
        let mut wrong = correct.clone();
        wrong.last_mut().into_iter().for_each(|byte| *byte = 8);
        assert!(take(&mut votes, 0, &found(1, &longer)).is_empty());
        assert!(len == 0 || take(&mut votes, 1, &found(1, &wrong)).is_empty());
        assert!(take(&mut votes, 2, &found(1, &correct)).is_empty());
        assert_eq!(take(&mut votes, 3, &found(1, &correct)), [(1, Index(1), 0, correct)]);
    }
}

#[test]
fn session_opening_needs_matching_votes_and_can_be_requested_again() {
    let mut votes = Votes::new(4, 2);
    for _ in 0..2 {
        ask(&mut votes, 0, 0, 0);
        assert!(take(&mut votes, 0, &written(0, 1, &[0])).is_empty());
        assert_eq!(take(&mut votes, 1, &written(0, 1, &[0])).len(), 1);
        assert!(take(&mut votes, 2, &written(0, 1, &[0])).is_empty());
        ask(&mut votes, 1, 1, 1);
    }
}

#[test]
fn command_is_refused_when_enough_replicas_are_busy_and_can_be_requested_again() {
    let mut votes = awaiting(2);
    for _ in 0..2 {
        assert!(take(&mut votes, 0, &busy(1, u32::MAX)).is_empty());
        assert!(take(&mut votes, 0, &busy(1, 2)).is_empty(), "one busy replica is not enough");
        assert_eq!(take(&mut votes, 1, &busy(2, 1)).iter().map(|item| item.0).collect::<Vec<_>>(), [2]);
        assert_eq!(take(&mut votes, 1, &busy(1, 1)).len(), 1);
    }
    take(&mut votes, 0, &written(1, 5, &[9]));
    assert_eq!(take(&mut votes, 1, &written(1, 5, &[9])).len(), 1);
    let late = [take(&mut votes, 2, &busy(1, 1)), take(&mut votes, 3, &busy(1, 1))].concat();
    assert!(late.is_empty(), "the command was already answered");
}

#[test]
fn one_replica_cannot_change_the_leader_back_and_forth() {
    let mut votes = Votes::new(4, 2);
    take(&mut votes, 1, &moved_to(0));
    take(&mut votes, 2, &moved_to(3));
    let leaders = [0, 3, 0, 3, 0].map(|named| {
        take(&mut votes, 3, &moved_to(named));
        votes.leader().unwrap().0
    });
    assert_eq!(leaders, [0, 3, 3, 3, 3]);
    take(&mut votes, 2, &moved_to(0));
    assert_eq!(votes.leader(), Some(NodeId(0)), "a second replica has changed its answer");
}

#[test]
fn leader_changes_only_when_enough_replicas_agree_after_one_changed_its_answer() {
    let mut votes = Votes::new(4, 2);
    take(&mut votes, 3, &moved_to(3));
    take(&mut votes, 3, &moved_to(3));
    assert_eq!(votes.leader(), None);
    take(&mut votes, 0, &moved_to(1));
    take(&mut votes, 1, &moved_to(1));
    assert_eq!(votes.leader(), Some(NodeId(1)));
    take(&mut votes, 2, &moved_to(3));
    assert_eq!(votes.leader(), Some(NodeId(3)));
    take(&mut votes, 0, &moved_to(1));
    assert_eq!(votes.leader(), Some(NodeId(3)), "replica 0 did not change its answer");
    votes.forget_leader();
    take(&mut votes, 0, &moved_to(1));
    assert_eq!(votes.leader(), None, "earlier answers do not count");
    take(&mut votes, 1, &moved_to(1));
    assert_eq!(votes.leader(), Some(NodeId(1)));
}

#[test]
fn answers_without_a_request_are_ignored_and_settled_commands_are_removed() {
    let mut votes = Votes::new(4, 2);
    for from in 0..4 {
        for first in [0, 1, 5, u64::MAX - 1] {
            assert!(take(&mut votes, from, &written(first, 5, &[1, 2, 3])).is_empty());
        }
    }
    assert!(votes.sessions.is_empty());
    ask(&mut votes, 1, 1, 5);
    take(&mut votes, 0, &written(1, 5, &[1, 2, 3, 4, 5]));
    ask(&mut votes, 6, 5, 1);
    assert_eq!(votes.sessions[&SESSION].slots.len(), 2);
    assert_eq!(take(&mut votes, 1, &written(1, 5, &[1, 2, 3, 4, 5])).len(), 1);
}

#[test]
fn number_of_sessions_is_bounded_and_unknown_replicas_have_no_vote() {
    let mut votes = Votes::new(4, 1);
    for number in 0..VOTED_SESSIONS_MAX as u64 + 10 {
        votes.asked(&Request::Read(Batch::of(SessionId(number), Sequence(1), &[b"x"])));
    }
    assert_eq!((votes.sessions.len(), votes.begun.len()), (VOTED_SESSIONS_MAX, VOTED_SESSIONS_MAX));
    ask(&mut votes, 1, 1, 1);
    assert!(take(&mut votes, 4, &written(1, 5, &[1])).is_empty());
    assert_eq!(take(&mut votes, 3, &written(1, 5, &[1])).len(), 1, "one result is enough here");
}

#[test]
fn answers_accepted_from_one_frame_may_need_several_frames() {
    let mut votes = awaiting(SESSION_WINDOW);
    let count = usize::try_from(SESSION_WINDOW).unwrap();
    // Values that fill a frame. The replicas agree only on every other one, so each of those needs a header of its own.
    let frame = |odd: u8| {
        let mut answers = AnswerBuilder::new();
        answers.begin_values(SESSION, Sequence(1), Index(1));
        (0..count).for_each(|at| answers.push_value(0, &[if at % 2 == 0 { 1 } else { odd }; 120]));
        answers.finish()
    };
    assert!(take(&mut votes, 0, &frame(2)).is_empty());
    assert_eq!(take(&mut votes, 1, &frame(3)).len(), count / 2);
}

#[test]
fn answers_after_a_malformed_one_in_the_same_frame_are_ignored() {
    let mut votes = Votes::new(1, 1);
    ask(&mut votes, 1, 1, 2);
    let frame = [&written(1, 5, &[1])[..], b"nonsense", &written(2, 5, &[2])].concat();
    let mut frames = Vec::new();
    assert!(votes.take(NodeId(0), &frame, &mut frames).is_err());
    assert_eq!(frames.iter().flat_map(|frame| items(frame)).count(), 1);
}

/// Encodes a replica's results for consecutive commands as a frame.
fn frame(results: &[Accepted]) -> Bytes {
    let mut answers = AnswerBuilder::new();
    for (at, (number, index, status, body)) in results.iter().enumerate() {
        if at == 0 || results[at - 1].1 != *index {
            answers.begin_written(SESSION, Sequence(*number), *index);
        }
        let number = u64::from_le_bytes(body[..].try_into().unwrap());
        answers.push_outcome(Outcome { status: *status, number });
    }
    answers.finish()
}

const COMMANDS: u64 = 12;

/// The correct result of a command.
fn correct_result(number: u64) -> Accepted {
    (number, Index(number / 3 + 1), (number % 2) as u8, (number * 11).to_le_bytes().to_vec())
}

/// All correct results, in frames that end at the numbers in `cuts`.
fn correct_frames(cuts: &[u64]) -> Vec<Bytes> {
    let mut all = vec![];
    let mut first = 1;
    for number in 1..=COMMANDS {
        if cuts.contains(&number) || number == COMMANDS {
            all.push(frame(&(first..=number).map(correct_result).collect::<Vec<_>>()));
            first = number + 1;
        }
    }
    all
}

fn wrong_frames() -> impl Strategy<Value = Vec<Bytes>> {
    let wrong = (1..COMMANDS + 3, 0_u64..8, 0_u8..3, 0_u64..200).prop_map(|(number, index, status, body)| {
        let correct = correct_result(number);
        // Each differs from the correct result in one field at most: half of them in the index or the status, half in the number.
        frame(&[match body % 4 {
            0 => (number, Index(index), correct.2, correct.3),
            1 => (number, correct.1, status, correct.3),
            _ => (number, correct.1, correct.2, body.to_le_bytes().to_vec()),
        }])
    });
    prop::collection::vec(wrong, 0..40)
}

proptest! {
    #[test]
    fn correct_results_are_accepted_once_and_wrong_results_never(
        cuts in prop::collection::vec(prop::collection::vec(1..COMMANDS, 0..6), 3),
        wrong in wrong_frames(),
        order in prop::collection::vec(0_usize..4, 100),
        silent in 0_usize..4,
    ) {
        let mut votes = awaiting(COMMANDS);
        let mut frames: Vec<std::vec::IntoIter<Bytes>> =
            cuts.iter().map(|cuts| correct_frames(cuts).into_iter()).chain([wrong.into_iter()]).collect();
        // One of the correct replicas may be silent: two are enough.
        if silent < 3 {
            frames[silent] = vec![].into_iter();
        }
        let mut accepted = Vec::new();
        for from in order.into_iter().chain((0..4).flat_map(|from| [from; 50])) {
            if let Some(frame) = frames[from].next() {
                accepted.extend(take(&mut votes, from as u16, &frame));
            }
        }
        accepted.sort_unstable();
        prop_assert_eq!(accepted, (1..=COMMANDS).map(correct_result).collect::<Vec<_>>());
    }
}
