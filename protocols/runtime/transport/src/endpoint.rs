//! The network endpoint of a replica.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::{Lane, NodeId, NodeSet};

use crate::admission::Admission;
use crate::connection::{CloseReason, Room};
use crate::counters::Refused;
use crate::dialer::Dialer;
use crate::link_id::LinkId;
use crate::network::{Change, Network, clock};
use crate::options::Options;
use crate::tls::{Plane, TlsError};
use crate::{Counts, Dropped, FrameSink, Identity, Role, Roster, Socket, UnderWay, tls};

/// Why an endpoint does not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The roster has no replica with this identity's key.
    #[error(
        "the roster of cluster {1} lists no replica with key {0}; add the key, or load a key that is listed"
    )]
    NotAReplica(crate::Fingerprint, String),
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The socket cannot be used.
    #[error("UDP socket: {0}")]
    Socket(#[from] io::Error),
}

/// An event of the network for the host. Senders are authenticated by their keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// A connection to a replica is established.
    PeerUp(NodeId),
    /// The connection to a replica has ended. The transport establishes it anew.
    PeerDown(NodeId),
    /// A frame from a replica. Frames of one lane arrive in order, except for datagrams.
    Peer {
        /// The sender.
        from: NodeId,
        /// The lane on which the frame was sent.
        lane: Lane,
        /// The frame.
        frame: Bytes,
    },
    /// A client has connected.
    ClientUp {
        /// Number of the connection.
        client: LinkId,
        /// The client's position in the roster's list of clients.
        index: usize,
    },
    /// A client's connection has ended. No frame follows from it.
    ClientDown(LinkId),
    /// A frame from a client, in order.
    Client {
        /// The connection on which the frame was received.
        from: LinkId,
        /// The frame.
        frame: Bytes,
    },
}

/// The network endpoint of a replica. Its owner calls [`receive`](Self::receive) and [`flush`](Self::flush) in turns.
#[derive(Debug)]
pub struct Endpoint {
    me: NodeId,
    roster: Arc<Roster>,
    options: Options,
    network: Network,
    /// The connection to each replica.
    peers: BTreeMap<NodeId, LinkId>,
    /// Keeps up the connections to replicas with a higher number.
    dialers: Vec<Dialer>,
    /// Connected clients, by their positions in the roster.
    clients: BTreeMap<LinkId, usize>,
    /// Changes of connections for the host.
    changes: VecDeque<Arrival>,
    /// Connections with frames to read, in turn.
    readable_peers: VecDeque<(LinkId, NodeId)>,
    readable_clients: VecDeque<LinkId>,
    /// What each call of `receive` may take from clients.
    client_room: Room,
    /// A client is not read while more bytes wait in its queue, and is listed here meanwhile.
    answer_bytes_max: usize,
    /// The clients for which more than that waits.
    backed_up_clients: BTreeSet<LinkId>,
    stalled_clients: Vec<LinkId>,
}

impl Endpoint {
    /// Starts to serve and to dial. The identity's key determines which replica this is.
    pub fn start(
        socket: Socket,
        identity: Identity,
        roster: Roster,
        options: Options,
    ) -> Result<Self, StartError> {
        let fingerprint = identity.fingerprint();
        let Some(Role::Replica(me)) = roster.role(fingerprint) else {
            return Err(StartError::NotAReplica(fingerprint, roster.cluster().to_owned()));
        };
        let roster = Arc::new(roster);
        let crypto = Arc::new(tls::serving(&identity, &roster)?);
        let admission = Admission::new(roster.replicas().iter().map(|replica| replica.address));
        let network = Network::open(socket, &identity, Some((crypto, admission)), options.link.clone())?;
        let higher = roster.replicas().iter().filter(|replica| replica.node > me);
        let dialers =
            higher.map(|replica| Dialer::new(&identity, &roster, me, replica)).collect::<Result<_, _>>()?;
        Ok(Self {
            me,
            roster,
            options,
            network,
            peers: BTreeMap::new(),
            dialers,
            clients: BTreeMap::new(),
            changes: VecDeque::new(),
            readable_peers: VecDeque::new(),
            readable_clients: VecDeque::new(),
            client_room: Room::for_frames(usize::MAX),
            answer_bytes_max: usize::MAX,
            backed_up_clients: BTreeSet::new(),
            stalled_clients: Vec::new(),
        })
    }

    /// Number of this replica.
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.me
    }

    /// The address at which the endpoint listens.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.network.local_address()
    }

    /// Appends what has arrived to `burst`, up to `max` arrivals. Never waits. Peers and clients get half of the room each; what one
    /// of them does not use is available to the other. What is not taken stays with QUIC, whose flow control then stops the senders.
    pub fn receive(&mut self, burst: &mut Vec<Arrival>, max: usize) {
        self.network.receive();
        let now = clock();
        self.dialers.iter_mut().for_each(|dialer| dialer.dial_if_due(&mut self.network, now));
        self.note_changes();
        let end = burst.len() + max;
        // The host must know of a connection before it gets its frames.
        burst.extend(self.changes.drain(..max.min(self.changes.len())));
        if self.changes.is_empty() {
            self.read_peers(burst, end - max / 2);
            self.read_clients(burst, end);
            self.read_peers(burst, end);
        }
    }

    /// Limits what each call of [`receive`](Self::receive) takes from clients. The other frames stay with QUIC. Those of
    /// peers still arrive.
    pub const fn limit_clients(&mut self, room: Room) {
        self.client_room = room;
    }

    /// Reads nothing from a client for whom more than these bytes wait.
    pub const fn limit_answers(&mut self, bytes: usize) {
        self.answer_bytes_max = bytes;
    }

    /// Queues a frame for a replica. Never waits: without a connection or room in the queue, the frame is dropped and counted.
    /// Protocols may ignore the error, because they retransmit what matters. `encode` runs at most once.
    pub fn send(
        &mut self,
        to: NodeId,
        lane: Lane,
        encode: impl FnOnce(&mut FrameSink<'_>),
    ) -> Result<(), Dropped> {
        let link = self.peers.get(&to).copied();
        self.network.push(link, lane, encode)
    }

    /// Queues an answer for a client. Never waits: a client whose queue is full does not read its answers and is disconnected.
    pub fn reply(&mut self, to: LinkId, encode: impl FnOnce(&mut FrameSink<'_>)) -> Result<(), Dropped> {
        let queued = self.network.push(Some(to), Lane::Control, encode);
        if queued == Err(Dropped::QueueFull) {
            self.cut_off_client(to, Refused::SlowClient, CloseReason::SlowClient);
        } else if self.network.queued_bytes(to) > self.answer_bytes_max {
            self.backed_up_clients.insert(to);
        }
        queued
    }

    /// The clients for which more bytes wait than [`limit_answers`](Self::limit_answers) allows.
    #[must_use]
    pub const fn backed_up_clients(&self) -> &BTreeSet<LinkId> {
        &self.backed_up_clients
    }

    /// Bytes in the queue of a client's connection.
    pub fn queued_bytes(&mut self, client: LinkId) -> usize {
        self.network.queued_bytes(client)
    }

    /// What was flushed to a replica and is not acknowledged; `None` without a connection.
    pub fn under_way(&mut self, to: NodeId) -> Option<UnderWay> {
        self.network.under_way(*self.peers.get(&to)?)
    }

    /// Sends everything that is queued.
    pub fn flush(&mut self) {
        self.network.flush();
        if self.backed_up_clients.is_empty() {
            return;
        }
        self.backed_up_clients.retain(|client| self.network.queued_bytes(*client) > self.answer_bytes_max);
        let has_room = |client: &mut LinkId| !self.backed_up_clients.contains(client);
        self.readable_clients.extend(self.stalled_clients.extract_if(.., has_room));
    }

    /// Blocks until there is something to [`receive`](Self::receive), `other` can be read, or `time_max` has passed.
    pub fn wait(&self, other: Option<BorrowedFd<'_>>, time_max: Duration) {
        let has_frames = !self.readable_peers.is_empty()
            || self.client_room.is_open() && !self.readable_clients.is_empty();
        if !has_frames && self.changes.is_empty() {
            let dials = self.dialers.iter().filter_map(Dialer::due);
            let dial = dials.min().map(|at| at.saturating_duration_since(clock()));
            self.network.wait(other, dial.into_iter().fold(time_max, Duration::min));
        }
    }

    /// Replicas to which there is a connection now.
    #[must_use]
    pub fn connected(&self) -> NodeSet {
        self.peers.keys().copied().collect()
    }

    /// Closes the connection to a replica that sent an invalid frame. It is then established anew.
    pub fn reject_peer(&mut self, node: NodeId) {
        if let Some(link) = self.peers.get(&node).copied() {
            self.network.counts.refused(Refused::BadFrame);
            self.network.close(link, CloseReason::BadFrame);
            self.ended(link);
        }
    }

    /// Closes the connection of a client that sent an invalid frame.
    pub fn reject_client(&mut self, client: LinkId) {
        self.cut_off_client(client, Refused::BadFrame, CloseReason::BadFrame);
    }

    /// Counts since the endpoint started.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.network.counts()
    }

    /// The time in which a connection had a full congestion window, since the endpoint started.
    #[must_use]
    pub fn congested_ns(&self) -> u64 {
        self.network.meter.total_ns()
    }

    /// Closes all connections and waits until the other sides are notified.
    pub fn close(mut self) {
        self.network.shut_down();
    }

    fn note_changes(&mut self) {
        while let Some(change) = self.network.change() {
            match change {
                Change::Up(link) => self.admit(link),
                Change::Down(link, reason) => {
                    tracing::debug!(%reason, "connection ended");
                    self.ended(link);
                }
            }
        }
        while let Some(link) = self.network.readable() {
            match self.peers.iter().find(|(_, peer)| **peer == link) {
                Some((node, _)) => self.readable_peers.push_back((link, *node)),
                None => self.readable_clients.push_back(link),
            }
        }
    }

    /// Serves a connection if its key may use the negotiated plane, and closes it otherwise.
    fn admit(&mut self, link: LinkId) {
        let Some(connection) = self.network.get(link) else { return };
        let is_dialed = connection.quic.side().is_client();
        match tls::proven(&connection.quic, &self.roster) {
            // The replica with the lower number dials. So there is only one connection between two replicas.
            Some((Role::Replica(node), Plane::Peer)) if is_dialed == (node > self.me) => {
                connection.open(Plane::Peer, &self.options);
                self.admit_peer(link, node);
            }
            Some((Role::Client(index), Plane::Client)) => self.admit_client(link, index),
            _ => self.refuse(link, Refused::WrongPlane, CloseReason::WrongPlane),
        }
    }

    fn refuse(&mut self, link: LinkId, refused: Refused, reason: CloseReason) {
        tracing::warn!(?refused, "connection refused");
        self.network.counts.refused(refused);
        self.network.close(link, reason);
        self.ended(link);
    }

    /// Makes this the connection to `node`. An older one is closed: the peer dials again only after it has lost the older one.
    fn admit_peer(&mut self, link: LinkId, node: NodeId) {
        if let Some(older) = self.peers.get(&node).copied() {
            self.network.close(older, CloseReason::Superseded);
            self.ended(older);
        }
        self.peers.insert(node, link);
        tracing::info!(peer = %node, "peer connected");
        self.changes.push_back(Arrival::PeerUp(node));
    }

    fn admit_client(&mut self, link: LinkId, index: usize) {
        if !self.make_room_for(index) {
            return self.refuse(link, Refused::Overload, CloseReason::Overload);
        }
        if let Some(connection) = self.network.get(link) {
            connection.open(Plane::Client, &self.options);
        }
        self.clients.insert(link, index);
        self.changes.push_back(Arrival::ClientUp { client: link, index });
    }

    /// Whether there is room for a connection of the client at `index`, perhaps after another one was closed: the oldest connection
    /// of the client with the most connections, if that client is left with at least as many. So each client can have its share of
    /// the connections, whatever the others do.
    fn make_room_for(&mut self, index: usize) -> bool {
        if self.clients.len() < self.options.clients_max {
            return true;
        }
        let mut by_client = BTreeMap::<usize, Vec<LinkId>>::new();
        for (link, client) in &self.clients {
            by_client.entry(*client).or_default().push(*link);
        }
        let own = by_client.get(&index).map_or(0, Vec::len);
        let most = by_client.into_values().max_by_key(Vec::len).filter(|most| most.len() > own + 1);
        // Numbers of connections ascend.
        let Some(oldest) = most.map(|most| most[0]) else { return false };
        self.network.close(oldest, CloseReason::Overload);
        self.ended(oldest);
        true
    }

    fn cut_off_client(&mut self, client: LinkId, refused: Refused, reason: CloseReason) {
        if self.clients.contains_key(&client) {
            self.network.counts.refused(refused);
            self.network.close(client, reason);
            self.ended(client);
        }
    }

    /// Notifies the host and the dialers that a connection has ended.
    fn ended(&mut self, link: LinkId) {
        let now = clock();
        self.dialers.iter_mut().for_each(|dialer| dialer.ended(link, now));
        if self.clients.remove(&link).is_some() {
            self.changes.push_back(Arrival::ClientDown(link));
        }
        let peer = self.peers.iter().find(|(_, peer)| **peer == link).map(|(node, _)| *node);
        if let Some(node) = peer {
            self.peers.remove(&node);
            tracing::info!(peer = %node, "peer disconnected");
            self.changes.push_back(Arrival::PeerDown(node));
        }
    }

    fn read_peers(&mut self, burst: &mut Vec<Arrival>, end: usize) {
        while burst.len() < end
            && let Some((link, from)) = self.readable_peers.pop_front()
        {
            let room = Room::for_frames(end - burst.len());
            if self.network.read(link, room, |lane, frame| burst.push(Arrival::Peer { from, lane, frame })) {
                self.readable_peers.push_back((link, from));
            }
        }
    }

    fn read_clients(&mut self, burst: &mut Vec<Arrival>, end: usize) {
        let mut room = Room { frames: self.client_room.frames.min(end - burst.len()), ..self.client_room };
        while room.is_open()
            && let Some(from) = self.readable_clients.pop_front()
        {
            if self.backed_up_clients.contains(&from) {
                self.stalled_clients.push(from);
                continue;
            }
            let has_more = self.network.read(from, room, |_, frame| {
                room.take(&frame);
                burst.push(Arrival::Client { from, frame });
            });
            if has_more {
                self.readable_clients.push_back(from);
            }
        }
    }
}
