//! The laboratory's replicas over QUIC.

mod homing;
mod keepalive;
mod silence;
mod standby;

use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::time::Duration;

use qlab_kernel::{NodeId, Request, Sink, Wire};
use qlab_transport::{ClientEndpoint, ClientEvent, Dropped, FrameSink, LinkId};
use rustc_hash::FxHashMap;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use self::keepalive::{Findings, Keepalive};
use self::silence::{Heard, Silence};
use self::standby::Standby;
use super::links::{Connections, Links, Reach, Redial};
use crate::clock::monotonic_ns;
use crate::driver::Retry;
use crate::groups::Groups;
use crate::target::{Event, Target};

/// Connections to replicas.
#[derive(Debug)]
pub struct Quic {
    links: Links<Wires>,
    groups: Groups,
    /// `None` if each client has a single connection.
    standby: Option<Box<Standby>>,
    /// Reused buffer: the events of its connections.
    received: Vec<Event>,
    keeps_alive: bool,
}

impl Quic {
    /// Starts `clients` connections to each of the endpoint's groups, in the current runtime. The groups have equally many `replicas`. With
    /// `has_standby`, a client also keeps a connection to every other replica, to change to it at once.
    ///
    /// The endpoint's queue must hold what the windows of one connection's sessions allow: a request that finds the queue full is lost
    /// until its timeout.
    ///
    /// # Panics
    /// If there is no replica.
    pub fn start(
        endpoint: ClientEndpoint,
        replicas: Vec<Vec<NodeId>>,
        clients: usize,
        reach: Reach,
        has_standby: bool,
    ) -> io::Result<Self> {
        let (groups, size) = (Groups::new(replicas.len()), replicas[0].len());
        let links = clients * groups.count();
        let standby =
            has_standby.then(|| Box::new(Standby::new(replicas.clone(), links, reach, monotonic_ns())));
        let (links, redial) = if has_standby { (links * size, Redial::Same) } else { (links, Redial::Next) };
        let links = Links::start(Wires::new(endpoint, replicas, links)?, groups, size, links, redial, reach)?;
        Ok(Self { links, groups, standby, received: Vec::new(), keeps_alive: false })
    }

    /// Leaves a replica that acknowledges nothing, without waiting for a timeout. That begins with the load:
    /// a move can lose the outcomes of writes, and without those of the first writes there is no run.
    pub const fn keep_alive(&mut self) {
        self.keeps_alive = true;
    }

    /// Lets each client go back to its first replica once that serves again. Needs standby connections.
    pub fn return_home(&mut self) {
        if let Some(standby) = &mut self.standby {
            standby.keep_homes();
        }
    }
}

impl Target for Quic {
    fn retry(&self) -> Retry {
        Retry::SameNumber
    }

    fn binds_sessions(&self) -> bool {
        self.standby.as_ref().is_some_and(|standby| standby.homing.is_some())
    }

    fn groups(&self) -> usize {
        self.groups.count()
    }

    fn links(&self) -> usize {
        self.standby.as_ref().map_or(self.links.len(), |standby| standby.clients())
    }

    fn send(&mut self, link: usize, request: Request) {
        let link = self.standby.as_mut().map_or(link, |standby| standby.ask(link));
        if let Some(homing) = self.standby.as_mut().and_then(|standby| standby.homing.as_mut()) {
            homing.asked(&request);
        }
        self.links.connections.send(link, |sink| request.encode(sink));
    }

    fn redirect(&mut self, link: usize, leader: Option<NodeId>) {
        let group = self.groups.of_number(link);
        if leader.is_none() {
            self.links.connections.suspect_group(group);
        }
        let replicas = &self.links.connections.replicas[group];
        let place = leader.and_then(|leader| replicas.iter().position(|replica| *replica == leader));
        let first = group * replicas.len();
        let Some(standby) = &mut self.standby else {
            return self.links.redirect(link, place.map(|place| first + place));
        };
        standby.redirect(link, place, monotonic_ns());
        standby.redials.drain(..).for_each(|link| self.links.redial(link));
    }

    fn begin_load(&mut self) {
        if self.keeps_alive {
            self.links.connections.keep_alive();
        }
    }

    fn take_returning(&mut self) -> Option<(usize, NodeId)> {
        self.standby.as_mut()?.take_returning()
    }

    async fn receive(&mut self, events: &mut Vec<Event>) {
        let Some(standby) = &mut self.standby else { return self.links.receive(events, None).await };
        loop {
            // The socket is read even if events wait.
            let until_ns = if standby.events.is_empty() { standby.deadline_ns } else { Some(0) };
            self.links.receive(&mut self.received, until_ns).await;
            for event in self.received.drain(..) {
                if let Event::Up { link } = event {
                    self.links.connections.subscribe(link);
                }
                standby.note(event);
            }
            let now_ns = monotonic_ns();
            standby.advance(now_ns);
            for (client, link) in standby.take_probes(now_ns) {
                if let Some(probe) = standby.homing.as_ref().and_then(|homing| homing.probe(client)) {
                    self.links.connections.notify(link, &probe.to_bytes());
                }
            }
            if !standby.events.is_empty() {
                return events.append(&mut standby.events);
            }
        }
    }
}

/// QUIC connections to replicas, by link.
#[derive(Debug)]
pub(super) struct Wires {
    pub(super) endpoint: ClientEndpoint,
    /// By group.
    replicas: Vec<Vec<NodeId>>,
    /// Tells the runtime when the endpoint's socket can be read; `None` in a model.
    socket: Option<AsyncFd<OwnedFd>>,
    /// The present connection of each link.
    present: Vec<Option<LinkId>>,
    /// The place of the replica that each link has dialled last.
    places: Vec<usize>,
    links: FxHashMap<LinkId, usize>,
    arrived: Vec<ClientEvent>,
    keepalive: Option<Keepalive>,
    silence: Silence,
}

impl Wires {
    #[expect(
        deprecated,
        reason = "its successor is unsafe for the sake of types that close or change their descriptor; an OwnedFd does neither"
    )]
    pub(super) fn new(
        endpoint: ClientEndpoint,
        replicas: Vec<Vec<NodeId>>,
        links: usize,
    ) -> io::Result<Self> {
        let register = || AsyncFd::with_interest(endpoint.as_fd().try_clone_to_owned()?, Interest::READABLE);
        let socket = endpoint.port().is_none().then(register).transpose()?;
        let (present, places, links) = (vec![None; links], vec![0; links], FxHashMap::default());
        let (arrived, silence) = (Vec::new(), Silence::default());
        Ok(Self { endpoint, replicas, socket, present, places, links, arrived, keepalive: None, silence })
    }

    pub(super) fn keep_alive(&mut self) {
        self.keepalive.get_or_insert_default();
    }

    /// No replica of a group is known to serve.
    pub(super) fn suspect_group(&mut self, group: usize) {
        let size = self.replicas[group].len();
        (group * size..(group + 1) * size).for_each(|place| self.silence.suspect(place));
    }

    /// Asks the replica to say when it becomes the leader, by an empty frame.
    pub(super) fn subscribe(&mut self, link: usize) {
        self.send(link, |_| {});
        self.expect_nothing(link);
    }

    /// Queues a frame that is not answered. Returns false if there is no connection or no room.
    pub(super) fn notify(&mut self, link: usize, frame: &[u8]) -> bool {
        self.present[link].is_some_and(|id| self.endpoint.send(id, |sink| sink.put(frame)).is_ok())
    }

    /// Queues a frame on a link. If there is no connection or no room, the frame is lost until the driver's timeout.
    pub(super) fn send(&mut self, link: usize, encode: impl FnOnce(&mut FrameSink<'_>)) {
        let sent =
            self.present[link].ok_or(Dropped::NotConnected).and_then(|id| self.endpoint.send(id, encode));
        match sent {
            Ok(()) => {
                if let Some(keepalive) = &mut self.keepalive {
                    keepalive.watch(self.places[link], link);
                }
            }
            Err(reason) => tracing::debug!(link, %reason, "request not sent"),
        }
    }

    fn expect_nothing(&mut self, link: usize) {
        if let Some(keepalive) = &mut self.keepalive {
            keepalive.forget(self.places[link], link);
        }
    }

    /// Ends the connections whose replicas acknowledge nothing.
    fn end_silent(&mut self, events: &mut Vec<Event>) {
        let Some(keepalive) = &mut self.keepalive else { return };
        let Findings { to_ping, broken } =
            keepalive.check(monotonic_ns(), |link| self.endpoint.heard(self.present[link]?));
        for id in to_ping.into_iter().filter_map(|link| self.present[link]) {
            self.endpoint.ping(id);
        }
        for link in broken {
            self.hang_up(link);
            events.push(Event::Down { link });
        }
    }

    fn ping_suspects(&mut self) {
        if self.silence.deadline_ns().is_none() {
            return;
        }
        let heard = |place| {
            (0..self.present.len()).filter(|link| self.places[*link] == place).find_map(|link| {
                let (datagrams, _) = self.endpoint.heard(self.present[link]?)?;
                (datagrams > 0).then_some(Heard { link, datagrams })
            })
        };
        for link in self.silence.take_pings(monotonic_ns(), heard) {
            self.endpoint.ping(self.present[link].expect("the link was heard"));
        }
    }

    /// The link of a connection that has ended.
    fn remove(&mut self, id: LinkId) -> Option<usize> {
        let link = self.links.remove(&id)?;
        self.present[link] = None;
        self.expect_nothing(link);
        Some(link)
    }
}

impl Connections for Wires {
    fn hang_up(&mut self, link: usize) {
        if let Some(id) = self.present[link] {
            self.remove(id);
            self.endpoint.hang_up(id);
        }
    }

    fn dial(&mut self, link: usize, place: usize) {
        let size = self.replicas[0].len();
        match self.endpoint.dial(place / size, self.replicas[place / size][place % size]) {
            Ok(id) => {
                (self.present[link], self.places[link]) = (Some(id), place);
                self.links.insert(id, link);
            }
            // The link dials the next replica after its timeout.
            Err(error) => tracing::warn!(link, place, %error, "cannot dial"),
        }
    }

    fn take(&mut self, events: &mut Vec<Event>) {
        self.ping_suspects();
        self.endpoint.flush();
        self.endpoint.receive(&mut self.arrived);
        let mut arrived = std::mem::take(&mut self.arrived);
        for event in arrived.drain(..) {
            match event {
                ClientEvent::Frame { from, frame } => {
                    if let Some(&link) = self.links.get(&from) {
                        if let Some(keepalive) = &mut self.keepalive {
                            keepalive.answered(self.places[link], link);
                        }
                        events.push(Event::Frame { link, frame });
                    }
                }
                ClientEvent::Up(id) => {
                    events.extend(self.links.get(&id).map(|link| Event::Up { link: *link }))
                }
                ClientEvent::Down { link: id, reason } => {
                    tracing::debug!(%reason, "connection ended");
                    events.extend(self.remove(id).map(|link| Event::Down { link }));
                }
            }
        }
        self.arrived = arrived;
        self.end_silent(events);
    }

    fn time_to_deadline(&self) -> Duration {
        let keepalive_ns = self.keepalive.as_ref().and_then(Keepalive::deadline_ns);
        let ping_ns = keepalive_ns.into_iter().chain(self.silence.deadline_ns()).min();
        let to_ping = ping_ns.map(|at_ns| Duration::from_nanos(at_ns.saturating_sub(monotonic_ns())));
        self.endpoint.time_to_deadline().min(to_ping.unwrap_or(Duration::MAX))
    }

    async fn ready(&mut self) {
        if let Some(port) = self.endpoint.port() {
            return qlab_os::model::task::readable(port).await;
        }
        // This fails only if the runtime ends.
        if let Some(socket) = &self.socket
            && let Ok(mut ready) = socket.readable().await
        {
            ready.clear_ready();
        }
    }
}
