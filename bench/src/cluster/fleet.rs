//! A cluster of replica processes, on this host machine or on others.
//!
//! Each *group* is a whole cluster of the protocol, with keys of its own. A replica has one process for each group, all on its host
//! machine. The processes are numbered group by group.

mod configurations;
mod disturbed;
mod measured;
mod seating;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use qlab_host::clock::Oscillator;
use qlab_host::config::{Config, Sizing};
use qlab_host::control::{Order, Report};
use qlab_machines::MachineKind;
use qlab_node::byzantine;
use qlab_node::keys::Credentials;
use qlab_system::Behaviour;
use qlab_transport::{Identity, Roster};

use self::configurations::configurations;
use self::disturbed::Disturbed;
pub(super) use self::measured::start;
use self::seating::Seating;
use super::stations::{ANSWER_TIME_MAX, Condition, Process, Stations};
use crate::agent::generator::{Contact, GroupContact};
use crate::agent::{self, ProcessName, Start};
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
    /// Number of groups.
    pub groups: u16,
    /// Whether each group has its first leader at another replica.
    pub spreads_leaders: bool,
    /// How many of the replicas, the last ones, wait outside the cluster until a change adds them.
    pub spares: u16,
    /// Whether a replica that is killed loses what it has not synced.
    pub loses_unsynced: bool,
    /// `fdatasync`, `buffered` or `memory`.
    pub durability: String,
    /// The emulated disk of each replica; none if they have the real one.
    pub disks: Vec<qlab_os::model::Disk>,
    /// Seed of the replicas' random choices.
    pub seed: u64,
    /// Whether links can be disturbed.
    pub emulated_link: bool,
    /// The places of replicas and clients, for which links must be emulated unless the distances are real; `None` if everything is at one place.
    pub placement: Option<Placement>,
    /// Microseconds for which idle replicas look for news before they sleep.
    pub spin_us: u64,
    /// Sessions, datagrams and memory of each process. Only the first one gets its `cores`.
    pub sizing: Sizing,
    /// Whether replicas can be made Byzantine.
    pub byzantine: bool,
    /// Simulated clocks of the replicas, by number; replicas without one use the host's clock.
    pub oscillators: Vec<Oscillator>,
}

impl FleetSpec {
    const fn seating(&self, group: u16) -> Seating {
        Seating::new(self.replicas - self.spares, if self.spreads_leaders { group } else { 0 })
    }

    /// The placement whose delays the replicas add. A model has the distances itself.
    fn emulated(&self) -> Option<&Placement> {
        self.placement.as_ref().filter(|it| it.is_emulated() && !qlab_os::model::is_active())
    }
}

/// A running cluster. Dropping it ends what still runs.
pub struct Fleet {
    spec: FleetSpec,
    stations: Stations,
    /// By the numbers of the processes.
    configs: Vec<Config>,
    addresses: Vec<SocketAddr>,
    client: Identity,
    /// By group.
    credentials: Vec<Option<Credentials>>,
    /// The replicas report the versions of one key in so many; of none if it is 0.
    tracked_one_in: u32,
    /// Whether the replicas record traces.
    is_tracing: bool,
    /// Number of replicas, the last ones, that clients are not told of.
    hidden: usize,
    disturbed: Disturbed,
    /// Since the order that stopped the time of all replicas, and how long it took until all had stopped.
    still_since: Option<(Stopwatch, Duration)>,
}

impl Fleet {
    /// Starts the cluster and waits until every replica serves, or until the user interrupts.
    pub fn start(spec: FleetSpec, interrupt: &Interrupt) -> anyhow::Result<Self> {
        ensure!(spec.replicas > spec.spares && spec.groups > 0, "a cluster needs at least one replica");
        let (client, replicas) = (Identity::generate()?, usize::from(spec.replicas));
        let stations =
            Stations::new(spec.program.clone(), spec.dir.clone(), &spec.hosts, replicas, spec.groups.into());
        let addresses: Vec<IpAddr> = (0..replicas).map(|node| stations.listen(node)).collect();
        let (mut configs, mut identities, mut credentials) = (Vec::new(), Vec::new(), Vec::new());
        for group in 0..spec.groups {
            let own = configurations(&spec, group, &addresses, &client)?;
            configs.extend(own.0);
            identities.extend(own.1);
            credentials.push(own.2);
        }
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
        for (number, identity) in identities.iter().enumerate() {
            fleet.spawn(number, Some(identity.to_pem()))?;
        }
        for number in 0..fleet.configs.len() {
            let address = fleet.await_start(number, interrupt, listening)?;
            fleet.configs[number].listen.set_port(address.port());
            fleet.addresses.push(fleet.stations.reached(number, address));
        }
        (0..fleet.configs.len()).try_for_each(|number| fleet.send_addresses(number))?;
        for number in 0..fleet.configs.len() {
            fleet.await_ready(number, interrupt)?;
        }
        Ok(fleet)
    }

    /// Sends an order to every process that serves.
    fn order_all(&mut self, order: &Order) -> anyhow::Result<()> {
        let line = serde_json::to_string(order).context("cannot encode an order")?;
        self.stations.serving().into_iter().try_for_each(|number| self.write(number, line.clone()))
    }

    /// What a client must know of the cluster.
    pub fn contact(&self) -> Contact {
        let replicas = self.stations.replicas;
        let group =
            |((configs, addresses), credentials): ((&[Config], &[SocketAddr]), &Option<Credentials>)| {
                let known = configs.iter().zip(addresses).take(replicas - self.hidden);
                GroupContact {
                    cluster: configs[0].cluster.clone(),
                    replicas: known
                        .map(|(it, address)| (it.node, it.replicas[usize::from(it.node)], *address))
                        .collect(),
                    credentials: credentials.clone(),
                }
            };
        let groups = self.configs.chunks(replicas).zip(self.addresses.chunks(replicas));
        Contact {
            groups: groups.zip(&self.credentials).map(group).collect(),
            client: self.client.to_pem(),
            placement: self.spec.placement.clone(),
            datagram_bytes: self.spec.sizing.datagram_bytes,
            tuning: self.spec.sizing.tuning,
        }
    }

    /// The members of the first group and the client, for a client's endpoint.
    pub fn roster(&self) -> anyhow::Result<Roster> {
        Ok(self.contact().groups[0].roster(&self.client)?)
    }

    /// The key of the client that the replicas answer.
    pub const fn client(&self) -> &Identity {
        &self.client
    }

    fn seating(&self, number: usize) -> Seating {
        self.spec.seating(self.stations.name(number).group)
    }

    /// The addresses of all replicas in the group of a process.
    fn peers(&self, number: usize) -> &[SocketAddr] {
        let replicas = self.stations.replicas;
        &self.addresses[number - number % replicas..][..replicas]
    }

    /// Sends an order to a process.
    fn order(&mut self, number: usize, order: &Order) -> anyhow::Result<()> {
        let line = serde_json::to_string(&self.seating(number).inward(order.clone()));
        self.write(number, line.context("cannot encode an order")?)
    }

    /// Starts a Byzantine behaviour of a replica, or ends it. Needs [`FleetSpec::byzantine`].
    pub fn set_behaviour(&mut self, node: usize, behaviour: Option<Behaviour>) -> anyhow::Result<()> {
        ensure!(self.spec.byzantine, "this cluster was started without support for Byzantine faults");
        self.stations.of_replica(node).try_for_each(|number| self.write(number, byzantine::order(behaviour)))
    }

    fn write(&mut self, number: usize, line: String) -> anyhow::Result<()> {
        self.stations.carry_out(number, agent::Order::Tell { process: self.stations.name(number), line })
    }

    /// Starts a killed replica again, with its journals, and waits until it serves.
    pub fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.respawn(node)?;
        self.stations.of_replica(node).try_for_each(|number| {
            self.await_start(number, &Interrupt::default(), listening)?;
            self.send_addresses(number)?;
            self.await_ready(number, &Interrupt::default())
        })
    }

    /// Ends every replica and removes their folders.
    pub fn stop(self) -> anyhow::Result<()> {
        self.stations.stop()
    }

    fn respawn(&mut self, node: usize) -> anyhow::Result<()> {
        self.stations.of_replica(node).try_for_each(|number| {
            self.configs[number].first_start = false;
            self.spawn(number, None)
        })
    }

    /// Starts a process; the first time, with its secret key.
    fn spawn(&mut self, number: usize, key: Option<String>) -> anyhow::Result<()> {
        let (spec, process, mut config) =
            (&self.spec, self.stations.name(number), self.configs[number].clone());
        let emulated = spec.emulated().into_iter().filter(|it| it.clients.len() > 1);
        config.sizing.client_delays = emulated
            .flat_map(Placement::views)
            .map(|view| view.from_clients(process.node.into()) / 2)
            .collect();
        if number > 0 {
            config.sizing.cores.clear();
        }
        // On this host machine, the processors are shared with the other replicas and the load in any case.
        let cores_among = (spec.groups > 1 && !spec.hosts.is_empty()).then_some(spec.groups);
        let is_byzantine = spec.byzantine;
        self.stations.start(number, |incarnation| {
            let start = Start { process, cores_among, config, key, incarnation, is_byzantine };
            agent::Order::Start(Box::new(start))
        })
    }

    fn await_ready(&mut self, number: usize, interrupt: &Interrupt) -> anyhow::Result<()> {
        self.await_start(number, interrupt, ready)?;
        self.stations.processes[number].condition = Condition::Serving;
        Ok(())
    }

    /// Waits for a report of a process that starts; fails if the user interrupts.
    fn await_start<T>(
        &mut self,
        number: usize,
        interrupt: &Interrupt,
        read: impl Fn(Report) -> Option<T>,
    ) -> anyhow::Result<T> {
        let (waited, name) = (Stopwatch::start(), self.stations.name(number));
        while waited.elapsed() < START_TIME_MAX {
            ensure!(!interrupt.is_requested(), "interrupted while {name} started");
            if let Some(report) = self.report_within(number, WATCH_INTERVAL, &read)? {
                return Ok(report);
            }
        }
        Err(anyhow!("{name} has not started after {START_TIME_MAX:?}"))
    }

    fn send_addresses(&mut self, number: usize) -> anyhow::Result<()> {
        self.stations.processes[number].condition = Condition::Recovering;
        self.order(number, &Order::Start { addresses: self.peers(number).to_vec() })?;
        self.send_disturbance(number)?;
        self.order(number, &Order::Tracing { is_on: self.is_tracing })?;
        self.order(number, &Order::Track { one_in: self.tracked_one_in })
    }

    /// Sends an order to these processes, and waits for the first report of each that `read` takes as the answer. They answer in order,
    /// and receive one order at a time.
    fn ask<T>(
        &mut self,
        numbers: Vec<usize>,
        order: &Order,
        read: impl Fn(Report) -> Option<T>,
    ) -> anyhow::Result<Vec<(ProcessName, T)>> {
        numbers.iter().try_for_each(|number| self.order(*number, order))?;
        let answer = |number| {
            let (answer, name) =
                (self.report_within(number, ANSWER_TIME_MAX, &read)?, self.stations.name(number));
            Ok((name, answer.ok_or_else(|| anyhow!("{name} has not answered for {ANSWER_TIME_MAX:?}"))?))
        };
        numbers.into_iter().map(answer).collect()
    }

    /// The next report of a process that `read` takes; `None` if there is none within `timeout`. Earlier reports are dropped.
    fn report_within<T>(
        &mut self,
        number: usize,
        timeout: Duration,
        read: impl Fn(Report) -> Option<T>,
    ) -> anyhow::Result<Option<T>> {
        let waited = Stopwatch::start();
        self.stations.receive(Duration::ZERO);
        loop {
            while let Some(report) = self.stations.processes[number].reports.pop_front() {
                if let Report::Failed { reason } = &report {
                    bail!("{} failed: {reason}", self.stations.name(number));
                }
                if let Some(wanted) = read(report) {
                    return Ok(Some(wanted));
                }
            }
            if self.stations.processes[number].end.is_some() {
                return Err(self.exit_error(number));
            }
            let left = timeout.saturating_sub(waited.elapsed());
            if left.is_zero() {
                return Ok(None);
            }
            self.stations.receive(left);
        }
    }

    /// Why a process ended, as it reported before, and how.
    fn exit_error(&self, number: usize) -> anyhow::Error {
        let Process { reports, end, .. } = &self.stations.processes[number];
        let reason = reports.iter().find_map(|report| match report {
            Report::Failed { reason } => Some(format!("{reason}; ")),
            _ => None,
        });
        let (reason, how) = (reason.unwrap_or_default(), end.as_deref().unwrap_or_default());
        anyhow!("{} ended unexpectedly: {reason}{how}", self.stations.name(number))
    }
}

fn listening(report: Report) -> Option<SocketAddr> {
    if let Report::Listening { address } = report { Some(address) } else { None }
}

fn ready(report: Report) -> Option<()> {
    matches!(report, Report::Ready { .. }).then_some(())
}
