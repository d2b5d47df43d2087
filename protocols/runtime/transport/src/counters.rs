//! Counters of an endpoint.

use qlab_kernel::Lane;
use serde::{Deserialize, Serialize};

use crate::Dropped;
use crate::framing::HEADER_BYTES;
use crate::tls::Plane;

/// Why a connection was refused or cut off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refused {
    UnknownKey,
    WrongPlane,
    Handshake,
    HandshakeTimeout,
    Overload,
    BadStream,
    BadFrame,
    OversizedFrame,
    SlowClient,
}

/// Counts since the endpoint started. They only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Frames queued for replicas, including datagrams.
    pub peer_frames_out: u64,
    /// Their bytes, including length fields.
    pub peer_bytes_out: u64,
    /// Frames received from replicas, including datagrams.
    pub peer_frames_in: u64,
    /// Their bytes, including length fields.
    pub peer_bytes_in: u64,
    /// Frames sent as datagrams.
    pub datagrams_out: u64,
    /// Frames received as datagrams.
    pub datagrams_in: u64,
    /// Frames queued between clients and replicas.
    pub client_frames_out: u64,
    /// Their bytes, including length fields.
    pub client_bytes_out: u64,
    /// Frames received between clients and replicas.
    pub client_frames_in: u64,
    /// Their bytes, including length fields.
    pub client_bytes_in: u64,
    /// Frames dropped because there was no connection.
    pub dropped_not_connected: u64,
    /// Frames dropped because their queue was full.
    pub dropped_queue_full: u64,
    /// Frames dropped because they exceeded the limit, or as datagrams that of the path.
    pub dropped_oversized: u64,
    /// Connections established, in either direction.
    pub connections: u64,
    /// Handshakes with a key that is not in the roster, or not that of the replica dialled.
    pub refused_unknown_key: u64,
    /// Connections with a protocol name that is unknown or not allowed for the key's role, or dialled by the wrong side.
    pub refused_wrong_plane: u64,
    /// Handshakes that failed in any other way.
    pub refused_handshake: u64,
    /// Handshakes not finished in time.
    pub refused_handshake_timeout: u64,
    /// Connections refused because there were too many handshakes or client connections.
    pub refused_overload: u64,
    /// Connections closed because of a stream without a valid lane.
    pub refused_bad_stream: u64,
    /// Connections closed because the host found a frame invalid.
    pub refused_bad_frame: u64,
    /// Connections closed because a frame above the limit was announced.
    pub refused_oversized_frame: u64,
    /// Client connections closed because the client did not read its answers.
    pub refused_slow_client: u64,
    /// Packets that might have begun a connection, dropped because there were too many.
    pub dropped_not_admitted: u64,
    /// UDP datagrams sent.
    pub udp_datagrams_out: u64,
    /// Their bytes.
    pub udp_bytes_out: u64,
    /// System calls that sent them.
    pub udp_calls_out: u64,
    /// UDP datagrams received.
    pub udp_datagrams_in: u64,
    /// Their bytes.
    pub udp_bytes_in: u64,
    /// Packets that QUIC declared lost.
    pub quic_packets_lost: u64,
}

impl Counts {
    /// Counts a frame that was queued. `bytes` is its size on the wire.
    pub(crate) fn sent(&mut self, plane: Plane, lane: Lane, bytes: usize) {
        let (frames, total) = match plane {
            Plane::Peer => (&mut self.peer_frames_out, &mut self.peer_bytes_out),
            Plane::Client => (&mut self.client_frames_out, &mut self.client_bytes_out),
        };
        *frames += 1;
        *total += bytes as u64;
        self.datagrams_out += u64::from(lane == Lane::Datagram);
    }

    /// Counts a frame that was received.
    pub(crate) fn received(&mut self, plane: Plane, lane: Lane, frame_bytes: usize) {
        let (frames, total) = match plane {
            Plane::Peer => (&mut self.peer_frames_in, &mut self.peer_bytes_in),
            Plane::Client => (&mut self.client_frames_in, &mut self.client_bytes_in),
        };
        let is_datagram = lane == Lane::Datagram;
        *frames += 1;
        *total += (frame_bytes + if is_datagram { 0 } else { HEADER_BYTES }) as u64;
        self.datagrams_in += u64::from(is_datagram);
    }

    pub(crate) fn dropped(&mut self, reason: Dropped) {
        *match reason {
            Dropped::NotConnected => &mut self.dropped_not_connected,
            Dropped::QueueFull => &mut self.dropped_queue_full,
            Dropped::Oversized => &mut self.dropped_oversized,
        } += 1;
    }

    pub(crate) fn refused(&mut self, reason: Refused) {
        *match reason {
            Refused::UnknownKey => &mut self.refused_unknown_key,
            Refused::WrongPlane => &mut self.refused_wrong_plane,
            Refused::Handshake => &mut self.refused_handshake,
            Refused::HandshakeTimeout => &mut self.refused_handshake_timeout,
            Refused::Overload => &mut self.refused_overload,
            Refused::BadStream => &mut self.refused_bad_stream,
            Refused::BadFrame => &mut self.refused_bad_frame,
            Refused::OversizedFrame => &mut self.refused_oversized_frame,
            Refused::SlowClient => &mut self.refused_slow_client,
        } += 1;
    }
}
