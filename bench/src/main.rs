//! The program `qlab`: runs the given verb and prints its result.

#![forbid(unsafe_code)]

use std::{
    os::unix::process::CommandExt,
    path::Path,
    process::{Command, ExitCode},
};

use anyhow::{Context, bail};
use clap::Parser;
use laboratory::ab;
use laboratory::agent;
use laboratory::check::{self, CheckArgs};
use laboratory::cli::{
    BookArgs, Cli, DoctorArgs, InspectArgs, JournalVerb, MeasurementArgs, ResultsVerb, RunArgs, Verb,
};
use laboratory::common::console::{self, print};
use laboratory::common::interrupt::Interrupt;
use laboratory::doctor::{self, Diagnosis};
use laboratory::journal;
use laboratory::replica::byzantine;
use laboratory::replica::log;
use laboratory::run::hosts::{Hosts, reach};
use laboratory::run::plan::{MAIN_JOB, System};
use laboratory::run::{self, Summary};
use qlab_report::{
    Cell, Output, Run, Verdict,
    book::{self, Mode},
    capacity::{self, Objective},
    cell::doubts,
    charts::load,
    comparison::{self, Change},
    fault_table,
    layout::Layout,
    page::PAGE_FILE,
    ratio_table::{self, RatioTable},
    side_by_side, table, tail,
    validate::{self, Inventory},
};

/// Exit code if a verdict is violated or something failed.
const FAILED: u8 = 1;
/// Exit code if the command line is wrong, and for every failure of a command whose code 1 is an answer.
const USAGE: u8 = 2;
/// Exit code if the answer is unknown.
const UNKNOWN: u8 = 3;

fn main() -> ExitCode {
    match dispatch(Cli::parse()) {
        Ok(code) => code,
        Err(error) => {
            console::fail(&error);
            ExitCode::from(FAILED)
        }
    }
}

fn dispatch(cli: Cli) -> anyhow::Result<ExitCode> {
    match cli.verb {
        None => run(&RunArgs::main_job()),
        Some(Verb::Run(args)) => run(&args),
        Some(Verb::Capacity(args)) => run(&args.into_run()),
        Some(Verb::Ab(args)) => Ok(ab::run(&args).unwrap_or_else(|error| {
            console::fail(&error);
            // Not 1, which means that the new version is slower.
            ExitCode::from(USAGE)
        })),
        Some(Verb::Compare { before, after }) => compare(&before, &after),
        Some(Verb::Agent { data, cores }) => replica(|| agent::serve(&data, cores.as_ref())),
        Some(Verb::Replica { config }) => replica(|| qlab_node::process::run(&config)),
        Some(Verb::ByzantineReplica { config }) => replica(|| byzantine::run(&config)),
        Some(Verb::DieWithParent { command }) => die_with_parent(&command),
        Some(Verb::Doctor(args)) => examine(&args),
        Some(Verb::Book(args)) => derive_book(&args),
        Some(Verb::Results(ResultsVerb::Validate { dir })) => validate_results(&dir),
        Some(Verb::Check(args)) => check_history(&args),
        Some(Verb::Journal(JournalVerb::Inspect(args))) => inspect_journal(&args),
    }
}

fn run(args: &RunArgs) -> anyhow::Result<ExitCode> {
    let plan = match args.plan() {
        Ok(plan) => plan,
        Err(error) => return usage(&error),
    };
    if let Err(error) = run::check_options(&plan) {
        return usage(&format!("{error:#}"));
    }
    let MeasurementArgs { hosts, launcher, out, live, open, json, .. } = &args.measurement;
    let hosts = match hosts.as_deref().map(|hosts| Hosts::parse(hosts, launcher.as_deref())) {
        None => None,
        Some(hosts) => match hosts.and_then(|hosts| hosts.check_plan(&plan).map(|()| hosts)) {
            Ok(hosts) => Some(hosts),
            Err(error) => return usage(&format!("{error:#}")),
        },
    };
    let interrupt = Interrupt::listen()?;
    let agents = hosts.map_or(Ok(Vec::new()), |hosts| hosts.connect())?;
    reach::check(&agents)?;
    let (replicas, generators) = (plan.replicas_max() as usize, plan.generators_max() as usize);
    for (place, agent) in agents.iter().enumerate() {
        let generator = place.checked_sub(replicas).filter(|number| *number < generators);
        let placed = plan.replicas_at(place, agents.len());
        let what = match (placed.first(), placed.len(), generator) {
            (Some(replica), 1, _) => format!("replica {replica} runs"),
            (Some(_), count, _) => format!("{count} replicas run"),
            (None, _, Some(number)) => format!("load generator {number} runs"),
            (None, _, None) => "nothing runs".to_owned(),
        };
        console::note(format!("{what} on host machine {} at {}", agent.name, agent.address));
    }
    if plan.loads_from_here(agents.len()) {
        console::note("the load generators run on this host machine, because --hosts names none for them");
    }
    // The running program, even if its file has been replaced meanwhile.
    let summary = run::run(&plan, Path::new("/proc/self/exe"), &agents, out, *live, &interrupt)?;
    let page = summary.run_dir.join(PAGE_FILE);
    let text = if *json {
        let output = Output { run_dir: Some(summary.run_dir.clone()), cells: summary.cells.clone() };
        serde_json::to_string(&output)? + "\n"
    } else {
        let comparison = side_by_side::layout(&summary.cells).filter(|_| plan.name == MAIN_JOB);
        let tables = comparison.map_or_else(
            || report(&summary.cells),
            |layout| {
                table::render(&layout, Some(side_by_side::COLUMNS)) + &side_by_side::doubts(&summary.cells)
            },
        );
        format!("{tables}{}\n", page.display())
    };
    print(&text)?;
    if *open && !Command::new("xdg-open").arg(&page).status().is_ok_and(|status| status.success()) {
        console::note("no browser could be started: open the page yourself");
    }
    if summary.interrupted {
        console::note(match summary.cells.last() {
            Some(last) => format!(
                "interrupted: the figures end in round {} of {}, which may be incomplete",
                last.round, plan.rounds
            ),
            None => "interrupted: nothing was measured".to_owned(),
        });
    }
    Ok(verdict_code(&summary))
}

/// The tables of a run for the terminal, the answers last. A search for a capacity has dozens of rows: the page of the run shows them,
/// and the terminal only those with an unexpected verdict.
fn report(cells: &[Cell]) -> String {
    let is_listed = |cell: &&Cell| Objective::of(cell).is_none() || !cell.is_as_expected();
    let listed: Vec<Cell> = cells.iter().filter(is_listed).cloned().collect();
    let rows = (!listed.is_empty()).then(|| Layout::of(&listed));
    let answers = [fault_table::layout(cells), load::layout(cells), capacity::layout(cells)];
    let ratios = ratio_table::of_run(cells).iter().map(RatioTable::layout).collect::<Vec<_>>();
    let tables = rows.into_iter().chain(ratios).chain(answers.into_iter().flatten());
    let text: String = tables.map(|layout| console::table(&layout) + "\n").collect();
    match &(tail::sentences(&listed) + &doubts(&listed))[..] {
        "" if listed.len() < cells.len() => {
            format!("{text}{}\n", capacity::verdicts_in_words(cells))
        }
        "" => text,
        remarks => format!("{text}{remarks}\n"),
    }
}

fn usage(error: &impl std::fmt::Display) -> anyhow::Result<ExitCode> {
    console::note(error);
    Ok(ExitCode::from(USAGE))
}

/// Prints the differences between two runs. Fails if something became worse.
fn compare(before: &Path, after: &Path) -> anyhow::Result<ExitCode> {
    let comparison = match comparison::compare(&Run::read(before)?, &Run::read(after)?) {
        Ok(comparison) => comparison,
        Err(reason) => {
            console::note(reason);
            return Ok(ExitCode::from(UNKNOWN));
        }
    };
    let lines = |title: &str, lines: &[String]| {
        lines.iter().map(|line| format!("{title}{line}\n")).collect::<String>()
    };
    print(&format!(
        "{}{}{}\n{}{}\n",
        lines("conditions of the second run: ", &comparison.controls),
        lines("changes that mean nothing: ", &comparison.noise),
        lines("not compared: ", &comparison.left_out),
        if comparison.figures.is_empty() {
            String::new()
        } else {
            console::table(&comparison.layout()) + "\n"
        },
        comparison.answer()
    ))?;
    Ok(ExitCode::from(match comparison.figures.first().map(|figure| figure.change) {
        None => UNKNOWN,
        Some(Change::Worse) => FAILED,
        Some(_) => 0,
    }))
}

/// 0 only when every verdict holds, and every control has the verdict that it must have.
fn verdict_code(summary: &Summary) -> ExitCode {
    let unexpected: Vec<_> = summary.cells.iter().filter(|cell| !cell.is_as_expected()).collect();
    let has_failed =
        unexpected.iter().any(|cell| cell.verdict == Verdict::Violated || cell.expected.is_some());
    if has_failed || summary.interrupted {
        ExitCode::from(FAILED)
    } else if summary.cells.is_empty() || !unexpected.is_empty() {
        ExitCode::from(UNKNOWN)
    } else {
        ExitCode::SUCCESS
    }
}

fn replica(run: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<ExitCode> {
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
        let text = if args.json {
            serde_json::to_string(&diagnosis)? + "\n"
        } else {
            console::table(&diagnosis.layout())
        };
        print(&text)?;
        return Ok(ExitCode::SUCCESS);
    };
    let found = reach::examine(&Hosts::parse(hosts, args.launcher.as_deref())?.connect()?)?;
    let text = if args.json {
        serde_json::to_string(&found)? + "\n"
    } else {
        let table = |(host, diagnosis): &(String, Diagnosis)| {
            format!("{host}\n{}\n", console::table(&diagnosis.layout()))
        };
        found.iter().map(table).collect()
    };
    print(&text)?;
    Ok(ExitCode::SUCCESS)
}

fn derive_book(args: &BookArgs) -> anyhow::Result<ExitCode> {
    if !Path::new(book::RESULTS).is_dir() {
        return usage(&format!(
            "cannot find the folder {}: run qlab book in the root of the repository",
            book::RESULTS
        ));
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
    Ok(if args.check && !stale.is_empty() { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
}

fn validate_results(dir: &Path) -> anyhow::Result<ExitCode> {
    let Inventory { runs, campaigns, problems } = validate::validate_all(dir).context("results")?;
    if runs + campaigns == 0 && problems.is_empty() {
        return usage(&format!(
            "{}: found no run and no campaign; name a folder that was given to --out",
            dir.display()
        ));
    }
    for problem in &problems {
        print(&format!("{problem}\n"))?;
    }
    print(&format!("{runs} runs, {campaigns} campaigns, {} problems\n", problems.len()))?;
    Ok(if problems.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}

fn check_history(args: &CheckArgs) -> anyhow::Result<ExitCode> {
    match check::check(args) {
        Ok(ending) => Ok(ExitCode::from(ending.code())),
        // Not 1, which means that a history is invalid.
        Err(error) => usage(&error),
    }
}

fn inspect_journal(args: &InspectArgs) -> anyhow::Result<ExitCode> {
    let found = match journal::inspect(&args.dir, args.frames) {
        Ok(found) => found,
        Err(error) => return usage(&error),
    };
    print(&if args.json { serde_json::to_string(&found)? + "\n" } else { found.text() })?;
    Ok(if found.sound { ExitCode::SUCCESS } else { ExitCode::from(FAILED) })
}
