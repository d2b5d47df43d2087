//! The requests of the workloads `lin-kv` and `g-set`.
//!
//! Nodes get whole numbers: a key's number, and the id that is all of a value of 8 bytes. As in Maelstrom, a client has one request at a
//! time, and none after one without an answer. So one connection carries many clients.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::sync::oneshot;

use super::names::Names;
use super::now;
use crate::client::{Client, Failure, Lifetime, Pending, Read};
use crate::contact::Contact;
use crate::stream::{self, Outbox, lock};

/// Time without any answer of a node after which new requests go to the next one.
const PATIENCE: Duration = Duration::from_secs(1);

// Errors of Maelstrom's protocol. All others leave the outcome unknown.
const UNAVAILABLE: i64 = 11;
const KEY_DOES_NOT_EXIST: i64 = 20;
const PRECONDITION_FAILED: i64 = 22;
/// The node, the operation or the request is not known, or the key exists.
const REFUSALS: [i64; 4] = [1, 10, 12, 21];
/// An abort, and a conflict with a transaction.
const CONFLICTS: [i64; 2] = [14, 30];

/// The last client of this process. Clients of different connections must have different names.
static LAST_CLIENT: AtomicU64 = AtomicU64::new(0);

/// A connection to the router.
pub struct Connection {
    shared: Arc<Shared>,
    is_set: bool,
    lifetime: Lifetime,
}

struct Shared {
    outbox: Outbox,
    nodes: usize,
    names: Names,
    requests: Mutex<Requests>,
}

#[derive(Default)]
struct Requests {
    last_id: u64,
    /// The client and the caller of each request, by its id.
    waiting: HashMap<u64, (u64, oneshot::Sender<Body>)>,
    idle_clients: Vec<u64>,
    /// The node that gets the next request.
    node: usize,
    /// When it got the first request since its last answer.
    asked: Option<Instant>,
}

#[derive(Deserialize)]
struct Message {
    body: Body,
}

#[derive(Deserialize)]
struct Body {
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
        let (answers, requests) = tokio::io::split(stream::open(contact, node, &[]).await?);
        let shared = Arc::new(Shared {
            outbox: Outbox::default(),
            nodes: contact.endpoints.len(),
            names: Names::chosen(&contact.options).map_err(Failure::Refused)?,
            requests: Mutex::new(Requests { node, ..Requests::default() }),
        });
        let (mut lifetime, serving) = (Lifetime::default(), shared.clone());
        lifetime.spawn(async move {
            tokio::select! {
                failure = serving.outbox.drain(requests) => failure,
                Err(failure) = serving.receive(answers) => failure,
            }
        });
        Ok(Self { shared, is_set: contact.is_set, lifetime })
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
        let (node, body) = self.shared.send(kind, fields);
        let body = body.await.map_err(|_| Failure::closed())?;
        let answer = body.answer(kind);
        let mut requests = lock(&self.shared.requests);
        match answer {
            _ if requests.node != node => {}
            Err(Failure::Busy(_)) => requests.move_on(self.shared.nodes),
            _ => requests.asked = None,
        }
        answer
    }
}

impl Requests {
    fn move_on(&mut self, nodes: usize) {
        (self.node, self.asked) = ((self.node + 1) % nodes, None);
    }
}

impl Shared {
    /// Returns the node that gets the request, and its answer.
    fn send(&self, kind: &str, fields: &[(&str, u64)]) -> (usize, oneshot::Receiver<Body>) {
        let (mut requests, now) = (lock(&self.requests), now());
        if requests.asked.is_some_and(|asked| now > asked + PATIENCE) {
            requests.move_on(self.nodes);
        }
        requests.asked.get_or_insert(now);
        requests.last_id += 1;
        let client =
            requests.idle_clients.pop().unwrap_or_else(|| LAST_CLIENT.fetch_add(1, Ordering::Relaxed) + 1);
        let (id, node, (caller, body)) = (requests.last_id, requests.node, oneshot::channel());
        requests.waiting.insert(id, (client, caller));
        self.outbox.push(|line| {
            // A vector takes all bytes.
            let _ = write!(
                line,
                r#"{{"src":"c{client}","dest":"n{}","body":{{"type":"{kind}","msg_id":{id}"#,
                node + self.names.first()
            );
            fields.iter().for_each(|(name, number)| _ = write!(line, r#","{name}":{number}"#));
            line.extend_from_slice(b"}}\n");
        });
        (node, body)
    }

    async fn receive(&self, stream: impl AsyncRead + Unpin) -> Result<Infallible, Failure> {
        let (mut stream, mut line) = (BufReader::with_capacity(64 << 10, stream), Vec::new());
        while stream.read_until(b'\n', &mut line).await? > 0 {
            let Message { body } = serde_json::from_slice(&line).map_err(Failure::unknown)?;
            let mut requests = lock(&self.requests);
            if let Some((client, caller)) = body.in_reply_to.and_then(|id| requests.waiting.remove(&id)) {
                requests.idle_clients.push(client);
                let _ = caller.send(body);
            }
            line.clear();
        }
        Err(Failure::closed())
    }
}

impl Body {
    /// What it says about a request of this type.
    fn answer(self, kind: &str) -> Result<Answer, Failure> {
        if self.r#type.strip_suffix("_ok") == Some(kind) {
            return Ok(Answer::Done(self.value));
        }
        if self.r#type != "error" {
            return Err(Failure::unknown(format!("{kind} was answered with {}", self.r#type)));
        }
        let reason =
            || format!("code {} {}", self.code, self.text.as_str().unwrap_or_default()).trim_end().to_owned();
        match self.code.as_i64() {
            Some(KEY_DOES_NOT_EXIST) => Ok(Answer::Absent),
            Some(PRECONDITION_FAILED) => Ok(Answer::Mismatch),
            Some(code) if code == UNAVAILABLE || CONFLICTS.contains(&code) => Err(Failure::Busy(reason())),
            Some(code) if REFUSALS.contains(&code) => Err(Failure::Refused(reason())),
            _ => Err(Failure::Unknown(reason())),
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
