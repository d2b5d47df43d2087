//! The clients of a scenario. Every request comes from a client of its own, and all answers are checked as one history.

use bytes::Bytes;
use qlab_checker::{ABSENT, History, Operation};
use qlab_kernel::client::{Answer, AnswerBody};
use qlab_kernel::command::TAKEN;
use qlab_kernel::{
    Batch, BatchBuilder, Command, NodeId, Outcome, Refusal, Request, Sequence, SessionId, Ticket,
};
use qlab_machines::kv;
use qlab_parts::Votes;

use super::command::{Answered, GivenLog};

/// Owner of the sessions of given entries. No client has this number.
const GIVEN: u16 = u16::MAX;

/// An entry of a given log: it writes its term under its index, in a session of its own.
#[must_use]
pub fn given_entry(index: u64, term: u64) -> Batch {
    write(given_session(index, term), &index.to_string(), &term.to_string())
}

/// The session of a given entry.
#[must_use]
pub const fn given_session(index: u64, term: u64) -> SessionId {
    SessionId::owned(GIVEN, index << 32 | term)
}

/// All clients of a scenario.
#[derive(Debug)]
pub(crate) struct Clients {
    nodes: usize,
    /// Number of replicas that must give the same answer.
    matching: usize,
    sent: Vec<SentRequest>,
    /// Writes that may have happened before the scenario began.
    given: Vec<(String, String)>,
    /// Number of requests and answers so far: the time of the history.
    now_ns: u64,
}

#[derive(Debug)]
struct SentRequest {
    key: String,
    /// What to write; `None` for a read.
    value: Option<String>,
    at_ns: u64,
    answered: Answered,
    answered_at_ns: u64,
    /// Counts matching answers, where the answer of one replica is not enough.
    votes: Option<Votes>,
}

impl Clients {
    /// Clients of `nodes` replicas that accept an answer once `matching` of them gave it.
    pub(crate) fn new(nodes: usize, matching: usize) -> Self {
        Self { nodes, matching, sent: Vec::new(), given: Vec::new(), now_ns: 0 }
    }

    /// Takes in the writes of a given log.
    pub(crate) fn record_given(&mut self, log: &GivenLog) {
        self.given.extend(
            (1..).zip(&log.terms).map(|(index, term): (u64, _)| (index.to_string(), term.to_string())),
        );
    }

    /// A new client's request, and its session.
    pub(crate) fn ask(&mut self, key: &str, value: Option<&str>) -> (Ticket, SessionId, Request) {
        let at_ns = self.tick();
        let number = self.sent.len() as u64;
        let session = SessionId::owned(number as u16, 1);
        let request = match value {
            Some(value) => Request::Write(write(session, key, value)),
            None => Request::Read(Batch::of(
                session,
                Sequence(1),
                &[&Command::Get { key: key.as_bytes() }.to_bytes()],
            )),
        };
        let votes = (self.matching > 1).then(|| {
            let mut votes = Votes::new(self.nodes, self.matching);
            votes.asked(&request);
            votes
        });
        let (key, value) = (key.to_owned(), value.map(str::to_owned));
        self.sent.push(SentRequest { key, value, at_ns, answered: Answered::Not, answered_at_ns: 0, votes });
        (Ticket(number), session, request)
    }

    /// How the last request was answered.
    pub(crate) fn last(&self) -> Answered {
        self.sent.last().map_or(Answered::Not, |sent| sent.answered.clone())
    }

    /// The part of a replica's frame that a client accepts.
    pub(crate) fn accepted_part(&mut self, client: u64, from: NodeId, frame: &Bytes) -> Vec<Bytes> {
        let sent = usize::try_from(client).ok().and_then(|client| self.sent.get_mut(client));
        let Some(votes) = sent.and_then(|sent| sent.votes.as_mut()) else { return vec![frame.clone()] };
        let mut accepted = Vec::new();
        // A Byzantine replica may send a malformed frame.
        let _ = votes.take(from, frame, &mut accepted);
        accepted
    }

    /// Takes in an answer. Returns its description, unless the answer is not about the request itself.
    pub(crate) fn on_answer(&mut self, client: u64, answer: &Answer<'_>) -> Option<String> {
        let now_ns = self.tick();
        let sent = usize::try_from(client).ok().and_then(|client| self.sent.get_mut(client))?;
        // The answer may begin with the opening of the session, or be about the opening alone.
        let place = usize::try_from(1_u64.checked_sub(answer.first.0)?).ok()?;
        let what = sent.value.as_ref().map_or(sent.key.clone(), |value| format!("{} = {value}", sent.key));
        let (answered, text) = match answer.body {
            AnswerBody::Written(outcomes) => match outcomes.iter().nth(place)?.status {
                kv::STORED => (Answered::Written, format!("{what} is written")),
                TAKEN => {
                    (Answered::Taken, format!("{what} is not written: the register holds another value"))
                }
                status => (Answered::Refused, format!("{what} is not written: {}", status_name(status))),
            },
            AnswerBody::Values(values) => match values.iter().nth(place)? {
                (kv::FOUND, value) => {
                    let value = String::from_utf8_lossy(value).into_owned();
                    (Answered::Found(value.clone()), format!("{what} is {value}"))
                }
                _ => (Answered::Absent, format!("{what} is absent")),
            },
            AnswerBody::Refused(_) if place > 0 => return None,
            AnswerBody::Refused(refusal) => {
                (Answered::Refused, format!("{what} is refused: {}", reason(refusal)))
            }
            AnswerBody::Moved(_) => return None,
        };
        (sent.answered, sent.answered_at_ns) = (answered, now_ns);
        Some(text)
    }

    /// The history of all clients so far. Unanswered requests may have been executed; refused ones must not have been.
    pub(crate) fn history(&self) -> History {
        let mut names = Names::default();
        let mut history = History::default();
        for (key, value) in &self.given {
            history.push(Operation::put(0, names.number(key), names.number(value)).unknown_since(0));
        }
        for (process, sent) in (1..).zip(&self.sent) {
            sent.operation(process, &mut names).into_iter().for_each(|operation| history.push(operation));
        }
        history
    }

    fn tick(&mut self) -> u64 {
        self.now_ns += 1;
        self.now_ns
    }
}

impl SentRequest {
    fn operation<'a>(&'a self, process: u32, names: &mut Names<'a>) -> Option<Operation> {
        let key = names.number(&self.key);
        let (from, to) = (self.at_ns, self.answered_at_ns);
        let mut put = |value| Operation::put(process, key, names.number(value));
        Some(match (&self.value, &self.answered) {
            (Some(value), Answered::Written) => put(value).during(from, to),
            (Some(value), Answered::Not) => put(value).unknown_since(from),
            (Some(value), Answered::Taken) => put(value).failed_during(from, to),
            (None, Answered::Found(value)) => {
                Operation::get(process, key, names.number(value)).during(from, to)
            }
            (None, Answered::Absent) => Operation::get(process, key, ABSENT).during(from, to),
            _ => return None,
        })
    }
}

/// Numbers for keys and values, as the checker needs them.
#[derive(Default)]
struct Names<'a>(Vec<&'a str>);

impl<'a> Names<'a> {
    fn number(&mut self, name: &'a str) -> u64 {
        let known = self.0.iter().position(|known| *known == name);
        let place = known.unwrap_or_else(|| {
            self.0.push(name);
            self.0.len() - 1
        });
        place as u64
    }
}

fn write(session: SessionId, key: &str, value: &str) -> Batch {
    let mut builder = BatchBuilder::new();
    builder.begin(session, Sequence::ZERO, Sequence::ZERO);
    builder.begin(session, Sequence(1), Sequence(1));
    builder.push_bytes(&Command::Put { key: key.as_bytes(), value: value.as_bytes() }.to_bytes());
    builder.finish()
}

fn reason(refusal: Refusal) -> String {
    match refusal {
        Refusal::NotLeader(Some(leader)) => format!("{leader} leads"),
        Refusal::NotLeader(None) => "no leader is known".to_owned(),
        Refusal::Busy => "busy".to_owned(),
        Refusal::Conflict => "conflict".to_owned(),
    }
}

fn status_name(status: u8) -> String {
    match status {
        kv::TOO_LARGE => "too large".to_owned(),
        kv::FULL => "the store is full".to_owned(),
        Outcome::EXPIRED => "the session has expired".to_owned(),
        other => format!("status {other}"),
    }
}
