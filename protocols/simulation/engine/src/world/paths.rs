//! Keeps the [connections](crate::connection) of a world up to date. A process has none if its core is told nothing.

use qlab_kernel::path::Fate;
use qlab_kernel::{Lane, NodeId, Time};

use super::World;
use crate::connection::{Connection, LinkState};

impl World<'_> {
    /// Tells a core what became of its messages, before a burst.
    pub(super) fn report_paths(&mut self, process: usize) {
        if self.schedule.paths.is_none() {
            return;
        }
        let clock = self.local(process);
        self.paths.clear();
        for to in 0..self.schedule.nodes {
            let link = self.link_state(process, to);
            self.paths.push(self.processes[process].connections[to].path(self.now, clock, link));
        }
        let host = &mut self.processes[process];
        let peers = (0..).map(NodeId).zip(&self.paths).filter(|(to, _)| *to != host.node);
        let unreachable = peers.filter(|(_, path)| path.fate(clock) == Fate::Unreachable).count();
        self.outcome.marks.add("bursts that knew a peer to be unreachable", u64::from(unreachable > 0));
        host.running.as_mut().expect("a replica runs before its burst").set_paths(&self.paths);
    }

    fn link_state(&self, process: usize, to: usize) -> LinkState {
        let from = usize::from(self.processes[process].node.0);
        let mut peers = self.processes_of(NodeId(to as u16)).map(|peer| &self.processes[peer]);
        match peers.find(|peer| peer.running.is_some()) {
            Some(peer) if from != to && self.network.connects(from, to) => {
                if self.now < peer.paused_until {
                    LinkState::Paused
                } else {
                    LinkState::Working
                }
            }
            _ => LinkState::Broken,
        }
    }

    /// A process has sent a message. `arrival` is `None` if the network loses it.
    pub(super) fn note_sent(&mut self, process: usize, to: NodeId, lane: Lane, arrival: Option<Time>) {
        if usize::from(to.0) >= self.processes[process].connections.len() {
            return;
        }
        let (clock, host) = (self.local(process), &mut self.processes[process]);
        let way_back = self.network.slowness.link(to.0.into(), host.node.0.into())
            + self.network.conditions.latency_max / 2;
        host.connections[usize::from(to.0)].send(clock, lane, arrival.map(|at| at + way_back));
    }

    /// A message has met a cut or a stopped process on its way.
    pub(super) fn note_dropped(&mut self, from: NodeId, to: NodeId) {
        for process in self.processes_of(from) {
            self.processes[process]
                .connections
                .get_mut(usize::from(to.0))
                .into_iter()
                .for_each(Connection::note_loss);
        }
    }

    /// Replaces the connections from and to a process.
    pub(super) fn reconnect(&mut self, process: usize) {
        self.processes[process].connections.iter_mut().for_each(Connection::replace);
        let node = usize::from(self.processes[process].node.0);
        self.processes
            .iter_mut()
            .filter_map(|host| host.connections.get_mut(node))
            .for_each(Connection::replace);
    }
}
