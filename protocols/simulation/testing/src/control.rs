//! Positive controls: worlds with a defect must break a law, and the same worlds without the defect must not.

use qlab_engine::campaign::schedule;
use qlab_engine::{Schedule, Setup, Subject, attempt};
use rayon::prelude::*;

/// A defect that must break a law.
pub struct Control<S: Subject> {
    /// Worlds with the defect.
    pub with_defect: fn() -> Setup<S>,
    /// The same worlds without the defect.
    pub without_defect: fn() -> Setup<S>,
    /// Number of replicas with the defect, and without it.
    pub nodes: [usize; 2],
    /// The faults of the worlds, as for `qlab sim --faults`.
    pub faults: &'static str,
    /// Number of worlds, from seed 0 on.
    pub seeds: u64,
    /// Numbers of the laws of which at least one must be broken in some world.
    pub laws: &'static [&'static str],
}

impl<S: Subject> Control<S> {
    /// The number of the law that a world breaks.
    fn broken_law(&self, seed: u64, nodes: usize, setup: &Setup<S>) -> Option<String> {
        let choice = self.faults.parse().expect("the names of faults are valid");
        let schedule = Schedule { nodes, ..schedule::<S>(seed, choice) };
        let violation = attempt(&schedule, setup).violation?;
        Some(violation.law.split(' ').next().expect("a law begins with its number").to_owned())
    }

    /// Checks that the defect breaks one of the laws in some world, and that no world breaks a law without it.
    pub fn check(&self) {
        let seeds = (0..self.seeds).into_par_iter();
        let broken =
            seeds.clone().filter_map(|seed| self.broken_law(seed, self.nodes[0], &(self.with_defect)()));
        // Other laws may be broken first in some worlds, such as the one that replicas converge.
        assert!(broken.any(|law| self.laws.contains(&law.as_str())), "none of {:?} is broken", self.laws);
        seeds.for_each(|seed| {
            let broken = self.broken_law(seed, self.nodes[1], &(self.without_defect)());
            assert_eq!(broken, None, "seed {seed} without the defect");
        });
    }
}
