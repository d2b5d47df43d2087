//! Partitions by view (Bano et al., "Twins: BFT Systems Made Robust", OPODIS 2021).
//!
//! Each view has its own partition, which applies to the messages that processes send while they are in that view. So a partition
//! changes exactly when the primary does, which faults at random times hardly ever achieve. A replica that is cut off for a whole view
//! lags when the next view begins.

use std::collections::BTreeMap;

use qlab_kernel::{NodeId, Term};
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

/// The partitions of all views of a world.
#[derive(Debug, Default)]
pub(crate) struct ViewPartitions {
    seed: u64,
    /// The processes of correct replicas, in random order.
    correct: Vec<usize>,
    /// The processes of each Byzantine replica: one, or two twins.
    byzantine: Vec<(usize, Option<usize>)>,
    /// How many replicas a quorum can lack.
    faulty_max: usize,
    /// Whether the correct replicas are cut off in turn. Then each quorum has a replica that missed the previous view. Otherwise
    /// the partitions of different views are independent.
    rotates: bool,
    /// Whether a Byzantine replica without a twin reaches both groups. Otherwise it is in the second group.
    bridges: bool,
    drawn: BTreeMap<Term, Partition>,
}

/// Two groups of processes, as bit masks. A process in neither group reaches both.
#[derive(Clone, Copy, Debug, Default)]
struct Partition([u64; 2]);

impl ViewPartitions {
    /// `processes` has the identity of each process, and whether it is Byzantine.
    pub(crate) fn new(seed: u64, processes: &[(NodeId, bool)], faulty_max: usize) -> Self {
        // A random stream that differs from the world's own.
        let mut chance = Pcg32::seed_from_u64(seed ^ 0x7714_u64 << 40);
        let (mut correct, mut byzantine) = (Vec::new(), BTreeMap::new());
        for (process, (node, is_byzantine)) in processes.iter().enumerate() {
            if *is_byzantine {
                byzantine
                    .entry(node)
                    .and_modify(|(_, twin)| *twin = Some(process))
                    .or_insert((process, None));
            } else {
                correct.push(process);
            }
        }
        correct.shuffle(&mut chance);
        Self {
            seed: chance.random(),
            correct,
            byzantine: byzantine.into_values().collect(),
            faulty_max,
            rotates: chance.random_ratio(2, 3),
            bridges: chance.random_ratio(1, 3),
            drawn: BTreeMap::new(),
        }
    }

    /// Whether the partition of a view separates two processes.
    pub(crate) fn separates(&mut self, view: Term, from: usize, to: usize) -> bool {
        if !self.drawn.contains_key(&view) {
            self.drawn.insert(view, self.draw(view));
        }
        let pair = 1 << from | 1 << to;
        self.drawn[&view].0.iter().all(|group| group & pair != 0)
    }

    /// The first group is cut off. Mostly it is small enough to leave a quorum in the second. Twins are in different groups.
    fn draw(&self, view: Term) -> Partition {
        // A random stream for each view, so that a partition does not depend on the course of the world.
        let mut chance = Pcg32::seed_from_u64(self.seed ^ view.0);
        let (mut correct, mut cut_off) = (self.correct.clone(), self.faulty_max);
        if self.rotates {
            correct.rotate_left((view.0 as usize * cut_off) % self.correct.len().max(1));
        } else {
            correct.shuffle(&mut chance);
            cut_off =
                [0, cut_off, cut_off, chance.random_range(0..=correct.len())][chance.random_range(0..4)];
        }
        let mut groups = [0; 2];
        for (place, process) in correct.into_iter().enumerate() {
            groups[usize::from(place >= cut_off)] |= 1 << process;
        }
        for (process, twin) in &self.byzantine {
            if let Some(twin) = twin {
                let group = chance.random_range(0..2);
                groups[group] |= 1 << process;
                groups[1 - group] |= 1 << twin;
            } else if !self.bridges {
                groups[1] |= 1 << process;
            }
        }
        Partition(groups)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CORRECT: [usize; 3] = [0, 2, 3];

    /// Four replicas, of which replica 1 is Byzantine. Its twin is process 4.
    fn partitions(seed: u64, has_twin: bool) -> ViewPartitions {
        let processes = [0, 1, 2, 3, 1].map(|node| (NodeId(node), node == 1));
        ViewPartitions::new(seed, &processes[..4 + usize::from(has_twin)], 1)
    }

    #[test]
    fn a_rotation_cuts_off_each_correct_replica_once_in_three_views() {
        for bridges in [false, true] {
            let mut partitions = ViewPartitions { rotates: true, bridges, ..partitions(7, false) };
            for correct in CORRECT {
                let mut separated = |view, to| partitions.separates(Term(view), correct, to);
                let mut views = [4, 5, 6].map(|view| (0..4).filter(|to| separated(view, *to)).count());
                views.sort_unstable();
                assert_eq!(views, [1, 1, if bridges { 2 } else { 3 }]);
            }
        }
    }

    #[test]
    fn each_correct_replica_reaches_exactly_one_of_two_twins() {
        for seed in 0..10 {
            let mut partitions = partitions(seed, true);
            for (view, correct) in (0..10).flat_map(|view| CORRECT.map(|correct| (Term(view), correct))) {
                assert_ne!(partitions.separates(view, correct, 1), partitions.separates(view, 4, correct));
            }
        }
    }
}
