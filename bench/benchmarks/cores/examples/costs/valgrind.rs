//! Counts the instructions of the replicas with Callgrind, which finds both ends of the count by the names of functions.
//!
//! Valgrind shows every program the same processor, so libraries choose the same code on all machines with AVX2.

use std::hint::black_box;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context, ensure};

/// Callgrind forgets what it has counted before this call.
#[inline(never)]
pub(crate) fn begin_count() {
    black_box(());
}

/// Runs this program with these arguments. Returns the instructions of `Harness::step_replicas` after [`begin_count`].
pub(crate) fn instructions(arguments: &[&str]) -> anyhow::Result<u64> {
    let dir = tempfile::tempdir().context("cannot make a temporary folder")?;
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=counts", "--collect-atstart=no"])
        .args(["--toggle-collect=*::step_replicas", "--zero-before=*::begin_count"])
        .arg(env::current_exe()?)
        .args(arguments)
        .current_dir(&dir)
        .output()
        .context("cannot start valgrind: install it")?;
    ensure!(output.status.success(), "valgrind has failed:\n{}", String::from_utf8_lossy(&output.stderr));
    let counts = fs::read_to_string(dir.path().join("counts")).context("valgrind has written no counts")?;
    let total = counts.lines().find_map(|line| line.strip_prefix("totals:")?.trim().parse().ok());
    total
        .filter(|total| *total > 0)
        .context("valgrind has counted nothing: build the program with its symbols")
}
