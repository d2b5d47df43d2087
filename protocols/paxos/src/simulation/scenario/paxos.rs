//! Single-decree Paxos in scenarios: registers instead of a log.

use bytes::Bytes;
use qlab_engine::scenario::command::GivenLog;
use qlab_engine::scenario::given_session;
use qlab_engine::scenario::protocol::{ReplicaState, ScenarioProtocol};
use qlab_kernel::{Index, Sequence, Term};
use qlab_parts::Configuration;

use crate::single::{Accepted, Change, Config, FirstBallot, Image, Message, Record, Step, Value};
use crate::{Ballot, Paxos};

const OPTIONS: &str = "first_ballot (prepare, promised), rewrite_log_bytes";
/// A message with steps of more than one kind.
const MIXED: &str = "mixed";

impl ScenarioProtocol for Paxos {
    const KINDS: &'static [&'static str] =
        &["prepare", "promise", "accept", "accepted", "rejected", "ask", "told", "chosen", "decided", MIXED];

    fn configuration() -> Config {
        Config::default()
    }

    fn configure(config: &mut Config, option: &str, value: &str) -> Result<(), String> {
        let unknown = || format!("{option} = {value} is not an option of paxos; the options are {OPTIONS}");
        match (option, value) {
            ("first_ballot", "prepare") => config.first_ballot = FirstBallot::Prepare,
            ("first_ballot", "promised") => config.first_ballot = FirstBallot::Promised,
            ("rewrite_log_bytes", _) => {
                config.limits.rewrite_log_bytes = value.parse().map_err(|_| unknown())?
            }
            _ => return Err(unknown()),
        }
        config.validate(3).map_err(|error| error.to_string())
    }

    /// An entry is what its register accepted, and the term is what each of these registers promised. Given ballots belong to
    /// replica 0, but to none of its incarnations.
    fn records(given: &GivenLog) -> Result<Vec<Record>, String> {
        if given.terms.is_empty() {
            return Err(
                "a log without entries names no register that can hold the promise; add an entry".to_owned()
            );
        }
        let ballot = |round| Ballot { round: Term(round), ..Ballot::ZERO };
        let changes = (1..).zip(&given.terms).flat_map(|(index, round): (u64, _)| {
            let key = Bytes::from(index.to_string());
            let bytes = Bytes::from(round.to_string());
            let value = Value { session: given_session(index, *round), sequence: Sequence(1), bytes };
            let accept = Change::Accept { ballot: ballot(*round), value };
            [(key.clone(), accept), (key, Change::Promise { ballot: ballot(given.term) })]
        });
        Ok(vec![Record::Changes { changes: changes.collect() }])
    }

    fn state(&self) -> ReplicaState {
        let promised = self.acceptors().map(|(_, image)| image.promised.round).max();
        ReplicaState {
            role: self.role(),
            term: promised.unwrap_or_default(),
            commit: Index(self.decided_count() as u64),
            log: registers(self),
        }
    }

    fn value(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.decided().find(|(decided, _)| *decided == key).map(|(_, value)| value.bytes.to_vec())
    }

    fn kind(message: &Message) -> &'static str {
        let mut kinds = message.steps.iter().map(|it| kind(&it.step));
        let first = kinds.next().unwrap_or(MIXED);
        if kinds.all(|other| other == first) { first } else { MIXED }
    }

    fn describe(message: &Message) -> String {
        let mixed = (Self::kind(message) == MIXED).then(|| format!("{MIXED}: "));
        let steps: Vec<String> = message.steps.iter().map(|it| describe_step(&it.key, &it.step)).collect();
        format!("{}{}", mixed.unwrap_or_default(), steps.join("; "))
    }
}

const fn kind(step: &Step) -> &'static str {
    match step {
        Step::Prepare { .. } => "prepare",
        Step::Promise { .. } => "promise",
        Step::Accept { .. } => "accept",
        Step::Accepted { .. } => "accepted",
        Step::Rejected { .. } => "rejected",
        Step::Ask { .. } => "ask",
        Step::Told { .. } => "told",
        Step::Chosen { .. } => "chosen",
        Step::Decided { .. } => "decided",
    }
}

fn describe_step(key: &Bytes, step: &Step) -> String {
    let (kind, key) = (kind(step), text(key));
    match step {
        Step::Prepare { ballot } | Step::Accepted { ballot } | Step::Chosen { ballot } => {
            format!("{kind} {key} in {ballot}")
        }
        Step::Promise { ballot, accepted } => {
            format!("{kind} {key} in {ballot}: {}", holds_or_not(accepted.as_ref()))
        }
        Step::Accept { ballot, value } => format!("{kind} {key} in {ballot}: {}", text(&value.bytes)),
        Step::Rejected { ballot, promised } => format!("{kind} {key} in {ballot}: {promised} is promised"),
        Step::Ask { .. } => format!("{kind} {key}"),
        Step::Told { accepted, .. } => format!("{kind} {key}: {}", holds_or_not(accepted.as_ref())),
        Step::Decided { value } => format!("{kind} {key}: {}", text(&value.bytes)),
    }
}

/// For each register, by key: its promise, and the value that it accepted last or knows to be chosen.
fn registers(paxos: &Paxos) -> String {
    let mut all: Vec<(&Bytes, Image)> = paxos.acceptors().collect();
    all.sort_unstable_by_key(|(key, _)| *key);
    let all: Vec<String> = all.iter().map(|(key, image)| register(key, image)).collect();
    all.join("; ")
}

fn register(key: &Bytes, Image { promised, accepted }: &Image) -> String {
    let accepted = accepted.as_ref().map_or(String::new(), |accepted| format!(", {}", holds(accepted)));
    format!("{} promised {promised}{accepted}", text(key))
}

fn holds_or_not(accepted: Option<&Accepted>) -> String {
    accepted.map_or("accepted nothing".to_owned(), holds)
}

fn holds(Accepted { ballot, value }: &Accepted) -> String {
    let value = text(&value.bytes);
    if *ballot == Ballot::CHOSEN {
        format!("chosen {value}")
    } else {
        format!("accepted {value} in {ballot}")
    }
}

fn text(bytes: &Bytes) -> std::borrow::Cow<'_, str> {
    String::from_utf8_lossy(bytes)
}
