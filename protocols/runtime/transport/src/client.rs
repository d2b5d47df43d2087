//! The network endpoint of a client, used by load generators.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::{Lane, NodeId};
use qlab_os::model::Port;
use quinn_proto::ConnectError;

use crate::connection::{CloseReason, Room};
use crate::device::Device;
use crate::link_id::LinkId;
use crate::network::{Change, Network};
use crate::tls::{Plane, TlsError};
use crate::{Counts, Dropped, FrameSink, Identity, Options, Roster, Socket, StartError, quic};

/// Frames taken from all connections at a time.
const FRAMES_MAX: usize = 1024;

/// Why a connection to a replica could not be begun.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The roster has no such replica.
    #[error("replica {0} is not in the roster")]
    UnknownNode(NodeId),
    /// TLS cannot be set up.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The address cannot be used.
    #[error("cannot dial replica {node}: {source}")]
    Address {
        /// Number of the replica.
        node: NodeId,
        /// What is wrong with its address.
        source: ConnectError,
    },
}

/// An event of a client's connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientEvent {
    /// The connection is established.
    Up(LinkId),
    /// The connection has ended, or could not be established. Requests without an answer will get none.
    Down {
        /// Number of the connection.
        link: LinkId,
        /// Why it ended.
        reason: String,
    },
    /// A frame of a replica, in order.
    Frame {
        /// The connection on which the frame was received.
        from: LinkId,
        /// The frame.
        frame: Bytes,
    },
}

/// The network endpoint of a client: one socket for connections to any number of replicas, which end when it is dropped. Its owner
/// calls [`receive`](Self::receive) and [`flush`](Self::flush) in turns.
#[derive(Debug)]
pub struct ClientEndpoint {
    network: Network,
    identity: Identity,
    /// One for each group of replicas.
    rosters: Vec<Roster>,
    options: Options,
    /// How each replica of a group is dialled, from the first time on.
    configs: BTreeMap<(usize, NodeId), quinn_proto::ClientConfig>,
    readable: VecDeque<LinkId>,
}

impl ClientEndpoint {
    /// Opens the endpoint. Only the options `client_queue_bytes_max` and `link` apply.
    pub fn start(
        socket: Socket,
        identity: Identity,
        roster: Roster,
        options: Options,
    ) -> Result<Self, StartError> {
        let network = Network::open(socket, &identity, None, options.link.clone())?;
        let rosters = vec![roster];
        Ok(Self { network, identity, rosters, options, configs: BTreeMap::new(), readable: VecDeque::new() })
    }

    /// Lets the same socket reach a further cluster. That is the next group; the first is group 0.
    pub fn add_group(&mut self, roster: Roster) {
        self.rosters.push(roster);
    }

    /// Begins to connect to a replica of a group. [`ClientEvent::Up`] or [`ClientEvent::Down`] follows.
    pub fn dial(&mut self, group: usize, node: NodeId) -> Result<LinkId, DialError> {
        let roster = &self.rosters[group];
        let replica = roster.replica(node).ok_or(DialError::UnknownNode(node))?;
        let config = match self.configs.entry((group, node)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => {
                new.insert(quic::client_config(&self.identity, roster, Plane::Client, replica)?).clone()
            }
        };
        let failed = |source| DialError::Address { node, source };
        self.network.dial(config, replica.address).map_err(failed)
    }

    /// Ends a connection. No event of it follows.
    pub fn hang_up(&mut self, link: LinkId) {
        self.network.close(link, CloseReason::Done);
    }

    /// Queues a frame. Never waits: a full queue means that the replica does not keep up; wait for answers and try again.
    pub fn send(&mut self, link: LinkId, encode: impl FnOnce(&mut FrameSink<'_>)) -> Result<(), Dropped> {
        self.network.push(Some(link), Lane::Control, encode)
    }

    /// Asks the replica for an acknowledgement. Returns what [`heard`](Self::heard) does.
    pub fn ping(&mut self, link: LinkId) -> Option<(u64, Duration)> {
        self.network.get(link)?.quic.ping();
        self.heard(link)
    }

    /// The datagrams that the replica has sent on this connection, and the round-trip time.
    pub fn heard(&mut self, link: LinkId) -> Option<(u64, Duration)> {
        self.network.heard(link)
    }

    /// Appends what has arrived to `events`. Never waits.
    pub fn receive(&mut self, events: &mut Vec<ClientEvent>) {
        self.network.receive();
        while let Some(change) = self.network.change() {
            match change {
                Change::Up(link) => {
                    if let Some(connection) = self.network.get(link) {
                        connection.open(Plane::Client, &self.options);
                        events.push(ClientEvent::Up(link));
                    }
                }
                Change::Down(link, reason) => {
                    events.push(ClientEvent::Down { link, reason: reason.to_string() });
                }
            }
        }
        while let Some(link) = self.network.readable() {
            self.readable.push_back(link);
        }
        let end = events.len() + FRAMES_MAX;
        while events.len() < end
            && let Some(from) = self.readable.pop_front()
        {
            let room = Room::for_frames(end - events.len());
            if self.network.read(from, room, |_, frame| events.push(ClientEvent::Frame { from, frame })) {
                self.readable.push_back(from);
            }
        }
    }

    /// Sends everything that is queued.
    pub fn flush(&mut self) {
        self.network.flush();
    }

    /// Time until [`receive`](Self::receive) must be called, even if nothing arrives at the [socket](AsFd). Zero if there is
    /// something to do at once, [`Duration::MAX`] if there is nothing.
    #[must_use]
    pub fn time_to_deadline(&self) -> Duration {
        if self.is_ready() { Duration::ZERO } else { self.network.time_to_deadline() }
    }

    fn is_ready(&self) -> bool {
        !self.readable.is_empty() || self.network.is_ready()
    }

    /// Blocks until there is something to [`receive`](Self::receive), `other` can be read, or `time_max` has passed.
    pub fn wait(&self, other: Option<BorrowedFd<'_>>, time_max: Duration) {
        if !self.is_ready() {
            self.network.wait(other, time_max);
        }
    }

    /// The socket, if it is that of a model.
    pub const fn port(&self) -> Option<&Port> {
        if let Device::Modelled(port) = self.network.device() { Some(port) } else { None }
    }

    /// Counts since the endpoint started.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.network.counts()
    }
}

/// Tells the other sides that all connections end.
impl Drop for ClientEndpoint {
    fn drop(&mut self) {
        self.network.close_all();
    }
}

impl AsFd for ClientEndpoint {
    fn as_fd(&self) -> BorrowedFd<'_> {
        let Device::Real(socket, _) = self.network.device() else {
            panic!("a modelled socket has no descriptor")
        };
        socket.as_fd()
    }
}
