//! Exhaustive search of the states of one instance with three acceptors, two of which propose different values.
//!
//! The search runs the real replicas and visits each state once. The network is a set of messages that only grows, and each of
//! them may arrive at any time and any number of times. The search therefore covers every loss, delay, repetition and order. Disks
//! sync at once, except for one slow disk, which syncs at any time that the search selects.
//!
//! The search checks every state:
//!
//! - P1: at most one value is chosen.
//! - P2: the chosen value was proposed.
//! - P6: replicas report only the chosen value as decided.

use std::collections::hash_map::DefaultHasher;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use qlab_driver::Driver;
use qlab_kernel::{
    Batch, Command, Input, Lsn, NodeId, NodeSet, Outgoing, Reply, ReplyBody, Request, Seat, Sequence,
    SessionId, Ticket, Time, WallTime, Wire, command,
};
use qlab_paxos::single::{Change, Config, FirstBallot, Message, Record, Step, Value};
use qlab_paxos::{Ballot, Paxos};

const REPLICAS: usize = 3;
const KEY: &[u8] = b"key";
const NOW: Time = Time(1 << 40);
/// Maximum number of states of a search. A larger search takes too long.
const STATES_MAX: usize = 1_000_000;

/// The clients and faults of a search.
#[derive(Clone, Copy, Debug)]
struct Bounds {
    first_ballot: FirstBallot,
    /// Replicas with a client. The clients of replicas 0 and 1 put a value, the client of replica 2 reads.
    clients: &'static [usize],
    /// Maximum number of retries after a rejection, over all replicas.
    retries: u32,
    /// The replica with a slow disk.
    slow_disk: Option<usize>,
    /// The replica that may crash once. It loses all records that are not durable.
    may_crash: Option<usize>,
}

/// A replica and its journal.
#[derive(Clone)]
struct Replica {
    driver: Driver<Paxos>,
    journal: Vec<(Lsn, Record)>,
    durable: Lsn,
    /// Hash of the replica's state.
    hash: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
struct Envelope {
    to: u16,
    from: u16,
    bytes: Vec<u8>,
}

#[derive(Clone)]
struct State {
    nodes: [Arc<Replica>; REPLICAS],
    /// All messages sent so far, as ascending indices into `Search::envelopes`.
    sent: Vec<u32>,
    retries: u32,
    has_crashed: bool,
    /// Session and status of each reply, in ascending order.
    replies: Vec<(u64, u8)>,
}

/// The progress of a search.
struct Search {
    bounds: Bounds,
    envelopes: Vec<(Envelope, Message)>,
    numbers: BTreeMap<Envelope, u32>,
    seen: HashSet<u64>,
    /// By the hash of a replica and a message: the state after its delivery, with only the messages and replies that it caused.
    effects: HashMap<(u64, u32), State>,
    /// States whose successors are not visited yet. The newest is visited first, which keeps the list short.
    frontier: Vec<State>,
    decisions: HashSet<u64>,
}

impl Search {
    fn new(bounds: Bounds) -> Self {
        Self {
            bounds,
            envelopes: Vec::new(),
            numbers: BTreeMap::new(),
            seen: HashSet::new(),
            effects: HashMap::new(),
            frontier: Vec::new(),
            decisions: HashSet::new(),
        }
    }

    /// Visits every state. Returns the number of states.
    fn run(&mut self) -> usize {
        let start = self.start();
        self.add(start);
        while let Some(state) = self.frontier.pop() {
            self.expand(&state);
        }
        self.seen.len()
    }

    fn start(&mut self) -> State {
        let nodes = std::array::from_fn(|node| Arc::new(Replica::start(node, &self.config(), Vec::new())));
        let mut state =
            State { nodes, sent: Vec::new(), retries: 0, has_crashed: false, replies: Vec::new() };
        for &node in self.bounds.clients {
            let command = match node {
                0 => Command::Put { key: KEY, value: b"zero" },
                1 => Command::Put { key: KEY, value: b"one" },
                _ => Command::Get { key: KEY },
            };
            self.give(&mut state, node, request(node as u64, command));
        }
        state
    }

    fn config(&self) -> Config {
        Config {
            first_ballot: self.bounds.first_ballot,
            // Time hardly advances in a search, so replicas never announce decisions on their own.
            decision_interval: Duration::from_secs(60),
            ..Config::default()
        }
    }

    fn expand(&mut self, state: &State) {
        for &number in &state.sent {
            if self.has_effect(state, number) {
                let next = self.deliver(state.clone(), number);
                self.add(next);
            }
        }
        for node in 0..REPLICAS {
            if state.retries < self.bounds.retries && state.nodes[node].driver.core().is_backing_off() {
                let mut next = State { retries: state.retries + 1, ..state.clone() };
                self.give_at(&mut next, node, NOW + Duration::from_secs(1), Input::Timeout);
                self.add(next);
            }
            if self.bounds.slow_disk == Some(node) && state.nodes[node].last() > state.nodes[node].durable {
                let mut next = state.clone();
                self.sync(&mut next, node);
                self.add(next);
            }
            if self.bounds.may_crash == Some(node) && !state.has_crashed {
                let mut next = State { has_crashed: true, ..state.clone() };
                next.nodes[node] = Arc::new(state.nodes[node].crash(node, &self.config()));
                self.add(next);
            }
        }
    }

    /// Whether the delivery of a message leads to another state. Most are repetitions, and do not.
    fn has_effect(&mut self, state: &State, number: u32) -> bool {
        let to = usize::from(self.envelopes[number as usize].0.to);
        let key = (state.nodes[to].hash, number);
        if !self.effects.contains_key(&key) {
            let effect =
                self.deliver(State { sent: Vec::new(), replies: Vec::new(), ..state.clone() }, number);
            self.effects.insert(key, effect);
        }
        let effect = &self.effects[&key];
        effect.nodes[to].hash != state.nodes[to].hash
            || effect.sent.iter().any(|sent| !state.sent.contains(sent))
            || effect.replies.iter().any(|reply| !state.replies.contains(reply))
    }

    fn deliver(&mut self, mut state: State, number: u32) -> State {
        let (envelope, message) = self.envelopes[number as usize].clone();
        let input = Input::Message { from: NodeId(envelope.from), message };
        self.give(&mut state, usize::from(envelope.to), input);
        state
    }

    /// Checks the state and queues it for a visit, unless it is known.
    fn add(&mut self, state: State) {
        let mut hasher = DefaultHasher::new();
        state.hash(&mut hasher);
        if self.seen.insert(hasher.finish()) {
            assert!(self.seen.len() < STATES_MAX, "the search {:?} has too many states", self.bounds);
            self.check(&state);
            self.frontier.push(state);
        }
    }

    fn give(&mut self, state: &mut State, node: usize, input: Input<Message>) {
        self.give_at(state, node, NOW, input);
    }

    fn give_at(&mut self, state: &mut State, node: usize, now: Time, input: Input<Message>) {
        self.burst(state, node, now, Some(input));
        if self.bounds.slow_disk != Some(node) {
            while state.nodes[node].last() > state.nodes[node].durable {
                self.sync(state, node);
            }
        }
    }

    /// Makes all records of a replica durable.
    fn sync(&mut self, state: &mut State, node: usize) {
        let replica = Arc::make_mut(&mut state.nodes[node]);
        replica.durable = replica.last();
        self.burst(state, node, NOW, None);
    }

    fn burst(&mut self, state: &mut State, node: usize, now: Time, input: Option<Input<Message>>) {
        let replica = Arc::make_mut(&mut state.nodes[node]);
        let driver = &mut replica.driver;
        driver.begin(now, WallTime(now.0), replica.durable);
        input.into_iter().for_each(|input| driver.step(now, input));
        driver.end(now, |_| {});
        replica.journal.extend(driver.records().map(|(lsn, record)| (lsn, record.clone())));
        let sends: Vec<_> = driver.take_sends().collect();
        let replies: Vec<Reply> = driver.take_replies().collect();
        replica.hash = replica.state_hash();
        for outgoing in sends {
            state.send(self.number(outgoing.to, NodeId(node as u16), outgoing.message));
        }
        replies.iter().for_each(|reply| state.add_reply(reply));
    }

    /// Index of a message in `envelopes`. Equal messages have the same index.
    fn number(&mut self, to: NodeId, from: NodeId, message: Message) -> u32 {
        let envelope = Envelope { to: to.0, from: from.0, bytes: message.to_bytes() };
        let next = self.envelopes.len() as u32;
        let number = *self.numbers.entry(envelope.clone()).or_insert(next);
        if number == next {
            self.envelopes.push((envelope, message));
        }
        number
    }

    fn check(&mut self, state: &State) {
        let chosen = state.chosen();
        assert!(chosen.len() <= 1, "P1: two values are chosen: {chosen:?}");
        for value in &chosen {
            let proposed = [(0, &b"zero"[..]), (1, &b"one"[..])];
            assert!(
                proposed.contains(&(value.session.0, &value.bytes)),
                "P2: the chosen value {value:?} was not proposed"
            );
        }
        for node in &state.nodes {
            for (_, decided) in node.driver.core().decided() {
                assert!(
                    chosen.contains(decided),
                    "P6: a replica decided {decided:?}, but the chosen values are {chosen:?}"
                );
                self.decisions.insert(decided.session.0);
            }
        }
        let stored = state.replies.iter().filter(|(_, status)| *status == command::STORED);
        let winners: HashSet<u64> = stored.map(|(session, _)| *session).collect();
        assert!(winners.len() <= 1, "two puts with different values have the reply `STORED`");
    }
}

impl State {
    /// Hashes everything on which the following states depend.
    fn hash(&self, hasher: &mut impl Hasher) {
        self.nodes.iter().for_each(|node| node.hash.hash(hasher));
        (&self.sent, self.retries, self.has_crashed, &self.replies).hash(hasher);
    }

    fn send(&mut self, number: u32) {
        if let Err(place) = self.sent.binary_search(&number) {
            self.sent.insert(place, number);
        }
    }

    fn add_reply(&mut self, reply: &Reply) {
        let status = match &reply.body {
            ReplyBody::Written(outcome) => outcome.status,
            ReplyBody::Found { status, .. } => *status,
        };
        let entry = (reply.session.0, status);
        if let Err(place) = self.replies.binary_search(&entry) {
            self.replies.insert(place, entry);
        }
    }

    /// The chosen values: those that a quorum has durably accepted in one ballot.
    fn chosen(&self) -> HashSet<Value> {
        let mut accepted: BTreeMap<Ballot, (NodeSet, HashSet<Value>)> = BTreeMap::new();
        for (number, node) in (0..).zip(&self.nodes) {
            for (_, record) in node.journal.iter().filter(|(lsn, _)| *lsn <= node.durable) {
                let Record::Changes { changes } = record else { continue };
                for (_, change) in changes {
                    if let Change::Accept { ballot, value } = change {
                        let (nodes, values) = accepted.entry(*ballot).or_default();
                        nodes.insert(NodeId(number));
                        values.insert(value.clone());
                    }
                }
            }
        }
        assert!(accepted.values().all(|(_, values)| values.len() == 1), "P4: two values in one ballot");
        let quorums = accepted.into_values().filter(|(nodes, _)| nodes.len() > REPLICAS / 2);
        quorums.flat_map(|(_, values)| values).collect()
    }
}

impl Replica {
    fn start(node: usize, config: &Config, journal: Vec<(Lsn, Record)>) -> Self {
        let durable = journal.last().map_or(Lsn::ZERO, |(lsn, _)| *lsn);
        let seat = Seat { me: NodeId(node as u16), members: NodeSet::first(REPLICAS), seed: 7 };
        let driver = Driver::recover(seat, config, NOW, journal.clone().into_iter(), durable);
        let mut node = Self { driver, journal, durable, hash: 0 };
        node.hash = node.state_hash();
        node
    }

    fn last(&self) -> Lsn {
        self.journal.last().map_or(Lsn::ZERO, |(lsn, _)| *lsn)
    }

    fn state_hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        self.driver.core().hash_state(&mut hasher);
        // Duplicates make no difference: every sent message may arrive any number of times.
        let mut waiting = HashSet::new();
        for Outgoing { to, after, message } in self.driver.waiting() {
            let message = (to, message.to_bytes());
            if waiting.insert(message.clone()) {
                (after.0 - self.durable.0, message).hash(&mut hasher);
            }
        }
        // The state after a crash, and the records that are not yet durable. The number of durable records makes no difference.
        let durable = self.journal.iter().take_while(|(lsn, _)| *lsn <= self.durable);
        let mut durable_state = BTreeMap::new();
        durable.for_each(|(_, record)| update_durable(record, &mut durable_state));
        durable_state.hash(&mut hasher);
        let pending = self.journal.iter().skip_while(|(lsn, _)| *lsn <= self.durable);
        pending.for_each(|(_, record)| record.to_bytes().hash(&mut hasher));
        hasher.finish()
    }

    /// The replica after a crash and a restart.
    fn crash(&self, node: usize, config: &Config) -> Self {
        let durable = self.journal.iter().filter(|(lsn, _)| *lsn <= self.durable).cloned();
        Self::start(node, config, durable.collect())
    }
}

/// Updates the durable state by a record: the incarnation, the promise and the accepted value.
fn update_durable(record: &Record, durable: &mut BTreeMap<&'static str, Vec<u8>>) {
    match record {
        Record::Life { .. } => _ = durable.insert("life", record.to_bytes()),
        Record::Changes { changes } => {
            for (_, change) in changes {
                let (kind, ballot) = match change {
                    Change::Promise { ballot } => ("promise", ballot),
                    Change::Accept { ballot, .. } => {
                        durable.insert("accept", change.to_bytes());
                        ("promise", ballot)
                    }
                };
                durable.insert(kind, ballot.to_bytes());
            }
        }
        Record::Images { .. } => panic!("the log is too short to be rewritten"),
    }
}

fn request(session: u64, command: Command<'_>) -> Input<Message> {
    let batch = Batch::of(SessionId(session), Sequence(1), &[&command.to_bytes()]);
    let request = match command {
        Command::Get { .. } => Request::Read(batch),
        _ => Request::Write(batch),
    };
    Input::Request { ticket: Ticket(session), request, proof: Bytes::new() }
}

/// A search that skips states would pass all checks, so their number is checked too. A change of the protocol can change it.
fn explore(states: usize, bounds: Bounds) -> Search {
    let mut search = Search::new(bounds);
    assert_eq!(search.run(), states, "the number of states of {bounds:?}");
    for proposer in bounds.clients.iter().filter(|node| **node < 2) {
        assert!(
            search.decisions.contains(&(*proposer as u64)),
            "no state has the value of proposer {proposer} as decided"
        );
    }
    search
}

const PLAIN: Bounds = Bounds {
    first_ballot: FirstBallot::Prepare,
    clients: &[0, 1],
    retries: 0,
    slow_disk: None,
    may_crash: None,
};

#[test]
fn two_proposers_and_three_acceptors_agree_in_every_order_of_messages() {
    let search = explore(9_242, PLAIN);
    let steps = search.envelopes.iter().flat_map(|(_, message)| &message.steps);
    assert!(steps.clone().any(|it| matches!(it.step, Step::Rejected { .. })), "no ballot was rejected");
    assert!(steps.clone().any(|it| matches!(it.step, Step::Decided { .. })), "no replica sent a decision");
}

#[test]
fn two_proposers_agree_when_one_of_them_skips_phase_1() {
    explore(2_795, Bounds { first_ballot: FirstBallot::Promised, ..PLAIN });
}

#[test]
fn a_reader_and_a_proposer_agree() {
    explore(3_694, Bounds { clients: &[0, 2], ..PLAIN });
}

#[test]
fn two_proposers_agree_when_an_acceptor_crashes() {
    explore(18_484, Bounds { may_crash: Some(2), ..PLAIN });
}

#[test]
fn two_proposers_agree_when_an_acceptor_has_a_slow_disk() {
    explore(25_832, Bounds { slow_disk: Some(2), ..PLAIN });
}

#[test]
fn a_reader_and_a_proposer_agree_when_the_proposer_crashes_with_a_slow_disk() {
    explore(30_230, Bounds { clients: &[0, 2], slow_disk: Some(0), may_crash: Some(0), ..PLAIN });
}
