//! The seeded bugs of each system, from the list that their test writes.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Deserialize;

use crate::spread::Spread;
use crate::tables::builder::Table;
use crate::tables::layout::{Layout, number, word};

const FILE: &str = "mutants.csv";

/// A line of the file.
#[derive(Deserialize)]
struct Mutant {
    /// The simulated system, which also stands for the shared code that it uses.
    system: String,
    /// The codes of the invariants, separated by spaces.
    found_by: String,
    median_seeds: u64,
    most_seeds: u64,
    /// Whether a search reached its limit without finding the bug. `most_seeds` is then that limit.
    is_cut_off: bool,
    commit: String,
}

pub(super) fn layout(results: &Path) -> Result<Layout, String> {
    let reason = |error: csv::Error| format!("{FILE}: {error}");
    let mutants = csv::Reader::from_path(results.join(FILE)).map_err(reason)?.into_deserialize();
    let mutants: Vec<Mutant> = mutants.collect::<Result<_, _>>().map_err(reason)?;
    let mut systems: Vec<Vec<&Mutant>> = Vec::new();
    for mutant in &mutants {
        match systems.iter_mut().find(|own| own[0].system == mutant.system) {
            Some(own) => own.push(mutant),
            None => systems.push(vec![mutant]),
        }
    }
    if mutants.is_empty() {
        return Err(format!("{FILE} has no seeded bug"));
    }
    let median =
        |own: &[&Mutant]| Spread::of(own.iter().map(|it| it.median_seeds as f64)).map_or(0.0, |it| it.median);
    Ok(Table::of(&systems)
        .titled("system", |own| word(&own[0].system))
        .titled("seeded bugs", |own| number(own.len().to_string()))
        .titled("found by", |own| word(invariants(own)))
        .titled("median seeds", |own| number(median(own).to_string()))
        .titled("most seeds", |own| number(most_seeds(own)))
        .titled("commit", |own| word(commits(own)))
        .layout(format!("[The list]({FILE}) has all {} bugs.", mutants.len())))
}

fn commits(mutants: &[&Mutant]) -> String {
    let commits = BTreeSet::from_iter(mutants.iter().map(|it| &it.commit[..]));
    Vec::from_iter(commits).join(", ")
}

fn most_seeds(mutants: &[&Mutant]) -> String {
    let most = mutants.iter().map(|it| it.most_seeds).max().unwrap_or(0);
    if mutants.iter().any(|it| it.is_cut_off) { format!("≥ {most}") } else { most.to_string() }
}

fn invariants(mutants: &[&Mutant]) -> String {
    let mut names = Vec::from_iter(mutants.iter().flat_map(|it| it.found_by.split(' ')));
    names.sort_unstable_by_key(|it| (it.chars().next(), it.len(), *it));
    names.dedup();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_system_has_one_row() {
        let dir = tempfile::tempdir().unwrap();
        let list = "system,bug,found_by,faults,median_seeds,most_seeds,is_cut_off,commit\n\
                    raft,a,R10 R4,swarm,1,2,false,0123abcd\nabd,b,Q1,none,3,100,true,0123abcd\n\
                    raft,c,R4,swarm,5,90,false,4567abcd\n";
        std::fs::write(dir.path().join(FILE), list).unwrap();
        let table = layout(dir.path()).unwrap();
        assert_eq!(
            [table.row(0), table.row(1)],
            [
                ["raft", "2", "R4, R10", "3", "90", "0123abcd, 4567abcd"],
                ["abd", "1", "Q1", "3", "≥ 100", "0123abcd"]
            ]
        );
        assert!(table.caption.contains("all 3 bugs"), "{}", table.caption);
    }
}
