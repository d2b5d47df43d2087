//! Removal of tombstones, once no older write of their keys can arrive.

use qlab_kernel::{NodeId, mutant};

use super::GossipStore;

/// What all replicas had reported at one time, for each origin.
#[derive(Debug)]
pub(super) struct Horizon(Vec<Origin>);

#[derive(Clone, Copy, Debug)]
struct Origin {
    node: NodeId,
    /// Its writes that the knowledge of every replica covered.
    known_to_all: u64,
    /// The writes that it had made. Its later ones have higher timestamps than all that are known to all.
    written: u64,
}

impl GossipStore {
    /// Called once a round. Removes the tombstones below the horizon once this replica has all writes that were concurrent with
    /// them, and sets the next horizon.
    pub(super) fn remove_tombstones(&mut self) {
        let has_all = |Horizon(origins): &mut Horizon| {
            let has_all = origins.iter().all(|origin| origin.written <= self.knowledge.get(origin.node));
            mutant!(has_all, "gossip: a tombstone is removed before concurrent writes have arrived", true)
        };
        if let Some(Horizon(origins)) = self.horizon.take_if(has_all) {
            origins.iter().for_each(|it| self.registers.remove_tombstones(it.node, it.known_to_all));
        }
        if self.horizon.is_none() && self.registers.tombstones() > 0 {
            self.horizon = Some(Horizon(self.seat.members.iter().map(|node| self.origin(node)).collect()));
        }
    }

    fn origin(&self, node: NodeId) -> Origin {
        let reported =
            self.seat.peers().iter().map(|peer| self.peers[usize::from(peer.0)].knowledge.get(node));
        let own = self.knowledge.get(node);
        let known_to_all = reported.fold(own, u64::min);
        mutant!("gossip: a tombstone is removed before all replicas have it", known_to_all = own);
        Origin { node, known_to_all, written: self.peers[usize::from(node.0)].knowledge.get(node) }
    }
}
