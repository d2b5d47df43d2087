//! The part of a host that is compiled for each protocol. The main loop reaches it by one indirect call for each input, and a few for each burst.

use bytes::Bytes;
use qlab_driver::{News, Replica};
use qlab_journal::{JournalThread, Pressure};
use qlab_kernel::path::Path;
use qlab_kernel::{
    Batch, Chain, Input, Lane, Lsn, Message, NodeId, NodeSet, Outgoing, Protocol, Request, SessionId, Sink,
    Ticket, Time, Wire, WireError,
};
use qlab_machines::RestoreError;
use qlab_os::model::{self, Work};
use qlab_transport::Endpoint;

use crate::clients::Clients;
use crate::control::{ContentStatus, Status};
use crate::observed::Observations;
use crate::paths::Paths;
use crate::tamper::Tamper;
use crate::trace::Tracer;
use crate::{clock, counted};

/// A replica of any protocol, and the inputs of its next burst.
pub(crate) trait Hosted {
    fn add_message(&mut self, from: NodeId, frame: Bytes) -> Result<(), WireError>;
    fn add_request(&mut self, ticket: Ticket, request: Request, proof: Bytes);
    /// Answers the executed writes of a retry. Returns false if the core must get it.
    fn repeat_outcomes(&self, batch: &Batch, clients: &mut Clients) -> bool;
    fn add_yield(&mut self, to: Option<NodeId>);
    fn change_members(&mut self, voters: NodeSet);
    fn set_backed_up(&mut self, sessions: Vec<SessionId>);
    fn burst(&mut self, now: Time, durable: Lsn, paths: &[Path]);
    fn write(&mut self, now: Time, journal: &mut JournalThread) -> anyhow::Result<Pressure>;
    /// Each frame on a stream begins with `header`.
    fn send(&mut self, header: &[u8], endpoint: &mut Endpoint, paths: &mut Paths, counts: &mut Status);
    fn observe(&mut self, now: Time, tracer: &mut Tracer, observations: &mut Observations);
    fn serve(
        &mut self,
        until: Option<Time>,
        now: &dyn Fn() -> Time,
        clients: &mut Clients,
        watch: &mut dyn FnMut(News<'_>, &Chain),
    ) -> Result<(), RestoreError>;
    /// Whether a burst is due without an input from a connection.
    fn has_news(&self, durable: Lsn) -> bool;
    fn has_postponed(&self) -> bool;
    fn deadline(&self) -> Option<Time>;
    fn backlog(&self) -> usize;
    fn request_room(&self) -> usize;
    fn leads(&self) -> bool;
    fn chain(&self) -> Chain;
    /// Fills in what the core knows, and returns its counters.
    fn describe(&self, now: Time, status: &mut Status) -> Vec<(&'static str, u64)>;
}

pub(crate) struct Typed<P: Protocol, T> {
    pub(crate) replica: Replica<P>,
    pub(crate) tamper: T,
    /// The host's time of the last burst with a record; `None` before the first.
    pub(crate) recorded_at: Option<Time>,
    pub(crate) inputs: Vec<Input<P::Message>>,
    /// Whether it runs in a model that counts work.
    pub(crate) is_counted: bool,
}

impl<P: Protocol, T> Typed<P, T> {
    fn signatures(&self, now: Time) -> u64 {
        self.replica.driver().core().readings(now).signatures.unwrap_or_default()
    }
}

impl<P: Protocol, T: Tamper<P>> Hosted for Typed<P, T> {
    fn add_message(&mut self, from: NodeId, frame: Bytes) -> Result<(), WireError> {
        let message = P::Message::decode_all(frame)?;
        if self.is_counted {
            counted::received(&message);
        }
        self.inputs.push(Input::Message { from, message });
        Ok(())
    }

    fn add_request(&mut self, ticket: Ticket, request: Request, proof: Bytes) {
        if self.is_counted {
            counted::requested(&request);
        }
        self.inputs.push(Input::Request { ticket, request, proof });
    }

    fn repeat_outcomes(&self, batch: &Batch, clients: &mut Clients) -> bool {
        self.replica.leads() && self.replica.application().repeat_outcomes(batch, clients)
    }

    fn add_yield(&mut self, to: Option<NodeId>) {
        self.inputs.push(Input::Yield { to });
    }

    fn change_members(&mut self, voters: NodeSet) {
        self.replica.driver_mut().core_mut().change_members(voters);
    }

    fn set_backed_up(&mut self, sessions: Vec<SessionId>) {
        self.replica.driver_mut().set_backed_up(sessions);
    }

    fn burst(&mut self, now: Time, durable: Lsn, paths: &[Path]) {
        self.replica.driver_mut().set_paths(paths);
        let signed_before = self.is_counted.then(|| self.signatures(now));
        if self.is_counted && self.replica.deadline().is_some_and(|deadline| deadline <= now) {
            model::census::report(|census| census.timeouts += 1);
        }
        self.tamper.hear(now, &mut self.inputs);
        let change_effects = |effects: &mut _| self.tamper.speak(now, effects);
        self.replica.burst((now, clock::wall()), durable, self.inputs.drain(..), change_effects);
        if let Some(before) = signed_before {
            model::count(Work::Signatures((self.signatures(now) - before) as usize));
        }
    }

    fn write(&mut self, now: Time, journal: &mut JournalThread) -> anyhow::Result<Pressure> {
        let driver = self.replica.driver();
        if driver.records().next().is_some() {
            self.recorded_at = Some(now);
        }
        // Also without records, to pass `needed_from` on.
        Ok(journal.submit(driver.records(), driver.needed_from(), driver.awaited())?)
    }

    fn send(&mut self, header: &[u8], endpoint: &mut Endpoint, paths: &mut Paths, counts: &mut Status) {
        for Outgoing { to, message, .. } in self.replica.driver_mut().take_sends() {
            counts.messages += 1;
            if self.is_counted {
                counted::sent(&message);
            }
            let lane = message.lane();
            let sent = endpoint.send(to, lane, |sink| {
                if lane != Lane::Datagram {
                    sink.put(header);
                }
                message.encode(sink);
            });
            if sent.is_err() && lane != Lane::Datagram {
                paths.note_loss(to);
            }
        }
    }

    fn observe(&mut self, now: Time, tracer: &mut Tracer, observations: &mut Observations) {
        let driver = self.replica.driver_mut();
        let awaited = driver.awaited();
        driver.batched().iter().for_each(|batch| tracer.batched(batch));
        tracer.wrote(awaited);
        observations.note_holdings(driver.take_holdings(), awaited);
        observations.note_durable(driver.durable(), now);
    }

    fn serve(
        &mut self,
        until: Option<Time>,
        now: &dyn Fn() -> Time,
        clients: &mut Clients,
        watch: &mut dyn FnMut(News<'_>, &Chain),
    ) -> Result<(), RestoreError> {
        self.replica.serve(until, now, clients, watch)
    }

    fn has_news(&self, durable: Lsn) -> bool {
        durable > self.replica.driver().durable() || self.replica.has_image() || self.has_postponed()
    }

    fn has_postponed(&self) -> bool {
        self.replica.has_postponed()
    }

    fn deadline(&self) -> Option<Time> {
        self.replica.deadline().into_iter().chain(self.tamper.deadline()).min()
    }

    fn backlog(&self) -> usize {
        self.replica.driver().core().backlog()
    }

    fn request_room(&self) -> usize {
        self.replica.driver().core().request_room()
    }

    fn leads(&self) -> bool {
        self.replica.leads()
    }

    fn chain(&self) -> Chain {
        self.replica.application().chain()
    }

    fn describe(&self, now: Time, status: &mut Status) -> Vec<(&'static str, u64)> {
        let core = self.replica.driver().core();
        status.content =
            core.content().map(|it| ContentStatus { ranges: it.ranges, in_transit: it.in_transit });
        if status.content.is_some() {
            status.recorded_at_ns = self.recorded_at.map(|at| at.0);
        }
        status.leader = core.leader().map(|node| node.0);
        status.members = core.members();
        status.readings = core.readings(now);
        core.counters(now)
    }
}
