//! Starts and controls the thread that carries the messages of the nodes.

mod network;

use std::any::Any;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::sync::mpsc::{self, Sender};
use std::time::Duration;

use serde_json::Value;

use self::network::Network;
use super::names::Names;

/// The condition of the links.
#[derive(Clone, Debug, Default)]
pub struct Links {
    /// Time of a message from one node to another, by their numbers; empty if all are at one place.
    pub between: Vec<Vec<Duration>>,
    /// Time of a message between the clients and a node; empty likewise.
    pub to_clients: Vec<Duration>,
    /// Further time of each message between two nodes, or between a node and a service.
    pub delay: Duration,
    /// Share of these messages that are lost.
    pub loss: f64,
    /// The senders and receivers between which all messages are lost.
    pub cut: BTreeSet<(usize, usize)>,
}

/// The standard streams of a node's process, and the file for its log.
#[derive(Debug)]
pub struct Streams {
    /// Its standard input.
    pub input: OwnedFd,
    /// Its standard output.
    pub output: OwnedFd,
    /// Its standard error.
    pub errors: OwnedFd,
    /// The file for its log.
    pub log: File,
}

/// What is known of a node since it was attached.
#[derive(Clone, Debug, Default)]
pub struct NodeState {
    /// Whether it has answered `init`.
    pub is_initialised: bool,
    /// Whether that answer has `"durable": true`.
    pub is_durable: bool,
    /// Messages that it has sent, and that clients have sent to it.
    pub messages: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Its messages to other nodes in this period and in the one before.
    pub activity: [u64; 2],
    /// How it has broken the protocol, as the rest of a sentence about it. Its output is no longer read.
    pub offence: Option<String>,
}

/// Controls the thread of the router. Dropping it ends the thread.
#[derive(Debug)]
pub struct Router {
    address: SocketAddr,
    jobs: Sender<Job>,
    /// A byte on it wakes the thread.
    bell: UnixStream,
}

type Job = Box<dyn FnOnce(&mut Network) + Send>;

impl Router {
    /// Starts the router for this number of nodes. `seed` chooses the messages that are lost, and the stale answers of services.
    pub fn start(nodes: usize, names: Names, links: Links, seed: u64) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let ((bell, rung), (jobs, to_do)) = (UnixStream::pair()?, mpsc::channel());
        let router = Self { address: listener.local_addr()?, jobs, bell };
        let network = Network::new(nodes, names, links, seed);
        std::thread::Builder::new()
            .name("router".into())
            .spawn(move || network.run(&listener, &rung, &to_do))?;
        Ok(router)
    }

    /// The address for clients.
    #[must_use]
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Connects a new process of a node, and sends it `init`. `greeting` is the body of a second request, which the node must answer
    /// before it counts as initialised.
    pub fn attach(&self, node: usize, streams: Streams, greeting: Option<Value>) -> io::Result<()> {
        self.with(move |network| network.attach(node, streams, greeting))?
    }

    /// Changes the condition of the links.
    pub fn change_links(&self, change: impl FnOnce(&mut Links) + Send + 'static) -> io::Result<()> {
        self.with(|network| change(&mut network.links))
    }

    /// The state of each node.
    pub fn states(&self) -> io::Result<Vec<NodeState>> {
        self.with(|network| network.nodes.iter().map(|node| node.state.clone()).collect())
    }

    /// Messages so far that are neither from nor to a client, which Maelstrom counts as those of servers: also lost ones, those of a node
    /// to itself, and those to and from services.
    pub fn messages_between_nodes(&self) -> io::Result<u64> {
        self.with(|network| network.between_nodes)
    }

    /// The end of a node's log.
    pub fn log_tail(&self, node: usize) -> io::Result<String> {
        self.with(move |network| network.nodes[node].log.tail())
    }

    fn with<T: Send + 'static>(&self, job: impl FnOnce(&mut Network) -> T + Send + 'static) -> io::Result<T> {
        // A channel for each type of result would be compiled anew.
        let (sender, result) = mpsc::channel::<Box<dyn Any + Send>>();
        let _ = self.jobs.send(Box::new(move |network| _ = sender.send(Box::new(job(network)))));
        (&self.bell).write_all(&[0])?;
        let result = result.recv().map_err(|_| io::Error::other("the router has ended"))?;
        Ok(*result.downcast().expect("the job has returned this type"))
    }
}

#[cfg(test)]
mod tests;
