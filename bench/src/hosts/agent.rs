//! The connection to the agent on another host machine.

use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdin, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};

use super::{Host, PLACEHOLDER};
use crate::agent::{CONTINUE_INTERVAL, Order, Readiness, Report, copies, split_berth};
use crate::common::child;
use crate::common::clock::{Stopwatch, wait};
use crate::common::log::without_backtraces;

/// Longest time until a host machine answers.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Longest time that a host machine may take to examine itself: its disk, timers and QUIC have 5 to 20 seconds each.
const EXAMINATION_TIME_MAX: Duration = Duration::from_secs(60);
/// Longest time for copying this program to a host machine.
const COPY_TIME_MAX: Duration = Duration::from_secs(120);
/// Longest time that an agent may take to end. Replicas that do not end in time take five seconds of it.
const END_TIME_MAX: Duration = Duration::from_secs(7);
/// Lines of a launcher's error messages that are shown.
const LINES_SHOWN: usize = 3;
/// Advice for the error messages of launchers, shells and agents that contain these words; the first match counts.
const ADVICE: [(&str, &str); 14] = [
    (
        TURNED_AWAY,
        "an SSH server on the way refuses logins for now: raise its MaxStartups, or try again later",
    ),
    (
        "GLIBC_",
        "its C library is too old for this program: build quorumlab on that host machine, and start it there",
    ),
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
const OTHER_PROCESSOR: &str =
    "it has another processor than this host machine: build quorumlab there, and start it there";
/// Makes the shell of a host machine the agent.
const SCRIPT: &str = include_str!("agent.sh");
/// Marks the lines that this script writes. Login scripts may write others.
const MARK: &str = "qlab:";

/// A berth of the agent on a host machine. Dropping the last one ends the agent.
#[derive(Clone)]
pub struct Agent {
    /// Name of the host machine.
    pub name: String,
    /// The address at which the others reach it.
    pub address: IpAddr,
    /// What it has reported of itself.
    pub ready: Readiness,
    berth: usize,
    shared: Arc<Shared>,
}

/// What the berths of an agent have in common.
struct Shared {
    /// The longest round trip from another host machine that was measured.
    longest_round_trip: Mutex<Duration>,
    launcher: Mutex<Child>,
    orders: Orders,
    reports: Reports,
}

/// The standard input of an agent; `None` once the agent is to end.
type Orders = Arc<Mutex<Option<ChildStdin>>>;

/// Where the reports of an agent go.
type Reports = Arc<Mutex<Subscription>>;

#[derive(Default)]
struct Subscription {
    /// That of each berth.
    subscribers: BTreeMap<usize, Sender<Report>>,
    /// The last report, if the host machine is lost. Each later order is answered with it.
    loss: Option<Report>,
}

impl Agent {
    /// Starts the agent, after copying `program` to the host machine if necessary.
    pub(super) fn start(host: &Host, launcher: &[String], program: &[u8]) -> anyhow::Result<Self> {
        for pause in RETRY_PAUSES {
            match Self::start_once(host, launcher, program) {
                Err(error) if error.to_string().contains(TURNED_AWAY) => wait(pause),
                started => return started,
            }
        }
        Self::start_once(host, launcher, program)
    }

    fn start_once(host: &Host, launcher: &[String], program: &[u8]) -> anyhow::Result<Self> {
        let name = &host.name;
        let mut connection = Connection::open(name, launcher)?;
        let ready = connection.start_agent(host, program);
        let (address, ready) = ready.map_err(|error| {
            let _ = connection.launcher.kill();
            let _ = connection.launcher.wait();
            anyhow!("host machine {name}: {error:#}{}", connection.errors.text())
        })?;
        let Connection { launcher, orders, lines, errors } = connection;
        let (orders, reports) = (Arc::new(Mutex::new(Some(orders))), Reports::default());
        continue_orders(Arc::clone(&orders));
        let (host, subscription) = (name.clone(), Arc::clone(&reports));
        std::thread::spawn(move || pass_on(&host, &lines, &errors, &subscription));
        Ok(Self {
            name: name.clone(),
            address,
            ready,
            berth: 0,
            shared: Arc::new(Shared {
                longest_round_trip: Mutex::default(),
                launcher: Mutex::new(launcher),
                orders,
                reports,
            }),
        })
    }

    /// Another berth of the same agent.
    #[must_use]
    pub(crate) fn berth(&self, berth: usize) -> Self {
        Self { berth, ..self.clone() }
    }

    /// The address that answers probes.
    pub const fn probed(&self) -> SocketAddr {
        SocketAddr::new(self.address, self.ready.probe_port)
    }

    /// The longest round trip from another host machine; zero before [`reach::check`](super::reach::check).
    pub fn longest_round_trip(&self) -> Duration {
        *lock(&self.shared.longest_round_trip)
    }

    pub(super) fn note_round_trip(&self, round_trip: Duration) {
        let mut longest = lock(&self.shared.longest_round_trip);
        *longest = round_trip.max(*longest);
    }

    /// Sends all further reports to `reports`.
    pub fn subscribe(&self, reports: Sender<Report>) {
        lock(&self.shared.reports).subscribers.insert(self.berth, reports);
    }

    /// Sends an order, and returns the report that answers it. No replica may run in this berth.
    pub(crate) fn ask(&self, order: &Order) -> anyhow::Result<Report> {
        let (sender, reports) = mpsc::channel();
        self.subscribe(sender);
        self.carry_out(order);
        let timeout = if matches!(order, Order::Examine | Order::Calibrate) {
            EXAMINATION_TIME_MAX
        } else {
            ANSWER_TIME_MAX
        };
        match reports.recv_timeout(timeout) {
            Ok(Report::Lost { host, reason }) => bail!("host machine {host}: {reason}"),
            Ok(report) => Ok(report),
            Err(_) => bail!("host machine {} has not answered after {timeout:?}", self.name),
        }
    }

    /// Sends an order. If the host machine is lost, that is reported.
    pub fn carry_out(&self, order: &Order) {
        if !send(&self.shared.orders, self.berth, order) {
            let subscription = lock(&self.shared.reports);
            subscription.loss.iter().cloned().for_each(|loss| subscription.send(self.berth, loss));
        }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        // The agent ends when its standard input closes, and the launcher ends with the agent.
        *lock(&self.orders) = None;
        let (mut launcher, waited) = (lock(&self.launcher), Stopwatch::start());
        while launcher.try_wait().is_ok_and(|ended| ended.is_none()) && waited.elapsed() < END_TIME_MAX {
            wait(Duration::from_millis(2));
        }
        let _ = launcher.kill();
        let _ = launcher.wait();
    }
}

/// A launcher's process, before its agent is ready.
struct Connection {
    launcher: Child,
    orders: ChildStdin,
    lines: Receiver<String>,
    errors: Errors,
}

impl Connection {
    /// Starts a shell on the host machine.
    fn open(name: &str, launcher: &[String]) -> anyhow::Result<Self> {
        let words: Vec<String> = launcher.iter().map(|word| word.replace(PLACEHOLDER, name)).collect();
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
        let output = launcher.stdout.take().context("a launcher has no standard output")?;
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            let mut lines = lines_of(output);
            while lines.next().is_some_and(|line| sender.send(line).is_ok()) {}
        });
        let errors = Errors::default();
        let (last, messages) = (errors.clone(), launcher.stderr.take());
        std::thread::spawn(move || last.collect(messages.into_iter().flat_map(lines_of)));
        Ok(Self { launcher, orders, lines, errors })
    }

    fn start_agent(&mut self, host: &Host, program: &[u8]) -> anyhow::Result<(IpAddr, Readiness)> {
        if self.orders.write_all(script(host, program).as_bytes()).is_err() {
            bail!("the launcher has ended");
        }
        if self.answer(ANSWER_TIME_MAX)? == "send" {
            self.orders.write_all(program).context("cannot copy this program")?;
            self.answer(COPY_TIME_MAX)?;
        }
        loop {
            if let Ok(Report::Ready(ready)) = serde_json::from_str(&self.line(ANSWER_TIME_MAX)?) {
                let address = host.address.map(IpAddr::from).or(ready.address);
                let address = address.context(
                    "it has no default route for IPv4, and IPv6 is not supported: name its IPv4 address in a hosts file",
                )?;
                return Ok((address, *ready));
            }
        }
    }

    /// The next answer of the script.
    fn answer(&self, timeout: Duration) -> anyhow::Result<String> {
        loop {
            if let Some((_, answer)) = self.line(timeout)?.rsplit_once(MARK) {
                return Ok(answer.to_owned());
            }
        }
    }

    fn line(&self, timeout: Duration) -> anyhow::Result<String> {
        self.lines.recv_timeout(timeout).map_err(|error| match error {
            RecvTimeoutError::Timeout => anyhow!("no answer after {timeout:?}: check that the launcher starts a command there without asking anything"),
            RecvTimeoutError::Disconnected => anyhow!("the agent could not be started"),
        })
    }
}

/// The script with its variables. The folder is quoted, because it may contain any character.
fn script(host: &Host, program: &[u8]) -> String {
    let folder = host.data.as_ref().map(|data| data.display().to_string()).unwrap_or_default();
    let folder = folder.replace('\'', r"'\''");
    let (name, bytes) = (copies::name(blake3::hash(program)), program.len());
    let cores = host.cores.as_ref().map(|cores| format!("--cores={cores}")).unwrap_or_default();
    format!("folder='{folder}' name={name} bytes={bytes} options={cores}\n{SCRIPT}")
}

/// The lines that a launcher writes. Login scripts may write text that is not UTF-8.
fn lines_of(output: impl Read) -> impl Iterator<Item = String> {
    let lines = BufReader::new(output).split(b'\n').map_while(Result::ok);
    lines.map(|line| String::from_utf8_lossy(&line).trim_end().to_owned())
}

/// Sends an order regularly, so that the agent knows that it is needed.
fn continue_orders(orders: Orders) {
    std::thread::spawn(move || {
        while send(&orders, 0, &Order::Continue) {
            wait(CONTINUE_INTERVAL);
        }
    });
}

/// Returns whether the agent may still receive orders.
fn send(orders: &Orders, berth: usize, order: &Order) -> bool {
    let line = format!("{berth} {}\n", serde_json::to_string(order).expect("orders are plain data"));
    lock(orders).as_mut().is_some_and(|orders| orders.write_all(line.as_bytes()).is_ok())
}

/// Passes the reports of an agent on until it ends.
fn pass_on(host: &str, lines: &Receiver<String>, errors: &Errors, reports: &Reports) {
    let lost = |reason| Report::Lost { host: host.to_owned(), reason };
    for line in lines {
        let Some((berth, line)) = split_berth(&line) else { continue };
        let operations = qlab_timed::lines::operations(line).map(Report::Operations);
        match operations.map_or_else(|| serde_json::from_str(line), Ok) {
            Ok(Report::Lost { reason, .. }) => lock(reports).send(berth, lost(reason)),
            Ok(report) => lock(reports).send(berth, report),
            Err(_) => {}
        }
    }
    let loss = lost(format!("the connection has ended{}", errors.text()));
    let mut subscription = lock(reports);
    subscription.loss = Some(loss.clone());
    subscription.subscribers.keys().for_each(|berth| subscription.send(*berth, loss.clone()));
}

impl Subscription {
    fn send(&self, berth: usize, report: Report) {
        let _ = self.subscribers.get(&berth).map(|subscriber| subscriber.send(report));
    }
}

/// The last error messages of a launcher.
#[derive(Clone, Default)]
struct Errors(Arc<Mutex<VecDeque<String>>>);

impl Errors {
    fn collect(&self, lines: impl Iterator<Item = String>) {
        for line in without_backtraces(lines) {
            let mut last = lock(&self.0);
            last.truncate(LINES_SHOWN - 1);
            last.push_front(line);
        }
    }

    /// The messages, each on a line, with advice for those that need it.
    fn text(&self) -> String {
        // The messages arrive on another pipe than the end of the output.
        wait(Duration::from_millis(100));
        let lines: String = lock(&self.0).iter().rev().map(|line| format!("\n  | {line}")).collect();
        let advice = ADVICE.iter().find(|(message, _)| lines.contains(message));
        lines.clone() + &advice.map(|(_, advice)| format!("\n{advice}")).unwrap_or_default()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
