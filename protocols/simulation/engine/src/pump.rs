//! A cluster in one thread without faults or latencies. Messages arrive at once and in order, and disks sync at once.
//!
//! It measures what the cores and the driver cost.

use std::time::Duration;

use qlab_driver::Driver;
use qlab_kernel::{Commit, Image, Index, Input, Lsn, NodeId, NodeSet, Protocol, Seat, Time, WallTime};

/// A cluster in one thread.
pub struct Pump<P: Protocol> {
    replicas: Vec<Replica<P>>,
    inboxes: Vec<Vec<Input<P::Message>>>,
    now: Time,
}

struct Replica<P: Protocol> {
    driver: Driver<P>,
    burst: Vec<Input<P::Message>>,
    applied: Index,
    applied_bytes: u64,
    queries: u64,
    replies: u64,
}

impl<P: Protocol> Pump<P> {
    /// A new cluster of `nodes` replicas, the first of which leads if the protocol has leaders.
    pub fn new(nodes: usize, config: &P::Config) -> Self {
        let now = Time(1);
        let members = NodeSet::first(nodes);
        let replicas =
            members.iter().map(|me| Replica::new(Seat { me, members, seed: 7 }, config, now)).collect();
        let inboxes = members.iter().map(|_| Vec::new()).collect();
        let mut pump = Self { replicas, inboxes, now };
        // The first replica times out before the others look at the clock.
        if let Some(deadline) = pump.replicas[0].driver.core().deadline() {
            pump.now = deadline;
            pump.inboxes[0].push(Input::Timeout);
        }
        pump.settle();
        pump
    }

    /// The first replica: it leads if the protocol has leaders.
    pub const fn leader(&self) -> NodeId {
        NodeId(0)
    }

    /// Adds an input for `node`; [`settle`](Self::settle) takes it in.
    pub fn give(&mut self, node: NodeId, input: Input<P::Message>) {
        self.inboxes[usize::from(node.0)].push(input);
    }

    /// Runs until no replica has anything left to process.
    pub fn settle(&mut self) {
        // Time advances, but never far enough for a timeout.
        self.now.0 += 1;
        let mut is_idle = false;
        while !is_idle {
            is_idle = true;
            for id in 0..self.replicas.len() {
                if !self.inboxes[id].is_empty() || self.replicas[id].is_writing() {
                    is_idle = false;
                    self.burst(id);
                }
            }
        }
    }

    /// Advances the clock by `time`, and runs until no timeout is due.
    pub fn pass(&mut self, time: Duration) {
        self.now = self.now + time;
        while let Some(id) = self.replicas.iter().position(|replica| replica.is_due(self.now)) {
            self.inboxes[id].push(Input::Timeout);
            self.settle();
        }
    }

    /// The core of `node`.
    pub fn core(&self, node: NodeId) -> &P {
        self.replicas[usize::from(node.0)].driver.core()
    }

    /// The last index `node` has applied.
    pub fn applied(&self, node: NodeId) -> Index {
        self.replicas[usize::from(node.0)].applied
    }

    /// Bytes of all batches that `node` has applied.
    pub fn applied_bytes(&self, node: NodeId) -> u64 {
        self.replicas[usize::from(node.0)].applied_bytes
    }

    /// How many groups of queries `node` has answered.
    pub fn queries(&self, node: NodeId) -> u64 {
        self.replicas[usize::from(node.0)].queries
    }

    /// How many commands `node` has answered by itself.
    pub fn replies(&self, node: NodeId) -> u64 {
        self.replicas[usize::from(node.0)].replies
    }

    fn burst(&mut self, id: usize) {
        let from = NodeId(u16::try_from(id).expect("replica numbers have 16 bits"));
        let replica = &mut self.replicas[id];
        std::mem::swap(&mut self.inboxes[id], &mut replica.burst);
        replica.driver.begin(self.now, WallTime(self.now.0), replica.driver.last());
        replica.burst.drain(..).for_each(|input| replica.driver.step(self.now, input));
        replica.driver.end(self.now, |_| {});
        replica.output(&mut self.inboxes[id]);
        for outgoing in replica.driver.take_sends() {
            let input = Input::Message { from, message: outgoing.message };
            self.inboxes[usize::from(outgoing.to.0)].push(input);
        }
    }
}

impl<P: Protocol> Replica<P> {
    fn new(seat: Seat, config: &P::Config, now: Time) -> Self {
        let driver = Driver::recover(seat, config, now, std::iter::empty(), Lsn::ZERO);
        Self { driver, burst: Vec::new(), applied: Index::ZERO, applied_bytes: 0, queries: 0, replies: 0 }
    }

    fn is_due(&self, now: Time) -> bool {
        self.driver.core().deadline().is_some_and(|deadline| deadline <= now)
    }

    /// Whether the replica still waits for its last records to become durable.
    fn is_writing(&self) -> bool {
        self.driver.last() > self.driver.durable()
    }

    /// Carries out the effects of the core, except for its messages.
    fn output(&mut self, inbox: &mut Vec<Input<P::Message>>) {
        self.replies += self.driver.take_replies().count() as u64;
        for commit in self.driver.take_commits() {
            match commit {
                // Clients have their answers after either of them.
                Commit::Apply { index, batch } | Commit::Tentative { index, batch, .. } => {
                    self.applied = index;
                    self.applied_bytes += batch.len() as u64;
                }
                Commit::Query { .. } => self.queries += 1,
                // There is no state machine here: a snapshot is empty.
                Commit::Capture => {
                    inbox.push(Input::Captured { index: self.applied, image: Image::default() })
                }
                Commit::Confirm | Commit::Restore { .. } => {}
            }
        }
    }
}
