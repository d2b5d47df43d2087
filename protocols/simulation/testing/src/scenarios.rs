//! Every scenario must print the output in its text. `QLAB_REWRITE=1` writes the actual output into the
//! files.

use std::fs;
use std::path::{Path, PathBuf};

use qlab_engine::scenario::{ScenarioOutput, Scenarios, run};

/// Runs all files under `scenarios` in the working directory, which in a test is the folder of its crate.
pub fn check_scenarios(systems: &[Scenarios]) {
    let mut files = files_in("scenarios".into());
    files.sort();
    assert!(!files.is_empty(), "the crate has no scenario");
    let mut failures = Vec::new();
    for file in files {
        if let Err(failure) = check(systems, &file) {
            failures.push(format!("{}:{failure}", file.display()));
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}

fn files_in(path: PathBuf) -> Vec<PathBuf> {
    if path.is_file() {
        return vec![path];
    }
    fs::read_dir(path).unwrap().flat_map(|entry| files_in(entry.unwrap().path())).collect()
}

/// An error begins with the number of its line.
fn check(systems: &[Scenarios], file: &Path) -> Result<(), String> {
    let text = fs::read_to_string(file).unwrap();
    if !text.starts_with("# ") {
        return Err("1: begin with a comment that says what the scenario shows".to_owned());
    }
    let ScenarioOutput { difference, rewritten } =
        run(systems, &text).0.map_err(|error| error.to_string())?;
    if std::env::var_os("QLAB_REWRITE").is_some() {
        fs::write(file, rewritten).unwrap();
    } else if let Some(difference) = difference {
        return Err(difference.to_string());
    } else if rewritten != text {
        return Err("1: the text differs from its rewritten form".to_owned());
    }
    Ok(())
}
