//! The part of a world that is compiled for each protocol: its configuration, Byzantine behaviours, outputs and own laws.

use std::rc::Rc;
use std::vec::Drain;

use bytes::Bytes;
use qlab_journal::{FaultDisk, JournalError};
use qlab_kernel::{Effects, Event, Input, Lsn, NodeId, Request, Seat, Time, WallTime};
use qlab_machines::Application;
use qlab_system::Byzantine;
use rand_pcg::Pcg32;

use super::Process;
use super::replica::{Message, Replica, typed_input};
use crate::client_answers::ClientNumber;
use crate::laws::common::Common;
use crate::laws::g9_memory::Load;
use crate::laws::{Laws, ObservedBurst, Verdict, Violation};
use crate::process::{Done, Output, Running};
use crate::setup::Setup;
use crate::subject::Subject;

/// What leaves a process after a burst.
#[derive(Default)]
pub(super) struct Sent {
    pub(super) messages: Vec<(NodeId, Message)>,
    pub(super) answers: Vec<(ClientNumber, Bytes)>,
}

/// Functions without a comment are those of [`Running`], [`Subject`] or [`Laws`].
pub(super) trait System {
    /// Gives the next process a drawn behaviour, or without `chance` that of the setup. Returns whether it has one.
    fn add_behaviour(&mut self, node: NodeId, nodes: usize, chance: Option<&mut Pcg32>) -> bool;
    fn start(
        &mut self,
        seat: Seat,
        application: Application,
        disk: (FaultDisk, u64),
        now: Time,
    ) -> Result<Box<dyn Replica>, JournalError>;
    fn burst(
        &mut self,
        process: usize,
        replica: &mut dyn Replica,
        clocks: (Time, WallTime),
        inputs: Drain<'_, Input<Message>>,
        chance: &mut Pcg32,
    ) -> Result<(), JournalError>;
    /// The events of the last burst, the work of its state machine, and the number of its refusals.
    fn observed(&self) -> (&[Event], &[Done], usize);
    /// Checks the last burst by the common and the own laws. Adds the sizes of its replica to `load`.
    fn check_burst(
        &mut self,
        now: Time,
        process: usize,
        host: &Process,
        common: &mut Common,
        load: &mut Load,
    ) -> Verdict;
    /// Takes the messages and answers of the last burst.
    fn take_sent(&mut self, sent: &mut Sent);
    fn proof(&self, client: ClientNumber, request: &Request) -> Bytes;
    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict;
    fn started(&mut self, process: usize, last: Lsn) -> Verdict;
    fn ended(&mut self, process: usize);
    fn asked(&mut self, request: &Request);
    fn answered(&mut self, client: ClientNumber, from: NodeId, frame: &[u8]);
    fn accepted(&mut self, client: ClientNumber, frame: &[u8]) -> Verdict;
    fn missing(&mut self, processes: &[Process], now: Time) -> Result<Option<String>, Violation>;
    fn concluded(&mut self, processes: &[Process], now: Time) -> Verdict;
}

pub(super) struct Typed<'a, S: Subject> {
    setup: &'a Setup<S>,
    config: S::Config,
    laws: Option<S::Laws>,
    /// By process.
    behaviours: Vec<Option<Box<dyn Byzantine<S>>>>,
    output: Output<S>,
}

impl<'a, S: Subject> Typed<'a, S> {
    pub(super) fn new(setup: &'a Setup<S>, config: S::Config, nodes: usize) -> Self {
        let laws = setup.checks_own_laws.then(|| S::Laws::new(nodes, &config));
        Self { setup, config, laws, behaviours: Vec::new(), output: Output::default() }
    }
}

impl<S: Subject> System for Typed<'_, S> {
    fn add_behaviour(&mut self, node: NodeId, nodes: usize, chance: Option<&mut Pcg32>) -> bool {
        let behaviour = match chance {
            Some(chance) => (self.setup.draw_behaviour)(node, nodes, &self.config, chance),
            None => (self.setup.byzantine)(node),
        };
        self.behaviours.push_mut(behaviour).is_some()
    }

    fn start(
        &mut self,
        seat: Seat,
        application: Application,
        disk: (FaultDisk, u64),
        now: Time,
    ) -> Result<Box<dyn Replica>, JournalError> {
        self.output.clear();
        Ok(Box::new(Running::start(seat, &self.config, application, disk, now, &mut self.output)?))
    }

    fn burst(
        &mut self,
        process: usize,
        replica: &mut dyn Replica,
        clocks: (Time, WallTime),
        inputs: Drain<'_, Input<Message>>,
        chance: &mut Pcg32,
    ) -> Result<(), JournalError> {
        self.output.clear();
        let (running, inputs) = (replica.typed_mut::<S>(), inputs.map(typed_input));
        let Some(byzantine) = &mut self.behaviours[process] else {
            let inputs = inputs.inspect(|input| {
                if let Input::Message { from, message } = input {
                    self.laws.received(*from, message);
                }
            });
            return running.burst(clocks, inputs, |_| {}, &mut self.output);
        };
        let received: Vec<_> = inputs.filter_map(|input| byzantine.receive(input)).collect();
        let tamper = |effects: &mut Effects<S>| byzantine.rewrite(clocks.0, effects, chance);
        running.burst(clocks, received.into_iter(), tamper, &mut self.output)
    }

    fn observed(&self) -> (&[Event], &[Done], usize) {
        (&self.output.events, &self.output.done, self.output.refused)
    }

    fn check_burst(
        &mut self,
        now: Time,
        process: usize,
        host: &Process,
        common: &mut Common,
        load: &mut Load,
    ) -> Verdict {
        let running = host.running.as_ref().expect("the replica runs after its burst").typed::<S>();
        let (core, clock) = (running.core(), host.clock.local(now));
        let burst = ObservedBurst { now, clock, process, node: host.node, core, output: &self.output };
        common.after_burst(&burst)?;
        self.laws.after_burst(&burst)?;
        load.snapshot_bytes = load.snapshot_bytes.max(running.snapshot_bytes);
        load.recovered_bytes = load.recovered_bytes.max(running.recovered_bytes);
        if self.setup.checks_own_laws { S::check_memory(core, load) } else { Ok(()) }
    }

    fn take_sent(&mut self, sent: &mut Sent) {
        sent.messages
            .extend(self.output.released.drain(..).map(|it| (it.to, Rc::new(it.message) as Message)));
        sent.answers.append(&mut self.output.answers);
    }

    fn proof(&self, client: ClientNumber, request: &Request) -> Bytes {
        S::proof(&self.config, client as u16, request)
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        self.laws.synced(process, durable)
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.laws.started(process, last)
    }

    fn ended(&mut self, process: usize) {
        self.laws.ended(process);
    }

    fn asked(&mut self, request: &Request) {
        if let Request::Read(batch) = request {
            let query = batch.bursts().next().expect("a query has a burst");
            self.laws.queried(query.session, query.first.0);
        }
        self.laws.asked(request);
    }

    fn answered(&mut self, client: ClientNumber, from: NodeId, frame: &[u8]) {
        self.laws.answered(client, from, frame);
    }

    fn accepted(&mut self, client: ClientNumber, frame: &[u8]) -> Verdict {
        self.laws.accepted(client, frame)
    }

    fn missing(&mut self, processes: &[Process], now: Time) -> Result<Option<String>, Violation> {
        self.laws.missing(&correct_replicas(processes, now))
    }

    fn concluded(&mut self, processes: &[Process], now: Time) -> Verdict {
        self.laws.concluded(&correct_replicas(processes, now))
    }
}

/// The running replicas that laws apply to, each with the reading of its clock.
fn correct_replicas<S: Subject>(processes: &[Process], now: Time) -> Vec<(NodeId, Time, &S)> {
    let correct = processes.iter().filter(|host| !host.lost && !host.is_byzantine);
    correct
        .filter_map(|host| Some((host.node, host.clock.local(now), host.running.as_ref()?.typed().core())))
        .collect()
}
