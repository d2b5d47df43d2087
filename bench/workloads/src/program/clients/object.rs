//! Enters the load on a set or counter of the built-in gossip into the ledger that programs have.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use qlab_gossip::kv::objects::{ObjectKind, Reading};
use qlab_loadgen::history::key_bytes;
use qlab_loadgen::object::Object;
use qlab_products::client::Failure;
use serde_json::{Value, json};

use super::{Clients, Program};

/// All clients of such a measurement.
#[derive(Debug)]
pub struct ObjectClients {
    /// They have the findings.
    pub clients: Clients,
    kind: ObjectKind,
    key: Vec<u8>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The writes without an answer, by their ids.
    adds: HashMap<u64, Add>,
    /// When the read that was answered last was sent, and its answer.
    last_read: Option<(u64, Value)>,
}

#[derive(Clone, Copy, Debug)]
struct Add {
    number: usize,
    operand: u64,
}

impl ObjectClients {
    /// The object is named like the first key of a store, so that its writes are tracked as those of that key.
    pub fn new(program: &Program, kind: ObjectKind) -> Self {
        Self { clients: Clients::new(program), kind, key: kind.key(&key_bytes(0)), state: Mutex::default() }
    }

    /// Whether a read that was sent since this time of the monotonic clock has returned the object.
    pub fn was_read_since(&self, since_ns: u64) -> bool {
        let since_ns = since_ns.saturating_sub(self.clients.start_ns);
        self.state().last_read.as_ref().is_some_and(|(sent_ns, _)| *sent_ns >= since_ns)
    }

    /// What is wrong with the last read, if all replicas were equal before it.
    pub fn difference(&self) -> Option<String> {
        let (sent_ns, body) = self.state().last_read.take()?;
        let answer = Ok(body);
        (0..self.clients.names.len()).for_each(|node| self.clients.enter_read(node, sent_ns, &answer));
        self.clients.difference()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Object for ObjectClients {
    fn key(&self) -> &[u8] {
        &self.key
    }

    fn value(&self, id: u64) -> [u8; 8] {
        let next = || {
            let (number, request) = self.clients.next_write(self.clients.now_ns());
            let field = if self.kind == ObjectKind::GrowSet { "element" } else { "delta" };
            Add { number, operand: request[field].as_u64().expect("the workload adds positive numbers") }
        };
        self.state().adds.entry(id).or_insert_with(next).operand.to_be_bytes()
    }

    fn written(&self, id: u64, sent_ns: u64, is_stored: bool) {
        let Some(Add { number, .. }) = self.state().adds.remove(&id) else { return };
        let answer = if is_stored { Ok(Value::Null) } else { Err(Failure::Refused(String::new())) };
        // These ledgers do not ask which node has taken a write.
        self.clients.enter_write(number, 0, sent_ns.saturating_sub(self.clients.start_ns), &answer);
    }

    fn read(&self, sent_ns: u64, answer: &[u8]) {
        let sent_ns = sent_ns.saturating_sub(self.clients.start_ns);
        let reading =
            Reading::decode(answer).filter(|it| usize::from(it.replica.0) < self.clients.names.len());
        let Some(Reading { replica, numbers }) = reading else {
            return self
                .clients
                .enter(0, sent_ns, |_, _| Err("or another one has sent a malformed answer".into()));
        };
        let value = if self.kind == ObjectKind::GrowSet { numbers.into() } else { json!(numbers.first()) };
        let answer = Ok(Value::from_iter([("value", value)]));
        self.clients.enter_read(replica.0.into(), sent_ns, &answer);
        self.state().last_read = answer.ok().map(|body| (sent_ns, body));
    }
}
