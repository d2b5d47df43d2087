//! Conversations with clients: bursts both ways, limits, slow readers, broken frames.

use std::sync::mpsc::channel;
use std::time::Duration;

use crate::cluster::{TIMEOUT, TestCluster, eventually, now};
use bytes::Bytes;
use qlab_kernel::{NodeId, Sink};
use qlab_transport::{Arrival, ClientEvent, DialError, Dropped, Identity, Options, Room};

#[test]
fn host_is_notified_when_a_client_connects_and_ends_and_answers_keep_their_order() {
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options::default());
    let (mut client, link) = cluster.connect(0);
    let index = host.wait_for(|arrival| match arrival {
        Arrival::ClientUp { index, .. } => Some(*index),
        _ => None,
    });
    assert_eq!(index, 0);
    client.with(move |endpoint| {
        for number in 0..1000_u32 {
            endpoint.send(link, |sink| sink.put(&number.to_le_bytes())).unwrap();
        }
    });
    for number in 0..1000_u32 {
        let (from, frame) = host.request();
        assert_eq!(frame, Bytes::copy_from_slice(&number.to_le_bytes()));
        host.with(move |endpoint| endpoint.reply(from, |sink| sink.put(&frame)).unwrap());
    }
    for number in 0..1000_u32 {
        assert_eq!(client.answer()[..], number.to_le_bytes());
    }
    client.with(move |endpoint| endpoint.hang_up(link));
    let closed = host.wait_for(|arrival| match arrival {
        Arrival::ClientDown(client) => Some(*client),
        _ => None,
    });
    assert_eq!(host.with(move |endpoint| endpoint.reply(closed, |_| ())), Err(Dropped::NotConnected));
}

#[test]
fn a_request_that_comes_with_the_end_of_the_handshake_is_answered() {
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options::default());
    let mut client = cluster.client(cluster.client.clone());
    client.with(|endpoint| {
        let link = endpoint.dial(0, NodeId(0)).unwrap();
        let mut events = Vec::new();
        while !events.contains(&ClientEvent::Up(link)) {
            endpoint.flush();
            endpoint.wait(None, TIMEOUT);
            endpoint.receive(&mut events);
        }
        endpoint.send(link, |sink| sink.put(b"request")).unwrap();
    });
    let (from, frame) = host.request();
    host.with(move |endpoint| endpoint.reply(from, |sink| sink.put(&frame)).unwrap());
    assert_eq!(&client.answer()[..], b"request");
}

#[test]
fn a_client_that_does_not_read_its_answers_is_cut_off() {
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options { client_queue_bytes_max: 1 << 20, ..Options::default() });
    let (mut client, link) = cluster.connect(0);
    client.send(link, b"request");
    let (from, _) = host.request();
    let (resume, paused) = channel::<()>();
    client.begin(move |_| _ = paused.recv());
    let answer = Bytes::from(vec![0; 100_000]);
    let limit = now() + TIMEOUT;
    let flood =
        |answer: Bytes| host.with(move |endpoint| endpoint.reply(from, |sink| sink.put_shared(&answer)));
    while flood(answer.clone()) != Err(Dropped::QueueFull) {
        assert!(now() < limit, "the queue is never full");
    }
    drop(resume);
    assert_eq!(host.counts().refused_slow_client, 1);
    host.wait_for(|arrival| (*arrival == Arrival::ClientDown(from)).then_some(()));
    client.down(link);
}

#[test]
fn more_clients_than_allowed_are_refused() {
    let mut cluster = TestCluster::new(1);
    let host = cluster.start(0, Options { clients_max: 1, ..Options::default() });
    let (_first, _) = cluster.connect(0);
    eventually(|| host.counts().connections == 1);
    let (mut other, link) = cluster.connect(0);
    other.down(link);
    assert_eq!(host.counts().refused_overload, 1);
}

#[test]
fn client_that_uses_all_connections_does_not_lock_out_another_client() {
    let mut cluster = TestCluster::new(1);
    let other = Identity::generate().unwrap();
    let roster = cluster.roster_with_clients(vec![cluster.client.fingerprint(), other.fingerprint()]);
    let mut host = cluster.start_with(0, roster, Options { clients_max: 2, ..Options::default() });
    let client_up = |arrival: &Arrival| matches!(arrival, Arrival::ClientUp { .. }).then_some(());
    let (mut oldest, oldest_link) = cluster.connect(0);
    host.wait_for(client_up);
    let (newer, newer_link) = cluster.connect(0);
    host.wait_for(client_up);
    let other = cluster.client(other);
    let other_link = other.dial(0);
    host.wait_for(client_up);
    oldest.down(oldest_link);
    assert!(newer.send(newer_link, b"1") && other.send(other_link, b"2"));
    host.request();
    host.request();
}

#[test]
fn client_that_sends_an_invalid_frame_is_rejected_by_the_host() {
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options::default());
    let (mut client, link) = cluster.connect(0);
    client.send(link, b"invalid");
    let (from, _) = host.request();
    host.with(move |endpoint| endpoint.reject_client(from));
    client.down(link);
    assert_eq!(host.counts().refused_bad_frame, 1);
    assert!(!client.send(link, b""));
}

#[test]
fn host_that_stops_taking_requests_blocks_its_client_and_loses_no_request() {
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options::default());
    let (client, link) = cluster.connect(0);
    let request = Bytes::from(vec![1; 64 << 10]);
    let (resume, paused) = channel::<()>();
    host.begin(move |_| _ = paused.recv());
    let mut accepted = 0;
    // Until windows and queues are full: QUIC holds 4 MiB at the far side and 8 here, the queue another 8.
    let offer = |request: Bytes| {
        client.with(move |endpoint| endpoint.send(link, |sink| sink.put_shared(&request)).is_ok())
    };
    for _ in 0..1024 {
        accepted += u32::from(offer(request.clone()));
    }
    drop(resume);
    assert!((64..1024).contains(&accepted), "{accepted} requests of 64 KiB were accepted");
    for _ in 0..accepted {
        assert_eq!(host.request().1, request);
    }
}

#[test]
fn dialling_a_replica_that_is_not_listed_is_an_error() {
    let cluster = TestCluster::new(1);
    let client = cluster.client(cluster.client.clone());
    let outcome = client.with(|endpoint| endpoint.dial(0, NodeId(9)));
    assert!(matches!(outcome, Err(DialError::UnknownNode(NodeId(9)))));
}

#[test]
fn requests_wait_while_the_host_holds_its_clients() {
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options::default());
    let (client, link) = cluster.connect(0);
    host.with(|endpoint| endpoint.limit_clients(Room::NONE));
    let counts = || host.with(|endpoint| endpoint.counts());
    let before = counts().udp_bytes_in;
    client.with(move |endpoint| endpoint.send(link, |sink| sink.put(&[7; 50_000])).unwrap());
    eventually(|| counts().udp_bytes_in > before + 50_000);
    assert_eq!(counts().client_frames_in, 0);
    host.with(|endpoint| endpoint.limit_clients(Room::for_frames(usize::MAX)));
    assert_eq!(host.request().1[..], [7; 50_000]);
}

#[test]
fn a_held_client_keeps_its_connection_with_thousands_of_long_and_short_datagrams() {
    let mut cluster = TestCluster::new(1);
    let mut host = cluster.start(0, Options::default());
    let (client, link) = cluster.connect(0);
    host.with(|endpoint| endpoint.limit_clients(Room::NONE));
    let frame = |number: usize| vec![number as u8; if number.is_multiple_of(3) { 900 } else { 20 }];
    for first in (0..3000).step_by(100) {
        let before = host.with(|endpoint| endpoint.counts()).udp_bytes_in;
        client.with(move |endpoint| {
            for number in first..first + 100 {
                endpoint.send(link, |sink| sink.put(&frame(number))).unwrap();
                endpoint.flush();
            }
        });
        eventually(|| host.with(|endpoint| endpoint.counts()).udp_bytes_in > before + 30_000);
    }
    host.with(|endpoint| endpoint.limit_clients(Room::for_frames(usize::MAX)));
    assert!((0..3000).all(|number| host.request().1[..] == frame(number)));
}

#[test]
fn one_turn_takes_more_datagrams_than_one_system_call() {
    let mut cluster = TestCluster::new(1);
    let host = cluster.start(0, Options::default());
    let (client, link) = cluster.connect(0);
    // The host receives nothing while it runs this.
    let (burst, _client) = host.with(move |endpoint| {
        client.with(move |endpoint| {
            for _ in 0..100 {
                endpoint.send(link, |sink| sink.put(b"request")).unwrap();
                endpoint.flush();
            }
        });
        let mut burst = Vec::new();
        endpoint.receive(&mut burst, 1000);
        (burst, client)
    });
    assert!(burst.len() > 64, "{}", burst.len());
}

#[test]
fn one_reset_ends_the_idle_connections_to_a_restarted_replica() {
    let mut cluster = TestCluster::new(1);
    let mut killed = cluster.start(0, Options::default());
    let (mut client, used) = cluster.connect(0);
    let idle = client.dial(0);
    client.wait_for(|event| (*event == ClientEvent::Up(idle)).then_some(()));
    // The answers confirm the handshakes.
    for link in [used, idle] {
        client.send(link, b"request");
        let (from, frame) = killed.request();
        killed.with(move |endpoint| endpoint.reply(from, |sink| sink.put(&frame)).unwrap());
        client.answer();
    }
    killed.kill();
    let is_down = |event: &ClientEvent| matches!(event, ClientEvent::Down { .. }).then_some(());
    assert_eq!(client.try_wait_for(Duration::from_millis(100), is_down), None, "the kill is silent");
    let _restarted = cluster.start(0, Options::default());
    client.send(used, b"a request that is long enough for a reset");
    client.wait_for(is_down);
    // Both end in one turn, which is over when a task runs.
    let links = [used, idle];
    let sent = client.with(move |endpoint| links.map(|link| endpoint.send(link, |sink| sink.put(b"?"))));
    assert_eq!(sent, [Err(Dropped::NotConnected); 2]);
}
