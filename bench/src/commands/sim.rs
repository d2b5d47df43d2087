//! `qlab sim`: a campaign of many seeds, one seed with its trace, or a scripted scenario.

mod stack;

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use clap::{ArgGroup, Args};
use indicatif::ProgressBar;
use qlab_engine::scenario::{self, ScenarioError};
use qlab_engine::{Choice, Outcome, Schedule, Summary, Worlds, cut_down};
use qlab_machines::MachineKind;
use qlab_node::entry::Entry;
use qlab_report::format::campaign;
use qlab_report::format::{numbers, utc};
use qlab_report::{Campaign, Code};
use qlab_system::Keys;
use strum::IntoEnumIterator;

use crate::common::clock::{Stopwatch, milliseconds};
use crate::common::interrupt::Interrupt;
use crate::common::{code, console, exit, flags, machine};
use crate::registry::Registry;

/// Lines of a failing world's trace that a campaign prints.
const TRACE_LINES_MAX: usize = 40;

const SHORT: &str = "\
Examples:
  qlab sim raft                      1,000 simulations of Raft
  qlab sim raft --seed 42 --trace    print the trace of one simulation
  qlab sim --scenario protocols/pbft/scenarios/normal.txt --trace";

const EXAMPLES: &str = "\
Examples:
  qlab sim                           1,000 simulations of each system
  qlab sim raft                      1,000 simulations of Raft
  qlab sim raft --machine locks      test the lock service
  qlab sim raft --variant membership
                                     change the voters under all other faults
  qlab sim multi-paxos --variant omni
                                     elect leaders as Omni-Paxos does
  qlab sim raft --faults loss,partition,power-loss
  qlab sim raft --seeds 0..100000 --out results
                                     save the summary of 100,000 simulations
  qlab sim raft --seed 42 --trace    print the trace of one simulation
  qlab sim raft --seed 42 --shrink --trace
                                     print the trace of the smallest simulation
                                     found that breaks the same invariant
  qlab sim raft --stack --seeds 0..100
                                     check laws of performance, with the real
                                     client, QUIC, host and journal
  qlab sim --scenario protocols/raft/scenarios/figure-8-overwritten.txt

Faults: loss duplicate replay reorder delay partition one-way partial kill
power-loss blackout pause slow-node disk-stall disk-full sync-error read-error
bit-flip wipe clock-drift clock-jump clock-strobe transfer reconfigure; swarm: a
random subset of all but the last in each simulation.

In the repository, cargo sim builds and starts qlab sim.

Exit code: 0 when every invariant and law holds, 1 when one is broken.";

/// Flags of `sim`.
#[derive(Args, Clone, Debug)]
#[command(after_help = SHORT, after_long_help = EXAMPLES, group = ArgGroup::new("single").args(["seed", "scenario"]))]
pub struct SimArgs {
    /// System under test. Without it, all systems are tested, one after the other.
    #[arg(value_parser = flags::names(Registry::installed().entries().map(|entry| entry.about.name)))]
    system: Option<String>,
    /// State machine that is replicated: a key-value store, or locks (raft, multi-paxos, jolteon and unreplicated only).
    #[arg(long, value_name = "NAME", default_value_t = MachineKind::Kv, value_parser = machine_kind)]
    machine: MachineKind,
    /// Simulations of a feature that the system's usual ones leave off; see below.
    #[arg(long, value_name = "NAME", requires = "system")]
    variant: Option<String>,
    /// Seeds of the simulations, FROM included and TO excluded.
    #[arg(long, value_name = "FROM..TO", default_value = "0..1000", value_parser = seeds)]
    seeds: Range<u64>,
    /// Run only the simulation of this seed.
    #[arg(long, conflicts_with = "seeds", requires = "system", value_parser = qlab_input::count)]
    seed: Option<u64>,
    /// Faults to inject: swarm, none, or kinds separated by commas; see below.
    #[arg(long, value_name = "KINDS", default_value = "swarm")]
    faults: String,
    /// Simulate the whole stack of a store, from the load generator to the journal, and check the verdict and
    /// five laws of performance. Each seed draws its own cluster, workload and faults.
    #[arg(long, conflicts_with_all = ["machine", "variant", "faults", "trace", "shrink", "scenario"])]
    stack: bool,
    /// Print each step of the simulation of --seed, or of --scenario.
    #[arg(long, requires = "single")]
    trace: bool,
    /// If the simulation of --seed breaks an invariant, search for a smaller one that breaks it, too.
    #[arg(long, requires = "seed")]
    shrink: bool,
    /// Run a scripted scenario instead: a file with the events and the expected results.
    #[arg(long, value_name = "FILE", value_parser = flags::path(), conflicts_with_all = ["system", "machine", "variant", "seeds", "seed", "faults", "out", "json"])]
    scenario: Option<PathBuf>,
    /// Write the actual output of the scenario into its file, where the two differ.
    #[arg(long, requires = "scenario")]
    rewrite: bool,
    /// Keep the summary in this folder of results.
    #[arg(long, value_name = "DIR", value_parser = flags::path(), conflicts_with = "seed")]
    out: Option<PathBuf>,
    /// Print a JSON object for each system instead of text.
    #[arg(long)]
    json: bool,
}

/// Why there is no result.
#[derive(Debug, thiserror::Error)]
enum SimError {
    /// The command line is wrong: correct it.
    #[error("{0}")]
    Usage(String),
    /// Something else went wrong.
    #[error(transparent)]
    Failed(#[from] anyhow::Error),
}

/// What to print, and whether every law held.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Report {
    /// For standard output.
    text: String,
    /// Whether every law held in every world.
    holds: bool,
}

/// Runs the simulation, and prints its report.
pub fn run(args: &SimArgs) -> anyhow::Result<ExitCode> {
    if args.stack {
        super::predict::tune_allocator();
    }
    match simulate(args, &Interrupt::listen()?) {
        Ok(report) => {
            console::print(&report.text)?;
            Ok(exit::of(report.holds))
        }
        Err(SimError::Usage(error)) => Ok(exit::usage(error)),
        Err(SimError::Failed(error)) => Err(error),
    }
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    const FORM: &str =
        "expected two numbers, the first below the second, such as 0..1000; the second is excluded";
    let (from, to) = text.split_once("..").ok_or(FORM)?;
    let range = qlab_input::count(from)?..qlab_input::count(to)?;
    if range.is_empty() { Err(FORM.to_owned()) } else { Ok(range) }
}

fn machine_kind(text: &str) -> Result<MachineKind, String> {
    let known = qlab_input::name(text, MachineKind::iter(), |kind| kind.name());
    known.map_or_else(|| text.parse().map_err(|error| format!("{error}")), Ok)
}

/// Runs the simulation that the flags describe.
fn simulate(args: &SimArgs, interrupt: &Interrupt) -> Result<Report, SimError> {
    if let Some(path) = &args.scenario {
        return run_scenario(path, args);
    }
    let choice: Choice = args.faults.parse().map_err(|error| SimError::Usage(format!("{error}")))?;
    let mut chosen = Vec::new();
    for entry @ Entry { about, .. } in Registry::installed().entries() {
        let suits = if args.stack && about.keys == Keys::Nothing {
            Err(format!("{} is no store, so no client can load it: leave --stack out", about.name))
        } else {
            about.check_machine(args.machine).map_err(|error| error.to_string())
        };
        match (args.system.as_deref(), suits) {
            (Some(system), _) if system != about.name => {}
            (_, Ok(())) => chosen.push(entry),
            (Some(_), Err(error)) => return Err(SimError::Usage(error)),
            (None, Err(_)) => {}
        }
    }
    let mut all = Report { text: String::new(), holds: true };
    for system in chosen {
        let report = if args.stack {
            stack::simulate_system(system.about.name.parse().map_err(SimError::Usage)?, args, interrupt)?
        } else {
            simulate_system(system, choice, args, interrupt)?
        };
        all = Report { text: all.text + &report.text, holds: all.holds && report.holds };
        if interrupt.is_requested() {
            break;
        }
    }
    Ok(all)
}

fn simulate_system(
    entry: &Entry,
    choice: Choice,
    args: &SimArgs,
    interrupt: &Interrupt,
) -> Result<Report, SimError> {
    let (system, usual) = (entry.about.name, (entry.worlds)(args.machine, choice));
    let worlds = args.variant.as_deref().map_or(Ok(usual), |name| variant(system, usual, name))?;
    let Some(seed) = args.seed else { return simulate_campaign(system, worlds, args, interrupt) };
    let owned_args = args.clone();
    let report = interrupt.run_interruptible(move || simulate_world(worlds, seed, &owned_args));
    Ok(report.unwrap_or_else(|| {
        console::note("interrupted");
        Report { text: String::new(), holds: false }
    }))
}

fn variant(system: &str, usual: Worlds, name: &str) -> Result<Worlds, SimError> {
    qlab_input::name(name, usual.variants(), |worlds| worlds.variant.unwrap_or_default()).ok_or_else(|| {
        let names: Vec<&str> = usual.variants().filter_map(|worlds| worlds.variant).collect();
        let advice = if names.is_empty() {
            "leave --variant out".to_owned()
        } else {
            format!("choose {}", names.join(" or "))
        };
        SimError::Usage(format!("{system} has no variant {name:?}: {advice}"))
    })
}

/// Runs a scenario. It holds if every invariant and every expectation holds, and if its output is the one in its file.
fn run_scenario(path: &Path, args: &SimArgs) -> Result<Report, SimError> {
    let named = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let text = qlab_input::text::read(path).map_err(|error| SimError::Usage(named(&error)))?;
    let systems: Vec<_> = Registry::installed().entries().filter_map(|entry| entry.scenarios).collect();
    let (result, steps) = scenario::run(&systems, &text);
    let steps = if args.trace { steps } else { String::new() };
    let performance = match result {
        Ok(performance) => performance,
        Err(error @ ScenarioError::Unreadable { .. }) => {
            return Err(SimError::Usage(format!("{}:{error}", path.display())));
        }
        Err(error) => {
            return Ok(Report { text: format!("{steps}{}:{error}\n", path.display()), holds: false });
        }
    };
    let report =
        |text: &str, holds| Ok(Report { text: format!("{steps}{}: {text}\n", path.display()), holds });
    match performance.difference {
        None => report("every invariant and every expectation holds", true),
        Some(_) if args.rewrite => {
            qlab_report::format::files::rewrite(path, &performance.rewritten)
                .map_err(|error| anyhow::anyhow!(named(&error)))?;
            report("rewritten", true)
        }
        Some(difference) => report(&difference.to_string(), false),
    }
}

/// The system's name, followed by those of its variant and its state machine unless they are the usual ones.
fn campaign_name(system: &str, worlds: Worlds) -> String {
    let machine = (worlds.machine != MachineKind::Kv).then(|| worlds.machine.name());
    [system].into_iter().chain(worlds.variant).chain(machine).collect::<Vec<_>>().join("-")
}

fn simulate_world(worlds: Worlds, seed: u64, args: &SimArgs) -> Report {
    let run = |schedule: &Schedule| if args.trace { worlds.trace(schedule) } else { worlds.run(schedule) };
    let mut schedule = worlds.schedule(seed);
    let mut outcome = run(&schedule);
    if args.shrink
        && outcome.violation.is_some()
        && let Some(smaller) = cut_down(&schedule, &run)
    {
        (schedule, outcome) = smaller;
    }
    let holds = outcome.violation.is_none();
    let text = if args.json { world_as_json(seed, &outcome) } else { world_as_text(&schedule, &outcome) };
    Report { text, holds }
}

fn world_as_json(seed: u64, outcome: &Outcome) -> String {
    let violation = outcome.violation.as_ref().map(|v| serde_json::json!({ "law": v.law, "what": v.what }));
    let report = serde_json::json!({
        "seed": seed,
        "events": outcome.events,
        "messages": outcome.messages,
        "operations": outcome.operations,
        "simulated_ms": milliseconds(outcome.simulated),
        "digest": format!("{:016x}", outcome.digest),
        "violation": violation,
        "story": outcome.trace,
    });
    report.to_string() + "\n"
}

fn world_as_text(schedule: &Schedule, outcome: &Outcome) -> String {
    let heading = (!outcome.trace.is_empty()).then(|| schedule.in_words());
    let trace: String = heading.iter().chain(&outcome.trace).map(|line| format!("{line}\n")).collect();
    let verdict = match &outcome.violation {
        None => "every invariant holds".to_owned(),
        Some(violation) => format!("BROKEN {}: {}", violation.law, violation.what),
    };
    let (events, simulated) = (outcome.events, outcome.simulated);
    format!(
        "{trace}seed {}: {verdict}; {events} events in {simulated:.1?} of simulated time, digest {:016x}\n",
        schedule.seed, outcome.digest
    )
}

fn simulate_campaign(
    system: &str,
    worlds: Worlds,
    args: &SimArgs,
    interrupt: &Interrupt,
) -> Result<Report, SimError> {
    prepare_out(args)?;
    // Read first: the checkout may change during the campaign.
    let (began, code) = (utc::compact(utc::now()), code::code());
    let worlds_max = args.seeds.end - args.seeds.start;
    let bar = console::progress(worlds_max, &format!("simulations of {system}, {{per_sec}}, {{eta}} left"));
    let watch = Stopwatch::start();
    let summary = run_all(worlds, args.seeds.clone(), &bar, interrupt);
    bar.finish_and_clear();
    let campaign = record(campaign_name(system, worlds), args, began, code, &summary, watch.elapsed());
    let text = if args.json {
        serde_json::to_string(&campaign).map_err(anyhow::Error::from)? + "\n"
    } else {
        as_text(&campaign) + &failures_as_text(system, worlds, &campaign, interrupt)
    };
    keep(&campaign, text, args, interrupt)
}

/// Called first: a campaign can take minutes, and its result could not be kept.
fn prepare_out(args: &SimArgs) -> anyhow::Result<()> {
    let Some(out) = &args.out else { return Ok(()) };
    fs::create_dir_all(out).map_err(|error| anyhow::anyhow!("cannot write to {}: {error}", out.display()))
}

/// Stores a campaign if that is asked for, and adds its path to `text`.
fn keep(
    campaign: &Campaign,
    mut text: String,
    args: &SimArgs,
    interrupt: &Interrupt,
) -> Result<Report, SimError> {
    if interrupt.is_requested() {
        console::note("interrupted: nothing is kept");
    } else if let Some(out) = &args.out {
        let path = campaign.write(out).map_err(anyhow::Error::from)?;
        if !args.json {
            text += &format!("{}\n", path.display());
        }
    }
    let holds = campaign.failures.is_empty() && !interrupt.is_requested();
    Ok(Report { text, holds })
}

/// Runs all worlds. After an interrupt, it returns the results of those that have ended: a single world can take seconds.
fn run_all(worlds: Worlds, seeds: Range<u64>, bar: &ProgressBar, interrupt: &Interrupt) -> Summary {
    let so_far = Arc::new(Mutex::new(Summary::default()));
    let (shared, bar) = (Arc::clone(&so_far), bar.clone());
    let all = interrupt.run_interruptible(move || {
        let count = |world: &Summary| {
            bar.inc(1);
            let mut so_far = shared.lock().expect("no thread panics while it holds the lock");
            *so_far = std::mem::take(&mut *so_far).merge(world.clone());
        };
        qlab_engine::campaign(seeds, &|seed| worlds.run(&worlds.schedule(seed)), &count)
    });
    all.unwrap_or_else(|| so_far.lock().expect("no thread panics while it holds the lock").clone())
}

fn record(
    system: String,
    args: &SimArgs,
    began: String,
    code: Code,
    summary: &Summary,
    elapsed: Duration,
) -> Campaign {
    let owned = |(name, times): (&str, u64)| (name.to_owned(), times);
    let failure = |failure: &qlab_engine::Failure| campaign::Failure {
        seed: failure.seed,
        law: failure.law.clone(),
        what: failure.what.clone(),
    };
    Campaign {
        format: campaign::FORMAT,
        system,
        began,
        seed_from: args.seeds.start,
        seed_to: args.seeds.end,
        faults: args.faults.clone(),
        worlds: summary.seeds,
        events: summary.events,
        messages: summary.messages,
        operations: summary.operations,
        simulated_ms: milliseconds(summary.simulated),
        elapsed_ms: milliseconds(elapsed),
        faults_effective: summary.faults().into_iter().map(owned).collect(),
        marks: summary.marks.iter().map(owned).collect(),
        failures: summary.failures.iter().map(failure).collect(),
        code,
        machine: machine::machine(Path::new(".")),
    }
}

fn as_text(campaign: &Campaign) -> String {
    let per_s = |of: u64| numbers::count(of as f64 * 1_000.0 / campaign.elapsed_ms.max(1) as f64);
    let tables = [
        qlab_report::tables::campaign::coverage(campaign),
        qlab_report::tables::campaign::overview(&[campaign]),
    ];
    let tables = tables.map(|layout| console::table(&layout)).join("\n");
    let hours = campaign.simulated_hours() * 3_600_000.0 / campaign.elapsed_ms.max(1) as f64;
    format!(
        "{tables}\n{} events and {} messages per second, {hours:.1} simulated hours per hour\n",
        per_s(campaign.events),
        per_s(campaign.messages),
    )
}

/// All failures. For the first one, a smaller world unless there is an interrupt, and the command that repeats it.
fn failures_as_text(system: &str, worlds: Worlds, campaign: &Campaign, interrupt: &Interrupt) -> String {
    let Some(first) = campaign.failures.first() else { return String::new() };
    let mut text = String::new();
    for failure in &campaign.failures {
        text += &format!("seed {}: BROKEN {}: {}\n", failure.seed, failure.law, failure.what);
    }
    let seed = first.seed;
    let smallest = interrupt.run_interruptible(move || {
        cut_down(&worlds.schedule(seed), &|schedule: &Schedule| worlds.trace(schedule))
    });
    if let Some((smallest, outcome)) = smallest.flatten() {
        let lines = &outcome.trace[outcome.trace.len().saturating_sub(TRACE_LINES_MAX)..];
        text += &format!(
            "\nThe smallest simulation found: {}\nThe end of its trace:\n{}\n",
            smallest.in_words(),
            lines.join("\n")
        );
    }
    let (machine, faults) = (worlds.machine, &campaign.faults);
    let variant = worlds.variant.map(|name| format!(" --variant {name}")).unwrap_or_default();
    text + &format!(
        "\nTo print its whole trace: qlab sim {system}{variant} --machine {machine} --seed {seed} --faults {faults} --shrink --trace\n"
    )
}
