//! A cluster of replica processes, on this host machine or on others.

mod configurations;

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use qlab_host::clock::Oscillator;
use qlab_host::config::Config;
use qlab_host::control::{Observation, Order, Report, Status};
use qlab_host::trace::Trace;
use qlab_machines::MachineKind;
use qlab_node::byzantine;
use qlab_node::keys::Credentials;
use qlab_report::Interference;
use qlab_system::Behaviour;
use qlab_transport::{Identity, Roster};

use self::configurations::configurations;
use crate::agent::generator::Contact;
use crate::agent::processes::Processes;
use crate::agent::{self, Signal, Start};
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;
use crate::hosts::Agent;
use crate::plan::Placement;

/// Index of the only client in the replicas' list of clients.
pub const CLIENT: u16 = 0;
/// Longest time that a replica may take to start, recovery included.
pub const START_TIME_MAX: Duration = Duration::from_secs(60);
/// Interval at which a wait checks for interrupts.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);
/// Longest time that a replica may take to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Longest time that the host machines may take to end all replicas and to remove their folders.
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(30);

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
    /// `fdatasync`, `buffered` or `memory`.
    pub durability: String,
    /// Seed of the replicas' random choices.
    pub seed: u64,
    /// Whether links can be disturbed.
    pub emulated_link: bool,
    /// The places of replicas and clients, for which links must be emulated; `None` if everything is at one place.
    pub placement: Option<Placement>,
    /// Microseconds for which idle replicas look for news before they sleep.
    pub spin_us: u64,
    /// Whether replicas can be made Byzantine.
    pub byzantine: bool,
    /// Simulated clocks of the replicas, by number; replicas without one use the host's clock.
    pub oscillators: Vec<Oscillator>,
}

/// A running cluster. Dropping it ends what still runs.
pub struct Fleet {
    spec: FleetSpec,
    hosts: Vec<Host>,
    replicas: Vec<Replica>,
    configs: Vec<Config>,
    addresses: Vec<SocketAddr>,
    client: Identity,
    credentials: Option<Credentials>,
    reports: Receiver<agent::Report>,
    /// Why folders of host machines could not be removed, for each that has tried.
    removals: Vec<Option<String>>,
    /// What other host machines have reported since they were asked.
    interferences: Vec<Interference>,
    /// The replicas report the versions of one key in so many; of none if it is 0.
    tracked_one_in: u32,
    /// Whether the replicas record traces.
    is_tracing: bool,
    /// Number of replicas, the last ones, that clients are not told of.
    hidden: usize,
}

/// A host machine of replicas.
enum Host {
    Here(Processes),
    There(Arc<Agent>),
}

struct Replica {
    /// Place of its host machine.
    host: usize,
    /// Number of starts of this replica. It distinguishes the reports of earlier processes.
    incarnation: u32,
    condition: Condition,
    /// Reports that were not looked at yet.
    reports: VecDeque<Report>,
    /// How its process ended.
    end: Option<String>,
}

/// State of a replica's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Condition {
    /// It was started and has not reported its address.
    Started,
    /// It knows the others' addresses and recovers.
    Recovering,
    /// It serves and answers orders.
    Serving,
    /// Its process is stopped by a signal.
    Paused,
    /// It was killed.
    Down,
}

impl Fleet {
    /// Starts the cluster and waits until every replica serves, or until the user interrupts.
    pub fn start(spec: FleetSpec, interrupt: &Interrupt) -> anyhow::Result<Self> {
        let (sender, reports) = mpsc::channel();
        let client = Identity::generate()?;
        let mut agents = spec.hosts.clone();
        agents.sort_by(|a, b| a.name.cmp(&b.name));
        agents.dedup_by(|a, b| a.name == b.name);
        let host_of = |node: u16| {
            let agent = spec.hosts.get(usize::from(node));
            agent.map_or(0, |agent| agents.partition_point(|other| other.name < agent.name))
        };
        let hosts: Vec<Host> = if agents.is_empty() {
            vec![Host::Here(Processes::new(spec.program.clone(), spec.dir.clone(), sender))]
        } else {
            agents.iter().for_each(|agent| agent.subscribe(sender.clone()));
            agents.iter().cloned().map(Host::There).collect()
        };
        let addresses: Vec<IpAddr> = (0..spec.replicas).map(|node| hosts[host_of(node)].address()).collect();
        let (configs, identities, credentials) = configurations(&spec, &addresses, &client)?;
        let replica = |node| Replica {
            host: host_of(node),
            incarnation: 0,
            condition: Condition::Down,
            reports: VecDeque::new(),
            end: None,
        };
        let replicas = (0..spec.replicas).map(replica).collect();
        let mut fleet = Self {
            spec,
            hosts,
            replicas,
            configs,
            addresses: Vec::new(),
            client,
            credentials,
            reports,
            removals: Vec::new(),
            interferences: Vec::new(),
            tracked_one_in: 0,
            is_tracing: false,
            hidden: 0,
        };
        for (node, identity) in identities.iter().enumerate() {
            fleet.spawn(node, Some(identity.to_pem()))?;
        }
        for node in 0..fleet.configs.len() {
            let address = fleet.await_start(node, interrupt, listening)?;
            fleet.addresses.push(address);
        }
        for node in 0..fleet.configs.len() {
            fleet.await_ready(node, interrupt)?;
        }
        Ok(fleet)
    }

    /// Clients are not told of the last replicas.
    pub const fn hide_from_clients(&mut self, replicas: usize) {
        self.hidden = replicas;
    }

    /// Every replica reports the versions of one key in `one_in` from now on, also after a restart.
    pub fn track(&mut self, one_in: u32) -> anyhow::Result<()> {
        self.tracked_one_in = one_in;
        self.serving().into_iter().try_for_each(|node| self.order(node, &Order::Track { one_in }))
    }

    /// Every replica begins or ends its trace. One that restarts meanwhile begins a new one.
    pub fn set_tracing(&mut self, is_on: bool) -> anyhow::Result<()> {
        self.is_tracing = is_on;
        self.serving().into_iter().try_for_each(|node| self.order(node, &Order::Tracing { is_on }))
    }

    /// The trace of every replica that serves, with its number.
    pub fn traces(&mut self) -> anyhow::Result<Vec<(usize, Trace)>> {
        self.ask_all(&Order::Trace, |node, report| match report {
            Report::Trace(trace) => Some((node, *trace)),
            _ => None,
        })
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

    /// Number of replicas, whatever their condition.
    pub fn replicas(&self) -> usize {
        self.replicas.len()
    }

    /// Numbers of the replicas that serve: neither down, nor restarting, nor paused.
    pub fn serving(&self) -> Vec<usize> {
        let nodes = 0..self.replicas.len();
        nodes.filter(|node| self.replicas[*node].condition == Condition::Serving).collect()
    }

    /// The present status of every replica that serves, in the order of their numbers.
    pub fn statuses(&mut self) -> anyhow::Result<Vec<Status>> {
        self.ask_all(&Order::Status, |_, report| match report {
            Report::Status(status) => Some(*status),
            _ => None,
        })
    }

    /// The observations of every replica that serves, since the last call, in the order of the replicas' numbers.
    pub fn observations(&mut self) -> anyhow::Result<Vec<(usize, Vec<Observation>)>> {
        let answers = self.ask_all(&Order::Observations, |node, report| match report {
            Report::Observations { observations, forgotten: 0 } => Some(Ok((node, observations))),
            Report::Observations { forgotten, .. } => {
                Some(Err(anyhow!("replica {node} dropped {forgotten} observations: request them more often")))
            }
            _ => None,
        });
        answers?.into_iter().collect()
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
        self.carry_out(node, agent::Order::Tell { node: self.configs[node].node, line })
    }

    fn signal(&mut self, node: usize, signal: Signal) -> anyhow::Result<()> {
        self.carry_out(node, agent::Order::Signal { node: self.configs[node].node, signal })
    }

    /// Sends an order to the host machine of a replica.
    fn carry_out(&mut self, node: usize, order: agent::Order) -> anyhow::Result<()> {
        self.hosts[self.replicas[node].host].carry_out(order)
    }

    /// Address at which a replica listens.
    pub fn address(&self, node: usize) -> SocketAddr {
        self.addresses[node]
    }

    /// Kills a replica with SIGKILL, so that it cannot shut down in order.
    pub fn kill(&mut self, node: usize) -> anyhow::Result<()> {
        self.replicas[node].condition = Condition::Down;
        self.signal(node, Signal::Kill)
    }

    /// Starts a killed replica again, with its journal, and waits until it serves.
    pub fn restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.begin_restart(node)?;
        self.await_start(node, &Interrupt::default(), listening)?;
        self.await_ready(node, &Interrupt::default())
    }

    /// Starts a killed replica again, with its journal, without waiting. [`restarted`](Self::restarted) must be called until it
    /// returns true.
    pub fn begin_restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.configs[node].first_start = false;
        self.configs[node].listen = self.addresses[node];
        self.spawn(node, None)
    }

    /// Advances the restart of a replica as far as possible without waiting; returns whether it serves.
    pub fn restarted(&mut self, node: usize) -> anyhow::Result<bool> {
        if self.replicas[node].condition == Condition::Started
            && self.report_within(node, Duration::ZERO, listening)?.is_some()
        {
            self.send_addresses(node)?;
        }
        if self.replicas[node].condition == Condition::Recovering
            && self.report_within(node, Duration::ZERO, ready)?.is_some()
        {
            self.replicas[node].condition = Condition::Serving;
        }
        Ok(self.replicas[node].condition == Condition::Serving)
    }

    /// Stops a replica's process with SIGSTOP.
    pub fn pause(&mut self, node: usize) -> anyhow::Result<()> {
        self.replicas[node].condition = Condition::Paused;
        self.signal(node, Signal::Pause)
    }

    /// Continues a stopped process.
    pub fn resume(&mut self, node: usize) -> anyhow::Result<()> {
        self.replicas[node].condition = Condition::Serving;
        self.signal(node, Signal::Resume)
    }

    /// Fails if a replica has ended that was not killed.
    pub fn expect_alive(&mut self) -> anyhow::Result<()> {
        self.receive(Duration::ZERO);
        let has_ended = |replica: &Replica| replica.condition != Condition::Down && replica.end.is_some();
        self.replicas.iter().position(has_ended).map_or(Ok(()), |node| Err(self.exit_error(node)))
    }

    /// The interference on the other host machines of the replicas since the last call; none if all replicas run on this one.
    pub fn interference(&mut self) -> anyhow::Result<Interference> {
        self.interferences.clear();
        let others = self.hosts.iter().filter_map(|host| match host {
            Host::There(agent) => Some(agent),
            Host::Here(_) => None,
        });
        let asked = others.map(|agent| agent.carry_out(&agent::Order::Interference)).count();
        let waited = Stopwatch::start();
        while self.interferences.len() < asked {
            self.expect_alive()?;
            anyhow::ensure!(waited.elapsed() < ANSWER_TIME_MAX, "a host machine has not answered in time");
            self.receive(WATCH_INTERVAL);
        }
        Ok(self.interferences.iter().copied().fold(Interference::default(), Interference::and))
    }

    /// Keeps the processors of all host machines busy, with this many threads on each, until the cluster ends.
    pub fn spin(&mut self, threads: u32) -> anyhow::Result<()> {
        self.hosts.iter_mut().try_for_each(|host| host.carry_out(agent::Order::Spin { threads }))
    }

    /// Polls `done` until it returns a value; returns `None` after `timeout`.
    pub fn until<T>(
        &mut self,
        timeout: Duration,
        interrupt: &Interrupt,
        mut done: impl FnMut(&mut Self) -> anyhow::Result<Option<T>>,
    ) -> anyhow::Result<Option<T>> {
        let waited = Stopwatch::start();
        while waited.elapsed() < timeout {
            anyhow::ensure!(!interrupt.is_requested(), "interrupted");
            self.expect_alive()?;
            if let Some(found) = done(self)? {
                return Ok(Some(found));
            }
            wait(WATCH_INTERVAL);
        }
        Ok(None)
    }

    /// Ends every replica and removes their folders.
    pub fn stop(mut self) -> anyhow::Result<()> {
        self.replicas.iter_mut().for_each(|replica| replica.condition = Condition::Down);
        self.hosts.iter_mut().try_for_each(|host| host.carry_out(agent::Order::End))?;
        let waited = Stopwatch::start();
        while self.removals.len() < self.hosts.len() {
            if waited.elapsed() > REMOVAL_TIME_MAX {
                bail!("the replicas have not ended after {REMOVAL_TIME_MAX:?}");
            }
            self.receive(WATCH_INTERVAL);
        }
        let error = self.removals.drain(..).flatten().next();
        self.hosts.clear();
        error.map_or(Ok(()), |error| Err(anyhow!(error)))
    }

    /// Starts a replica's process; the first time, with its secret key.
    fn spawn(&mut self, node: usize, key: Option<String>) -> anyhow::Result<()> {
        let replica = &mut self.replicas[node];
        replica.incarnation += 1;
        replica.condition = Condition::Started;
        replica.reports.clear();
        replica.end = None;
        let (config, is_byzantine) = (self.configs[node].clone(), self.spec.byzantine);
        let start = Start { config, key, incarnation: replica.incarnation, is_byzantine };
        self.carry_out(node, agent::Order::Start(Box::new(start)))
    }

    fn await_ready(&mut self, node: usize, interrupt: &Interrupt) -> anyhow::Result<()> {
        self.send_addresses(node)?;
        self.await_start(node, interrupt, ready)?;
        self.replicas[node].condition = Condition::Serving;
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
        self.replicas[node].condition = Condition::Recovering;
        self.order(node, &Order::Start { addresses: self.addresses.clone() })?;
        self.order(node, &Order::Tracing { is_on: self.is_tracing })?;
        self.order(node, &Order::Track { one_in: self.tracked_one_in })
    }

    /// Sends an order to every replica that serves, and waits for the first report of each that `read` takes as the answer. Replicas
    /// answer in order, and receive one order at a time.
    fn ask_all<T>(
        &mut self,
        order: &Order,
        read: impl Fn(usize, Report) -> Option<T>,
    ) -> anyhow::Result<Vec<T>> {
        let serving = self.serving();
        serving.iter().try_for_each(|node| self.order(*node, order))?;
        let answer = |node| {
            let answer = self.report_within(node, ANSWER_TIME_MAX, |report| read(node, report))?;
            answer.ok_or_else(|| anyhow!("replica {node} has not answered for {ANSWER_TIME_MAX:?}"))
        };
        serving.into_iter().map(answer).collect()
    }

    /// A replica's next report that `read` takes; `None` if there is none within `timeout`. Earlier reports are dropped.
    fn report_within<T>(
        &mut self,
        node: usize,
        timeout: Duration,
        read: impl Fn(Report) -> Option<T>,
    ) -> anyhow::Result<Option<T>> {
        let waited = Stopwatch::start();
        self.receive(Duration::ZERO);
        loop {
            while let Some(report) = self.replicas[node].reports.pop_front() {
                if let Report::Failed { reason } = &report {
                    bail!("replica {node} failed: {reason}");
                }
                if let Some(wanted) = read(report) {
                    return Ok(Some(wanted));
                }
            }
            if self.replicas[node].end.is_some() {
                return Err(self.exit_error(node));
            }
            let left = timeout.saturating_sub(waited.elapsed());
            if left.is_zero() {
                return Ok(None);
            }
            self.receive(left);
        }
    }

    /// Takes all reports that have arrived; waits up to `timeout` for the first.
    fn receive(&mut self, timeout: Duration) {
        let mut next = self.reports.recv_timeout(timeout).ok();
        while let Some(report) = next {
            self.take(report);
            next = self.reports.try_recv().ok();
        }
    }

    fn take(&mut self, report: agent::Report) {
        match report {
            agent::Report::Said { node, incarnation, report } => {
                let replica = &mut self.replicas[usize::from(node)];
                if replica.incarnation == incarnation {
                    replica.reports.push_back(report);
                }
            }
            agent::Report::Ended { node, incarnation, how } => {
                let replica = &mut self.replicas[usize::from(node)];
                if replica.incarnation == incarnation {
                    replica.end = Some(how);
                }
            }
            agent::Report::Removed { error } => self.removals.push(error),
            agent::Report::Lost { host, reason } => {
                let lost = |other: &Host| matches!(other, Host::There(agent) if agent.name == host);
                let place = self.hosts.iter().position(lost);
                let how = format!("host machine {host}: {reason}");
                self.removals.push(Some(how.clone()));
                let replicas = self.replicas.iter_mut().filter(|replica| Some(replica.host) == place);
                replicas.for_each(|replica| replica.end = Some(how.clone()));
            }
            agent::Report::Interference(interference) => self.interferences.push(interference),
            // These answer orders that the fleet does not give.
            agent::Report::Ready { .. }
            | agent::Report::Probed(_)
            | agent::Report::Examined(_)
            | agent::Report::Moment { .. }
            | agent::Report::Operations(_)
            | agent::Report::LoadEnded { .. } => {}
        }
    }

    /// Why a replica ended, as it reported before, and how.
    fn exit_error(&self, node: usize) -> anyhow::Error {
        let Replica { reports, end, .. } = &self.replicas[node];
        let reason = reports.iter().find_map(|report| match report {
            Report::Failed { reason } => Some(format!("{reason}; ")),
            _ => None,
        });
        let (reason, how) = (reason.unwrap_or_default(), end.as_deref().unwrap_or_default());
        anyhow!("replica {node} ended unexpectedly: {reason}{how}")
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        for host in &mut self.hosts {
            // Processes on this host machine are killed when they are dropped.
            if let Host::There(agent) = host {
                agent.carry_out(&agent::Order::End);
            }
        }
    }
}

impl Host {
    /// The address at which its replicas listen.
    fn address(&self) -> IpAddr {
        match self {
            Self::Here(_) => Ipv4Addr::LOCALHOST.into(),
            Self::There(agent) => agent.address,
        }
    }

    fn carry_out(&mut self, order: agent::Order) -> anyhow::Result<()> {
        match self {
            Self::Here(processes) => processes.carry_out(order),
            Self::There(agent) => {
                agent.carry_out(&order);
                Ok(())
            }
        }
    }
}

fn listening(report: Report) -> Option<SocketAddr> {
    if let Report::Listening { address } = report { Some(address) } else { None }
}

fn ready(report: Report) -> Option<()> {
    matches!(report, Report::Ready { .. }).then_some(())
}
