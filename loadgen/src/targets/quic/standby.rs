//! Clients that keep a connection to every replica, and use one at a time.
//!
//! A replica that becomes the leader says so on all of them. A client then sends its unanswered commands there at once: it waits neither for
//! a timeout nor for a handshake. This module decides, and has no I/O. The connection of client c to the replica at place p has the number
//! c × replicas + p. With several groups, a client here is the part of one that deals with one group.

use qlab_kernel::NodeId;
use qlab_kernel::client::{AnswerBody, answers};

use super::homing::Homing;
use crate::clock::nanoseconds;
use crate::target::Event;
use crate::targets::links::{DIAL_TIMEOUT_MAX, Reach};

/// How often the wait for a connection to a named leader is doubled, at most.
const WAIT_DOUBLINGS_MAX: u32 = 3;

/// Which connection each client uses.
#[derive(Debug)]
pub(super) struct Standby {
    /// By group.
    replicas: Vec<Vec<NodeId>>,
    clients: Vec<Client>,
    /// Whether each connection is up.
    connected: Vec<bool>,
    reach: Reach,
    /// No client stops waiting before this time.
    pub(super) deadline_ns: Option<u64>,
    /// Events for the driver, whose links are the clients.
    pub(super) events: Vec<Event>,
    /// `None` if clients stay where a fault has moved them.
    pub(super) homing: Option<Homing>,
    /// Connections that are to be dialled anew.
    pub(super) redials: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
struct Client {
    /// The replica that it uses or waits for.
    place: usize,
    state: State,
    /// The leader that its last redirect named.
    named: Option<usize>,
    /// How often in a row that leader was named again while it took no connection.
    waits: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Its connection is not up. At this time it takes another one.
    Connecting { until_ns: u64 },
    /// None of its connections is up.
    Disconnected,
    /// Its replica has announced that it leads, and has not been sent anything since.
    Announced,
    /// Nothing was sent since the last frame.
    Idle,
    /// Nothing has arrived since the last request.
    Asking,
}

impl Standby {
    pub(super) fn new(replicas: Vec<Vec<NodeId>>, clients: usize, reach: Reach, now_ns: u64) -> Self {
        let until_ns = now_ns + nanoseconds(DIAL_TIMEOUT_MAX);
        let size = replicas[0].len();
        let client = |number: usize| Client {
            place: if reach == Reach::Near { number / replicas.len() % size } else { 0 },
            state: State::Connecting { until_ns },
            named: None,
            waits: 0,
        };
        Self {
            clients: (0..clients).map(client).collect(),
            connected: vec![false; clients * size],
            replicas,
            reach,
            deadline_ns: Some(until_ns),
            events: Vec::new(),
            homing: None,
            redials: Vec::new(),
        }
    }

    pub(super) fn clients(&self) -> usize {
        self.clients.len()
    }

    /// Makes the present replica of each client its home.
    pub(super) fn keep_homes(&mut self) {
        self.homing = Some(Homing::new(self.clients.iter().map(|client| client.place)));
    }

    /// The clients that now ask their homes whether they serve, each with its connection to there.
    pub(super) fn take_probes(&mut self, now_ns: u64) -> Vec<(usize, usize)> {
        let size = self.size();
        let Some(homing) = &mut self.homing else { return Vec::new() };
        let is_away = |client: usize, home: usize| {
            self.clients[client].place != home && self.connected[client * size + home]
        };
        let due = homing.take_probes(now_ns, is_away).into_iter();
        due.map(|(client, home)| (client, client * size + home)).collect()
    }

    /// Takes a client whose home serves again, with that replica.
    pub(super) fn take_returning(&mut self) -> Option<(usize, NodeId)> {
        let (client, home) = self.homing.as_mut()?.take_returning()?;
        Some((client, self.replicas[client % self.replicas.len()][home]))
    }

    /// A client sends a request. Returns the connection for it.
    pub(super) fn ask(&mut self, client: usize) -> usize {
        let Client { place, state, .. } = self.clients[client];
        if let State::Announced | State::Idle = state {
            self.clients[client].state = State::Asking;
        }
        self.connection(client, place)
    }

    /// Moves a client to the place of the leader, or to the next connected replica.
    pub(super) fn redirect(&mut self, client: usize, leader: Option<usize>, now_ns: u64) {
        let Client { place, state, named, waits } = self.clients[client];
        self.clients[client].named = leader;
        match state {
            // The reason for this redirect is older than the announcement.
            State::Announced => return self.switch(client, place, State::Idle),
            // The replica may be dead, and is not asked again before it has completed a handshake.
            State::Asking => self.redial(client, place),
            _ => {}
        }
        let Some(leader) = leader else { return self.move_on(client) };
        if self.connected[self.connection(client, leader)] {
            self.clients[client].waits = 0;
            return self.switch(client, leader, State::Idle);
        }
        if named != Some(leader) {
            // It may have just restarted, and the pauses between attempts have grown meanwhile.
            self.redial(client, leader);
        }
        // A busy leader is slow to take connections. A dead one is no reason to ask again: its successor
        // announces itself.
        let waits = if named == Some(leader) { WAIT_DOUBLINGS_MAX.min(waits + 1) } else { 0 };
        self.clients[client].waits = waits;
        let until_ns = now_ns + (nanoseconds(self.reach.dial_timeout()) << waits);
        (self.clients[client].place, self.clients[client].state) = (leader, State::Connecting { until_ns });
        self.wake_at(until_ns);
    }

    /// Takes an event of a connection.
    pub(super) fn note(&mut self, event: Event) {
        let (Event::Up { link } | Event::Down { link } | Event::Frame { link, .. }) = event;
        let (client, place) = (link / self.size(), link % self.size());
        let (is_own, state) = (self.clients[client].place == place, self.clients[client].state);
        match event {
            Event::Up { .. } => {
                self.connected[link] = true;
                if is_own || state == State::Disconnected {
                    self.switch(client, place, State::Idle);
                }
            }
            Event::Down { .. } => {
                self.connected[link] = false;
                if is_own {
                    self.events.push(Event::Down { link: client });
                    self.move_on(client);
                }
            }
            Event::Frame { frame, .. } => {
                let announcement =
                    AnswerBody::Moved(Some(self.replicas[client % self.replicas.len()][place]));
                let is_announced = answers(&frame).flatten().any(|answer| answer.body == announcement);
                if is_own {
                    self.clients[client].state = if state == State::Asking { State::Idle } else { state };
                    self.events.push(Event::Frame { link: client, frame });
                } else if let Some(homing) = &mut self.homing {
                    homing.note(client, place, &frame);
                }
                if is_announced {
                    self.switch(client, place, State::Announced);
                }
            }
        }
    }

    /// Moves the clients that have waited too long for a connection.
    pub(super) fn advance(&mut self, now_ns: u64) {
        if self.deadline_ns.take_if(|deadline_ns| *deadline_ns <= now_ns).is_none() {
            return;
        }
        for client in 0..self.clients.len() {
            match self.clients[client].state {
                State::Connecting { until_ns } if until_ns <= now_ns => self.move_on(client),
                State::Connecting { until_ns } => self.wake_at(until_ns),
                _ => {}
            }
        }
    }

    fn move_on(&mut self, client: usize) {
        let (own, places) = (self.clients[client].place, self.size());
        let mut in_turn = Vec::from_iter((1..places).map(|step| (own + step) % places));
        // Without a leader, the clients of a failed replica spread over the others, unless these are distant.
        let number = client / self.replicas.len();
        let leaves_home = self.homing.is_some() && self.reach == Reach::Near && own == number % places;
        if leaves_home && places > 1 {
            in_turn.rotate_left(number / places % (places - 1));
        }
        in_turn.push(own);
        match in_turn.into_iter().find(|place| self.connected[self.connection(client, *place)]) {
            Some(place) => self.switch(client, place, State::Idle),
            None => self.clients[client].state = State::Disconnected,
        }
    }

    fn switch(&mut self, client: usize, place: usize, state: State) {
        (self.clients[client].place, self.clients[client].state) = (place, state);
        self.events.push(Event::Up { link: client });
    }

    fn redial(&mut self, client: usize, place: usize) {
        let connection = self.connection(client, place);
        self.connected[connection] = false;
        self.redials.push(connection);
    }

    fn wake_at(&mut self, at_ns: u64) {
        self.deadline_ns = Some(self.deadline_ns.map_or(at_ns, |deadline_ns| deadline_ns.min(at_ns)));
    }

    fn connection(&self, client: usize, place: usize) -> usize {
        client * self.size() + place
    }

    /// Number of the replicas of a group.
    fn size(&self) -> usize {
        self.replicas[0].len()
    }
}

#[cfg(test)]
mod tests {
    use qlab_kernel::client::AnswerBuilder;

    use super::*;

    /// One client that is connected to three replicas, and has asked the first.
    fn asking() -> Standby {
        let mut standby = Standby::new(vec![(0..3).map(NodeId).collect()], 1, Reach::Near, 0);
        (0..3).rev().for_each(|link| standby.note(Event::Up { link }));
        assert_eq!(resends_to(&mut standby), Some(0));
        standby
    }

    fn resends_to(standby: &mut Standby) -> Option<usize> {
        matches!(std::mem::take(&mut standby.events).pop(), Some(Event::Up { .. })).then(|| standby.ask(0))
    }

    fn names(link: usize, leader: u16) -> Event {
        let mut answer = AnswerBuilder::new();
        answer.moved(Some(NodeId(leader)));
        Event::Frame { link, frame: answer.finish() }
    }

    #[test]
    fn without_a_leader_the_clients_of_a_failed_replica_spread_over_the_others() {
        let mut standby = Standby::new(vec![(0..4).map(NodeId).collect()], 12, Reach::Near, 0);
        standby.keep_homes();
        (0..48).for_each(|link| standby.note(Event::Up { link }));
        (0..12).for_each(|client| standby.note(Event::Down { link: 4 * client + 1 }));
        assert_eq!([1, 5, 9].map(|client| standby.ask(client) % 4), [2, 3, 0]);
    }

    #[test]
    fn a_client_follows_a_replica_that_announces_itself_and_no_other_notice() {
        let mut standby = asking();
        standby.note(names(1, 2));
        assert!(standby.events.is_empty());
        standby.note(names(2, 2));
        standby.redirect(0, None, 0);
        assert_eq!((resends_to(&mut standby), standby.redials), (Some(2), vec![]));
    }

    #[test]
    fn a_client_waits_briefly_for_a_silent_leader_and_does_not_ask_it_again() {
        let mut standby = asking();
        standby.redirect(0, None, 0);
        assert_eq!((resends_to(&mut standby), &standby.redials[..]), (Some(1), &[0][..]));
        standby.note(names(1, 0));
        standby.redirect(0, Some(0), 0);
        standby.advance(99_000_000);
        assert_eq!(resends_to(&mut standby), None);
        standby.advance(100_000_000);
        assert_eq!(resends_to(&mut standby), Some(1));
    }

    #[test]
    fn a_client_without_connections_takes_the_first_that_comes_up() {
        let mut standby = asking();
        (0..3).for_each(|link| standby.note(Event::Down { link }));
        assert_eq!(resends_to(&mut standby), None);
        [1, 2].into_iter().for_each(|link| standby.note(Event::Up { link }));
        assert_eq!(resends_to(&mut standby), Some(1));
    }
}
