//! Runs replicas and load generators on one host machine, on order.
//!
//! On the laboratory's own host machine, [`Processes`] does this within the program. On others, `qlab agent` does: it reads orders
//! from standard input and writes reports to standard output, one JSON value on each line. It ends, with everything that it has
//! started, when its standard input closes or stays silent. So no process is left behind, whichever side fails.

pub(crate) mod copies;
pub mod generator;
pub(crate) mod modelled;
pub mod processes;
mod spinning;

use std::io::{BufRead, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context, bail};
use qlab_host::config::Config;
use qlab_host::control;
use qlab_host::internal::Sizing;
use qlab_loadgen::history::Operation;
use qlab_loadgen::run::{Moment, Outcome};
use qlab_products::product::Member;
use qlab_report::{Interference, Machine};
use qlab_timed::{lines, path, transfer};
use serde::{Deserialize, Serialize};

use self::generator::{Generator, Load};
use self::processes::Processes;
use crate::common::calibration::Calibration;
use crate::common::cores::Cores;
use crate::common::doctor::{self, Diagnosis};
use crate::common::machine;
use crate::common::resources::{self, Resources};
use crate::common::usage::Usage;
use crate::common::work::WorkDir;

/// Interval at which the laboratory sends [`Order::Continue`].
pub const CONTINUE_INTERVAL: Duration = Duration::from_secs(2);
/// Time without an order after which an agent ends.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// An order to a host machine. It may contain secret keys, so it cannot be printed.
#[derive(Clone, Serialize, Deserialize)]
pub enum Order {
    /// Start a replica's process.
    Start(Box<Start>),
    /// Start a member of a product.
    Launch {
        /// The member.
        member: Box<Member>,
        /// Number of its starts, with this one.
        incarnation: u32,
    },
    /// Report ports that are free at this moment, for products that cannot choose their own.
    FindPorts {
        /// How many.
        count: usize,
    },
    /// Report what the members of a product have used.
    Usage,
    /// Write a line to the standard input of a replica's process.
    Tell {
        /// Number of the replica.
        node: u16,
        /// The line, without its end.
        line: String,
    },
    /// Send a signal to a replica's process.
    Signal {
        /// Number of the replica.
        node: u16,
        /// The signal.
        signal: Signal,
    },
    /// Stop every replica and remove their folder.
    End,
    /// Report what the kernel has done to the measurement since the last such order.
    Interference,
    /// Keep the processors busy with this many threads until the replicas are stopped.
    Spin {
        /// The number of threads, which replaces the last one.
        threads: u32,
    },
    /// Report how long datagrams take to an address and back.
    Probe {
        /// The address, which answers probes.
        address: SocketAddr,
    },
    /// Report whether the host machine is suitable for measurements.
    Examine,
    /// Report what its kernel and its disk take.
    Calibrate,
    /// Report a port from which zeros can be fetched once.
    OfferTransfer {
        /// Its own address.
        address: IpAddr,
    },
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
    /// The replicas have converged: read every key.
    Settled,
    /// Stop the load. What was measured so far is reported.
    EndLoad,
    /// The laboratory still needs this host machine.
    Continue,
}

/// A replica's process to start.
#[derive(Clone, Serialize, Deserialize)]
pub struct Start {
    /// The replica's configuration. Paths are relative to the folder of all replicas on this host machine.
    pub config: Config,
    /// The replica's secret key, as PEM, for its first start.
    pub key: Option<String>,
    /// Number of starts of this replica, with this one.
    pub incarnation: u32,
    /// Whether it can be made Byzantine.
    pub is_byzantine: bool,
    /// Its sessions, datagrams and memory.
    pub sizing: Sizing,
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
        /// Number of the replica.
        node: u16,
        /// Number of the start.
        incarnation: u32,
        /// The report.
        report: control::Report,
    },
    /// A replica's process has ended.
    Ended {
        /// Number of the replica.
        node: u16,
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
    /// Answers [`Order::FindPorts`] and [`Order::OfferTransfer`].
    Ports(Vec<u16>),
    /// Answers [`Order::Usage`], for each member that runs.
    Usage(Vec<(u16, Usage)>),
    /// Answers [`Order::Probe`]: the shortest round trip, if any probe was answered.
    Probed(Option<Duration>),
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
    Operations(Vec<Operation>),
    /// The load has ended, and its whole history was reported.
    LoadEnded {
        /// The results without the history, or the error message.
        outcome: Result<Box<Outcome>, String>,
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
    /// The address at which other host machines reach this one, as far as it is known.
    pub address: Option<IpAddr>,
    /// The port that answers probes.
    pub probe_port: u16,
    /// Properties of the host machine.
    pub machine: Machine,
    /// Memory and disk for replicas.
    pub resources: Resources,
    /// The products that are installed.
    pub products: Vec<String>,
}

/// Carries out orders from standard input until it closes. Journals are kept under `data`. Replicas and load generators use only the
/// processors `cores`, if there are any.
pub fn serve(data: &Path, cores: Option<&Cores>) -> anyhow::Result<()> {
    cores.map_or(Ok(()), Cores::pin)?;
    copies::remove_old(data);
    let work = WorkDir::create(data)?;
    let (sender, reports) = mpsc::channel();
    std::thread::Builder::new().name("reports".into()).spawn(move || write_reports(&reports))?;
    let ready = Readiness {
        address: own_address(),
        probe_port: path::answer_probes().context("cannot open a UDP socket")?,
        machine: machine::machine(work.path()),
        resources: Resources::here(work.path()),
        products: installed_products(),
    };
    sender.send(Report::Ready(Box::new(ready))).context("cannot write to standard output")?;
    let mut processes = Processes::new("/proc/self/exe".into(), work.path().join("replicas"), sender.clone());
    let orders = read_orders()?;
    let mut generator = None;
    loop {
        match orders.recv_timeout(SILENCE_MAX) {
            Ok(Order::Probe { address }) => {
                let _ = sender.send(Report::Probed(path::round_trip(address)));
            }
            Ok(Order::Examine) => {
                let _ = sender.send(Report::Examined(Box::new(doctor::examine(work.path()))));
            }
            Ok(Order::Calibrate) => {
                let found = Calibration::measure(work.path()).map(Box::new);
                let _ = sender.send(Report::Calibrated(found.map_err(|error| error.to_string())));
            }
            Ok(Order::OfferTransfer { address }) => {
                let _ = sender.send(Report::Ports(Vec::from_iter(transfer::offer(address))));
            }
            Ok(Order::TakeTransfer { address }) => {
                let _ = sender.send(Report::Transferred(transfer::take(address).ok()));
            }
            Ok(Order::Load(load)) => {
                let operations_max = resources::operations_max(machine::memory_limit_bytes());
                generator = Some(Generator::start(*load, operations_max, sender.clone()));
            }
            Ok(Order::BeginLoad { at_ns }) => {
                generator.iter().for_each(|generator: &Generator| generator.begin(at_ns));
            }
            Ok(Order::Settled) => generator.iter().for_each(Generator::settle),
            Ok(Order::EndLoad) => generator = None,
            Ok(order) => {
                if let Err(error) = processes.carry_out(order) {
                    let _ = sender.send(Report::Lost { host: String::new(), reason: format!("{error:#}") });
                }
            }
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
            Err(RecvTimeoutError::Timeout) => bail!("the laboratory has sent nothing for {SILENCE_MAX:?}"),
        }
    }
}

/// The names of the products that are installed on this host machine.
pub fn installed_products() -> Vec<String> {
    let installed =
        qlab_products::ALL.iter().filter(|it| it.product().is_some_and(|product| (product.is_installed)()));
    installed.map(|outsider| outsider.about.name.to_owned()).collect()
}

fn write_reports(reports: &mpsc::Receiver<Report>) {
    let mut output = std::io::stdout();
    for report in reports {
        let line = match report {
            Report::Operations(operations) => lines::of_operations(&operations),
            report => serde_json::to_string(&report).expect("reports are plain data"),
        };
        if writeln!(output, "{line}").and_then(|()| output.flush()).is_err() {
            return;
        }
    }
}

/// Reads orders on a thread of its own, because standard input blocks.
fn read_orders() -> anyhow::Result<mpsc::Receiver<Order>> {
    let (sender, orders) = mpsc::channel();
    let read = move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            match serde_json::from_str(&line) {
                Ok(order) => {
                    if sender.send(order).is_err() {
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
