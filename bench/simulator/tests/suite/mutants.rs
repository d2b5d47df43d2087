//! The kill matrix: every seeded bug breaks one of the laws in its list entry, within the number of seeds given there.
//!
//! `MUTANTS_TABLE=path` writes the table there; `MUTANTS=text,text` runs only mutants whose names contain one of the texts.
//! For a table, each mutant is looked for in all ranges of seeds. Otherwise two ranges are enough if it breaks an expected law in them.

use std::fmt::Write as _;
use std::ops::Range;

use qlab_kernel::mutants;
use qlab_node::{systems, with_system};
use qlab_simulator::campaign::schedule;
use qlab_simulator::mutants::{LOCKS, Mutant};
use qlab_simulator::{Choice, Setup, Subject, attempt};
use rayon::prelude::*;

/// Disjoint ranges of seeds that each mutant is looked for in.
const RANGES: u64 = 5;
const FIRST_RANGES: u64 = 2;
const RANGE_SEEDS: u64 = 1_000_000;

/// The first seed of a range in which a mutant was found, and the law that it broke.
struct Kill {
    seed: u64,
    law: String,
}

impl Kill {
    /// Number of worlds that were run to find the mutant.
    const fn seeds(&self) -> u64 {
        self.seed % RANGE_SEEDS + 1
    }
}

/// Looks for a seeded bug.
struct Search<'a, P: Subject>(&'a Mutant<P>);

impl<P: Subject> Search<'_, P> {
    fn choice(&self) -> Choice {
        self.0.faults.parse().expect("the names of faults are valid")
    }

    fn setup(&self) -> Setup<P> {
        Setup { config: self.0.config.map(|config| config()), machine: self.0.machine, ..(self.0.setup)() }
    }

    /// Searches the first ranges, and the others if `needs_all` or if no expected law is broken. The mutant is active.
    fn run(&self, needs_all: bool) -> Vec<Option<Kill>> {
        let search =
            |range: u64| self.first_kill(range * RANGE_SEEDS..range * RANGE_SEEDS + self.0.seeds_max);
        let mut kills: Vec<Option<Kill>> = (0..FIRST_RANGES).into_par_iter().map(search).collect();
        if needs_all || self.failure(&kills).is_some() {
            kills.par_extend((FIRST_RANGES..RANGES).into_par_iter().map(search));
        }
        kills
    }

    fn first_kill(&self, mut seeds: Range<u64>) -> Option<Kill> {
        seeds.find_map(|seed| self.broken_law(seed).map(|law| Kill { seed, law }))
    }

    fn broken_law(&self, seed: u64) -> Option<String> {
        let violation = attempt(&schedule::<P>(seed, self.choice()), &self.setup()).violation?;
        let number = violation.law.split(' ').next().expect("a law begins with its number");
        Some(number.to_owned())
    }

    /// Describes the failure if a range did not find the mutant or if no expected law was broken.
    fn failure(&self, kills: &[Option<Kill>]) -> Option<String> {
        let found: Vec<&Kill> = kills.iter().flatten().collect();
        if found.len() < kills.len() {
            return Some(format!("{}: found in only {} of {} ranges", self.0.name, found.len(), kills.len()));
        }
        // In some worlds another law is broken first, for example L (liveness).
        let breaks_expected_law = found.iter().any(|kill| self.0.laws.contains(&kill.law.as_str()));
        let laws: Vec<&str> = found.iter().map(|kill| kill.law.as_str()).collect();
        (!breaks_expected_law)
            .then(|| format!("{}: breaks {laws:?}, but none of {:?}", self.0.name, self.0.laws))
    }

    fn row(&self, kills: &[Option<Kill>]) -> String {
        let mut laws: Vec<&str> = kills.iter().flatten().map(|kill| kill.law.as_str()).collect();
        laws.sort_unstable();
        laws.dedup();
        let mut seeds: Vec<u64> =
            kills.iter().map(|kill| kill.as_ref().map_or(u64::MAX, Kill::seeds)).collect();
        seeds.sort_unstable();
        let shown = |seeds: u64| {
            if seeds == u64::MAX { format!("> {}", self.0.seeds_max) } else { seeds.to_string() }
        };
        let (median, most) = (shown(seeds[seeds.len() / 2]), shown(seeds[seeds.len() - 1]));
        let setup = self.0.setup_name.map(|name| format!("; {name}")).unwrap_or_default();
        format!("| {} | {} | {}{setup} | {median} | {most} |", self.0.name, laws.join(", "), self.0.faults)
    }
}

/// The results of all mutants.
struct Matrix {
    table: String,
    failures: Vec<String>,
    /// Texts, separated by commas. A mutant runs only if its name contains one of them.
    only: String,
}

impl Matrix {
    #[expect(clippy::print_stdout, reason = "the table is what the test is for")]
    fn search<P: Subject>(&mut self, mutants: &[Mutant<P>]) {
        let wanted = |mutant: &&Mutant<P>| self.only.split(',').any(|only| mutant.name.contains(only));
        for mutant in mutants.iter().filter(wanted) {
            mutants::activate(Some(mutant.name));
            let search = Search(mutant);
            let kills = search.run(std::env::var_os("MUTANTS_TABLE").is_some());
            mutants::activate(None);
            let row = search.row(&kills);
            println!("{row}");
            writeln!(self.table, "{row}").expect("writing to a string succeeds");
            self.failures.extend(search.failure(&kills));
            let seeds: Vec<u64> = kills.iter().flatten().map(|kill| kill.seed).collect();
            let clean = |seed: &u64| {
                search.broken_law(*seed).map(|law| format!("seed {seed} breaks {law} without a mutant"))
            };
            self.failures.par_extend(seeds.par_iter().filter_map(clean));
        }
    }
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
fn every_mutant_breaks_one_of_its_laws_and_the_same_worlds_pass_without_it() {
    let mut matrix = Matrix {
        table: "| mutant | killed by | worlds | median seeds | most |\n|---|---|---|--:|--:|\n".to_owned(),
        failures: Vec::new(),
        only: std::env::var("MUTANTS").unwrap_or_default(),
    };
    for system in systems::NAMES {
        with_system!(*system, S => matrix.search(S::MUTANTS)).expect("the system has a name of the list");
    }
    matrix.search(LOCKS);
    if let Ok(path) = std::env::var("MUTANTS_TABLE") {
        std::fs::write(path, &matrix.table).expect("the file of MUTANTS_TABLE can be written");
    }
    assert!(matrix.failures.is_empty(), "{:#?}", matrix.failures);
}
