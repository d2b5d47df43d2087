//! Kills, pauses and restarts processes, so that each is in the state that the faults of the moment ask for.

use std::collections::BTreeSet;

use crate::agent::Signal;
use crate::cluster::Cluster;

/// The state of each replica's process.
#[derive(Default)]
pub(super) struct Processes(Vec<State>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Serving,
    Paused,
    Down,
    Restarting,
}

impl Processes {
    /// Kills and pauses these replicas, and lets all others serve. A replica that restarts is paused only once it serves.
    pub(super) fn enforce(
        &mut self,
        killed: &BTreeSet<usize>,
        paused: &BTreeSet<usize>,
        cluster: &mut dyn Cluster,
    ) -> anyhow::Result<()> {
        self.0.resize(cluster.replicas(), State::Serving);
        let dying: Vec<usize> =
            killed.iter().copied().filter(|node| self.0[*node] == State::Serving).collect();
        if dying.len() > 1 {
            // A kill waits for the end of its process. Meanwhile the next victims must not continue.
            dying.into_iter().try_for_each(|node| cluster.signal(node, Signal::Pause))?;
        }
        for (node, state) in self.0.iter_mut().enumerate() {
            *state = match (*state, killed.contains(&node), paused.contains(&node)) {
                (State::Down, true, _) => State::Down,
                (_, true, _) => cluster.signal(node, Signal::Kill).map(|()| State::Down)?,
                (State::Down, ..) => cluster.begin_restart(node).map(|()| State::Restarting)?,
                (State::Restarting, ..) if !cluster.restarted(node)? => State::Restarting,
                (State::Serving | State::Restarting, _, true) => {
                    cluster.signal(node, Signal::Pause).map(|()| State::Paused)?
                }
                (State::Paused, _, true) => State::Paused,
                (State::Paused, _, false) => cluster.signal(node, Signal::Resume).map(|()| State::Serving)?,
                (State::Serving | State::Restarting, _, false) => State::Serving,
            };
        }
        Ok(())
    }

    /// Whether a replica runs and has recovered.
    pub(super) fn is_up(&self, node: usize) -> bool {
        self.0.get(node).is_none_or(|state| matches!(state, State::Serving | State::Paused))
    }

    /// Whether it is up and not paused.
    pub(super) fn is_serving(&self, node: usize) -> bool {
        self.0.get(node).is_none_or(|state| *state == State::Serving)
    }

    pub(super) fn is_any_restarting(&self) -> bool {
        self.0.contains(&State::Restarting)
    }
}
