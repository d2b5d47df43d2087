//! Every scenario of a protocol must print the output in its text. `QLAB_REWRITE=1` writes the actual output into the files.

use std::fs;
use std::path::{Path, PathBuf};

use qlab_simulator::scenario::{ScenarioOutput, run};

/// The files of all systems.
fn scenarios() -> Vec<PathBuf> {
    let protocols = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../protocols");
    let folders = fs::read_dir(protocols).unwrap().map(|protocol| protocol.unwrap().path().join("scenarios"));
    let mut files: Vec<PathBuf> = folders.filter(|folder| folder.is_dir()).flat_map(files_in).collect();
    files.sort();
    assert!(!files.is_empty());
    files
}

fn files_in(path: PathBuf) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path];
    }
    fs::read_dir(path).unwrap().flat_map(|entry| files_in(entry.unwrap().path())).collect()
}

/// Describes the failure of a scenario; `None` if it passes.
fn failure(file: &Path, rewrites: bool) -> Option<String> {
    let text = fs::read_to_string(file).unwrap();
    let name = file.file_name().unwrap().to_string_lossy();
    match run(&text) {
        Err(error) => Some(format!("{name}:{error}")),
        Ok(ScenarioOutput { rewritten, .. }) if rewrites => {
            fs::write(file, rewritten).unwrap();
            None
        }
        Ok(ScenarioOutput { difference, rewritten }) => match difference {
            Some(difference) => Some(format!("{name}:{difference}")),
            None => (rewritten != text).then(|| format!("{name}: the text differs from its rewritten form")),
        },
    }
}

#[test]
fn every_scenario_prints_the_output_in_its_text() {
    let rewrites = std::env::var_os("QLAB_REWRITE").is_some();
    let failures: Vec<String> = scenarios().iter().filter_map(|file| failure(file, rewrites)).collect();
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

#[test]
fn every_scenario_begins_with_a_comment() {
    for file in scenarios() {
        assert!(fs::read_to_string(&file).unwrap().starts_with("# "), "{}", file.display());
    }
}
