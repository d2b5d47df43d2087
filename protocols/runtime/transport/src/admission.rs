//! Limits the cost of unauthenticated senders: packets that may begin a connection pass at a bounded rate.
//!
//! For the first packet of a connection QUIC derives keys, removes header protection and often sends an answer, before it knows
//! anything about the sender. The excess is dropped before QUIC sees it. Packets of established connections have short headers and
//! always pass.
//!
//! There are two limits. The one for each source address keeps a single sender from using up what others need. The one for all
//! sources together bounds the work caused by forged addresses; replicas are exempt from it. So under a flood from many
//! addresses new clients may have to wait, while established connections and replicas that connect again do not.
//!
//! A handshake that proves a listed key does not count, so a client can open any number of connections one after the other.

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::tuning::{ALL_SOURCES_LIMIT, Limit, SOURCE_LIMIT};

/// Number of meters for source addresses. A hash with a secret key selects the meter; sources with the same meter share its
/// limit.
const PLACES: usize = 4096;
/// Limited packets of a handshake: the first, the same with a retry token, and the acknowledgement of the answer.
const PACKETS_OF_HANDSHAKE: u32 = 3;

/// Measures packets against a [`Limit`]. Every packet that passes moves `used_until` forward by one interval of the rate.
#[derive(Clone, Copy, Debug, Default)]
struct Meter {
    used_until: Duration,
}

impl Meter {
    /// Whether one more packet may pass at this time.
    fn admit(&mut self, now: Duration, limit: Limit) -> bool {
        let interval = Duration::from_secs(1) / limit.per_second;
        let used_until = self.used_until.max(now) + interval;
        let passes = used_until <= now + interval * limit.burst;
        if passes {
            self.used_until = used_until;
        }
        passes
    }

    /// Takes back the packets of one handshake.
    fn refund(&mut self, limit: Limit) {
        let interval = Duration::from_secs(1) / limit.per_second;
        self.used_until = self.used_until.saturating_sub(interval * PACKETS_OF_HANDSHAKE);
    }
}

/// The limits of one socket.
#[derive(Debug)]
pub(crate) struct Admission {
    replicas: HashSet<(IpAddr, u16)>,
    secret: [u8; 16],
    sources: Vec<Meter>,
    all_sources: Meter,
}

impl Admission {
    /// `replicas` are the addresses of the cluster.
    pub(crate) fn new(replicas: impl Iterator<Item = SocketAddr>) -> Self {
        let replicas = replicas.map(|replica| (replica.ip().to_canonical(), replica.port())).collect();
        let sources = vec![Meter::default(); PLACES];
        let secret = crate::random::bytes().expect("the system's random generator works");
        Self { replicas, secret, sources, all_sources: Meter::default() }
    }

    /// Whether a datagram from `source` passes. `now` is the time since any fixed moment.
    pub(crate) fn admits(&mut self, datagram: &[u8], source: SocketAddr, now: Duration) -> bool {
        !may_begin_connection(datagram) || self.admits_beginning(source, now)
    }

    /// A handshake with `source` has proven a listed key.
    pub(crate) fn refund(&mut self, source: SocketAddr) {
        let place = self.place(source);
        self.sources[place].refund(SOURCE_LIMIT);
        self.all_sources.refund(ALL_SOURCES_LIMIT);
    }

    fn admits_beginning(&mut self, source: SocketAddr, now: Duration) -> bool {
        let (place, is_replica) =
            (self.place(source), self.replicas.contains(&(source.ip().to_canonical(), source.port())));
        self.sources[place].admit(now, SOURCE_LIMIT)
            && (is_replica || self.all_sources.admit(now, ALL_SOURCES_LIMIT))
    }

    /// The place of a source's meter.
    fn place(&self, source: SocketAddr) -> usize {
        // A socket for both versions of IP reports IPv4 senders by mapped IPv6 addresses.
        let address = source.ip().to_canonical();
        // A remote host has one limit for all its ports. On the loopback address, each port has its own, because it belongs to
        // another program.
        let port = if address.is_loopback() { source.port() } else { 0 };
        let mut hasher = DefaultHasher::new();
        (self.secret, address, port).hash(&mut hasher);
        hasher.finish() as usize % PLACES
    }
}

/// Whether a datagram may begin a connection: it has a long header and is not a `Handshake` packet of version 1 (RFC 9000 §17.2).
/// For every other datagram QUIC only looks up the connection.
fn may_begin_connection(datagram: &[u8]) -> bool {
    const LONG_HEADER: u8 = 0x80;
    const TYPE: u8 = 0x30;
    const HANDSHAKE: u8 = 0x20;
    match datagram {
        [first, ..] if first & LONG_HEADER == 0 => false,
        [first, 0, 0, 0, 1, ..] => first & TYPE != HANDSHAKE,
        _ => !datagram.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INITIAL: [u8; 8] = [0xc0, 0, 0, 0, 1, 8, 7, 7];
    const HANDSHAKE: [u8; 8] = [0xe0, 0, 0, 0, 1, 8, 7, 7];
    const ESTABLISHED: [u8; 8] = [0x40, 9, 9, 9, 9, 9, 9, 9];
    const OTHER_VERSION: [u8; 8] = [0xe0, 0, 0, 0, 2, 8, 7, 7];

    fn address(host: u16) -> SocketAddr {
        let [high, low] = host.to_be_bytes();
        SocketAddr::from(([10, 1, high, low], 1))
    }

    #[test]
    fn only_packets_that_may_begin_a_connection_are_limited() {
        let limited = [INITIAL, HANDSHAKE, ESTABLISHED, OTHER_VERSION].map(|it| may_begin_connection(&it));
        assert_eq!(limited, [true, false, false, true]);
        assert!(!may_begin_connection(&[]) && may_begin_connection(&[0xe0]));
    }

    #[test]
    fn limit_admits_a_burst_and_then_packets_at_its_rate() {
        let limit = Limit { per_second: 100, burst: 5 };
        let mut meter = Meter::default();
        let mut passed = |ms: u64| (0..20).filter(|_| meter.admit(Duration::from_millis(ms), limit)).count();
        assert_eq!([passed(1_000), passed(1_000), passed(1_020), passed(9_000)], [5, 0, 2, 5]);
    }

    #[test]
    fn packets_of_established_connections_pass_while_others_are_dropped() {
        let (mut admission, now) = (Admission::new(std::iter::empty()), Duration::from_secs(1));
        let mut passes = |packet: &[u8], source| admission.admits(packet, source, now);
        for _ in 0..SOURCE_LIMIT.burst {
            assert!(passes(&INITIAL, address(1)));
        }
        assert_eq!([INITIAL, ESTABLISHED, HANDSHAKE].map(|it| passes(&it, address(1))), [false, true, true]);
        let other_port = SocketAddr::new(address(1).ip(), 9);
        assert!(!passes(&INITIAL, other_port), "a host has one limit for all its ports");
        assert!(passes(&INITIAL, address(2)), "another host has its own limit");
    }

    #[test]
    fn handshakes_that_succeed_do_not_count_and_leave_the_burst_as_it_is() {
        let (mut admission, now) = (Admission::new(std::iter::empty()), Duration::from_secs(1));
        for _ in 0..10_000 {
            assert!(
                admission.admits(&INITIAL, address(1), now) && admission.admits(&INITIAL, address(1), now)
            );
            admission.refund(address(1));
        }
        let passed = (0..10_000).filter(|_| admission.admits(&INITIAL, address(1), now)).count();
        assert_eq!(passed, SOURCE_LIMIT.burst as usize);
    }

    #[test]
    fn replicas_can_connect_while_forged_addresses_exhaust_the_limit_of_all_sources() {
        let (now, replica) = (Duration::from_secs(1), SocketAddr::from(([10, 0, 0, 2], 1)));
        let mut admission = Admission::new([replica].into_iter());
        let passed = (1..u16::MAX).filter(|host| admission.admits_beginning(address(*host), now)).count();
        assert_eq!(passed, ALL_SOURCES_LIMIT.burst as usize);
        assert!(!admission.admits_beginning(SocketAddr::from(([10, 0, 0, 3], 1)), now));
        assert!(admission.admits_beginning(replica, now));
        assert!(
            admission.admits_beginning("[::ffff:10.0.0.2]:1".parse().expect("an address"), now),
            "the same replica"
        );
    }
}
