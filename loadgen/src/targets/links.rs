//! Connections that are kept up: the common part of the targets over a network.
//!
//! Connections are distributed over the replicas at first, and can be redirected. If a replica cannot be reached, the connection
//! dials the next one, or the same one again if it belongs to that replica alone.

use std::io;
use std::time::Duration;

use crate::clock::{monotonic_ns, nanoseconds};
use crate::pace::Pacer;
use crate::target::Event;

/// Time that a near replica has to answer when it is dialled. The time doubles from this value up to the maximum while none
/// answers. A dead replica must not delay a client that others would serve, and a distant one must be reached in the end.
const DIAL_TIMEOUT_MIN: Duration = Duration::from_millis(100);
/// See [`DIAL_TIMEOUT_MIN`].
const DIAL_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// Pause before the next dial.
const REDIAL_PAUSE: Duration = Duration::from_millis(20);

/// Connections of one kind to replicas, which are numbered by their places in a list. Each connection belongs to a link.
pub(crate) trait Connections {
    /// Begins to connect a link to the replica at `place`. An earlier connection of the link is dropped: no event of it follows.
    /// [`Event::Up`] or [`Event::Down`] follows.
    fn dial(&mut self, link: usize, place: usize);

    /// Appends what has happened to `events`, and sends what waits. Never blocks.
    fn take(&mut self, events: &mut Vec<Event>);

    /// Time until [`take`](Self::take) must be called, even if nothing arrives.
    fn time_to_deadline(&self) -> Duration;

    /// Waits until something arrives. Cancel safe.
    fn ready(&mut self) -> impl Future<Output = ()>;
}

/// The replica that a connection dials after it broke or could not be made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Redial {
    /// The next replica.
    Next,
    /// The same one.
    Same,
}

/// Where the replicas are, seen from the load generator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// All are near. At first, the connections are distributed over them.
    Near,
    /// The nearest one is the first in the list, and all connections dial it first. A message to the most distant one and its
    /// answer take this time.
    Distant(Duration),
}

impl Reach {
    /// The first replica that a connection dials.
    fn first_place(self, link: usize, places: usize) -> usize {
        if self == Self::Near { link % places } else { 0 }
    }

    fn dial_timeout(self) -> Duration {
        match self {
            Self::Near => DIAL_TIMEOUT_MIN,
            // The handshake takes one round trip, or two if the replica is busy and verifies the client's address.
            Self::Distant(round_trip) => DIAL_TIMEOUT_MIN + 2 * round_trip,
        }
    }
}

/// A number of links to a number of replicas.
#[derive(Debug)]
pub(crate) struct Links<C> {
    pub(crate) connections: C,
    places: usize,
    redial: Redial,
    dial_timeout: Duration,
    links: Vec<Link>,
    /// No link must be dialled or given up before this time.
    next_dial_ns: u64,
    pacer: Pacer,
    happened: Vec<Event>,
}

#[derive(Clone, Copy, Debug)]
struct Link {
    /// Number of the replica that it is connected to or dials.
    place: usize,
    state: State,
    /// Time that the next replica has to answer.
    dial_timeout: Duration,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Up,
    /// Given up at this time.
    Dialing {
        until_ns: u64,
    },
    /// Dialled again at this time.
    Pausing {
        until_ns: u64,
    },
}

impl<C: Connections> Links<C> {
    /// Starts `links` connections to `places` replicas in the current runtime.
    pub(crate) fn start(
        connections: C,
        places: usize,
        links: usize,
        redial: Redial,
        reach: Reach,
    ) -> io::Result<Self> {
        assert!(places > 0, "connections to no replica");
        let dial_timeout = reach.dial_timeout();
        let state = State::Pausing { until_ns: 0 };
        let link = |link| Link { place: reach.first_place(link, places), state, dial_timeout };
        Ok(Self {
            connections,
            places,
            redial,
            dial_timeout,
            links: (0..links).map(link).collect(),
            next_dial_ns: 0,
            pacer: Pacer::new()?,
            happened: Vec::new(),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.links.len()
    }

    /// Replaces a connection by one to `place`, or to the next replica.
    pub(crate) fn redirect(&mut self, link: usize, place: Option<usize>) {
        let next = (self.links[link].place + 1) % self.places;
        self.links[link].dial_timeout = self.dial_timeout;
        self.dial(link, place.unwrap_or(next), monotonic_ns());
    }

    /// Waits for events of the connections and appends them to `events`. Cancel safe.
    pub(crate) async fn receive(&mut self, events: &mut Vec<Event>) {
        loop {
            self.dial_due();
            self.connections.take(&mut self.happened);
            if !self.happened.is_empty() {
                self.note(events);
                if !events.is_empty() {
                    return;
                }
            }
            let time = u64::try_from(self.connections.time_to_deadline().as_nanos()).unwrap_or(u64::MAX);
            let wake_ns = monotonic_ns().saturating_add(time).min(self.next_dial_ns);
            tokio::select! {
                biased;
                () = self.connections.ready() => {}
                // If the timer fails, the next event of a connection ends the wait.
                _ = self.pacer.wait_until(wake_ns) => {}
            }
        }
    }

    fn note(&mut self, events: &mut Vec<Event>) {
        for event in self.happened.drain(..) {
            match event {
                Event::Up { link } => {
                    self.links[link].state = State::Up;
                    self.links[link].dial_timeout = self.dial_timeout;
                }
                Event::Down { link } => {
                    let was_up = matches!(self.links[link].state, State::Up);
                    let until_ns = monotonic_ns() + nanoseconds(REDIAL_PAUSE);
                    self.links[link].state = State::Pausing { until_ns };
                    self.next_dial_ns = self.next_dial_ns.min(until_ns);
                    if !was_up {
                        continue;
                    }
                }
                Event::Frame { .. } => {}
            }
            events.push(event);
        }
    }

    /// Dials again where a pause has ended or no replica has answered in time.
    fn dial_due(&mut self) {
        if self.next_dial_ns == u64::MAX {
            return;
        }
        let now_ns = monotonic_ns();
        if now_ns < self.next_dial_ns {
            return;
        }
        for number in 0..self.links.len() {
            let link = &mut self.links[number];
            let next = if self.redial == Redial::Next { (link.place + 1) % self.places } else { link.place };
            match link.state {
                State::Pausing { until_ns: 0 } => {
                    let first = link.place;
                    self.dial(number, first, now_ns);
                }
                State::Pausing { until_ns } if until_ns <= now_ns => self.dial(number, next, now_ns),
                State::Dialing { until_ns } if until_ns <= now_ns => {
                    tracing::debug!(link = number, place = link.place, "no answer in time");
                    link.dial_timeout = (link.dial_timeout * 2).min(DIAL_TIMEOUT_MAX);
                    self.dial(number, next, now_ns);
                }
                _ => {}
            }
        }
        let due = |link: &Link| match link.state {
            State::Up => None,
            State::Dialing { until_ns } | State::Pausing { until_ns } => Some(until_ns),
        };
        self.next_dial_ns = self.links.iter().filter_map(due).min().unwrap_or(u64::MAX);
    }

    fn dial(&mut self, link: usize, place: usize, now_ns: u64) {
        let until_ns = now_ns + nanoseconds(self.links[link].dial_timeout);
        self.links[link].place = place;
        self.links[link].state = State::Dialing { until_ns };
        self.next_dial_ns = self.next_dial_ns.min(until_ns);
        self.connections.dial(link, place);
    }
}
