//! The members of a product, started for one measurement, on this host machine or on others.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use qlab_host::control::Status;
use qlab_probes::effort::Effort;
use qlab_products::client::Failure;
use qlab_products::contact::Contact;
use qlab_products::product::{Member, Product};
use qlab_products::steward::State;
use qlab_report::Interference;
use qlab_report::format::cell::Server;

use super::administration::Administration;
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
    administration: Administration,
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
            Stations::new(trial.program.to_owned(), trial.dir.clone(), &trial.replica_hosts(), count, 1);
        let addresses = (0..count)
            .map(|node| addresses(&mut stations, node, product.ports))
            .collect::<anyhow::Result<Vec<_>>>()?;
        let mut cluster = Self {
            product,
            contact: Arc::new(contact(trial.point, addresses.iter().map(|own| own[0].into()).collect())),
            stations,
            caller: Caller::new()?,
            administration: Administration::of(trial),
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
        if version.is_none() {
            let failures = cluster.ask(0..count, STATE_TIME_MAX).into_iter().zip(&cluster.contact.endpoints);
            let failures =
                failures.filter_map(|(state, endpoint)| Some(format!("\n  {endpoint}: {}", state.err()?)));
            bail!(
                "{} has no leader after {START_TIME_MAX:?}{}",
                trial.point.system,
                String::from_iter(failures)
            );
        }
        cluster.stations.processes.iter_mut().for_each(|it| it.condition = Condition::Serving);
        Ok(Self { version, ..cluster })
    }

    fn launch(&mut self, number: usize) -> anyhow::Result<()> {
        let Contact { system, options, .. } = (*self.contact).clone();
        let member = Box::new(Member { system, options, number, addresses: self.addresses.clone() });
        let listen = self.stations.listen(number);
        self.stations.start(number, |incarnation| Order::Launch { member, listen, incarnation })
    }

    /// The states of those of these members that answer.
    fn states(&self, nodes: impl IntoIterator<Item = usize>, time_max: Duration) -> Vec<(u16, State)> {
        self.ask(nodes, time_max).into_iter().flatten().collect()
    }

    fn ask(
        &self,
        nodes: impl IntoIterator<Item = usize>,
        time_max: Duration,
    ) -> Vec<Result<(u16, State), Failure>> {
        let ask = |node| {
            let opened = self.administration.open(self.product, &self.contact, node);
            async move { Ok((node as u16, opened.await?.state().await?)) }
        };
        self.caller.all(time_max + self.administration.delay, nodes.into_iter().map(ask))
    }
}

/// So many free addresses for a member.
fn addresses(stations: &mut Stations, node: usize, count: usize) -> anyhow::Result<Vec<SocketAddr>> {
    let listen = stations.listen(node);
    let Report::Ports(ports) = stations.ask(node, Order::FindPorts { listen, count })? else {
        bail!("a host has named no ports")
    };
    Ok(ports.into_iter().map(|port| stations.reached(node, (listen, port).into())).collect())
}

impl Cluster for Started {
    fn target(&self) -> Target {
        Target::Outside(Box::new((*self.contact).clone()))
    }

    fn replicas(&self) -> usize {
        self.stations.processes.len()
    }

    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>> {
        Ok(super::statuses(&self.states(self.stations.serving(), STATE_TIME_MAX)))
    }

    fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        let read = |answer| if let Report::Usage(usage) = answer { usage } else { Vec::new() };
        let mut all: Vec<_> = self.stations.ask_all(&Order::Usage)?.into_iter().flat_map(read).collect();
        all.sort_by_key(|(node, _)| *node);
        Ok(all.into_iter().map(|(_, usage)| usage.into()).collect())
    }

    fn note_edge(&mut self) {
        self.meters.read(&self.contact, &self.caller, &self.administration);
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

    fn stations(&mut self) -> Option<&mut Stations> {
        Some(&mut self.stations)
    }

    fn interference(&mut self) -> anyhow::Result<Interference> {
        self.stations.interference()
    }

    fn server(&self) -> Option<Server> {
        self.meters.server()
    }

    fn claims(&self) -> Claims {
        Claims { version: self.version.clone(), ..Claims::default() }
    }

    fn stop(self: Box<Self>) -> anyhow::Result<()> {
        self.stations.stop()
    }
}
