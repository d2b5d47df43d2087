//! Replicas without a protocol, and a client for them. One thread drives all replicas.

use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::{NodeId, Sink};
use qlab_transport::{
    Arrival, ClientEndpoint, Endpoint, Identity, LinkId, Options, ReplicaEntry, Roster, Socket,
};

/// Longest pause between two looks at all replicas.
const TURN: Duration = Duration::from_millis(1);

/// What the replicas do.
pub(crate) trait Serve: Send + 'static {
    /// Replica `me` has received something.
    fn take(&mut self, me: u16, arrival: Arrival, replicas: &mut Replicas);

    /// Called in each turn.
    fn tick(&mut self, _replicas: &mut Replicas) {}
}

/// The endpoints of all replicas that are alive.
pub(crate) struct Replicas(Vec<Option<Endpoint>>);

impl Replicas {
    pub(crate) fn reply(&mut self, me: u16, client: LinkId, frame: &Bytes) {
        if let Some(endpoint) = &mut self.0[usize::from(me)] {
            // If the client has disconnected, it sends the request again.
            let _ = endpoint.reply(client, |sink| sink.put_shared(frame));
        }
    }

    pub(crate) fn close(&mut self, me: u16, client: LinkId) {
        if let Some(endpoint) = &mut self.0[usize::from(me)] {
            endpoint.reject_client(client);
        }
    }

    pub(crate) fn stop(&mut self, me: u16) {
        if let Some(endpoint) = self.0[usize::from(me)].take() {
            // Closing waits for the peers, and the other replicas must go on meanwhile.
            qlab_os::thread::spawn("closing", move || endpoint.close()).unwrap();
        }
    }

    fn turn(&mut self, server: &mut impl Serve, burst: &mut Vec<Arrival>) {
        for me in 0..self.0.len() {
            if let Some(endpoint) = &mut self.0[me] {
                endpoint.receive(burst, 256);
            }
            burst.drain(..).for_each(|arrival| server.take(me as u16, arrival, self));
        }
        server.tick(self);
        self.0.iter_mut().flatten().for_each(Endpoint::flush);
        if let Some(endpoint) = self.0.iter().flatten().next() {
            endpoint.wait(None, TURN);
        }
    }
}

/// Starts replicas on free ports, and a client that knows them. The replicas end with the model.
pub(crate) fn start(replicas: u16, mut server: impl Serve) -> ClientEndpoint {
    let any = "127.0.0.1:0".parse().unwrap();
    let identities: Vec<_> = (0..replicas).map(|_| Identity::generate().unwrap()).collect();
    let sockets: Vec<_> = (0..replicas).map(|_| Socket::bind(any).unwrap()).collect();
    let entries = identities.iter().zip(&sockets).zip(0..).map(|((identity, socket), node)| ReplicaEntry {
        node: NodeId(node),
        fingerprint: identity.fingerprint(),
        address: socket.local_address(),
    });
    let client = Identity::generate().unwrap();
    let roster = Roster::new("test", entries.collect(), vec![client.fingerprint()]).unwrap();
    let start =
        |(identity, socket)| Endpoint::start(socket, identity, roster.clone(), Options::default()).unwrap();
    let mut endpoints = Replicas(identities.into_iter().zip(sockets).map(start).map(Some).collect());
    let serve = move || loop {
        endpoints.turn(&mut server, &mut Vec::new());
    };
    qlab_os::thread::spawn::<()>("replicas", serve).unwrap();
    ClientEndpoint::start(Socket::bind(any).unwrap(), client, roster, Options::default()).unwrap()
}
