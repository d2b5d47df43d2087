//! The present and past content of every disk: V4 (hinted handoff) and V6 (removal of tombstones).

use std::collections::HashMap;

use bytes::Bytes;
use qlab_causality::{Dot, VectorClock};
use qlab_engine::laws::{Verdict, broken, disks};
use qlab_kernel::{Lsn, NodeId, NodeSet};

use crate::dynamo::State;

const HANDOFF: &str = "V4 replicas forget data of other homes only after the homes hold it";
const TOMBSTONES: &str = "V6 a tombstone is removed only if no replica holds an older value";

/// The disks of all processes.
#[derive(Debug)]
pub(crate) struct Disks {
    disks: disks::Disks<HashMap<Bytes, State>>,
    /// What a node's disk ever knew of each key, as a version vector.
    ever: HashMap<(NodeId, Bytes), VectorClock>,
    /// Number of writes so far. It is the time in `changes`.
    clock: u64,
    changes: HashMap<(usize, Bytes), Changes>,
}

/// When a process last deleted and restored a key.
#[derive(Clone, Copy, Debug, Default)]
struct Changes {
    /// A state without values was written.
    deleted_at: u64,
    /// A value was written where there had been none.
    restored_at: u64,
}

impl Disks {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { disks: disks::Disks::new(nodes), ever: HashMap::new(), clock: 0, changes: HashMap::new() }
    }

    /// The state that a process last wrote under a key.
    pub(crate) fn written(&self, process: usize, key: &Bytes) -> State {
        self.disks.disk(process).written.get(key).cloned().unwrap_or_default()
    }

    /// A process writes the state of a key; `None` if it forgets the key.
    pub(crate) fn write(&mut self, process: usize, lsn: Lsn, key: &Bytes, state: Option<State>) {
        self.clock += 1;
        if let Some(state) = &state {
            let was_there = has_values(&self.written(process, key));
            let changes = self.changes.entry((process, key.clone())).or_default();
            match (was_there, has_values(state)) {
                (_, false) => changes.deleted_at = self.clock,
                (false, true) => changes.restored_at = self.clock,
                (true, true) => {}
            }
        }
        self.disks.write(process, lsn, (key.clone(), state));
    }

    fn changes(&self, node: NodeId, key: &Bytes) -> Changes {
        self.changes.get(&(usize::from(node.0), key.clone())).copied().unwrap_or_default()
    }

    /// Nodes whose disks ever covered a write.
    pub(crate) fn holders(&self, key: &Bytes, dot: Dot) -> NodeSet {
        (0..self.disks.nodes())
            .map(|node| NodeId(node as u16))
            .filter(|node| self.knew(*node, key, dot))
            .collect()
    }

    fn knew(&self, node: NodeId, key: &Bytes, dot: Dot) -> bool {
        self.ever.get(&(node, key.clone())).is_some_and(|ever| dot.count <= ever.get(dot.node))
    }

    /// Checks that a node may forget what it held under a key.
    pub(crate) fn check_forgotten(
        &self,
        node: NodeId,
        key: &Bytes,
        state: &State,
        homes: NodeSet,
    ) -> Verdict {
        if homes.contains(node) {
            self.check_tombstone(node, key, state)
        } else {
            self.check_handoff(key, state, homes)
        }
    }

    fn check_handoff(&self, key: &Bytes, state: &State, homes: NodeSet) -> Verdict {
        for (dot, _) in state.dotted() {
            if let Some(home) = homes.iter().find(|home| !self.knew(*home, key, dot)) {
                return broken(
                    HANDOFF,
                    format!("{dot:?} of {key:?} is forgotten, but {home} does not hold it"),
                );
            }
        }
        Ok(())
    }

    fn check_tombstone(&self, node: NodeId, key: &Bytes, state: &State) -> Verdict {
        let deleted_at = self.changes(node, key).deleted_at;
        for peer in (0..self.disks.nodes()).map(|peer| NodeId(peer as u16)).filter(|peer| *peer != node) {
            // A message restored the value after the deletion. The protocol does not exclude this.
            if self.changes(peer, key).restored_at > deleted_at {
                continue;
            }
            let held = self.disks.disk(usize::from(peer.0)).durable.get(key).cloned().unwrap_or_default();
            let older = held.dotted().find(|(dot, content)| !content.is_deletion() && state.knows(*dot));
            if let Some((dot, _)) = older {
                return broken(
                    TOMBSTONES,
                    format!(
                        "{node} removes the tombstone of {key:?}, but {peer} holds the older value {dot:?}"
                    ),
                );
            }
        }
        Ok(())
    }

    pub(crate) fn synced(&mut self, process: usize, durable: Lsn) {
        let node = self.node(process);
        for (key, state) in self.disks.synced(process, durable) {
            if let Some(state) = state {
                self.ever.entry((node, key)).or_default().merge(state.context());
            }
        }
    }

    /// The node that a process belongs to.
    pub(crate) fn node(&self, process: usize) -> NodeId {
        self.disks.node(process)
    }

    /// Returns the keys whose last writes are lost.
    pub(crate) fn started(&mut self, process: usize, last: Lsn) -> Vec<Bytes> {
        if last == Lsn::ZERO {
            self.changes.retain(|(changed, _), _| *changed != process);
        }
        self.disks.started(process, last).into_iter().map(|(_, (key, _))| key).collect()
    }
}

fn has_values(state: &State) -> bool {
    state.values().any(|content| !content.is_deletion())
}
