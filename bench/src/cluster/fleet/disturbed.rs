//! The orders that give the links and disks of replicas their condition, also after a restart.

use std::collections::BTreeSet;
use std::time::Duration;

use qlab_host::control::Order;

use super::{Condition, Fleet};
use crate::cluster::disturbance::{Disturbance, joint_loss};
use crate::common::clock::milliseconds;

/// The condition of the links and disks.
#[derive(Default)]
pub(super) struct Disturbed {
    /// The [`Order::Link`] that holds outside faults, if the links are disturbed then.
    pub(super) usual_links: Option<Order>,
    /// What every commit takes longer outside faults.
    pub(super) usual_sync_delay: Duration,
    pub(super) faults: Disturbance,
    /// The processes whose main threads may wait for a slow disk. A commit can outlast its fault.
    slow: BTreeSet<usize>,
}

impl Fleet {
    pub(super) fn change_disturbance(&mut self, change: impl FnOnce(&mut Disturbed)) -> anyhow::Result<()> {
        change(&mut self.disturbed);
        let nodes = self.disturbed.faults.sync_delays.keys();
        self.disturbed.slow.extend(nodes.flat_map(|node| self.stations.of_replica(*node)));
        // A process that has no addresses yet gets these orders with them. A paused one reads them when it continues.
        let has_addresses = |number: &usize| {
            !matches!(self.stations.processes[*number].condition, Condition::Down | Condition::Started)
        };
        let numbers: Vec<usize> = (0..self.configs.len()).filter(has_addresses).collect();
        numbers.into_iter().try_for_each(|number| self.send_disturbance(number))
    }

    pub(super) fn send_disturbance(&mut self, number: usize) -> anyhow::Result<()> {
        let node = usize::from(self.stations.name(number).node);
        let Disturbed { usual_links, usual_sync_delay, faults, .. } = &self.disturbed;
        let (usual_ms, jitter_ms, usual_loss) = match *usual_links {
            Some(Order::Link { delay_ms, jitter_ms, loss }) => (delay_ms, jitter_ms, loss),
            _ => (0, 0, 0.0),
        };
        let loss = if faults.muted.contains(&node) { 1.0 } else { joint_loss(usual_loss, faults.loss) };
        let peers = |is_cut: &dyn Fn(usize) -> bool| {
            (0..)
                .zip(self.peers(number))
                .filter(|(peer, _)| is_cut(*peer))
                .map(|(_, address)| *address)
                .collect()
        };
        let of_links = [
            // Both ends drop what a cut link carries, so that it is also cut while one of them restarts.
            Order::Cut {
                to: peers(&|peer| faults.cut.contains(&(node, peer))),
                from: peers(&|peer| faults.cut.contains(&(peer, node))),
            },
            Order::Link { delay_ms: usual_ms + milliseconds(faults.delay), jitter_ms, loss },
        ];
        let of_disk =
            Order::SyncDelay { ms: milliseconds(*faults.sync_delays.get(&node).unwrap_or(usual_sync_delay)) };
        let has_links = self.spec.emulated_link;
        of_links
            .iter()
            .filter(|_| has_links)
            .chain([&of_disk])
            .try_for_each(|order| self.order(number, order))
    }

    /// The processes that serve: those that may wait for a slow disk, and the others.
    pub(super) fn slow_and_quick(&self) -> (Vec<usize>, Vec<usize>) {
        self.stations.serving().into_iter().partition(|number| self.disturbed.slow.contains(number))
    }

    /// A process has answered. It is quick again unless its disk is still slow.
    pub(super) fn note_answer(&mut self, number: usize) {
        if !self.disturbed.faults.sync_delays.contains_key(&self.stations.name(number).node.into()) {
            self.disturbed.slow.remove(&number);
        }
    }

    pub(super) fn wait_for_all(&mut self) {
        self.disturbed.slow.clear();
    }
}
