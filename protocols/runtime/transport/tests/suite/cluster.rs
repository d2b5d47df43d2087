//! A cluster on loopback for tests: real sockets, chosen ports, patience with a limit.

use std::io::{Read, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::{Lane, NodeId, Sink};
pub(crate) use qlab_os::clock::now;
use qlab_transport::{
    Arrival, ClientEndpoint, ClientEvent, Endpoint, Fingerprint, Identity, LinkId, Options, ReplicaEntry,
    Roster, Socket,
};

/// Longer than anything takes here, even on a busy machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Keys and sockets of everyone, before anyone has started.
pub(crate) struct TestCluster {
    pub(crate) identities: Vec<Identity>,
    pub(crate) client: Identity,
    pub(crate) sockets: Vec<Option<Socket>>,
    pub(crate) entries: Vec<ReplicaEntry>,
}

impl TestCluster {
    pub(crate) fn new(replicas: u16) -> Self {
        let identities: Vec<Identity> = (0..replicas).map(|_| Identity::generate().unwrap()).collect();
        let sockets: Vec<Socket> = (0..replicas).map(|_| any_port()).collect();
        let entry = |(node, socket): (u16, &Socket)| ReplicaEntry {
            node: NodeId(node),
            fingerprint: identities[usize::from(node)].fingerprint(),
            address: socket.local_address(),
        };
        let entries = (0..).zip(&sockets).map(entry).collect();
        let sockets = sockets.into_iter().map(Some).collect();
        Self { identities, client: Identity::generate().unwrap(), sockets, entries }
    }

    pub(crate) fn roster(&self) -> Roster {
        self.roster_with_clients(vec![self.client.fingerprint()])
    }

    pub(crate) fn roster_with_clients(&self, clients: Vec<Fingerprint>) -> Roster {
        Roster::new("test", self.entries.clone(), clients).unwrap()
    }

    pub(crate) fn address(&self, node: usize) -> SocketAddr {
        self.entries[node].address
    }

    /// Starts a replica; again on the same port if it was started before and has ended.
    pub(crate) fn start(&mut self, node: usize, options: Options) -> Host {
        let roster = self.roster();
        self.start_with(node, roster, options)
    }

    pub(crate) fn start_with(&mut self, node: usize, roster: Roster, options: Options) -> Host {
        Driven::start(self.endpoint(node, roster, options))
    }

    pub(crate) fn endpoint(&mut self, node: usize, roster: Roster, options: Options) -> Endpoint {
        let socket = self.sockets[node].take().unwrap_or_else(|| Socket::bind(self.address(node)).unwrap());
        Endpoint::start(socket, self.identities[node].clone(), roster, options).unwrap()
    }

    /// A client with one connection, which is established.
    pub(crate) fn connect(&self, node: u16) -> (Client, LinkId) {
        let mut client = self.client(self.client.clone());
        let link = client.dial(node);
        client.wait_for(|event| (*event == ClientEvent::Up(link)).then_some(()));
        (client, link)
    }

    pub(crate) fn client(&self, identity: Identity) -> Client {
        client_of(identity, self.roster())
    }
}

pub(crate) fn client_of(identity: Identity, roster: Roster) -> Client {
    Driven::start(ClientEndpoint::start(any_port(), identity, roster, Options::default()).unwrap())
}

pub(crate) fn any_port() -> Socket {
    Socket::bind(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap()
}

/// An endpoint in the loop of an owner that only passes on what arrives.
pub(crate) trait Owned: Send + 'static {
    type Event: Send + PartialEq + std::fmt::Debug + 'static;
    /// Takes what has arrived, then waits until more arrives or `wake` can be read.
    fn turn(&mut self, events: &mut Vec<Self::Event>, wake: &UnixStream);
    fn close(self);
}

impl Owned for Endpoint {
    type Event = Arrival;

    fn turn(&mut self, events: &mut Vec<Arrival>, wake: &UnixStream) {
        self.flush();
        self.wait(Some(wake.as_fd()), TIMEOUT);
        self.receive(events, 1024);
    }

    fn close(self) {
        Self::close(self);
    }
}

impl Owned for ClientEndpoint {
    type Event = ClientEvent;

    fn turn(&mut self, events: &mut Vec<ClientEvent>, wake: &UnixStream) {
        self.flush();
        self.wait(Some(wake.as_fd()), TIMEOUT);
        self.receive(events);
    }

    fn close(self) {}
}

type Task<E> = Box<dyn FnOnce(&mut E) + Send>;

/// An endpoint on a thread of its own. A test takes what it waits for.
pub(crate) struct Driven<E: Owned> {
    tasks: Option<Sender<Task<E>>>,
    wake: UnixStream,
    events: Receiver<E::Event>,
    thread: Option<JoinHandle<E>>,
}

pub(crate) type Host = Driven<Endpoint>;
pub(crate) type Client = Driven<ClientEndpoint>;

impl<E: Owned> Driven<E> {
    pub(crate) fn start(mut endpoint: E) -> Self {
        let ((tasks, received_tasks), (event_sender, events)) = (channel::<Task<E>>(), channel());
        let (wake, mut woken) = UnixStream::pair().unwrap();
        woken.set_nonblocking(true).unwrap();
        let run = move || {
            let mut arrived = Vec::new();
            loop {
                endpoint.turn(&mut arrived, &woken);
                arrived.drain(..).for_each(|event| _ = event_sender.send(event));
                match woken.read(&mut [0; 64]) {
                    Ok(0) => return endpoint,
                    _ => received_tasks.try_iter().for_each(|task| task(&mut endpoint)),
                }
            }
        };
        Self { tasks: Some(tasks), wake, events, thread: Some(std::thread::spawn(run)) }
    }

    /// Runs `task` between two turns of the endpoint's loop.
    pub(crate) fn with<T: Send + 'static>(&self, task: impl FnOnce(&mut E) -> T + Send + 'static) -> T {
        let (sender, result) = channel();
        self.begin(move |endpoint| _ = sender.send(task(endpoint)));
        result.recv_timeout(TIMEOUT).expect("the endpoint's loop goes on")
    }

    /// The same without waiting for the end of the task.
    pub(crate) fn begin(&self, task: impl FnOnce(&mut E) + Send + 'static) {
        self.tasks.as_ref().unwrap().send(Box::new(task)).unwrap();
        (&self.wake).write_all(&[1]).unwrap();
    }

    /// Waits for the first event that `wanted` makes something of; earlier ones are passed over.
    pub(crate) fn wait_for<T>(&mut self, wanted: impl Fn(&E::Event) -> Option<T>) -> T {
        self.try_wait_for(TIMEOUT, wanted).expect("the event comes before the timeout")
    }

    pub(crate) fn try_wait_for<T>(
        &mut self,
        time: Duration,
        wanted: impl Fn(&E::Event) -> Option<T>,
    ) -> Option<T> {
        let limit = now() + time;
        loop {
            let event = self.events.recv_timeout(limit.saturating_duration_since(now())).ok()?;
            if let Some(found) = wanted(&event) {
                return Some(found);
            }
        }
    }

    /// Ends the loop without a word to the other side, like a kill.
    pub(crate) fn kill(mut self) {
        self.stop();
    }

    /// Ends the loop and notifies the other side.
    pub(crate) fn close(mut self) {
        self.stop().into_iter().for_each(E::close);
    }

    fn stop(&mut self) -> Option<E> {
        self.tasks = None;
        let _ = self.wake.shutdown(std::net::Shutdown::Both);
        self.thread.take()?.join().ok()
    }
}

impl<E: Owned> Drop for Driven<E> {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Host {
    pub(crate) fn peer_up(&mut self, node: u16) {
        self.wait_for(|arrival| (*arrival == Arrival::PeerUp(NodeId(node))).then_some(()));
    }

    pub(crate) fn peer_down(&mut self, node: u16) {
        self.wait_for(|arrival| (*arrival == Arrival::PeerDown(NodeId(node))).then_some(()));
    }

    pub(crate) fn frame_on(&mut self, wanted: Lane) -> (NodeId, Bytes) {
        self.wait_for(|arrival| match arrival {
            Arrival::Peer { from, lane, frame } if *lane == wanted => Some((*from, frame.clone())),
            _ => None,
        })
    }

    pub(crate) fn request(&mut self) -> (LinkId, Bytes) {
        self.wait_for(|arrival| match arrival {
            Arrival::Client { from, frame } => Some((*from, frame.clone())),
            _ => None,
        })
    }

    pub(crate) fn send(&self, to: u16, lane: Lane, bytes: &[u8]) -> bool {
        let bytes = bytes.to_vec();
        self.with(move |endpoint| endpoint.send(NodeId(to), lane, |sink| sink.put(&bytes)).is_ok())
    }

    pub(crate) fn counts(&self) -> qlab_transport::Counts {
        self.with(|endpoint| endpoint.counts())
    }
}

impl Client {
    pub(crate) fn dial(&self, node: u16) -> LinkId {
        self.with(move |endpoint| endpoint.dial(0, NodeId(node)).unwrap())
    }

    pub(crate) fn send(&self, link: LinkId, bytes: &[u8]) -> bool {
        let bytes = bytes.to_vec();
        self.with(move |endpoint| endpoint.send(link, |sink| sink.put(&bytes)).is_ok())
    }

    pub(crate) fn answer(&mut self) -> Bytes {
        self.wait_for(|event| match event {
            ClientEvent::Frame { frame, .. } => Some(frame.clone()),
            _ => None,
        })
    }

    /// Waits until a connection has ended.
    pub(crate) fn down(&mut self, ended: LinkId) {
        self.wait_for(|event| {
            matches!(event, ClientEvent::Down { link, .. } if *link == ended).then_some(())
        });
    }
}

/// Waits until `condition` holds.
pub(crate) fn eventually(condition: impl Fn() -> bool) {
    let limit = now() + TIMEOUT;
    while !condition() {
        assert!(now() < limit, "the condition does not hold before the timeout");
        std::thread::park_timeout(Duration::from_millis(1));
    }
}
