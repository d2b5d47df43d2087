//! Connections with a wrong key, a wrong protocol or invalid frames are refused and counted. Other connections are not affected.

use std::net::UdpSocket;

use crate::cluster::{Driven, TestCluster, any_port, client_of, eventually};
use crate::flood::first_packet;
use qlab_kernel::{Lane, NodeId};
use qlab_transport::{Endpoint, Identity, Options, ReplicaEntry, Roster, Socket, StartError};

#[test]
fn client_with_an_unknown_key_is_refused() {
    let mut cluster = TestCluster::new(1);
    let host = cluster.start(0, Options::default());
    let mut client = cluster.client(Identity::generate().unwrap());
    // In TLS 1.3 the connection can be established for the client before the replica has checked its key.
    let link = client.dial(0);
    client.down(link);
    eventually(|| host.counts().refused_unknown_key == 1);
    assert_eq!(host.counts().connections, 0);
}

#[test]
fn replica_whose_key_differs_from_the_roster_is_refused_by_its_client() {
    let mut cluster = TestCluster::new(2);
    let impostor = cluster.start(0, Options::default());
    cluster.entries[0].fingerprint = Identity::generate().unwrap().fingerprint();
    let mut client = cluster.client(cluster.client.clone());
    let link = client.dial(0);
    client.down(link);
    let counts = client.with(|endpoint| endpoint.counts());
    assert_eq!((counts.refused_unknown_key, counts.connections), (1, 0));
    eventually(|| impostor.counts().refused_handshake == 1);
}

#[test]
fn replicas_that_do_not_list_each_others_keys_never_connect() {
    let mut cluster = TestCluster::new(2);
    let roster_with_another_key = |cluster: &TestCluster, node: usize| {
        let mut entries = cluster.entries.clone();
        entries[1 - node].fingerprint = Identity::generate().unwrap().fingerprint();
        Roster::new("test", entries, vec![]).unwrap()
    };
    let (for_a, for_b) = (roster_with_another_key(&cluster, 0), roster_with_another_key(&cluster, 1));
    let a = cluster.start_with(0, for_a, Options::default());
    let b = cluster.start_with(1, for_b, Options::default());
    eventually(|| a.counts().refused_unknown_key >= 2);
    assert!([a, b].iter().all(|host| host.with(|endpoint| endpoint.connected().is_empty())));
}

#[test]
fn client_key_cannot_open_a_replica_connection() {
    let mut cluster = TestCluster::new(2);
    let host = cluster.start(1, Options::default());
    // The roster of the client lists its key as the key of replica 0.
    let (socket, client) = (any_port(), cluster.client.clone());
    let entry =
        ReplicaEntry { node: NodeId(0), fingerprint: client.fingerprint(), address: socket.local_address() };
    let roster = Roster::new("test", vec![entry, cluster.entries[1]], vec![]).unwrap();
    let _impostor = Driven::start(Endpoint::start(socket, client, roster, Options::default()).unwrap());
    eventually(|| host.counts().refused_wrong_plane >= 1);
    assert!(host.with(|endpoint| endpoint.connected().is_empty()));
}

#[test]
fn replica_key_cannot_open_a_client_connection() {
    let mut cluster = TestCluster::new(2);
    let host = cluster.start(0, Options::default());
    let mut client = cluster.client(cluster.identities[1].clone());
    let link = client.dial(0);
    client.down(link);
    assert_eq!(host.counts().refused_wrong_plane, 1);
}

#[test]
fn client_of_another_cluster_is_refused() {
    let mut cluster = TestCluster::new(1);
    let host = cluster.start(0, Options::default());
    let other_roster = Roster::new("other", cluster.entries.clone(), vec![]).unwrap();
    let mut client = client_of(cluster.client.clone(), other_roster);
    let link = client.dial(0);
    client.down(link);
    eventually(|| host.counts().refused_wrong_plane == 1);
    assert_eq!(client.with(|endpoint| endpoint.counts()).refused_wrong_plane, 1);
}

#[test]
fn replica_does_not_start_with_a_key_that_is_not_in_the_roster() {
    let cluster = TestCluster::new(1);
    let unlisted = Identity::generate().unwrap();
    let outcome = Endpoint::start(any_port(), unlisted, cluster.roster(), Options::default());
    assert!(matches!(outcome, Err(StartError::NotAReplica(..))));
}

#[test]
fn random_datagrams_do_not_disturb_a_replica() {
    let mut cluster = TestCluster::new(2);
    let (mut a, mut b) = (cluster.start(0, Options::default()), cluster.start(1, Options::default()));
    let noise = UdpSocket::bind("127.0.0.1:0").unwrap();
    for number in 0..2000_u32 {
        let seed = number.wrapping_mul(2_654_435_761);
        let garbage: Vec<u8> = (0..seed % 1400).map(|i| (seed.rotate_left(i % 32) ^ i) as u8).collect();
        noise.send_to(&garbage, cluster.address(1)).unwrap();
    }
    a.peer_up(1);
    b.peer_up(0);
    assert!(a.send(1, Lane::Bulk, b"frame"));
    assert_eq!(&b.frame_on(Lane::Bulk).1[..], b"frame");
}

/// One socket sends first packets as fast as the replica reads them. QUIC takes about one of four for the beginning of a handshake.
#[test]
fn flood_of_first_packets_starts_few_handshakes_and_clients_still_connect() {
    const PACKETS: u32 = 20_000;
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options::default());
    let (established, link) = cluster.connect(0);
    let flood = UdpSocket::bind("127.0.0.1:0").unwrap();
    for number in 0..PACKETS {
        flood.send_to(&first_packet(number), cluster.address(0)).unwrap();
        // Waits for a turn of the replica. Otherwise the kernel would drop the flood while the replica has no processor.
        if number % 50 == 0 {
            host.with(|_| ());
        }
    }
    assert!(established.send(link, b"request"));
    assert_eq!(&host.request().1[..], b"request");
    cluster.connect(0);
    let counts = host.counts();
    let begun = counts.refused_handshake + counts.refused_handshake_timeout;
    assert!(begun < u64::from(PACKETS / 20), "{begun} handshakes were begun: {counts:?}");
    assert!(counts.dropped_not_admitted > u64::from(PACKETS / 2), "{counts:?}");
}

#[test]
fn port_that_is_in_use_cannot_be_bound_again() {
    let socket = any_port();
    assert!(Socket::bind(socket.local_address()).is_err());
}
