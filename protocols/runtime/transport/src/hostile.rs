//! Tests with members of the cluster that violate the transport's rules.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::NodeId;
use qlab_kernel::limits::FRAME_BYTES_MAX;
use quinn_proto::{ClientConfig, ConnectionError, ConnectionId, Dir, StreamId};

use crate::connection::CloseReason;
use crate::link_id::LinkId;
use crate::network::{Change, Network, clock};
use crate::tls::Plane;
use crate::tuning::HANDSHAKE_DEADLINE;
use crate::{Endpoint, Identity, Options, ReplicaEntry, Roster, Socket, quic};

/// Replica 1, and a member of its cluster that uses QUIC directly.
struct Attack {
    victim: Endpoint,
    attacker: Network,
    link: LinkId,
}

impl Attack {
    /// Connects as a member that may use `plane`.
    fn on(plane: Plane) -> Self {
        let mut attack = Self::dial(plane);
        attack.until(|change| matches!(change, Change::Up(_)).then_some(()));
        attack
    }

    fn dial(plane: Plane) -> Self {
        Self::dial_with(plane, |_| {})
    }

    fn dial_with(plane: Plane, change: impl FnOnce(&mut ClientConfig)) -> Self {
        let [identity, other] = [(); 2].map(|()| Identity::generate().unwrap());
        let [socket, other_socket] =
            [(); 2].map(|()| Socket::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap());
        let entry = |node, identity: &Identity, socket: &Socket| ReplicaEntry {
            node: NodeId(node),
            fingerprint: identity.fingerprint(),
            address: socket.local_address(),
        };
        let (mut replicas, mut clients) = (vec![entry(1, &identity, &socket)], vec![]);
        match plane {
            Plane::Peer => replicas.push(entry(0, &other, &other_socket)),
            Plane::Client => clients.push(other.fingerprint()),
        }
        let roster = Roster::new("hostile", replicas, clients).unwrap();
        let mut attacker = Network::open(other_socket, &other, None, None).unwrap();
        let replica = roster.replicas()[0];
        let mut config = quic::client_config(&other, &roster, plane, &replica).unwrap();
        change(&mut config);
        let link = attacker.dial(config, replica.address).unwrap();
        let victim = Endpoint::start(socket, identity, roster, Options::default()).unwrap();
        Self { victim, attacker, link }
    }

    /// Drives both sides for a moment. The victim's host takes nothing.
    fn turn(&mut self) {
        self.victim.receive(&mut Vec::new(), 0);
        self.victim.flush();
        self.attacker.receive();
        self.attacker.flush();
    }

    fn until<T>(&mut self, wanted: impl Fn(&Change) -> Option<T>) -> T {
        let limit = clock() + Duration::from_secs(15);
        while clock() < limit {
            self.turn();
            self.victim.receive(&mut Vec::new(), 1024);
            while let Some(change) = self.attacker.change() {
                if let Some(found) = wanted(&change) {
                    return found;
                }
            }
        }
        panic!("the awaited change did not come in time");
    }

    /// The reason for which the victim closed the connection.
    fn closed_with(&mut self) -> u64 {
        self.until(|change| match change {
            Change::Down(_, ConnectionError::ApplicationClosed(close)) => Some(close.error_code.into_inner()),
            other => panic!("not closed by the replica: {other:?}"),
        })
    }

    fn open(&mut self, direction: Dir) -> Option<StreamId> {
        self.attacker.get(self.link)?.quic.streams().open(direction)
    }

    /// Writes as much as the windows allow.
    fn write(&mut self, stream: StreamId, bytes: &Bytes) -> usize {
        let Some(connection) = self.attacker.get(self.link) else { return 0 };
        connection
            .quic
            .send_stream(stream)
            .write_chunks(&mut [bytes.clone()])
            .map_or(0, |written| written.bytes)
    }
}

#[test]
fn a_member_that_announces_an_oversized_frame_is_cut_off_and_counted() {
    for (plane, direction, bytes) in [
        (Plane::Client, Dir::Bi, &b"\xff\xff\xff\xff"[..]),
        (Plane::Peer, Dir::Uni, &b"b\xff\xff\xff\xff"[..]),
    ] {
        let mut attack = Attack::on(plane);
        let stream = attack.open(direction).unwrap();
        attack.write(stream, &Bytes::from_static(bytes));
        assert_eq!(attack.closed_with(), CloseReason::OversizedFrame as u64);
        assert_eq!(attack.victim.counts().refused_oversized_frame, 1);
    }
}

#[test]
fn peer_with_an_unknown_or_repeated_lane_is_cut_off_and_counted() {
    for tags in [&b"x"[..], b"cc"] {
        let mut attack = Attack::on(Plane::Peer);
        for tag in tags {
            let stream = attack.open(Dir::Uni).unwrap();
            attack.write(stream, &Bytes::copy_from_slice(&[*tag]));
        }
        assert_eq!(attack.closed_with(), CloseReason::BadStream as u64);
        assert_eq!(attack.victim.counts().refused_bad_stream, 1);
    }
}

#[test]
fn a_peer_cannot_open_more_streams_or_send_more_than_its_windows_allow() {
    let mut attack = Attack::on(Plane::Peer);
    let stream = attack.open(Dir::Uni).unwrap();
    assert!(
        attack.open(Dir::Uni).is_some() && attack.open(Dir::Uni).is_none(),
        "a peer may open two streams"
    );
    // Frames of the maximum size, and a host that takes none of them.
    let flood =
        Bytes::from([&(FRAME_BYTES_MAX as u32).to_le_bytes()[..], &vec![7; FRAME_BYTES_MAX]].concat());
    let mut sent = attack.write(stream, &Bytes::from_static(b"b"));
    let (mut offset, mut idle_turns) = (0, 0);
    while idle_turns < 200 {
        let written = attack.write(stream, &flood.slice(offset..));
        idle_turns = if written > 0 { 0 } else { idle_turns + 1 };
        attack.attacker.wait(None, Duration::from_millis(1));
        sent += written;
        offset = (offset + written) % flood.len();
        assert!(sent < 256 << 20, "flow control does not stop the peer");
        attack.turn();
    }
    let mut arrivals = Vec::new();
    attack.victim.receive(&mut arrivals, 1024);
    attack.victim.receive(&mut arrivals, 1024);
    assert!(arrivals.len() > 1, "the host gets what has arrived");
}

#[test]
fn a_handshake_whose_last_packet_is_read_after_its_deadline_only_times_out() {
    let mut attack = Attack::dial(Plane::Client);
    while attack.attacker.change().is_none() {
        attack.turn();
    }
    // The victim pauses, with the client's last packet in its socket.
    let limit = clock() + HANDSHAKE_DEADLINE;
    while let Some(left) = limit.checked_duration_since(clock()) {
        std::thread::park_timeout(left);
    }
    let mut arrivals = Vec::new();
    attack.victim.receive(&mut arrivals, 1024);
    let counts = attack.victim.counts();
    assert_eq!((counts.refused_handshake_timeout, counts.connections, arrivals.len()), (1, 0, 0));
    assert_eq!(attack.closed_with(), CloseReason::Timeout as u64);
}

#[test]
fn a_first_packet_with_an_identifier_of_the_accepting_side_gets_no_answer() {
    let late = || ConnectionId::new(&[7; quic::CONNECTION_ID_BYTES]);
    let mut attack =
        Attack::dial_with(Plane::Client, |config| _ = config.initial_dst_cid_provider(Arc::new(late)));
    for _ in 0..100 {
        attack.turn();
    }
    let (datagrams, _) = attack.attacker.heard(attack.link).unwrap();
    assert_eq!(datagrams, 0);
}
