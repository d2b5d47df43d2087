//! What passes between the host machines, and what follows from that for a plan. A run and `qlab doctor` try the same.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{bail, ensure};
use qlab_report::format::network::{Network, NetworkHost};
use qlab_report::format::numbers::nanoseconds;

use super::{Agent, Dialogue};
use crate::agent::paths::{self, Destination, Path};
use crate::agent::{Order, Report};
use crate::common::doctor::{Check, Diagnosis};
use crate::common::ports;
use crate::plan::{CONTROLLER, Plan, Point};

/// A berth that listens, and its ports.
type Listener = (Dialogue, Vec<u16>);
/// The diagnosis of each host machine, by its name.
type Diagnoses = Vec<(String, Diagnosis)>;

/// Host machines that listen as replicas do.
pub(super) struct Listeners<'a> {
    agents: &'a [Arc<Agent>],
    dialogues: Vec<Listener>,
    /// TCP is tried to so many host machines, the first ones.
    tcp_hosts: usize,
}

/// The path from each host machine to each one.
pub(super) struct Paths<'a> {
    agents: &'a [Arc<Agent>],
    between: Vec<Vec<Path>>,
}

impl<'a> Listeners<'a> {
    pub(super) fn start(agents: &'a [Arc<Agent>], tcp_hosts: usize) -> anyhow::Result<Self> {
        let dialogues = Vec::from_iter(agents.iter().map(|agent| agent.dialogue()));
        let ports =
            Dialogue::ask_all(dialogues.iter().map(|it| (it, Order::Listen)))?.into_iter().map(|report| {
                let Report::Ports(ports) = report else { bail!("a host has named no ports") };
                Ok(ports)
            });
        let ports: Vec<_> = ports.collect::<anyhow::Result<_>>()?;
        Ok(Self { agents, dialogues: dialogues.into_iter().zip(ports).collect(), tcp_hosts })
    }

    /// With `has_loops`, a host machine must also reach itself at the address that the others use.
    pub(super) fn between(&self, has_loops: bool) -> anyhow::Result<Paths<'a>> {
        let questions = self.agents.iter().zip(&self.dialogues);
        let questions = questions.map(|(from, (it, _))| {
            (it, Order::Probe(self.destinations(Some(&**from).filter(|_| !has_loops))))
        });
        let between = Dialogue::ask_all(questions)?.into_iter().map(|report| {
            let Report::Probed(paths) = report else { bail!("a host has not tried its paths") };
            Ok(paths)
        });
        Ok(Paths { agents: self.agents, between: between.collect::<anyhow::Result<_>>()? })
    }

    fn of_controller(&self) -> anyhow::Result<Vec<Path>> {
        paths::try_all(&self.destinations(None))
    }

    fn destinations(&self, from: Option<&Agent>) -> Vec<Destination> {
        let destination = |(place, (to, (_, ports))): (usize, (&Arc<Agent>, &Listener))| Destination {
            addresses: ports.iter().map(|port| to.seen_from(from, *port)).collect(),
            has_tcp: place < self.tcp_hosts,
        };
        self.agents.iter().zip(&self.dialogues).enumerate().map(destination).collect()
    }
}

impl Paths<'_> {
    /// The rules that the firewalls lack, each on a line; `None` if everything passes.
    pub(super) fn missing_rules(&self) -> Option<String> {
        let protocols: [(_, fn(&Path) -> _); 2] =
            [("UDP", |path| path.round_trip.is_none()), ("TCP", |path| path.lacks_tcp)];
        let mut rules = String::new();
        for (place, to) in self.agents.iter().enumerate() {
            for (protocol, is_closed) in protocols {
                let closed = self.agents.iter().zip(&self.between).filter(|(_, own)| is_closed(&own[place]));
                let sources = Vec::from_iter(closed.map(|(from, _)| &**from));
                rules.extend(
                    (!sources.is_empty())
                        .then(|| format!("\n  {}: {}", to.name, rule(protocol, &sources, to))),
                );
            }
        }
        (!rules.is_empty()).then_some(rules)
    }

    /// With the controller as the last host machine, if its paths are given.
    fn network(&self, of_controller: Option<&[Path]>) -> Network {
        let count = self.agents.len();
        // The way back from the controller is not tried.
        let path = |from: usize, to: usize| match of_controller.filter(|_| from.max(to) == count) {
            Some(paths) => paths[from.min(to)],
            None => self.between[from][to],
        };
        let spots = self.agents.iter().map(|agent| (&agent.name[..], agent.host.site.clone()));
        let spots = Vec::from_iter(spots.chain(of_controller.map(|_| (CONTROLLER, None))));
        let host = |(from, (name, site)): (usize, &(&str, Option<String>))| {
            let others = || (0..spots.len()).map(|to| (to != from).then_some(to));
            let round_trip = |to| path(from, to).round_trip.min(path(to, from).round_trip);
            NetworkHost {
                name: (*name).to_owned(),
                site: site.clone(),
                round_trips_us: others()
                    .map(|to| to.and_then(round_trip).unwrap_or_default().as_micros() as u64)
                    .collect(),
                mtus: others().map(|to| path(from, to?).mtu).collect(),
            }
        };
        Network { hosts: spots.iter().enumerate().map(host).collect() }
    }
}

/// Fails unless all passes that a plan needs. If its load would come from this host machine and cannot, it moves to the last of `agents`.
/// Returns the network of the host machines that it then uses; `None` without `agents`.
pub(crate) fn check(agents: &[Arc<Agent>], plan: &mut Plan) -> anyhow::Result<Option<Network>> {
    if agents.is_empty() {
        return Ok(None);
    }
    let is_started = |point: &&Point| agents[0].ready.products.iter().any(|name| name == point.system.name());
    let members = plan.points.iter().filter(is_started).map(Point::started_replicas).max();
    let listeners = Listeners::start(agents, members.unwrap_or(0) as usize)?;
    let mut of_controller = plan.loads_from_here().then(|| listeners.of_controller()).transpose()?;
    if of_controller.take_if(|paths| !paths.iter().all(is_open)).is_some() {
        if plan.points.iter().any(|point| point.object_kind().is_some()) {
            bail!(
                "the load on a set or counter must come from this host, which does not reach the replicas: run qlab on one that does"
            );
        }
        plan.share_last_host(agents.len());
    }
    let paths = listeners.between(plan.shares_hosts(agents.len()))?;
    if let Some(rules) = paths.missing_rules() {
        bail!(
            "not everything passes between the hosts: check their addresses, and add these rules to their firewalls{rules}"
        );
    }
    Ok(Some(paths.network(of_controller.as_deref())))
}

/// Examines each host machine. Also returns the rules that the firewalls lack.
pub fn examine(agents: &[Arc<Agent>]) -> anyhow::Result<(Diagnoses, Option<String>)> {
    let listeners = Listeners::start(agents, agents.len())?;
    let (paths, of_controller) = (listeners.between(false)?, listeners.of_controller()?);
    let mut found = Vec::new();
    for (place, agent) in agents.iter().enumerate() {
        let Report::Examined(mut diagnosis) = agent.ask(&Order::Examine)? else {
            bail!("host {} has not answered the order to examine itself", agent.name)
        };
        diagnosis.checks.push(address_check(agent));
        let direct = of_controller[place]
            .round_trip
            .map_or("no answer, which only a load from here needs".to_owned(), time);
        diagnosis.checks.push(Check::new("UDP from this host machine", direct, true, ""));
        for (from, own) in agents.iter().zip(&paths.between).filter(|(from, _)| from.name != agent.name) {
            diagnosis.checks.extend(path_checks(&own[place], from, agent));
        }
        found.push((agent.name.clone(), *diagnosis));
    }
    Ok((found, paths.missing_rules()))
}

/// The round trip from one host machine to another, while no other one probes.
pub(super) fn round_trip(from: &Agent, to: &Agent) -> anyhow::Result<Duration> {
    let destination = Destination { addresses: vec![to.probed_from(Some(from))], has_tcp: false };
    let Report::Probed(paths) = from.ask(&Order::Probe(vec![destination]))? else {
        bail!("it has not probed")
    };
    ensure!(paths[0].round_trip.is_some(), "no datagram passes to {} and back", to.name);
    Ok(paths[0].round_trip.unwrap_or_default())
}

const fn is_open(path: &Path) -> bool {
    path.round_trip.is_some() && !path.lacks_tcp
}

fn address_check(agent: &Agent) -> Check {
    let Agent { address, ready, .. } = agent;
    let nat =
        if *address == ready.listen { String::new() } else { format!(", behind NAT at {}", ready.listen) };
    let advice = "it is public, so no product starts there unless a hosts file states the address";
    Check::new("address", format!("{address}{nat}"), agent.unintended_public_address().is_none(), advice)
}

fn path_checks(path: &Path, from: &Agent, to: &Agent) -> [Check; 2] {
    let mtu = path.mtu.map(|bytes| format!(", MTU {bytes}")).unwrap_or_default();
    let udp = path.round_trip.map_or("no answer".to_owned(), |round_trip| time(round_trip) + &mtu);
    let tcp = if path.lacks_tcp { "no connection, which only products need" } else { "connects" };
    [("UDP", udp, path.round_trip.is_some()), ("TCP", tcp.to_owned(), !path.lacks_tcp)].map(
        |(protocol, value, is_ok)| {
            Check::new(format!("{protocol} from {}", from.name), value, is_ok, rule(protocol, &[from], to))
        },
    )
}

fn rule(protocol: &str, sources: &[&Agent], to: &Agent) -> String {
    let ports =
        ports::range().map_or("all ports (or those of --ports)".to_owned(), |range| format!("ports {range}"));
    let sources = Vec::from_iter(sources.iter().map(|from| from.address.to_string())).join(", ");
    format!("allow {protocol} to {}, {ports}, from {sources}", to.address)
}

fn time(round_trip: Duration) -> String {
    nanoseconds(round_trip.as_nanos() as f64)
}
