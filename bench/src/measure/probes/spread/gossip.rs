//! The figures that only gossip has: the rounds that a write needs, the bytes, and the detection of failures.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use anyhow::Context;
use qlab_host::control::{Observation, Observed, Status};
use qlab_kernel::readings::Probes;
use qlab_loadgen::mix::Class;
use qlab_report::{Gossip, Quartet};
use qlab_studies::epidemic::{SHARES, expected_rounds};

use super::timeline::Write;
use crate::agent::ProcessName;
use crate::cluster::{Cluster, until};
use crate::common::clock::wait;
use crate::common::interrupt::Interrupt;
use crate::measure::nemesis::Strike;
use crate::measure::probes::Evidence;
use crate::plan::{GossipSetup, Kind, Point};
use crate::workloads::verdict::Judgement;

/// Longest time until all nodes are connected with each other and consider each other alive.
const ASSEMBLY_TIME_MAX: Duration = Duration::from_secs(60);
/// Longest time after the load until all nodes have detected every death.
pub(super) const DETECTION_TIME_MAX: Duration = Duration::from_secs(60);

/// What the nodes have observed of each other.
pub(super) struct Members {
    setup: GossipSetup,
    /// The nodes that are killed for good; all others have lower numbers.
    victims: Range<u16>,
    groups: u16,
    /// The observer and what it observed, each observer's in the order of time.
    observations: Vec<(ProcessName, Observation)>,
    /// The nodes at the start of the window, and the running ones at the end, by group.
    before: Vec<Vec<Status>>,
    after: Vec<Vec<Status>>,
}

impl Members {
    pub(super) fn new(setup: GossipSetup, point: &Point) -> Self {
        Self {
            victims: setup.victims(point),
            groups: point.groups,
            setup,
            observations: Vec::new(),
            before: Vec::new(),
            after: Vec::new(),
        }
    }

    /// Waits until all nodes are connected with each other. A study also waits until no node is suspected because it connected late.
    pub(super) fn assemble(&self, cluster: &mut dyn Cluster, interrupt: &Interrupt) -> anyhow::Result<()> {
        let peers = cluster.replicas() as u64 - 1;
        let connected = until(cluster, ASSEMBLY_TIME_MAX, interrupt, |cluster| {
            Ok(cluster
                .statuses()?
                .iter()
                .flatten()
                .all(|status| status.transport.connections >= peers)
                .then_some(()))
        })?;
        connected.with_context(|| format!("not all nodes were connected after {ASSEMBLY_TIME_MAX:?}"))?;
        if !self.setup.is_study {
            return Ok(());
        }
        // Until all probes have ended that began before the connections.
        wait(2 * Duration::from_millis(self.setup.probe_interval_ms));
        let mut suspected: BTreeSet<(ProcessName, u16)> = BTreeSet::new();
        let trusted = until(cluster, ASSEMBLY_TIME_MAX, interrupt, |cluster| {
            for (node, observations) in cluster.observations()? {
                for Observation { what, .. } in observations {
                    match what {
                        Observed::Suspected(of) | Observed::DeclaredDead(of) => {
                            _ = suspected.insert((node, of))
                        }
                        Observed::FoundAlive(of) => _ = suspected.remove(&(node, of)),
                        Observed::Learned { .. } | Observed::Holds { .. } => {}
                    }
                }
            }
            Ok(suspected.is_empty().then_some(()))
        })?;
        trusted.with_context(|| format!("nodes still suspected each other after {ASSEMBLY_TIME_MAX:?}"))
    }

    pub(super) fn begin(&mut self, statuses: Vec<Vec<Status>>) {
        self.before = statuses;
    }

    pub(super) fn note(&mut self, observer: ProcessName, observation: Observation) {
        self.observations.push((observer, observation));
    }

    pub(super) fn end(&mut self, statuses: Vec<Vec<Status>>) {
        self.after = statuses;
    }

    /// Whether every surviving node considers every victim dead in each group, according to its latest observation.
    pub(super) fn have_detected_deaths(&self) -> bool {
        let mut found = BTreeSet::new();
        for (node, Observation { what, .. }) in &self.observations {
            match what {
                Observed::DeclaredDead(of) => _ = found.insert((*node, *of)),
                Observed::FoundAlive(of) => _ = found.remove(&(*node, *of)),
                Observed::Suspected(_) | Observed::Learned { .. } | Observed::Holds { .. } => {}
            }
        }
        let has_found = |observer| self.victims.clone().all(|victim| found.contains(&(observer, victim)));
        (0..self.groups)
            .all(|group| (0..self.victims.start).all(|node| has_found(ProcessName { node, group })))
    }

    pub(super) fn report(
        &self,
        writes: &[Write],
        evidence: &Evidence<'_>,
        judgement: &mut Judgement,
    ) -> Gossip {
        if !self.have_detected_deaths() && judgement.verdict.holds() {
            judgement.violate(&format!("a killed node was not declared dead within {DETECTION_TIME_MAX:?}"));
        }
        let answered = evidence.recorder.class(Class::Write).answered;
        if self.setup.is_study {
            judgement.judged_ops = answered;
        }
        let spreads: Vec<_> = writes.iter().filter_map(|write| spread(write, self.survivors())).collect();
        let to = |share: usize| Quartet::of(spreads.iter().map(|spread| spread[share] as f64).collect());
        let bytes = self.growth(|status| status.transport.peer_bytes_out);
        let deaths = self.deaths(evidence);
        let struck_at_ns = |of: u16| {
            let is_victim = |strike: &&Strike| {
                let kind = strike.fault.kind;
                (kind.kills() || matches!(kind, Kind::Pause(_))) && strike.victims.contains(&of.into())
            };
            evidence.strikes.iter().filter(is_victim).find_map(|strike| strike.at_ns)
        };
        let (false_deaths, detection_ns) = detections(&deaths, struck_at_ns);
        let has_victims = (0..self.victims.end).any(|node| struck_at_ns(node).is_some());
        let GossipSetup { round_interval_ms, fanout, .. } = self.setup;
        Gossip {
            round_ms: round_interval_ms,
            half_ns: to(0),
            most_ns: to(1),
            all_ns: to(2),
            expected_rounds: expected_rounds(self.setup.exchange(), self.victims.end.into(), fanout as usize),
            bytes_per_node: bytes as f64 / (self.survivors() as u64 * answered.max(1)) as f64,
            probes: self.growth(|status| probes(status).sent),
            unanswered: (!has_victims).then(|| self.growth(|status| probes(status).unanswered)),
            unanswered_expected: None,
            false_deaths,
            detection_ns,
        }
    }

    fn survivors(&self) -> usize {
        self.victims.start.into()
    }

    /// The declarations of death since the window began: observer, node and time.
    fn deaths(&self, evidence: &Evidence<'_>) -> Vec<(ProcessName, u16, u64)> {
        let death = |(observer, observation): &(ProcessName, Observation)| {
            let Observed::DeclaredDead(of) = observation.what else { return None };
            let at_ns = evidence
                .conditions
                .here(evidence.trial.place(observer.node.into()), observation.at_ns)
                .middle_ns();
            (at_ns >= evidence.recorder.window().start_ns).then_some((*observer, of, at_ns))
        };
        self.observations.iter().filter_map(death).collect()
    }

    /// The growth of a counter, summed over the running nodes.
    fn growth(&self, of: fn(&Status) -> u64) -> u64 {
        let in_group = |(group, after): (usize, &Vec<Status>)| -> u64 {
            let before = |node| self.before.get(group)?.iter().find(|status| status.node == node).map(of);
            after.iter().map(|status| of(status).saturating_sub(before(status.node).unwrap_or(0))).sum()
        };
        self.after.iter().enumerate().map(in_group).sum()
    }
}

/// The time from when a write was due until half of the survivors, 99 % and all of them held it; `None` if that never happened.
fn spread(write: &Write, survivors: usize) -> Option<[u64; SHARES.len()]> {
    let times_ns = write.copies[..survivors].iter().map(|copy| Some((*copy)?.at.middle_ns()));
    let mut times_ns: Vec<u64> = times_ns.collect::<Option<_>>()?;
    times_ns.sort_unstable();
    Some(SHARES.map(|share| {
        let rank = (share * survivors as f64).ceil() as usize;
        times_ns[rank.clamp(1, survivors) - 1].saturating_sub(write.intended_ns)
    }))
}

/// How often a running node was declared dead, and the time from the end of a node until each observer declared it dead.
fn detections(
    deaths: &[(impl Copy + Ord, u16, u64)],
    struck_at_ns: impl Fn(u16) -> Option<u64>,
) -> (u64, Option<Quartet>) {
    let (mut false_deaths, mut first) = (0, BTreeMap::new());
    for &(node, of, at_ns) in deaths {
        match struck_at_ns(of).and_then(|struck_ns| at_ns.checked_sub(struck_ns)) {
            Some(after_ns) => _ = first.entry((node, of)).or_insert(after_ns as f64),
            None => false_deaths += 1,
        }
    }
    (false_deaths, Quartet::of(first.into_values().collect()))
}

fn probes(status: &Status) -> Probes {
    status.readings.probes.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::super::timeline::tests::write;
    use super::*;

    #[test]
    fn a_write_has_spread_once_all_survivors_hold_it() {
        assert_eq!(spread(&write(1, &[30, 1, 20, 0]), 3), Some([20, 30, 30]));
        assert_eq!(spread(&write(1, &[30, 1, 20, 0]), 4), None);
    }

    #[test]
    fn a_death_is_false_unless_its_node_was_struck_before() {
        let deaths = [(0, 2, 90), (0, 2, 130), (0, 2, 170), (1, 2, 150), (1, 0, 150)];
        let (false_deaths, detection) = detections(&deaths, |node| (node == 2).then_some(100));
        assert_eq!((false_deaths, detection.map(|it| (it.p05, it.max))), (2, Some((30.0, 50.0))));
    }
}
