//! Replicas in virtual time. Each message and each sync takes the time that an experiment draws, and nothing fails.

use std::collections::BTreeMap;
use std::time::Duration;

use qlab_driver::Driver;
use qlab_kernel::{Input, Lsn, NodeId, NodeSet, Protocol, Reply, Seat, Time, WallTime};
use rand::RngExt;
use rand_pcg::Pcg32;

/// The times of an experiment.
pub(crate) trait Timing<M> {
    /// The time of a message.
    fn latency(&self, from: NodeId, message: &M, chance: &mut Pcg32) -> Duration;

    /// The time of a sync.
    fn sync(&self, _chance: &mut Pcg32) -> Duration {
        Duration::ZERO
    }
}

pub(crate) struct Timed<P: Protocol, T> {
    pub(crate) now: Time,
    pub(crate) chance: Pcg32,
    /// The answers to clients so far.
    pub(crate) replies: Vec<Reply>,
    timing: T,
    /// `None` for one that is down.
    replicas: Vec<Option<Replica<P>>>,
    /// By time, and then in the order in which they were added.
    events: BTreeMap<(Time, u64), Addressed<P::Message>>,
    added: u64,
}

struct Replica<P: Protocol> {
    driver: Driver<P>,
    is_syncing: bool,
}

/// An event, and the replica at which it happens.
type Addressed<M> = (NodeId, Event<M>);

enum Event<M> {
    Input(Input<M>),
    Synced(Lsn),
}

impl<P: Protocol, T: Timing<P::Message>> Timed<P, T> {
    /// Starts a replica from each journal, at time zero. One without a journal is down.
    pub(crate) fn new(
        config: &P::Config,
        journals: Vec<Option<Vec<P::Record>>>,
        timing: T,
        mut chance: Pcg32,
    ) -> Self {
        let members = NodeSet::first(journals.len());
        let start = |(me, journal): (NodeId, Option<Vec<P::Record>>)| {
            let (seat, journal) = (Seat { me, members, seed: chance.random() }, journal?);
            let durable = Lsn(journal.len() as u64);
            let driver = Driver::recover(seat, config, Time(0), (1..).map(Lsn).zip(journal), durable);
            Some(Replica { driver, is_syncing: false })
        };
        let replicas = members.iter().zip(journals).map(start).collect();
        Self {
            now: Time(0),
            chance,
            replies: Vec::new(),
            timing,
            replicas,
            events: BTreeMap::new(),
            added: 0,
        }
    }

    /// The replicas that run.
    pub(crate) fn cores(&self) -> impl Iterator<Item = &P> {
        self.replicas.iter().flatten().map(|replica| replica.driver.core())
    }

    /// Gives a replica an input after this time.
    pub(crate) fn give(&mut self, to: NodeId, after: Duration, input: Input<P::Message>) {
        self.add(to, after, Event::Input(input));
    }

    /// Sends a message.
    pub(crate) fn send(&mut self, from: NodeId, to: NodeId, message: P::Message) {
        let latency = self.timing.latency(from, &message, &mut self.chance);
        self.give(to, latency, Input::Message { from, message });
    }

    /// Whether no message, request or sync is under way.
    pub(crate) fn is_idle(&self) -> bool {
        self.events.is_empty()
    }

    /// Lets the next event or timeout happen.
    pub(crate) fn step(&mut self) {
        let deadline = |(node, replica): (u16, &Option<Replica<P>>)| {
            Some((replica.as_ref()?.driver.core().deadline()?, NodeId(node)))
        };
        let timeout = (0..).zip(&self.replicas).filter_map(deadline).min();
        let event =
            self.events.first_entry().filter(|event| timeout.is_none_or(|(at, _)| event.key().0 <= at));
        let (at, node, event) = match (event.map(|event| event.remove_entry()), timeout) {
            (Some(((at, _), (node, event))), _) => (at, node, Some(event)),
            (None, Some((at, node))) => (at, node, None),
            (None, None) => panic!("nothing is left to happen"),
        };
        self.now = self.now.max(at);
        self.burst(node, event);
    }

    fn burst(&mut self, node: NodeId, event: Option<Event<P::Message>>) {
        let Some(Replica { driver, is_syncing }) = &mut self.replicas[usize::from(node.0)] else { return };
        let (durable, input) = match event {
            Some(Event::Synced(lsn)) => {
                *is_syncing = false;
                (lsn, None)
            }
            Some(Event::Input(input)) => (driver.durable(), Some(input)),
            None => (driver.durable(), None),
        };
        driver.burst(self.now, WallTime(self.now.0), durable, input);
        self.replies.extend(driver.take_replies());
        let sends: Vec<_> = driver.take_sends().collect();
        if driver.awaited() > durable && !std::mem::replace(is_syncing, true) {
            let (last, time) = (driver.last(), self.timing.sync(&mut self.chance));
            self.add(node, time, Event::Synced(last));
        }
        sends.into_iter().for_each(|outgoing| self.send(node, outgoing.to, outgoing.message));
    }

    fn add(&mut self, to: NodeId, after: Duration, event: Event<P::Message>) {
        self.added += 1;
        self.events.insert((self.now + after, self.added), (to, event));
    }
}

/// A time in milliseconds.
pub(crate) fn ms(ms: f64) -> Duration {
    Duration::from_secs_f64(ms / 1e3)
}
