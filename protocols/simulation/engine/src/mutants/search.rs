//! The kill matrix: every seeded bug breaks one of the laws in its list entry, within the number of seeds given there.

use std::fmt::Write as _;

use qlab_kernel::mutants;
use rayon::prelude::*;

use super::Mutant;
use crate::campaign::{attempt, schedule_of_any_size, schedule_of_variant};
use crate::faults::Choice;
use crate::subject::Subject;
use crate::world::Setup;

/// Disjoint ranges of seeds that each mutant is looked for in.
const RANGES: u64 = 5;
const FIRST_RANGES: u64 = 2;
const RANGE_SEEDS: u64 = 1_000_000;

/// The first seed of a range in which a mutant was found, and the law that it broke.
struct Kill {
    seed: u64,
    law: &'static str,
}

impl Kill {
    fn number(&self) -> &'static str {
        self.law.split(' ').next().expect("a law begins with its number")
    }

    /// Number of worlds that were run to find the mutant.
    const fn seeds(&self) -> u64 {
        self.seed % RANGE_SEEDS + 1
    }
}

/// The search for a seeded bug.
impl<P: Subject> Mutant<P> {
    fn choice(&self) -> Choice {
        self.faults.parse().expect("the names of faults are valid")
    }

    fn setup(&self) -> Setup<P> {
        Setup { config: self.config.map(|config| config()), machine: self.machine, ..(self.setup)() }
    }

    /// Searches the first ranges, and the others if `needs_all` or if no expected law is broken. The mutant is active.
    fn run(&self, needs_all: bool, likely: &[u64]) -> Vec<Option<Kill>> {
        let search = |range: u64| self.kills(range, likely).next();
        let mut kills: Vec<Option<Kill>> = (0..FIRST_RANGES).into_par_iter().map(search).collect();
        if needs_all || self.failure(&kills).is_some() {
            kills.par_extend((FIRST_RANGES..RANGES).into_par_iter().map(search));
        }
        // Another law may be broken first in every range. The expected one must then be broken by a later seed of the first range.
        if self.failure(&kills).is_some()
            && let Some(expected) = self.kills(0, likely).find(|kill| self.is_expected(kill))
        {
            kills[0] = Some(expected);
        }
        kills
    }

    fn kills(&self, range: u64, likely: &[u64]) -> impl Iterator<Item = Kill> {
        let seeds = range * RANGE_SEEDS..range * RANGE_SEEDS + self.seeds_max;
        let likely: Vec<u64> = likely.iter().copied().filter(|seed| seeds.contains(seed)).collect();
        likely.into_iter().chain(seeds).filter_map(|seed| self.broken_law(seed).map(|law| Kill { seed, law }))
    }

    fn is_expected(&self, kill: &Kill) -> bool {
        self.laws.contains(&kill.number()) || self.laws.contains(&kill.law)
    }

    fn broken_law(&self, seed: u64) -> Option<&'static str> {
        let setup = self.setup();
        let draw = if setup.config.is_some() { schedule_of_variant::<P> } else { schedule_of_any_size::<P> };
        Some(attempt(&draw(seed, self.choice(), self.variant), &setup).violation?.law)
    }

    /// Describes the failure if a range did not find the mutant or if no expected law was broken.
    fn failure(&self, kills: &[Option<Kill>]) -> Option<String> {
        let found: Vec<&Kill> = kills.iter().flatten().collect();
        if found.len() < kills.len() {
            return Some(format!("{}: found in only {} of {} ranges", self.name, found.len(), kills.len()));
        }
        // In some worlds another law is broken first, for example L (liveness).
        let breaks_expected_law = found.iter().any(|kill| self.is_expected(kill));
        let laws: Vec<&str> = found.iter().map(|kill| kill.law).collect();
        (!breaks_expected_law).then(|| format!("{}: breaks {laws:?}, but none of {:?}", self.name, self.laws))
    }

    fn row(&self, kills: &[Option<Kill>]) -> String {
        let mut laws: Vec<&str> = kills.iter().flatten().map(Kill::number).collect();
        laws.sort_unstable();
        laws.dedup();
        let mut seeds: Vec<u64> =
            kills.iter().map(|kill| kill.as_ref().map_or(u64::MAX, Kill::seeds)).collect();
        seeds.sort_unstable();
        let shown = |seeds: u64| {
            if seeds == u64::MAX { format!("> {}", self.seeds_max) } else { seeds.to_string() }
        };
        let (median, most) = (shown(seeds[seeds.len() / 2]), shown(seeds[seeds.len() - 1]));
        let setup = self.setup_name.or(self.variant).map(|name| format!("; {name}")).unwrap_or_default();
        format!("| {} | {} | {}{setup} | {median} | {most} |", self.name, laws.join(", "), self.faults)
    }
}

/// The results of searches for seeded bugs.
#[derive(Debug, Default)]
pub struct Matrix {
    /// Whether each bug is looked for in all ranges of seeds. Otherwise two are enough if it breaks an expected law in them.
    pub is_thorough: bool,
    /// A row of a Markdown table for each bug: its name, the laws that it broke, the faults, and the median and largest number of seeds.
    pub rows: String,
    /// The bugs that were not found, and the worlds that also fail without their bug.
    pub failures: Vec<String>,
}

impl Matrix {
    /// Looks for a bug. It is active in the whole process meanwhile, so no other test may run.
    pub fn search<P: Subject>(&mut self, mutant: &Mutant<P>) {
        self.search_from(mutant, &[]);
    }

    /// The same, but tries the `likely` seeds before the others of their range. Returns the seeds that found the bug.
    pub fn search_from<P: Subject>(&mut self, mutant: &Mutant<P>, likely: &[u64]) -> Vec<u64> {
        mutants::activate(Some(mutant.name));
        let kills = mutant.run(self.is_thorough, likely);
        mutants::activate(None);
        writeln!(self.rows, "{}", mutant.row(&kills)).expect("writing to a string succeeds");
        self.failures.extend(mutant.failure(&kills));
        let seeds: Vec<u64> = kills.iter().flatten().map(|kill| kill.seed).collect();
        let clean = |seed: &u64| {
            mutant
                .broken_law(*seed)
                .map(|law| format!("{}: seed {seed} breaks {law} without it", mutant.name))
        };
        self.failures.par_extend(seeds.par_iter().filter_map(clean));
        seeds
    }
}
