//! A load generator on this host machine: one thread with a runtime of its own.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::mpsc::Sender;
use std::time::Duration;

use anyhow::{Context, bail};
use qlab_host::process::CLIENT_QUEUE_BYTES;
use qlab_kernel::{NodeId, Request};
use qlab_loadgen::history::Operation;
use qlab_loadgen::run::{Moment, Outcome, RunError, Spec, run};
use qlab_loadgen::targets::Reach;
use qlab_loadgen::targets::etcd::Etcd;
use qlab_loadgen::targets::quic::Quic;
use qlab_loadgen::targets::voting::Voting;
use qlab_node::keys::Credentials;
use qlab_transport::{
    ClientEndpoint, Fingerprint, Identity, LinkControl, Options, ReplicaEntry, Roster, RosterError, Socket,
};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::Report;
use crate::common::interrupt::Interrupt;
use crate::plan::Placement;

/// Operations in one report.
const OPERATIONS_REPORTED: usize = 64 << 10;

/// The work of one load generator.
#[derive(Clone, Serialize, Deserialize)]
pub struct Load {
    /// The cluster.
    pub target: Target,
    /// Connections to it.
    pub connections: usize,
    /// The load.
    pub spec: Spec,
}

/// How a load generator reaches a cluster.
#[derive(Clone, Serialize, Deserialize)]
pub enum Target {
    /// The laboratory's own replicas.
    Fleet(Box<Contact>),
    /// The client addresses of etcd's members.
    Etcd(Vec<SocketAddr>),
}

/// What a client must know of a cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct Contact {
    /// Name of the cluster.
    pub cluster: String,
    /// Key and address of each replica, by number.
    pub replicas: Vec<(Fingerprint, SocketAddr)>,
    /// The client's secret key, as PEM.
    pub client: String,
    /// Further credentials, for systems in which no replica is trusted alone.
    pub credentials: Option<Credentials>,
    /// The places of replicas and clients; `None` if everything is at one place.
    pub placement: Option<Placement>,
}

impl Contact {
    /// The members of the cluster and the client.
    pub fn roster(&self, client: &Identity) -> Result<Roster, RosterError> {
        let entries = (0..).zip(&self.replicas).map(|(node, (fingerprint, address))| ReplicaEntry {
            node: NodeId(node),
            fingerprint: *fingerprint,
            address: *address,
        });
        Roster::new(self.cluster.clone(), entries.collect(), vec![client.fingerprint()])
    }

    /// A socket from which a client reaches the replicas.
    pub fn open_socket(&self) -> anyhow::Result<Socket> {
        let is_here = self.replicas.iter().all(|(_, address)| address.ip().is_loopback());
        let address = if is_here { Ipv4Addr::LOCALHOST } else { Ipv4Addr::UNSPECIFIED };
        Socket::bind((address, 0).into()).context("cannot open the client's socket")
    }

    /// The replicas in the order in which clients try them. Clients with a site connect to the nearest one, unless another one
    /// leads.
    fn reach(&self) -> (Vec<NodeId>, Reach) {
        let node = |place| NodeId(u16::try_from(place).expect("a roster has few replicas"));
        match &self.placement {
            None => ((0..self.replicas.len()).map(node).collect(), Reach::Near),
            Some(placement) => {
                let nodes = placement.by_distance().into_iter().map(node).collect();
                (nodes, Reach::Distant(placement.longest_round_trip()))
            }
        }
    }

    /// The link of the clients, on which datagrams take half a round trip to each replica.
    fn emulated_link(&self, seed: u64) -> Option<LinkControl> {
        let placement = self.placement.as_ref()?;
        let link = LinkControl::new(seed);
        let distances = self.replicas.iter().enumerate();
        let distances = distances.map(|(node, (_, address))| (*address, placement.from_clients(node) / 2));
        link.set_distances(distances.collect(), Duration::ZERO);
        Some(link)
    }
}

impl Load {
    /// Offers the load, and returns when it has ended. `observe` is called at each moment with the monotonic time.
    pub fn offer(
        &self,
        observe: impl FnMut(Moment, u64),
        stop: impl Future<Output = ()>,
    ) -> anyhow::Result<Outcome> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            match &self.target {
                Target::Fleet(contact) => self.offer_to(contact, observe, stop).await,
                Target::Etcd(members) => {
                    let etcd = Etcd::start(members.clone(), self.connections)?;
                    let errors = etcd.errors();
                    match (run(etcd, &self.spec, observe, stop).await, errors.of_last_connection()) {
                        (Ok(outcome), _) => Ok(Outcome { errors: errors.answers(), ..outcome }),
                        (Err(RunError::NotReady { .. }), Some(reason)) => {
                            bail!(
                                "not all of {} connections to etcd could be opened: {reason}",
                                self.connections
                            )
                        }
                        (Err(error), _) => Err(error.into()),
                    }
                }
            }
        })
    }

    async fn offer_to(
        &self,
        contact: &Contact,
        observe: impl FnMut(Moment, u64),
        stop: impl Future<Output = ()>,
    ) -> anyhow::Result<Outcome> {
        let identity = Identity::from_pem(contact.client.as_bytes())?;
        let roster = contact.roster(&identity)?;
        let socket = contact.open_socket()?;
        let link = contact.emulated_link(self.spec.seed);
        let options = Options { client_queue_bytes_max: CLIENT_QUEUE_BYTES, link, ..Options::default() };
        let endpoint = ClientEndpoint::start(socket, identity, roster, options)?;
        let (nodes, reach) = contact.reach();
        match &contact.credentials {
            None => {
                let quic = Quic::start(endpoint, nodes, self.connections, reach)?;
                Ok(run(quic, &self.spec, observe, stop).await?)
            }
            Some(credentials) => {
                let prover = credentials.prover();
                let prove = move |request: &Request| prover.prove(request);
                let voting = Voting::start(endpoint, credentials.votes(), self.connections, prove)?;
                Ok(run(voting, &self.spec, observe, stop).await?)
            }
        }
    }
}

/// A load generator that works for the laboratory on another host machine. Dropping it stops the load.
pub struct Generator {
    begin: watch::Sender<Option<u64>>,
    settled: watch::Sender<bool>,
    stop: Interrupt,
}

impl Generator {
    /// Starts a load. A load that several generators share waits for [`begin`](Self::begin).
    pub fn start(mut load: Load, operations_max: usize, reports: Sender<Report>) -> Self {
        let (begin, start) = watch::channel(None);
        load.spec.start = (load.spec.share.of > 1).then_some(start);
        let (settled, is_settled) = watch::channel(false);
        load.spec.settled = Some(is_settled);
        load.spec.history_operations_max = load.spec.history_operations_max.min(operations_max);
        let stop = Interrupt::default();
        let stopped = stop.clone();
        std::thread::spawn(move || {
            let moments = reports.clone();
            let observe = move |moment, now_ns| _ = moments.send(Report::Moment { moment, now_ns });
            let mut outcome = load.offer(observe, stopped.requested());
            if let Ok(outcome) = &mut outcome {
                report_operations(std::mem::take(&mut outcome.history).into_operations(), &reports);
            }
            let outcome = outcome.map(Box::new).map_err(|error| format!("{error:#}"));
            let _ = reports.send(Report::LoadEnded { outcome });
        });
        Self { begin, settled, stop }
    }

    /// Says when the load begins, by the clock of this host machine.
    pub fn begin(&self, at_ns: u64) {
        let _ = self.begin.send(Some(at_ns));
    }

    /// Says that the replicas have converged.
    pub fn settle(&self) {
        let _ = self.settled.send(true);
    }
}

impl Drop for Generator {
    fn drop(&mut self) {
        self.stop.request();
    }
}

fn report_operations(operations: impl Iterator<Item = Operation>, reports: &Sender<Report>) {
    let mut operations = operations.peekable();
    while operations.peek().is_some() {
        let next = operations.by_ref().take(OPERATIONS_REPORTED).collect();
        let _ = reports.send(Report::Operations(next));
    }
}
