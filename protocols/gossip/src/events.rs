//! Events for observers: the versions that a node learns, and the health of other nodes in its view. No node acts on these
//! events. Benchmarks use them to measure how fast failures are detected.

use std::collections::BTreeMap;

use qlab_kernel::{Effects, Event, NodeId, Protocol};

use crate::member_state::Health;
use crate::{Actor, Node};

/// The state that observers have already been notified of.
#[derive(Debug, Default)]
pub(crate) struct Reported {
    versions: BTreeMap<Actor, u64>,
    /// Health of each node; alive if absent.
    healths: BTreeMap<NodeId, Health>,
}

impl Reported {
    /// Emits an event for each change.
    pub(crate) fn update<P: Protocol>(&mut self, node: &Node, effects: &mut Effects<P>) {
        for summary in node.store().summaries() {
            let reported = self.versions.entry(summary.origin).or_default();
            // The version decreases if deletions were missed. No event is due until it has caught up.
            if summary.version > *reported {
                *reported = summary.version;
                let Actor { node: writer, life } = summary.origin;
                effects.event(Event::Learned { writer, life: life.0, version: summary.version });
            }
        }
        for (peer, health) in node.membership().healths() {
            let reported = self.healths.entry(peer).or_insert(Health::Alive);
            if *reported != health {
                *reported = health;
                effects.event(match health {
                    Health::Alive => Event::FoundAlive(peer),
                    Health::Suspect => Event::Suspected(peer),
                    Health::Dead => Event::DeclaredDead(peer),
                });
            }
        }
    }
}
