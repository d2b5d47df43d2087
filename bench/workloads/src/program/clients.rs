//! The clients of a program: they choose the node of each request, and enter requests and answers into the ledger.
//!
//! Nodes take turns, so that all are asked however few connections there are. Clients at a site ask the nearest node. A node that has long
//! been silent is passed over, except for a request now and then.

mod object;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use hdrhistogram::Histogram;
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::recorder::LATENCY_NS_MAX;
use qlab_loadgen::targets::typed::Connector;
use qlab_loadgen::window::Window;
use qlab_products::client::{Client, Failure, Lifetime, Pending, Read};
use qlab_products::contact::Contact;
use qlab_products::maelstrom::Asker;
use qlab_report::format::numbers::nanoseconds;
use serde_json::{Value, json};

pub use self::object::ObjectClients;
use super::{Call, Ledger, Program};

/// Time without an answer after which a node is passed over.
const PATIENCE_NS: u64 = 1_000_000_000;

/// All clients of a measurement.
pub struct Clients {
    names: Vec<String>,
    has_reads: bool,
    start_ns: u64,
    state: Mutex<State>,
}

struct State {
    ledger: Box<dyn Ledger>,
    nodes: Vec<Node>,
    /// The nodes whose turn it is for a write, and for a read.
    turns: [usize; 2],
    writes: usize,
    /// When the first read was sent.
    reading_since_ns: Option<u64>,
    acknowledged: u64,
    /// The first violation, and the number of all.
    violations: Option<(String, u64)>,
}

#[derive(Clone, Copy, Default)]
struct Node {
    /// When it got the first request since its last answer, and the latest one.
    asked_ns: Option<(u64, u64)>,
    /// The reads that it has answered.
    reads: u64,
}

impl Node {
    fn is_passed_over(self, now_ns: u64) -> bool {
        self.asked_ns.is_some_and(|(first_ns, last_ns)| {
            now_ns > first_ns + PATIENCE_NS && now_ns < last_ns + PATIENCE_NS
        })
    }
}

impl Clients {
    /// Clients with an empty ledger.
    pub fn new(program: &Program) -> Self {
        let (names, has_reads) = (program.nodes.clone(), program.requests.has_reads());
        let nodes = vec![Node::default(); names.len()];
        let state = State {
            ledger: (program.requests.kind.ledger)(program),
            nodes,
            turns: [0; 2],
            writes: 0,
            reading_since_ns: None,
            acknowledged: 0,
            violations: None,
        };
        Self { names, has_reads, start_ns: monotonic_ns(), state: Mutex::new(state) }
    }

    /// The request that each node gets after `init`.
    pub fn greeting(&self) -> Option<Value> {
        self.state().ledger.greeting()
    }

    /// Succeeds if a node serves: it takes a write, or else a read. A node may have nothing to read before its first write.
    pub async fn try_node(&self, asker: &Asker, node: usize) -> Result<(), Failure> {
        match self.write(asker, node).await {
            Err(_) if self.has_reads => self.read(asker, node).await,
            written => written,
        }
    }

    /// Sends the next write to a node.
    async fn write(&self, asker: &Asker, node: usize) -> Result<(), Failure> {
        let sent_ns = self.now_ns();
        let (number, request) = self.next_write(sent_ns);
        let answer = asker.ask(node, &request).await;
        self.enter_write(number, node, sent_ns, &answer);
        answer.map(drop)
    }

    fn next_write(&self, sent_ns: u64) -> (usize, Value) {
        let state = &mut *self.state();
        state.writes += 1;
        (state.writes - 1, state.ledger.write(state.writes - 1, sent_ns))
    }

    fn enter_write(&self, number: usize, node: usize, sent_ns: u64, answer: &Result<Value, Failure>) {
        self.enter(node, sent_ns, |state, call| match answer {
            Ok(body) => {
                state.acknowledged += 1;
                state.ledger.acknowledged(number, call, body)
            }
            Err(Failure::Busy(_) | Failure::Refused(_)) => state.ledger.refused(number),
            Err(Failure::Unknown(_)) => Ok(()),
        });
    }

    /// Reads a node.
    pub async fn read(&self, asker: &Asker, node: usize) -> Result<(), Failure> {
        let sent_ns = self.now_ns();
        let answer = asker.ask(node, &json!({ "type": "read" })).await;
        self.enter_read(node, sent_ns, &answer);
        answer.map(drop)
    }

    /// Enters the answer to a read into the ledger.
    pub fn enter_read(&self, node: usize, sent_ns: u64, answer: &Result<Value, Failure>) {
        self.enter(node, sent_ns, |state, call| {
            state.reading_since_ns.get_or_insert(sent_ns);
            state.nodes[node].reads += u64::from(answer.is_ok());
            answer.as_ref().map_or(Ok(()), |body| state.ledger.read(call, body))
        });
    }

    /// The first violation, as a sentence.
    pub fn violation(&self) -> Option<String> {
        let (first, count) = self.state().violations.clone()?;
        Some(if count > 1 { format!("{first}; {count} answers were wrong") } else { first })
    }

    /// What is still wrong with the last read of each node; `None` if they have converged.
    pub fn difference(&self) -> Option<String> {
        self.state().ledger.difference()
    }

    /// Number of the answers that were no errors.
    pub fn answers(&self) -> u64 {
        let state = self.state();
        state.acknowledged + state.nodes.iter().map(|node| node.reads).sum::<u64>()
    }

    /// The mean time between two reads of the node that was read least; `None` if one was never read.
    pub fn read_interval_ns(&self) -> Option<u64> {
        let state = self.state();
        (self.now_ns() - state.reading_since_ns?)
            .checked_div(state.nodes.iter().map(|node| node.reads).min()?)
    }

    /// For the writes of a window, the time until no read has missed them any more; `None` if none is known.
    pub fn visible_ns(&self, window: Window) -> Option<Histogram<u64>> {
        let mut times = Histogram::new_with_bounds(1, LATENCY_NS_MAX, 3).expect("constant bounds are valid");
        let spread_ns = self.state().ledger.spread_ns().into_iter();
        for (sent_ns, until_ns) in spread_ns.filter(|(sent_ns, _)| window.contains(self.start_ns + sent_ns)) {
            times.saturating_record(until_ns - sent_ns);
        }
        (!times.is_empty()).then_some(times)
    }

    fn enter(&self, node: usize, sent_ns: u64, judge: impl FnOnce(&mut State, Call) -> Result<(), String>) {
        let state = &mut *self.state();
        // The clock is read under the lock, so the ledger gets the answers in the order of their times.
        let call = Call { node, sent_ns, answered_ns: self.now_ns() };
        state.nodes[node].asked_ns = None;
        if let Err(how) = judge(state, call) {
            let first = || {
                format!(
                    "{} after the start, node {} {how}",
                    nanoseconds(call.answered_ns as f64),
                    self.names[node]
                )
            };
            state.violations.get_or_insert_with(|| (first(), 0)).1 += 1;
        }
    }

    fn choose(&self, nearest: Option<usize>, is_read: bool) -> usize {
        let State { nodes, turns, .. } = &mut *self.state();
        let (now_ns, turn, count) = (self.now_ns(), &mut turns[usize::from(is_read)], nodes.len());
        let first = nearest.unwrap_or(*turn);
        let mut in_turn = (first..first + count).map(|node| node % count);
        let node = in_turn.find(|node| !nodes[*node].is_passed_over(now_ns)).unwrap_or(first);
        nodes[node].asked_ns.get_or_insert((now_ns, now_ns)).1 = now_ns;
        *turn = (node + 1) % count;
        node
    }

    fn now_ns(&self) -> u64 {
        monotonic_ns() - self.start_ns
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Clients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Clients").field("names", &self.names).finish_non_exhaustive()
    }
}

impl Connector for Clients {
    fn connect(self: Arc<Self>, contact: Arc<Contact>) -> Pending<Arc<dyn Client>> {
        Box::pin(async move {
            let asker = Asker::open(&contact).await?;
            Ok(Arc::new(Connection { clients: self, asker, nearest: contact.nearest }) as _)
        })
    }
}

/// A connection of the load generator. Its keys and values are not used.
struct Connection {
    clients: Arc<Clients>,
    asker: Asker,
    nearest: Option<usize>,
}

impl Client for Connection {
    fn get(self: Arc<Self>, _: &[u8], _: Read) -> Pending<Option<Bytes>> {
        let node = self.clients.choose(self.nearest, true);
        Box::pin(async move { self.clients.read(&self.asker, node).await.map(|()| None) })
    }

    fn put(self: Arc<Self>, _: &[(&[u8], &[u8])]) -> Pending<()> {
        let node = self.clients.choose(self.nearest, false);
        Box::pin(async move { self.clients.write(&self.asker, node).await })
    }

    fn cas(self: Arc<Self>, _: &[u8], _: Option<&[u8]>, _: &[u8]) -> Pending<bool> {
        Box::pin(async { Err(Failure::Refused("the workload has no compare-and-set".into())) })
    }

    fn lifetime(&self) -> &Lifetime {
        self.asker.lifetime()
    }
}
