//! Connections that are kept up: the common part of the targets over a network.
//!
//! Connections are distributed over the replicas at first, and can be redirected. If a replica cannot be reached, the connection
//! dials the next one, or the same one again if it belongs to that replica alone. Only a few connections dial a replica
//! at a time, because thousands of handshakes at once would all miss their timeout. Their number grows while
//! handshakes are quick, and one that waits behind others is not given up.
//!
//! The replicas of several groups have their places one group after the other, and a link stays within its group.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use crate::clock::{monotonic_ns, nanoseconds};
use crate::groups::Groups;
use crate::pace::Pacer;
use crate::target::Event;

/// Time that a near replica has to answer when it is dialled. The time doubles from this value up to the maximum while none
/// answers. A dead replica must not delay a client that others would serve, and a distant one must be reached in the end.
const DIAL_TIMEOUT_MIN: Duration = Duration::from_millis(100);
/// See [`DIAL_TIMEOUT_MIN`].
pub(super) const DIAL_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// A replica is dialled by as many links at once as handshakes of this length fit into the shortest timeout. It is several times what
/// one takes.
const HANDSHAKE_TIME: Duration = Duration::from_millis(3);
/// The links that may dial a replica at once before it has shown how fast it is, and if it is slow.
const DIALING_MIN: usize = 8;
/// Pause before the next dial.
const REDIAL_PAUSE: Duration = Duration::from_millis(20);

/// Connections of one kind to replicas, which are numbered by their places in a list. Each connection belongs to a link.
pub(crate) trait Connections {
    /// Drops the connection of a link, if it has one: no event of it follows.
    fn hang_up(&mut self, link: usize);

    /// Begins to connect a link without a connection to the replica at `place`. [`Event::Up`] or [`Event::Down`] follows.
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
    pub(super) fn dial_timeout(self) -> Duration {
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
    places: Vec<Place>,
    groups: Groups,
    redial: Redial,
    dial_timeout: Duration,
    links: Vec<Link>,
    /// No link must be dialled or given up before this time.
    next_dial_ns: u64,
    pacer: Pacer,
    happened: Vec<Event>,
}

/// A replica.
#[derive(Clone, Debug, Default)]
struct Place {
    /// Number of links that dial it.
    dialing: usize,
    /// How many may do so beyond [`DIALING_MIN`].
    further_dialing: usize,
    /// When a connection to it last came up.
    answered_ns: u64,
    /// Links that wait for their turn to dial it.
    waiting: BTreeSet<usize>,
    /// Since when it has been dialled without any connection coming up.
    silent_since_ns: Option<u64>,
    /// What its last handshake took, while links wait. They allow twice as long, so that not each must time out to learn it.
    handshake_ns: u64,
}

impl Place {
    fn note_handshake(&mut self, took_ns: u64, dial_timeout: Duration, now_ns: u64) {
        (self.handshake_ns, self.answered_ns) = (took_ns, now_ns);
        if took_ns > nanoseconds(dial_timeout) {
            self.further_dialing = self.further_dialing.saturating_sub(1);
        } else if self.dialing + 1 >= DIALING_MIN + self.further_dialing {
            self.further_dialing += 1;
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Link {
    /// Number of the replica that it is connected to or dials.
    place: usize,
    state: State,
    /// Time that the next replica has to answer.
    dial_timeout: Duration,
    /// What its last handshake took.
    handshake_ns: u64,
}

#[derive(Clone, Copy, Debug)]
enum State {
    Up,
    /// Waits for its turn to dial. At this time it moves on if other links have dialled in vain meanwhile.
    Waiting {
        until_ns: u64,
    },
    /// Given up at this time.
    Dialing {
        since_ns: u64,
        until_ns: u64,
    },
    /// Dialled again at this time.
    Pausing {
        until_ns: u64,
    },
}

impl<C: Connections> Links<C> {
    /// Starts `links` connections to groups of so many `replicas` in the current runtime. With [`Redial::Same`] the links take all places in
    /// turn, and otherwise the groups.
    pub(crate) fn start(
        connections: C,
        groups: Groups,
        replicas: usize,
        links: usize,
        redial: Redial,
        reach: Reach,
    ) -> io::Result<Self> {
        assert!(replicas > 0, "connections to no replica");
        let places = groups.count() * replicas;
        let dial_timeout = reach.dial_timeout();
        let link = Link { place: 0, state: State::Pausing { until_ns: 0 }, dial_timeout, handshake_ns: 0 };
        let mut started = Self {
            connections,
            places: vec![Place::default(); places],
            groups,
            redial,
            dial_timeout,
            links: vec![link; links],
            next_dial_ns: u64::MAX,
            pacer: Pacer::new()?,
            happened: Vec::new(),
        };
        for link in 0..links {
            let (client, group) = (link / groups.count(), groups.of_number(link));
            let place = match (redial, reach) {
                (Redial::Same, _) => link % places,
                (Redial::Next, Reach::Near) => group * replicas + client % replicas,
                (Redial::Next, Reach::Distant(_)) => group * replicas,
            };
            started.enqueue(link, place);
        }
        Ok(started)
    }

    pub(crate) fn len(&self) -> usize {
        self.links.len()
    }

    /// The place after this one in its group.
    fn next(&self, place: usize) -> usize {
        let replicas = self.places.len() / self.groups.count();
        place - place % replicas + (place + 1) % replicas
    }

    /// Replaces a connection by one to `place`, or to the next replica.
    pub(crate) fn redirect(&mut self, link: usize, place: Option<usize>) {
        let Link { place: present, handshake_ns, .. } = self.links[link];
        self.links[link].dial_timeout = match place {
            // On a busy host machine the link would otherwise circle: the leader's handshake times out, a follower's succeeds with the
            // doubled timeout, and the follower names the leader again.
            Some(leader) if leader != present => {
                Duration::from_nanos(2 * handshake_ns).min(DIAL_TIMEOUT_MAX).max(self.dial_timeout)
            }
            _ => self.dial_timeout,
        };
        self.enqueue(link, place.unwrap_or(self.next(present)));
    }

    /// Replaces a connection by a new one to the same replica.
    pub(crate) fn redial(&mut self, link: usize) {
        self.redirect(link, Some(self.links[link].place));
    }

    /// Waits for events of the connections and appends them to `events`, or returns without any at `until_ns`. Cancel safe.
    pub(crate) async fn receive(&mut self, events: &mut Vec<Event>, until_ns: Option<u64>) {
        let until_ns = until_ns.unwrap_or(u64::MAX);
        loop {
            if self.next_dial_ns < u64::MAX {
                self.enqueue_due(monotonic_ns());
                self.dial_waiting();
            }
            self.connections.take(&mut self.happened);
            if !self.happened.is_empty() {
                self.note(events);
                if !events.is_empty() {
                    return;
                }
                continue;
            }
            let time = u64::try_from(self.connections.time_to_deadline().as_nanos()).unwrap_or(u64::MAX);
            let now_ns = monotonic_ns();
            if now_ns >= until_ns {
                return;
            }
            let wake_ns = now_ns.saturating_add(time).min(self.next_dial_ns).min(until_ns);
            tokio::select! {
                biased;
                () = self.connections.ready() => {}
                // If the timer fails, the next event of a connection ends the wait.
                _ = self.pacer.wait_until(wake_ns) => {}
            }
        }
    }

    fn note(&mut self, events: &mut Vec<Event>) {
        let mut happened = std::mem::take(&mut self.happened);
        for event in happened.drain(..) {
            match event {
                Event::Up { link } => {
                    let place = self.links[link].place;
                    if let State::Dialing { since_ns, .. } = self.set(link, place, State::Up) {
                        let now_ns = monotonic_ns();
                        self.links[link].handshake_ns = now_ns - since_ns;
                        self.places[place].note_handshake(now_ns - since_ns, self.dial_timeout, now_ns);
                    }
                    self.places[place].silent_since_ns = None;
                    self.links[link].dial_timeout = self.dial_timeout;
                }
                Event::Down { link } => {
                    let until_ns = monotonic_ns() + nanoseconds(REDIAL_PAUSE);
                    if !matches!(
                        self.set(link, self.links[link].place, State::Pausing { until_ns }),
                        State::Up
                    ) {
                        continue;
                    }
                }
                Event::Frame { .. } => {}
            }
            events.push(event);
        }
        self.happened = happened;
    }

    /// Changes the place and the state of a link, and returns the state before.
    fn set(&mut self, link: usize, place: usize, state: State) -> State {
        let before = self.links[link];
        match before.state {
            State::Waiting { .. } => _ = self.places[before.place].waiting.remove(&link),
            State::Dialing { .. } => self.places[before.place].dialing -= 1,
            State::Up | State::Pausing { .. } => {}
        }
        match state {
            State::Waiting { .. } => _ = self.places[place].waiting.insert(link),
            State::Dialing { .. } => self.places[place].dialing += 1,
            State::Up | State::Pausing { .. } => {}
        }
        self.links[link] = Link { place, state, ..before };
        self.next_dial_ns = self.next_dial_ns.min(state.until_ns());
        before.state
    }

    /// Tries again where a pause has ended or no replica has answered in time.
    fn enqueue_due(&mut self, now_ns: u64) {
        if now_ns < self.next_dial_ns {
            return;
        }
        for link in 0..self.links.len() {
            let Link { place, state, dial_timeout, .. } = self.links[link];
            let timeout_ns = self.timeout_ns(link, place);
            let stays = match state {
                _ if now_ns < state.until_ns() => continue,
                State::Waiting { .. } => {
                    self.places[place].silent_since_ns.is_none_or(|since_ns| now_ns < since_ns + timeout_ns)
                }
                State::Dialing { since_ns, until_ns }
                    if self.places[place].answered_ns > until_ns.saturating_sub(timeout_ns) =>
                {
                    self.set(link, place, State::Dialing { since_ns, until_ns: now_ns + timeout_ns });
                    continue;
                }
                State::Dialing { .. } => {
                    tracing::debug!(link, place, "no answer in time");
                    self.links[link].dial_timeout = (dial_timeout * 2).min(DIAL_TIMEOUT_MAX);
                    false
                }
                State::Up | State::Pausing { .. } => false,
            };
            self.enqueue(link, if stays || self.redial == Redial::Same { place } else { self.next(place) });
        }
        self.next_dial_ns = self.links.iter().map(|link| link.state.until_ns()).min().unwrap_or(u64::MAX);
    }

    fn enqueue(&mut self, link: usize, place: usize) {
        self.connections.hang_up(link);
        if self.places[place].waiting.is_empty() {
            self.places[place].handshake_ns = 0;
        }
        self.set(link, place, State::Waiting { until_ns: monotonic_ns() + self.timeout_ns(link, place) });
    }

    fn timeout_ns(&self, link: usize, place: usize) -> u64 {
        nanoseconds(self.links[link].dial_timeout).max(2 * self.places[place].handshake_ns)
    }

    fn dial_waiting(&mut self) {
        // The handshakes of all groups share this thread, and the machines of the replicas.
        let handshake_time = HANDSHAKE_TIME * self.groups.count() as u32;
        for place in 0..self.places.len() {
            while let Some(&link) = self.places[place].waiting.first()
                && self.places[place].dialing < DIALING_MIN + self.places[place].further_dialing
                && handshake_time * (self.places[place].dialing as u32) < self.dial_timeout
            {
                let since_ns = monotonic_ns();
                self.set(
                    link,
                    place,
                    State::Dialing { since_ns, until_ns: since_ns + self.timeout_ns(link, place) },
                );
                self.places[place].silent_since_ns.get_or_insert(since_ns);
                self.connections.dial(link, place);
            }
        }
    }
}

impl State {
    /// When it ends by itself.
    const fn until_ns(self) -> u64 {
        match self {
            Self::Up => u64::MAX,
            Self::Waiting { until_ns } | Self::Dialing { until_ns, .. } | Self::Pausing { until_ns } => {
                until_ns
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The link and the place of each dial.
    impl Connections for Vec<(usize, usize)> {
        fn hang_up(&mut self, _: usize) {}

        fn dial(&mut self, link: usize, place: usize) {
            self.push((link, place));
        }

        fn take(&mut self, _: &mut Vec<Event>) {}

        fn time_to_deadline(&self) -> Duration {
            Duration::MAX
        }

        async fn ready(&mut self) {}
    }

    #[tokio::test]
    async fn links_dial_a_few_at_a_time_and_wait_only_for_a_replica_that_answers() {
        let mut links = Links::start(Vec::new(), Groups::ONE, 2, 1000, Redial::Next, Reach::Near).unwrap();
        links.dial_waiting();
        assert_eq!(std::mem::take(&mut links.connections).len(), 2 * DIALING_MIN);
        links.happened.push(Event::Up { link: 0 });
        links.note(&mut Vec::new());
        links.dial_waiting();
        assert_eq!(links.connections, [(16, 0), (18, 0)], "a quick handshake allows one more");
        links.happened.push(Event::Up { link: 16 });
        links.note(&mut Vec::new());
        links.enqueue_due(monotonic_ns() + nanoseconds(DIAL_TIMEOUT_MIN));
        let waiting: Vec<usize> = links.places.iter().map(|place| place.waiting.len()).collect();
        assert_eq!(waiting, [998 - 8, 0], "no handshake with replica 0 is given up while it answers");
    }

    #[tokio::test]
    async fn after_a_slow_handshake_only_the_leader_that_a_follower_names_gets_more_time() {
        let timeout = |place| {
            let mut links = Links::start(Vec::new(), Groups::ONE, 3, 1, Redial::Next, Reach::Near).unwrap();
            let since_ns = monotonic_ns() - 3 * nanoseconds(DIAL_TIMEOUT_MIN);
            links.set(0, 0, State::Dialing { since_ns, until_ns: u64::MAX });
            links.happened.push(Event::Up { link: 0 });
            links.note(&mut Vec::new());
            links.redirect(0, place);
            Duration::from_nanos(links.timeout_ns(0, links.links[0].place))
        };
        assert!(timeout(Some(2)) >= 6 * DIAL_TIMEOUT_MIN);
        assert_eq!([None, Some(0)].map(timeout), [DIAL_TIMEOUT_MIN; 2]);
    }

    #[tokio::test]
    async fn links_dial_the_nearest_replica_first_however_late_they_begin() {
        let mut links =
            Links::start(Vec::new(), Groups::ONE, 3, 2, Redial::Next, Reach::Distant(Duration::ZERO))
                .unwrap();
        links.enqueue_due(monotonic_ns() + nanoseconds(DIAL_TIMEOUT_MAX));
        links.dial_waiting();
        assert_eq!(links.connections, [(0, 0), (1, 0)]);
    }

    #[tokio::test]
    async fn more_links_dial_distant_replicas_at_a_time_and_a_bundle_reaches_all() {
        let reach = Reach::Distant(Duration::from_millis(250));
        let mut links = Links::start(Vec::new(), Groups::ONE, 4, 1000, Redial::Same, reach).unwrap();
        links.dial_waiting();
        assert_eq!(links.connections.len(), 4 * DIALING_MIN);
        for answered in 0..100 {
            links.happened.push(Event::Up { link: 4 * answered });
            links.note(&mut Vec::new());
            links.dial_waiting();
        }
        assert_eq!(links.places[0].dialing, DIALING_MIN + 100);
        assert!(links.connections.iter().all(|(link, place)| link % 4 == *place));
    }
}
