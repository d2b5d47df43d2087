//! A seeded bug takes one line in its rule.

use std::fs;
use std::path::Path;

/// The lines in a folder that begin a longer seeded bug. Tests, the simulator and modules `mutants` hold no rules.
fn longer(path: &Path) -> Vec<String> {
    let name = path.file_stem().unwrap().to_str().unwrap();
    if ["mutants", "tests", "target", "engine"].contains(&name) {
        return Vec::new();
    }
    if path.is_dir() {
        return fs::read_dir(path).unwrap().flat_map(|entry| longer(&entry.unwrap().path())).collect();
    }
    let text =
        if path.extension() == Some("rs".as_ref()) { fs::read_to_string(path).unwrap() } else { "".into() };
    let is_open = |call: &str| call.matches('(').count() >= call.matches(')').count();
    let is_longer = |line: &&str| {
        line.split_once("mutant!(").is_some_and(|(_, call)| is_open(call))
            || line.contains("mutants::active(\"")
    };
    text.lines().filter(is_longer).map(|line| format!("{}: {}", path.display(), line.trim())).collect()
}

#[test]
fn a_seeded_bug_takes_one_line_in_its_rule() {
    let longer = longer(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../../protocols"));
    assert!(
        longer.is_empty(),
        "move the name and the wrong code to the crate's module `mutants`: {longer:#?}"
    );
}
