//! A simulated cluster of any size, without sockets. Messages are delayed, lost and duplicated; nodes stop and restart. The seed
//! determines everything that happens.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use qlab_gossip::delta::encoded_bytes;
use qlab_gossip::node::Outbox;
use qlab_gossip::{Config, Life, Message, Node, Roster};
use qlab_kernel::{NodeId, Time};
use qlab_parts::Configuration;
use rand::RngExt;
use rand_pcg::Pcg32;

/// Faults and delays of the network.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    /// Percentage of messages that are lost.
    pub loss_percent: u32,
    /// Percentage of messages that are duplicated.
    pub duplicate_percent: u32,
    /// Shortest and longest delay of a message.
    pub latency: (Duration, Duration),
}

impl Network {
    /// No message is lost, and every message takes a millisecond.
    pub const RELIABLE: Self = Self {
        loss_percent: 0,
        duplicate_percent: 0,
        latency: (Duration::from_millis(1), Duration::from_millis(1)),
    };

    /// Many messages are lost, duplicated and reordered.
    pub const UNRELIABLE: Self = Self {
        loss_percent: 25,
        duplicate_percent: 25,
        latency: (Duration::from_millis(1), Duration::from_millis(300)),
    };
}

/// Nodes, the network between them, and virtual time.
#[derive(Debug)]
pub struct World {
    config: Config,
    /// Applies to messages that are sent from now on.
    pub network: Network,
    /// After each step, check the invariants of the node that acted, and that no node knows a higher incarnation than its owner
    /// (S1).
    pub checks_invariants: bool,
    now: Time,
    /// `None` for a stopped node.
    nodes: Vec<Option<Node>>,
    bytes: u64,
    messages: u64,
    lives: Vec<Life>,
    /// Nodes that are partitioned from all others.
    partitioned: HashSet<usize>,
    /// By time, and then in the order in which they were added.
    queue: BTreeMap<(Time, u64), Event>,
    wake_times: Vec<Time>,
    sequence: u64,
    roster: Roster,
    chance: Pcg32,
    outbox: Outbox,
}

#[derive(Debug)]
enum Event {
    Wake(usize),
    Arrive { from: usize, to: usize, message: Message },
}

const NEVER: Time = Time(u64::MAX);

impl World {
    /// Starts all nodes. With `in_step` they begin their rounds at the same time, as analyses of gossip assume; otherwise each
    /// begins at a random time. Panics if the configuration is not [valid](Config::validate) or there are more than 65,536 nodes.
    #[must_use]
    pub fn new(nodes: usize, config: Config, network: Network, seed: u64, in_step: bool) -> Self {
        if let Err(error) = config.validate(nodes) {
            panic!("{error}");
        }
        let count =
            u32::try_from(nodes).ok().filter(|nodes| *nodes <= 1 << 16).expect("node numbers have 16 bits");
        let mut world = Self {
            config,
            network,
            now: Time(0),
            nodes: (0..nodes).map(|_| None).collect(),
            checks_invariants: false,
            bytes: 0,
            messages: 0,
            lives: vec![Life(0); nodes],
            partitioned: HashSet::new(),
            queue: BTreeMap::new(),
            wake_times: vec![NEVER; nodes],
            sequence: 0,
            roster: Roster::new((0..count).map(|node| NodeId(node as u16))),
            chance: Pcg32::new(seed, 7),
            outbox: Vec::new(),
        };
        for node in 0..nodes {
            world.start(node, in_step);
        }
        world
    }

    /// Starts the next life of a node, with an empty state.
    pub fn start(&mut self, node: usize, in_step: bool) {
        self.lives[node] = self.lives[node].next();
        let interval_ns = self.config.round_interval.as_nanos() as u64;
        let wait = if in_step {
            self.config.round_interval
        } else {
            Duration::from_nanos(self.chance.random_range(0..interval_ns))
        };
        let seed = self.chance.random();
        let me = NodeId(node as u16);
        let started =
            Node::new(me, self.lives[node], self.roster.clone(), &self.config, seed, self.now + wait);
        self.nodes[node] = Some(started);
        self.schedule(node);
    }

    /// Stops a node. Its state is lost.
    pub fn stop(&mut self, node: usize) {
        self.nodes[node] = None;
        self.wake_times[node] = NEVER;
    }

    /// Resets the life of a stopped node, as if its disk were lost.
    pub fn lose_disk(&mut self, node: usize) {
        self.lives[node] = Life(0);
    }

    /// Partitions these nodes from all others. An empty set heals the network.
    pub fn cut_off(&mut self, partitioned: impl IntoIterator<Item = usize>) {
        self.partitioned = partitioned.into_iter().collect();
    }

    /// The virtual time.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.now
    }

    /// Number of messages sent, and their bytes.
    #[must_use]
    pub const fn sent(&self) -> (u64, u64) {
        (self.messages, self.bytes)
    }

    /// Whether a node runs.
    #[must_use]
    pub fn runs(&self, node: usize) -> bool {
        self.nodes[node].is_some()
    }

    /// A node. Panics if it does not run.
    pub fn node(&mut self, node: usize) -> &mut Node {
        self.nodes[node].as_mut().expect("the node runs")
    }

    /// The running nodes.
    pub fn running(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().flatten()
    }

    /// Runs the simulation for `time`.
    pub fn run(&mut self, time: Duration) {
        let until = self.now + time;
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= until) {
            self.now = next.key().0;
            let event = next.remove();
            self.handle(event);
        }
        self.now = until;
    }

    fn handle(&mut self, event: Event) {
        let now = self.now;
        let mut outbox = std::mem::take(&mut self.outbox);
        let at = match event {
            Event::Wake(node) => {
                if self.wake_times[node] != now {
                    return self.outbox = outbox;
                }
                self.wake_times[node] = NEVER;
                let running = self.nodes[node].as_mut().expect("only running nodes have a wake time");
                if running.deadline() <= now {
                    running.tick(now, &mut outbox);
                }
                node
            }
            Event::Arrive { from, to, message } => {
                if let Some(running) = self.nodes[to].as_mut() {
                    assert!(
                        running.receive(now, NodeId(from as u16), message, &mut outbox),
                        "node {to} rejected a message of node {from}"
                    );
                }
                to
            }
        };
        for (to, message) in outbox.drain(..) {
            self.send(at, usize::from(to.0), message);
        }
        self.outbox = outbox;
        self.schedule(at);
        if self.checks_invariants {
            self.check(at);
        }
    }

    fn schedule(&mut self, node: usize) {
        let Some(running) = &self.nodes[node] else { return };
        let deadline = running.deadline().max(self.now);
        if deadline < self.wake_times[node] {
            self.wake_times[node] = deadline;
            self.add_event(deadline, Event::Wake(node));
        }
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let bytes = encoded_bytes(&message);
        assert!(
            bytes <= self.config.message_bytes_max,
            "S4: a message has {bytes} bytes, which is above the limit"
        );
        self.bytes += bytes as u64;
        self.messages += 1;
        if self.partitioned.contains(&from) != self.partitioned.contains(&to) {
            return;
        }
        if self.is_drawn(self.network.duplicate_percent) {
            self.schedule_arrival(from, to, message.clone());
        }
        if !self.is_drawn(self.network.loss_percent) {
            self.schedule_arrival(from, to, message);
        }
    }

    fn is_drawn(&mut self, percent: u32) -> bool {
        percent > 0 && self.chance.random_range(0..100) < percent
    }

    fn schedule_arrival(&mut self, from: usize, to: usize, message: Message) {
        let (min, max) = self.network.latency;
        let extra_ns =
            if min == max { 0 } else { self.chance.random_range(0..(max - min).as_nanos() as u64) };
        self.add_event(self.now + min + Duration::from_nanos(extra_ns), Event::Arrive { from, to, message });
    }

    fn add_event(&mut self, at: Time, event: Event) {
        self.sequence += 1;
        self.queue.insert((at, self.sequence), event);
    }

    fn check(&self, at: usize) {
        let Some(node) = &self.nodes[at] else { return };
        node.check();
        for (other, life) in self.lives.iter().enumerate() {
            let state = node.membership().state(NodeId(other as u16));
            let own = self.nodes[other].as_ref().map(|owner| owner.membership().incarnation());
            let raised = own.map_or(state.incarnation.life > *life, |own| state.incarnation > own);
            assert!(
                !raised,
                "S1: node {at} knows {state:?} of node {other}, whose own incarnation is {own:?}"
            );
        }
    }
}
