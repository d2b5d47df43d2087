//! Queries about the state of replicas, and their output.

use qlab_kernel::NodeId;

use super::{Cluster, CommandError, Said, id};
use crate::scenario::command::Answered;
use crate::scenario::in_flight::Envelope;
use crate::scenario::protocol::{ReplicaState, ScenarioProtocol};
use crate::world::Replica as _;

impl<S: ScenarioProtocol> Cluster<S> {
    /// The state of a replica, and the last index that it applied; `None` if it is down.
    pub(crate) fn state(&self, node: NodeId) -> Result<Option<(ReplicaState, u64)>, CommandError> {
        let running = self.replicas[self.place(node)?].running.as_ref();
        Ok(running.map(|running| (running.core().state(), running.chain().index.0)))
    }

    /// The value that a replica holds under a key.
    pub(crate) fn value(&self, node: NodeId, key: &str) -> Result<Option<String>, CommandError> {
        let running = self.replicas[self.place(node)?].running.as_ref();
        let value = running.and_then(|running| {
            let key = key.as_bytes();
            running.value(key).or_else(|| running.core().value(key))
        });
        Ok(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
    }

    /// Result of the last request or restart.
    pub(crate) const fn answered(&self) -> &Answered {
        &self.answered
    }

    /// Prints a replica in a line.
    pub(crate) fn show(&mut self, node: NodeId) -> Result<(), CommandError> {
        let line = match self.state(node)? {
            Some((ReplicaState { role, term, commit, log }, applied)) => {
                format!("{node} {role} in term {term}, commit {commit}, applied {applied}, log {log}")
                    .trim_end()
                    .to_owned()
            }
            None => format!("{node} down"),
        };
        self.printed.push(Said::printed(line));
        Ok(())
    }

    /// Prints the logs of all replicas.
    pub(crate) fn show_logs(&mut self) -> Result<(), CommandError> {
        for process in 0..self.replicas.len() {
            let log = self.state(id(process))?.map_or("down".to_owned(), |(state, _)| state.log);
            self.printed.push(Said::printed(format!("{process}: {log}").trim_end().to_owned()));
        }
        Ok(())
    }

    /// Prints the messages in flight.
    pub(crate) fn show_messages(&mut self) {
        for Envelope { from, to, is_held, message } in self.in_flight.iter() {
            let held = if *is_held { " (held)" } else { "" };
            self.printed.push(Said::printed(format!("{from} -> {to} {}{held}", S::describe(message))));
        }
    }
}
