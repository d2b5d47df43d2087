//! The requests of the workload `lin-kv`, and of a set as a store without keys.
//!
//! Nodes get whole numbers: a key's number, and the id that is all of a value of 8 bytes.

use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;

use super::calls::{Calls, Reply};
use super::now;
use crate::client::{Client, Failure, Lifetime, Pending, Read};
use crate::contact::Contact;
use crate::stream::lock;

/// Time without any answer of a node after which new requests go to the next one.
const PATIENCE: Duration = Duration::from_secs(1);

// Errors of Maelstrom's protocol. All others leave the outcome unknown.
const UNAVAILABLE: i64 = 11;
const KEY_DOES_NOT_EXIST: i64 = 20;
const PRECONDITION_FAILED: i64 = 22;
/// The node, the operation or the request is not known, or a key is not as expected.
const REFUSALS: [i64; 6] = [1, 10, 12, KEY_DOES_NOT_EXIST, 21, PRECONDITION_FAILED];
/// An abort, and a conflict with a transaction.
const CONFLICTS: [i64; 2] = [14, 30];

/// A connection to the router.
pub struct Connection {
    calls: Arc<Calls<Body>>,
    choice: Mutex<Choice>,
    is_set: bool,
    lifetime: Lifetime,
}

struct Choice {
    nodes: usize,
    /// The node that gets the next request.
    node: usize,
    /// When it got the first request since its last answer.
    asked: Option<Instant>,
}

#[derive(Deserialize)]
pub(super) struct Body {
    r#type: String,
    in_reply_to: Option<u64>,
    #[serde(default)]
    value: Value,
    #[serde(default)]
    code: Value,
    #[serde(default)]
    text: Value,
}

/// An answer that says something about the state.
enum Answer {
    Done(Value),
    Absent,
    Mismatch,
}

impl Connection {
    pub(super) fn connect(contact: Arc<Contact>, node: usize) -> Pending<Arc<dyn Client>> {
        Box::pin(async move { Ok(Arc::new(Self::open(&contact, node).await?) as _) })
    }

    /// Connects to the router. Requests go to `node` while it answers.
    pub async fn open(contact: &Contact, node: usize) -> Result<Self, Failure> {
        let (calls, lifetime) = Calls::open(contact, node).await?;
        let choice = Mutex::new(Choice { nodes: contact.endpoints.len(), node, asked: None });
        Ok(Self { calls, choice, is_set: contact.is_set, lifetime })
    }

    /// The elements of the set.
    pub async fn elements(&self) -> Result<Vec<Value>, Failure> {
        match self.call("read", &[]).await? {
            Answer::Done(Value::Array(elements)) => Ok(elements),
            // Some languages write an empty list so.
            Answer::Done(Value::Null) => Ok(Vec::new()),
            _ => Err(Failure::Refused("the answer to a read of the set has no list as its value".into())),
        }
    }

    async fn call(&self, kind: &str, fields: &[(&str, u64)]) -> Result<Answer, Failure> {
        let node = lock(&self.choice).next(now());
        let body = self.calls.send(node, |line| {
            // A vector takes all bytes.
            let _ = write!(line, r#","type":"{kind}""#);
            fields.iter().for_each(|(name, number)| _ = write!(line, r#","{name}":{number}"#));
        });
        let answer = body.await.map_err(|_| Failure::closed())?.answer(kind);
        let mut choice = lock(&self.choice);
        match answer {
            _ if choice.node != node => {}
            Err(Failure::Busy(_)) => choice.move_on(),
            _ => choice.asked = None,
        }
        answer
    }
}

impl Choice {
    fn next(&mut self, now: Instant) -> usize {
        if self.asked.is_some_and(|asked| now > asked + PATIENCE) {
            self.move_on();
        }
        self.asked.get_or_insert(now);
        self.node
    }

    fn move_on(&mut self) {
        (self.node, self.asked) = ((self.node + 1) % self.nodes, None);
    }
}

impl Reply for Body {
    fn in_reply_to(&self) -> Option<u64> {
        self.in_reply_to
    }
}

impl Body {
    /// What it says about a request of this type.
    fn answer(self, kind: &str) -> Result<Answer, Failure> {
        match (&self.r#type[..], self.code.as_i64()) {
            (answered, _) if answered.strip_suffix("_ok") == Some(kind) => Ok(Answer::Done(self.value)),
            ("error", Some(KEY_DOES_NOT_EXIST)) => Ok(Answer::Absent),
            ("error", Some(PRECONDITION_FAILED)) => Ok(Answer::Mismatch),
            _ => Err(self.failure(kind)),
        }
    }

    /// Why a request of this type has no result.
    pub(super) fn failure(self, kind: &str) -> Failure {
        if self.r#type != "error" {
            return Failure::unknown(format!("{kind} was answered with {}", self.r#type));
        }
        let reason =
            format!("code {} {}", self.code, self.text.as_str().unwrap_or_default()).trim_end().to_owned();
        match self.code.as_i64() {
            Some(code) if code == UNAVAILABLE || CONFLICTS.contains(&code) => Failure::Busy(reason),
            Some(code) if REFUSALS.contains(&code) => Failure::Refused(reason),
            _ => Failure::Unknown(reason),
        }
    }
}

fn key_number(key: &[u8]) -> Result<u64, Failure> {
    let number = str::from_utf8(key).ok().and_then(|key| u64::from_str_radix(key, 16).ok());
    number.ok_or_else(|| Failure::Refused("a key must be a hexadecimal number".into()))
}

fn value_number(value: &[u8]) -> Result<u64, Failure> {
    value.try_into().map(u64::from_le_bytes).map_err(|_| Failure::Refused("a value must have 8 bytes".into()))
}

fn unfit(kind: &str) -> Failure {
    Failure::Refused(format!("{kind} was answered with an error that only another request can have"))
}

impl Client for Connection {
    /// The set has no keys, so a read of it finds none.
    fn get(self: Arc<Self>, key: &[u8], _: Read) -> Pending<Option<Bytes>> {
        let key = key_number(key);
        Box::pin(async move {
            if self.is_set {
                return self.elements().await.map(|_| None);
            }
            match self.call("read", &[("key", key?)]).await? {
                Answer::Absent | Answer::Done(Value::Null) => Ok(None),
                // No client writes an empty value, so the history shows that this one is wrong.
                Answer::Done(value) => {
                    Ok(Some(value.as_u64().map(|id| id.to_le_bytes().to_vec()).unwrap_or_default().into()))
                }
                Answer::Mismatch => Err(unfit("read")),
            }
        })
    }

    fn put(self: Arc<Self>, pairs: &[(&[u8], &[u8])]) -> Pending<()> {
        let (key, value) = (key_number(pairs[0].0), value_number(pairs[0].1));
        Box::pin(async move {
            let (kind, fields) = match self.is_set {
                true => ("add", &[("element", value?)][..]),
                false => ("write", &[("key", key?), ("value", value?)][..]),
            };
            if let Answer::Done(_) = self.call(kind, fields).await? { Ok(()) } else { Err(unfit(kind)) }
        })
    }

    fn cas(self: Arc<Self>, key: &[u8], expected: Option<&[u8]>, value: &[u8]) -> Pending<bool> {
        let expected = expected.ok_or_else(|| Failure::Refused("lin-kv has no cas of an absent key".into()));
        let (key, from, to) = (key_number(key), expected.and_then(value_number), value_number(value));
        Box::pin(async move {
            Ok(matches!(
                self.call("cas", &[("key", key?), ("from", from?), ("to", to?)]).await?,
                Answer::Done(_)
            ))
        })
    }

    fn lifetime(&self) -> &Lifetime {
        &self.lifetime
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_definite_errors_say_that_a_request_had_no_effect() {
        let answer = |body: &str| serde_json::from_str::<Body>(body).unwrap().answer("write");
        let error = |code: i64| answer(&format!(r#"{{"type": "error", "code": {code}}}"#));
        assert!([0, 13, 1000, 7].iter().all(|code| matches!(error(*code), Err(Failure::Unknown(_)))));
        assert!([11, 14, 30].iter().all(|code| matches!(error(*code), Err(Failure::Busy(_)))));
        assert!(matches!((error(10), error(20)), (Err(Failure::Refused(_)), Ok(Answer::Absent))));
        assert!(matches!(answer(r#"{"type": "read_ok"}"#), Err(Failure::Unknown(_))));
        assert!(matches!(answer(r#"{"type": "write_ok"}"#), Ok(Answer::Done(_))));
    }
}
