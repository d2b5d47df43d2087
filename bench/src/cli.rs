//! The command line.

mod help;
pub mod manual;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;
use qlab_machines::MachineKind;
use qlab_report::Durability;
use qlab_report::objective::Objective;

use self::help::{CAPACITY_EXAMPLES, EXAMPLES, RUN_EXAMPLES};
use crate::ab::AbArgs;
use crate::check::CheckArgs;
use crate::common::cores::Cores;
use crate::common::flags::{names, path};
use crate::run::plan::{Draft, MAIN_JOB, Plan, PlanError, Scalar, System};
use crate::sim::SimArgs;
use crate::study::StudyArgs;

/// The default folder of results. It is not the folder of published runs, so that a run changes no published table.
pub const OUT: &str = "qlab-results";

/// The default durations and rounds of a search for a capacity. Several short rounds show how much the speed of the host machine varies.
const SEARCH_WARMUP: &str = "1s";
const SEARCH_MEASURE: &str = "2s";
const SEARCH_ROUNDS: &str = "4";
/// The default rounds of flags that name several systems: with one round, a ratio has no range.
const COMPARED_ROUNDS: i64 = 3;

/// A benchmark laboratory for replication protocols: every measurement comes with a verdict on correctness.
#[derive(Debug, Parser)]
#[command(name = "qlab", version, after_help = EXAMPLES)]
pub struct Cli {
    /// The command; without one, the plan comparison runs.
    #[command(subcommand)]
    pub verb: Option<Verb>,
}

/// The verbs of `qlab`.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Measure systems and check their correctness, as a plan or flags describe.
    Run(Box<RunArgs>),
    /// Find the highest rate at which systems keep a latency objective.
    Capacity(Box<CapacityArgs>),
    /// Measure whether a new version is slower than an old one, in alternation on this host machine.
    Ab(AbArgs),
    /// Compare two finished runs of the same plan.
    Compare {
        /// Folder of the first run.
        #[arg(value_parser = path())]
        before: PathBuf,
        /// Folder of the second run.
        #[arg(value_parser = path())]
        after: PathBuf,
    },
    /// Print the tables of a stored run and make its page, or print a stored study.
    Report {
        /// Folder of the run, or file of the study.
        #[arg(value_name = "RUN", value_parser = path())]
        stored: PathBuf,
        /// Show the page in a browser.
        #[arg(long)]
        open: bool,
    },
    /// Test a system in simulations with random faults; each is reproducible by its seed.
    Sim(SimArgs),
    /// Test logical clocks, replicated data types or the spread of gossip against what is known to be true.
    Study(StudyArgs),
    /// Check whether a recorded history is linearizable.
    Check(CheckArgs),
    /// Inspect a replica's journal.
    #[command(subcommand)]
    Journal(JournalVerb),
    /// Test whether this host machine is suitable for measurements, and advise what to change.
    Doctor(DoctorArgs),
    /// Update the generated blocks of README.md and of the documents in results, and the charts, from the committed runs.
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
    /// Run replicas and load generators on this host machine, on orders from standard input; the laboratory starts these processes
    /// itself.
    #[command(hide = true)]
    Agent {
        /// The folder for journals.
        data: PathBuf,
        /// The processors to use, such as 0-3,8; by default all.
        #[arg(long)]
        cores: Option<Cores>,
    },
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
#[command(after_help = RUN_EXAMPLES)]
pub struct RunArgs {
    /// A plan's name, or the path of a .toml file.
    pub plan: Option<String>,
    /// Systems under test; may be given several times.
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = names(System::names()))]
    pub system: Vec<String>,
    /// How requests arrive; several loads, separated by commas, make a row each; see below [default: closed:64].
    #[arg(long)]
    pub load: Vec<String>,
    /// Faults to inject during the measurement, such as kill-leader@2s,partition@5s/500ms; see below.
    #[arg(long, value_name = "FAULTS")]
    pub faults: Option<String>,
    /// Option of a protocol, such as raft.batching=true,false; each value makes a row; may be given several times. An unknown name
    /// lists all.
    #[arg(long, value_name = "SYSTEM.OPTION=VALUE,…")]
    pub option: Vec<String>,
    /// The other parameters of the cell.
    #[command(flatten)]
    pub cell: CellArgs,
    /// How it is measured.
    #[command(flatten)]
    pub measurement: MeasurementArgs,
}

/// Flags of `capacity`.
#[derive(Args, Clone, Debug)]
#[command(after_help = CAPACITY_EXAMPLES)]
pub struct CapacityArgs {
    /// Systems under test [default: unreplicated raft].
    #[arg(value_name = "SYSTEM", value_delimiter = ',', value_parser = names(System::names()))]
    pub systems: Vec<String>,
    /// The latency objective: a quantile, such as p50, p95 or p99.9, and its longest time. Append +visible=TIME to change the bound
    /// of the p99 of visibility, which is 1s.
    #[arg(long, value_name = "QUANTILE=TIME", default_value_t = Objective::default())]
    pub slo: Objective,
    /// The other parameters of the cell.
    #[command(flatten)]
    pub cell: CellArgs,
    /// How it is measured.
    #[command(flatten)]
    pub measurement: MeasurementArgs,
}

impl CapacityArgs {
    /// The run that searches the capacities.
    pub fn into_run(self) -> RunArgs {
        let mut measurement = self.measurement;
        measurement.warmup.get_or_insert_with(|| SEARCH_WARMUP.to_owned());
        measurement.measure.get_or_insert_with(|| SEARCH_MEASURE.to_owned());
        measurement.repeats.get_or_insert_with(|| SEARCH_ROUNDS.to_owned());
        let load = vec![format!("capacity:{}", self.slo)];
        RunArgs { system: self.systems, load, cell: self.cell, measurement, ..RunArgs::default() }
    }
}

/// The parameters of a cell that several commands have. Lists make a row for each value.
#[derive(Args, Clone, Debug, Default)]
pub struct CellArgs {
    /// State machine that is replicated: a key-value store, or locks, where each operation acquires and releases one [default:
    /// kv].
    #[arg(long, value_name = "NAME", value_parser = names(MachineKind::ALL.map(MachineKind::name)))]
    pub machine: Option<String>,
    /// Number of replicas, 1 to 63 [default: 3, for pbft 4]; the unreplicated server always has one.
    #[arg(long, value_name = "N,…")]
    pub replicas: Vec<String>,
    /// Durability of an acknowledged write: with fdatasync it survives a power failure, with buffered the end of the process,
    /// with memory neither [default: fdatasync].
    #[arg(long, value_parser = names(Durability::ALL.map(Durability::name)))]
    pub durability: Option<String>,
    /// Size of a value in bytes, 8 to 131072; larger values allow fewer keys and fewer outstanding requests [default: 256].
    #[arg(long, value_name = "BYTES,…")]
    pub value_bytes: Vec<String>,
    /// Share of reads, 0 to 1 [default: 0].
    #[arg(long, value_name = "SHARE")]
    pub read_fraction: Option<String>,
    /// Number of keys that the load uses [default: 10000].
    #[arg(long, value_name = "N")]
    pub keys: Option<String>,
    /// How keys are chosen: uniform, latest, fresh or zipf:S [default: uniform; fresh for paxos, whose registers are written
    /// once].
    #[arg(long, value_name = "HOW")]
    pub key_distribution: Option<String>,
    /// Number of client connections [default: 16].
    #[arg(long, value_name = "N,…")]
    pub connections: Vec<String>,
    /// Most operations in one request: clients pack what waits [default: 1].
    #[arg(long, value_name = "N")]
    pub pack: Option<String>,
    /// Time for which idle replicas look for news before they sleep; each needs a processor of its own [default: 0].
    #[arg(long, value_name = "MICROSECONDS")]
    pub spin_us: Option<String>,
    /// Number of load generators that share the load [default: 1].
    #[arg(long, value_name = "N")]
    pub generators: Option<String>,
    /// Sites of the replicas, in turn, such as virginia+ireland+tokyo; see below [default: all at one place].
    #[arg(long, value_name = "SITES")]
    pub sites: Option<String>,
    /// Site of the clients; may be given several times, for one row each [default: the first of --sites].
    #[arg(long, value_name = "SITE")]
    pub client_site: Vec<String>,
    /// Round-trip times between sites: azure, aws, ibm, or the path of a .toml file [default: azure].
    #[arg(long, value_name = "NAME|FILE")]
    pub distances: Option<String>,
}

/// How a run measures, and where.
#[derive(Args, Clone, Debug, Default)]
pub struct MeasurementArgs {
    /// Duration of the load before each measurement [default: 2s; qlab capacity: 1s].
    #[arg(long, value_name = "TIME")]
    pub warmup: Option<String>,
    /// Duration of each measurement [default: 5s, or longer if the last fault ends after 3s; qlab capacity: 2s].
    #[arg(long, value_name = "TIME")]
    pub measure: Option<String>,
    /// Number of rounds, each of which measures every cell once [default: 1; for several systems 3; qlab capacity: 4].
    #[arg(long, value_name = "N")]
    pub repeats: Option<String>,
    /// Seed of the order of cells and of the load [default: 7].
    #[arg(long)]
    pub seed: Option<String>,
    /// Host machines: names separated by commas, a file with one in each line, or a .toml file. Each replica needs one, but clocks and the plan gossip share them.
    /// Load generators run on those after the replicas', or on this one if there are none [default: everything runs on this one].
    #[arg(long, value_name = "NAMES|FILE")]
    pub hosts: Option<String>,
    /// Command that starts a command on {host} and connects its standard input and output [default: ssh without passwords].
    #[arg(long, value_name = "COMMAND", requires = "hosts")]
    pub launcher: Option<String>,
    /// Folder for the results. The repository's folder results holds the published runs, from which qlab book makes its tables.
    #[arg(long, value_name = "DIR", default_value = OUT, value_parser = path())]
    pub out: PathBuf,
    /// Show throughput, latency, leader and faults of each second of a measurement: as a chart on a terminal, as lines elsewhere.
    #[arg(long)]
    pub live: bool,
    /// Show the page of the run in a browser: report.html in its folder.
    #[arg(long)]
    pub open: bool,
    /// Print one JSON object instead of the table.
    #[arg(long)]
    pub json: bool,
    /// Check everything, print the cells, the placement and the expected duration, and start nothing.
    #[arg(long)]
    pub dry_run: bool,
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
    /// Test these host machines instead, as qlab run reaches them, and the network between them.
    #[arg(long, value_name = "NAMES|FILE")]
    pub hosts: Option<String>,
    /// Command that starts a command on {host} and connects its standard input and output [default: ssh without passwords].
    #[arg(long, value_name = "COMMAND", requires = "hosts")]
    pub launcher: Option<String>,
    /// Print one JSON object instead of the table.
    #[arg(long)]
    pub json: bool,
    /// Folder for the journals of replicas; the test writes a file there.
    #[arg(long, value_name = "DIR", default_value = ".", value_parser = path())]
    pub data_dir: PathBuf,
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
}

impl RunArgs {
    /// The run without any flag.
    pub fn quick() -> Self {
        let measurement = MeasurementArgs { out: OUT.into(), ..MeasurementArgs::default() };
        Self { measurement, ..Self::default() }
    }

    /// The run of the program without arguments.
    pub fn main_job() -> Self {
        Self { plan: Some(MAIN_JOB.to_owned()), ..Self::quick() }
    }

    /// The plan that these flags describe.
    pub fn plan(&self) -> Result<Plan, PlanError> {
        let (lists, singles) = (self.list_flags(), self.cell_flags());
        let has_cell_flags = !(lists.is_empty() && singles.is_empty() && self.option.is_empty());
        let describes_cell = self.plan.is_none() && has_cell_flags;
        let mut draft = match &self.plan {
            Some(plan) => Plan::draft(plan)?,
            None if describes_cell => one_cell(self.faults.is_some()),
            None => Plan::draft("quick")?,
        };
        lists.into_iter().try_for_each(|(key, lists)| draft.set_lists(key, lists))?;
        for (key, text) in singles.into_iter().chain(self.plan_flags()) {
            draft.set(key, vec![Scalar::Text(text.clone())]);
        }
        if !self.system.is_empty() {
            draft.drop_foreign_switches()?;
        }
        if describes_cell && draft.compares_systems() && self.measurement.repeats.is_none() {
            draft.assume("rounds", vec![Scalar::Integer(COMPARED_ROUNDS)]);
        }
        self.option.iter().try_for_each(|option| draft.set_option(option))?;
        draft.finish()
    }

    /// The given flags that describe a cell with a list, by the plan's keys.
    fn list_flags(&self) -> Vec<(&'static str, &Vec<String>)> {
        let cell = &self.cell;
        let flags = [
            ("system", &self.system),
            ("replicas", &cell.replicas),
            ("value_bytes", &cell.value_bytes),
            ("load", &self.load),
            ("connections", &cell.connections),
            ("client_site", &cell.client_site),
        ];
        flags.into_iter().filter(|(_, lists)| !lists.is_empty()).collect()
    }

    /// The given flags that describe a cell with one value.
    fn cell_flags(&self) -> Vec<(&'static str, &String)> {
        let cell = &self.cell;
        given([
            ("machine", &cell.machine),
            ("durability", &cell.durability),
            ("read_fraction", &cell.read_fraction),
            ("keys", &cell.keys),
            ("key_distribution", &cell.key_distribution),
            ("pack", &cell.pack),
            ("spin_us", &cell.spin_us),
            ("generators", &cell.generators),
            ("sites", &cell.sites),
            ("distances", &cell.distances),
            ("faults", &self.faults),
        ])
    }

    /// The given flags that describe the whole plan.
    fn plan_flags(&self) -> Vec<(&'static str, &String)> {
        let MeasurementArgs { warmup, measure, repeats, seed, .. } = &self.measurement;
        given([("warmup", warmup), ("measure", measure), ("rounds", repeats), ("seed", seed)])
    }
}

fn given<'a>(
    flags: impl IntoIterator<Item = (&'static str, &'a Option<String>)>,
) -> Vec<(&'static str, &'a String)> {
    flags.into_iter().filter_map(|(key, text)| Some((key, text.as_ref()?))).collect()
}

/// A plan made of flags measures Raft, and without faults also the unreplicated server, unless the flags name systems.
fn one_cell(has_faults: bool) -> Draft {
    let mut draft = Draft::one_cell();
    let systems: &[System] = if has_faults { &[System::DEFAULT] } else { &[System::FLOOR, System::DEFAULT] };
    draft.assume("system", systems.iter().map(|system| Scalar::Text(system.name().to_owned())).collect());
    draft
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::run::plan::{Point, Subject};

    fn plan(line: &str) -> Plan {
        let cli = Cli::try_parse_from(line.split_whitespace()).unwrap_or_else(|error| panic!("{error}"));
        let Some(Verb::Run(args)) = cli.verb else { panic!("{line} has another verb than run") };
        args.plan().unwrap_or_else(|error| panic!("{error}"))
    }

    fn refusal(line: &str) -> String {
        Cli::try_parse_from(line.split_whitespace()).expect_err(line).to_string()
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn examples_fit_a_terminal_of_80_columns() {
        for command in std::iter::once(&Cli::command()).chain(Cli::command().get_subcommands()) {
            let text = command.get_after_help().map_or_else(String::new, ToString::to_string);
            for line in text.lines() {
                assert!(line.chars().count() <= 80, "{}: {line}", command.get_name());
            }
        }
    }

    #[test]
    fn the_verb_may_be_omitted() {
        assert!(Cli::try_parse_from(["qlab"]).unwrap().verb.is_none());
    }

    #[test]
    fn flags_without_a_plan_define_one_cell_for_each_system() {
        let plan = plan("qlab run --replicas 5 --load open:100/constant --read-fraction 1");
        let systems: Vec<_> = plan.points.iter().map(|point| (point.system, point.replicas)).collect();
        assert_eq!(systems, [(System::FLOOR, 1), (System::DEFAULT, 5)]);
        assert_eq!((&plan.name[..], &plan.points[0].cell[..]), ("command-line", "cell"));
        assert!(plan.points.iter().all(|point| point.read_fraction == 1.0));
    }

    #[test]
    fn the_default_number_of_replicas_tolerates_one_fault() {
        let plan = plan("qlab run --system raft --system unreplicated --system pbft");
        let systems: Vec<_> = plan.points.iter().map(|point| (point.system, point.replicas)).collect();
        assert_eq!(systems, [(System::DEFAULT, 3), (System::FLOOR, 1), ("pbft".parse().unwrap(), 4)]);
        assert_eq!(plan.rounds, 3, "ratios between systems need a range");
    }

    #[test]
    fn an_option_makes_a_cell_for_each_value() {
        let plan = plan("qlab run --system raft --option raft.batching=false,true");
        let cells: Vec<&str> = plan.points.iter().map(|point| &point.cell[..]).collect();
        assert_eq!(cells, ["cell/raft.batching=false", "cell/raft.batching=true"]);
        let refusal = |option: &str| {
            let args = RunArgs { option: vec![option.to_owned()], ..RunArgs::quick() };
            args.plan().expect_err(option).to_string()
        };
        assert!(refusal("pbft.batching=false").contains("add --system pbft"));
        assert!(refusal("raft.batchin=false").contains("`batching`"));
        assert!(refusal("batching").contains("write one like raft.batching=true,false"));
    }

    #[test]
    fn cells_whose_options_are_of_other_systems_are_left_out() {
        let plan = plan("qlab run ablation --system raft");
        let has = |cell: &str| plan.points.iter().any(|point| point.cell.starts_with(cell));
        assert!(has("default") && has("no-batching") && !has("signatures"));
        let args = RunArgs { plan: Some("gossip".into()), system: vec!["raft".into()], ..RunArgs::quick() };
        let error = args.plan().expect_err("the plan gossip has no cell for Raft").to_string();
        assert!(error.starts_with("--system: plans/gossip.toml has no cell for this system"), "{error}");
    }

    #[test]
    fn cells_of_one_name_measure_no_system_twice() {
        let points =
            |command| plan(command).points.iter().filter(|it| it.cell == "rates/load=open:2000").count();
        assert_eq!([points("qlab run overview"), points("qlab run overview --system pbft")], [9, 1]);
    }

    #[test]
    fn flags_replace_the_values_of_a_plan() {
        let plan = plan("qlab run floor --system raft --value-bytes 1024 --repeats 2 --measure 1s");
        assert!(plan.points.iter().all(|point| point.value_bytes == 1024 && point.system == System::DEFAULT));
        assert_eq!((plan.rounds, plan.measure.as_secs(), &plan.name[..]), (2, 1, "floor"));
    }

    #[test]
    fn flags_that_describe_no_cell_change_the_plan_quick() {
        assert_eq!((plan("qlab run --repeats 3").rounds, &plan("qlab run").name[..]), (3, "quick"));
    }

    #[test]
    fn the_default_output_folder_does_not_contain_published_runs() {
        let cli = Cli::try_parse_from(["qlab", "run"]).unwrap();
        let Some(Verb::Run(args)) = cli.verb else { panic!("the verb is not run") };
        assert!(
            !args.measurement.out.starts_with(qlab_report::book::RESULTS),
            "{}",
            args.measurement.out.display()
        );
    }

    #[test]
    fn a_system_that_is_listed_twice_is_refused() {
        let cli = Cli::try_parse_from(["qlab", "run", "--system", "raft", "--system", "raft"]).unwrap();
        let Some(Verb::Run(args)) = cli.verb else { panic!("the verb is not run") };
        assert_eq!(args.plan().unwrap_err().to_string(), "--system: raft is listed twice");
    }

    #[test]
    fn with_faults_only_raft_is_measured_until_all_faults_have_ended() {
        let plan =
            plan("qlab run --faults kill-leader@2s,pause-follower@3s/1s,partition@4s/1s,slow-disk@5s/1s");
        assert_eq!((plan.points.len(), plan.points[0].system), (1, System::DEFAULT));
        assert_eq!((plan.points[0].faults.faults().len(), plan.measure.as_secs()), (4, 8));
    }

    #[test]
    fn faults_that_a_cell_does_not_support_are_refused() {
        let refusal = |line: &str| {
            let Some(Verb::Run(args)) = Cli::try_parse_from(line.split_whitespace()).unwrap().verb else {
                panic!("{line} has another verb than run")
            };
            args.plan().expect_err(line).to_string()
        };
        for (flags, reason) in [
            (
                "--faults kill@2s",
                "--faults: fault 1 of 1: \"kill@2s\": unknown fault \"kill\"; choose one of",
            ),
            ("--faults loss@2s --measure 2s", "--faults: faults: loss@2s/1s lasts until 3s, but only 2s"),
            ("--faults loss@2s --system unreplicated", "no meaning for unreplicated"),
            (
                "--faults kill-leader@2s,loss@4s --system etcd",
                "cannot disturb the links, disks and elections of etcd",
            ),
            ("--faults kill-leader@2s --system etcd --replicas 1", "at least 2 replicas"),
            ("--faults loss@2s --replicas 1", "at least 2 replicas"),
            ("--faults kill-leader@2s --durability memory", "its state would be lost"),
            ("quick --faults loss@2s", "no meaning for unreplicated"),
            ("--faults transfer-leader@2s --system pbft", "transfer-leader works with raft and multi-paxos"),
            ("--faults transfer-leader@2s --system abd", "transfer-leader works with raft and multi-paxos"),
            ("--faults slow-leader@2s", "Byzantine faults need a system that tolerates them: choose pbft"),
            (
                "--system pbft --faults slow-leader@2s,loss@4s",
                "a Byzantine fault cannot be combined with other faults",
            ),
        ] {
            let error = refusal(&format!("qlab run {flags}"));
            assert!(error.contains(reason), "{flags}: {error}");
        }
    }

    #[test]
    fn gossip_takes_the_parameters_of_a_store_and_clocks_refuse_them() {
        let refusal = |line: &str| {
            let cli = Cli::try_parse_from(line.split_whitespace()).unwrap_or_else(|error| panic!("{error}"));
            let Some(Verb::Run(args)) = cli.verb else { panic!("{line} has another verb than run") };
            args.plan().expect_err(line).to_string()
        };
        let gossip = plan("qlab run gossip --measure 2s --repeats 2 --seed 3 --replicas 5");
        assert_eq!((gossip.rounds, gossip.seed, gossip.points[0].replicas), (2, 3, 5));
        let is_study = |line: &str| {
            let is_study = |point: &Point| matches!(&point.subject, Subject::Gossip(setup) if setup.is_study);
            plan(line).points.iter().any(is_study)
        };
        assert!(is_study("qlab run gossip") && is_study("qlab run --system gossip --load open:50/constant"));
        for store in ["gossip --keys 3", "gossip --load closed:3", "--system gossip --system raft"] {
            assert!(!is_study(&format!("qlab run {store}")), "{store}");
        }
        assert_eq!(refusal("qlab run clock --keys 3"), "--keys: keys has no meaning for clock: remove it");
        assert!(
            refusal("qlab run clock --load closed:3").starts_with("--load: load has no meaning for clock")
        );
        assert_eq!(plan("qlab run --system gossip --system raft").points.len(), 2);
    }

    #[test]
    fn errors_for_unknown_names_list_the_valid_names() {
        let system = refusal("qlab run --system rafft");
        assert!(system.contains("'rafft'") && system.contains(&System::names().join(", ")), "{system}");
        assert!(refusal("qlab run --durability disk").contains("fdatasync, buffered, memory"));
        assert!(
            refusal("qlab check x --model queue")
                .contains("choose one of kv, register, cas-register, append, set, mutex, write-once")
        );
        assert!(refusal("qlab run --replica 3").contains("--replicas"));
        assert!(refusal("qlab rum").contains("run"));
    }
}
