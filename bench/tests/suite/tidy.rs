//! Rules for the source that the compiler does not check. The tables state them, and the tests only read files.

mod names;
mod source;

use std::collections::BTreeSet;
use std::fs;

use laboratory::plan::System;

use self::source::{PACKAGES, Package, manifest};
use crate::in_repository;

/// The folders of crates, from the lowest. A crate is in the innermost one that contains it: `protocols` stands for the protocols.
const CRATE_FOLDERS: [&str; 7] = [
    "protocols/core",
    "protocols/runtime",
    "protocols/simulation",
    "protocols",
    "protocols/node",
    "loadgen",
    "bench",
];

/// The outermost modules of a package, from the lowest. Those in one entry may import each other.
const MODULE_FOLDERS: [(&str, &[&str]); 2] = [
    ("bench/report", &["format", "analysis", "tables", "charts", "pages", "book"]),
    (
        "bench",
        &[
            "common",
            "registry",
            "workloads",
            "plan",
            "model",
            "agent",
            "hosts",
            "trial",
            "cluster",
            "measure",
            "stack",
            "run",
            "commands",
            "program",
        ],
    ),
];

/// Packages, each with a module whose children import each other in no cycle.
const WITHOUT_CYCLES: [(&str, &[&str]); 3] =
    [("bench", &["run"]), ("bench/report", &["tables"]), ("protocols/runtime/host", &[])];

/// Packages in which that holds for the children of every module.
const PACKAGES_WITHOUT_CYCLES: [&str; 9] = [
    "bench/benchmarks/cores",
    "bench/probes",
    "bench/studies",
    "bench/workloads",
    "loadgen",
    "loadgen/products",
    "protocols/libraries",
    "protocols/runtime/input",
    "protocols/simulation/checker",
];

/// The crate or the adapter of each system.
const HOMES: [(&str, &str); 14] = [
    ("protocols/unreplicated/", "unreplicated"),
    ("protocols/raft/", "raft"),
    ("protocols/paxos/", "paxos multi-paxos caspaxos"),
    ("protocols/epaxos/", "epaxos"),
    ("protocols/pbft/", "pbft"),
    ("protocols/jolteon/", "jolteon"),
    ("protocols/quorum/", "abd dynamo"),
    ("protocols/gossip/", "gossip"),
    ("protocols/clocks/", "clock"),
    ("protocols/libraries/", "raft-rs omnipaxos openraft"),
    ("loadgen/products/src/etcd", "etcd"),
    ("loadgen/products/src/zookeeper", "zookeeper"),
    ("loadgen/products/src/valkey", "valkey"),
    ("loadgen/products/src/maelstrom", "maelstrom maelstrom-floor"),
];

/// Other files that may have the names of systems as strings: the file, the names, and why they are data.
const NAMES_AS_DATA: &[(&str, &str, &str)] = &[
    ("bench/src/stack/mutants.rs", "raft gossip epaxos paxos", "the systems in which seeded bugs show"),
    (
        "bench/report/src/analysis/floors.rs",
        "unreplicated maelstrom maelstrom-floor",
        "stored rows of baselines differ from others only by name",
    ),
    ("bench/report/src/book/partitions.rs", "raft multi-paxos pbft", "a table of published numbers"),
    (
        "bench/report/src/charts.rs",
        "unreplicated raft multi-paxos paxos caspaxos pbft abd dynamo gossip etcd epaxos jolteon",
        "the colours",
    ),
    ("bench/report/src/format/manifest.rs", "etcd", "formats 1 to 3 have a field for its version"),
    ("bench/report/src/format/metrics.rs", "gossip clock", "keys in the JSON of a row"),
    ("bench/report/src/book/ladder.rs", "raft pbft", "the rows of the table of layers"),
    ("bench/report/src/analysis/configurations.rs", "raft", "the base of the ratios in the short table"),
    ("bench/src/registry.rs", "raft-rs omnipaxos openraft", "a build without them says how to get them"),
    ("bench/src/common/log.rs", "openraft", "the crate that logs"),
    ("bench/src/plan.rs", "gossip clock", "names of plans"),
    ("loadgen/products/src/contact.rs", "valkey", "a scheme of URLs"),
];

/// Files that may have items with `doc(hidden)`, each with the macro that needs them in other crates.
const HIDDEN_FOR_MACROS: &[(&str, &str)] = &[("protocols/core/kernel/src/fields.rs", "wire!")];

/// Names that say who may use a module, but not what it holds.
const NAMES_WITHOUT_SUBJECT: [&str; 3] = ["compat", "internal", "extras"];

const LICENCES: [&str; 2] = ["LICENSE-APACHE", "LICENSE-MIT"];

#[track_caller]
fn assert_none(faults: impl IntoIterator<Item = String>, advice: &str) {
    let faults = Vec::from_iter(BTreeSet::from_iter(faults));
    assert!(faults.is_empty(), "\n{}\n\n{advice} The tables are in {}.\n", faults.join("\n"), file!());
}

fn needed(package: &Package) -> impl Iterator<Item = &'static Package> {
    package.dependencies().filter_map(|name| PACKAGES.iter().find(|other| other.name == name))
}

#[test]
fn no_crate_needs_one_of_a_higher_folder() {
    let height = |package: &Package| {
        let contains = |at: &usize| std::path::Path::new(&package.folder).starts_with(CRATE_FOLDERS[*at]);
        let innermost = (0..CRATE_FOLDERS.len()).filter(contains).max_by_key(|at| CRATE_FOLDERS[*at].len());
        innermost.unwrap_or_else(|| panic!("move {} into one of {CRATE_FOLDERS:?}", package.folder))
    };
    let pairs = PACKAGES.iter().flat_map(|package| needed(package).map(move |other| (package, other)));
    let upward = pairs.filter(|(package, other)| height(other) > height(package));
    assert_none(
        upward.map(|(package, other)| format!("{}/Cargo.toml needs {}", package.folder, other.folder)),
        "A crate and its tests need only crates of the same or a lower entry of CRATE_FOLDERS. Move what is needed down, or the code that needs it up.",
    );
}

#[test]
fn crates_and_their_tests_form_no_circle() {
    let is_in_circle = |package: &&Package| {
        let mut reached = Vec::from_iter(needed(package).filter(|other| other.name != package.name));
        let mut seen = BTreeSet::new();
        while let Some(other) = reached.pop() {
            reached.extend(needed(other).filter(|next| seen.insert(&next.name)));
        }
        seen.contains(&package.name)
    };
    assert_none(
        PACKAGES
            .iter()
            .filter(is_in_circle)
            .map(|package| format!("{} is needed by a crate that it needs", package.folder)),
        "Move the test that closes the circle to the highest of these crates.",
    );
}

#[test]
fn no_module_imports_from_a_higher_folder() {
    let mut faults = Vec::new();
    for (folder, order) in MODULE_FOLDERS {
        let package = package_in(folder);
        let height = |path: &[String]| {
            order
                .iter()
                .position(|entry| entry.split(' ').any(|it| path.first().is_some_and(|name| name == it)))
        };
        let root = &package.modules[&Vec::new()].file;
        for (path, module) in package.modules.iter().filter(|(_, module)| module.file != *root) {
            let Some(own) = height(path) else {
                faults.push(format!("{folder}: the module {} has no entry", path[0]));
                continue;
            };
            let is_upward = |import: &&Vec<String>| {
                // A module within the root's file has no entry. It may gather items of any folder.
                let is_higher =
                    |home: &Vec<String>| !home.is_empty() && height(home).is_none_or(|it| it > own);
                let homes = package.homes(path, import);
                !homes.is_empty() && homes.iter().all(is_higher)
            };
            faults.extend(
                module
                    .paths
                    .iter()
                    .filter(is_upward)
                    .map(|it| format!("{} imports {}", module.file, it.join("::"))),
            );
        }
    }
    assert_none(
        faults,
        "A module imports only from the same or a lower entry of MODULE_FOLDERS. Move what is imported down, or the code that needs it up.",
    );
}

fn package_in(folder: &str) -> &'static Package {
    PACKAGES.iter().find(|package| package.folder == folder).unwrap()
}

/// Each child of a module with each sibling that it imports.
fn imports_among_children(package: &Package, parent: &[String]) -> BTreeSet<(String, String)> {
    let child = |path: &[String]| path.strip_prefix(parent)?.first().cloned();
    let mut imports = BTreeSet::new();
    for (path, module) in &package.modules {
        let Some(from) = child(path) else { continue };
        for home in module.paths.iter().flat_map(|import| package.homes(path, import)) {
            if let Some(to) = child(&home).filter(|to| *to != from) {
                imports.insert((from.clone(), to));
            }
        }
    }
    imports
}

#[test]
fn sibling_modules_import_each_other_in_no_cycle() {
    let mut parents = Vec::new();
    for (folder, parent) in WITHOUT_CYCLES {
        let parent: Vec<String> = parent.iter().map(|name| (*name).to_owned()).collect();
        assert!(
            !imports_among_children(package_in(folder), &parent).is_empty(),
            "{folder} has no imports in {parent:?}"
        );
        parents.push((folder, parent));
    }
    for folder in PACKAGES_WITHOUT_CYCLES {
        parents.extend(package_in(folder).modules.keys().map(|parent| (folder, parent.clone())));
    }
    let mut faults = Vec::new();
    for (folder, parent) in parents {
        let mut imports = imports_among_children(package_in(folder), &parent);
        // Remove the imports at the ends of chains, until only cycles are left.
        loop {
            let (importing, imported): (BTreeSet<_>, BTreeSet<_>) = imports.iter().cloned().unzip();
            let count = imports.len();
            imports.retain(|(from, to)| imported.contains(from) && importing.contains(to));
            if imports.len() == count {
                break;
            }
        }
        faults.extend(imports.iter().map(|(from, to)| format!("{folder}, {parent:?}: {from} imports {to}")));
    }
    assert_none(
        faults,
        "These imports form a cycle within WITHOUT_CYCLES or PACKAGES_WITHOUT_CYCLES. Move what is shared to a module of its own.",
    );
}

#[test]
fn only_its_own_crate_or_adapter_has_the_name_of_a_system() {
    let homes = Vec::from_iter(
        HOMES.iter().flat_map(|(home, names)| names.split(' ').map(move |name| (*home, name))),
    );
    let homeless = System::names().into_iter().filter(|name| homes.iter().all(|(_, known)| known != name));
    assert_none(homeless.map(|name| format!("{name} has no home")), "Add the system to HOMES.");

    let mut found = BTreeSet::new();
    for module in PACKAGES.iter().flat_map(|package| package.modules.values()) {
        let foreign = homes
            .iter()
            .filter(|(home, name)| module.strings.contains(*name) && !module.file.starts_with(home));
        found.extend(foreign.map(|(_, name)| (&module.file[..], *name)));
    }
    let excepted = NAMES_AS_DATA.iter().filter(|(.., reason)| !reason.is_empty());
    let excepted = BTreeSet::from_iter(
        excepted.flat_map(|(file, names, _)| names.split(' ').map(move |name| (*file, name))),
    );
    assert_none(
        found.difference(&excepted).map(|(file, name)| format!("{file} has {name:?}")),
        "Decide by what the system declares, or by what its row holds. If the name is data, add it to NAMES_AS_DATA with the reason.",
    );
    assert_none(
        excepted.difference(&found).map(|(file, name)| format!("{file} does not have {name:?}")),
        "Remove the name from NAMES_AS_DATA.",
    );
}

#[test]
fn no_item_is_hidden_unless_a_macro_needs_it() {
    let modules = PACKAGES.iter().flat_map(|package| package.modules.values());
    let found: BTreeSet<&str> =
        modules.filter(|module| module.hides_items).map(|module| &module.file[..]).collect();
    let excepted: BTreeSet<&str> = HIDDEN_FOR_MACROS.iter().map(|(file, _)| *file).collect();
    assert_none(
        found.difference(&excepted).map(|file| format!("{file} has doc(hidden)")),
        "Make the item private, or public with documentation. If a macro needs it, add the file to HIDDEN_FOR_MACROS.",
    );
    assert_none(
        excepted.difference(&found).map(|file| format!("{file} hides no item")),
        "Remove the file from HIDDEN_FOR_MACROS.",
    );
}

#[test]
fn every_module_is_named_for_its_subject() {
    let mut faults = Vec::new();
    for (path, module) in PACKAGES.iter().flat_map(|package| &package.modules) {
        if let Some(name) = path.last().filter(|name| NAMES_WITHOUT_SUBJECT.contains(&name.as_str())) {
            faults.push(format!("{} has the module {name}", module.file));
        }
    }
    assert_none(
        faults,
        "No module has one of NAMES_WITHOUT_SUBJECT. Move each item to the module of its subject, and new data into the type where it belongs.",
    );
}

#[test]
fn tests_run_every_debug_assertion() {
    let profiles = &manifest("")["profile"]["dev"]["package"];
    let is_off = |package: &&Package| {
        profiles.get(&package.name).and_then(|it| it.get("debug-assertions")?.as_bool()) != Some(true)
    };
    let modules = PACKAGES.iter().filter(is_off).flat_map(|package| package.modules.values());
    let has_one = |file: &&String| fs::read_to_string(in_repository(file)).unwrap().contains("debug_assert");
    let files = BTreeSet::from_iter(modules.map(|module| &module.file).filter(has_one));
    assert!(files.is_empty(), "{files:?}: set debug-assertions for their packages in [profile.dev.package]");
}

#[test]
fn the_wrapper_of_rustc_changes_only_test_programs_of_the_dev_profile() {
    for (target, flags, added) in [
        ("qlab-raft/suite", "--test --out-dir target/debug/deps -L x", " -C opt-level=0"),
        ("qlab-raft/suite", "--test --out-dir target/release/deps -L x", ""),
        ("qlab-raft/qlab_raft", "--crate-type lib --out-dir target/debug/deps -L x", ""),
        ("qlab-raft/qlab_raft", "--crate-type lib --out-dir target/release/deps -L x", ""),
        ("qlab-raft/simulation", "--test --out-dir target/debug/deps -L x", " -C codegen-units=4 -C lto=off"),
        ("qlab-raft/simulation", "--test --out-dir target/release/deps -L x", ""),
        ("qlab-node/suite", "--test --out-dir target/debug/deps -L x", ""),
    ] {
        let (package, name) = target.split_once('/').unwrap();
        let mut wrapper = std::process::Command::new(in_repository(".cargo/rustc.sh"));
        wrapper.env("CARGO_PKG_NAME", package).env("CARGO_CRATE_NAME", name);
        let output = wrapper.arg("echo").args(flags.split(' ')).output();
        assert_eq!(crate::text(&output.unwrap().stdout), format!("{flags}{added}\n"));
    }
}

#[test]
fn every_package_describes_itself() {
    let mut faults = Vec::new();
    for package in PACKAGES.iter() {
        for key in ["description", "keywords", "readme"] {
            if package.manifest["package"].get(key).is_none() {
                faults.push(format!("{}/Cargo.toml: add `{key}`", package.folder));
            }
        }
    }
    assert_none(faults, "A registry shows these keys on the page of a package.");
}

#[test]
fn every_package_carries_the_licences() {
    let mut faults = Vec::new();
    for (package, licence) in PACKAGES.iter().flat_map(|package| LICENCES.map(|licence| (package, licence))) {
        let (file, up) =
            (format!("{}/{licence}", package.folder), "../".repeat(package.folder.split('/').count()));
        if fs::read(in_repository(&file)).ok() != Some(fs::read(in_repository(licence)).unwrap()) {
            faults.push(format!("ln -sf {up}{licence} {file}"));
        }
        let listed = |key| package.manifest["package"].get(key).map(toml::Value::to_string);
        let is_excluded =
            listed("exclude").is_some_and(|list| list.contains("LICENSE") || list.contains('*'));
        if is_excluded || listed("include").is_some_and(|list| !list.contains(licence)) {
            faults.push(format!(
                "{}/Cargo.toml: name {licence} in `include`, and use no pattern for it in `exclude`",
                package.folder
            ));
        }
    }
    assert_none(
        faults,
        "A package has only the files of its own folder, so each needs links to the licences.",
    );
}
