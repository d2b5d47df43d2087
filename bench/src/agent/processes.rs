//! The replica processes of this host machine.
//!
//! Each replica is a process of this program for each group, started with a configuration file. It receives orders on its standard input and
//! reports on its standard output. It ends when these pipes close, so no replica outlives its parent process, however that ends.
//! The members of a product take no orders, and Linux kills them when their parent ends.

mod attending;
mod profiling;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom, Write};
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context, anyhow};
use qlab_host::control;
use qlab_probes::effort::{Effort, EffortMeter};
use qlab_probes::sampler::Sampler;
use qlab_products::product::{Member, Site};
use qlab_transport::Identity;
use rustix::process::{Pid, PidfdFlags, pidfd_open, pidfd_send_signal};

pub use self::attending::Counters;
use super::barrier::Passed;
use super::spinning::Spinning;
use super::{Order, ProcessName, Report, Signal, Start};
use crate::common::child;
use crate::common::clock::{Stopwatch, wait};
use crate::common::cores::Cores;
use crate::common::huge_pages::{SETTING as HUGE_PAGES, TUNABLES};
use crate::common::interference::KernelCounters;
use crate::common::log::without_backtraces;
use crate::common::ports::Lease;
use crate::common::resources::SHARED_MEMORY;
use crate::common::usage::Usage;
use crate::common::work::WorkDir;
use crate::common::{folder, machine};

/// Freed memory that the allocator of a replica keeps.
const KEPT_BYTES: u64 = 256 << 20;
/// The same in a prediction, whose replicas share one allocator. Real replicas do not inherit that.
pub(crate) const ALL_BYTES: u64 = 1 << 40;
/// Longest time that a replica may take to end when ordered to.
const STOP_TIME_MAX: Duration = Duration::from_secs(5);
/// Lines of a replica's log that are reported when it ends.
const LOG_LINES_SHOWN: usize = 5;
/// Bytes at the end of a log that are sent to the laboratory after a failure.
const LOG_BYTES_SENT: u64 = 256 << 10;

/// Where the statuses of replicas go in place of the controller.
type Diversion = Arc<Mutex<Option<Sender<(ProcessName, control::Status)>>>>;

/// The replicas of one cluster on this host machine. Dropping them kills what still runs.
pub struct Processes {
    program: PathBuf,
    dir: PathBuf,
    /// Has the contents of emulated disks.
    in_memory: Option<WorkDir>,
    reports: Sender<Report>,
    running: BTreeMap<ProcessName, Process>,
    /// At the last [`Order::Interference`].
    counters: Option<KernelCounters>,
    effort: EffortMeter,
    sampler: Option<Sampler>,
    spinning: Spinning,
    ports: Vec<Lease>,
    /// Those that have a log.
    started: BTreeSet<ProcessName>,
    diversion: Diversion,
    /// The step after which their clocks were stopped, and the time since all had stopped.
    still_since: Option<(Passed, Stopwatch)>,
}

struct Process {
    /// `None` for the member of a product.
    orders: Option<ChildStdin>,
    /// Its number, which is also that of its group.
    id: u32,
    /// Refers to this process even after it has ended, unlike its number.
    handle: OwnedFd,
    /// Passes its reports on until it ends.
    watcher: JoinHandle<()>,
}

impl Processes {
    /// No processes yet. They will be started from `program`, with `dir` as their folder.
    pub fn new(program: PathBuf, dir: PathBuf, reports: Sender<Report>) -> Self {
        Self {
            program,
            dir,
            in_memory: None,
            reports,
            running: BTreeMap::new(),
            counters: None,
            effort: EffortMeter::default(),
            sampler: None,
            spinning: Spinning::default(),
            ports: Vec::new(),
            started: BTreeSet::new(),
            diversion: Diversion::default(),
            still_since: None,
        }
    }

    /// Carries out an order. What a process does with it is reported later.
    pub fn carry_out(&mut self, order: Order) -> anyhow::Result<()> {
        match order {
            Order::Start(start) => self.start(*start)?,
            Order::Launch { member, listen, incarnation } => self.launch(&member, listen, incarnation)?,
            Order::FindPorts { listen, count } => {
                let ports = (0..count).map(|_| self.lease(listen)).collect::<anyhow::Result<_>>()?;
                self.report(Report::Ports(ports));
            }
            Order::Logs => {
                let logs =
                    self.started.iter().filter_map(|name| Some((*name, end_of(&self.log_path(*name)).ok()?)));
                self.report(Report::Logs(logs.collect()));
            }
            Order::Usage => {
                let usage =
                    self.running.iter().map(|(name, process)| (name.node, Usage::of_group(process.id)));
                self.report(Report::Usage(usage.collect()));
            }
            Order::Tell { process, line } => self.tell(process, &line),
            Order::Signal { node, signal: Signal::Kill } => {
                kill(self.running.extract_if(.., |name, _| name.node == node).map(|(_, it)| it).collect())
            }
            Order::Signal { node, signal: Signal::Pause } => {
                self.signal(node, rustix::process::Signal::STOP)?
            }
            Order::Signal { node, signal: Signal::Resume } => {
                self.signal(node, rustix::process::Signal::CONT)?
            }
            Order::End => {
                let error = self.end().err().map(|error| format!("{error:#}"));
                self.report(Report::Removed { error });
            }
            Order::Interference => {
                let now = KernelCounters::read(&[]);
                let interference = self.counters.as_ref().map(|before| now.since(before));
                self.counters = Some(now);
                self.report(Report::Interference(interference.unwrap_or_default()));
            }
            Order::Effort { patience } => {
                let effort = self.effort(patience);
                self.report(Report::Effort(effort));
            }
            Order::Profile(step) => self.profile(step)?,
            Order::Spin { threads } => self.spinning = Spinning::start(threads),
            // These concern the host machine, not its processes.
            Order::Continue { .. }
            | Order::Close
            | Order::Listen
            | Order::Probe(_)
            | Order::WatchClocks(_)
            | Order::ReadClocks
            | Order::Administer { .. }
            | Order::Call(_)
            | Order::AwaitEnd { .. }
            | Order::Examine
            | Order::Calibrate
            | Order::OfferTransfer
            | Order::TakeTransfer { .. }
            | Order::Load(_)
            | Order::BeginLoad { .. }
            | Order::Witness
            | Order::Pauses
            | Order::TryPerf
            | Order::ProbeSteal
            | Order::Turn(_)
            | Order::Attend(..)
            | Order::EndTurns
            | Order::Settled
            | Order::EndLoad => {}
        }
        Ok(())
    }

    fn report(&self, report: Report) {
        let _ = self.reports.send(report);
    }

    fn effort(&mut self, patience: Option<Duration>) -> Effort {
        self.effort.read(&Vec::from_iter(self.running.values().map(|process| process.id)), patience)
    }

    fn divert_statuses(&self, to: Option<Sender<(ProcessName, control::Status)>>) {
        *self.diversion.lock().unwrap_or_else(PoisonError::into_inner) = to;
    }

    fn lease(&mut self, address: IpAddr) -> anyhow::Result<u16> {
        let lease = Lease::new(address).with_context(|| format!("cannot find a free port at {address}"))?;
        Ok(self.ports.push_mut(lease).port())
    }

    fn start(&mut self, mut start: Start) -> anyhow::Result<()> {
        let listen = &mut start.config.listen;
        let failed = || format!("cannot find a free port at {}", listen.ip());
        if listen.port() == 0
            && let Some(lease) = Lease::for_replica(listen.ip()).with_context(failed)?
        {
            listen.set_port(self.ports.push_mut(lease).port());
        }
        if let Some(groups) = start.cores_among {
            start.config.sizing.cores =
                cores_of(start.process.group.into(), groups.into(), &Cores::allowed());
        }
        if start.config.emulated_disk.is_some() && start.config.sizing.may_restart {
            let folder =
                self.in_memory.take().map_or_else(|| WorkDir::create(Path::new(SHARED_MEMORY)), Ok)?;
            start.config.data = self.in_memory.insert(folder).path().join(&start.config.data);
        }
        let (Start { process, incarnation, is_byzantine, .. }, dir) = (&start, &self.dir);
        let path = write_files(dir, &start)?;
        let mut command = child::command(&self.program);
        command
            .arg(if *is_byzantine { "byzantine-replica" } else { "replica" })
            .arg(path)
            .current_dir(dir)
            .env(
                TUNABLES,
                std::env::var_os(TUNABLES)
                    .filter(|set| *set != *allocator_settings(ALL_BYTES))
                    .unwrap_or_else(|| allocator_settings(KEPT_BYTES).into()),
            )
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        self.spawn(command, *process, *incarnation)
    }

    fn launch(&mut self, member: &Member, listen: IpAddr, incarnation: u32) -> anyhow::Result<()> {
        let (system, node) = (&member.system, u16::try_from(member.number)?);
        let name = ProcessName { node, group: 0 };
        let dir = std::path::absolute(self.dir.join(format!("member-{node}")))?;
        fs::create_dir_all(&dir).with_context(|| format!("cannot create the folder {}", dir.display()))?;
        let site = Site { dir: &dir, free_bytes: machine::free_disk_bytes(&dir).unwrap_or_default() };
        let launch = (qlab_products::find_product(system)
            .with_context(|| format!("{system} is no product"))?
            .launch)(member, &site, listen)
        .map_err(|reason| anyhow!("cannot start {system}: {reason}"))?;
        for (name, content) in &launch.files {
            let path = dir.join(name);
            path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, content))?;
        }
        let mut command = child::command(&self.program);
        command.arg("die-with-parent").args(&launch.command).current_dir(dir);
        command.stdin(Stdio::null()).stdout(open_log(&self.log_path(name))?);
        launch.hidden_variables.iter().for_each(|name| _ = command.env_remove(name));
        self.spawn(command, name, incarnation)
    }

    fn log_path(&self, name: ProcessName) -> PathBuf {
        log_path(&self.dir, name)
    }

    fn spawn(&mut self, mut command: Command, name: ProcessName, incarnation: u32) -> anyhow::Result<()> {
        folder::await_pause();
        let log_path = self.log_path(name);
        self.started.insert(name);
        // In a process group of its own: Ctrl-C is for the laboratory, which then ends its replicas in order.
        let child = command.stderr(open_log(&log_path)?).process_group(0).spawn();
        let mut child = child.with_context(|| format!("cannot start {}", self.program.display()))?;
        let (orders, id, reports) = (child.stdin.take(), child.id(), self.reports.clone());
        let handle = pidfd_open(Pid::from_child(&child), PidfdFlags::empty())
            .context("cannot watch a replica's process: pidfd_open needs Linux 5.3 or later, and a sandbox must allow it")?;
        let diversion = self.diversion.clone();
        let watcher =
            std::thread::spawn(move || watch(child, &log_path, (name, incarnation), &reports, &diversion));
        self.running.insert(name, Process { orders, id, handle, watcher });
        Ok(())
    }

    /// A process that has ended gets no more lines; that it has ended is reported.
    fn tell(&mut self, name: ProcessName, line: &str) {
        if let Some(orders) = self.running.get_mut(&name).and_then(|process| process.orders.as_mut()) {
            let _ = writeln!(orders, "{line}");
        }
    }

    fn signal(&self, node: u16, signal: rustix::process::Signal) -> anyhow::Result<()> {
        let mut own = self.running.iter().filter(|(name, _)| name.node == node).peekable();
        own.peek().with_context(|| format!("replica {node} does not run"))?;
        own.try_for_each(|(name, process)| {
            pidfd_send_signal(&process.handle, signal).with_context(|| format!("cannot signal {name}"))
        })
    }

    /// Ends every process, and removes the folder.
    fn end(&mut self) -> anyhow::Result<()> {
        self.spinning = Spinning::default();
        let stop = serde_json::to_string(&control::Order::Stop)?;
        Vec::from_iter(self.running.keys().copied()).into_iter().for_each(|name| self.tell(name, &stop));
        let waited = Stopwatch::start();
        while self.running.values().any(|process| process.orders.is_some() && !process.watcher.is_finished())
            && waited.elapsed() < STOP_TIME_MAX
        {
            wait(Duration::from_millis(2));
        }
        self.kill_all();
        self.ports.clear();
        self.in_memory = None;
        match folder::remove(&self.dir) {
            // No replica has run on this host machine.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.with_context(|| format!("cannot remove {}", self.dir.display())),
        }
    }

    fn kill_all(&mut self) {
        kill(std::mem::take(&mut self.running).into_values().collect());
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.kill_all();
    }
}

/// Kills those that still run, all at once, and waits for their ends.
fn kill(processes: Vec<Process>) {
    processes
        .iter()
        .for_each(|process| _ = pidfd_send_signal(&process.handle, rustix::process::Signal::KILL));
    processes.into_iter().for_each(|process| _ = process.watcher.join());
}

/// The processors of a group: an equal part of its own, and those that are left over.
fn cores_of(group: usize, groups: usize, allowed: &[usize]) -> Vec<usize> {
    let each = allowed.len() / groups;
    [&allowed[group * each..][..each], &allowed[groups * each..]].concat()
}

/// Makes the allocator keep so much freed memory, and take new memory in large pieces of huge pages. That saves page faults in a
/// saturated replica.
///
/// A thread's cache holds about 1 MiB at most. A larger one acts as a slow leak: it takes the small pieces that `realloc` leaves, and never
/// merges them. The many small blocks that a burst frees go to the fast bins, which are merged.
pub(crate) fn allocator_settings(kept_bytes: u64) -> String {
    format!(
        "{HUGE_PAGES}:glibc.malloc.top_pad=16777216:glibc.malloc.mmap_threshold=33554432:\
         glibc.malloc.trim_threshold={kept_bytes}:glibc.malloc.tcache_count=32:glibc.malloc.mxfast=160"
    )
}

/// Writes the key and the configuration of a replica, and returns the path of the latter.
pub(super) fn write_files(dir: &Path, Start { process, config, key, .. }: &Start) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(dir).with_context(|| format!("cannot create the folder {}", dir.display()))?;
    if let Some(key) = key {
        Identity::from_pem(key.as_bytes())?.save(&dir.join(&config.identity))?;
    }
    // An absolute path, which also shows in a list of processes where a replica belongs.
    let path = std::path::absolute(dir.join(format!("replica-{}.json", process.stem())))?;
    fs::write(&path, serde_json::to_string_pretty(config)?)?;
    Ok(path)
}

/// Passes the reports of a replica on, and reports its end.
fn watch(
    mut child: Child,
    log: &Path,
    (process, incarnation): (ProcessName, u32),
    reports: &Sender<Report>,
    diversion: &Diversion,
) {
    let output = child.stdout.take().into_iter().flat_map(|output| BufReader::new(output).lines());
    for line in output.map_while(Result::ok) {
        let Some(report) = qlab_workloads::lines::report(&line) else { continue };
        match (report, &*diversion.lock().unwrap_or_else(PoisonError::into_inner)) {
            (control::Report::Status(status), Some(turn)) => _ = turn.send((process, *status)),
            (report, _) => _ = reports.send(Report::Said { process, incarnation, report }),
        }
    }
    let status = child.wait().map_or_else(|error| error.to_string(), |status| status.to_string());
    let _ = reports.send(Report::Ended {
        process,
        incarnation,
        how: status + &last_lines(&fs::read_to_string(log).unwrap_or_default()),
    });
}

/// The log of a replica in the folder of its cluster.
pub(crate) fn log_path(dir: &Path, name: ProcessName) -> PathBuf {
    dir.join(format!("replica-{}.log", name.stem()))
}

fn open_log(path: &Path) -> std::io::Result<File> {
    File::options().create(true).append(true).open(path)
}

fn end_of(log: &Path) -> std::io::Result<String> {
    let (mut file, mut bytes) = (File::open(log)?, Vec::new());
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(LOG_BYTES_SENT)))?;
    file.take(LOG_BYTES_SENT).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The end of a log, for the end of an error message.
pub(crate) fn last_lines(log: &str) -> String {
    let lines: Vec<&str> = without_backtraces(log.lines()).collect();
    lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].iter().map(|line| format!("\n  | {line}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_have_cores_of_their_own_and_share_the_rest() {
        let of = |groups: usize| {
            Vec::from_iter((0..groups).map(|group| cores_of(group, groups, &[1, 3, 5, 7, 9])))
        };
        assert_eq!(of(2), [[1, 3, 9], [5, 7, 9]]);
        assert_eq!(of(5), [[1], [3], [5], [7], [9]]);
        assert_eq!(of(6), [[1, 3, 5, 7, 9]; 6]);
    }
}
