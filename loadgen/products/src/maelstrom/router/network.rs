//! The network of the nodes: one thread that passes each line to its receiver, unchanged, unless the links lose or delay it.
//!
//! Messages to a node wait until it has answered `init`, because it may not know its name before. Answers of services do not
//! wait, because a node may need them for `init`.
//!
//! As in Maelstrom, messages to and from a service are delayed and lost like those between nodes, but no partition cuts them off.

use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read};
use std::net::TcpListener;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg64Mcg;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::{Value, json};

use super::{Job, Links, NodeState, Streams};
use crate::maelstrom::envelope::{Envelope, shown};
use crate::maelstrom::names::Names;
use crate::maelstrom::now;
use crate::maelstrom::port::{Input, Log, Output};
use crate::maelstrom::services::{Service, Services};

/// The client that sends `init`.
pub(super) const INITIALISER: &str = "c0";
/// The longest message.
const LINE_BYTES_MAX: usize = 32 << 20;
/// Bytes of all messages that are being delayed. Further ones are lost.
const DELAYED_BYTES_MAX: usize = 256 << 20;
/// Messages to clients that may exceed one from each node for each request.
const UNASKED_MAX: u64 = 100_000;
/// The period in which the messages of nodes are counted to find the busiest.
const ACTIVITY_PERIOD: Duration = Duration::from_millis(250);

pub(super) struct Network {
    pub(super) nodes: Vec<Node>,
    names: Names,
    connections: Vec<(Input, Output)>,
    /// The connection of each client.
    clients: HashMap<u64, usize>,
    pub(super) links: Links,
    chance: Pcg64Mcg,
    services: Services,
    /// By the time of their arrival, then in the order in which they were sent.
    delayed: BTreeMap<(Instant, u64), (Target, Vec<u8>)>,
    delayed_bytes: usize,
    routed: u64,
    /// See [`super::Router::messages_between_nodes`].
    pub(super) between_nodes: u64,
    /// Messages that nodes may still send to clients.
    answers_left: u64,
    start: Instant,
    now: Instant,
    period_start: Instant,
}

#[derive(Default)]
pub(super) struct Node {
    input: Input,
    output: Output,
    pub(super) log: Log,
    /// The bodies of the requests that it gets before all others, and has not answered; the next one is last.
    greetings: Vec<Value>,
    pub(super) state: NodeState,
}

/// A node, or a connection of clients.
#[derive(Clone, Copy)]
enum Party {
    Node(usize),
    Connection(usize),
}

/// Where a message arrives.
#[derive(Clone, Copy)]
enum Target {
    Party(Party),
    /// A service, with the node that has written the request and the party that its `src` names.
    Service(Service, usize, Option<Party>),
    /// The party that has asked a service.
    Asker(Party),
}

/// What the router waits for.
#[derive(Clone, Copy)]
enum Source {
    Bell,
    Listener,
    Messages(Party),
    Log(usize),
    /// An output has room again.
    Room,
}

impl Network {
    pub(super) fn new(nodes: usize, names: Names, links: Links, seed: u64) -> Self {
        Self {
            nodes: (0..nodes).map(|_| Node::default()).collect(),
            names,
            connections: Vec::new(),
            clients: HashMap::new(),
            links,
            chance: Pcg64Mcg::seed_from_u64(seed),
            services: Services::new(!seed),
            delayed: BTreeMap::new(),
            delayed_bytes: 0,
            routed: 0,
            between_nodes: 0,
            answers_left: UNASKED_MAX,
            start: now(),
            now: now(),
            period_start: now(),
        }
    }

    pub(super) fn attach(
        &mut self,
        node: usize,
        streams: Streams,
        greeting: Option<Value>,
    ) -> io::Result<()> {
        let names: Vec<String> = (0..self.nodes.len()).map(|node| self.names.of(node)).collect();
        let init = json!({ "type": "init", "node_id": names[node], "node_ids": names });
        let mut output = Output::new(streams.input)?;
        output.hold();
        let greetings = greeting.into_iter().chain([init]).collect();
        let (input, log) = (Input::new(streams.output)?, Log::new(streams.errors, streams.log)?);
        self.nodes[node] = Node { input, output, log, greetings, state: NodeState::default() };
        self.greet(node);
        Ok(())
    }

    pub(super) fn run(mut self, listener: &TcpListener, mut bell: &UnixStream, jobs: &Receiver<Job>) {
        while let Ok(ready) = self.wait(listener.as_fd(), bell.as_fd()) {
            self.advance(now());
            for source in ready {
                match source {
                    Source::Bell if bell.read(&mut [0]).is_ok_and(|count| count == 0) => return,
                    Source::Listener => _ = self.accept(listener),
                    Source::Messages(party) => self.read(party),
                    Source::Log(node) => self.nodes[node].log.copy(),
                    Source::Bell | Source::Room => {}
                }
            }
            match jobs.try_recv() {
                Ok(job) => job(&mut self),
                Err(TryRecvError::Empty) => {}
                Err(TryRecvError::Disconnected) => return,
            }
            self.nodes.iter_mut().for_each(|node| node.output.flush());
            self.connections.iter_mut().for_each(|(_, output)| output.flush());
        }
    }

    /// Waits until a source is ready, or a delayed message arrives.
    fn wait(&self, listener: BorrowedFd<'_>, bell: BorrowedFd<'_>) -> io::Result<Vec<Source>> {
        let nodes = (0..).zip(&self.nodes).map(|(at, node)| (Party::Node(at), &node.input, &node.output));
        let others =
            (0..).zip(&self.connections).map(|(at, (input, output))| (Party::Connection(at), input, output));
        let mut sources = vec![(Source::Bell, bell), (Source::Listener, listener)];
        for (party, input, output) in nodes.chain(others) {
            sources.extend(input.file.iter().map(|file| (Source::Messages(party), file.as_fd())));
            let waiting = output.file.iter().filter(|_| !output.unsent.is_empty());
            sources.extend(waiting.map(|file| (Source::Room, file.as_fd())));
        }
        for (at, node) in self.nodes.iter().enumerate() {
            sources.extend(node.log.input.file.iter().map(|file| (Source::Log(at), file.as_fd())));
        }
        let wanted = |source: &Source| if let Source::Room = source { PollFlags::OUT } else { PollFlags::IN };
        let mut polled: Vec<_> = sources.iter().map(|(source, fd)| PollFd::new(fd, wanted(source))).collect();
        let time_left = self.delayed.keys().next().map(|(at, _)| at.saturating_duration_since(now()));
        let timeout = time_left.and_then(|time| Timespec::try_from(time).ok());
        rustix::io::retry_on_intr(|| poll(&mut polled, timeout.as_ref()))?;
        let ready = sources.iter().zip(&polled).filter(|(_, fd)| !fd.revents().is_empty());
        Ok(ready.map(|((source, _), _)| *source).collect())
    }

    /// Delivers the messages that have arrived by now.
    fn advance(&mut self, now: Instant) {
        self.now = now;
        while let Some(first) = self.delayed.first_entry().filter(|first| first.key().0 <= now) {
            let (to, line) = first.remove();
            self.delayed_bytes -= line.len();
            self.arrive(to, &line);
        }
        if now >= self.period_start + ACTIVITY_PERIOD {
            self.period_start = now;
            self.nodes.iter_mut().for_each(|node| node.state.activity = [0, node.state.activity[0]]);
        }
    }

    fn accept(&mut self, listener: &TcpListener) -> io::Result<()> {
        let (socket, _) = listener.accept()?;
        socket.set_nodelay(true)?;
        self.connections.push((Input::new(socket.try_clone()?.into())?, Output::new(socket.into())?));
        Ok(())
    }

    fn input(&mut self, party: Party) -> &mut Input {
        match party {
            Party::Node(node) => &mut self.nodes[node].input,
            Party::Connection(connection) => &mut self.connections[connection].0,
        }
    }

    fn output(&mut self, party: Party) -> &mut Output {
        match party {
            Party::Node(node) => &mut self.nodes[node].output,
            Party::Connection(connection) => &mut self.connections[connection].1,
        }
    }

    fn read(&mut self, from: Party) {
        let lines = self.input(from).lines();
        let mut messages =
            lines.split_inclusive(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
        let mut routed = messages.try_for_each(|line| self.route(from, line));
        if self.input(from).unread.len() > LINE_BYTES_MAX {
            routed = Err(format!("prints without end: a line has more than {} MiB", LINE_BYTES_MAX >> 20));
        }
        match from {
            Party::Node(node) => {
                if let Err(offence) = routed {
                    let node = &mut self.nodes[node];
                    (node.input, node.state.offence) = (Input::default(), Some(offence));
                }
            }
            Party::Connection(connection)
                if routed.is_err() || self.connections[connection].0.file.is_none() =>
            {
                self.connections[connection] = Default::default();
            }
            Party::Connection(_) => {}
        }
    }

    /// A node may pass on the message of a client as it is. So links depend on who has written a line, not on its `src`.
    fn route(&mut self, from: Party, line: &[u8]) -> Result<(), String> {
        let Envelope { src, dest, has_type } = Envelope::read(line)?;
        let number = |name: &str, letter| name.strip_prefix(letter)?.parse::<u64>().ok();
        let node = self.node(&dest);
        match (from, node, number(&dest, 'c')) {
            (Party::Node(from), Some(to), _) => {
                self.between_nodes += u64::from(!src.starts_with('c'));
                self.between_nodes(from, to, line);
            }
            (Party::Node(from), _, Some(_)) if dest == INITIALISER => return self.initialised(from, line),
            (Party::Node(_), _, Some(_)) if !has_type => {
                return Err(format!("sent {:?} to a client, which needs a body with a type", shown(line)));
            }
            (Party::Node(from), _, Some(client)) => return self.answer(from, client, line),
            (Party::Connection(connection), Some(to), _) => {
                self.clients.extend(number(&src, 'c').map(|client| (client, connection)));
                self.answers_left += self.nodes.len() as u64;
                self.count(to, line);
                let time = self.links.to_clients.get(to).copied().unwrap_or_default();
                self.deliver(Target::Party(Party::Node(to)), line, time);
            }
            (Party::Node(from), ..) => {
                let service =
                    Service::named(&dest).ok_or_else(|| self.names.unknown(&dest, self.nodes.len()))?;
                let client = number(&src, 'c').map(|client| self.clients.get(&client).copied());
                let sender = match (self.node(&src), client) {
                    (Some(node), _) => Some(Party::Node(node)),
                    (_, Some(connection)) => connection.map(Party::Connection),
                    _ => {
                        return Err(format!(
                            "sent {:?} to a service, which needs a src to answer",
                            shown(line)
                        ));
                    }
                };
                self.between_nodes += u64::from(client.is_none());
                self.count(from, line);
                self.transmit(Target::Service(service, from, sender), line, Duration::ZERO);
            }
            _ => return Err(self.names.unknown(&dest, self.nodes.len())),
        }
        Ok(())
    }

    fn node(&self, name: &str) -> Option<usize> {
        self.names.node(name).filter(|node| *node < self.nodes.len())
    }

    fn between_nodes(&mut self, from: usize, to: usize, line: &[u8]) {
        self.count(from, line);
        if from == to {
            return self.deliver(Target::Party(Party::Node(to)), line, Duration::ZERO);
        }
        self.nodes[from].state.activity[0] += 1;
        if !self.links.cut.contains(&(from, to)) {
            let distance = self.links.between.get(from).map_or(Duration::ZERO, |row| row[to]);
            self.transmit(Target::Party(Party::Node(to)), line, distance);
        }
    }

    /// Sends a message over a link that loses and delays.
    fn transmit(&mut self, to: Target, line: &[u8], distance: Duration) {
        if !self.chance.random_bool(self.links.loss) {
            self.deliver(to, line, self.links.delay + distance);
        }
    }

    fn answer(&mut self, from: usize, client: u64, line: &[u8]) -> Result<(), String> {
        let left = self.answers_left.checked_sub(1);
        self.answers_left =
            left.ok_or("prints without end: it sends answers that no client has asked for")?;
        self.count(from, line);
        if let Some(connection) = self.clients.get(&client).copied() {
            let time = self.links.to_clients.get(from).copied().unwrap_or_default();
            self.deliver(Target::Party(Party::Connection(connection)), line, time);
        }
        Ok(())
    }

    /// Sends a node its next greeting, before all that waits.
    fn greet(&mut self, node: usize) {
        let (name, Node { greetings, output, state, .. }) = (self.names.of(node), &mut self.nodes[node]);
        let Some(body) = greetings.last_mut() else {
            state.is_initialised = true;
            return;
        };
        body["msg_id"] = if body["type"] == "init" { 1 } else { 2 }.into();
        output.push_at_once(
            format!("{}\n", json!({ "src": INITIALISER, "dest": name, "body": body })).as_bytes(),
        );
    }

    fn initialised(&mut self, node: usize, line: &[u8]) -> Result<(), String> {
        let message: Value = serde_json::from_slice(line).map_err(|error| error.to_string())?;
        let (body, Node { greetings, state, .. }) = (&message["body"], &mut self.nodes[node]);
        let answers = |kind: &str| body["type"].as_str().and_then(|it| it.strip_suffix("_ok")) == Some(kind);
        match greetings.last().and_then(|greeting| greeting["type"].as_str()) {
            Some(kind) if answers(kind) => {
                state.is_durable |= body["durable"] == true;
                greetings.pop();
                self.greet(node);
                // It may need its peers for the second answer.
                self.nodes[node].output.release();
            }
            Some(kind) if !answers("init") => {
                return Err(format!("answered {kind} with {body} instead of {kind}_ok"));
            }
            // A node may repeat an answer.
            _ => {}
        }
        // The router is the client.
        self.answer(node, 0, line)
    }

    fn count(&mut self, node: usize, line: &[u8]) {
        let state = &mut self.nodes[node].state;
        (state.messages, state.bytes) = (state.messages + 1, state.bytes + line.len() as u64);
    }

    fn deliver(&mut self, to: Target, line: &[u8], time: Duration) {
        self.routed += 1;
        if time.is_zero() {
            self.arrive(to, line);
        } else if self.delayed_bytes < DELAYED_BYTES_MAX {
            self.delayed_bytes += line.len();
            self.delayed.insert((self.now + time, self.routed), (to, line.to_vec()));
        }
    }

    fn arrive(&mut self, at: Target, line: &[u8]) {
        match at {
            Target::Party(party) => self.output(party).push(line),
            Target::Asker(party) => self.output(party).push_at_once(line),
            Target::Service(service, node, sender) => {
                let answer = self.services.serve(service, node, line, self.now - self.start);
                if let (Some(answer), Some(sender)) = (answer, sender) {
                    self.between_nodes += u64::from(matches!(sender, Party::Node(_)));
                    self.transmit(Target::Asker(sender), answer.as_bytes(), Duration::ZERO);
                }
            }
        }
    }
}
