//! `qlab run`, `capacity` and `predict`: from flags to a plan on its host machines, and from its rows to the output.

use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, bail, ensure};
use clap::parser::ValueSource;
use clap::{CommandFactory, Parser};
use qlab_report::View;
use qlab_report::format::network::Hardware;
use qlab_report::pages::page::PAGE_FILE;
use qlab_report::pages::terminal;
use qlab_report::tables::groups::Sweep;
use qlab_report::tables::ratio_list::ListedRatio;
use qlab_report::tables::what_if::WhatIf;
use qlab_report::tables::{ratio_list, what_if};
use qlab_report::{Output, tables};
use serde::Serialize;

use super::{predict, results};
use crate::cli::{Cli, MeasurementArgs, RunArgs, Verb};
use crate::common::calibration::{Calibration, Parts};
use crate::common::console::{self, print};
use crate::common::exit;
use crate::common::interrupt::Interrupt;
use crate::common::work::WorkDir;
use crate::hosts::reach;
use crate::measure::profile;
use crate::model::{Blueprint, DiskClusters};
use crate::plan::Plan;
use crate::run::checkpoint::Resumed;
use crate::run::preview::{self, Preview};
use crate::run::{self, Setting, Summary, ending::Ending};

/// The flags beside `--resume` that leave the rest of the first command as it was.
const NOT_OF_PLAN: [&str; 11] = [
    "resume",
    "out",
    "hosts",
    "launcher",
    "ports",
    "wait_for_hosts",
    "live",
    "open",
    "all",
    "json",
    "dry_run",
];

/// What a command asks for.
struct Request {
    args: RunArgs,
    plan: Plan,
    /// `None` unless the plan is predicted.
    blueprint: Option<Blueprint>,
}

/// The output of `--json`.
#[derive(Serialize)]
struct Printed<'a> {
    #[serde(flatten)]
    output: Output,
    ratios: Vec<ListedRatio>,
    capacities: serde_json::Value,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    what_if: Vec<WhatIf>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    best_groups: Vec<Sweep>,
    #[serde(skip_serializing_if = "Option::is_none")]
    precision: Option<run::rounds::Precision>,
    /// Absent if the plan has no objectives.
    #[serde(skip_serializing_if = "Option::is_none")]
    slo_misses: Option<&'a [String]>,
    /// Absent if everything was tested.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    untested: &'a [String],
}

/// Carries out one of these verbs, or the main job.
pub(crate) fn run(verb: Option<Verb>) -> anyhow::Result<ExitCode> {
    let flags = match &verb {
        Some(Verb::Run(args)) => args.measurement.clone(),
        Some(Verb::Capacity(args)) => args.measurement.clone(),
        Some(Verb::Predict(args)) => args.run.measurement.clone(),
        _ => MeasurementArgs::default(),
    };
    let prepared = match &flags.resume {
        None => Request::of(verb).map(|request| (request, None)),
        Some(dir) => resumed(verb, &flags, dir).map(|(request, resumed)| (request, Some(resumed))),
    };
    match prepared {
        Ok((request, resumed)) => request.carry_out(resumed),
        Err(error) => Ok(exit::usage(format!("{error:#}"))),
    }
}

/// The request of a run that continues: that of its first command, unless the flags describe one again.
fn resumed(verb: Option<Verb>, flags: &MeasurementArgs, dir: &Path) -> anyhow::Result<(Request, Resumed)> {
    let resumed = Resumed::open(dir)?;
    let start = resumed.start();
    let first =
        Cli::try_parse_from(["qlab"].into_iter().chain(start.arguments.iter().map(String::as_str)))?.verb;
    if let Some(Verb::Predict(_)) = first {
        predict::tune_allocator();
    }
    let typed = typed_flags();
    let mut request = if typed.iter().any(|id| !NOT_OF_PLAN.contains(&&id[..])) {
        Request::of(verb)?
    } else {
        ensure!(
            !typed.iter().any(|id| id == "out")
                || flags.out.canonicalize().ok() == resumed.out().canonicalize().ok(),
            "--out: the run continues in {}: leave the flag out",
            resumed.out().display()
        );
        // The paths of this command must keep their meaning.
        let is_file = |hosts: &&String| Path::new(hosts).is_file();
        let file = flags.hosts.as_ref().filter(is_file).map(std::path::absolute).transpose()?;
        if start.dir.is_dir() {
            std::env::set_current_dir(&start.dir).with_context(|| start.dir.display().to_string())?;
        }
        let mut request = Request::of(first)?;
        let own = &mut request.args.measurement;
        own.hosts = file.map(|path| path.display().to_string()).or(flags.hosts.clone()).or(own.hosts.take());
        own.launcher = flags.launcher.clone().or(own.launcher.take());
        (own.ports, own.wait_for_hosts) =
            (flags.ports.or(own.ports), flags.wait_for_hosts.or(own.wait_for_hosts));
        (own.live, own.open, own.json, own.dry_run) = (flags.live, flags.open, flags.json, flags.dry_run);
        own.all = flags.all;
        request
    };
    request.args.measurement.out = resumed.out();
    let model = request.blueprint.clone().map(|blueprint| resumed.model(blueprint)).transpose()?;
    resumed.check_plan(&request.plan, model.as_ref())?;
    Ok((request, resumed))
}

/// The figures of the disk of `out`, or none.
fn calibrate_disk(is_needed: bool, out: &Path) -> anyhow::Result<Calibration> {
    let work = is_needed.then(|| WorkDir::create(out)).transpose()?;
    Calibration::measure(
        work.as_ref().map_or(out, WorkDir::path),
        Parts { processor: false, disk: is_needed },
    )
    .context("cannot calibrate this host")
}

/// The ids of the arguments on the command line.
fn typed_flags() -> Vec<String> {
    let mut command = Cli::command();
    let matches = command.get_matches_mut();
    let Some((name, typed)) = matches.subcommand() else { return Vec::new() };
    let known = command.find_subcommand(name).into_iter().flat_map(|verb| verb.get_arguments());
    let ids = known.map(|it| it.get_id().as_str()).filter(|id| *id != "help");
    ids.filter(|id| typed.value_source(id) == Some(ValueSource::CommandLine)).map(str::to_owned).collect()
}

impl Request {
    fn of(verb: Option<Verb>) -> anyhow::Result<Self> {
        let args = match verb {
            None => RunArgs::main_job(),
            Some(Verb::Run(args)) => *args,
            Some(Verb::Capacity(args)) => args.into_run(),
            Some(Verb::Predict(args)) => {
                predict::tune_allocator();
                let (plan, blueprint) = args.plan().map_err(anyhow::Error::msg)?;
                return Ok(Self { args: args.run, plan, blueprint: Some(blueprint) });
            }
            Some(_) => bail!("this command makes no run"),
        };
        Ok(Self { plan: args.plan()?, args, blueprint: None })
    }

    fn carry_out(self, resumed: Option<Resumed>) -> anyhow::Result<ExitCode> {
        let Self { args, mut plan, blueprint } = self;
        let flags @ MeasurementArgs { out, live, json, .. } = &args.measurement;
        plan.notes.iter().for_each(console::note);
        let said = plan.notes.len();
        let placed = flags
            .hosts()
            .and_then(|hosts| hosts.iter().try_for_each(|it| it.place(&mut plan)).map(|()| hosts));
        let hosts = match placed {
            Ok(hosts) => hosts,
            Err(error) => return Ok(exit::usage(format!("{error:#}"))),
        };
        let disks = match DiskClusters::read(&plan) {
            Ok(disks) => disks,
            Err(reason) => return Ok(exit::usage(reason)),
        };
        if let (Some(_), Err(reason)) = (&resumed, disks.check_repeatable()) {
            return Ok(exit::usage(reason));
        }
        if flags.dry_run {
            let cluster = blueprint.as_ref().map(|it| &it.name[..]);
            let preview = Preview { plan: &plan, hosts: hosts.as_ref(), cluster, out };
            preview.check()?;
            print(&if *json { preview.json() } else { preview.text() })?;
            return Ok(ExitCode::SUCCESS);
        }
        let interrupt = Interrupt::listen()?;
        let here = calibrate_disk(disks.need_host(), out)?;
        disks.describe(&mut plan, &here).map_err(anyhow::Error::msg)?;
        let agents = hosts.map_or(Ok(Vec::new()), |hosts| hosts.connect(flags.wait_for_hosts, &interrupt))?;
        let mut network = reach::check(&agents, &mut plan)?;
        if let Some(reason) = profile::obstacle(&plan, &agents)? {
            return Ok(exit::usage(reason));
        }
        if let Some(resumed) = &resumed {
            let (manifest, first) = (run::manifest::machines(&plan, &agents, out), resumed.hardware());
            if let Some(change) = (Hardware { manifest: &manifest, network: network.as_ref() }).change(&first)
            {
                return Ok(exit::usage(format!("the run cannot continue on {change}")));
            }
            // Its timeouts stay as they were.
            network = first.network.cloned();
        }
        if let Some(Err(reason)) = network.as_ref().map(|network| plan.follow_distances(network)) {
            return Ok(exit::usage(reason));
        }
        let places =
            Vec::from_iter(agents.iter().map(|agent| format!("{} at {}", agent.name, agent.address)));
        preview::placement(&plan, &places).iter().for_each(console::note);
        let setting = Setting {
            // The running program, even if its file has been replaced meanwhile.
            program: Path::new("/proc/self/exe"),
            hosts: &agents,
            network: network.as_ref(),
            remarks: &plan.notes[said..],
            out,
            is_live: *live,
            follows: flags.follow.is_some(),
            interrupt: &interrupt,
        };
        present(&args, &plan, &run::run(&plan, blueprint, resumed, setting)?)
    }
}

fn present(args: &RunArgs, plan: &Plan, summary: &Summary) -> anyhow::Result<ExitCode> {
    let ending = Ending::of(plan, summary, !args.system.is_empty());
    let page = summary.run_dir.join(PAGE_FILE);
    let text = if args.measurement.json {
        let output = Output { run_dir: Some(summary.run_dir.clone()), cells: summary.cells.clone() };
        let slo_misses = plan.has_slo().then_some(&summary.misses[..]);
        serde_json::to_string(&Printed {
            output,
            ratios: ratio_list::ratios(&View::of(&summary.cells)),
            capacities: serde_json::to_value(tables::capacity::listed(&View::of(&summary.cells)))?,
            what_if: what_if::gains(&View::of(&summary.cells)),
            best_groups: tables::groups::sweeps(&View::of(&summary.cells)),
            precision: summary.precision,
            slo_misses,
            untested: &ending.untested,
        })? + "\n"
    } else if args.measurement.all {
        format!("{}{}\n", terminal::tables(&View::of(&summary.cells), console::width()), page.display())
    } else {
        let short = terminal::short(&View::of(&summary.cells), console::width());
        format!(
            "{short}The report has charts. For the full tables, pass its path to qlab report:\n{}\n",
            page.display()
        )
    };
    print(&text)?;
    if args.measurement.open {
        results::show(&page);
    }
    if summary.interrupted && args.measurement.follow.is_none() {
        console::note(run::how_to_continue(&summary.run_dir));
    }
    ending.notes.iter().for_each(console::note);
    Ok(ending.code)
}
