//! The host machines of a cluster's replicas: this one, or others with their agents.

use std::collections::VecDeque;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::task::Poll;
use std::time::Duration;

use anyhow::{anyhow, bail, ensure};
use qlab_host::control;
use qlab_probes::effort::Effort;
use qlab_probes::sampler::Stack;
use qlab_report::Interference;

use super::used::Used;
use crate::agent::modelled::Modelled;
use crate::agent::processes::{Processes, log_path};
use crate::agent::turn::{Attended, Duty};
use crate::agent::{Order, ProcessName, Profiling, Report, Signal};
use crate::common::clock::Stopwatch;
use crate::hosts::{Agent, Berth, Tickets};

/// Longest time that `perf` may take to start, or to unwind the stacks.
const PERF_TIME_MAX: Duration = Duration::from_secs(60);
/// Longest time that a replica or a host machine may take to answer.
pub(super) const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Longest time that the host machines may take to end all replicas and to remove their folders.
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(30);
/// Longest wait for the logs of a cluster that has failed.
const LOGS_TIME_MAX: Duration = Duration::from_secs(3);

/// The host machines, and what they have reported of each replica. Dropping them ends what still runs.
pub struct Stations {
    hosts: Vec<Host>,
    /// Group after group, each by the numbers of the replicas. A place here is the *number* of a process.
    pub(super) processes: Vec<Process>,
    pub(super) replicas: usize,
    reports: Receiver<Report>,
    /// Answers to the last question.
    answers: Vec<Report>,
    /// Why a host machine was lost, for each that was.
    losses: Vec<String>,
    /// Where the logs of other host machines go if the cluster is dropped instead of stopped.
    dir: PathBuf,
}

enum Host {
    Here(Box<Processes>),
    There(Arc<Agent>, Berth),
    /// All machines of a model.
    Modelled(Modelled),
}

/// The latest process of a replica in a group.
#[derive(Default)]
pub(super) struct Process {
    /// Place of its host machine.
    host: usize,
    /// Number of starts of this replica. It distinguishes the reports of earlier processes.
    incarnation: u32,
    /// Reports that were not looked at yet.
    pub(super) reports: VecDeque<control::Report>,
    /// How it ended.
    pub(super) end: Option<String>,
    pub(super) condition: Condition,
}

/// State of a replica's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Condition {
    /// It was started and has not reported its address.
    #[default]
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

impl Stations {
    /// `hosts` has the host machine of each replica, which several may share. Without any, all run here, from `program` and under `dir`.
    pub(super) fn new(
        program: PathBuf,
        dir: PathBuf,
        hosts: &[Arc<Agent>],
        replicas: usize,
        groups: usize,
    ) -> Self {
        let (sender, reports) = mpsc::channel();
        let mut agents = hosts.to_vec();
        agents.sort_by(|a, b| a.name.cmp(&b.name));
        agents.dedup_by(|a, b| a.name == b.name);
        let host_of = |node| {
            hosts.get(node).map_or(0, |own: &Arc<Agent>| agents.partition_point(|it| it.name < own.name))
        };
        let processes = (0..groups * replicas)
            .map(|number| Process { host: host_of(number % replicas), ..Process::default() })
            .collect();
        let there = Vec::from_iter(
            agents.iter().map(|agent| Host::There(agent.clone(), agent.berth(sender.clone()))),
        );
        let here = agents.is_empty().then(|| match qlab_os::model::is_active() {
            true => Host::Modelled(Modelled::new(dir.clone(), sender)),
            false => Host::Here(Processes::new(program, dir.clone(), sender).into()),
        });
        let hosts = there.into_iter().chain(here).collect();
        Self { hosts, processes, replicas, reports, answers: Vec::new(), losses: Vec::new(), dir }
    }

    pub(super) const fn name(&self, number: usize) -> ProcessName {
        ProcessName { node: (number % self.replicas) as u16, group: (number / self.replicas) as u16 }
    }

    pub(super) const fn number(&self, name: ProcessName) -> usize {
        name.group as usize * self.replicas + name.node as usize
    }

    /// The numbers of the processes of a replica, by group.
    pub(super) fn of_replica(&self, node: usize) -> impl Iterator<Item = usize> + use<> {
        (node..self.processes.len()).step_by(self.replicas)
    }

    /// The address at which a process listens.
    pub(super) fn listen(&self, number: usize) -> IpAddr {
        self.agent(number).map_or(Ipv4Addr::LOCALHOST.into(), |agent| agent.ready.listen)
    }

    /// The address at which the others reach a process that listens at this one.
    pub(super) fn reached(&self, number: usize, listen: SocketAddr) -> SocketAddr {
        self.agent(number).map_or(listen, |agent| SocketAddr::new(agent.address, listen.port()))
    }

    fn agent(&self, number: usize) -> Option<&Agent> {
        if let Host::There(agent, _) = &self.hosts[self.processes[number].host] { Some(agent) } else { None }
    }

    /// Starts a process, by the order for its incarnation.
    pub(super) fn start(&mut self, number: usize, order: impl FnOnce(u32) -> Order) -> anyhow::Result<()> {
        let Process { host, incarnation, .. } = self.processes[number];
        self.processes[number] = Process { host, incarnation: incarnation + 1, ..Process::default() };
        self.carry_out(number, order(incarnation + 1))
    }

    /// Kills, pauses or continues the processes of a replica.
    pub(super) fn signal(&mut self, node: usize, signal: Signal) -> anyhow::Result<()> {
        let condition = match signal {
            Signal::Kill => Condition::Down,
            Signal::Pause => Condition::Paused,
            Signal::Resume => Condition::Serving,
        };
        self.of_replica(node).for_each(|number| self.processes[number].condition = condition);
        self.carry_out(node, Order::Signal { node: u16::try_from(node)?, signal })
    }

    /// Numbers of the processes that serve: neither down, nor restarting, nor paused.
    pub(super) fn serving(&self) -> Vec<usize> {
        (0..self.processes.len())
            .filter(|number| self.processes[*number].condition == Condition::Serving)
            .collect()
    }

    /// The first process that has ended and was not killed.
    pub(super) fn first_ended(&mut self) -> Option<usize> {
        self.receive(Duration::ZERO);
        self.processes
            .iter()
            .position(|process| process.condition != Condition::Down && process.end.is_some())
    }

    /// Sends an order to the host machine of a process.
    pub(super) fn carry_out(&mut self, number: usize, order: Order) -> anyhow::Result<()> {
        self.hosts[self.processes[number].host].carry_out(order)
    }

    /// Sends an order to all host machines.
    pub(super) fn order_all(&mut self, order: &Order) -> anyhow::Result<()> {
        self.answers.clear();
        self.hosts.iter_mut().try_for_each(|host| host.carry_out(order.clone()))
    }

    /// Asks the host machine of a replica.
    pub(super) fn ask(&mut self, node: usize, question: Order) -> anyhow::Result<Report> {
        self.answers.clear();
        self.carry_out(node, question)?;
        Ok(self.await_answers(1, ANSWER_TIME_MAX)?.remove(0))
    }

    /// Asks all host machines. The answers are in any order.
    pub(super) fn ask_all(&mut self, question: &Order) -> anyhow::Result<Vec<Report>> {
        self.order_all(question)?;
        self.await_answers(self.hosts.len(), ANSWER_TIME_MAX)
    }

    fn await_answers(&mut self, count: usize, patience: Duration) -> anyhow::Result<Vec<Report>> {
        let waited = Stopwatch::start();
        while self.answers.len() < count {
            self.losses.first().map_or(Ok(()), |loss| Err(anyhow!("{loss}")))?;
            ensure!(waited.elapsed() < patience, "a host has not answered in time");
            self.receive(patience.saturating_sub(waited.elapsed()));
        }
        Ok(std::mem::take(&mut self.answers))
    }

    /// The interference on the other host machines since the last call; none if all replicas run on this one.
    pub(super) fn interference(&mut self) -> anyhow::Result<Interference> {
        if let [Host::Here(_) | Host::Modelled(_)] = self.hosts[..] {
            return Ok(Interference::default());
        }
        let read =
            |answer| if let Report::Interference(interference) = answer { Some(interference) } else { None };
        Ok(self
            .ask_all(&Order::Interference)?
            .into_iter()
            .filter_map(read)
            .fold(Interference::default(), Interference::and))
    }

    /// Takes a step of a profile on all host machines. Only the last one returns stacks.
    pub(crate) fn profile(&mut self, step: Profiling) -> anyhow::Result<Vec<(ProcessName, Vec<Stack>)>> {
        self.order_all(&Order::Profile(step))?;
        let mut stacks = Vec::new();
        if let Profiling::Attach(_) | Profiling::Report = step {
            for answer in self.await_answers(self.hosts.len(), PERF_TIME_MAX)? {
                match answer {
                    Report::Attached(attached) => attached.map_err(anyhow::Error::msg)?,
                    Report::Stacks(own) => stacks.extend(own),
                    _ => {}
                }
            }
        }
        Ok(stacks)
    }

    /// See [`Cluster::effort`](super::Cluster::effort).
    pub(super) fn effort(&mut self, patience: Option<Duration>) -> anyhow::Result<Effort> {
        let read = |answer| if let Report::Effort(effort) = answer { Some(effort) } else { None };
        Ok(self
            .ask_all(&Order::Effort { patience })?
            .into_iter()
            .filter_map(read)
            .fold(Effort::default(), Effort::beside))
    }

    /// Queues a turn on the other host machines. Any further order breaks it off.
    pub(crate) fn book(&mut self, tickets: &Tickets, duty: Duty) {
        self.answers.clear();
        for (number, host) in self.hosts.iter().enumerate() {
            if let Host::There(agent, berth) = host {
                berth.carry_out(&Order::Attend(tickets.of_replicas(number, agent), duty));
            }
        }
    }

    /// Waits up to `timeout` for news of that turn. Its result is `None` if it was broken off.
    pub(crate) fn attended(
        &mut self,
        tickets: &Tickets,
        timeout: Duration,
    ) -> Poll<Option<Attended<Vec<Used>>>> {
        let is_own = |it: &Report| matches!(it, Report::Attended { turn, .. } if *turn == tickets.turn);
        self.answers.retain(is_own);
        if self.answers.len() < self.hosts.len() {
            self.receive(timeout);
            return Poll::Pending;
        }
        let mut all = Attended::default();
        for answer in self.answers.drain(..) {
            let Report::Attended { measured: Some(measured), .. } = answer else { return Poll::Ready(None) };
            all.add(*measured);
        }
        Poll::Ready(Some(all.map(Used::of_all)))
    }

    /// Ends every replica and removes their folders.
    pub(super) fn stop(mut self) -> anyhow::Result<()> {
        self.order_all(&Order::End)?;
        let waited = Stopwatch::start();
        while self.answers.len() + self.losses.len() < self.hosts.len() {
            if waited.elapsed() >= REMOVAL_TIME_MAX {
                bail!("the replicas have not ended after {REMOVAL_TIME_MAX:?}");
            }
            self.receive(REMOVAL_TIME_MAX.saturating_sub(waited.elapsed()));
        }
        self.hosts.clear();
        let read = |answer| if let Report::Removed { error } = answer { error } else { None };
        let error = self.answers.drain(..).filter_map(read).chain(self.losses.drain(..)).next();
        error.map_or(Ok(()), |error| Err(anyhow!(error)))
    }

    /// Writes the logs that the other host machines send in time into the folder.
    fn fetch_logs(&mut self) {
        let (_, waited) = (self.order_all(&Order::Logs), Stopwatch::start());
        let logs = |answer: &Report| if let Report::Logs(logs) = answer { Some(logs.clone()) } else { None };
        while self.answers.iter().filter_map(logs).count() < self.hosts.len()
            && waited.elapsed() < LOGS_TIME_MAX
        {
            self.receive(LOGS_TIME_MAX.saturating_sub(waited.elapsed()));
        }
        for (name, log) in self.answers.iter().filter_map(logs).flatten() {
            let _ = fs::create_dir_all(&self.dir).and_then(|()| fs::write(log_path(&self.dir, name), log));
        }
    }

    /// Takes all reports that have arrived; waits up to `timeout` for the first.
    pub(super) fn receive(&mut self, timeout: Duration) {
        let mut next = qlab_os::sync::receive(&self.reports, timeout).ok();
        while let Some(report) = next {
            self.take(report);
            next = self.reports.try_recv().ok();
        }
    }

    fn take(&mut self, report: Report) {
        match report {
            Report::Said { process, incarnation, report } => {
                if let Some(process) = self.latest(process, incarnation) {
                    process.reports.push_back(report);
                }
            }
            Report::Ended { process, incarnation, how } => {
                if let Some(process) = self.latest(process, incarnation) {
                    process.end = Some(how);
                }
            }
            Report::Lost { host, reason } => {
                let lost = |other: &Host| matches!(other, Host::There(agent, _) if agent.name == host);
                let (place, how) = (self.hosts.iter().position(lost), format!("host {host}: {reason}"));
                let processes = self.processes.iter_mut().filter(|process| Some(process.host) == place);
                processes.for_each(|process| process.end = Some(how.clone()));
                self.losses.push(how);
            }
            Report::Removed { .. }
            | Report::Interference(_)
            | Report::Effort(_)
            | Report::Attached(_)
            | Report::Stacks(_)
            | Report::Attended { .. }
            | Report::Logs(_)
            | Report::Ports(_)
            | Report::Usage(_) => self.answers.push(report),
            // These answer orders that a cluster does not give.
            Report::Ready(_)
            | Report::Continued { .. }
            | Report::Alone
            | Report::Exchanges(_)
            | Report::Answered(_)
            | Report::Sightings(_)
            | Report::LoadStacks(_)
            | Report::Probed(_)
            | Report::Examined(_)
            | Report::Calibrated(_)
            | Report::Transferred(_)
            | Report::Moment { .. }
            | Report::Witnessed(_)
            | Report::Paused(_)
            | Report::Stolen(_)
            | Report::Took(_)
            | Report::Operations(_)
            | Report::LoadEnded { .. } => {}
        }
    }

    fn latest(&mut self, name: ProcessName, incarnation: u32) -> Option<&mut Process> {
        let number = self.number(name);
        self.processes.get_mut(number).filter(|process| process.incarnation == incarnation)
    }
}

impl Drop for Stations {
    fn drop(&mut self) {
        // Processes on this host machine are killed when they are dropped, and their logs stay.
        if let [Host::There(..), ..] = self.hosts[..] {
            self.fetch_logs();
            let _ = self.order_all(&Order::End);
        }
    }
}

impl Host {
    fn carry_out(&mut self, order: Order) -> anyhow::Result<()> {
        match self {
            Self::Here(processes) => processes.carry_out(order),
            Self::Modelled(processes) => processes.carry_out(order),
            Self::There(_, berth) => {
                berth.carry_out(&order);
                Ok(())
            }
        }
    }
}
