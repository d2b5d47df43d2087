//! What an operation costs in datagrams and system calls, with one request on each of many connections.

use std::time::Duration;

use qlab_kernel::{NodeId, Sink};
use qlab_transport::{Arrival, ClientEndpoint, ClientEvent, Endpoint, LinkId, Options};

use crate::cluster::{TIMEOUT, TestCluster, any_port, now};

const CONNECTIONS: usize = 200;

/// A client and a replica that echoes, in one thread.
struct Echo {
    client: ClientEndpoint,
    replica: Endpoint,
    /// Most requests that the replica has got in one turn.
    burst_max: usize,
}

impl Echo {
    /// Lets both take turns until the client has had so many events.
    fn events(&mut self, count: usize) -> Vec<ClientEvent> {
        let (limit, mut events, mut arrivals) = (now() + TIMEOUT, Vec::new(), Vec::new());
        while events.len() < count {
            assert!(now() < limit, "{} of {count} events", events.len());
            self.client.flush();
            self.replica.wait(None, Duration::from_millis(1));
            self.replica.receive(&mut arrivals, 1024);
            arrivals.retain(|arrival| matches!(arrival, Arrival::Client { .. }));
            self.burst_max = self.burst_max.max(arrivals.len());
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
    fn round(&mut self, links: &[LinkId]) -> [u64; 2] {
        let sent = |echo: &Self| {
            let [client, replica] = [echo.client.counts(), echo.replica.counts()];
            [
                client.udp_datagrams_out + replica.udp_datagrams_out,
                client.udp_calls_out + replica.udp_calls_out,
            ]
        };
        let before = sent(self);
        links.iter().for_each(|link| self.client.send(*link, |sink| sink.put(&[7; 256])).unwrap());
        self.events(links.len());
        let after = sent(self);
        [after[0] - before[0], after[1] - before[1]]
    }
}

#[test]
fn an_operation_takes_two_datagrams_and_shares_its_system_calls_and_a_turn_is_bounded() {
    let mut cluster = TestCluster::new(1);
    let (socket, identity) = (cluster.sockets[0].take().unwrap(), cluster.identities[0].clone());
    let replica = Endpoint::start(socket, identity, cluster.roster(), Options::default()).unwrap();
    let client =
        ClientEndpoint::start(any_port(), cluster.client.clone(), cluster.roster(), Options::default());
    let mut echo = Echo { client: client.unwrap(), replica, burst_max: 0 };
    let mut connect = |_| {
        let link = echo.client.dial(NodeId(0)).unwrap();
        assert_eq!(echo.events(1), [ClientEvent::Up(link)]);
        link
    };
    let links: Vec<LinkId> = (0..CONNECTIONS).map(&mut connect).collect();
    // After a stall of 25 ms, acknowledgements travel alone. That only adds to a round, so the cheapest one counts.
    let [datagrams, calls] = (0..100).map(|_| echo.round(&links)).min().unwrap();
    assert_eq!(datagrams, 2 * CONNECTIONS as u64);
    assert!(calls <= CONNECTIONS as u64 / 8, "{calls} calls");
    assert!((100..=128).contains(&echo.burst_max), "{} requests in a turn", echo.burst_max);
}
