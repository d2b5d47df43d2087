//! Every seeded bug of the built-in systems is found.
//!
//! `MUTANTS_TABLE=path` searches thoroughly and writes the list there, as CSV; `MUTANTS=text,text` runs only mutants whose names contain one of
//! the texts.
//!
//! Some bugs show in one world of thousands, so the search begins with the seeds that found them last. If a change of the code gives
//! these seeds other worlds, the search goes on and only takes longer. `QLAB_GOLDEN=write` stores the new seeds.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use qlab_engine::Subject;
use qlab_engine::mutants::{Matrix, Mutant, locks};
use qlab_node::{systems, with_system};

const SEEDS_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/mutant-seeds.txt");

/// The seeds that found each bug, by its name.
type Seeds = BTreeMap<String, Vec<u64>>;

fn read_seeds() -> Seeds {
    let entry = |line: &str| {
        let (name, seeds) = line.split_once(" = ").expect("a line has a name and seeds");
        (name.to_owned(), seeds.split_whitespace().map(|seed| seed.parse().unwrap()).collect())
    };
    std::fs::read_to_string(SEEDS_FILE).unwrap().lines().map(entry).collect()
}

fn write_seeds(seeds: &Seeds) {
    let line = |(name, seeds): (&String, &Vec<u64>)| {
        format!("{name} = {}\n", seeds.iter().map(u64::to_string).collect::<Vec<_>>().join(" "))
    };
    std::fs::write(SEEDS_FILE, seeds.iter().map(line).collect::<String>()).unwrap();
}

/// `qlab book` makes its table from this list.
fn write_list(path: &Path, matrices: &[(&str, Matrix)]) {
    let commit = Command::new("git").args(["rev-parse", "--short=8", "HEAD"]).output().unwrap().stdout;
    let commit = str::from_utf8(&commit).unwrap().trim();
    let mut list = "system,bug,found_by,faults,median_seeds,most_seeds,is_cut_off,commit\n".to_owned();
    for (system, matrix) in matrices {
        for row in matrix.rows.lines() {
            let entries = Vec::from_iter(row.trim_matches(['|', ' ']).split(" | "));
            let [bug, laws, faults, median, most] = entries[..] else { panic!("{row}") };
            let (bug, laws) = (bug.replace('"', "\"\""), laws.replace(',', ""));
            // A search that reached its limit has that limit after a sign.
            let is_cut_off = most.starts_with('>');
            let [median, most] = [median, most].map(|seeds| seeds.trim_start_matches("> "));
            list +=
                &format!("{system},\"{bug}\",{laws},\"{faults}\",{median},{most},{is_cut_off},{commit}\n");
        }
    }
    std::fs::write(path, list).expect("the file of MUTANTS_TABLE can be written");
}

fn search<P: Subject>(mutants: &[Mutant<P>], seeds: &mut Seeds, is_thorough: bool) -> Matrix {
    let mut matrix = Matrix { is_thorough, ..Matrix::default() };
    let only = std::env::var("MUTANTS").unwrap_or_default();
    let wanted = |mutant: &&Mutant<P>| only.split(',').any(|only| mutant.name.contains(only));
    for mutant in mutants.iter().filter(wanted) {
        let seeds = seeds.entry(mutant.name.to_owned()).or_default();
        *seeds = matrix.search_from(mutant, seeds);
    }
    matrix
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
#[expect(clippy::print_stdout, reason = "the table is what the test is for")]
fn every_mutant_breaks_one_of_its_laws_and_the_same_worlds_pass_without_it() {
    let path = std::env::var_os("MUTANTS_TABLE");
    let is_thorough = path.is_some();
    // The table counts the worlds until the first that finds a bug.
    let mut seeds = if is_thorough { Seeds::new() } else { read_seeds() };
    let mut matrices = Vec::new();
    for system in systems::NAMES {
        let matrix = with_system!(*system, S => search(S::MUTANTS, &mut seeds, is_thorough))
            .expect("the system has a name of the list");
        print!("{}", matrix.rows);
        matrices.push((*system, matrix));
    }
    let of_locks = search(&locks::<systems::Raft>(), &mut seeds, is_thorough);
    print!("{}", of_locks.rows);
    matrices.push(("raft-locks", of_locks));
    if let Some(path) = path {
        write_list(path.as_ref(), &matrices);
    }
    if std::env::var_os("QLAB_GOLDEN").is_some_and(|mode| mode == "write") {
        write_seeds(&seeds);
    }
    let failures = Vec::from_iter(matrices.iter().flat_map(|(_, matrix)| &matrix.failures));
    assert!(failures.is_empty(), "{failures:#?}");
}
