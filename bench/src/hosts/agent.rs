//! The agent on another host machine, through any number of connections one after the other.

use std::net::{IpAddr, SocketAddr};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use anyhow::{bail, ensure};

use super::launcher::Launcher;
use super::link::Link;
use super::{Host, lock};
use crate::agent::barrier::Coordinator;
use crate::agent::{CONTINUE_INTERVAL, LINGER_MAX, Order, Readiness, Report};
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;

/// Longest time until a host machine answers.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Longest time that a host machine may take to examine itself: its disk, timers and QUIC have 5 to 20 seconds each.
const EXAMINATION_TIME_MAX: Duration = Duration::from_secs(60);

/// Dropping it and its berths ends the agent.
pub struct Agent {
    /// Name of the host machine.
    pub name: String,
    /// The address at which the others reach it. Behind NAT, it listens at [another one](Readiness::listen).
    pub address: IpAddr,
    /// What it has reported of itself.
    pub ready: Readiness,
    /// The bandwidth from it to the next host machine, if a run has [measured](super::survey::measure_links) that.
    pub(crate) link_bytes_per_s: OnceLock<f64>,
    pub(super) host: Host,
    launcher: Arc<Launcher>,
    link: Mutex<Arc<Link>>,
}

/// A place at an agent for processes, a load generator or a question. Dropping it ends what runs there.
pub struct Berth {
    /// Name of the host machine.
    pub name: String,
    number: usize,
    link: Arc<Link>,
}

/// A berth in which each order has one answer.
pub(crate) struct Dialogue {
    berth: Berth,
    reports: Receiver<Report>,
}

impl Agent {
    /// Starts the agent, after copying this program to the host machine if necessary.
    pub(super) fn start(
        host: &Host,
        launcher: &Arc<Launcher>,
        interrupt: &Interrupt,
    ) -> anyhow::Result<Self> {
        let link = Link::open(&host.name, launcher.start(host, launcher.patience, interrupt)?)?;
        Ok(Self {
            name: host.name.clone(),
            address: host.reached_at().map_or(link.ready.listen, IpAddr::from),
            ready: link.ready.clone(),
            link_bytes_per_s: OnceLock::new(),
            host: host.clone(),
            launcher: launcher.clone(),
            link: Mutex::new(link),
        })
    }

    /// A new berth, whose reports go to `reports`.
    pub fn berth(&self, reports: Sender<Report>) -> Berth {
        let link = self.link();
        Berth { name: self.name.clone(), number: link.subscribe(reports), link }
    }

    pub(crate) fn dialogue(&self) -> Dialogue {
        let (sender, reports) = mpsc::channel();
        Dialogue { berth: self.berth(sender), reports }
    }

    /// Sends an order, and returns the report that answers it.
    pub(crate) fn ask(&self, order: &Order) -> anyhow::Result<Report> {
        self.dialogue().ask(order)
    }

    /// The address at which `other` reaches a port of this host machine. `None` is the controller.
    pub(super) fn seen_from(&self, other: Option<&Self>, port: u16) -> SocketAddr {
        let is_own = other.is_some_and(|other| other.name == self.name);
        SocketAddr::new(if is_own { self.ready.listen } else { self.address }, port)
    }

    /// The same for the port that answers probes.
    pub(super) fn probed_from(&self, other: Option<&Self>) -> SocketAddr {
        self.seen_from(other, self.link().ready.probe_port)
    }

    /// How `other` reaches it as the coordinator of turns.
    pub(super) fn coordinator_for(&self, other: Option<&Self>) -> Coordinator {
        let mut coordinator = self.link().ready.coordinator;
        coordinator.address = self.seen_from(other, coordinator.address.port());
        coordinator
    }

    /// The shortest recent time of an order and its answer.
    pub(crate) fn round_trip(&self) -> Duration {
        self.link().clock().round_trip()
    }

    /// About how far its clock is ahead of this host machine's.
    pub(super) fn ahead_ns(&self) -> u64 {
        self.link().clock().ahead_ns()
    }

    /// Its address that anyone may reach, unless the user has chosen it in the hosts file.
    pub(crate) fn unintended_public_address(&self) -> Option<IpAddr> {
        let is_stated = |address: &IpAddr| {
            // Behind NAT, the stated address leads to the one at which it listens.
            self.host.address.is_some() || self.host.listen.map(IpAddr::from) == Some(*address)
        };
        [self.address, self.ready.listen]
            .into_iter()
            .find(|address| is_public(*address) && !is_stated(address))
    }

    /// How its connection has broken or stalled since the last call, if it has.
    pub(crate) fn take_trouble(&self) -> Option<String> {
        Some(format!("host {}: {}", self.name, self.link().take_trouble()?))
    }

    /// Waits until the connection works, and starts a new agent if necessary.
    pub(crate) fn reconnect(&self, interrupt: &Interrupt) -> anyhow::Result<()> {
        let (old, waited, patience) = (self.link(), Stopwatch::start(), self.launcher.patience);
        while old.is_silent() && old.loss().is_none() {
            ensure!(!interrupt.is_requested(), "interrupted");
            wait(CONTINUE_INTERVAL / 10);
        }
        let Some(loss) = old.loss() else { return Ok(()) };
        let mut failure = String::new();
        while waited.elapsed() < patience && !interrupt.is_requested() {
            match self.replace(&old, patience.saturating_sub(waited.elapsed()), interrupt) {
                Ok(()) => return Ok(()),
                Err(error) => failure = format!("\nthe last attempt: {error:#}"),
            }
            wait(CONTINUE_INTERVAL);
        }
        bail!("host {}: {loss}\nit was not reached again within {patience:?}{failure}", self.name)
    }

    fn replace(&self, old: &Link, patience: Duration, interrupt: &Interrupt) -> anyhow::Result<()> {
        let link = Link::open(&self.name, self.launcher.start(&self.host, patience, interrupt)?)?;
        let [now, then] = [&link.ready, &self.ready].map(|ready| (ready.listen, ready.machine.key()));
        ensure!(now == then, "host {} has another address or other CPUs than before", self.name);
        *lock(&self.link) = link;
        // The old agent may not have noticed the break yet, and its replicas would disturb the next measurement.
        self.ask(&Order::AwaitEnd { work: old.ready.work.clone() }).map(drop)
    }

    fn link(&self) -> Arc<Link> {
        lock(&self.link).clone()
    }
}

impl Berth {
    /// Sends an order. If the host machine is lost, that is reported.
    pub fn carry_out(&self, order: &Order) {
        self.link.send(self.number, order);
    }
}

impl Drop for Berth {
    fn drop(&mut self) {
        self.link.unsubscribe(self.number);
        self.carry_out(&Order::Close);
    }
}

impl Dialogue {
    /// Sends an order, and returns the report that answers it.
    pub(crate) fn ask(&self, order: &Order) -> anyhow::Result<Report> {
        self.berth.carry_out(order);
        self.answer(order)
    }

    /// The same for several at once.
    pub(crate) fn ask_all<'a>(
        questions: impl IntoIterator<Item = (&'a Self, Order)>,
    ) -> anyhow::Result<Vec<Report>> {
        let asked = Vec::from_iter(questions.into_iter().inspect(|(it, order)| it.berth.carry_out(order)));
        asked.iter().map(|(it, order)| it.answer(order)).collect()
    }

    fn answer(&self, order: &Order) -> anyhow::Result<Report> {
        let timeout = match order {
            Order::Examine | Order::Calibrate | Order::ReadClocks => EXAMINATION_TIME_MAX,
            Order::AwaitEnd { .. } => LINGER_MAX + ANSWER_TIME_MAX,
            _ => ANSWER_TIME_MAX,
        };
        match self.reports.recv_timeout(timeout) {
            Ok(Report::Lost { host, reason }) => bail!("host {host}: {reason}"),
            Ok(report) => Ok(report),
            Err(_) => bail!("host {} has not answered after {timeout:?}", self.berth.name),
        }
    }
}

/// Whether the Internet may route to an address.
const fn is_public(address: IpAddr) -> bool {
    let IpAddr::V4(address) = address else { return true };
    // The last two are for carriers' NAT (RFC 6598) and for benchmarks (RFC 2544).
    !(address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || matches!(address.octets(), [100, 64..=127, ..] | [198, 18 | 19, ..]))
}
