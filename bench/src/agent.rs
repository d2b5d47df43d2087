//! Runs replicas and load generators on one host machine, on order.
//!
//! On the laboratory's own host machine, [`processes`] does this within the program. On others, `qlab agent` does: it reads orders
//! from standard input and writes reports to standard output, one JSON value on each line. It ends, with everything that it has
//! started, when its standard input closes or stays silent. So no process is left behind, whichever side fails.
//!
//! Each cluster, load generator and question has a *berth* with a thread of its own, whose number begins its lines. Only the first report,
//! which says that the agent is ready, has none.

pub(crate) mod barrier;
mod berth;
pub(crate) mod copies;
pub mod generator;
pub(crate) mod modelled;
pub mod paths;
pub mod processes;
mod spinning;
pub mod steward;
pub(crate) mod turn;

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use qlab_host::config::Config;
use qlab_host::control;
use qlab_loadgen::clock::monotonic_ns;
use qlab_loadgen::run::{Moment, Outcome, Taken};
use qlab_probes::effort::Effort;
use qlab_probes::path::{Exchange, Responder};
use qlab_probes::pauses::CorePauses;
use qlab_probes::sampler::Stack;
use qlab_products::client::Failure;
use qlab_products::contact::Contact;
use qlab_products::product::Member;
use qlab_report::format::conditions::Probed;
use qlab_report::format::turn::Noise;
use qlab_report::{Interference, Machine};
use qlab_workloads::packed::Chunk;
use serde::{Deserialize, Serialize};

use self::barrier::{Coordinator, Endpoint, Ticket};
use self::generator::booking::Booking;
use self::generator::{Load, LoadFailure, LoadStacks};
use self::paths::{Destination, Path};
use self::processes::Counters;
use self::steward::Call;
use self::turn::{Attended, Duty};
use crate::common::calibration::Calibration;
use crate::common::cores::Cores;
use crate::common::doctor::Diagnosis;
use crate::common::ports::{self, Ports};
use crate::common::resources::Resources;
use crate::common::usage::Usage;
use crate::common::work::WorkDir;
use crate::common::{code, conditions, machine};

/// Interval at which the laboratory sends [`Order::Continue`].
pub const CONTINUE_INTERVAL: Duration = Duration::from_millis(500);
/// Time without an order after which an agent ends, and without a report after which the laboratory gives it up.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(15);
/// Longest time for which an agent outlives its connection.
pub(crate) const LINGER_MAX: Duration = Duration::from_secs(30);

/// Flags of `agent`.
#[derive(clap::Args, Debug)]
pub struct AgentArgs {
    /// The folder for journals.
    data: PathBuf,
    /// The CPUs that replicas and load generators use, such as 0-3,8; by default all.
    #[arg(long)]
    cores: Option<Cores>,
    /// The address at which the others reach this host.
    #[arg(long)]
    address: Option<IpAddr>,
    /// The address at which it listens.
    #[arg(long)]
    listen: Option<IpAddr>,
    /// The ports of all its sockets.
    #[arg(long)]
    ports: Option<Ports>,
    /// The commit of the laboratory, which must be that of this program.
    #[arg(long)]
    commit: Option<String>,
}

/// An order to a host machine. It may contain secret keys, so it cannot be printed.
#[derive(Clone, Serialize, Deserialize)]
pub enum Order {
    /// Start a replica's process.
    Start(Box<Start>),
    /// Start a member of a product.
    Launch {
        /// The member.
        member: Box<Member>,
        /// The address at which it listens.
        listen: IpAddr,
        /// Number of its starts, with this one.
        incarnation: u32,
    },
    /// Report free ports, for products that cannot choose their own. They stay with the berth.
    FindPorts {
        /// The address at which they are free.
        listen: IpAddr,
        /// How many.
        count: usize,
    },
    /// Report what the members of a product have used.
    Usage,
    /// Write a line to the standard input of a replica's process.
    Tell {
        /// The process.
        process: ProcessName,
        /// The line, without its end.
        line: String,
    },
    /// Send a signal to the processes of a replica in all groups.
    Signal {
        /// Number of the replica.
        node: u16,
        /// The signal.
        signal: Signal,
    },
    /// Report the end of each replica's log.
    Logs,
    /// Stop every replica and remove their folder.
    End,
    /// Report what the kernel has done to the measurement since the last such order.
    Interference,
    /// Report the work of the processes since the last such order.
    Effort {
        /// The longest wait for them to rest; `None` for no wait.
        patience: Option<Duration>,
    },
    /// Report what has disturbed the host machine since the last such order.
    Witness,
    /// Report the pauses of the host machine since the first such order.
    Pauses,
    /// Report whether `perf` can sample there.
    TryPerf,
    /// A step in the profile of the replicas.
    Profile(Profiling),
    /// Report the share of the processor time that a hypervisor withholds from a fixed probe.
    ProbeSteal,
    /// Keep the processors busy with this many threads until the replicas are stopped.
    Spin {
        /// The number of threads, which replaces the last one.
        threads: u32,
    },
    /// Answer probes and accept connections, and report the ports.
    Listen,
    /// Report what passes to host machines that listen.
    Probe(Vec<Destination>),
    /// Probe the clocks at these addresses, each at its interval, and report the first exchanges.
    WatchClocks(Vec<(SocketAddr, Duration)>),
    /// Report all exchanges so far.
    ReadClocks,
    /// Make the later calls at a member of a product.
    Administer {
        /// Its cluster.
        contact: Box<Contact>,
        /// Its number.
        member: usize,
    },
    /// Make such a call.
    Call(Call),
    /// Report when an earlier agent has ended.
    AwaitEnd {
        /// Its [folder](Readiness::work).
        work: PathBuf,
    },
    /// Report whether the host machine is suitable for measurements.
    Examine,
    /// Report what its kernel and its disk take.
    Calibrate,
    /// Report a port from which zeros can be fetched once.
    OfferTransfer,
    /// Fetch them.
    TakeTransfer {
        /// Where they are offered.
        address: SocketAddr,
    },
    /// Offer a load.
    Load(Box<Load>),
    /// Begin the load that several generators share.
    BeginLoad {
        /// When, by the clock of this host machine.
        at_ns: u64,
    },
    /// Offer one turn of the load.
    Turn(Booking),
    /// Take part in a turn with the replicas. Any further order breaks it off.
    Attend(Ticket, Duty),
    /// No further turn follows.
    EndTurns,
    /// The replicas have converged: read every key.
    Settled,
    /// Stop the load. What was measured so far is reported.
    EndLoad,
    /// End what runs in this berth. It gets no further order.
    Close,
    /// The laboratory still needs this host machine.
    Continue {
        /// The time of the laboratory.
        sent_ns: u64,
    },
}

/// The steps of a profile, in their order.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Profiling {
    /// Prepare for a window of this length, and report whether that has succeeded.
    Attach(Duration),
    /// The window begins.
    Begin,
    /// It ends.
    End,
    /// Report the stacks.
    Report,
}

/// Names the process that a replica has in a group. A member of a product has only that of group 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProcessName {
    /// Number of the replica.
    pub node: u16,
    /// Number of the group.
    pub group: u16,
}

impl ProcessName {
    /// The part of the names of its files that distinguishes them.
    pub(crate) fn stem(self) -> String {
        let Self { node, group } = self;
        if group == 0 { node.to_string() } else { format!("{node}-group-{group}") }
    }
}

impl std::fmt::Display for ProcessName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "replica {}", self.node)?;
        if self.group == 0 { Ok(()) } else { write!(f, " of group {}", self.group) }
    }
}

/// A replica's process to start.
#[derive(Clone, Serialize, Deserialize)]
pub struct Start {
    /// The process.
    pub process: ProcessName,
    /// The groups among which the processors of the host machine are divided; `None` if they share all.
    pub cores_among: Option<u16>,
    /// The replica's configuration. Paths are relative to the folder of all replicas on this host machine.
    pub config: Config,
    /// The replica's secret key, as PEM, for its first start.
    pub key: Option<String>,
    /// Number of starts of this replica, with this one.
    pub incarnation: u32,
    /// Whether it can be made Byzantine.
    pub is_byzantine: bool,
}

/// A signal to a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Signal {
    /// End at once. The order is carried out once the process has ended.
    Kill,
    /// Stop until [`Signal::Resume`].
    Pause,
    /// Continue.
    Resume,
}

/// A report about a host machine and what runs there.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Report {
    /// The agent is ready for orders.
    Ready(Box<Readiness>),
    /// A report that a replica wrote to its standard output.
    Said {
        /// Its process.
        process: ProcessName,
        /// Number of the start.
        incarnation: u32,
        /// The report.
        report: control::Report,
    },
    /// A replica's process has ended.
    Ended {
        /// The process.
        process: ProcessName,
        /// Number of the start.
        incarnation: u32,
        /// Its exit status, and the last lines of its log.
        how: String,
    },
    /// Every replica has ended, and their folder is removed.
    Removed {
        /// Why the folder could not be removed.
        error: Option<String>,
    },
    /// Answers [`Order::Interference`]; empty the first time.
    Interference(Interference),
    /// Answers [`Order::Effort`].
    Effort(Effort),
    /// Answers [`Order::Witness`].
    Witnessed(Option<Noise>),
    /// Answers [`Order::Pauses`], by the clock of this host machine; `None` if its kernel cannot measure them.
    Paused(Option<CorePauses>),
    /// Answers [`Order::TryPerf`] and [`Profiling::Attach`].
    Attached(Result<(), String>),
    /// Answers [`Profiling::Report`].
    Stacks(Vec<(ProcessName, Vec<Stack>)>),
    /// The profile of a load that has ended.
    LoadStacks(LoadStacks),
    /// Answers [`Order::ProbeSteal`].
    Stolen(f64),
    /// Answers [`Order::Turn`].
    Took(Box<Taken>),
    /// Answers [`Order::Attend`].
    Attended {
        /// The number of the turn.
        turn: u64,
        /// `None` if it was broken off.
        measured: Option<Box<Attended<Vec<Counters>>>>,
    },
    /// Answers [`Order::Logs`], for each replica that has written any.
    Logs(Vec<(ProcessName, String)>),
    /// Answers [`Order::WatchClocks`] and [`Order::ReadClocks`], for each address.
    Exchanges(Vec<Vec<Exchange>>),
    /// Answers [`Order::Call`].
    Answered(Result<serde_json::Value, Failure>),
    /// Answers [`Order::AwaitEnd`].
    Alone,
    /// Answers [`Order::Continue`].
    Continued {
        /// The time in the order.
        sent_ns: u64,
        /// The time of this host machine.
        now_ns: u64,
    },
    /// Answers [`Order::FindPorts`], [`Order::Listen`] and [`Order::OfferTransfer`].
    Ports(Vec<u16>),
    /// Answers [`Order::Usage`], for each member that runs.
    Usage(Vec<(u16, Usage)>),
    /// Answers [`Order::Probe`], for each destination.
    Probed(Vec<Path>),
    /// Answers [`Order::Examine`].
    Examined(Box<Diagnosis>),
    /// Answers [`Order::Calibrate`].
    Calibrated(Result<Box<Calibration>, String>),
    /// Answers [`Order::TakeTransfer`]: bytes per second and the largest packet, if there was a connection.
    Transferred(Option<(f64, u32)>),
    /// A moment of the load, by the clock of this host machine.
    Moment {
        /// The moment.
        moment: Moment,
        /// The monotonic time.
        now_ns: u64,
    },
    /// The next operations of the history of the load. They are reported when it has ended, each time as a bare array.
    #[serde(skip)]
    Operations(Chunk),
    /// The [sightings](qlab_workloads::packed::pack_sightings) of that history.
    Sightings(String),
    /// The load has ended, and its whole history was reported.
    LoadEnded {
        /// The results without the history, or why there are none.
        outcome: Result<Box<Outcome>, LoadFailure>,
        /// The number of reports with operations or sightings.
        parts: usize,
    },
    /// The host machine can no longer carry out orders.
    Lost {
        /// Name of the host machine.
        host: String,
        /// The error message.
        reason: String,
    },
}

/// What an agent reports when it is ready.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Readiness {
    /// The address at which its replicas listen.
    pub listen: IpAddr,
    /// The folder that it keeps locked.
    pub work: PathBuf,
    /// The port that answers probes.
    pub probe_port: u16,
    /// Where it coordinates turns.
    pub(crate) coordinator: Coordinator,
    /// Properties of the host machine.
    pub machine: Machine,
    /// What probes have found there.
    pub probed: Probed,
    /// Memory and disk for replicas.
    pub resources: Resources,
    /// The products that are installed.
    pub products: Vec<String>,
}

/// Carries out orders from standard input until it closes.
pub fn serve(AgentArgs { data, cores, address, listen, ports, commit }: &AgentArgs) -> anyhow::Result<()> {
    let own = code::commit_and_changes();
    if let Some(commit) = commit.as_ref().filter(|commit| **commit != own) {
        bail!("this program is of {own}, and the laboratory of {commit}: build the same commit for both");
    }
    cores.as_ref().map_or(Ok(()), Cores::pin)?;
    ports.iter().copied().for_each(Ports::restrict);
    copies::remove_old(data);
    let work = WorkDir::create(data)?;
    let is_own = |address: &IpAddr| UdpSocket::bind((*address, 0)).is_ok();
    let listen = listen.or(address.filter(is_own)).or_else(own_address).context(
        "it has no default route for IPv4, and IPv6 is not supported: name an IPv4 address of one of its interfaces in a hosts file",
    )?;
    let socket = ports::udp(listen)
        .with_context(|| format!("cannot listen at {listen}: check `listen` in the hosts file"))?;
    let (probe_port, _responder) = (socket.local_addr()?.port(), Responder::start(socket)?);
    let ready = Readiness {
        listen,
        work: std::path::absolute(work.path())?,
        probe_port,
        coordinator: Endpoint::own(listen)?.as_coordinator,
        machine: machine::machine(work.path()),
        probed: conditions::probe(work.path()),
        resources: Resources::here(work.path()),
        products: installed_products(),
    };
    let ready = serde_json::to_string(&Report::Ready(Box::new(ready)))?;
    writeln!(std::io::stdout(), "{ready}").context("cannot write to standard output")?;
    let (orders, work, own_reports) = (read_orders()?, work.path(), berth::reports(0));
    std::thread::scope(|scope| {
        let mut berths = BTreeMap::new();
        loop {
            let (number, order) = match orders.recv_timeout(SILENCE_MAX) {
                Ok((_, Order::Continue { sent_ns })) => {
                    let _ = own_reports.send(Report::Continued { sent_ns, now_ns: monotonic_ns() });
                    continue;
                }
                Ok((number, Order::Close)) => {
                    berths.remove(&number);
                    continue;
                }
                Ok(next) => next,
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
                Err(RecvTimeoutError::Timeout) => {
                    bail!("the laboratory has sent nothing for {SILENCE_MAX:?}")
                }
            };
            let berth = berths.entry(number).or_insert_with(|| {
                let (berth, orders) = mpsc::channel();
                scope.spawn(move || berth::serve(number, work, listen, &orders));
                berth
            });
            ensure!(berth.send(order).is_ok(), "the thread of berth {number} has failed");
        }
    })
}

/// The names of the products that are installed on this host machine.
pub fn installed_products() -> Vec<String> {
    let installed =
        qlab_products::ALL.iter().filter(|it| it.product().is_some_and(|product| (product.is_installed)()));
    installed.map(|outsider| outsider.about.name.to_owned()).collect()
}

/// The number of a berth, and the rest of its line.
pub(crate) fn split_berth(line: &str) -> Option<(usize, &str)> {
    let (berth, rest) = line.split_once(' ')?;
    Some((berth.parse().ok()?, rest))
}

/// Reads orders on a thread of its own, because standard input blocks.
fn read_orders() -> anyhow::Result<mpsc::Receiver<(usize, Order)>> {
    let (sender, orders) = mpsc::channel();
    let read = move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            let (berth, order) = split_berth(&line).unwrap_or((0, &line));
            match serde_json::from_str(order) {
                Ok(order) => {
                    if sender.send((berth, order)).is_err() {
                        return;
                    }
                }
                // Without the line: it may contain a secret key.
                Err(error) => tracing::error!(%error, "ignored an order that cannot be decoded"),
            }
        }
    };
    std::thread::Builder::new().name("orders".into()).spawn(read)?;
    Ok(orders)
}

/// The address of the interface with the default route. No packet is sent: connecting a UDP socket only selects the interface.
fn own_address() -> Option<IpAddr> {
    /// An address for documentation (RFC 5737), which no network uses.
    const ELSEWHERE: (Ipv4Addr, u16) = (Ipv4Addr::new(192, 0, 2, 1), 9);
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect(ELSEWHERE).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
