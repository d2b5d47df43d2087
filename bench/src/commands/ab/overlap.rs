//! Makes the windows of versions that run at once overlap, without their help.
//!
//! Clusters that start together on one disk may be ready seconds apart. The late version then has the processor for itself, and meets the
//! end of the other clusters. Every release offers its load on a thread named `load`, which the kernel lists. So each run is stopped when
//! that thread appears, and again when it has ended, until all runs are as far. A version that usually needs longer to write its keys
//! before the load would still be late, so the others get longer warm-ups.

use std::fs::{self, File};
use std::io::{self, Read, Seek};
use std::path::PathBuf;
use std::process::{Child, Command, Output};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use qlab_report::Cell;
use rustix::process::{Pid, Signal, kill_process};

use crate::common::clock::{Stopwatch, wait};

const POLL: Duration = Duration::from_millis(20);
/// Well below the time after which a load generator gives up.
const HOLD_MAX: Duration = Duration::from_secs(5);
/// A load lasts this long after its window, and longer before it. Within this offset, each window meets the loads of all versions.
const OFFSET_MAX: Duration = Duration::from_millis(300);
/// Rows of the same time cannot have used more than the one processor. The rest allows for small offsets.
const PROCESSORS_MAX: f64 = 1.1;

/// The runs of one round.
pub(super) struct Overlap {
    /// The runs whose load has not begun, and those whose load has not ended.
    awaited: [AtomicUsize; 2],
    may_stop: bool,
    since: Stopwatch,
}

impl Overlap {
    pub(super) fn of(runs: usize, may_stop: bool) -> Self {
        Self { awaited: [runs; 2].map(AtomicUsize::new), may_stop, since: Stopwatch::start() }
    }

    /// Carries out one of the runs. Also returns when its load has ended, if one was seen.
    pub(super) fn run(&self, command: &mut Command) -> io::Result<(Output, Option<Duration>)> {
        let (stdout, stderr) = (tempfile::tempfile()?, tempfile::tempfile()?);
        let mut child = command.stdout(stdout.try_clone()?).stderr(stderr.try_clone()?).spawn()?;
        let mut load = None;
        while load.is_none() && child.try_wait()?.is_none() {
            wait(POLL);
            load = load_thread(&child);
        }
        self.hold(&mut child, &self.awaited[0])?;
        while load.as_ref().is_some_and(|thread| thread.exists()) && child.try_wait()?.is_none() {
            wait(POLL);
        }
        let end = load.map(|_| self.since.elapsed());
        self.hold(&mut child, &self.awaited[1])?;
        Ok((Output { status: child.wait()?, stdout: written(stdout)?, stderr: written(stderr)? }, end))
    }

    fn hold(&self, child: &mut Child, awaited: &AtomicUsize) -> io::Result<()> {
        if awaited.fetch_sub(1, Ordering::SeqCst) > 1 && self.may_stop && child.try_wait()?.is_none() {
            let held = Stopwatch::start();
            kill_process(Pid::from_child(child), Signal::STOP)?;
            while awaited.load(Ordering::SeqCst) > 0 && held.elapsed() < HOLD_MAX {
                wait(POLL);
            }
            kill_process(Pid::from_child(child), Signal::CONT)?;
        }
        Ok(())
    }
}

fn load_thread(child: &Child) -> Option<PathBuf> {
    let mut threads = fs::read_dir(format!("/proc/{}/task", child.id())).ok()?.flatten().map(|it| it.path());
    threads.find(|thread| fs::read(thread.join("comm")).is_ok_and(|name| name == b"load\n"))
}

fn written(mut file: File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Whether loads that have ended at these times had different windows.
pub(super) fn are_apart(ends: &[Option<Duration>]) -> bool {
    let seen = || ends.iter().flatten();
    seen().max().zip(seen().min()).is_some_and(|(last, first)| *last - *first > OFFSET_MAX)
}

/// Whether the rows have used more processor time than one processor has in one window.
pub(super) fn exceed_one_processor<'a>(rows: impl Iterator<Item = &'a Cell>) -> bool {
    rows.filter_map(|row| Some(row.cpu_us_per_op? * row.throughput_per_s? / 1e6)).sum::<f64>()
        > PROCESSORS_MAX
}

/// For each arm and each round so far, how long before the last load its own would have ended with equal warm-ups.
#[derive(Debug, Default)]
pub(super) struct Leads([Vec<Duration>; 4]);

impl Leads {
    /// What each arm adds to its warm-up: its lower median.
    pub(super) fn delays(&self) -> [Duration; 4] {
        self.0
            .each_ref()
            .map(|leads| leads.get(leads.len().saturating_sub(1) / 2).copied().unwrap_or_default())
    }

    /// Notes a round that had the present delays.
    pub(super) fn note(&mut self, ends: [Option<Duration>; 4]) {
        let undelayed = |(end, delay): (Option<Duration>, _)| Some(end?.saturating_sub(delay));
        let ends = Vec::from_iter(ends.into_iter().zip(self.delays()).map(undelayed));
        let last = ends.iter().flatten().max();
        for (leads, end) in self.0.iter_mut().zip(&ends) {
            leads.extend(last.zip(*end).map(|(last, end)| *last - end));
            leads.sort_unstable();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_that_is_always_late_costs_one_round_and_so_does_a_later_accident() {
        let mut leads = Leads::default();
        let apart = [3900, 3900, 6000, 3900].map(|new_ms| {
            let (ends_ms, delays) = ([3000, 3050, new_ms, 2800], leads.delays());
            let ends = std::array::from_fn(|arm| Some(Duration::from_millis(ends_ms[arm]) + delays[arm]));
            leads.note(ends);
            are_apart(&ends)
        });
        assert_eq!(apart, [true, false, true, false]);
    }
}
