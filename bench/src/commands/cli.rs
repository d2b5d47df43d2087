//! The command line.

mod help;
pub mod manual;
mod planning;
mod topics;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use qlab_machines::MachineKind;
use qlab_report::Durability;
use qlab_report::analysis::objective::Objective;
use strum::VariantNames;

use crate::ab::AbArgs;
use crate::agent::AgentArgs;
use crate::check::CheckArgs;
use crate::clean::CleanArgs;
use crate::commands::{list::ListArgs, predict::PredictArgs};
use crate::common::flags::{names, path};
use crate::common::ports::Ports;
use crate::hosts::Hosts;
use crate::plan::{RunningArgs, System};
use crate::results::{CompareArgs, TrendArgs, condition};
use crate::sim::SimArgs;
use crate::study::StudyArgs;

/// The default folder of results. It is not the folder of published runs, so that a run changes no published table.
pub const OUT: &str = "qlab-results";

/// The default durations and rounds of a search for a capacity. Several short rounds show how much the speed of the host machine varies.
const SEARCH_WARMUP: &str = "1s";
const SEARCH_MEASURE: &str = "2s";
const SEARCH_ROUNDS: &str = "4";

/// Benchmarks replication protocols, and checks every run for correctness.
#[derive(Debug, Parser)]
#[command(name = "qlab", version, after_help = help::SHORT, after_long_help = help::LONG)]
pub struct Cli {
    /// The command; without one, the plan comparison runs.
    #[command(subcommand)]
    pub verb: Option<Verb>,
}

/// The verbs of `qlab`.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Measure systems, and check their histories.
    Run(Box<RunArgs>),
    /// Find the highest rate within a latency SLO.
    Capacity(Box<CapacityArgs>),
    /// Predict a run on other machines: the real code in virtual time.
    Predict(Box<PredictArgs>),
    /// List systems, plans, options, faults and metrics.
    List(ListArgs),
    /// Remove the keys that a killed run left in an existing cluster.
    Clean(Box<CleanArgs>),
    /// Measure whether a new version is slower than an old one.
    Ab(AbArgs),
    /// Compare two stored runs, or those of two git revisions.
    Compare(CompareArgs),
    /// Show a plan's metrics over the git history.
    Trend(TrendArgs),
    /// Print the full tables of a stored run or study, or export them.
    Report {
        /// Folder of the run, which may be unfinished, or file of the study.
        #[arg(value_name = "RUN", value_parser = path())]
        stored: PathBuf,
        /// Show the report in a browser.
        #[arg(long, conflicts_with = "export")]
        open: bool,
        /// Instead, write each chart into this folder as an SVG for one column of a paper, and the tables as CSV, Markdown and LaTeX.
        #[arg(long, value_name = "DIR", value_parser = path())]
        export: Option<PathBuf>,
        /// Export only the rows with this system, cell or value of a varied parameter, such as batching=true. May be repeated.
        #[arg(long, value_name = "NAME=VALUE", requires = "export", value_parser = condition)]
        only: Vec<(String, String)>,
    },
    /// Test a system in seeded simulations with random faults.
    Sim(SimArgs),
    /// Test logical clocks, CRDTs or gossip against known results.
    Study(StudyArgs),
    /// Check whether a recorded history is linearizable.
    Check(CheckArgs),
    /// Inspect a replica's journal (write-ahead log).
    #[command(subcommand)]
    Journal(JournalVerb),
    /// Check whether this machine suits measurements.
    Doctor(DoctorArgs),
    /// Update the README's and results' tables from the stored runs.
    Book(BookArgs),
    /// Work with folders of results.
    #[command(subcommand)]
    Results(ResultsVerb),
    /// Print the script that completes commands in a shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
    /// Print the manual page.
    Man,
    /// Run replicas and load generators on this host, on orders from standard input; the laboratory starts these processes
    /// itself.
    #[command(hide = true)]
    Agent(AgentArgs),
    /// Run a replica; the laboratory starts these processes itself.
    #[command(hide = true)]
    Replica {
        /// The replica's configuration file.
        config: PathBuf,
    },
    /// Run a replica that becomes Byzantine on order; the laboratory starts these processes itself, only in cells with such
    /// faults.
    #[command(hide = true)]
    ByzantineReplica {
        /// The replica's configuration file.
        config: PathBuf,
    },
    /// Run a node of Maelstrom's protocol that only answers; the laboratory starts this process itself.
    #[command(hide = true)]
    MaelstromFloor {
        /// A workload without keys [default: lin-kv].
        workload: Option<String>,
    },
    /// Become another program that is killed when the parent process ends: for systems that are not the laboratory's own.
    #[command(hide = true)]
    DieWithParent {
        /// The program and its arguments.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<String>,
    },
}

/// Flags of `run`.
#[derive(Args, Clone, Debug, Default)]
#[command(after_help = help::RUN_SHORT, after_long_help = help::run_long(), mut_args(topics::of_run))]
pub struct RunArgs {
    /// A plan from qlab list plans, or the path of a .toml file.
    pub plan: Option<String>,
    /// Systems under test, which qlab list systems shows; may be given several times.
    #[arg(long, hide_possible_values = true, value_name = "NAME,…", value_delimiter = ',', value_parser = System::parser())]
    pub system: Vec<String>,
    /// How requests arrive; several loads, separated by commas, make a row each; see below [default: closed:64].
    #[arg(long)]
    pub load: Vec<String>,
    /// Faults to inject during the measurement, such as kill-leader@2s,partition@5s/500ms; see below.
    #[arg(long, value_name = "FAULTS")]
    pub faults: Option<String>,
    /// What every measurement must keep, such as p99=10ms, failed=0, failed=0.1%, throughput=20k, unavailable=1s or messages/op=30,
    /// separated by commas. The exit code is 1 if a row misses one of them, lacks its metric or is INVALID.
    #[arg(long, value_name = "OBJECTIVE,…")]
    pub slo: Vec<String>,
    /// The other parameters of the cell.
    #[command(flatten)]
    pub cell: CellArgs,
    /// How it is measured.
    #[command(flatten)]
    pub measurement: MeasurementArgs,
    /// Measure only the plan's cells (configurations) with these names [default: all].
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', requires = "plan")]
    pub cells: Vec<String>,
    /// The cluster, if it already runs.
    #[command(flatten)]
    pub running: RunningArgs,
}

/// Flags of `capacity`.
#[derive(Args, Clone, Debug)]
#[command(after_help = help::CAPACITY_SHORT, after_long_help = help::CAPACITY_LONG, mut_args(topics::of_capacity))]
pub struct CapacityArgs {
    /// Systems under test, which qlab list systems shows [default: unreplicated raft].
    #[arg(hide_possible_values = true, value_name = "SYSTEM", value_delimiter = ',', value_parser = System::parser())]
    pub systems: Vec<String>,
    /// The latency SLO: a quantile, such as p50, p95 or p99.9, and its longest time. Append +visible=TIME to change the bound
    /// of the p99 of visibility, which is 1s. Bounds of the result may follow after commas, such as capacity=20k,overload=0.8,drained=1s.
    #[arg(long, value_name = "QUANTILE=TIME", default_value = "p99=50ms", value_parser = objective_and_bounds)]
    pub slo: (Objective, Option<String>),
    /// The other parameters of the cell.
    #[command(flatten)]
    pub cell: CellArgs,
    /// How it is measured.
    #[command(flatten)]
    pub measurement: MeasurementArgs,
    /// The cluster, if it already runs.
    #[command(flatten)]
    pub running: RunningArgs,
}

fn objective_and_bounds(text: &str) -> Result<(Objective, Option<String>), String> {
    // A comma before a digit is part of a number.
    let comma =
        text.match_indices(',').find(|(at, _)| text[at + 1..].trim_start().starts_with(char::is_alphabetic));
    let Some((at, _)) = comma else { return Ok((text.parse()?, None)) };
    Ok((text[..at].parse()?, Some(text[at + 1..].to_owned())))
}

impl CapacityArgs {
    /// The run that searches the capacities.
    pub fn into_run(self) -> RunArgs {
        let mut measurement = self.measurement;
        measurement.warmup.get_or_insert_with(|| SEARCH_WARMUP.to_owned());
        measurement.measure.get_or_insert_with(|| SEARCH_MEASURE.to_owned());
        measurement.repeats.get_or_insert_with(|| SEARCH_ROUNDS.to_owned());
        let load = vec![format!("capacity:{}", self.slo.0)];
        RunArgs {
            slo: Vec::from_iter(self.slo.1),
            system: self.systems,
            load,
            cell: self.cell,
            measurement,
            running: self.running,
            ..RunArgs::default()
        }
    }
}

/// The parameters of a cell that several commands have. Lists make a row for each value.
#[derive(Args, Clone, Debug, Default)]
pub struct CellArgs {
    /// The command that starts a node of Maelstrom's protocol, for the system maelstrom.
    #[arg(long, value_name = "COMMAND")]
    pub program: Option<String>,
    /// YCSB's workload a, b, c, d or f, or its property file; for maelstrom also one of Maelstrom's, such as echo or broadcast:line; for gossip also g-set or g-counter. An unknown
    /// name lists all. It sets the operations, and the keys and values unless flags do [default: none; for maelstrom lin-kv].
    #[arg(long, value_name = "NAME|FILE,…")]
    pub workload: Vec<String>,
    /// State machine that is replicated: a key-value store, or locks, where each operation acquires and releases one [default:
    /// kv].
    #[arg(long, value_name = "NAME", value_parser = names(MachineKind::VARIANTS.iter().copied()))]
    pub machine: Option<String>,
    /// What an operation does if its lock is held: queue waits for it, try ends without it [default: queue].
    #[arg(long, value_name = "HOW,…")]
    pub(crate) acquire: Vec<String>,
    /// Option of a protocol, such as raft.batching=true,false; each value makes a row of that system; may be given several times.
    /// qlab list options shows all.
    #[arg(long, value_name = "SYSTEM.OPTION=VALUE,…")]
    pub option: Vec<String>,
    /// Number of replicas, 1 to 63, or a range such as 3..15. Of several, a system skips those that it cannot have [default: 3, for a Byzantine protocol 4]; the unreplicated server always has one.
    #[arg(long, value_name = "N,…", conflicts_with = "endpoints")]
    pub replicas: Vec<String>,
    /// Instead of replicas, the number f of faults that are tolerated: 2f + 1 replicas, or 3f + 1 for a Byzantine protocol.
    #[arg(long, value_name = "F,…", conflicts_with_all = ["endpoints", "replicas"])]
    pub tolerate: Vec<String>,
    /// Number of independent groups among which the keys are divided, 1 to 64, or a range such as 1..8. Each replica has a process for each
    /// group, and each client a connection [default: 1].
    #[arg(long, value_name = "N,…")]
    pub(crate) groups: Vec<String>,
    /// Durability of an acknowledged write: with fdatasync it survives a power failure, with buffered the end of the process,
    /// with memory neither [default: fdatasync].
    #[arg(long, value_parser = names(Durability::VARIANTS.iter().copied()))]
    pub durability: Option<String>,
    /// Gives each replica of a built-in system an emulated disk, which causes no real I/O: the time of a sync, such as 1ms, or the disks of a
    /// cluster of qlab predict, by its name or its file [default: real].
    #[arg(long, value_name = "TIME|CLUSTER,…")]
    pub(crate) disk: Vec<String>,
    /// Size of a value in bytes, 8 to 131072, a range such as 64-1024, or a mix such as 200:99%+50kB, which gets a latency for each
    /// size; larger values allow fewer keys and fewer outstanding requests [default: 256].
    #[arg(long, value_name = "BYTES,…")]
    pub value_bytes: Vec<String>,
    /// Share of reads, 0 to 1 [default: 0].
    #[arg(long, value_name = "SHARE,…")]
    pub read_fraction: Vec<String>,
    /// Share of the operations that delete their key, 0 to 1; they are measured as writes [default: 0].
    #[arg(long, value_name = "SHARE,…")]
    pub(crate) delete_fraction: Vec<String>,
    /// Share of the operations that read their key and then compare-and-set it, 0 to 1; they replace writes [default: 0].
    #[arg(long, value_name = "SHARE,…")]
    pub(crate) cas_fraction: Vec<String>,
    /// Number of keys that the load uses [default: 10000; for maelstrom 100].
    #[arg(long, value_name = "N")]
    pub keys: Option<String>,
    /// How keys are chosen: uniform, zipfian (as in YCSB), latest, fresh, zipf:S, hotspot:KEYS:OPERATIONS, or conflict:2% for that share on one
    /// key and no other conflicts [default: uniform; fresh for paxos, whose registers are written
    /// once].
    #[arg(long, value_name = "HOW,…")]
    pub key_distribution: Vec<String>,
    /// Number of client connections: up to 6144 with a log, 3072 without, and 1024 for products and programs [default: 16].
    #[arg(long, value_name = "N,…")]
    pub connections: Vec<String>,
    /// Time without an answer after which a client asks another replica, such as 500ms [default: 1s, with faults 250ms, with sites at least
    /// 16 round trips].
    #[arg(long = "client-timeout", value_name = "TIME,…")]
    pub(crate) client_timeout_ms: Vec<String>,
    /// Most operations in one request: clients pack what waits [default: 1].
    #[arg(long, value_name = "N")]
    pub pack: Option<String>,
    /// Interval whose arrivals an open loop sends together, on one connection; the wait counts as latency [default: 0].
    #[arg(long, value_name = "MICROSECONDS")]
    pub(crate) gather_us: Option<String>,
    /// Time for which idle replicas look for news before they sleep; each needs a CPU of its own [default: 0].
    #[arg(long, value_name = "MICROSECONDS")]
    pub spin_us: Option<String>,
    /// Largest datagram of the built-in systems, 1200 to 8952; with 1452, loopback has those of Ethernet [default: 6000 on loopback,
    /// where that is also the most; elsewhere what the route carries].
    #[arg(long, value_name = "BYTES,…")]
    pub datagram_bytes: Vec<String>,
    /// QUIC's congestion controller in the built-in systems and their clients: newreno, cubic or bbr, which
    /// is experimental [default: newreno].
    #[arg(long, value_name = "NAME,…")]
    pub congestion: Vec<String>,
    /// Number of load generators that share the load [default: 1].
    #[arg(long, value_name = "N")]
    pub generators: Option<String>,
    /// Sites of the replicas, in turn, such as virginia+ireland+tokyo, or by the provider's names; see below [default: all at one place].
    #[arg(long, value_name = "SITES")]
    pub sites: Option<String>,
    /// Sites of the clients: one, all, or several such as virginia+ireland or virginia:60%+ireland+tokyo; may be given several times, for one row each [default: the first of --sites].
    #[arg(long, value_name = "SITE")]
    pub client_site: Vec<String>,
    /// Site of the leader. With several or all, each gets a row, and the answer names the best [default: the first of --sites].
    #[arg(long, value_name = "SITE|all")]
    pub leader_site: Vec<String>,
    /// Round-trip times between sites: azure, aws, ibm, or the path of a .toml or .csv file [default: azure].
    #[arg(long, value_name = "NAME|FILE")]
    pub distances: Option<String>,
    /// Sample replicas and load generators with perf, print the CPU time of each component, and keep the stacks for flame graphs.
    #[arg(long, num_args = 0, default_missing_value = "true")]
    pub(crate) profile: Option<String>,
}

/// How a run measures, and where.
#[derive(Args, Clone, Debug, Default)]
pub struct MeasurementArgs {
    /// Duration of the load before each measurement [default: 2s; qlab capacity: 1s].
    #[arg(long, value_name = "TIME")]
    pub warmup: Option<String>,
    /// Duration of each measurement; alias --duration [default: 5s, or longer if the last fault ends after 3s; qlab capacity: 2s].
    #[arg(long, alias = "duration", value_name = "TIME")]
    pub measure: Option<String>,
    /// Number of rounds, each of which measures every cell (configuration) once; alias --rounds [default: 1; for several systems 3; qlab capacity: 4].
    #[arg(long, alias = "rounds", value_name = "N")]
    pub repeats: Option<String>,
    /// Interleave the systems: keep their clusters alive together, and load them in turns of this length, such as 200ms. Machine noise
    /// then affects all alike [default: off].
    #[arg(long, value_name = "TIME|off")]
    pub(crate) turns: Option<String>,
    /// Add rounds until the 95% CI of every ratio is within this share, such as 5%; implies --turns 200ms. Without ratios,
    /// it applies to capacities.
    #[arg(long, value_name = "SHARE")]
    pub(crate) precision: Option<String>,
    /// Begin no further round that would end after this time [default: no limit; with --precision 10m].
    #[arg(long, value_name = "TIME")]
    pub(crate) max_time: Option<String>,
    /// Take the turns that qlab ab deals out on standard input, in this version of their protocol.
    #[arg(long, hide = true, value_parser = [crate::run::follower::VERSION])]
    pub(crate) follow: Option<String>,
    /// Seed of the order of cells and of the load [default: 7].
    #[arg(long)]
    pub seed: Option<String>,
    /// Most operations per second that any load offers: a search ends there, and a higher or closed load is refused [default: no limit].
    #[arg(long, value_name = "RATE", value_parser = qlab_input::rate)]
    pub max_rate: Option<f64>,
    /// Hosts: names separated by commas, a file with one in each line, or a .toml file. Each replica needs one, but clocks and the plan gossip share them.
    /// Load generators share those after the replicas', or run on this one if there are none [default: everything runs on this one].
    #[arg(long, value_name = "NAMES|FILE")]
    pub hosts: Option<String>,
    /// Command that starts a command on {host} and connects its standard input and output [default: ssh without passwords].
    #[arg(long, value_name = "COMMAND", requires = "hosts")]
    pub launcher: Option<String>,
    /// Range of the ports that the hosts use, such as 7000-7100 [default: any].
    #[arg(long, value_name = "FIRST-LAST", requires = "hosts")]
    pub(crate) ports: Option<Ports>,
    /// Longest wait for a host, at the start and after its connection has broken [default: 5m].
    #[arg(long, value_name = "TIME", value_parser = qlab_input::duration)]
    pub(crate) wait_for_hosts: Option<Duration>,
    /// Continue the interrupted run in this folder, with the flags of its first command. Build, plan and hosts must be the same.
    #[arg(long, value_name = "RUN", value_parser = path(), conflicts_with = "follow")]
    pub(crate) resume: Option<PathBuf>,
    /// Folder for the results. The repository's folder results holds the published runs, from which qlab book makes its tables.
    #[arg(long, value_name = "DIR", default_value = OUT, value_parser = path())]
    pub out: PathBuf,
    /// Show throughput, latency, leader and faults of each second of a measurement: as a chart on a terminal, as lines elsewhere.
    #[arg(long)]
    pub live: bool,
    /// Show the report of the run in a browser: report.html in its folder.
    #[arg(long)]
    pub open: bool,
    /// Print the full tables, with every metric, instead of one row for each system or setting.
    #[arg(long)]
    pub(crate) all: bool,
    /// Print one JSON object instead of the table.
    #[arg(long)]
    pub json: bool,
    /// Check everything, print the cells, the placement and the expected duration, and start nothing.
    #[arg(long)]
    pub dry_run: bool,
}

impl MeasurementArgs {
    /// The host machines that these flags name.
    pub(crate) fn hosts(&self) -> anyhow::Result<Option<Hosts>> {
        anyhow::ensure!(
            self.hosts.is_some() || self.wait_for_hosts.is_none(),
            "--wait-for-hosts has no meaning without --hosts: remove it"
        );
        self.hosts
            .as_deref()
            .map(|hosts| Hosts::parse(hosts, self.launcher.as_deref(), self.ports))
            .transpose()
    }
}

/// The verbs of `journal`.
#[derive(Debug, Subcommand)]
pub enum JournalVerb {
    /// Print the segments of a journal, its end, and whether a replica would open it; the exit code is 1 if not.
    Inspect(InspectArgs),
}

/// Flags of `journal inspect`.
#[derive(Args, Clone, Debug)]
pub struct InspectArgs {
    /// Folder of the journal; its replica may be running.
    #[arg(value_parser = path())]
    pub dir: PathBuf,
    /// Also list every frame.
    #[arg(long)]
    pub frames: bool,
    /// Print one JSON object instead of the tables.
    #[arg(long)]
    pub json: bool,
}

/// Flags of `doctor`.
#[derive(Args, Clone, Debug)]
pub struct DoctorArgs {
    /// Test these hosts instead, as qlab run reaches them, and the network between them.
    #[arg(long, value_name = "NAMES|FILE")]
    pub hosts: Option<String>,
    /// Command that starts a command on {host} and connects its standard input and output [default: ssh without passwords].
    #[arg(long, value_name = "COMMAND", requires = "hosts")]
    pub launcher: Option<String>,
    /// Range of the ports that the hosts use, such as 7000-7100 [default: any].
    #[arg(long, value_name = "FIRST-LAST", requires = "hosts")]
    pub(crate) ports: Option<Ports>,
    /// Longest wait for a host [default: 5m].
    #[arg(long, value_name = "TIME", requires = "hosts", value_parser = qlab_input::duration)]
    pub(crate) wait_for_hosts: Option<Duration>,
    /// Print one JSON object instead of the table.
    #[arg(long)]
    pub json: bool,
    /// Folder for the journals of replicas; the test writes a file there.
    #[arg(long, value_name = "DIR", default_value = ".", value_parser = path())]
    pub data_dir: PathBuf,
    /// Folder for the file that describes --hosts to qlab predict.
    #[arg(long, value_name = "DIR", default_value = OUT, value_parser = path())]
    pub(crate) out: PathBuf,
}

/// Flags of `book`.
#[derive(Args, Clone, Debug)]
pub struct BookArgs {
    /// Change nothing; list the blocks that are stale, and exit with code 1 if there are any.
    #[arg(long)]
    pub check: bool,
}

/// The verbs of `results`.
#[derive(Debug, Subcommand)]
pub enum ResultsVerb {
    /// Check every run, campaign and study: file formats, hashes, increasing quantiles, and agreement of histograms and rows.
    Validate {
        /// A folder of results, or any folder within it, such as that of one run [default: results and qlab-results].
        #[arg(value_parser = path())]
        dir: Option<PathBuf>,
    },
    /// Compress the logs, histograms and time series of finished runs with gzip. qlab reads both forms, and gunzip undoes it.
    Compress {
        /// A folder that was given to --out, or the folder of one run. Runs of formats before 9 stay as they are.
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
    /// Say whether the host disturbed runs too much to publish them. The exit code is 3 if a run is rejected.
    Witness {
        /// A folder that was given to --out, or the folder of one run.
        #[arg(value_parser = path())]
        dir: PathBuf,
    },
}

#[cfg(test)]
mod tests;
