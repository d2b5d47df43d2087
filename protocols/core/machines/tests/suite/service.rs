//! The answers of a service to its clients, and the equality of services that apply the same entries.

use bytes::Bytes;
use proptest::prelude::*;
use qlab_kernel::client::{Answer, AnswerBody, answers};
use qlab_kernel::command::VALUE_BYTES_MAX;
use qlab_kernel::{Batch, BatchBuilder, Chain, Command, Index, Outcome, Section, Sequence, SessionId, Term};
use qlab_machines::answers::{Frames, NoClients};
use qlab_machines::kv::{ABSENT, APPENDED, FOUND, STORED};
use qlab_machines::{Kv, RestoreError, Service};

const ALICE: SessionId = SessionId(1);
const BOB: SessionId = SessionId(2);

fn batch(session: SessionId, first: u64, settled: u64, commands: &[Command<'_>]) -> Batch {
    let mut builder = BatchBuilder::new();
    builder.begin(session, Sequence(first), Sequence(settled));
    commands.iter().for_each(|command| builder.push_bytes(&command.to_bytes()));
    builder.finish()
}

fn opening(session: SessionId) -> Batch {
    batch(session, 0, 0, &[])
}

fn opened(session: SessionId) -> Service<Kv> {
    let mut service = Service::default();
    service.apply(Index(1), &opening(session), &mut NoClients);
    service
}

/// Applies the next entry. Returns the number and the outcome of each command that was answered.
fn apply(service: &mut Service<Kv>, batch: &Batch) -> Vec<(u64, Outcome)> {
    let mut collected = Frames::default();
    let index = service.chain().index.next();
    service.apply(index, batch, &mut collected);
    let frames: Vec<Bytes> = collected.take().collect();
    let answers: Vec<Answer<'_>> =
        frames.iter().flat_map(|frame| answers(frame)).map(Result::unwrap).collect();
    let outcomes = answers.iter().flat_map(|answer| {
        assert_eq!(answer.index, index);
        let AnswerBody::Written(outcomes) = answer.body else { panic!("{answer:?}") };
        (answer.first.0..).zip(outcomes.iter())
    });
    outcomes.collect()
}

/// The number, the status and the length of each value that was found, and the number of frames that contain them.
fn query(service: &Service<Kv>, batch: &Batch) -> (Vec<(u64, u8, usize)>, usize) {
    let mut collected = Frames::default();
    service.query(batch, None, &mut collected);
    let frames: Vec<Bytes> = collected.take().collect();
    let answers: Vec<Answer<'_>> =
        frames.iter().flat_map(|frame| answers(frame)).map(Result::unwrap).collect();
    let values = answers.iter().flat_map(|answer| {
        assert_eq!(answer.index, service.chain().index);
        let AnswerBody::Values(values) = answer.body else { panic!("{answer:?}") };
        (answer.first.0..).zip(values.iter())
    });
    (values.map(|(number, (status, value))| (number, status, value.len())).collect(), frames.len())
}

#[test]
fn a_session_is_opened_and_then_its_commands_are_executed_once() {
    let append = Command::Append { key: b"k", value: b"x" };
    let mut service = Service::default();
    let expired = Outcome::of(Outcome::EXPIRED);
    assert_eq!(apply(&mut service, &batch(ALICE, 1, 1, &[append, append])), [(1, expired), (2, expired)]);
    assert_eq!(apply(&mut service, &opening(ALICE)), [(0, Outcome::of(Outcome::OPENED))]);
    let (one, two) = (Outcome { status: APPENDED, number: 1 }, Outcome { status: APPENDED, number: 2 });
    for _ in 0..2 {
        let answered = apply(&mut service, &batch(ALICE, 1, 1, &[append, append]));
        assert_eq!(answered, [(1, one), (2, two)]);
    }
    assert_eq!(apply(&mut service, &batch(BOB, 1, 1, &[append])), [(1, expired)]);
    assert_eq!(query(&service, &batch(BOB, 1, 1, &[Command::Get { key: b"k" }])), (vec![(1, FOUND, 2)], 1));
}

#[test]
fn reads_need_no_session_and_change_nothing() {
    let service = opened(ALICE);
    let before = service.capture();
    let gets = [Command::Get { key: b"a" }, Command::Get { key: b"b" }, Command::Delete { key: b"a" }];
    let (values, _) = query(&service, &batch(BOB, 7, 1, &gets));
    assert_eq!(values, [(7, ABSENT, 0), (8, ABSENT, 0), (9, Outcome::MALFORMED, 0)]);
    assert_eq!(service.capture(), before);
}

#[test]
fn an_entry_executed_tentatively_is_confirmed_or_leaves_no_trace() {
    let put = |number, value| batch(ALICE, number, number, &[Command::Put { key: b"k", value }]);
    let mut expected = opened(ALICE);
    apply(&mut expected, &put(1, b"one"));
    let mut service = expected.clone();
    let before = service.capture();
    for (batch, view) in [(put(2, b"lost"), 0), (put(2, b"two"), 1)] {
        let mut answered = Frames::default();
        service.apply_tentatively(Index(3), &batch, Term(view), &mut answered);
        let frame = answered.take().next().unwrap();
        let answer = answers(&frame).next().unwrap().unwrap();
        assert_eq!((answer.index, answer.tentative_in), (Index(3), Some(Term(view))));
    }
    let mut other = service.clone();
    assert_eq!(service.confirm(), put(2, b"two"));
    apply(&mut expected, &put(2, b"two"));
    assert_eq!(service.capture(), expected.capture());
    assert_ne!(service.capture(), before);
    // Another entry is committed in its place.
    let mut expected = opened(ALICE);
    [put(1, b"one"), put(2, b"other")].iter().for_each(|batch| _ = apply(&mut expected, batch));
    other.apply(Index(3), &put(2, b"other"), &mut NoClients);
    assert_eq!(other.capture(), expected.capture());
}

#[test]
fn values_that_exceed_a_frame_are_sent_in_several_frames() {
    let mut service = opened(ALICE);
    let value = vec![7; VALUE_BYTES_MAX];
    apply(&mut service, &batch(ALICE, 1, 1, &[Command::Put { key: b"k", value: &value }]));
    let (values, frames) = query(&service, &batch(ALICE, 1, 1, &[Command::Get { key: b"k" }; 20]));
    assert_eq!(values, (1..=20).map(|number| (number, FOUND, VALUE_BYTES_MAX)).collect::<Vec<_>>());
    assert_eq!(frames, 3);
}

#[test]
fn outcomes_that_exceed_a_frame_are_sent_in_several_frames() {
    let outcomes = apply(&mut opened(ALICE), &Batch::of(ALICE, Sequence(1), &vec![&b""[..]; 200_000]));
    assert_eq!(outcomes.len(), 200_000);
    assert!(outcomes.iter().zip(1..).all(|((number, _), expected)| *number == expected));
    assert_eq!(outcomes[0].1, Outcome::of(Outcome::MALFORMED));
    assert_eq!(outcomes[199_999].1, Outcome::of(Outcome::OUT_OF_WINDOW));
}

#[test]
fn snapshots_with_another_index_or_with_sections_of_wrong_length_are_refused() {
    let mut service = opened(ALICE);
    let image = service.capture();
    assert_eq!(
        service.restore(Index(2), image.clone()),
        Err(RestoreError::WrongIndex { found: Index(1), wanted: Index(2) })
    );
    let sections = image.clone().into_sections();
    for (at, section) in sections.iter().enumerate().filter(|(_, section)| !section.is_empty()) {
        let longer = [&section[..], b"!"].concat();
        for other in [longer, section[1..].to_vec(), section[..section.len() - 1].to_vec(), Vec::new()] {
            let mut sections = sections.clone();
            sections[at] = Section::new(other);
            let restored = service.restore(Index(1), sections.into_iter().collect());
            assert!(matches!(restored, Err(RestoreError::Malformed(_))), "section {at}: {restored:?}");
        }
    }
    assert_eq!(service.capture(), image);
    assert_eq!(service.restore(Index(1), image), Ok(()));
}

/// Entries of clients that violate the rules: they repeat numbers, skip them, and use sessions that are not open.
fn entries() -> impl Strategy<Value = Vec<Batch>> {
    let entry = (0_u64..3, 0_u64..12, 0_u64..8, prop::collection::vec((0_u8..3, 0_u8..3), 1..4));
    let entry = entry.prop_map(|(session, first, settled, appends)| {
        let appends: Vec<[[u8; 1]; 2]> = appends.into_iter().map(|(key, value)| [[key], [value]]).collect();
        let commands: Vec<Command<'_>> =
            appends.iter().map(|[key, value]| Command::Append { key, value }).collect();
        batch(SessionId(session), first, settled, if first == 0 { &[] } else { &commands })
    });
    prop::collection::vec(entry, 1..60)
}

proptest! {
    #[test]
    fn replicas_that_apply_the_same_entries_have_the_same_state(entries in entries(), image_at in 0_usize..60) {
        let (mut leader, mut follower, mut late) = <(Service<Kv>, Service<Kv>, Service<Kv>)>::default();
        for (at, entry) in entries.iter().enumerate() {
            let index = leader.chain().index.next();
            leader.apply(index, entry, &mut Frames::default());
            follower.apply(index, entry, &mut NoClients);
            if at == image_at {
                late.restore(index, leader.capture()).unwrap();
            } else if at > image_at {
                late.apply(index, entry, &mut NoClients);
            }
            prop_assert_eq!(leader.chain(), follower.chain());
            prop_assert_eq!(leader.capture(), follower.capture());
        }
        if image_at < entries.len() {
            prop_assert_eq!(late.chain(), leader.chain());
            prop_assert_eq!(late.capture(), leader.capture());
        }
    }

    #[test]
    fn retries_in_any_order_execute_each_command_once(order in Just((1..=20_u64).collect::<Vec<_>>()).prop_shuffle(),
                                                      again in prop::collection::vec(1_u64..=20, 0..40)) {
        let mut service = opened(ALICE);
        let mut first_answers = std::collections::BTreeMap::new();
        for number in order.into_iter().chain(again) {
            let append = Command::Append { key: b"k", value: b"x" };
            let [(answered, outcome)] = apply(&mut service, &batch(ALICE, number, 1, &[append]))[..] else { panic!() };
            prop_assert_eq!(answered, number);
            prop_assert_eq!(*first_answers.entry(number).or_insert(outcome), outcome);
        }
        let (values, _) = query(&service, &batch(ALICE, 1, 1, &[Command::Get { key: b"k" }]));
        prop_assert_eq!(values, [(1, FOUND, 20)]);
    }

    #[test]
    fn arbitrary_snapshots_do_not_make_a_service_panic(
        bytes in prop::collection::vec(any::<u8>(), 0..200),
        flip in any::<(prop::sample::Index, u8)>(),
    ) {
        let mut service = opened(ALICE);
        let put = batch(ALICE, 1, 1, &[Command::Put { key: b"k", value: b"v" }]);
        prop_assert_eq!(apply(&mut service, &put), [(1, Outcome { status: STORED, number: 1 })]);
        let mut sections = service.capture().into_sections();
        let at = flip.0.index(sections.len());
        let mut section = sections[at].to_vec();
        let byte = flip.0.index(section.len());
        section[byte] ^= flip.1;
        sections[at] = Section::new(section);
        let mut restored = Service::<Kv>::default();
        if restored.restore(Index(2), sections.into_iter().collect()).is_ok() {
            // An accepted snapshot is valid: a number has changed, but every limit holds.
            restored.apply(Index(3), &put, &mut NoClients);
        }
        let _ = service.restore(Index(2), Bytes::from(bytes).into());
        prop_assert_ne!(service.chain(), Chain::default());
    }
}
