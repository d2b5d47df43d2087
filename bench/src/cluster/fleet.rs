//! A cluster of replica processes, on this host machine or on others.

mod configurations;
mod disturbed;
mod measured;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use qlab_host::clock::Oscillator;
use qlab_host::config::Config;
use qlab_host::control::{Order, Report};
use qlab_host::internal::Sizing;
use qlab_machines::MachineKind;
use qlab_node::byzantine;
use qlab_node::keys::Credentials;
use qlab_system::Behaviour;
use qlab_transport::{Identity, Roster};

use self::configurations::configurations;
use self::disturbed::Disturbed;
pub(super) use self::measured::start;
use super::Cluster;
use super::stations::{ANSWER_TIME_MAX, Condition, Process, Stations};
use crate::agent::generator::Contact;
use crate::agent::{self, Start};
use crate::common::clock::Stopwatch;
use crate::common::interrupt::Interrupt;
use crate::hosts::Agent;
use crate::plan::Placement;

/// Index of the only client in the replicas' list of clients.
pub const CLIENT: u16 = 0;
/// Longest time that a replica may take to start, recovery included.
pub const START_TIME_MAX: Duration = Duration::from_secs(60);
/// Interval at which a wait checks for interrupts.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// Configuration of a cluster.
#[derive(Clone)]
pub struct FleetSpec {
    /// The program with the verbs `replica` and `byzantine-replica`: this one.
    pub program: PathBuf,
    /// An empty or missing folder for journals, keys and logs, if the replicas run on this host machine.
    pub dir: PathBuf,
    /// The host machine of each replica, which several may share; none if all run on this one.
    pub hosts: Vec<Arc<Agent>>,
    /// The protocol.
    pub system: String,
    /// Its options.
    pub options: toml::Table,
    /// The replicated state machine.
    pub machine: MachineKind,
    /// Number of replicas.
    pub replicas: u16,
    /// How many of these, the last ones, wait outside the cluster until a change adds them.
    pub spares: u16,
    /// Whether a replica that is killed loses what it has not synced.
    pub loses_unsynced: bool,
    /// `fdatasync`, `buffered` or `memory`.
    pub durability: String,
    /// Seed of the replicas' random choices.
    pub seed: u64,
    /// Whether links can be disturbed.
    pub emulated_link: bool,
    /// The places of replicas and clients, for which links must be emulated unless the distances are real; `None` if everything is at one place.
    pub placement: Option<Placement>,
    /// Microseconds for which idle replicas look for news before they sleep.
    pub spin_us: u64,
    /// Sessions, datagrams and memory of each replica. Only the first one gets its `core`.
    pub sizing: Sizing,
    /// Whether replicas can be made Byzantine.
    pub byzantine: bool,
    /// Simulated clocks of the replicas, by number; replicas without one use the host's clock.
    pub oscillators: Vec<Oscillator>,
}

impl FleetSpec {
    /// The placement whose delays the replicas add. A model has the distances itself.
    fn emulated(&self) -> Option<&Placement> {
        self.placement.as_ref().filter(|it| it.is_emulated() && !qlab_os::model::is_active())
    }
}

/// A running cluster. Dropping it ends what still runs.
pub struct Fleet {
    spec: FleetSpec,
    stations: Stations,
    /// By the numbers of the replicas.
    configs: Vec<Config>,
    addresses: Vec<SocketAddr>,
    client: Identity,
    credentials: Option<Credentials>,
    /// The replicas report the versions of one key in so many; of none if it is 0.
    tracked_one_in: u32,
    /// Whether the replicas record traces.
    is_tracing: bool,
    /// Number of replicas, the last ones, that clients are not told of.
    hidden: usize,
    disturbed: Disturbed,
    /// Since when the time of all replicas stands still.
    still_since: Option<Stopwatch>,
}

impl Fleet {
    /// Starts the cluster and waits until every replica serves, or until the user interrupts.
    pub fn start(spec: FleetSpec, interrupt: &Interrupt) -> anyhow::Result<Self> {
        let (client, replicas) = (Identity::generate()?, usize::from(spec.replicas));
        let stations = Stations::new(spec.program.clone(), spec.dir.clone(), &spec.hosts, replicas);
        let addresses: Vec<IpAddr> = (0..replicas).map(|node| stations.listen(node)).collect();
        let (configs, identities, credentials) = configurations(&spec, &addresses, &client)?;
        let mut fleet = Self {
            spec,
            stations,
            configs,
            addresses: Vec::new(),
            client,
            credentials,
            tracked_one_in: 0,
            is_tracing: false,
            hidden: 0,
            disturbed: Disturbed::default(),
            still_since: None,
        };
        for (node, identity) in identities.iter().enumerate() {
            fleet.spawn(node, Some(identity.to_pem()))?;
        }
        for node in 0..fleet.configs.len() {
            let address = fleet.await_start(node, interrupt, listening)?;
            fleet.configs[node].listen.set_port(address.port());
            fleet.addresses.push(fleet.stations.reached(node, address));
        }
        (0..fleet.configs.len()).try_for_each(|node| fleet.send_addresses(node))?;
        for node in 0..fleet.configs.len() {
            fleet.await_ready(node, interrupt)?;
        }
        Ok(fleet)
    }

    /// Sends an order to every replica that serves.
    fn order_all(&mut self, order: &impl serde::Serialize) -> anyhow::Result<()> {
        let line = serde_json::to_string(order).context("cannot encode an order")?;
        self.stations.serving().into_iter().try_for_each(|node| self.write(node, line.clone()))
    }

    /// What a client must know of the cluster.
    pub fn contact(&self) -> Contact {
        let keys = self.configs[0].replicas.iter().copied().take(self.replicas() - self.hidden);
        Contact {
            cluster: self.configs[0].cluster.clone(),
            replicas: keys.zip(self.addresses.iter().copied()).collect(),
            client: self.client.to_pem(),
            credentials: self.credentials.clone(),
            placement: self.spec.placement.clone(),
            datagram_bytes: self.spec.sizing.datagram_bytes,
        }
    }

    /// The members and the client, for a client's endpoint.
    pub fn roster(&self) -> anyhow::Result<Roster> {
        Ok(self.contact().roster(&self.client)?)
    }

    /// The key of the client that the replicas answer.
    pub const fn client(&self) -> &Identity {
        &self.client
    }

    /// The first replica that reports itself as the leader.
    pub fn leader(&mut self) -> anyhow::Result<Option<usize>> {
        let statuses = self.statuses()?;
        let leader = statuses.iter().find(|status| status.leader == Some(status.node));
        Ok(leader.map(|status| usize::from(status.node)))
    }

    /// Sends an order to a replica.
    pub fn order(&mut self, node: usize, order: &Order) -> anyhow::Result<()> {
        let line = serde_json::to_string(order).context("cannot encode an order")?;
        self.write(node, line)
    }

    /// Starts a Byzantine behaviour of a replica, or ends it. Needs [`FleetSpec::byzantine`].
    pub fn set_behaviour(&mut self, node: usize, behaviour: Option<Behaviour>) -> anyhow::Result<()> {
        anyhow::ensure!(self.spec.byzantine, "this cluster was started without support for Byzantine faults");
        self.write(node, byzantine::order(behaviour))
    }

    fn write(&mut self, node: usize, line: String) -> anyhow::Result<()> {
        self.stations.carry_out(node, agent::Order::Tell { node: self.configs[node].node, line })
    }

    /// Address at which a replica is reached.
    pub fn address(&self, node: usize) -> SocketAddr {
        self.addresses[node]
    }

    /// Starts a killed replica again, with its journal, and waits until it serves.
    pub fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.begin_restart(node)?;
        self.await_start(node, &Interrupt::default(), listening)?;
        self.send_addresses(node)?;
        self.await_ready(node, &Interrupt::default())
    }

    /// Ends every replica and removes their folders.
    pub fn stop(self) -> anyhow::Result<()> {
        self.stations.stop()
    }

    /// Starts a replica's process; the first time, with its secret key.
    fn spawn(&mut self, node: usize, key: Option<String>) -> anyhow::Result<()> {
        let (config, is_byzantine) = (self.configs[node].clone(), self.spec.byzantine);
        let emulated = self.spec.emulated().into_iter().filter(|it| it.clients.len() > 1);
        let client_delays =
            emulated.flat_map(Placement::views).map(|view| view.from_clients(node) / 2).collect();
        let sizing =
            Sizing { client_delays, core: self.spec.sizing.core.filter(|_| node == 0), ..self.spec.sizing };
        self.stations.start(node, |incarnation| {
            agent::Order::Start(Box::new(Start { config, key, incarnation, is_byzantine, sizing }))
        })
    }

    fn await_ready(&mut self, node: usize, interrupt: &Interrupt) -> anyhow::Result<()> {
        self.await_start(node, interrupt, ready)?;
        self.stations.processes[node].condition = Condition::Serving;
        Ok(())
    }

    /// Waits for a report of a replica that starts; fails if the user interrupts.
    fn await_start<T>(
        &mut self,
        node: usize,
        interrupt: &Interrupt,
        read: impl Fn(Report) -> Option<T>,
    ) -> anyhow::Result<T> {
        let waited = Stopwatch::start();
        while waited.elapsed() < START_TIME_MAX {
            anyhow::ensure!(!interrupt.is_requested(), "interrupted while replica {node} started");
            if let Some(report) = self.report_within(node, WATCH_INTERVAL, &read)? {
                return Ok(report);
            }
        }
        Err(anyhow!("replica {node} has not started after {START_TIME_MAX:?}"))
    }

    fn send_addresses(&mut self, node: usize) -> anyhow::Result<()> {
        self.stations.processes[node].condition = Condition::Recovering;
        self.order(node, &Order::Start { addresses: self.addresses.clone() })?;
        self.send_disturbance(node)?;
        self.order(node, &Order::Tracing { is_on: self.is_tracing })?;
        self.order(node, &Order::Track { one_in: self.tracked_one_in })
    }

    /// Sends an order to these replicas, and waits for the first report of each that `read` takes as the answer. Replicas
    /// answer in order, and receive one order at a time.
    fn ask<T>(
        &mut self,
        nodes: Vec<usize>,
        order: &Order,
        read: impl Fn(usize, Report) -> Option<T>,
    ) -> anyhow::Result<Vec<T>> {
        nodes.iter().try_for_each(|node| self.order(*node, order))?;
        let answer = |node| {
            let answer = self.report_within(node, ANSWER_TIME_MAX, |report| read(node, report))?;
            answer.ok_or_else(|| anyhow!("replica {node} has not answered for {ANSWER_TIME_MAX:?}"))
        };
        nodes.into_iter().map(answer).collect()
    }

    /// A replica's next report that `read` takes; `None` if there is none within `timeout`. Earlier reports are dropped.
    fn report_within<T>(
        &mut self,
        node: usize,
        timeout: Duration,
        read: impl Fn(Report) -> Option<T>,
    ) -> anyhow::Result<Option<T>> {
        let waited = Stopwatch::start();
        self.stations.receive(Duration::ZERO);
        loop {
            while let Some(report) = self.stations.processes[node].reports.pop_front() {
                if let Report::Failed { reason } = &report {
                    bail!("replica {node} failed: {reason}");
                }
                if let Some(wanted) = read(report) {
                    return Ok(Some(wanted));
                }
            }
            if self.stations.processes[node].end.is_some() {
                return Err(self.exit_error(node));
            }
            let left = timeout.saturating_sub(waited.elapsed());
            if left.is_zero() {
                return Ok(None);
            }
            self.stations.receive(left);
        }
    }

    /// Why a replica ended, as it reported before, and how.
    fn exit_error(&self, node: usize) -> anyhow::Error {
        let Process { reports, end, .. } = &self.stations.processes[node];
        let reason = reports.iter().find_map(|report| match report {
            Report::Failed { reason } => Some(format!("{reason}; ")),
            _ => None,
        });
        let (reason, how) = (reason.unwrap_or_default(), end.as_deref().unwrap_or_default());
        anyhow!("replica {node} ended unexpectedly: {reason}{how}")
    }
}

fn listening(report: Report) -> Option<SocketAddr> {
    if let Report::Listening { address } = report { Some(address) } else { None }
}

fn ready(report: Report) -> Option<()> {
    matches!(report, Report::Ready { .. }).then_some(())
}
