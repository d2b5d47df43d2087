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
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::Serialize;

use crate::check::{self, CheckArgs};
use crate::cli::{BookArgs, Cli, DoctorArgs, InspectArgs, JournalVerb, ResultsVerb, Verb, manual};
use crate::commands::{self, predict};
use crate::common::console::{self, print};
use crate::common::exit::{self, FAILED, USAGE};
use crate::common::interrupt::Interrupt;
use crate::common::log;
use crate::doctor::{self, Diagnosis};
use crate::hosts::{Hosts, reach, survey};

use crate::registry::Registry;
use crate::workloads::program::Requests;
use crate::{ab, agent, clean, journal, results, sim, study};

/// Enough for any plan. Some programs take long to start under a limit of millions.
const OPEN_FILES: u64 = 1 << 16;

/// Runs the command line of this process with these systems. Replicas are further processes of the same program, so call this at once in
/// `main`.
pub fn main(registry: Registry) -> ExitCode {
    crate::common::huge_pages::insist();
    raise_limit_of_open_files();
    // Linux names a process after the file that was started, which is `/proc/self/exe`.
    qlab_os::thread::rename("qlab");
    registry.install();
    dispatch(Cli::parse()).unwrap_or_else(|error| {
        console::fail(&error);
        ExitCode::from(FAILED)
    })
}

/// A product needs a file for each connection, and so does its load generator. The processes that this one starts inherit the limit.
fn raise_limit_of_open_files() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.unwrap_or(u64::MAX).min(OPEN_FILES);
    if current.is_some_and(|current| current < wanted) {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    }
}

fn dispatch(cli: Cli) -> anyhow::Result<ExitCode> {
    let Some(verb) = cli.verb else { return commands::run::run(None) };
    match verb {
        Verb::Predict(args) if args.validate => {
            predict::tune_allocator();
            predict::validation::run(&args)
        }
        Verb::Run(_) | Verb::Capacity(_) | Verb::Predict(_) => commands::run::run(Some(verb)),
        Verb::List(args) => commands::list::run(&args),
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
        Verb::Agent(args) => child("qlab-agent", || agent::serve(&args)),
        Verb::Replica { config } => replica(&config, |entry, config| (entry.serve)(config)),
        Verb::ByzantineReplica { config } => {
            replica(&config, |entry, config| (entry.serve_byzantine)(config))
        }
        Verb::MaelstromFloor { workload } => child("floor-node", || {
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
        Verb::Results(ResultsVerb::Witness { dir }) => results::witness(&dir),
        Verb::Check(args) => check_history(&args),
        Verb::Journal(JournalVerb::Inspect(args)) => inspect_journal(&args),
        Verb::Completions { shell } => Ok(print(&manual::completions(shell)).map(|()| ExitCode::SUCCESS)?),
        Verb::Man => Ok(print(&manual::page()?).map(|()| ExitCode::SUCCESS)?),
    }
}

/// Runs the replica that a file describes, with the function of its system that `serve` calls.
fn replica(path: &Path, serve: fn(Entry, &Config) -> anyhow::Result<()>) -> anyhow::Result<ExitCode> {
    let systems = Registry::installed();
    child("replica", || qlab_host::process::run(path, |config| serve(systems.find(&config.system)?, config)))
}

/// Runs a process that the laboratory has started.
fn child(name: &str, run: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<ExitCode> {
    qlab_os::thread::rename(name);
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
    let agents = Hosts::parse(hosts, args.launcher.as_deref(), args.ports)?
        .connect(args.wait_for_hosts, &Interrupt::default())?;
    let (found, rules) = reach::examine(&agents)?;
    let table = |(host, diagnosis): &(String, Diagnosis)| {
        format!("{host}\n{}\n", console::table(&diagnosis.layout()))
    };
    print_result(&found, args.json, |found| found.iter().map(table).collect())?;
    rules.iter().for_each(|rules| console::note(format!("the firewalls lack these rules:{rules}")));
    console::note(match survey::write(&agents, &args.out) {
        Ok(path) => format!("to predict for these hosts: qlab predict --cluster {}", path.display()),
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
    let stale = book::refresh(Path::new("."), mode).context("book")?;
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
