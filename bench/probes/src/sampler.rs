//! Samples the stacks of running threads with `perf`.
//!
//! Each sample has a copy of the top of its stack, which `perf script` unwinds after the window. So the program needs neither frame pointers
//! nor debug information, and costs nothing while it is not sampled. The samples stay in memory, away from the disk of the journals.

mod components;
mod script;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, ErrorKind, Read, Seek, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use qlab_report::format::profile::Component;
use rustix::fs::{MemfdFlags, memfd_create};
use serde::{Deserialize, Serialize};

/// The CPU time between two samples of a thread. It is no multiple of a timer's period.
const PERIOD_MIN: Duration = Duration::from_micros(1_999);
/// A long window, or a large host, has a longer period. So many samples take 170 MB, and four seconds to unwind.
const SAMPLES_MAX: u32 = 10_000;
/// Callers that lie deeper in the stack are unknown.
const STACK_BYTES: u32 = 16 << 10;
/// The threads of a replica that can be busy: its loop and its journal.
const BUSY_THREADS: usize = 2;

/// The samples of one thread that have the same callers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stack {
    /// The thread and its functions from the outermost, with semicolons between them. Those of the kernel end with `_[k]`.
    pub folded: String,
    /// The component that the time counts for.
    pub component: Component,
    /// The CPU time that the samples stand for.
    pub time_ns: u64,
}

/// A `perf record` that is ready. It ends with its threads, or when this is dropped.
#[derive(Debug)]
pub struct Sampler {
    /// Takes commands on its standard input.
    perf: Child,
    messages: BufReader<ChildStderr>,
    samples: File,
    period: Duration,
}

impl Sampler {
    /// Fails, with the remedy, unless this process can sample its own threads in the kernel too.
    pub fn check() -> anyhow::Result<()> {
        // If it may not, `perf` leaves out the kernel silently, unless nothing else is asked for.
        Self::start("cpu-clock:k", ["--tid", &this_thread()], PERIOD_MIN)?.stacks().map(drop)
    }

    /// For all threads of these processes, in a window of this length.
    pub fn of_processes(ids: &[u32], window: Duration) -> anyhow::Result<Self> {
        let busy = std::thread::available_parallelism()?.get().min(BUSY_THREADS * ids.len());
        let list = Vec::from_iter(ids.iter().map(u32::to_string)).join(",");
        Self::start("cpu-clock", ["--pid", &list], PERIOD_MIN.max(window * busy as u32 / SAMPLES_MAX))
    }

    /// The same for the calling thread, which is one of so many that have a sampler each.
    pub fn of_this_thread(window: Duration, threads: u32) -> anyhow::Result<Self> {
        Self::start("cpu-clock", ["--tid", &this_thread()], PERIOD_MIN.max(window * threads / SAMPLES_MAX))
    }

    fn start(event: &str, target: [&str; 2], period: Duration) -> anyhow::Result<Self> {
        let samples = File::from(memfd_create("samples", MemfdFlags::CLOEXEC)?);
        let mut command = perf("record");
        command.args(["--event", event, "--count", &period.as_nanos().to_string()]).args(target);
        command.args(["--call-graph", &format!("dwarf,{STACK_BYTES}"), "--output", "-"]);
        command.args([
            "--delay=-1",
            "--control=fd:0,2",
            "--no-buildid",
            "--no-buildid-cache",
            "--no-bpf-event",
        ]);
        let mut perf = match command.stdin(Stdio::piped()).stdout(samples.try_clone()?).spawn() {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                bail!(
                    "perf is not installed: install linux-perf (Debian), linux-tools-generic (Ubuntu) or perf"
                )
            }
            started => started.context("cannot start perf")?,
        };
        let messages = BufReader::new(perf.stderr.take().expect("it is a pipe"));
        let mut sampler = Self { perf, messages, samples, period };
        sampler.tell("ping");
        // The acknowledgement ends with a null byte. Without one, perf has ended.
        let mut said = Vec::new();
        sampler.messages.read_until(0, &mut said)?;
        ensure!(
            said.ends_with(b"ack\n\0"),
            "perf cannot sample. It must be 5.12 or later, and be allowed to: run `sudo sysctl kernel.perf_event_paranoid=1`, \
             and give a container `--cap-add PERFMON`. It says: {}",
            excerpt(&said)
        );
        Ok(sampler)
    }

    /// Begins the samples, without waiting for that.
    pub fn begin(&mut self) {
        self.tell("enable");
    }

    /// Ends them, without waiting for that.
    pub fn end(&mut self) {
        // Its input stays open: perf 6.1 fails if that closes.
        self.tell("stop");
    }

    /// If perf has ended, [`stacks`](Self::stacks) says why.
    fn tell(&mut self, command: &str) {
        if let Some(commands) = &mut self.perf.stdin {
            let _ = commands.write_all(format!("{command}\n").as_bytes());
        }
    }

    /// The stacks by the id of their process. This takes a core for seconds.
    pub fn stacks(mut self) -> anyhow::Result<BTreeMap<u32, Vec<Stack>>> {
        self.end();
        let mut said = Vec::new();
        self.messages.read_to_end(&mut said)?;
        ensure!(self.perf.wait()?.success(), "perf record has failed: {}", excerpt(&said));
        self.samples.rewind()?;
        let mut command = perf("script");
        command.args(["--input", "-", "--fields", script::FIELDS, "--no-inline", "--no-demangle"]);
        let output = command.stdin(self.samples.try_clone()?).output().context("cannot start perf")?;
        ensure!(output.status.success(), "perf script has failed: {}", excerpt(&output.stderr));
        script::stacks(&String::from_utf8_lossy(&output.stdout), self.period.as_nanos() as u64)
    }
}

impl Drop for Sampler {
    fn drop(&mut self) {
        let _ = self.perf.kill();
        let _ = self.perf.wait();
    }
}

/// Without the user's environment, it reads no `~/.perfconfig` and asks no server for symbols. Ctrl-C is for the laboratory.
fn perf(verb: &str) -> Command {
    let mut command = Command::new("perf");
    command.arg(verb).env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command.process_group(0).stderr(Stdio::piped());
    command
}

fn this_thread() -> String {
    rustix::thread::gettid().as_raw_nonzero().to_string()
}

/// The first lines of a message, as one.
fn excerpt(said: &[u8]) -> String {
    const ROUTINE: [&str; 4] = ["", "ack", "Events disabled", "Events enabled"];
    let text = String::from_utf8_lossy(said);
    let lines =
        text.lines().map(|line| line.trim_matches(['\0', ' '])).filter(|line| !ROUTINE.contains(line));
    Vec::from_iter(lines.take(3)).join(" ").replace(char::is_control, " ")
}
