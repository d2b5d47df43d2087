//! Runs the verb of the command line, and prints its result.

use std::{
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, ExitCode},
};

use anyhow::{Context, bail};
use clap::Parser;
use qlab_host::config::Config;
use qlab_node::entry::Entry;
use qlab_products::maelstrom::floor;
use qlab_report::book::{self, Mode};
use qlab_report::page::PAGE_FILE;
use qlab_report::{Output, internal};
use serde::Serialize;

use crate::check::{self, CheckArgs};
use crate::cli::{
    BookArgs, Cli, DoctorArgs, InspectArgs, JournalVerb, MeasurementArgs, ResultsVerb, RunArgs, Verb, manual,
};
use crate::commands::predict::{self, PredictArgs};
use crate::common::console::{self, print};
use crate::common::exit::{self, FAILED, USAGE};
use crate::common::interrupt::Interrupt;
use crate::common::log;
use crate::doctor::{self, Diagnosis};
use crate::hosts::{Hosts, reach, survey};
use crate::model::Blueprint;
use crate::plan::{MAIN_JOB, Plan, System};
use crate::registry::Registry;
use crate::run::preview::{self, Preview};
use crate::run::{self, ending::Ending};
use crate::workloads::program::Requests;
use crate::{ab, agent, clean, journal, results, sim, study};

/// Runs the command line of this process with these systems. Replicas are further processes of the same program, so call this at once in
/// `main`.
pub fn main(registry: Registry) -> ExitCode {
    crate::common::huge_pages::insist();
    registry.install();
    dispatch(Cli::parse()).unwrap_or_else(|error| {
        console::fail(&error);
        ExitCode::from(FAILED)
    })
}

fn dispatch(cli: Cli) -> anyhow::Result<ExitCode> {
    let Some(verb) = cli.verb else { return run(&RunArgs::main_job()) };
    match verb {
        Verb::Run(args) => run(&args),
        Verb::Capacity(args) => run(&args.into_run()),
        Verb::Predict(args) => predict(&args),
        Verb::Clean(args) => clean::run(&args),
        Verb::Ab(args) => Ok(ab::run(&args).unwrap_or_else(|error| {
            console::fail(&error);
            // Not 1, which means that the new version is slower.
            ExitCode::from(USAGE)
        })),
        Verb::Compare(args) => results::compare(&args),
        Verb::Trend(args) => results::trend(&args),
        Verb::Report { stored, open, export, only } => {
            results::report(&stored, open, export.as_deref(), &only)
        }
        Verb::Sim(args) => sim::run(&args),
        Verb::Study(args) => study::run(&args),
        Verb::Agent { data, cores } => child(|| agent::serve(&data, cores.as_ref())),
        Verb::Replica { config } => replica(&config, |entry, config| (entry.serve)(config)),
        Verb::ByzantineReplica { config } => {
            replica(&config, |entry, config| (entry.serve_byzantine)(config))
        }
        Verb::MaelstromFloor { workload } => child(|| {
            let (mut input, mut output) = (std::io::stdin(), std::io::stdout());
            match Requests::find(&workload.unwrap_or_default()).map_err(anyhow::Error::msg)? {
                Some(requests) => Ok(requests.serve_floor(&mut input, &mut output)?),
                None => Ok(floor::serve(&mut input, &mut output)?),
            }
        }),
        Verb::DieWithParent { command } => die_with_parent(&command),
        Verb::Doctor(args) => examine(&args),
        Verb::Book(args) => derive_book(&args),
        Verb::Results(ResultsVerb::Validate { dir }) => results::validate(dir),
        Verb::Results(ResultsVerb::Compress { dir }) => results::compress(&dir),
        Verb::Check(args) => check_history(&args),
        Verb::Journal(JournalVerb::Inspect(args)) => inspect_journal(&args),
        Verb::Completions { shell } => Ok(print(&manual::completions(shell)).map(|()| ExitCode::SUCCESS)?),
        Verb::Man => Ok(print(&manual::page()?).map(|()| ExitCode::SUCCESS)?),
    }
}

fn run(args: &RunArgs) -> anyhow::Result<ExitCode> {
    args.plan().map_or_else(|error| Ok(exit::usage(error)), |plan| run_plan(args, plan, None))
}

fn predict(args: &PredictArgs) -> anyhow::Result<ExitCode> {
    predict::tune_allocator();
    if args.validate {
        return predict::validation::run(args);
    }
    args.plan().map_or_else(
        |error| Ok(exit::usage(error)),
        |(plan, blueprint)| run_plan(&args.run, plan, Some(blueprint)),
    )
}

/// With a `blueprint`, the plan is predicted on that cluster.
fn run_plan(args: &RunArgs, plan: Plan, blueprint: Option<Blueprint>) -> anyhow::Result<ExitCode> {
    plan.notes.iter().for_each(console::note);
    let MeasurementArgs { hosts, launcher, out, live, open, json, dry_run, .. } = &args.measurement;
    let hosts = match hosts.as_deref().map(|hosts| Hosts::parse(hosts, launcher.as_deref())) {
        None => None,
        Some(hosts) => match hosts.and_then(|hosts| hosts.check_plan(&plan).map(|()| hosts)) {
            Ok(hosts) => Some(hosts),
            Err(error) => return Ok(exit::usage(format!("{error:#}"))),
        },
    };
    if *dry_run {
        let preview = Preview {
            plan: &plan,
            hosts: hosts.as_ref(),
            cluster: blueprint.as_ref().map(|it| &it.name[..]),
            out,
        };
        preview.check()?;
        print(&if *json { preview.json() } else { preview.text() })?;
        return Ok(ExitCode::SUCCESS);
    }
    let interrupt = Interrupt::listen()?;
    let agents = hosts.map_or(Ok(Vec::new()), |hosts| hosts.connect())?;
    reach::check(&agents)?;
    let places: Vec<String> =
        agents.iter().map(|agent| format!("{} at {}", agent.name, agent.address)).collect();
    preview::placement(&plan, &places).iter().for_each(console::note);
    let manner = run::Manner { is_live: *live, follows: args.measurement.follow.is_some() };
    // The running program, even if its file has been replaced meanwhile.
    let summary = run::run(&plan, Path::new("/proc/self/exe"), &agents, blueprint, out, manner, &interrupt)?;
    let ending = Ending::of(&plan, &summary, !args.system.is_empty());
    let page = summary.run_dir.join(PAGE_FILE);
    let text = if *json {
        let output = Output { run_dir: Some(summary.run_dir.clone()), cells: summary.cells.clone() };
        let slo_misses = plan.has_slo().then_some(&summary.misses[..]);
        serde_json::to_string(&Printed {
            output,
            ratios: internal::ratios(&summary.cells),
            capacities: serde_json::to_value(internal::capacities(&summary.cells))?,
            precision: summary.precision,
            slo_misses,
            untested: &ending.untested,
        })? + "\n"
    } else {
        let brief = internal::brief(&summary.cells, console::width()).filter(|_| plan.name == MAIN_JOB);
        let tables = brief.unwrap_or_else(|| internal::tables(&summary.cells, console::width()));
        format!("{tables}{}\n", page.display())
    };
    print(&text)?;
    if *open {
        results::show(&page);
    }
    ending.notes.iter().for_each(console::note);
    Ok(ending.code)
}

/// The output of `--json`.
#[derive(Serialize)]
struct Printed<'a> {
    #[serde(flatten)]
    output: Output,
    ratios: Vec<internal::ListedRatio>,
    capacities: serde_json::Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    precision: Option<run::rounds::Precision>,
    /// Absent if the plan has no objectives.
    #[serde(skip_serializing_if = "Option::is_none")]
    slo_misses: Option<&'a [String]>,
    /// Absent if everything was tested.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    untested: &'a [String],
}

/// Runs the replica that a file describes, with the function of its system that `serve` calls.
fn replica(path: &Path, serve: fn(Entry, &Config) -> anyhow::Result<()>) -> anyhow::Result<ExitCode> {
    let systems = Registry::installed();
    child(|| qlab_host::process::run(path, |config| serve(systems.find(&config.system)?, config)))
}

/// Runs a process that the laboratory has started.
fn child(run: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<ExitCode> {
    log::start();
    run()?;
    Ok(ExitCode::SUCCESS)
}

/// Replaces this process by another program, which is killed when its parent process ends.
fn die_with_parent(command: &[String]) -> anyhow::Result<ExitCode> {
    let [program, arguments @ ..] = command else {
        bail!("die-with-parent: no program is given; name the program to start")
    };
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    Err(Command::new(program).args(arguments).exec()).with_context(|| format!("cannot start {program}"))
}

fn examine(args: &DoctorArgs) -> anyhow::Result<ExitCode> {
    let Some(hosts) = &args.hosts else {
        let diagnosis = doctor::examine(&args.data_dir);
        print_result(&diagnosis, args.json, |diagnosis| console::table(&diagnosis.layout()))?;
        return Ok(ExitCode::SUCCESS);
    };
    let agents = Hosts::parse(hosts, args.launcher.as_deref())?.connect()?;
    let found = reach::examine(&agents)?;
    let table = |(host, diagnosis): &(String, Diagnosis)| {
        format!("{host}\n{}\n", console::table(&diagnosis.layout()))
    };
    print_result(&found, args.json, |found| found.iter().map(table).collect())?;
    console::note(match survey::write(&agents, &args.out) {
        Ok(path) => format!("to predict for these host machines: qlab predict --cluster {}", path.display()),
        Err(error) => format!("no cluster file was written: {error:#}"),
    });
    Ok(ExitCode::SUCCESS)
}

/// Prints a result as one line of JSON, or as text.
fn print_result<T: Serialize>(result: &T, is_json: bool, text: impl Fn(&T) -> String) -> anyhow::Result<()> {
    Ok(print(&if is_json { serde_json::to_string(result)? + "\n" } else { text(result) })?)
}

fn derive_book(args: &BookArgs) -> anyhow::Result<ExitCode> {
    if !Path::new(book::RESULTS).is_dir() {
        return Ok(exit::usage(format!(
            "cannot find the folder {}: run qlab book in the root of the repository",
            book::RESULTS
        )));
    }
    let mode = if args.check { Mode::Check } else { Mode::Write };
    let stale = book::refresh(Path::new("."), mode, System::tolerates).context("book")?;
    let state = if args.check { "stale" } else { "updated" };
    for block in &stale {
        print(&format!("{}: {state}: {}\n", block.path.display(), block.name))?;
    }
    if args.check && !stale.is_empty() {
        print("these blocks do not match the committed runs: update them with qlab book\n")?;
    }
    Ok(exit::of(!args.check || stale.is_empty()))
}

fn check_history(args: &CheckArgs) -> anyhow::Result<ExitCode> {
    match check::check(args) {
        Ok(ending) => Ok(ExitCode::from(ending.code())),
        // Not 1, which means that a history is invalid.
        Err(error) => Ok(exit::usage(error)),
    }
}

fn inspect_journal(args: &InspectArgs) -> anyhow::Result<ExitCode> {
    let found = match journal::inspect(&args.dir, args.frames) {
        Ok(found) => found,
        Err(error) => return Ok(exit::usage(error)),
    };
    print_result(&found, args.json, journal::Inspection::text)?;
    Ok(exit::of(found.sound))
}
