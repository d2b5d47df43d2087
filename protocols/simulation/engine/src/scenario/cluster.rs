//! The cluster of a scenario: replicas with their clocks and disks, and the messages between them. Each method executes a command.

mod disks;
mod traffic;
mod view;

use std::time::Duration;

use qlab_checker::Model;
use qlab_journal::{FaultDisk, JournalError};
use qlab_kernel::client::answers;
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_kernel::{Effects, Event, Input, Lsn, NodeId, NodeSet, Outgoing, Seat, Ticket, Time};
use qlab_machines::{Application, MachineKind};
use qlab_system::Byzantine;
use rand::SeedableRng;
use rand_pcg::Pcg32;

use super::clients::Clients;
use super::command::{Answered, GivenLog};
use super::in_flight::InFlight;
use super::protocol::ScenarioProtocol;
use crate::laws::common::Common;
use crate::laws::{Laws, ObservedBurst, Verdict, Violation, broken, g1_linearizability};
use crate::process::{HASH_KEY, Output, Running, SEGMENT_BYTES, write_records};
use crate::world::Replica as _;

const JOURNAL: &str = "W journals report no error without a disk fault";

/// A line of a command's output.
pub(crate) struct Said {
    pub(crate) text: String,
    /// Whether only a trace has it, and not the scenario's file.
    pub(crate) is_traced_only: bool,
}

impl Said {
    pub(crate) const fn printed(text: String) -> Self {
        Self { text, is_traced_only: false }
    }
}

/// Why a command failed.
#[derive(Debug)]
pub(crate) enum CommandError {
    /// The command is not possible in the present state.
    Impossible(String),
    /// An expectation does not hold.
    Unexpected { expected: String, found: String },
    /// A law was broken.
    Broken(Violation),
}

impl From<Violation> for CommandError {
    fn from(violation: Violation) -> Self {
        Self::Broken(violation)
    }
}

impl From<JournalError> for CommandError {
    fn from(error: JournalError) -> Self {
        Self::Broken(Violation { law: JOURNAL, what: error.to_string() })
    }
}

/// Everything that a scenario acts on.
pub(crate) struct Cluster<S: ScenarioProtocol> {
    config: S::Config,
    replicas: Vec<Replica<S>>,
    in_flight: InFlight<S::Message>,
    clients: Clients,
    /// Result of the last request or restart.
    answered: Answered,
    common: Common,
    laws: S::Laws,
    /// Random source for Byzantine behaviours.
    chance: Pcg32,
    /// Output of the present command.
    pub(crate) printed: Vec<Said>,
}

struct Replica<S: ScenarioProtocol> {
    /// `None` while its process is down.
    running: Option<Running<S>>,
    disk: FaultDisk,
    clock: Time,
    starts: u64,
    is_paused: bool,
    /// Its Byzantine behaviour, if it has one.
    behaviour: Option<Box<dyn Byzantine<S>>>,
}

impl<S: ScenarioProtocol> Cluster<S> {
    /// Starts `nodes` replicas, some of them with a given log.
    pub(crate) fn open(nodes: usize, config: S::Config, given: &[GivenLog]) -> Result<Self, CommandError> {
        let replica = || Replica {
            running: None,
            disk: FaultDisk::default(),
            clock: Time(0) + Duration::from_secs(1),
            starts: 0,
            is_paused: false,
            behaviour: None,
        };
        let mut cluster = Self {
            laws: S::Laws::new(nodes, &config),
            config,
            replicas: (0..nodes).map(|_| replica()).collect(),
            in_flight: InFlight::default(),
            clients: Clients::new(nodes, S::DESCRIPTION.matching(nodes)),
            answered: Answered::Not,
            common: Common::new(S::DESCRIPTION.model() == Model::Kv),
            chance: Pcg32::seed_from_u64(1),
            printed: Vec::new(),
        };
        for log in given {
            cluster.give(log)?;
        }
        for node in 0..nodes {
            if cluster.replicas[node].running.is_none() {
                cluster.start(id(node), Vec::new())?;
            }
        }
        Ok(cluster)
    }

    fn give(&mut self, log: &GivenLog) -> Result<(), CommandError> {
        let node = self.place(log.node)?;
        let records = S::records(log).map_err(CommandError::Impossible)?;
        let records: Vec<_> = (1..).map(Lsn).zip(records).collect();
        write_records(log.node, self.replicas[node].disk.clone(), &records)?;
        self.clients.record_given(log);
        self.start(log.node, records)
    }

    /// Starts a replica from its disk. `records` are on the disk, but the laws have not seen them yet.
    fn start(&mut self, node: NodeId, records: Vec<(Lsn, S::Record)>) -> Result<(), CommandError> {
        let process = self.place(node)?;
        let members = NodeSet::first(self.replicas.len());
        let replica = &mut self.replicas[process];
        replica.starts += 1;
        let seat = Seat { me: node, members, seed: replica.starts };
        let mut output = Output::<S>::default();
        let disk = replica.disk.clone();
        let application = Application::new(MachineKind::Kv, HASH_KEY, SESSIONS_MAX);
        match Running::start(
            seat,
            &self.config,
            application,
            (disk, SEGMENT_BYTES),
            replica.clock,
            &mut output,
        ) {
            Ok(mut running) => {
                running.core_mut().start_scripted();
                let last = running.durable();
                replica.running = Some(running);
                for (lsn, record) in &records {
                    self.laws.given(node, process, *lsn, record)?;
                }
                self.laws.synced(process, last)?;
                self.laws.started(process, last)?;
                self.handle_output(node, output)?;
            }
            Err(error) => self.refuse(format!("{node} does not start: {error}")),
        }
        Ok(())
    }

    // Time.

    /// Advances all clocks.
    pub(crate) fn wait(&mut self, time: Duration) {
        for replica in &mut self.replicas {
            replica.clock = replica.clock + time;
        }
    }

    /// Advances one clock.
    pub(crate) fn tick(&mut self, node: NodeId, time: Duration) -> Result<(), CommandError> {
        let process = self.place(node)?;
        self.replicas[process].clock = self.replicas[process].clock + time;
        Ok(())
    }

    /// Advances a replica's clock to its deadline, and fires its timer.
    pub(crate) fn timeout(&mut self, node: NodeId) -> Result<(), CommandError> {
        let process = self.running_replica(node)?;
        let replica = &mut self.replicas[process];
        let Some(deadline) = replica.running.as_ref().and_then(|running| running.core().deadline()) else {
            return Err(CommandError::Impossible(format!("{node} has no deadline")));
        };
        replica.clock = replica.clock.max(deadline);
        self.burst(node, vec![Input::Timeout])
    }

    // Clients.

    /// A client sends a write, or a read if there is no value.
    pub(crate) fn ask(&mut self, node: NodeId, key: &str, value: Option<&str>) -> Result<(), CommandError> {
        self.running_replica(node)?;
        let (Ticket(client), session, request) = self.clients.ask(key, value);
        if value.is_none() {
            self.laws.queried(session, 1);
        }
        self.answered = Answered::Not;
        let proof = S::proof(&self.config, session.owner(), &request);
        self.burst(node, vec![Input::Request { ticket: Ticket(client), request, proof }])
    }

    /// Asks a replica to hand over leadership.
    pub(crate) fn yield_to(&mut self, node: NodeId, to: Option<NodeId>) -> Result<(), CommandError> {
        self.running_replica(node)?;
        self.burst(node, vec![Input::Yield { to }])
    }

    /// Makes a replica Byzantine.
    pub(crate) fn make_byzantine(&mut self, node: NodeId, name: &str) -> Result<(), CommandError> {
        let (process, nodes) = (self.place(node)?, self.replicas.len());
        let Some(behaviour) = S::behaviour(name, node, nodes, &self.config) else {
            return Err(CommandError::Impossible(format!(
                "{name:?} is not a Byzantine behaviour of {}",
                S::NAME
            )));
        };
        self.laws.became_byzantine(node);
        self.replicas[process].behaviour = Some(behaviour);
        Ok(())
    }

    // Bursts and their output.

    fn burst(&mut self, node: NodeId, mut inputs: Vec<Input<S::Message>>) -> Result<(), CommandError> {
        let replica = &mut self.replicas[usize::from(node.0)];
        let running = replica.running.as_mut().expect("the caller has checked that the replica runs");
        let mut output = Output::default();
        let (clock, chance) = (replica.clock, &mut self.chance);
        if let Some(behaviour) = &mut replica.behaviour {
            inputs = inputs.into_iter().filter_map(|input| behaviour.receive(input)).collect();
        }
        let tamper = |effects: &mut Effects<S>| {
            replica.behaviour.iter_mut().for_each(|behaviour| behaviour.rewrite(clock, effects, chance))
        };
        running.burst_without_timeout(clock, inputs.into_iter(), tamper, &mut output)?;
        let has_image = running.replica.has_image();
        self.handle_output(node, output)?;
        // A host does the same: it does not wait for another input.
        if has_image { self.burst(node, Vec::new()) } else { Ok(()) }
    }

    /// Checks the output of a burst, and sends it.
    fn handle_output(&mut self, node: NodeId, output: Output<S>) -> Result<(), CommandError> {
        output.events.iter().for_each(|event| self.printed.push(Said::printed(describe_event(node, event))));
        self.check_laws(node, &output)?;
        for Outgoing { to, message, .. } in output.released {
            assert!(S::KINDS.contains(&S::kind(&message)), "KINDS lacks the kind of a message");
            self.in_flight.send(node, to, message);
        }
        for (client, frame) in &output.answers {
            for frame in self.clients.accepted_part(*client, node, frame) {
                for answer in answers(&frame) {
                    let answer = answer.expect("accepted frames are well-formed");
                    let text = self.clients.on_answer(*client, &answer);
                    self.printed.extend(text.into_iter().map(Said::printed));
                }
            }
        }
        if !output.answers.is_empty() {
            self.answered = self.clients.last();
            g1_linearizability::judge(&self.clients.history(), S::DESCRIPTION.model())?;
        }
        Ok(())
    }

    fn check_laws(&mut self, node: NodeId, output: &Output<S>) -> Verdict {
        let process = usize::from(node.0);
        let replica = &self.replicas[process];
        if replica.behaviour.is_some() {
            return Ok(());
        }
        let core = replica.running.as_ref().expect("the replica runs after its burst").core();
        let is_byzantine = |peer: &NodeId| self.replicas[usize::from(peer.0)].behaviour.is_some();
        if output.events.iter().any(|event| matches!(event, Event::Misbehaved(peer) if !is_byzantine(peer))) {
            broken(
                "L correct replicas are never reported as Byzantine",
                format!("{node} reports a correct replica as Byzantine"),
            )?;
        }
        let burst = ObservedBurst { now: replica.clock, clock: replica.clock, process, node, core, output };
        self.common.after_burst(&burst)?;
        self.laws.after_burst(&burst)
    }

    fn refuse(&mut self, line: String) {
        self.answered = Answered::Refused;
        self.printed.push(Said::printed(line));
    }

    fn place(&self, node: NodeId) -> Result<usize, CommandError> {
        let place = usize::from(node.0);
        if place < self.replicas.len() {
            return Ok(place);
        }
        let last = self.replicas.len() - 1;
        Err(CommandError::Impossible(format!("there is no replica {node}; the replicas are 0 to {last}")))
    }

    /// The place of a replica, if it runs and is not paused.
    fn running_replica(&self, node: NodeId) -> Result<usize, CommandError> {
        let place = self.place(node)?;
        let replica = &self.replicas[place];
        match (&replica.running, replica.is_paused) {
            (None, _) => Err(CommandError::Impossible(format!("{node} is down"))),
            (_, true) => Err(CommandError::Impossible(format!("{node} is paused"))),
            _ => Ok(place),
        }
    }

    fn stopped_replica(&self, node: NodeId) -> Result<usize, CommandError> {
        let place = self.place(node)?;
        if self.replicas[place].running.is_some() {
            return Err(CommandError::Impossible(format!("{node} is running; crash it first")));
        }
        Ok(place)
    }
}

fn id(process: usize) -> NodeId {
    NodeId(u16::try_from(process).expect("a scenario has at most 15 replicas"))
}

fn describe_event(node: NodeId, event: &Event) -> String {
    match event {
        Event::Elected(term) => format!("{node} leads in term {term}"),
        Event::ViewEntered(view) => format!("{node} enters view {view}"),
        Event::Deposed(term) => format!("{node} steps down in term {term}"),
        Event::Campaigned(term) => format!("{node} campaigns in term {term}"),
        Event::Truncated(index) => format!("{node} drops its log from {index} on"),
        Event::Compacted(index) => format!("{node} has a snapshot up to {index}"),
        Event::Installed(index) => format!("{node} installs a snapshot up to {index}"),
        Event::Misbehaved(peer) => format!("{node} reports {peer} as Byzantine"),
        Event::Learned { writer, version, .. } => format!("{node} knows what {writer} wrote up to {version}"),
        Event::FoundAlive(peer) => format!("{node} considers {peer} alive"),
        Event::Suspected(peer) => format!("{node} suspects {peer}"),
        Event::DeclaredDead(peer) => format!("{node} considers {peer} dead"),
    }
}
