//! The replica processes of a model: the functions that a real replica runs, each on a seat of its own.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::time::Duration;

use anyhow::{Context, bail};
use qlab_os::model::{self, Launch, Process, census};

use super::processes::write_files;
use super::{Order, ProcessName, Report, Signal, Start};
use crate::model::seat_of;
use crate::registry::Registry;

/// The replicas of one cluster. Dropping them kills them.
pub(crate) struct Modelled {
    dir: PathBuf,
    reports: Sender<Report>,
    running: BTreeMap<ProcessName, Process>,
    spinning: Vec<Process>,
}

impl Modelled {
    pub(crate) const fn new(dir: PathBuf, reports: Sender<Report>) -> Self {
        Self { dir, reports, running: BTreeMap::new(), spinning: Vec::new() }
    }

    pub(crate) fn carry_out(&mut self, order: Order) -> anyhow::Result<()> {
        match order {
            Order::Start(start) => self.start(*start)?,
            Order::Tell { process, line } => _ = self.running.get(&process).map(|it| it.tell(line)),
            Order::Signal { node, signal: Signal::Kill } => self.running.retain(|name, _| name.node != node),
            Order::Signal { node, signal } => {
                let mut own = self.running.iter().filter(|(name, _)| name.node == node).peekable();
                own.peek().with_context(|| format!("replica {node} does not run"))?;
                own.for_each(|(_, process)| process.set_paused(signal == Signal::Pause));
            }
            Order::Spin { threads } => {
                let mut seats =
                    Vec::from_iter(model::seats().into_iter().take(self.running.len()).enumerate());
                seats.dedup_by_key(|(_, seat)| seat.cores.clone());
                self.spinning =
                    seats.iter().flat_map(|(seat, _)| (0..threads).map(|_| spin(*seat))).collect();
            }
            Order::End => {
                self.running.clear();
                let error = std::fs::remove_dir_all(&self.dir).err();
                let error = error.map(|error| format!("cannot remove {}: {error}", self.dir.display()));
                let _ = self.reports.send(Report::Removed { error });
            }
            _ => bail!("a model runs only the laboratory's own replicas"),
        }
        Ok(())
    }

    fn start(&mut self, mut start: Start) -> anyhow::Result<()> {
        // All processes of a model have the same working directory.
        for path in [&mut start.config.identity, &mut start.config.data] {
            *path = std::path::absolute(self.dir.join(&path))?;
        }
        let (path, process, incarnation) =
            (write_files(&self.dir, &start)?, start.process, start.incarnation);
        let entry = Registry::installed().find(&start.config.system)?;
        let serve = if start.is_byzantine { entry.serve_byzantine } else { entry.serve };
        let (said, ended) = (self.reports.clone(), self.reports.clone());
        let launch = Launch {
            seat: seat_of(process.node, process.group, start.config.replicas.len()),
            // The replica reports its error itself.
            main: Box::new(move || {
                let _ = qlab_host::process::run(&path, |config| serve(config).inspect_err(count_file_error));
            }),
            on_line: Box::new(move |line| {
                if let Some(report) = qlab_workloads::lines::report(&line) {
                    let _ = said.send(Report::Said { process, incarnation, report });
                }
            }),
            on_end: Box::new(move |has_panicked| {
                let how = if has_panicked { "it panicked" } else { "it returned" }.to_owned();
                let _ = ended.send(Report::Ended { process, incarnation, how });
            }),
        };
        self.running.insert(process, Process::start(launch));
        Ok(())
    }
}

/// The report of an error is text, which does not show whether this machine has caused it.
fn count_file_error(error: &anyhow::Error) {
    if error.chain().any(census::is_real_error) {
        census::report(|census| census.file_errors += 1);
    }
}

/// A process that keeps a core busy.
fn spin(seat: usize) -> Process {
    let main = Box::new(|| {
        loop {
            model::compute(Duration::from_secs(1));
        }
    });
    Process::start(Launch { seat, main, on_line: Box::new(drop), on_end: Box::new(drop) })
}
