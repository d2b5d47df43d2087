//! Every seeded bug of the built-in systems is found.
//!
//! `MUTANTS_TABLE=path` searches thoroughly and writes the table there; `MUTANTS=text,text` runs only mutants whose names contain one of
//! the texts.

use qlab_engine::Subject;
use qlab_engine::mutants::{Matrix, Mutant, locks};
use qlab_node::{systems, with_system};

const HEADINGS: &str = "| mutant | killed by | faults | median seeds | most |\n|---|---|---|--:|--:|\n";

fn search<P: Subject>(matrix: &mut Matrix, mutants: &[Mutant<P>]) {
    let only = std::env::var("MUTANTS").unwrap_or_default();
    let wanted = |mutant: &&Mutant<P>| only.split(',').any(|only| mutant.name.contains(only));
    mutants.iter().filter(wanted).for_each(|mutant| matrix.search(mutant));
}

#[test]
#[ignore = "a mutant is active in the whole process, so this test must run alone"]
#[expect(clippy::print_stdout, reason = "the table is what the test is for")]
fn every_mutant_breaks_one_of_its_laws_and_the_same_worlds_pass_without_it() {
    let path = std::env::var_os("MUTANTS_TABLE");
    let mut matrix = Matrix { is_thorough: path.is_some(), ..Matrix::default() };
    for system in systems::NAMES {
        with_system!(*system, S => search(&mut matrix, S::MUTANTS))
            .expect("the system has a name of the list");
    }
    search(&mut matrix, &locks::<systems::Raft>());
    println!("{}", matrix.rows);
    if let Some(path) = path {
        std::fs::write(path, HEADINGS.to_owned() + &matrix.rows)
            .expect("the file of MUTANTS_TABLE can be written");
    }
    assert!(matrix.failures.is_empty(), "{:#?}", matrix.failures);
}
