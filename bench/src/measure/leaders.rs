//! Compares the leaders of a measurement with those of its plan.
//!
//! The replicas are asked when the window begins, and again before its first fault or at its end. A fault may move the leadership, so
//! nothing is compared after one. The counts of elections show a replica that led only between two readings.

use std::collections::BTreeMap;

use qlab_host::control::Status;

use crate::cluster::Cluster;
use crate::plan::Point;
use crate::trial::Trial;

/// How often a measurement is repeated because it had a wrong leader.
pub(crate) const REPEATS_MAX: u32 = 2;

#[derive(Default)]
pub(super) struct LeaderWatch {
    /// The replica that is to lead each group; none if the plan leaves that open, and after the last reading.
    planned: Vec<u16>,
    /// How often each process had been elected at the first reading, by group and replica.
    elected: BTreeMap<(usize, u16), u64>,
    /// The first group that another replica has led.
    pub(super) wrong: Option<WrongLeader>,
}

/// A replica that has led a group against the plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WrongLeader {
    pub(crate) group: usize,
    pub(crate) node: u16,
    pub(crate) planned: u16,
}

impl LeaderWatch {
    pub(super) fn of(trial: &Trial<'_>) -> Self {
        Self { planned: trial.planned_leaders(), ..Self::default() }
    }

    /// Makes the reading at the beginning of the window.
    pub(super) fn begin(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        if !self.planned.is_empty() {
            self.note(&cluster.statuses()?);
        }
        Ok(())
    }

    /// Makes the last reading, unless that was made before.
    pub(super) fn end(&mut self, cluster: &mut dyn Cluster) -> anyhow::Result<()> {
        self.begin(cluster)?;
        self.planned.clear();
        Ok(())
    }

    fn note(&mut self, groups: &[Vec<Status>]) {
        for (group, (statuses, &planned)) in groups.iter().zip(&self.planned).enumerate() {
            for status in statuses.iter().filter(|status| status.node != planned) {
                let before = *self.elected.entry((group, status.node)).or_insert(status.elected);
                if status.leader == Some(status.node) || status.elected > before {
                    self.wrong.get_or_insert(WrongLeader { group, node: status.node, planned });
                }
            }
        }
    }
}

impl WrongLeader {
    pub(crate) fn in_words(self, point: &Point) -> String {
        let name = |node: u16| match &point.placement {
            Some(placement) => format!("replica {node} at {}", placement.replicas[usize::from(node)]),
            None => format!("replica {node}"),
        };
        let group = if point.groups > 1 { format!(" group {}", self.group) } else { String::new() };
        format!("{} led{group} instead of {}", name(self.node), name(self.planned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What two readings of two groups show. In each, the second group has this leader, and its replica 2 was elected so often.
    fn wrong(readings: [(u16, u64); 2]) -> Option<WrongLeader> {
        let group = |leader, elected| {
            let elected = move |node| if node == 2 { elected } else { 1 };
            Vec::from_iter((0..3).map(|node| Status {
                node,
                leader: Some(leader),
                elected: elected(node),
                ..Status::default()
            }))
        };
        let mut watch = LeaderWatch { planned: vec![0, 1], ..LeaderWatch::default() };
        for (leader, elected) in readings {
            watch.note(&[group(0, 0), group(leader, elected)]);
        }
        watch.wrong
    }

    #[test]
    fn a_leader_is_wrong_at_either_reading_and_between_them_but_not_before_the_first() {
        assert_eq!(wrong([(1, 3), (1, 3)]), None);
        for readings in [[(2, 1), (1, 1)], [(1, 0), (2, 1)], [(1, 0), (1, 1)]] {
            assert_eq!(wrong(readings), Some(WrongLeader { group: 1, node: 2, planned: 1 }), "{readings:?}");
        }
    }
}
