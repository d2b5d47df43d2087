//! Ends all connections of a client to a replica that has restarted.
//!
//! Such a replica answers a packet of an old connection with a stateless reset (RFC 9000 §10.3). But a connection
//! whose probes have backed off may send nothing for as long as the outage was, and a node sends at most 50
//! resets in a second. So one reset also ends the other silent connections to that address.
//!
//! A replica also resets a connection that it has closed, if the client has missed that. The others are then
//! dialled again for nothing. That is rare, because clients close their connections. For the same reason,
//! replicas draw no such conclusion.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quinn_proto::ConnectionError;

use super::{Change, Network};
use crate::connection::CloseReason;

/// A connection that has received something within this time may belong to the new process.
const SILENCE_MIN: Duration = Duration::from_millis(50);

impl Network {
    /// The replica at `remote` has reset a connection.
    pub(super) fn end_silent(&mut self, remote: SocketAddr, now: Instant) {
        let mut silent = Vec::new();
        for (link, connection) in self.connections.iter().flatten() {
            let is_up = !connection.is_closed && connection.handshake_until.is_none();
            if is_up && connection.quic.remote_address() == remote && connection.heard_at + SILENCE_MIN <= now
            {
                silent.push(*link);
            }
        }
        for link in silent {
            self.close(link, CloseReason::Superseded);
            self.changes.push_back(Change::Down(link, ConnectionError::Reset));
        }
    }
}
