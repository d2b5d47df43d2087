//! All QUIC connections of one UDP socket, driven by the loop of their owner.
//!
//! In each turn the owner calls [`Network::receive`], reads and queues frames, and calls [`Network::flush`]. Nothing happens between
//! these calls. [`Network::wait`] blocks until there is something to do.

mod accepting;
mod restarts;
mod sending;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fmt, io};

use bytes::Bytes;
use qlab_kernel::Lane;
pub(crate) use qlab_os::clock::now as clock;
use qlab_os::model::{self, Work};
use quinn_proto::crypto::rustls::QuicServerConfig;
use quinn_proto::{
    ConnectError, ConnectionError, ConnectionHandle, DatagramEvent, Event, Incoming, StreamEvent,
    TransportConfig,
};

use crate::admission::Admission;
use crate::congestion::CongestionMeter;
use crate::connection::{CloseReason, Connection, Room};
use crate::counters::{Counts, Refused};
use crate::device::Device;
use crate::link::LinkControl;
use crate::link_id::LinkId;
use crate::path_mtus::PathMtus;
use crate::shared_configs::{Route, SharedConfigs};
use crate::tuning::{
    ACCEPTS_PER_TURN, BOUNDED_TURNS_MAX, INITIAL_MTU_BYTES, LINK_RETRY, RECEIVES_PER_TURN, Side, Tuning,
    connections_per_turn, transport,
};
use crate::udp::{Received, Udp};
use crate::waiting::Waiting;
use crate::{Dropped, FrameSink, Identity, Socket, UnderWay, quic};

/// With more timers, those that are no longer wanted stay until they expire.
const TIDIED_TIMERS_MAX: usize = 512;
/// Longest wait for closed connections to drain. QUIC waits for three probe timeouts, and those include a pause of this process.
const DRAIN_TIME_MAX: Duration = Duration::from_millis(200);

/// A change of a connection.
#[derive(Debug)]
pub(crate) enum Change {
    /// The handshake is finished.
    Up(LinkId),
    /// The connection is lost, was closed by the other side, or could not be established.
    Down(LinkId, ConnectionError),
}

/// The connections of a socket.
pub(crate) struct Network {
    udp: Udp,
    quic: quinn_proto::Endpoint,
    /// By the number that QUIC gives to a connection, which it uses again.
    connections: Vec<Option<(LinkId, Connection)>>,
    started: u64,
    /// Connections with something to do in this turn.
    active: Vec<LinkId>,
    waiting: Waiting,
    /// When to look at which connection. An entry may be outdated.
    timers: BinaryHeap<Reverse<(Instant, LinkId)>>,
    changes: VecDeque<Change>,
    readable: VecDeque<LinkId>,
    /// How connections are accepted; `None` for a client.
    accepts: Option<Arc<QuicServerConfig>>,
    tuning: Tuning,
    mtus: PathMtus,
    configs: SharedConfigs,
    pub(crate) meter: CongestionMeter,
    handshakes: usize,
    /// The handshakes that other nodes have asked for, and that wait for their turn.
    incoming: VecDeque<Incoming>,
    /// The nodes that have reset a connection in this turn.
    restarted: Vec<SocketAddr>,
    /// Datagrams that were read from the socket, and wait for their turn.
    received: VecDeque<Received>,
    /// Whether the last turn has taken everything that had arrived.
    is_drained: bool,
    /// Turns in a row that have left datagrams behind.
    turns_behind: u32,
    /// When the last turn began.
    received_at: Instant,
    packet: Vec<u8>,
    pub(crate) counts: Counts,
}

impl Network {
    /// Without `accepts`, connections can only be dialled.
    pub(crate) fn open(
        socket: Socket,
        identity: &Identity,
        accepts: Option<(Arc<QuicServerConfig>, Admission)>,
        link: Option<LinkControl>,
    ) -> io::Result<Self> {
        let (crypto, admission) = accepts.unzip();
        let config = Arc::new(quic::endpoint_config(identity, socket.datagram_bytes_max));
        let udp = Udp::new(socket.bound, socket.tuning.queue_bytes(), admission, link, clock())?;
        // This configuration is replaced for each connection, once its remote address is known.
        let address = udp.device.local_address()?;
        let transport =
            || transport((address, INITIAL_MTU_BYTES), Side::AcceptingReplica, socket.tuning, &socket.meter);
        let server = crypto.clone().map(|crypto| Arc::new(quic::server_config(crypto, transport())));
        let seed = model::seeded_bytes();
        let quic = quinn_proto::Endpoint::new(config, server, udp.device.can_discover_mtu(), seed);
        Ok(Self {
            udp,
            quic,
            connections: Vec::new(),
            started: 0,
            active: Vec::new(),
            waiting: Waiting::default(),
            timers: BinaryHeap::new(),
            changes: VecDeque::new(),
            readable: VecDeque::new(),
            accepts: crypto,
            tuning: socket.tuning,
            mtus: PathMtus::default(),
            configs: SharedConfigs::default(),
            meter: socket.meter,
            handshakes: 0,
            incoming: VecDeque::new(),
            restarted: Vec::new(),
            received: VecDeque::new(),
            is_drained: true,
            turns_behind: 0,
            received_at: clock(),
            packet: Vec::new(),
            counts: Counts::default(),
        })
    }

    pub(crate) fn local_address(&self) -> io::Result<SocketAddr> {
        self.udp.device.local_address()
    }

    /// Begins a handshake. [`Change::Up`] or [`Change::Down`] follows.
    pub(crate) fn dial(
        &mut self,
        mut config: quinn_proto::ClientConfig,
        address: SocketAddr,
    ) -> Result<LinkId, ConnectError> {
        let now = clock();
        let side = if self.accepts.is_some() { Side::DiallingReplica } else { Side::Client };
        config.transport_config(self.transport_to(address, side));
        let (handle, connection) = self.quic.connect(now, config, address, quic::SERVER_NAME)?;
        Ok(self.add(handle, connection, now))
    }

    /// The connection, if it exists. It is driven in this turn.
    pub(crate) fn get(&mut self, link: LinkId) -> Option<&mut Connection> {
        let connection = find(&mut self.connections, link)?;
        activate(&mut self.active, link, connection);
        Some(connection)
    }

    /// Ends a connection. No [`Change`] follows.
    pub(crate) fn close(&mut self, link: LinkId, reason: CloseReason) {
        if let Some(connection) = self.get(link)
            && !connection.is_closed
        {
            let was_handshake = connection.handshake_until.is_some();
            connection.close(reason, clock());
            self.handshakes -= usize::from(was_handshake);
        }
    }

    /// Takes what has arrived, usually for up to [`connections_per_turn`] connections, and lets timers expire.
    pub(crate) fn receive(&mut self) {
        let now = clock();
        let end = if self.turns_behind < BOUNDED_TURNS_MAX {
            self.active.len() + connections_per_turn(self.quic.open_connections())
        } else {
            usize::MAX
        };
        self.received_at = now;
        self.take_received(end, now);
        for _ in 0..RECEIVES_PER_TURN {
            self.is_drained =
                self.received.is_empty() && self.udp.receive(now, &mut self.received, &mut self.counts);
            self.take_received(end, now);
            if self.is_drained || self.active.len() >= end {
                break;
            }
        }
        for _ in 0..ACCEPTS_PER_TURN {
            let Some(incoming) = self.incoming.pop_front() else { break };
            self.accept(incoming, now);
        }
        self.is_drained &= self.received.is_empty();
        self.turns_behind = if self.is_drained { 0 } else { self.turns_behind.saturating_add(1) };
        self.is_drained &= self.incoming.is_empty();
        self.expire(now);
        for at in 0..self.active.len() {
            self.process(self.active[at]);
        }
        while let Some(remote) = self.restarted.pop() {
            self.end_silent(remote, now);
        }
    }

    /// The next change of a connection.
    pub(crate) fn change(&mut self) -> Option<Change> {
        self.changes.pop_front()
    }

    /// The next connection that became readable.
    pub(crate) fn readable(&mut self) -> Option<LinkId> {
        self.readable.pop_front()
    }

    /// Takes frames that have arrived on a connection, up to `room`. Returns whether there may be more. If not, the connection is
    /// reported as readable when more arrives.
    pub(crate) fn read(&mut self, link: LinkId, room: Room, mut take: impl FnMut(Lane, Bytes)) -> bool {
        let Some(connection) = find(&mut self.connections, link).filter(|it| !it.is_closed) else {
            return false;
        };
        // Reading may open a window, which the other side must be told.
        activate(&mut self.active, link, connection);
        let (plane, counts) = (connection.plane(), &mut self.counts);
        let read = connection.read(room, |lane, frame| {
            counts.received(plane, lane, frame.len());
            take(lane, frame);
        });
        match read {
            Ok(more) => {
                connection.is_readable = more;
                more
            }
            Err(violation) => {
                tracing::warn!(remote = %connection.quic.remote_address(), %violation, "connection cut off");
                let (reason, refused) = violation.reasons();
                refused.into_iter().for_each(|refused| counts.refused(refused));
                self.close(link, reason);
                self.changes.push_back(Change::Down(link, ConnectionError::LocallyClosed));
                false
            }
        }
    }

    /// Queues a frame on a connection. If it cannot be queued, it is counted and lost.
    pub(crate) fn push(
        &mut self,
        link: Option<LinkId>,
        lane: Lane,
        encode: impl FnOnce(&mut FrameSink<'_>),
    ) -> Result<(), Dropped> {
        let connection = link.and_then(|link| Some((link, find(&mut self.connections, link)?)));
        let queued = connection.ok_or(Dropped::NotConnected).and_then(|(link, connection)| {
            let bytes = connection.push(lane, encode)?;
            activate(&mut self.active, link, connection);
            self.counts.sent(connection.plane(), lane, bytes);
            Ok(())
        });
        queued.inspect_err(|reason| self.counts.dropped(*reason))
    }

    pub(crate) fn queued_bytes(&mut self, link: LinkId) -> usize {
        find(&mut self.connections, link).map_or(0, |connection| connection.queued_bytes())
    }

    pub(crate) fn heard(&mut self, link: LinkId) -> Option<(u64, Duration)> {
        let quic = &find(&mut self.connections, link)?.quic;
        Some((quic.stats().udp_rx.datagrams, quic.rtt()))
    }

    pub(crate) fn under_way(&mut self, link: LinkId) -> Option<UnderWay> {
        find(&mut self.connections, link).map(Connection::under_way)
    }

    /// Sends everything that is queued, as far as the windows allow.
    pub(crate) fn flush(&mut self) {
        let now = clock();
        let is_link_full = !self.waiting.is_empty();
        self.transmit_active(now);
        if is_link_full {
            self.transmit_waiting(now);
        }
        self.udp.flush(now, &mut self.counts);
        self.put_off_timers();
    }

    /// Removes the first timers while they are no longer wanted. Each would wake an idle process for nothing, twice for every heartbeat.
    /// That leaves other unwanted timers further back, so a busy process, which soon has many, lets them expire instead.
    fn put_off_timers(&mut self) {
        while self.timers.len() < TIDIED_TIMERS_MAX
            && let Some(Reverse((at, link))) = self.timers.peek().copied()
        {
            let connection = find(&mut self.connections, link).filter(|it| it.wake_at == Some(at));
            let Some(connection) = connection else {
                self.timers.pop();
                continue;
            };
            let deadline = connection.deadline();
            if deadline.is_some_and(|deadline| deadline <= at) {
                return;
            }
            self.timers.pop();
            connection.wake_at = None;
            schedule(&mut self.timers, link, &mut connection.wake_at, deadline);
        }
    }

    /// Time until a timer expires or a datagram of an emulated link is due; [`Duration::MAX`] if there is none.
    pub(crate) fn time_to_deadline(&self) -> Duration {
        let timer = self.timers.peek().map(|Reverse((at, _))| *at);
        let deadline = timer.into_iter().chain(self.udp.deadline()).min();
        let time = deadline.map_or(Duration::MAX, |at| at.saturating_duration_since(clock()));
        if self.waiting.is_empty() { time } else { time.min(LINK_RETRY) }
    }

    /// Blocks until something arrives, `other` can be read, a timer of this network expires, or `time_max` has passed.
    pub(crate) fn wait(&self, other: Option<BorrowedFd<'_>>, time_max: Duration) {
        if !self.is_ready() {
            self.udp.device.wait(other, time_max.min(self.time_to_deadline()));
        }
    }

    /// Whether there is something to do at once.
    pub(crate) fn is_ready(&self) -> bool {
        let may_send = !self.waiting.is_empty() && self.udp.is_known_to_have_room();
        !self.active.is_empty() || !self.changes.is_empty() || !self.is_drained || may_send
    }

    pub(crate) const fn device(&self) -> &Device {
        &self.udp.device
    }

    /// Counts since the network was opened.
    pub(crate) fn counts(&self) -> Counts {
        let open = self
            .connections
            .iter()
            .flatten()
            .map(|(_, connection)| connection.quic.stats().path.lost_packets);
        Counts { quic_packets_lost: self.counts.quic_packets_lost + open.sum::<u64>(), ..self.counts }
    }

    /// Closes all connections, and tells the other sides once.
    pub(crate) fn close_all(&mut self) {
        let links: Vec<LinkId> = self.connections.iter().flatten().map(|(link, _)| *link).collect();
        links.into_iter().for_each(|link| self.close(link, CloseReason::Done));
        self.flush();
    }

    /// Closes all connections, and answers for a short time, in case the other sides have not noticed.
    pub(crate) fn shut_down(&mut self) {
        for incoming in self.incoming.drain(..) {
            self.quic.ignore(incoming);
        }
        self.quic.set_server_config(None);
        self.close_all();
        let began = clock();
        while self.quic.open_connections() > 0
            && let Some(left) = DRAIN_TIME_MAX.checked_sub(clock() - began)
        {
            self.wait(None, left);
            self.receive();
            self.flush();
        }
    }

    fn transport_to(&mut self, remote: SocketAddr, side: Side) -> Arc<TransportConfig> {
        let route = Route { remote: remote.ip(), mtu_bytes: self.mtus.of(remote.ip()), side };
        self.configs
            .get_or_make(route, || transport((remote, route.mtu_bytes), side, self.tuning, &self.meter))
    }

    fn add(&mut self, handle: ConnectionHandle, quic: quinn_proto::Connection, now: Instant) -> LinkId {
        // Each side of a handshake signs, verifies, and exchanges a key.
        model::count(Work::Signatures(3));
        self.started += 1;
        let link = LinkId::new(self.started, handle.0);
        let place = link.place();
        if self.connections.len() <= place {
            self.connections.resize_with(place + 1, || None);
        }
        let mut connection = Connection::new(quic, now);
        activate(&mut self.active, link, &mut connection);
        self.connections[place] = Some((link, connection));
        self.handshakes += 1;
        link
    }

    /// Takes datagrams in their order until `active_max` connections are active.
    fn take_received(&mut self, active_max: usize, now: Instant) {
        while self.active.len() < active_max
            && let Some(datagram) = self.received.pop_front()
        {
            self.take(datagram, now);
        }
    }

    fn take(&mut self, datagram: Received, now: Instant) {
        let Received { source, destination, ecn, contents } = datagram;
        let ecn = ecn.and_then(|ecn| quinn_proto::EcnCodepoint::from_bits(ecn as u8));
        let bytes = contents.len();
        self.packet.clear();
        match self.quic.handle(now, source, destination, ecn, contents, &mut self.packet) {
            Some(DatagramEvent::ConnectionEvent(handle, event)) => {
                if let Some(Some((link, connection))) = self.connections.get_mut(handle.0) {
                    activate(&mut self.active, *link, connection);
                    connection.heard_at = now;
                    connection.quic.handle_event(event);
                    connection.note_datagram(bytes, self.tuning.connection_window_bytes());
                }
            }
            Some(DatagramEvent::NewConnection(incoming)) => self.admit(incoming, now),
            Some(DatagramEvent::Response(transmit)) => self.send(&transmit, now),
            None => {}
        }
    }

    fn expire(&mut self, now: Instant) {
        while let Some(Reverse((at, link))) = self.timers.peek().copied()
            && at <= now
        {
            self.timers.pop();
            let Some(connection) = find(&mut self.connections, link).filter(|it| it.wake_at == Some(at))
            else {
                continue;
            };
            connection.wake_at = None;
            // Most timers have been cancelled or put off since they were set.
            let deadline = connection.deadline();
            if deadline.is_none_or(|at| at > now) {
                schedule(&mut self.timers, link, &mut connection.wake_at, deadline);
                continue;
            }
            activate(&mut self.active, link, connection);
            if connection.quic.poll_timeout().is_some_and(|at| at <= now) {
                connection.quic.handle_timeout(now);
            }
            if connection.handshake_until.is_some_and(|at| at <= now) {
                self.counts.refused(Refused::HandshakeTimeout);
                self.close(link, CloseReason::Timeout);
                self.changes.push_back(Change::Down(link, ConnectionError::TimedOut));
            }
        }
    }

    /// Processes the events of a connection.
    fn process(&mut self, link: LinkId) {
        let Some(connection) = find(&mut self.connections, link) else { return };
        while let Some(event) = connection.quic.poll() {
            match event {
                // After a pause, the last packet of a handshake and its deadline come in one turn.
                Event::Connected if !connection.is_closed => {
                    connection.handshake_until = None;
                    self.handshakes -= 1;
                    self.counts.connections += 1;
                    if connection.quic.side().is_server() {
                        self.udp.refund(connection.quic.remote_address());
                    }
                    self.changes.push_back(Change::Up(link));
                }
                Event::ConnectionLost { reason } if !connection.is_closed => {
                    if connection.handshake_until.is_some() {
                        self.handshakes -= 1;
                        self.counts.refused(quic::refusal(&reason));
                    }
                    if reason == ConnectionError::Reset && self.accepts.is_none() {
                        self.restarted.push(connection.quic.remote_address());
                    }
                    connection.end();
                    self.changes.push_back(Change::Down(link, reason));
                }
                Event::Stream(StreamEvent::Opened { dir }) => connection.accept_streams(dir),
                Event::Stream(StreamEvent::Readable { id }) => connection.stream_is_readable(id),
                Event::DatagramReceived => connection.has_datagrams = true,
                // What waits is written in the next flush, whether a stream was blocked or not.
                _ => {}
            }
        }
        let mtu_bytes = connection.quic.current_mtu();
        if mtu_bytes != connection.mtu_bytes && connection.may_wait() {
            self.mtus.note(connection.quic.remote_address().ip(), connection.mtu_bytes, mtu_bytes);
            connection.mtu_bytes = mtu_bytes;
        }
        if connection.has_frames() && !connection.is_readable {
            connection.is_readable = true;
            self.readable.push_back(link);
        }
        while let Some(event) = connection.quic.poll_endpoint_events() {
            let is_last = event.is_drained();
            if let Some(answer) = self.quic.handle_event(ConnectionHandle(link.place()), event) {
                connection.quic.handle_event(answer);
            }
            if is_last {
                self.counts.quic_packets_lost += connection.quic.stats().path.lost_packets;
                self.connections[link.place()] = None;
                return;
            }
        }
    }

    fn send(&mut self, transmit: &quinn_proto::Transmit, now: Instant) {
        self.udp.send(&quic::udp_transmit(transmit, &self.packet), now, &mut self.counts);
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network")
            .field("udp", &self.udp)
            .field("counts", &self.counts)
            .finish_non_exhaustive()
    }
}

fn find(connections: &mut [Option<(LinkId, Connection)>], link: LinkId) -> Option<&mut Connection> {
    let (id, connection) = connections.get_mut(link.place())?.as_mut()?;
    (*id == link).then_some(connection)
}

/// Sets a timer for a connection's deadline, unless its timer `wake_at` is earlier.
fn schedule(
    timers: &mut BinaryHeap<Reverse<(Instant, LinkId)>>,
    link: LinkId,
    wake_at: &mut Option<Instant>,
    deadline: Option<Instant>,
) {
    if let Some(at) = deadline
        && wake_at.is_none_or(|wake_at| at < wake_at)
    {
        *wake_at = Some(at);
        timers.push(Reverse((at, link)));
    }
}

fn activate(active: &mut Vec<LinkId>, link: LinkId, connection: &mut Connection) {
    if !connection.is_active {
        connection.prefetch();
        connection.is_active = true;
        active.push(link);
    }
}
