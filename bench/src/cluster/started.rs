//! The members of a product, started for one measurement, on this host machine or on others.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use qlab_host::control::Status;
use qlab_products::contact::Contact;
use qlab_products::product::{Member, Product, State};
use qlab_report::Interference;
use qlab_timed::effort::Effort;

use super::fleet::START_TIME_MAX;
use super::meters::Meters;
use super::stations::{Condition, Stations};
use super::used::Used;
use super::{Caller, Claims, Cluster, contact, until};
use crate::agent::generator::Target;
use crate::agent::{Order, Report, Signal};
use crate::trial::Trial;

/// Longest time that a member under load may take to report its state.
const STATE_TIME_MAX: Duration = Duration::from_secs(1);
/// The same for a member that restarts. It accepts connections long before it answers, and faults must not wait for it.
const RESTARTING_STATE_TIME_MAX: Duration = Duration::from_millis(50);

pub(super) struct Started {
    product: &'static Product,
    contact: Arc<Contact>,
    stations: Stations,
    caller: Caller,
    /// Those of each member.
    addresses: Vec<Vec<SocketAddr>>,
    version: Option<String>,
    meters: Meters,
}

impl Started {
    /// Starts the members, and waits until each knows a leader.
    pub(super) fn start(trial: &Trial<'_>, product: &'static Product) -> anyhow::Result<Self> {
        let count = trial.point.replicas as usize;
        let mut stations =
            Stations::new(trial.program.to_owned(), trial.dir.clone(), &trial.replica_hosts(), count);
        let addresses = addresses(&mut stations, count, product.ports, trial.hosts.is_empty())?;
        let mut cluster = Self {
            product,
            contact: Arc::new(contact(trial.point, addresses.iter().map(|own| own[0].into()).collect())),
            stations,
            caller: Caller::new()?,
            addresses,
            version: None,
            meters: Meters::default(),
        };
        (0..count).try_for_each(|node| cluster.launch(node))?;
        let version = until(&mut cluster, START_TIME_MAX, trial.interrupt, |cluster| {
            let states = cluster.states(0..count, STATE_TIME_MAX);
            let serves = states.len() == count && states.iter().all(|(_, state)| state.has_leader);
            Ok(serves.then(|| states[0].1.version.clone()))
        })?;
        ensure!(version.is_some(), "{} has no leader after {START_TIME_MAX:?}", trial.point.system);
        cluster.stations.processes.iter_mut().for_each(|it| it.condition = Condition::Serving);
        Ok(Self { version, ..cluster })
    }

    fn launch(&mut self, number: usize) -> anyhow::Result<()> {
        let Contact { system, options, .. } = (*self.contact).clone();
        let member = Box::new(Member { system, options, number, addresses: self.addresses.clone() });
        self.stations.start(number, |incarnation| Order::Launch { member, incarnation })
    }

    /// The states of those of these members that answer.
    fn states(&self, nodes: impl IntoIterator<Item = usize>, time_max: Duration) -> Vec<(u16, State)> {
        let ask = |node| {
            let opened = (self.product.administer)(self.contact.clone(), node);
            async move { Ok((node as u16, opened.await?.state().await?)) }
        };
        self.caller.all(time_max, nodes.into_iter().map(ask)).into_iter().flatten().collect()
    }
}

/// Free addresses for each member. Members that share a host machine get theirs from one answer, so that they differ.
fn addresses(
    stations: &mut Stations,
    count: usize,
    ports: usize,
    is_shared: bool,
) -> anyhow::Result<Vec<Vec<SocketAddr>>> {
    let mut free = Vec::new();
    for node in 0..if is_shared { 1 } else { count } {
        let question = Order::FindPorts { count: if is_shared { count * ports } else { ports } };
        let Report::Ports(found) = stations.ask(node, question)? else {
            bail!("a host machine has named no ports")
        };
        free.extend(found);
    }
    let at = |(node, own): (usize, &[u16])| {
        own.iter().map(|port| (stations.address(node), *port).into()).collect()
    };
    Ok(free.chunks(ports).enumerate().map(at).collect())
}

impl Cluster for Started {
    fn target(&self) -> Target {
        Target::Outside(Box::new((*self.contact).clone()))
    }

    fn replicas(&self) -> usize {
        self.stations.processes.len()
    }

    fn statuses(&mut self) -> anyhow::Result<Vec<Status>> {
        Ok(super::statuses(&self.states(self.stations.serving(), STATE_TIME_MAX)))
    }

    fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        let read = |answer| if let Report::Usage(usage) = answer { usage } else { Vec::new() };
        let mut all: Vec<_> = self.stations.ask_all(&Order::Usage)?.into_iter().flat_map(read).collect();
        all.sort_by_key(|(node, _)| *node);
        Ok(all.into_iter().map(|(_, usage)| usage.into()).collect())
    }

    fn note_edge(&mut self) {
        self.meters.read(&self.contact, &self.caller);
    }

    fn signal(&mut self, node: usize, signal: Signal) -> anyhow::Result<()> {
        self.stations.signal(node, signal)
    }

    fn begin_restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.launch(node)
    }

    fn restarted(&mut self, node: usize) -> anyhow::Result<bool> {
        self.expect_alive()?;
        let serves = self.states([node], RESTARTING_STATE_TIME_MAX).iter().any(|(_, state)| state.has_leader);
        self.stations.processes[node].condition =
            if serves { Condition::Serving } else { Condition::Recovering };
        Ok(serves)
    }

    fn expect_alive(&mut self) -> anyhow::Result<()> {
        let Some(node) = self.stations.first_ended() else { return Ok(()) };
        let how = self.stations.processes[node].end.as_deref().unwrap_or_default();
        bail!("member {node} of {} ended unexpectedly: {how}", self.contact.system)
    }

    fn effort(&mut self, patience: Option<Duration>) -> anyhow::Result<Effort> {
        self.stations.effort(patience)
    }

    fn interference(&mut self) -> anyhow::Result<Interference> {
        self.stations.interference()
    }

    fn claims(&self) -> Claims {
        Claims { version: self.version.clone(), server: self.meters.server(), ..Claims::default() }
    }

    fn stop(self: Box<Self>) -> anyhow::Result<()> {
        self.stations.stop()
    }
}
