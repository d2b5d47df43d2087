//! The nodes of a program that speaks Maelstrom's protocol: processes on this host machine, behind one router.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use qlab_host::control::Status;
use qlab_loadgen::history::key_bytes;
use qlab_probes::effort::{Effort, EffortMeter};
use qlab_products::client::{Client, Failure, Read};
use qlab_products::contact::Contact;
use qlab_products::maelstrom::DATA_DIR;
use qlab_products::maelstrom::client::Connection;
use qlab_products::maelstrom::router::{Links, NodeState, Router, Streams};
use qlab_products::maelstrom::{Asker, Config, Names};
use qlab_products::product::is_on_path;
use qlab_report::Durability;
use rustix::fs::{Access, access};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

use super::disturbance::Disturbance;
use super::used::Used;
use super::{Caller, Claims, Cluster, contact};
use crate::agent;
use crate::agent::generator::Target;
use crate::agent::processes::last_lines;
use crate::common::child;
use crate::common::clock::{Stopwatch, wait};
use crate::common::folder;
use crate::common::interrupt::Interrupt;
use crate::common::usage::Usage;
use crate::plan::{BETWEEN_NODES, Placement};
use crate::trial::Trial;
use crate::workloads::program::Clients;

/// Longest time until all nodes have answered `init` and one has answered a request. Elections of Maelstrom's own examples take 2 to 4 s.
const START_TIME_MAX: Duration = Duration::from_secs(12);
/// Interval between checks of nodes that start.
const START_INTERVAL: Duration = Duration::from_millis(20);
/// Longest wait for the first read of a key. Sites add their round trips.
const READ_TIME_MAX: Duration = Duration::from_secs(1);
/// Longest wait for a request without a key, as in Maelstrom: a write may wait for a batch, and a read may return a large set.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5);

pub(super) struct Routed {
    /// This program, and its arguments that start a node.
    command: (PathBuf, Vec<String>),
    dir: PathBuf,
    contact: Arc<Contact>,
    /// `None` if the load is on keys.
    clients: Option<Arc<Clients>>,
    names: Names,
    /// The time of a message between nodes without a fault.
    delay: Duration,
    router: Router,
    caller: Caller,
    effort: EffortMeter,
    /// `None` while a node is killed.
    nodes: Vec<Option<Node>>,
    /// Whether every node has declared that it keeps its state.
    is_durable: bool,
}

/// The processes of a node. Dropping it kills all of them.
struct Node {
    /// The first process. Its number is that of the group, and is not given to another while it has not been waited for.
    child: Child,
    is_paused: bool,
    started: Stopwatch,
}

impl Node {
    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process_group(Pid::from_child(&self.child), signal)?)
    }

    /// How the first process has ended, if it has.
    fn end(&self) -> Option<String> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let status = waitid(WaitId::Pid(Pid::from_child(&self.child)), options).ok()??;
        let by_signal = || status.terminating_signal().map(|signal| format!("by signal {signal}"));
        status.exit_status().map(|code| format!("with code {code}")).or_else(by_signal)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ = self.signal(Signal::KILL);
        let _ = self.child.wait();
    }
}

impl Routed {
    /// Starts the nodes, and waits until they serve.
    pub(super) fn start(trial: &Trial<'_>, clients: Option<Arc<Clients>>) -> anyhow::Result<Self> {
        let (point, count) = (trial.point, trial.point.replicas as usize);
        let arguments = match point.command() {
            Some(command) => {
                check_program(&command[0])?;
                [vec!["die-with-parent".to_owned()], command].concat()
            }
            None => [point.system.to_string()]
                .into_iter()
                .chain(point.requests().map(|it| it.to_string()))
                .collect(),
        };
        let Config { first_node: names, delay_ms, .. } =
            Config::of(&point.options()).map_err(anyhow::Error::msg)?;
        let delay = Duration::from_millis(delay_ms.into());
        let links = Links { delay, ..point.placement.as_ref().map(links).unwrap_or_default() };
        let router = Router::start(count, names, links, trial.seed()).context("cannot start the router")?;
        let contact = Contact {
            nearest: point.placement.as_ref().map(|placement| placement.by_distance()[0]),
            ..contact(point, vec![router.address().into(); count])
        };
        let mut cluster = Self {
            command: (trial.program.to_owned(), arguments),
            dir: std::path::absolute(&trial.dir)?,
            contact: Arc::new(contact),
            clients,
            names,
            delay,
            router,
            caller: Caller::new()?,
            effort: EffortMeter::default(),
            nodes: (0..count).map(|_| None).collect(),
            is_durable: false,
        };
        (0..count).try_for_each(|node| cluster.spawn(node))?;
        let round_trip = point.round_trip();
        cluster.await_service(trial.interrupt, 4 * (round_trip + 2 * delay))?;
        cluster.is_durable = cluster.router.states()?.iter().all(|state| state.is_durable);
        ensure!(
            cluster.is_durable || !point.faults.kills(),
            "the nodes cannot be killed, because their state would be lost: keep it in the folder ${DATA_DIR}, and answer init with \
             \"durable\": true"
        );
        Ok(cluster)
    }

    /// The folder of a node. Its log is beside it.
    fn data_dir(&self, node: usize) -> PathBuf {
        self.dir.join(self.names.of(node))
    }

    fn spawn(&mut self, node: usize) -> anyhow::Result<()> {
        folder::await_pause();
        let data = self.data_dir(node);
        fs::create_dir_all(&data).with_context(|| format!("cannot create the folder {}", data.display()))?;
        let log = File::options().create(true).append(true).open(data.with_extension("log"))?;
        let ((reading, input), (output, writing), (errors, logging)) =
            (std::io::pipe()?, std::io::pipe()?, std::io::pipe()?);
        let (program, arguments) = &self.command;
        let mut command = child::command(program);
        command.args(arguments).env(DATA_DIR, data).stdin(reading).stdout(writing).stderr(logging);
        let child = command
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        self.nodes[node] = Some(Node { child, is_paused: false, started: Stopwatch::start() });
        let streams = Streams { input: input.into(), output: output.into(), errors: errors.into(), log };
        Ok(self.router.attach(node, streams, self.greeting())?)
    }

    fn greeting(&self) -> Option<serde_json::Value> {
        self.clients.as_ref()?.greeting()
    }

    /// `on_links` is the time that the messages of a request may need.
    fn await_service(&mut self, interrupt: &Interrupt, on_links: Duration) -> anyhow::Result<()> {
        let waited = Stopwatch::start();
        loop {
            self.expect_alive()?;
            ensure!(!interrupt.is_requested(), "interrupted while the nodes started");
            if self.router.states()?.iter().all(|state| state.is_initialised) {
                let (kind, answers) = match self.clients.clone() {
                    Some(clients) => (
                        "request",
                        self.ask_all(REQUEST_TIME_MAX + on_links, |contact, node| {
                            let clients = clients.clone();
                            async move { clients.try_node(&Asker::open(&contact).await?, node).await }
                        }),
                    ),
                    None => (
                        "read",
                        self.ask_all(READ_TIME_MAX + on_links, |contact, node| async move {
                            Arc::new(Connection::open(&contact, node).await?)
                                .get(&key_bytes(0), Read::Usual)
                                .await
                                .map(drop)
                        }),
                    ),
                };
                self.expect_alive()?;
                let Err(failure) = &answers[0] else { return Ok(()) };
                if answers.iter().any(Result::is_ok) {
                    return Ok(());
                }
                if waited.elapsed() > START_TIME_MAX {
                    let what = format!(
                        "and all other nodes have answered no {kind} after {START_TIME_MAX:?} ({failure})"
                    );
                    return Err(self
                        .failure(0, &format!("{what}: check that the program implements this --workload")));
                }
            }
            wait(START_INTERVAL);
        }
    }

    /// Asks every node, each over a new connection.
    fn ask_all<F: Future<Output = Result<(), Failure>> + Send + 'static>(
        &self,
        time_max: Duration,
        ask: impl Fn(Arc<Contact>, usize) -> F,
    ) -> Vec<Result<(), Failure>> {
        self.caller.all(time_max, (0..self.nodes.len()).map(|node| ask(self.contact.clone(), node)))
    }

    /// Says what a node has done, with the end of its log.
    fn failure(&self, node: usize, what: &str) -> anyhow::Error {
        anyhow!(
            "node {} {what}{}",
            self.names.of(node),
            last_lines(&self.router.log_tail(node).unwrap_or_default())
        )
    }
}

impl Drop for Routed {
    /// Ends the nodes, and has the router write the rest of their logs.
    fn drop(&mut self) {
        self.nodes.fill_with(|| None);
        (0..self.nodes.len()).for_each(|node| _ = self.router.log_tail(node));
    }
}

/// Fails if there is no such program, or if it may not be executed.
fn check_program(program: &str) -> anyhow::Result<()> {
    let path = Path::new(program);
    if !program.contains('/') {
        let advice = if path.is_file() { format!("write ./{program}") } else { "give its path".to_owned() };
        ensure!(is_on_path(program), "the program {program} is not on the PATH: {advice}");
        return Ok(());
    }
    ensure!(path.is_file(), "the program {program} does not exist: check its path");
    ensure!(
        access(path, Access::EXEC_OK).is_ok(),
        "the program {program} may not be executed: run chmod +x on it, or put its interpreter before it"
    );
    Ok(())
}

/// A message takes half a round trip.
fn links(placement: &Placement) -> Links {
    let places = placement.places();
    let halves = |round_trips: &Vec<Duration>| round_trips.iter().map(|round_trip| *round_trip / 2).collect();
    Links {
        between: places.between.iter().map(halves).collect(),
        to_clients: halves(&places.from_clients),
        ..Links::default()
    }
}

impl Cluster for Routed {
    fn target(&self) -> Target {
        let contact = Box::new((*self.contact).clone());
        match &self.clients {
            Some(clients) => Target::Program(contact, clients.clone()),
            None => Target::Outside(contact),
        }
    }

    fn replicas(&self) -> usize {
        self.nodes.len()
    }

    /// The protocol has no question for the leader. The node that has lately sent most messages to other nodes counts as such.
    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>> {
        let serves = |(node, state): &(u16, NodeState)| {
            state.is_initialised
                && self.nodes[usize::from(*node)].as_ref().is_some_and(|node| !node.is_paused)
        };
        let serving: Vec<(u16, NodeState)> = (0..).zip(self.router.states()?).filter(serves).collect();
        let leader = serving
            .iter()
            .rev()
            .max_by_key(|(_, state)| state.activity.iter().sum::<u64>())
            .map(|(node, _)| *node);
        Ok(vec![
            serving.iter().map(|(node, _)| Status { node: *node, leader, ..Status::default() }).collect(),
        ])
    }

    fn used(&mut self) -> anyhow::Result<Vec<Used>> {
        let used = |(node, state): (&Option<Node>, NodeState)| {
            let usage = Usage::of_group(node.as_ref()?.child.id());
            Some(Used { messages: Some(state.messages), bytes: Some(state.bytes), ..usage.into() })
        };
        let mut used: Vec<Used> = self.nodes.iter().zip(self.router.states()?).filter_map(used).collect();
        // A row has the sum of all nodes.
        if let Some(first) = used.first_mut() {
            first.counters.insert(BETWEEN_NODES.name.to_owned(), self.router.messages_between_nodes()?);
        }
        Ok(used)
    }

    fn effort(&mut self, patience: Option<Duration>) -> anyhow::Result<Effort> {
        Ok(self
            .effort
            .read(&Vec::from_iter(self.nodes.iter().flatten().map(|node| node.child.id())), patience))
    }

    fn signal(&mut self, node: usize, signal: agent::Signal) -> anyhow::Result<()> {
        if signal == agent::Signal::Kill {
            self.nodes[node] = None;
            return Ok(());
        }
        let node = self.nodes[node].as_mut().context("a killed node cannot be paused")?;
        node.is_paused = signal == agent::Signal::Pause;
        node.signal(if node.is_paused { Signal::STOP } else { Signal::CONT })
    }

    fn begin_restart(&mut self, node: usize) -> anyhow::Result<()> {
        self.spawn(node)
    }

    fn disturb(&mut self, disturbance: &Disturbance) -> anyhow::Result<()> {
        let (cut, loss, delay) = (disturbance.cut.clone(), disturbance.loss, self.delay + disturbance.delay);
        Ok(self
            .router
            .change_links(move |links| (links.cut, links.loss, links.delay) = (cut, loss, delay))?)
    }

    fn restarted(&mut self, node: usize) -> anyhow::Result<bool> {
        self.expect_alive()?;
        Ok(self.router.states()?[node].is_initialised)
    }

    fn expect_alive(&mut self) -> anyhow::Result<()> {
        // In this order, so that the last words of a node that has ended were read.
        let ends: Vec<Option<String>> = self.nodes.iter().map(|node| node.as_ref()?.end()).collect();
        for (number, state) in self.router.states()?.into_iter().enumerate() {
            let what = match (&self.nodes[number], state.offence) {
                (None, _) => continue,
                (_, Some(offence)) => offence,
                _ if let Some(how) = &ends[number] => format!("has ended {how}"),
                (Some(node), _) if !state.is_initialised && node.started.elapsed() > START_TIME_MAX => {
                    let second = self
                        .greeting()
                        .map(|body| format!(" or {}", body["type"].as_str().unwrap_or_default()));
                    let second = second.unwrap_or_default();
                    format!(
                        "has not answered init{second} after {START_TIME_MAX:?}: print init_ok on a line of its own, and flush it; \
                         messages of other nodes arrive only after that"
                    )
                }
                _ => continue,
            };
            return Err(self.failure(number, &what));
        }
        Ok(())
    }

    fn read_all(&mut self) -> Vec<Result<(), Failure>> {
        let Some(clients) = &self.clients else { return Vec::new() };
        self.ask_all(REQUEST_TIME_MAX, |contact, node| {
            let clients = clients.clone();
            async move { clients.read(&Asker::open(&contact).await?, node).await }
        })
    }

    fn claims(&self) -> Claims {
        let durability = if self.is_durable { Durability::Buffered } else { Durability::Memory };
        Claims { durability: Some(durability), ..Claims::default() }
    }

    /// The logs stay, because the run keeps them if the verdict does not hold.
    fn stop(self: Box<Self>) -> anyhow::Result<()> {
        let dirs: Vec<PathBuf> = (0..self.nodes.len()).map(|node| self.data_dir(node)).collect();
        drop(self);
        dirs.iter().try_for_each(|dir| {
            folder::remove(dir).with_context(|| format!("cannot remove {}", dir.display()))
        })
    }
}
