//! Starts an agent on another host machine.

use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use rustix::process::{Pid, Signal, kill_process_group};

use super::{Host, PLACEHOLDER, lock};
use crate::agent::{Readiness, Report, copies};
use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;
use crate::common::log::without_backtraces;
use crate::common::ports::Ports;
use crate::common::{child, code, console};

/// Longest time until a shell that has answered once does so again.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);
/// Time after which a note says that a launcher is still awaited. It is awaited for at least so long.
const SLOW_START: Duration = Duration::from_secs(10);
/// Longest time in which no further part of this program is copied. The launcher's buffers may hold megabytes.
const COPY_TIME_MAX: Duration = Duration::from_secs(120);
const COPY_PART_BYTES: usize = 64 << 10;
/// Longest time that a launcher may take to end after a signal.
const TERM_TIME_MAX: Duration = Duration::from_secs(1);
/// Longest time for which a wait ignores an interrupt.
const INTERRUPT_CHECK: Duration = Duration::from_millis(50);
/// Lines of a launcher's error messages that are shown.
const LINES_SHOWN: usize = 3;
/// Advice for the error messages of launchers, shells and agents that contain these words; the first match counts.
const ADVICE: [(&str, &str); 15] = [
    (
        TURNED_AWAY,
        "an SSH server on the way refuses logins for now: raise its MaxStartups, or try again later",
    ),
    (
        "GLIBC_",
        "its C library is too old for this program: build this commit there, and name the result as its `program` in a hosts file",
    ),
    ("unexpected argument", "its `program` is of another commit: build this one there"),
    ("Permission denied (", "add your key to its authorized_keys, or load it with ssh-add"),
    ("Host key verification failed", "connect to it once with ssh, to check and accept its key"),
    (
        "Connection refused",
        "start an SSH server there, or name its port in the launcher: ssh -o BatchMode=yes -p PORT {host}",
    ),
    ("timed out", "check that it runs, and that no firewall blocks connections to it"),
    (
        "Permission denied",
        "programs must be allowed in its folder, which may be mounted with noexec: name another one in a hosts file",
    ),
    (
        "is not an executable file",
        "move it away; if its folder is mounted with noexec, name another one in a hosts file",
    ),
    ("belongs to another user", "name another folder in a hosts file"),
    ("cannot execute", OTHER_PROCESSOR),
    ("Exec format error", OTHER_PROCESSOR),
    ("Could not resolve", "check its name"),
    ("No route to host", "check its address, and that it runs"),
    ("No space left", "make space there, or name another folder in a hosts file"),
];
/// What SSH says if a server has too many logins in progress.
const TURNED_AWAY: &str = "kex_exchange_identification";
/// Pauses before a launcher that was turned away is started again.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(2)];
const OTHER_PROCESSOR: &str = "it has another CPU than this host: build this commit there, and name the result as its `program` in a hosts file";
/// Makes the shell of a host machine the agent.
const SCRIPT: &str = include_str!("agent.sh");
/// Marks the lines that this script writes. Login scripts may write others.
const MARK: &str = "qlab:";

/// How agents are started.
pub(super) struct Launcher {
    words: Vec<String>,
    /// This program, and the name of its copies.
    program: Vec<u8>,
    copy: String,
    /// See [`Self::packed`].
    packed: OnceLock<Vec<u8>>,
    ports: Option<Ports>,
    /// Longest wait for a host machine, at the start and after a break.
    pub(super) patience: Duration,
}

/// A launcher's process whose agent is ready.
pub(super) struct Connection {
    pub(super) launcher: Process,
    pub(super) orders: ChildStdin,
    pub(super) output: Output,
    pub(super) ready: Readiness,
}

/// A launcher's process, until it is killed.
pub(super) struct Process(Mutex<Option<Child>>);

/// What a launcher writes.
pub(super) struct Output {
    pub(super) lines: Receiver<String>,
    /// Since its last byte.
    silence: Arc<Mutex<Stopwatch>>,
    /// Its last error messages, the latest first.
    errors: Arc<Mutex<VecDeque<String>>>,
}

/// A standard output that notes when it was last read.
struct Heard(ChildStdout, Arc<Mutex<Stopwatch>>);

/// A launcher's process before its agent is ready.
struct Starting<'a> {
    host: &'a Host,
    launcher: Process,
    output: Output,
    interrupt: &'a Interrupt,
}

impl Launcher {
    pub(super) fn new(words: Vec<String>, ports: Option<Ports>, patience: Duration) -> anyhow::Result<Self> {
        let program = std::fs::read("/proc/self/exe").context("cannot read this program")?;
        let copy = copies::name(blake3::hash(&program));
        Ok(Self { words, copy, program, packed: OnceLock::new(), ports, patience })
    }

    /// The program for a host machine with gzip: a line with the number of bytes that follow, and those.
    fn packed(&self) -> &[u8] {
        self.packed.get_or_init(|| {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::new(3));
            let packed = encoder.write_all(&self.program).and_then(|()| encoder.finish());
            let packed = packed.expect("writing to memory does not fail");
            [format!("{}\n", packed.len()).into_bytes(), packed].concat()
        })
    }

    /// Starts the agent, after copying this program to the host machine if necessary. A scheduler may take `patience` to start the shell.
    pub(super) fn start(
        &self,
        host: &Host,
        patience: Duration,
        interrupt: &Interrupt,
    ) -> anyhow::Result<Connection> {
        for pause in RETRY_PAUSES {
            match self.start_once(host, patience, interrupt) {
                Err(error) if error.to_string().contains(TURNED_AWAY) => wait(pause),
                started => return started,
            }
        }
        self.start_once(host, patience, interrupt)
    }

    fn start_once(
        &self,
        host: &Host,
        patience: Duration,
        interrupt: &Interrupt,
    ) -> anyhow::Result<Connection> {
        let (starting, mut orders) = Starting::shell(host, &self.words, interrupt)?;
        let ready = starting.agent(self, &mut orders, patience.max(SLOW_START));
        let Starting { launcher, output, .. } = starting;
        match ready {
            Ok(ready) => Ok(Connection { launcher, orders, output, ready }),
            Err(error) => {
                // With its input closed, the shell removes an incomplete copy.
                drop(orders);
                let errors = output.errors();
                launcher.kill();
                bail!("host {}: {error:#}{errors}", host.name)
            }
        }
    }

    /// The script with its variables. Paths are quoted, because they may contain any character.
    fn script(&self, host: &Host) -> String {
        let [folder, own] = [&host.data, &host.program].map(|path| {
            path.as_ref().map(|path| path.display().to_string().replace('\'', r"'\''")).unwrap_or_default()
        });
        let options = [
            Some(format!("--commit={}", code::commit_and_changes())),
            host.cores.as_ref().map(|cores| format!("--cores={cores}")),
            host.reached_at().map(|address| format!("--address={address}")),
            host.listen.map(|address| format!("--listen={address}")),
            self.ports.map(|ports| format!("--ports={ports}")),
        ];
        let (options, name, bytes) =
            (Vec::from_iter(options.into_iter().flatten()).join(" "), &self.copy, self.program.len());
        format!("folder='{folder}' own='{own}' name={name} bytes={bytes} options='{options}'\n{SCRIPT}")
    }
}

impl<'a> Starting<'a> {
    /// Starts a shell on the host machine.
    fn shell(
        host: &'a Host,
        launcher: &[String],
        interrupt: &'a Interrupt,
    ) -> anyhow::Result<(Self, ChildStdin)> {
        let words: Vec<String> = launcher.iter().map(|word| word.replace(PLACEHOLDER, &host.name)).collect();
        let [program, arguments @ ..] = &words[..] else { bail!("the launcher is empty") };
        let mut command = child::command(program);
        if std::env::var_os("SSH_ASKPASS").is_none() {
            // A launcher cannot read from the terminal. With these, SSH fails with its reason instead of waiting for an answer,
            // also without BatchMode.
            command.env("SSH_ASKPASS", "false").env("SSH_ASKPASS_REQUIRE", "force");
        }
        let mut launcher = command
            .args(arguments)
            .arg("sh")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // In a process group of its own: Ctrl-C is for the laboratory, which then ends its agents in order.
            .process_group(0)
            .spawn()
            .with_context(|| format!("cannot start the launcher {program}"))?;
        let orders = launcher.stdin.take().context("a launcher has no standard input")?;
        let (sender, lines) = mpsc::channel();
        let output =
            Output { lines, silence: Arc::new(Mutex::new(Stopwatch::start())), errors: Arc::default() };
        let heard = Heard(
            launcher.stdout.take().context("a launcher has no standard output")?,
            output.silence.clone(),
        );
        std::thread::spawn(move || lines_of(heard).try_for_each(|line| sender.send(line)));
        let (last, messages) = (output.errors.clone(), launcher.stderr.take());
        std::thread::spawn(move || {
            for line in without_backtraces(messages.into_iter().flat_map(lines_of)) {
                let mut last = lock(&last);
                last.truncate(LINES_SHOWN - 1);
                last.push_front(line);
            }
        });
        Ok((Self { host, launcher: Process(Mutex::new(Some(launcher))), output, interrupt }, orders))
    }

    fn agent(
        &self,
        launcher: &Launcher,
        orders: &mut ChildStdin,
        patience: Duration,
    ) -> anyhow::Result<Readiness> {
        ensure!(orders.write_all(launcher.script(self.host).as_bytes()).is_ok(), "the launcher has ended");
        let since = Mutex::new(Stopwatch::start());
        let mut answer = self.answer(&since, SLOW_START)?;
        if answer.is_none() && patience > SLOW_START {
            let (name, errors) = (&self.host.name, self.output.errors());
            console::note(format!(
                "host {name} has not answered yet, and is awaited for {patience:?}{errors}"
            ));
            answer = self.answer(&since, patience)?;
        }
        let answer = answer.with_context(|| {
            format!(
                "no answer after {patience:?}: check that the launcher starts a command there without asking anything, or raise \
                 --wait-for-hosts"
            )
        })?;
        match &answer[..] {
            "send" => self.copy(&launcher.program, orders)?,
            "send-gzip" => self.copy(launcher.packed(), orders)?,
            _ => {}
        }
        let since = Mutex::new(Stopwatch::start());
        while let Some(line) = self.line(&since, ANSWER_TIME_MAX)? {
            if let Ok(Report::Ready(ready)) = serde_json::from_str(&line) {
                return Ok(*ready);
            }
        }
        bail!("the agent has not started after {ANSWER_TIME_MAX:?}")
    }

    fn copy(&self, program: &[u8], orders: &mut ChildStdin) -> anyhow::Result<()> {
        let since = Mutex::new(Stopwatch::start());
        std::thread::scope(|scope| {
            let write = |part| orders.write_all(part).map(|()| *lock(&since) = Stopwatch::start());
            scope.spawn(|| program.chunks(COPY_PART_BYTES).try_for_each(write));
            let copied = match self.answer(&since, COPY_TIME_MAX) {
                Ok(Some(_)) => return Ok(()),
                Ok(None) => anyhow!("nothing has passed for {COPY_TIME_MAX:?}"),
                Err(error) => error,
            };
            // The thread may wait for room in the pipe.
            self.launcher.kill();
            Err(copied.context("cannot copy this program"))
        })
    }

    /// The next answer of the script; `None` if `since` reaches `time_max` before.
    fn answer(&self, since: &Mutex<Stopwatch>, time_max: Duration) -> anyhow::Result<Option<String>> {
        while let Some(line) = self.line(since, time_max)? {
            if let Some((_, answer)) = line.rsplit_once(MARK) {
                return Ok(Some(answer.to_owned()));
            }
        }
        Ok(None)
    }

    fn line(&self, since: &Mutex<Stopwatch>, time_max: Duration) -> anyhow::Result<Option<String>> {
        while lock(since).elapsed() < time_max {
            ensure!(!self.interrupt.is_requested(), "interrupted");
            match self.output.lines.recv_timeout(INTERRUPT_CHECK) {
                Ok(line) => return Ok(Some(line)),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => bail!("the agent could not be started"),
            }
        }
        Ok(None)
    }
}

impl Process {
    /// Ends it with its helpers, such as the connection to a jump host. These get a signal that they can handle.
    pub(super) fn kill(&self) {
        if let Some(mut launcher) = lock(&self.0).take() {
            let _ = kill_process_group(Pid::from_child(&launcher), Signal::TERM);
            let waited = Stopwatch::start();
            while launcher.try_wait().is_ok_and(|ended| ended.is_none()) && waited.elapsed() < TERM_TIME_MAX {
                wait(Duration::from_millis(2));
            }
            let _ = launcher.kill();
            let _ = launcher.wait();
        }
    }
}

impl Output {
    /// The time since its last byte.
    pub(super) fn silence(&self) -> Duration {
        lock(&self.silence).elapsed()
    }

    /// Its last error messages, each on a line, with advice for those that need it.
    pub(super) fn errors(&self) -> String {
        // The messages arrive on another pipe than the end of the output.
        wait(Duration::from_millis(100));
        let lines: String = lock(&self.errors).iter().rev().map(|line| format!("\n  | {line}")).collect();
        let advice = ADVICE.iter().find(|(message, _)| lines.contains(message));
        lines.clone() + &advice.map(|(_, advice)| format!("\n{advice}")).unwrap_or_default()
    }
}

impl Read for Heard {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).inspect(|_| *lock(&self.1) = Stopwatch::start())
    }
}

/// The lines that a launcher writes. Login scripts may write text that is not UTF-8.
fn lines_of(output: impl Read) -> impl Iterator<Item = String> {
    let lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
    lines.map(|line| String::from_utf8_lossy(&line).trim_end().to_owned())
}
