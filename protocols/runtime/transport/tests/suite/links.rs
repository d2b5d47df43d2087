//! Links between replicas: lanes, order, bounded queues, restarts, partitions, loss.

use std::time::Duration;

use crate::cluster::{Host, TestCluster, eventually, now};
use crate::virtual_time::in_virtual_time;
use bytes::Bytes;
use qlab_kernel::{Lane, NodeId, NodeSet, Sink};
use qlab_os::model::Port;
use qlab_transport::{Arrival, Dropped, Endpoint, LinkControl, LinkRule, Options, UnderWay};

fn pair(cluster: &mut TestCluster, options: Options) -> (Host, Host) {
    let (mut a, mut b) = (cluster.start(0, options.clone()), cluster.start(1, options));
    a.peer_up(1);
    b.peer_up(0);
    (a, b)
}

#[test]
fn both_lanes_carry_frames_in_order_both_ways() {
    let (mut a, mut b) = pair(&mut TestCluster::new(2), Options::default());
    for lane in [Lane::Control, Lane::Bulk] {
        for number in 0..100_u32 {
            assert!(a.send(1, lane, &number.to_le_bytes()));
        }
        for number in 0..100_u32 {
            let (from, frame) = b.frame_on(lane);
            assert_eq!((from, &frame[..]), (NodeId(0), &number.to_le_bytes()[..]));
            assert!(b.send(0, lane, &frame));
        }
        for number in 0..100_u32 {
            assert_eq!(a.frame_on(lane), (NodeId(1), Bytes::copy_from_slice(&number.to_le_bytes())));
        }
    }
    assert_eq!(a.with(|endpoint| endpoint.connected()), [NodeId(1)].into_iter().collect::<NodeSet>());
    let counts = a.counts();
    assert_eq!((counts.peer_frames_out, counts.peer_frames_in, counts.peer_bytes_in), (200, 200, 1600));
    assert!(counts.udp_datagrams_out > 0 && counts.udp_bytes_in > 1600);
}

#[test]
fn frames_are_under_way_until_the_peer_has_acknowledged_them() {
    let turn = |endpoint: &mut Endpoint| {
        endpoint.flush();
        qlab_os::thread::sleep(Duration::from_millis(1));
        endpoint.receive(&mut Vec::new(), 1024);
    };
    in_virtual_time(move || {
        let mut cluster = TestCluster::new(2);
        let mut both = [0, 1].map(|node| cluster.endpoint(node, cluster.roster(), Options::default()));
        assert_eq!(both[0].under_way(NodeId(1)), None);
        (0..100).for_each(|_| both.iter_mut().for_each(turn));
        let (began, large) = (now(), Bytes::from(vec![7; 500_000]));
        // Together they exceed the window of the stream.
        for _ in 0..12 {
            both[0].send(NodeId(1), Lane::Bulk, |sink| sink.put_shared(&large)).unwrap();
            turn(&mut both[0]);
        }
        both[0].send(NodeId(1), Lane::Control, |sink| sink.put(b"vote")).unwrap();
        (0..100).for_each(|_| turn(&mut both[0]));
        let under_way = both[0].under_way(NodeId(1)).unwrap();
        assert_eq!(under_way.bytes, 12 * 500_004 + 8);
        assert!(under_way.since.is_some_and(|since| since <= began));
        (0..1000).for_each(|_| both.iter_mut().for_each(turn));
        let acknowledged_bytes = under_way.acknowledged_bytes + under_way.bytes as u64;
        assert_eq!(
            both[0].under_way(NodeId(1)),
            Some(UnderWay { since: None, bytes: 0, acknowledged_bytes })
        );
    });
}

#[test]
fn in_a_counted_model_the_first_identifier_of_a_connection_follows_from_the_seed() {
    let first_header = || {
        let mut cluster = TestCluster::new(2);
        cluster.sockets[1] = None;
        let port = Port::bind(cluster.address(1).port()).unwrap();
        let mut dialer = cluster.endpoint(0, cluster.roster(), Options::default());
        dialer.receive(&mut Vec::new(), 1024);
        dialer.flush();
        qlab_os::thread::sleep(Duration::from_millis(1));
        let mut header = Vec::new();
        // The version, the length of the identifier, and the identifier.
        port.receive(1, |_, datagrams| header.extend(&datagrams.contents[1..26]));
        header
    };
    let [first, second] = [(); 2].map(|()| in_virtual_time(first_header));
    assert_eq!((first[4], &first), (20, &second));
}

#[test]
fn an_endpoint_closes_quickly_after_a_pause() {
    const PAUSE: Duration = Duration::from_secs(2);
    let turn = |endpoint: &mut Endpoint| {
        endpoint.flush();
        qlab_os::thread::sleep(Duration::from_millis(1));
        endpoint.receive(&mut Vec::new(), 1024);
    };
    in_virtual_time(move || {
        let mut cluster = TestCluster::new(2);
        let mut both = [0, 1].map(|node| cluster.endpoint(node, cluster.roster(), Options::default()));
        (0..100).for_each(|_| both.iter_mut().for_each(turn));
        let [mut a, mut b] = both;
        // The acknowledgement of this frame waits in the socket, so the pause counts as a round trip.
        a.send(NodeId(1), Lane::Control, |sink| sink.put(b"frame")).unwrap();
        a.flush();
        (0..PAUSE.as_millis()).for_each(|_| turn(&mut b));
        turn(&mut a);
        let began = now();
        a.close();
        assert!(now() - began < PAUSE / 8, "closing took {:?}", now() - began);
    });
}

#[test]
fn frames_of_the_maximum_size_are_delivered_and_larger_ones_are_dropped() {
    let (a, mut b) = pair(&mut TestCluster::new(2), Options::default());
    let largest = Bytes::from(vec![7; qlab_kernel::limits::FRAME_BYTES_MAX]);
    let payload = largest.clone();
    let too_large = a.with(move |endpoint| {
        for _ in 0..10 {
            endpoint.send(NodeId(1), Lane::Bulk, |sink| sink.put_shared(&payload)).unwrap();
        }
        endpoint.send(NodeId(1), Lane::Bulk, |sink| {
            sink.put(&[0]);
            sink.put_shared(&payload);
        })
    });
    assert_eq!(too_large, Err(Dropped::Oversized));
    for _ in 0..10 {
        assert_eq!(b.frame_on(Lane::Bulk).1, largest);
    }
    assert_eq!(a.counts().dropped_oversized, 1);
}

#[test]
fn datagrams_are_delivered_and_those_that_are_too_large_or_too_many_are_counted() {
    let (mut a, mut b) = pair(&mut TestCluster::new(2), Options::default());
    for number in 0..20_u32 {
        assert!(a.send(1, Lane::Datagram, &number.to_le_bytes()));
        assert_eq!(b.frame_on(Lane::Datagram), (NodeId(0), Bytes::copy_from_slice(&number.to_le_bytes())));
    }
    assert!(b.send(0, Lane::Datagram, b"") && a.frame_on(Lane::Datagram).1.is_empty());
    assert!(!a.send(1, Lane::Datagram, &[7; 6000]), "a datagram above the limit of the path is dropped");
    let kept = a.with(|endpoint| {
        let mut send = || endpoint.send(NodeId(1), Lane::Datagram, |sink| sink.put(&[7; 1000]));
        (0..100).filter(|_| send().is_ok()).count()
    });
    assert!((50..100).contains(&kept), "{kept} datagrams of 1,000 bytes fit into 64 KiB");
    assert!(a.send(1, Lane::Control, b"on a stream"));
    assert_eq!(&b.frame_on(Lane::Control).1[..], b"on a stream");
    let counts = a.counts();
    assert_eq!((counts.datagrams_out, counts.datagrams_in), (20 + kept as u64, 1));
    assert_eq!((counts.dropped_oversized, counts.dropped_queue_full), (1, 100 - kept as u64));
}

#[test]
fn a_lossy_link_loses_datagrams_and_delivers_streams() {
    let link = LinkControl::new(7);
    let options = Options { link: Some(link.clone()), ..Options::default() };
    let mut cluster = TestCluster::new(2);
    let (mut a, mut b) = (cluster.start(0, options), cluster.start(1, Options::default()));
    a.peer_up(1);
    b.peer_up(0);
    link.set(LinkRule { loss: 0.3, ..LinkRule::default() });
    for _ in 0..5 {
        // So large that a packet holds at most two, however many wait to be sent.
        (0..20).for_each(|_| _ = a.send(1, Lane::Datagram, &[7; 2500]));
        a.send(1, Lane::Control, b"on a stream");
        assert_eq!(&b.frame_on(Lane::Control).1[..], b"on a stream");
    }
    let received = b.counts().datagrams_in;
    assert!((40..95).contains(&received), "{received} of 100 datagrams were received");
}

#[test]
fn a_full_queue_and_a_missing_peer_drop_frames_and_count_them() {
    let options = Options { control_queue_bytes_max: 1000, ..Options::default() };
    let (a, mut b) = pair(&mut TestCluster::new(3), options);
    let kept = a.with(|endpoint| {
        let mut send = || endpoint.send(NodeId(1), Lane::Control, |sink| sink.put(&[1; 96]));
        (0..20).filter(|_| send().is_ok()).count()
    });
    assert_eq!(kept, 10);
    for missing in [2, 63, u16::MAX] {
        assert!(!a.send(missing, Lane::Bulk, b""));
    }
    let counts = a.counts();
    assert_eq!((counts.dropped_queue_full, counts.dropped_not_connected), (10, 3));
    for _ in 0..kept {
        b.frame_on(Lane::Control);
    }
}

#[test]
fn restarted_replica_reconnects_to_replicas_with_lower_and_higher_numbers() {
    let mut cluster = TestCluster::new(3);
    let (mut low, middle) = pair(&mut cluster, Options::default());
    let mut high = cluster.start(2, Options::default());
    high.peer_up(1);
    low.peer_up(2);
    middle.close();
    low.peer_down(1);
    high.peer_down(1);
    let mut middle = cluster.start(1, Options::default());
    low.peer_up(1);
    high.peer_up(1);
    assert!(low.send(1, Lane::Bulk, b"from below") && high.send(1, Lane::Control, b"from above"));
    assert_eq!(middle.frame_on(Lane::Bulk), (NodeId(0), Bytes::from_static(b"from below")));
    low.send(1, Lane::Bulk, b"again");
    assert_eq!(middle.frame_on(Lane::Bulk).1, Bytes::from_static(b"again"));
}

#[test]
fn killed_replica_resets_its_old_connections_after_its_restart() {
    let mut cluster = TestCluster::new(2);
    let (mut low, killed) = pair(&mut cluster, Options::default());
    // This frame confirms the handshake. Until then, the one frame below could share a datagram with a repeated packet of the handshake,
    // to which no endpoint answers with a reset.
    killed.send(0, Lane::Control, b"established");
    low.frame_on(Lane::Control);
    killed.kill();
    let mut restarted = cluster.start(1, Options::default());
    // The old connection ends at the first packet to the restarted replica, long before the idle timeout of 10 s.
    low.send(1, Lane::Control, b"to the old connection");
    let down = |arrival: &Arrival| (*arrival == Arrival::PeerDown(NodeId(1))).then_some(());
    low.try_wait_for(Duration::from_secs(5), down).expect("the old connection ends at once");
    low.peer_up(1);
    restarted.peer_up(0);
    low.send(1, Lane::Control, b"after the restart");
    assert_eq!(&restarted.frame_on(Lane::Control).1[..], b"after the restart");
}

#[test]
fn a_partition_stops_everything_until_it_heals() {
    let mut cluster = TestCluster::new(2);
    let control = LinkControl::new(1);
    let mut a = cluster.start(0, Options { link: Some(control.clone()), ..Options::default() });
    let mut b = cluster.start(1, Options::default());
    a.peer_up(1);
    b.peer_up(0);
    control.block_to(cluster.address(1));
    control.block_from(cluster.address(1));
    a.send(1, Lane::Control, b"late");
    b.send(0, Lane::Control, b"late, too");
    let any_frame = |arrival: &Arrival| matches!(arrival, Arrival::Peer { .. }).then_some(());
    assert_eq!(b.try_wait_for(Duration::from_millis(100), any_frame), None, "a frame passed the partition");
    assert_eq!(a.try_wait_for(Duration::from_millis(50), any_frame), None, "a frame passed the partition");
    eventually(|| control.counts().blocked > 0);
    control.heal();
    assert_eq!(b.frame_on(Lane::Control).1, Bytes::from_static(b"late"));
    assert_eq!(a.frame_on(Lane::Control).1, Bytes::from_static(b"late, too"));
}

#[test]
fn a_slow_lossy_link_that_duplicates_and_reorders_still_delivers_everything_in_order() {
    let mut cluster = TestCluster::new(2);
    let control = LinkControl::new(7);
    let delay = Duration::from_millis(5);
    control.set(LinkRule {
        delay,
        jitter: delay,
        loss: 0.1,
        duplication: 0.1,
        bytes_per_second: Some(50 << 20),
    });
    let options = Options { link: Some(control.clone()), ..Options::default() };
    let (a, mut b) = pair(&mut cluster, options);
    let payload = |number: u32| Bytes::from(vec![number as u8; 3000 + number as usize]);
    a.with(move |endpoint| {
        for number in 0..500 {
            endpoint.send(NodeId(1), Lane::Bulk, |sink| sink.put_shared(&payload(number))).unwrap();
        }
    });
    for number in 0..500 {
        assert_eq!(b.frame_on(Lane::Bulk).1, payload(number));
    }
    let counts = control.counts();
    assert!(counts.lost > 0 && counts.duplicated > 0, "{counts:?}");
}
