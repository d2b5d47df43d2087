//! Nothing is compiled twice without need.

use std::collections::BTreeSet;
use std::process::Command;

use crate::{End, entries, in_repository, list, shell, temp_dir};

fn cargo(arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO"));
    command.args(shlex::split(arguments).unwrap()).arg("--locked").current_dir(in_repository(""));
    command
}

/// Each package that a selection needs, with its features.
fn features(selection: &str) -> BTreeSet<String> {
    let tree =
        cargo(&format!("tree --color never --prefix none --format '{{p}} {{f}}' {selection}")).end().exits(0);
    tree.stdout.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn the_program_and_the_tests_of_each_protocol_have_the_features_of_the_whole_workspace() {
    let mut selections = vec!["--edges no-dev".to_owned(), "--package qlab".to_owned()];
    for folder in entries(&in_repository("protocols")) {
        if folder.join("tests/simulation").exists() {
            selections.push(format!("--package qlab-{}", folder.file_name().unwrap().display()));
        }
    }
    let workspace = features("--workspace");
    for selection in selections {
        let differing = &features(&selection) - &workspace;
        assert!(
            differing.is_empty(),
            "with {selection}, these lack features of `cargo tree --workspace`: {differing:#?}\n\
             Turn them on in the manifest of qlab, or for a protocol in that of qlab-testing."
        );
    }
}

#[test]
fn the_program_with_the_libraries_has_the_features_of_their_benchmarks() {
    let benchmarks = features("--package qlab --package qlab-cores --features libraries");
    assert_eq!(&features("--edges no-dev --features libraries") - &benchmarks, BTreeSet::new());
}

/// Cargo would compile any other target a second time, with a harness that refuses the options of criterion.
#[test]
fn cargo_bench_builds_only_benchmarks() {
    let metadata = cargo("metadata --no-deps --format-version 1").end().exits(0).json();
    for package in list(&metadata["packages"]) {
        let path = package["manifest_path"].as_str().unwrap();
        let manifest: serde_json::Value = toml::from_str(&std::fs::read_to_string(path).unwrap()).unwrap();
        for target in list(&package["targets"]) {
            let settings = match target["kind"][0].as_str().unwrap() {
                "lib" => &manifest["lib"],
                "bin" => &manifest["bin"][0],
                _ => continue,
            };
            assert_eq!(settings["bench"], false, "{path}: set bench = false for {}", target["name"]);
        }
    }
}

#[test]
fn only_a_change_of_the_sources_compiles_the_program_again_and_marks_it_as_changed() {
    let script = r#"
        git init -q .
        cargo new --quiet bench
        cp "$1" bench
        echo 'fn main() { print!("{} ", env!("QLAB_DIRTY")) }' > bench/src/main.rs
        mkdir -p protocols/raft/tests
        touch README.md bench/README.md protocols/{NOTES.md,raft/lib.rs,raft/tests/main.rs}
        commit
        build() { cargo run --manifest-path bench/Cargo.toml 2> log; grep -c Compiling log || true; }
        build
        for file in README.md */*.md protocols/raft/tests/main.rs; do echo >> $file; done; build
        echo >> protocols/raft/lib.rs; build
        git checkout -q protocols/raft/lib.rs; build
        rm protocols/raft/lib.rs; build
        git checkout -q protocols/raft/lib.rs; build"#;
    let dir = temp_dir();
    let mut command = shell(dir.path(), script);
    let ended = command.arg(in_repository("bench/build.rs")).env_remove("CARGO_TARGET_DIR").end();
    assert_eq!(ended.stdout, "false 1\nfalse 0\ntrue 1\nfalse 1\ntrue 1\nfalse 1\n", "{ended}");
}
