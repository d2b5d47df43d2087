//! The course of one fault, and what it does to processes, links and disks while it lasts.

use std::collections::BTreeSet;
use std::ops::Range;

use qlab_report::format::numbers::nanoseconds;

use super::roles::Roles;
use crate::cluster::disturbance::{Disturbance, joint_loss};
use crate::plan::{Fault, Kind};

/// The course of one fault. Times are those of the monotonic clock that also times the load.
#[derive(Clone, Debug)]
pub struct Strike {
    /// The planned fault.
    pub fault: Fault,
    /// The replicas that were struck, or that a change removed; none if links were struck, or if the fault was missed.
    pub victims: Vec<usize>,
    /// The replica that a change added, or that won the first election after a transfer; `None` if the transfer failed.
    pub successor: Option<usize>,
    /// The leader when a site was lost.
    pub leader_before: Option<usize>,
    /// The leader just before that site returned.
    pub leader_after: Option<usize>,
    /// When it struck; `None` if it was missed.
    pub at_ns: Option<u64>,
    /// When killed replicas were started again.
    pub restarted_ns: Option<u64>,
    /// When these, or the replica that a change added, had caught up.
    pub caught_up_ns: Option<u64>,
    /// Whether restarted replicas were still catching up when the window ended.
    pub is_behind: bool,
    /// When the fault was over; for killed replicas, when they served again.
    pub until_ns: Option<u64>,
    /// The groups whose leadership a transfer takes from its victim.
    pub(super) handed_over: Vec<u16>,
    /// The sites of the clients that it stops, by their places.
    pub(super) stopped_clients: Vec<usize>,
    /// Whether it could have an effect at some moment.
    pub(super) has_effect: bool,
    /// The senders and receivers of the links that it cuts.
    cut: Vec<(usize, usize)>,
}

/// What faults ask for.
#[derive(Default)]
pub(super) struct Damage {
    pub(super) killed: BTreeSet<usize>,
    pub(super) paused: BTreeSet<usize>,
    pub(super) stopped_clients: BTreeSet<usize>,
    pub(super) disturbance: Disturbance,
}

impl Strike {
    /// A fault that has not struck.
    pub const fn planned(fault: Fault) -> Self {
        Self {
            fault,
            victims: Vec::new(),
            successor: None,
            leader_before: None,
            leader_after: None,
            at_ns: None,
            restarted_ns: None,
            caught_up_ns: None,
            is_behind: false,
            until_ns: None,
            handed_over: Vec::new(),
            stopped_clients: Vec::new(),
            has_effect: false,
            cut: Vec::new(),
        }
    }

    /// The victim, if there is exactly one.
    pub fn node(&self) -> Option<usize> {
        if let [node] = self.victims[..] { Some(node) } else { None }
    }

    /// Determines the victims and the links among `replicas` replicas; `None` if a role is vacant or no link is left. A change has other rules.
    pub(super) fn aim(&mut self, roles: Roles, voters: &BTreeSet<usize>, replicas: usize) -> Option<()> {
        let kind = self.fault.kind;
        if let Kind::LoseSite(_) = kind {
            // Its victims follow from the plan.
            self.leader_before = roles.leader;
            return Some(());
        }
        self.victims = match kind {
            Kind::KillMajority => roles.majority(voters),
            Kind::KillAll | Kind::PowerLoss => (0..replicas).collect(),
            Kind::Crash { replicas: count } => (replicas - usize::from(count)..replicas).collect(),
            Kind::Isolate { from } => (from.into()..replicas).collect(),
            _ if kind.is_cut() => Vec::new(),
            _ => kind.victims().map(|victim| roles.victim(victim)).collect::<Option<_>>()?,
        };
        let (senders, receivers) = match kind {
            Kind::Partition(_) => (self.victims.clone(), (0..replicas).collect()),
            Kind::Cut(from, to) | Kind::CutOneWay(from, to) => {
                (roles.end(from, replicas)?, roles.end(to, replicas)?)
            }
            Kind::Split => ((0..replicas / 2).collect(), (replicas / 2..replicas).collect()),
            _ => return Some(()),
        };
        self.cut = senders
            .iter()
            .flat_map(|from| receivers.iter().map(|to| (*from, *to)))
            .filter(|(from, to)| from != to)
            .collect();
        // A role and a number can be the same replica.
        (!self.cut.is_empty()).then_some(())
    }

    /// Adds what this fault asks for. Losses are independent, and delays add up.
    pub(super) fn add_to(&self, damage: &mut Damage) {
        let (kind, disturbance) = (self.fault.kind, &mut damage.disturbance);
        damage.stopped_clients.extend(&self.stopped_clients);
        disturbance.cut.extend(&self.cut);
        if !matches!(kind, Kind::CutOneWay(..)) {
            disturbance.cut.extend(self.cut.iter().map(|(from, to)| (*to, *from)));
        }
        match kind {
            _ if kind.kills() => damage.killed.extend(&self.victims),
            Kind::Pause(_) => damage.paused.extend(&self.victims),
            Kind::SlowDisk(_, time) => self
                .victims
                .iter()
                .for_each(|node| *disturbance.sync_delays.entry(*node).or_default() += time),
            Kind::Loss(share) => disturbance.loss = joint_loss(disturbance.loss, share.fraction()),
            Kind::Delay(time) => disturbance.delay += time,
            Kind::Isolate { .. } => disturbance.muted.extend(&self.victims),
            _ => {}
        }
    }

    /// The fault in words, if it lasted at some time of this part of a window that began at `begun_ns`.
    pub(super) fn within(&self, part: &Range<u64>, begun_ns: u64) -> Option<String> {
        let since_begin = |at_ns: u64| at_ns.saturating_sub(begun_ns);
        let start_ns = self.at_ns.map(since_begin).filter(|start_ns| *start_ns < part.end)?;
        let end_ns = self.until_ns.map(since_begin).filter(|end_ns| *end_ns < part.end);
        let replica = self.node().map(|node| format!(" (replica {node})")).unwrap_or_default();
        let name = self.fault.kind;
        let start = nanoseconds(start_ns as f64);
        match end_ns {
            None => Some(format!("{name}{replica} since {start}")),
            Some(end_ns) if end_ns < part.start => None,
            Some(end_ns) => Some(format!("{name}{replica} from {start} to {}", nanoseconds(end_ns as f64))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Schedule;

    /// What these faults do together to five replicas, of which 1 leads and 2 is the follower.
    fn damage(faults: &str) -> Damage {
        let mut damage = Damage::default();
        for fault in faults.parse::<Schedule>().unwrap().faults() {
            let mut strike = Strike::planned(*fault);
            strike.aim(Roles { leader: Some(1), follower: Some(2) }, &(0..5).collect(), 5).unwrap();
            strike.add_to(&mut damage);
        }
        damage
    }

    #[test]
    fn cuts_strike_exactly_their_links() {
        let cut = |faults| Vec::from_iter(damage(faults).disturbance.cut);
        assert_eq!(cut("cut-one-way:leader-follower@1s"), [(1, 2)]);
        assert_eq!(cut("cut:0-leader@1s"), [(0, 1), (1, 0)]);
        let only_the_follower_is_connected = cut("cut:leader-others@1s,cut:others-others@1s");
        assert_eq!(only_the_follower_is_connected.len(), 4 * 3);
        assert!(only_the_follower_is_connected.iter().all(|(from, to)| *from != 2 && *to != 2));
        assert_eq!(cut("partition:4@1s").len(), 8);
    }

    #[test]
    fn faults_that_overlap_add_up() {
        let Damage { killed, paused, disturbance, .. } = damage(
            "kill-majority@1s,pause:0@1s,loss:50%@1s,loss:50%@1s,delay@1s,delay:5ms@1s,slow-disk:2s@1s",
        );
        assert_eq!((killed, paused), ([1, 2, 3].into(), [0].into()));
        assert_eq!(
            (disturbance.loss, disturbance.delay.as_millis(), disturbance.sync_delays[&1].as_secs()),
            (0.75, 15, 2)
        );
    }
}
