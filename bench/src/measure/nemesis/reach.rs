//! Whether a fault can have an effect at a moment, beside the other faults that last.
//!
//! A replica that is down cannot be paused, and one that is down or paused uses neither its links nor its disk. A spare or a removed
//! replica takes no part. Of two faults that do the same, only the one that took effect first counts.

use std::collections::BTreeSet;

use super::processes::Processes;
use super::strike::{Damage, Strike};
use crate::plan::Kind;

/// The cluster as a fault finds it.
pub(super) struct Reach<'a> {
    pub(super) processes: &'a Processes,
    /// The voters, and the replica that a change is removing.
    pub(super) members: BTreeSet<usize>,
    /// The sum of the lasting faults that have taken effect.
    pub(super) others: Damage,
}

impl Reach<'_> {
    pub(super) fn has(&self, strike: &Strike) -> bool {
        let mut own = Damage::default();
        strike.add_to(&mut own);
        let runs = |node: &usize| self.members.contains(node) && self.processes.is_serving(*node);
        let mut victims = strike.victims.iter().filter(|node| self.members.contains(node));
        match strike.fault.kind {
            Kind::LoseSite(_) if !own.stopped_clients.is_subset(&self.others.stopped_clients) => true,
            kind if kind.kills() => victims.any(|node| !self.others.killed.contains(node)),
            Kind::Pause(_) => {
                victims.any(|node| self.processes.is_up(*node) && !self.others.paused.contains(node))
            }
            Kind::SlowDisk(..) | Kind::Isolate { .. } => victims.any(runs),
            Kind::Partition(_) | Kind::Cut(..) | Kind::CutOneWay(..) | Kind::Split => {
                let mut links = own.disturbance.cut.difference(&self.others.disturbance.cut);
                links.any(|(from, to)| runs(from) && runs(to))
            }
            Kind::Loss(_) | Kind::Delay(_) => {
                self.members.iter().any(runs) && self.others.disturbance.loss < 1.0
            }
            // These need a leader, or cannot be combined with faults that stop a replica.
            _ => true,
        }
    }
}
