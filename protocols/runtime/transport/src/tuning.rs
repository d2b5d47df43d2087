//! The constants of the transport, each with its reason.
//!
//! The figures compare settings of QUIC on two busy cores. They were measured with quinn on tokio under the same frames, before one
//! loop drove QUIC; `benches/echo.rs` measures the present transport. Frames travel to a replica's host and back; MiB/s count one
//! of the two directions. Repeated measurements of one variant differ by up to ±20 %, so only larger differences count.
//!
//! | variant | 64 B, one at a time | 256 B, pipelined | 64 KiB, pipelined |
//! |---|---|---|---|
//! | this configuration: 6,000 B, GSO, AES-128-GCM | 38–43 µs | 0.85–1.2 M/s | 300–395 MiB/s |
//! | datagrams of 1,452 B, GSO | 35–45 µs | 0.63–0.67 M/s | 164–171 MiB/s |
//! | datagrams of 6,000 B, no GSO | 34–178 µs | 0.72–0.81 M/s | 202–219 MiB/s |
//! | datagrams of 16,000 B, no GSO | 37–40 µs | 1.4–1.5 M/s | 362–380 MiB/s |
//! | default socket buffers of the system | 32 µs | 0.054 M/s | 53 MiB/s |
//! | ChaCha20-Poly1305; AES-256-GCM | 35; 44 µs | 0.89; 1.2 M/s | 245; 356 MiB/s |
//! | acknowledgements requested every 2 or 40 packets, or not | 34–37 µs | 1.3–1.4 M/s | 376–457 MiB/s |
//! | QUIC's default initial window | 32–37 µs | 1.4–1.5 M/s | 428–462 MiB/s |
//! | shared bytes by reference from 128 B on | 41 µs | 0.042 M/s | 313 MiB/s |
//! | shared bytes always copied | 40 µs | 1.2 M/s | 300 MiB/s |
//!
//! The extension for rarer acknowledgements is not used. It gave Raft 7 % with one request on each of 64 connections, but after losses a
//! congestion window can be smaller than its threshold, and would wait for a timer each time. The initial window made no difference on a
//! connection that has run for a while. It matters at the start of a connection and on a link with delay.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn_proto::{IdleTimeout, MtuDiscoveryConfig, TransportConfig, VarInt};
use serde::{Deserialize, Serialize};

use crate::congestion::{Congestion, CongestionMeter, Factory};
use crate::route::route_mtu;

/// Kernel buffers of the UDP socket, for each direction. With the default of 208 KiB a burst causes loss, and loss causes
/// congestion collapse: throughput falls to a seventh in bulk and to a twentieth in small frames. An endpoint
/// then shortens its queue for sending, and waits while that is full.
pub const SOCKET_BUFFER_BYTES: usize = 4 << 20;

/// Bytes that may [wait for the link](crate::waiting) in the kernel. They take 42 ms at 100 Mbit/s. At 1 Gbit/s
/// they take 4 ms, which keeps the link busy during a burst.
const LINK_QUEUE_BYTES: usize = 512 << 10;
/// Sockets that share a link divide that queue, down to this part: two of the largest system calls.
const SOCKET_QUEUE_BYTES_MIN: usize = 128 << 10;
/// How often a socket looks at its queue while it fills it.
pub(crate) const LOOKS_PER_QUEUE: usize = 4;
/// Time until the next look at a full queue. An acknowledgement usually arrives sooner.
pub(crate) const LINK_RETRY: Duration = Duration::from_millis(2);

/// Size of datagrams on loopback. Ten of them must stay under 65,507 bytes, because quinn, the [reference](crate::Reference), passes
/// so many to one GSO call.
pub(crate) const LOOPBACK_MTU_BYTES: u16 = 6000;
/// Initial size of datagrams on other paths: every path carries it.
pub(crate) const INITIAL_MTU_BYTES: u16 = 1200;
/// Maximum size of datagrams on other paths: a jumbo frame less the headers. Discovery looks for the largest that passes.
pub(crate) const JUMBO_MTU_BYTES: u16 = 9000 - HEADERS_BYTES;
/// The headers of IPv6 and UDP.
const HEADERS_BYTES: u16 = 48;
/// Size of the packets of Ethernet, which is assumed if the kernel does not know the route.
const ETHERNET_BYTES: u32 = 1500;
const _: () = assert!(LOOPBACK_MTU_BYTES as usize * 10 < 65_507);

/// Initial congestion window. A cluster's links have a short delay and a high bandwidth. With a smaller window, benchmarks would
/// measure slow start.
const INITIAL_WINDOW_BYTES: u64 = 8 << 20;
/// The same for a client that is near, but on another machine. Its slow start is short. With many large windows,
/// the first requests would overflow the switch before a replica, and its peers' messages would be lost too.
const CLIENT_WINDOW_BYTES: u64 = 32 << 10;
/// A distant client gets more, which saves three round trips of slow start.
const DISTANT_CLIENT_WINDOW_BYTES: u64 = 256 << 10;
/// Unread bytes that one stream may hold at the receiver: several of the largest frames. A stream carries at most so many in a
/// round trip. The laboratory gives a distant cluster a larger window.
pub const STREAM_WINDOW_BYTES: u32 = 4 << 20;
/// Windows of streams that one connection may hold unread at the receiver, and unacknowledged at the sender.
/// With `Options::clients_max` this bounds the memory of all connections. Further frames wait in the bounded
/// queues above QUIC.
const STREAM_WINDOWS_PER_CONNECTION: u32 = 2;
/// Buffer for datagrams in each direction of a connection. When it is full, the oldest one received is lost, or the newest one to
/// send.
pub(crate) const DATAGRAM_BUFFER_BYTES: usize = 64 << 10;
/// Streams that a replica may open on a connection: one for control, one for bulk.
const UNI_STREAMS_MAX: u32 = 2;
/// Streams that a client may open on a connection.
const BIDI_STREAMS_MAX: u32 = 1;

/// Round trip assumed before the first measurement: the first retransmission of a handshake comes after three of these.
const INITIAL_RTT: Duration = Duration::from_millis(20);
/// Time without packets after which a connection is closed.
const IDLE_TIMEOUT_MS: u32 = 10_000;
/// Time without packets after which the side that has dialled sends a keep-alive: well under a third of the idle timeout. If both
/// did, a replica that is behind with its acknowledgements would also ping each of its clients, and so stay behind.
const KEEP_ALIVE: Duration = Duration::from_secs(2);
/// Timeout of a handshake, on either side.
pub(crate) const HANDSHAKE_DEADLINE: Duration = Duration::from_secs(3);
/// Number of concurrent handshakes from which on new clients must prove their address with a retry token.
pub(crate) const UNVALIDATED_HANDSHAKES_MAX: usize = 64;
/// Maximum number of concurrent handshakes; more are refused.
pub(crate) const HANDSHAKES_MAX: usize = 1024;
/// Handshakes that one turn begins. Each costs three signatures, and heartbeats wait for the end of the turn.
pub(crate) const ACCEPTS_PER_TURN: usize = 4;
/// Bytes buffered for one handshake before it is accepted.
pub(crate) const INCOMING_BUFFER_BYTES: u64 = 64 << 10;
/// The same for all handshakes together.
pub(crate) const INCOMING_BUFFER_TOTAL_BYTES: u64 = 1 << 20;

/// How many packets may pass.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limit {
    /// Rate in the long run.
    pub(crate) per_second: u32,
    /// Packets that pass at once after a pause.
    pub(crate) burst: u32,
}

/// Packets from one source address that may begin a connection. A handshake takes two to four of them from the client, so one
/// client can have some 300 handshakes under way.
pub(crate) const SOURCE_LIMIT: Limit = Limit { per_second: 200, burst: 1000 };
/// The same for all sources together, replicas excepted.
pub(crate) const ALL_SOURCES_LIMIT: Limit = Limit { per_second: 1000, burst: 4000 };

/// Smallest and largest bound of the pauses between attempts to connect to a replica. The bound doubles after each attempt; the
/// pause is drawn from the upper half of it.
pub(crate) const REDIAL_PAUSE_MIN: Duration = Duration::from_millis(25);
/// See [`REDIAL_PAUSE_MIN`].
pub(crate) const REDIAL_PAUSE_MAX: Duration = Duration::from_millis(500);

/// Shared bytes of at least this size are passed to QUIC by reference. QUIC walks past every such segment for each packet: with a
/// threshold of 128 bytes, small frames were 25 times slower.
pub(crate) const SHARED_BYTES_MIN: usize = 2 << 10;
/// Initial capacity of a queue's buffer.
pub(crate) const QUEUE_BLOCK_BYTES: usize = 16 << 10;
/// Initial capacity of the buffer for one datagram.
pub(crate) const DATAGRAM_BLOCK_BYTES: usize = 1280;
/// Received datagrams are copied into blocks of this size, one after the other.
pub(crate) const RECEIVE_BLOCK_BYTES: usize = 64 << 10;
/// Frames taken from one connection before it is the turn of others.
pub(crate) const FRAMES_PER_READ: usize = 128;
/// Calls of up to 32 buffers each that one turn receives. With one call, bursts stop growing at 32 requests of an open loop, and the rest
/// waits in the socket, ahead of the votes. The bound keeps a flood from starving the owner.
pub(crate) const RECEIVES_PER_TURN: usize = 8;
/// Calls of up to 64 KiB each that one connection sends before it is the turn of others.
pub(crate) const TRANSMITS_PER_TURN: usize = 20;
/// Time that the host may wait for room in the socket's send buffer. Then a datagram is lost.
pub(crate) const SEND_WAIT_MAX: Duration = Duration::from_millis(10);

/// Of so many connections, those whose datagrams are taken in one turn, and whose small datagrams wait for each other before they are
/// sent. Without this bound, all requests travel as one burst, and the processes take turns. With half of them, one process works on
/// one burst while another works on the next. Smaller bursts cost more system calls and syncs than they gain.
pub(crate) fn connections_per_turn(connections: usize) -> usize {
    (connections / 2).clamp(32, 128)
}

/// Turns in a row that may leave datagrams behind because of [`connections_per_turn`]. Later ones take all that
/// wait. Otherwise an open loop on many connections would get one request of each into a burst, however long
/// its queue is, and the votes of peers would wait in that queue.
pub(crate) const BOUNDED_TURNS_MAX: u32 = 3;
/// Time that a replica sends to its clients in one turn. Its next heartbeat waits for that.
pub(crate) const SENDING_TIME_MAX: Duration = Duration::from_millis(20);

/// What a measurement chooses for all connections of a socket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tuning {
    /// The controller of what this side sends.
    pub congestion: Congestion,
    /// The bandwidth of the paths times their longest round trip.
    pub in_flight_bytes: u32,
    /// The replicas of other groups that send over the same link.
    #[serde(default)]
    pub other_groups: u16,
}

impl Tuning {
    /// What a stream carries in a round trip, at most.
    #[must_use]
    pub fn stream_window_bytes(self) -> u32 {
        self.in_flight_bytes.max(STREAM_WINDOW_BYTES)
    }

    /// What a connection holds unread, at most.
    pub(crate) fn connection_window_bytes(self) -> u32 {
        self.stream_window_bytes().saturating_mul(STREAM_WINDOWS_PER_CONNECTION)
    }

    /// Bytes of this socket that may wait for the link. A heartbeat waits for those of all groups.
    pub(crate) fn queue_bytes(self) -> usize {
        (LINK_QUEUE_BYTES / (usize::from(self.other_groups) + 1)).max(SOCKET_QUEUE_BYTES_MIN)
    }
}

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    DiallingReplica,
    AcceptingReplica,
}

/// The transport parameters for a connection to `remote`, whose path is known to carry `mtu_bytes`.
pub(crate) fn transport(
    (remote, mtu_bytes): (SocketAddr, u16),
    side: Side,
    tuning: Tuning,
    meter: &CongestionMeter,
) -> Arc<TransportConfig> {
    let is_loopback = remote.ip().to_canonical().is_loopback();
    let initial_window_bytes = if side == Side::Client && !is_loopback {
        u64::from(tuning.in_flight_bytes).clamp(CLIENT_WINDOW_BYTES, DISTANT_CLIENT_WINDOW_BYTES)
    } else {
        INITIAL_WINDOW_BYTES
    };
    let mut config = TransportConfig::default();
    bound_memory(&mut config, tuning);
    config
        .congestion_controller_factory(Arc::new(Factory {
            congestion: tuning.congestion,
            initial_window_bytes,
            meter: meter.clone(),
        }))
        .initial_rtt(INITIAL_RTT)
        .max_idle_timeout(Some(IdleTimeout::from(VarInt::from_u32(IDLE_TIMEOUT_MS))))
        .keep_alive_interval((side != Side::AcceptingReplica).then_some(KEEP_ALIVE));
    if is_loopback {
        config.initial_mtu(LOOPBACK_MTU_BYTES).mtu_discovery_config(None);
    } else {
        let mut discovery = MtuDiscoveryConfig::default();
        let bytes_max = datagram_bytes_max(route_mtu(remote).unwrap_or(ETHERNET_BYTES));
        discovery.upper_bound(bytes_max);
        config.initial_mtu(mtu_bytes.min(bytes_max)).mtu_discovery_config(Some(discovery));
    }
    Arc::new(config)
}

/// Where discovery ends on a route with such packets. Each size that it tried beyond would cost three lost probes.
fn datagram_bytes_max(packet_bytes: u32) -> u16 {
    let packet_bytes = u16::try_from(packet_bytes).unwrap_or(u16::MAX);
    packet_bytes.saturating_sub(HEADERS_BYTES).clamp(INITIAL_MTU_BYTES, JUMBO_MTU_BYTES)
}

fn bound_memory(config: &mut TransportConfig, tuning: Tuning) {
    let (stream_window_bytes, connection_window_bytes) =
        (tuning.stream_window_bytes(), tuning.connection_window_bytes());
    config
        .stream_receive_window(VarInt::from_u32(stream_window_bytes))
        .receive_window(VarInt::from_u32(connection_window_bytes))
        .send_window(connection_window_bytes.into())
        .max_concurrent_uni_streams(VarInt::from_u32(UNI_STREAMS_MAX))
        .max_concurrent_bidi_streams(VarInt::from_u32(BIDI_STREAMS_MAX))
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_BYTES);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discovery_ends_at_the_limit_of_the_route_or_of_a_jumbo_frame() {
        assert_eq!([576, 1420, 1500, 9000].map(datagram_bytes_max), [1200, 1372, 1452, 8952]);
        for loopback in ["127.0.0.1:1", "[::ffff:127.0.0.1]:1"] {
            assert_eq!(datagram_bytes_max(route_mtu(loopback.parse().unwrap()).unwrap()), 8952);
        }
    }
}
