//! QUIC between authenticated nodes: identities, lanes, framing, limits, the emulated link.
//!
//! An endpoint has no thread, task or lock of its own. Its owner's loop calls `receive`, which takes what has arrived at the UDP
//! socket and lets timers expire, and `flush`, which sends what was queued in the meantime. So one thread decodes a burst of
//! packets, runs a protocol on it, and sends all answers together.
//!
//! A replica's [`Endpoint`] holds one connection to each other replica. The replica with the lower number dials, and dials again
//! whenever the connection is lost. A connection has one long-lived stream for each lane and direction. Messages that tolerate
//! loss travel as datagrams beside the streams. Each client connection has one stream.
//!
//! The sender named in an [`Arrival`] is authenticated: both sides of every handshake check the other's public key.
//!
//! | module | holds |
//! |---|---|
//! | [`identity`] | a node's key, its file, its fingerprint |
//! | [`roster`] | keys and addresses of the replicas, keys of the clients |
//! | [`socket`] | the UDP socket, bound before the roster is known |
//! | [`endpoint`] | the endpoint of a replica, used by hosts |
//! | [`client`] | the endpoint of a client, used by load generators |
//! | [`counters`] | the counters of an endpoint |
//! | [`link`] | emulated delay, jitter, loss, duplication, bandwidth and partitions under QUIC |
//! | `network` | all connections of a socket, and their timers |
//! | `connection` | the streams of one connection |
//! | `unread` | the requests that a replica has not read, beyond those that QUIC can hold |
//! | `congestion` | the congestion controllers, and the time in which their windows are full |
//! | `dialer` | keeps up the connection to a replica |
//! | `udp` | datagrams, many in one system call |
//! | `device` | the system calls of a real or a modelled socket |
//! | `admission` | limits the rate of packets that may begin a connection |
//! | `quic`, `tls` | the configuration of QUIC, and authentication by raw public keys |
//! | `random` | random values for keys and connection identifiers |
//! | `framing`, [`queue`] | frames on a byte stream, and bounded queues of them |
//! | `receipts` | which frames the other side has acknowledged |
//! | `tuning` | the constants of the transport, each with its reason |
//!
//! # Trade-offs
//!
//! - A frame is dropped and counted if there is no connection or its queue is full. Protocols retransmit what matters, so there
//!   is no acknowledgement above QUIC's own.
//! - A client that does not read its answers is disconnected.
//! - Frames that the host does not take stay with QUIC. Its flow control then stops their sender.
//! - A received frame is a slice of the block that its packet was copied into. A small frame that is kept for long keeps up to
//!   64 KiB in memory.

#![forbid(unsafe_code)]

mod admission;
pub mod client;
mod congestion;
mod connection;
pub mod counters;
mod device;
mod dialer;
pub mod endpoint;
mod framing;
#[cfg(test)]
mod hostile;
pub mod identity;
pub mod link;
mod link_id;
mod network;
mod options;
mod path_mtus;
pub mod queue;
mod quic;
mod random;
mod receipts;
pub mod roster;
mod route;
mod shared_configs;
pub mod socket;
mod tls;
mod tuning;
mod udp;
mod unread;
mod waiting;

pub use client::{ClientEndpoint, ClientEvent, DialError};
pub use congestion::{Congestion, CongestionMeter};
pub use connection::Room;
pub use counters::Counts;
pub use endpoint::{Arrival, Endpoint, StartError};
pub use identity::{Fingerprint, FingerprintError, Identity, IdentityError};
pub use link::{LinkControl, LinkRule};
pub use link_id::LinkId;
pub use options::Options;
pub use queue::{Dropped, FrameSink};
pub use quic::Reference;
pub use receipts::UnderWay;
pub use roster::{ReplicaEntry, Role, Roster, RosterError};
pub use socket::Socket;
pub use tls::TlsError;
pub use tuning::{SOCKET_BUFFER_BYTES, STREAM_WINDOW_BYTES, Tuning};
