//! A connection to the router, which matches answers to requests.
//!
//! As in Maelstrom, a client has one request at a time, and none after one without an answer. So one connection carries many clients.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::sync::oneshot;

use super::names::Names;
use crate::client::{Failure, Lifetime};
use crate::contact::Contact;
use crate::stream::{self, Outbox, lock};

/// The last client of this process. Clients of different connections must have different names.
static LAST_CLIENT: AtomicU64 = AtomicU64::new(0);

/// The body of an answer.
pub(super) trait Reply: DeserializeOwned + Send + 'static {
    fn in_reply_to(&self) -> Option<u64>;

    /// The body of the message on a line.
    fn read(line: &[u8]) -> serde_json::Result<Self> {
        body(line)
    }
}

pub(super) struct Calls<B> {
    outbox: Outbox,
    names: Names,
    requests: Mutex<Requests<B>>,
}

struct Requests<B> {
    last_id: u64,
    /// The client and the caller of each request, by its id.
    waiting: HashMap<u64, (u64, oneshot::Sender<B>)>,
    idle_clients: Vec<u64>,
}

#[derive(Deserialize)]
struct Message<B> {
    body: B,
}

pub(super) fn body<'a, B: Deserialize<'a>>(line: &'a [u8]) -> serde_json::Result<B> {
    serde_json::from_slice(line).map(|Message { body }| body)
}

impl<B: Reply> Calls<B> {
    pub(super) async fn open(contact: &Contact, endpoint: usize) -> Result<(Arc<Self>, Lifetime), Failure> {
        let (answers, requests) = tokio::io::split(stream::open(contact, endpoint, &[]).await?);
        let calls = Arc::new(Self {
            outbox: Outbox::default(),
            names: Names::chosen(&contact.options).map_err(Failure::Refused)?,
            requests: Mutex::new(Requests { last_id: 0, waiting: HashMap::new(), idle_clients: Vec::new() }),
        });
        let (mut lifetime, serving) = (Lifetime::default(), calls.clone());
        lifetime.spawn(async move {
            tokio::select! {
                failure = serving.outbox.drain(requests) => failure,
                Err(failure) = serving.receive(answers) => failure,
            }
        });
        Ok((calls, lifetime))
    }

    /// Sends a request, and returns its answer. `fields` appends those of its body, each after a comma.
    pub(super) fn send(&self, node: usize, fields: impl FnOnce(&mut Vec<u8>)) -> oneshot::Receiver<B> {
        let mut requests = lock(&self.requests);
        requests.last_id += 1;
        let client =
            requests.idle_clients.pop().unwrap_or_else(|| LAST_CLIENT.fetch_add(1, Ordering::Relaxed) + 1);
        let (id, node, (caller, body)) = (requests.last_id, node + self.names.first(), oneshot::channel());
        requests.waiting.insert(id, (client, caller));
        self.outbox.push(|line| {
            // A vector takes all bytes.
            let _ = write!(line, r#"{{"src":"c{client}","dest":"n{node}","body":{{"msg_id":{id}"#);
            fields(line);
            line.extend_from_slice(b"}}\n");
        });
        body
    }

    async fn receive(&self, stream: impl AsyncRead + Unpin) -> Result<Infallible, Failure> {
        let (mut stream, mut line) = (BufReader::with_capacity(64 << 10, stream), Vec::new());
        while stream.read_until(b'\n', &mut line).await? > 0 {
            let body = B::read(&line).map_err(Failure::unknown)?;
            let mut requests = lock(&self.requests);
            if let Some((client, caller)) = body.in_reply_to().and_then(|id| requests.waiting.remove(&id)) {
                requests.idle_clients.push(client);
                let _ = caller.send(body);
            }
            line.clear();
        }
        Err(Failure::closed())
    }
}
