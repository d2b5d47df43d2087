//! Removal of tombstones, once no older write of their keys can arrive.

use qlab_kernel::{NodeId, mutant};

use super::GossipStore;
use super::feed::Position;

/// What all replicas had reported at one time, for each origin.
#[derive(Debug)]
pub(super) struct Horizon {
    origins: Vec<Origin>,
    /// The end of the feed at that time.
    end: Position,
}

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
        let has_all = |Horizon { origins, end }: &mut Horizon| {
            let has_all = origins.iter().all(|origin| origin.written <= self.knowledge.get(origin.node));
            // A read of a removed key does not wait for the journal.
            let is_durable = *end <= self.journal.durable_position();
            mutant!(is_durable, "gossip: a tombstone is removed before it is durable", true)
                && mutant!(has_all, EARLY_REMOVAL, true)
        };
        if let Some(Horizon { origins, .. }) = self.horizon.take_if(has_all) {
            origins.iter().for_each(|it| self.registers.remove_tombstones(it.node, it.known_to_all));
        }
        if self.horizon.is_none() && self.registers.tombstones() > 0 {
            let origins = self.seat.members.iter().map(|node| self.origin(node)).collect();
            self.horizon = Some(Horizon { origins, end: self.registers.end() });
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
