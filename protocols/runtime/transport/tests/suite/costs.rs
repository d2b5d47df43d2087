//! What an operation costs in datagrams, system calls and wake-ups, with one request on each of many connections.

use std::time::Duration;

use qlab_kernel::{NodeId, Sink};
use qlab_transport::{Arrival, ClientEndpoint, ClientEvent, Endpoint, LinkId, Options};

use crate::cluster::{TIMEOUT, TestCluster, any_port, now};
use crate::virtual_time::in_virtual_time;

/// A client and a replica that echoes, in one thread.
struct Echo {
    client: ClientEndpoint,
    replica: Endpoint,
    links: Vec<LinkId>,
}

impl Echo {
    fn connect(connections: usize, datagram_bytes: u16) -> Self {
        let mut cluster = TestCluster::new(1);
        let [replica, client] = [cluster.sockets[0].take().unwrap(), any_port()].map(|mut socket| {
            socket.limit_datagrams(datagram_bytes);
            socket
        });
        let replica =
            Endpoint::start(replica, cluster.identities[0].clone(), cluster.roster(), Options::default());
        let client =
            ClientEndpoint::start(client, cluster.client.clone(), cluster.roster(), Options::default());
        let mut echo = Self { client: client.unwrap(), replica: replica.unwrap(), links: Vec::new() };
        for _ in 0..connections {
            let link = echo.client.dial(0, NodeId(0)).unwrap();
            assert_eq!(echo.events(1), [ClientEvent::Up(link)]);
            echo.links.push(link);
        }
        echo
    }

    /// After a stall of 25 ms, acknowledgements travel alone. That only adds to a round, so the cheapest one counts.
    fn cheapest_round(&mut self, request: &[u8]) -> [u64; 2] {
        (0..100).map(|_| self.round(request)).min().unwrap()
    }

    /// Lets both take turns until the client has had so many events.
    fn events(&mut self, count: usize) -> Vec<ClientEvent> {
        let (limit, mut events, mut arrivals) = (now() + TIMEOUT, Vec::new(), Vec::new());
        while events.len() < count {
            assert!(now() < limit, "{} of {count} events", events.len());
            self.client.flush();
            self.replica.wait(None, Duration::from_millis(1));
            self.replica.receive(&mut arrivals, 1024);
            arrivals.retain(|arrival| matches!(arrival, Arrival::Client { .. }));
            for arrival in arrivals.drain(..) {
                if let Arrival::Client { from, frame } = arrival {
                    self.replica.reply(from, |sink| sink.put(&frame)).unwrap();
                }
            }
            self.replica.flush();
            self.client.receive(&mut events);
        }
        assert!(!events.iter().any(|event| matches!(event, ClientEvent::Down { .. })), "{events:?}");
        events
    }

    /// The datagrams and the sending calls of both sides for one request on each connection.
    fn round(&mut self, request: &[u8]) -> [u64; 2] {
        let sent = |echo: &Self| {
            let [client, replica] = [echo.client.counts(), echo.replica.counts()];
            [
                client.udp_datagrams_out + replica.udp_datagrams_out,
                client.udp_calls_out + replica.udp_calls_out,
            ]
        };
        let before = sent(self);
        self.links.iter().for_each(|link| self.client.send(*link, |sink| sink.put(request)).unwrap());
        self.events(self.links.len());
        let after = sent(self);
        [after[0] - before[0], after[1] - before[1]]
    }

    /// How often a timer wakes the client in a pause of the replica.
    fn wake_ups_of_client(&mut self, pause: Duration) -> usize {
        let (end, mut wake_ups) = (now() + pause, 0);
        loop {
            self.client.flush();
            self.client.wait(None, end.saturating_duration_since(now()));
            if now() >= end {
                return wake_ups;
            }
            self.client.receive(&mut Vec::new());
            wake_ups += 1;
        }
    }
}

#[test]
fn an_operation_takes_two_datagrams_and_shares_its_system_calls() {
    for connections in [64, 200] {
        let mut echo = Echo::connect(connections, 1452);
        let [datagrams, calls] = echo.cheapest_round(&[7; 256]);
        assert_eq!(datagrams, 2 * connections as u64);
        assert!(calls <= connections as u64 / 8, "{calls} calls");
    }
}

#[test]
fn a_turn_takes_half_of_the_connections_until_their_queue_stands() {
    let bursts = in_virtual_time(|| {
        let mut echo = Echo::connect(80, 1452);
        echo.cheapest_round(&[7; 16]);
        // The last acknowledgements must not be in the queue.
        for _ in 0..5 {
            echo.wake_ups_of_client(Duration::from_millis(50));
            echo.replica.receive(&mut Vec::new(), 1024);
            echo.replica.flush();
        }
        for _ in 0..5 {
            echo.links.iter().for_each(|link| echo.client.send(*link, |sink| sink.put(&[7; 16])).unwrap());
            echo.client.flush();
        }
        echo.wake_ups_of_client(Duration::from_millis(1));
        [(); 5].map(|()| {
            let mut arrivals = Vec::new();
            echo.replica.receive(&mut arrivals, 1024);
            echo.replica.flush();
            arrivals.len()
        })
    });
    assert_eq!(bursts, [40, 40, 40, 280, 0]);
}

#[test]
fn answers_of_two_datagrams_share_their_system_calls_too() {
    let [datagrams, calls] = Echo::connect(64, 1452).cheapest_round(&[7; 2000]);
    assert!(datagrams >= 4 * 64 && calls <= 32, "{datagrams} datagrams in {calls} calls");
}

#[test]
fn a_long_frame_takes_one_call_in_each_direction_whatever_the_size_of_its_datagrams() {
    let costs = [1452, 6000].map(|bytes| Echo::connect(1, bytes).cheapest_round(&[7; 32_000]));
    assert_eq!(costs.map(|[datagrams, _]| datagrams), [2 * 23, 2 * 6]);
    assert_eq!(costs.map(|[_, calls]| calls), [2, 2]);
}

#[test]
fn after_an_answer_an_idle_client_wakes_only_to_acknowledge_it() {
    let wake_ups = in_virtual_time(|| {
        let mut echo = Echo::connect(1, 1452);
        let exchange = |_| {
            echo.round(&[7; 256]);
            echo.wake_ups_of_client(Duration::from_millis(50))
        };
        Vec::from_iter((0..20).map(exchange))
    });
    assert_eq!(wake_ups[10..], [1; 10]);
}

#[test]
fn a_client_with_many_unsent_answers_is_read_again_only_when_they_have_left() {
    in_virtual_time(|| {
        let mut echo = Echo::connect(1, 6000);
        echo.replica.limit_answers(1000);
        let (link, mut arrivals) = (echo.links[0], Vec::new());
        let mut ask = |echo: &mut Echo| {
            echo.client.send(link, |sink| sink.put(b"?")).unwrap();
            echo.client.flush();
            echo.replica.wait(None, Duration::from_millis(1));
            echo.replica.receive(&mut arrivals, 1024);
            arrivals
                .drain(..)
                .find_map(|it| if let Arrival::Client { from, .. } = it { Some(from) } else { None })
        };
        let from = (0..10).find_map(|_| ask(&mut echo)).unwrap();
        echo.replica.reply(from, |sink| sink.put(&[0; 2000])).unwrap();
        assert_eq!((0..10).find_map(|_| ask(&mut echo)), None);
        // The long answer, and the echoes of the ten requests that waited.
        assert!(echo.events(11).len() >= 11);
    });
}
