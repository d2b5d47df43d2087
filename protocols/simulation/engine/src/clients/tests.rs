use qlab_kernel::client::{AnswerBuilder, answers};
use qlab_kernel::{Index, Outcome};
use rand::SeedableRng;

use super::*;
use crate::schedule::Traffic;

struct Fixture {
    client: Client,
    shared: SharedClientState,
}

impl Fixture {
    /// A client of four replicas that needs two matching answers and has just asked to open its session.
    fn open() -> (Self, NextStep) {
        let service = Service { model: Model::Kv, compares: true, local_sessions: false, contexts: false };
        let mut shared = SharedClientState::new(1, Traffic::LEAST, service);
        let mut client = Client::new(3, 4, Some(Votes::new(4, 2)), &mut shared);
        let step = client.open(0, Time(1), &mut shared);
        (Self { client, shared }, step)
    }

    fn on_frame(&mut self, from: u16, frame: Bytes) -> Vec<NextStep> {
        let (mut accepted, mut steps) = (Vec::new(), Vec::new());
        self.client.on_frame(NodeId(from), frame, &mut self.shared, &mut accepted, &mut steps);
        for answer in accepted.iter().flat_map(|frame| answers(frame)) {
            self.client.on_answer(Time(2), &answer.unwrap(), &mut self.shared, &mut steps);
        }
        steps.into_iter().map(|(_, step)| step).collect()
    }
}

fn opened(client: &Client, status: u8) -> Bytes {
    let mut answer = AnswerBuilder::new();
    answer.begin_written(client.session, Sequence::ZERO, Index(1));
    answer.push_outcome(Outcome::of(status));
    answer.finish()
}

fn redirection(leader: u16) -> Bytes {
    let mut answer = AnswerBuilder::new();
    answer.moved(Some(NodeId(leader)));
    answer.finish()
}

fn receivers(steps: &[NextStep]) -> Vec<String> {
    steps
        .iter()
        .map(|step| match step {
            NextStep::Ask { to, .. } => format!("{to:?}"),
            NextStep::Pause => "answered".to_owned(),
        })
        .collect()
}

#[test]
fn an_answer_is_accepted_once_two_replicas_have_given_it() {
    let (mut fixture, _) = Fixture::open();
    assert_eq!(fixture.client.session.owner(), 3);
    let (wrong, correct) =
        (opened(&fixture.client, Outcome::EXPIRED), opened(&fixture.client, Outcome::OPENED));
    assert!(fixture.on_frame(0, wrong.clone()).is_empty());
    assert!(fixture.on_frame(1, correct.clone()).is_empty());
    assert!(fixture.on_frame(0, wrong).is_empty());
    assert!(fixture.on_frame(9, correct.clone()).is_empty());
    assert!(fixture.on_frame(0, Bytes::from_static(b"nonsense")).is_empty());
    assert_eq!(receivers(&fixture.on_frame(2, correct)), ["answered"]);
    assert!(fixture.client.is_open);
}

#[test]
fn after_a_timeout_all_replicas_are_asked_until_two_name_the_same_leader() {
    let (mut fixture, first) = Fixture::open();
    assert_eq!(receivers(&[first]), ["One(NodeId(3))"]);
    assert!(fixture.on_frame(1, redirection(2)).is_empty());
    let moved = fixture.on_frame(0, redirection(2));
    assert_eq!(receivers(&moved), ["One(NodeId(2))"], "the client asks the named leader at once");
    let NextStep::Ask { attempt_number, .. } = moved[0] else { unreachable!() };
    let again = fixture.client.on_timeout(0, attempt_number, &mut fixture.shared).unwrap();
    assert_eq!(receivers(&[again]), ["All"]);
    assert!(fixture.on_frame(0, redirection(2)).is_empty(), "votes from before the timeout do not count");
    assert!(fixture.on_frame(3, redirection(2)).is_empty(), "the request was already sent to all replicas");
    let correct = opened(&fixture.client, Outcome::OPENED);
    fixture.on_frame(1, correct.clone());
    fixture.on_frame(2, correct);
    let mut chance = Pcg32::seed_from_u64(7);
    let asks = fixture.client.ask(0, Time(3), &mut fixture.shared, &mut chance);
    assert!(matches!(asks, NextStep::Ask { to: Receivers::One(_), .. }));
}
