//! Commands that deliver, drop and hold messages, and that cut links.

use qlab_kernel::{Input, NodeId, NodeSet};

use super::{Cluster, CommandError, Replica, Said, id};
use crate::scenario::command::{Action, Links};
use crate::scenario::in_flight::{Envelope, MESSAGES_MAX};
use crate::scenario::protocol::ScenarioProtocol;
use crate::world::Replica as _;

/// Rounds of deliveries and syncs after which `settle` fails.
const SETTLE_ROUNDS_MAX: usize = 1000;

impl<S: ScenarioProtocol> Cluster<S> {
    /// Applies `action` to the messages on these links, and of this kind if one is given.
    pub(crate) fn change_messages(
        &mut self,
        action: Action,
        links: &Links,
        kind: Option<&str>,
    ) -> Result<(), CommandError> {
        if let Some(kind) = kind.filter(|kind| !S::KINDS.contains(kind)) {
            return Err(CommandError::Impossible(format!(
                "there are no messages of kind {kind:?}; the kinds are {}",
                S::KINDS.join(", ")
            )));
        }
        let fits = |envelope: &Envelope<S::Message>| {
            links.contain(envelope.from, envelope.to)
                && kind.is_none_or(|kind| S::kind(&envelope.message) == kind)
        };
        let replicas = &self.replicas;
        let count = match action {
            Action::Deliver => {
                let envelopes =
                    self.in_flight.take(|envelope| fits(envelope) && may_arrive(replicas, envelope));
                let count = envelopes.len();
                self.deliver(envelopes, true)?;
                count
            }
            Action::Drop => self.in_flight.take(fits).len(),
            Action::Duplicate => self.in_flight.duplicate(fits),
            Action::Hold => self.in_flight.hold(true, fits),
            Action::Release => self.in_flight.hold(false, fits),
        };
        if count == 0 {
            return Err(CommandError::Impossible("there is no such message in flight".to_owned()));
        }
        self.check_limit()
    }

    /// Delivers messages. All messages to one replica form one burst.
    fn deliver(
        &mut self,
        envelopes: Vec<Envelope<S::Message>>,
        is_printed: bool,
    ) -> Result<(), CommandError> {
        let mut inboxes: Vec<Vec<Input<S::Message>>> = self.replicas.iter().map(|_| Vec::new()).collect();
        for Envelope { from, to, message, .. } in envelopes {
            let is_running = self.replicas[usize::from(to.0)].running.is_some();
            let suffix = if is_running { "" } else { " (the receiver is down)" };
            let text = format!("{from} -> {to} {}{suffix}", S::describe(&message));
            self.printed.push(Said { text, is_traced_only: !is_printed });
            if is_running {
                inboxes[usize::from(to.0)].push(Input::Message { from, message });
            }
        }
        for (process, inbox) in inboxes.into_iter().enumerate().filter(|(_, inbox)| !inbox.is_empty()) {
            self.burst(id(process), inbox)?;
        }
        Ok(())
    }

    /// Cuts the links between groups. Replicas that are not named form one more group.
    pub(crate) fn partition(&mut self, groups: &[Vec<NodeId>]) -> Result<(), CommandError> {
        for node in groups.iter().flatten() {
            self.place(*node)?;
        }
        let group = |node: NodeId| groups.iter().position(|group| group.contains(&node));
        self.in_flight.cut(NodeSet::first(self.replicas.len()), |from, to| group(from) != group(to));
        Ok(())
    }

    /// Cuts links.
    pub(crate) fn cut(&mut self, links: &Links) {
        self.in_flight.cut(NodeSet::first(self.replicas.len()), |from, to| links.contain(from, to));
    }

    /// Mends links.
    pub(crate) fn mend(&mut self, links: &Links) {
        self.in_flight.mend(links);
    }

    /// Delivers and syncs until nothing is left to do.
    pub(crate) fn settle(&mut self) -> Result<(), CommandError> {
        for _ in 0..SETTLE_ROUNDS_MAX {
            let replicas = &self.replicas;
            let envelopes = self.in_flight.take(|envelope| may_arrive(replicas, envelope));
            let mut is_settled = envelopes.is_empty();
            self.deliver(envelopes, false)?;
            for process in 0..self.replicas.len() {
                is_settled &= !self.finish_pending_work(process)?;
            }
            self.check_limit()?;
            if is_settled {
                return Ok(());
            }
        }
        Err(CommandError::Impossible(format!(
            "replicas still send messages after {SETTLE_ROUNDS_MAX} rounds"
        )))
    }

    /// Completes a replica's pending sync, or its pending burst. Returns whether there was one.
    fn finish_pending_work(&mut self, process: usize) -> Result<bool, CommandError> {
        let replica = &self.replicas[process];
        let Some(running) = replica.running.as_ref().filter(|_| !replica.is_paused) else { return Ok(false) };
        if running.wants_commit() {
            self.printed.push(Said { text: format!("{process} syncs its disk"), is_traced_only: true });
            self.sync(id(process))?;
        } else if running.needs_burst() {
            self.burst(id(process), Vec::new())?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn check_limit(&self) -> Result<(), CommandError> {
        if self.in_flight.exceeds_limit() {
            return Err(CommandError::Impossible(format!("more than {MESSAGES_MAX} messages are in flight")));
        }
        Ok(())
    }
}

/// Whether a message is not held and its receiver is not paused.
fn may_arrive<S: ScenarioProtocol>(replicas: &[Replica<S>], envelope: &Envelope<S::Message>) -> bool {
    !envelope.is_held && !replicas[usize::from(envelope.to.0)].is_paused
}
