//! `qlab predict --validate`: measures and predicts each case in alternation.
//!
//! Each case runs saturated, and at half of the measured rate. The command prints the errors, and
//! keeps them as two studies. A missed target does not change its exit code.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use indicatif::ProgressBar;
use qlab_loadgen::{arrivals::Load as Offered, run::Spec};
use qlab_report::internal::Extras;
use qlab_report::study::{FORMAT, Findings};
use qlab_report::{Cell, Reason, Study, Verdict, utc};

use super::accuracy::{Compared, summary};
use super::cases::{self, Case};
use super::{PredictArgs, check, shorten};
use crate::common::calibration::Calibration;
use crate::common::clock::{Stopwatch, milliseconds};
use crate::common::cores::Cores;
use crate::common::interrupt::Interrupt;
use crate::common::work::WorkDir;
use crate::common::{code, console, exit, machine};
use crate::hosts::{Agent, Hosts, reach, survey};
use crate::measure::live::Live;
use crate::measure::{load, measure, row};
use crate::model::{Blueprint, Model, Pinning};
use crate::plan::{Load, Point, Slot};
use crate::trial::Trial;

/// Shorter than that of a run, because there are hundreds of measurements.
const COOLDOWN: Duration = Duration::from_millis(50);

pub(crate) fn run(args: &PredictArgs) -> anyhow::Result<ExitCode> {
    let Prepared { mut cases, hosts, blueprint } = match prepare(args) {
        Ok(prepared) => prepared,
        Err(error) => return Ok(exit::usage(format!("{error:#}"))),
    };
    let flags = &args.run.measurement;
    let blank = |case: &Case| Compared {
        set: case.set,
        conditions: case.conditions.clone(),
        system: case.plan.points[0].system.name(),
        ..Compared::default()
    };
    let mut compared = Vec::from_iter(cases.iter().map(blank));
    if flags.dry_run {
        let line = |it: &Compared| {
            if flags.json {
                format!("{}\n", it.row())
            } else {
                format!("{}: {}, {}\n", it.set, it.system, it.conditions)
            }
        };
        console::print(&String::from_iter(compared.iter().map(line)))?;
        return Ok(ExitCode::SUCCESS);
    }
    let (began, watch, interrupt) = (utc::compact(utc::now()), Stopwatch::start(), Interrupt::listen()?);
    let (work, agents) = (
        WorkDir::create(&flags.out)?,
        hosts.map_or(Ok(Vec::new()), |hosts| hosts.connect(flags.wait_for_hosts, &interrupt))?,
    );
    if let Some(network) = reach::check(&agents, &mut cases[0].plan)? {
        cases
            .iter_mut()
            .try_for_each(|case| case.plan.follow_distances(&network))
            .map_err(anyhow::Error::msg)?;
    }
    let blueprint = match blueprint {
        Some(blueprint) => Ok(blueprint),
        None if agents.is_empty() => Blueprint::read("here"),
        None => {
            Blueprint::parse("hosts", &survey::cluster_file(&agents, &Calibration::measure(work.path())?)?)
        }
    };
    let blueprint = blueprint.map_err(anyhow::Error::msg)?;
    let bench = Bench { dir: work.path(), agents: &agents, blueprint, interrupt: &interrupt };
    let outcome = bench.compare_all(&cases, &mut compared);

    compared.retain(|it| !it.throughput_per_s.0[1].is_empty());
    let summaries = compared.chunk_by(|one, other| one.set == other.set).flat_map(summary).collect();
    let studies = [
        ("prediction-cases", Vec::from_iter(compared.iter().map(Compared::row))),
        ("prediction-accuracy", summaries),
    ];
    for (name, mut rows) in studies.into_iter().filter(|(_, rows)| !rows.is_empty()) {
        rows.iter_mut().for_each(|row| row["cluster"] = bench.blueprint.name.clone().into());
        let study = Study {
            format: FORMAT,
            began: began.clone(),
            elapsed_ms: milliseconds(watch.elapsed()),
            findings: Findings { study: name.to_owned(), rows },
            code: code::code(),
            machine: machine::machine(work.path()),
        };
        // What is incomplete is shown, and not kept.
        crate::study::show(&study, outcome.is_ok().then_some(&flags.out), flags.json)?;
    }
    outcome.map(|()| ExitCode::SUCCESS)
}

struct Prepared {
    cases: Vec<Case>,
    hosts: Option<Hosts>,
    /// `None` if the machines are to be described as they are found.
    blueprint: Option<Blueprint>,
}

fn prepare(args: &PredictArgs) -> anyhow::Result<Prepared> {
    let mut run = args.run.clone();
    // Many short rounds, because the speed of a shared machine changes within seconds.
    shorten(&mut run, ["5", "150ms", "400ms"]);
    let (mut cases, flags) = (cases::of(&run)?, &run.measurement);
    let hosts = flags.hosts()?;
    ensure!(
        args.cluster.is_none() || hosts.is_some(),
        "--cluster: without --hosts, --validate describes this machine itself; leave it out"
    );
    let blueprint = args.cluster.as_deref().map(Blueprint::read).transpose().map_err(anyhow::Error::msg)?;
    ensure!(
        blueprint.iter().all(|it| it.sites == [None, None, None]),
        "--cluster: real host machines have their own distances; remove the sites from the file"
    );
    let all = cases.len();
    cases.retain_mut(|case| match &hosts {
        Some(hosts) => hosts.place(&mut case.plan).is_ok() && !case.plan.loads_from_here(),
        None => Cores::allowed().len() > 1 || case.handicap.pinning.is_none_or(|it| it == Pinning::OneCore),
    });
    ensure!(
        !cases.is_empty(),
        "--hosts names too few host machines for any case: each replica needs one, and so do the clients"
    );
    if cases.len() < all {
        console::note(format!(
            "{} of {all} cases are left out, because they need more machines or cores",
            all - cases.len()
        ));
    }
    for point in cases.iter().map(|case| &case.plan.points[0]) {
        check(point)
            .and_then(|()| blueprint.iter().try_for_each(|it| it.place(point).map(drop)))
            .map_err(anyhow::Error::msg)?;
        let is_closed = matches!(point.load, Load::Offered(Offered::Closed { .. }));
        ensure!(
            point.has_load() && is_closed && point.faults.is_empty(),
            "cell {:?}: --validate needs a closed loop without faults, such as --load closed:256",
            point.cell
        );
    }
    Ok(Prepared { cases, hosts, blueprint })
}

/// The real machines, and their description.
struct Bench<'a> {
    dir: &'a Path,
    agents: &'a [Arc<Agent>],
    blueprint: Blueprint,
    interrupt: &'a Interrupt,
}

impl Bench<'_> {
    /// Each round goes through all cases, so that a drift of the machine reaches them alike.
    fn compare_all(&self, cases: &[Case], compared: &mut [Compared]) -> anyhow::Result<()> {
        let rounds = cases[0].plan.rounds;
        let steps = u64::from(rounds) * cases.len() as u64;
        let progress = console::progress(steps, "{eta} left {wide_msg}")
            .with_finish(indicatif::ProgressFinish::AndClear);
        for round in 1..=rounds {
            for (case, compared) in cases.iter().zip(&mut *compared) {
                let step = format!("round {round}, {}, {}", compared.system, case.conditions);
                if progress.is_hidden() {
                    console::note(format!("{} of {steps}: {step}", progress.position() + 1));
                }
                progress.set_message(step.clone());
                self.compare(case, round, compared).context(step)?;
                progress.inc(1);
            }
        }
        Ok(())
    }

    fn compare(&self, case: &Case, round: u32, compared: &mut Compared) -> anyhow::Result<()> {
        let point = &case.plan.points[0];
        let mut model =
            Model { blueprint: self.blueprint.clone(), calibration: Calibration::measure(self.dir)? };
        if !self.agents.is_empty() {
            // A real run puts its load generator on the first host machine after those of the replicas.
            model
                .blueprint
                .machines
                .iter_mut()
                .zip(0..)
                .for_each(|(it, place)| it.has_clients = place == point.processes());
        }
        let mut measured_per_s = 0.0;
        for (side, model) in [None, Some(&model)].into_iter().enumerate() {
            let cell = self.row(case, point, round, model)?;
            compared.throughput_per_s.0[side].extend(cell.throughput_per_s);
            match Extras::of(&cell).prediction {
                Some(it) => {
                    compared.bottleneck = serde_json::to_value(
                        it.bottleneck.filter(|it| it.is_saturated).map(|it| it.resource),
                    )?
                }
                None => measured_per_s = cell.throughput_per_s.unwrap_or_default(),
            }
        }
        let half = point.at_rate((measured_per_s / 2.0).round().max(1.0), false);
        for (side, model) in [None, Some(&model)].into_iter().enumerate() {
            let response_ns = self.row(case, &half, round, model)?.response_ns;
            // A round with too few answers for a median counts as the slowest. Leaving it out would improve the result.
            compared.p50_ns.0[side].push(response_ns.p50.map_or(f64::INFINITY, |ns| ns as f64));
            compared.p99_ns.0[side].extend(response_ns.p99.map(|ns| ns as f64));
        }
        Ok(())
    }

    /// Predicts on `model`, or measures.
    fn row(&self, case: &Case, point: &Point, round: u32, model: Option<&Model>) -> anyhow::Result<Cell> {
        // The load generators of a model are threads of this program.
        let modelled = model.map(|_| Point { generator_places: Vec::new(), ..point.clone() });
        let point = modelled.as_ref().unwrap_or(point);
        let mut trial = Trial {
            plan: &case.plan,
            slot: Slot { round, point: 0 },
            point,
            program: Path::new("/proc/self/exe"),
            dir: self.dir.join("case"),
            hosts: if model.is_some() { &[] } else { self.agents },
            model,
            handicap: Some(case.handicap),
            interrupt: self.interrupt,
        };
        let run = |trial: &Trial<'_>| {
            let (spec, hidden) = (Spec { cooldown: COOLDOWN, ..load::spec(trial) }, ProgressBar::hidden());
            measure(trial, &spec, &mut Live::new(&hidden, "", false, point.generators))
                .map(|it| row::cell(trial, &it))
        };
        let cell = match model {
            Some(_) => run(&trial),
            // On a thread of its own, with which the pinning ends.
            None => std::thread::scope(|scope| {
                let pinned = scope.spawn(|| {
                    trial.handicap.iter_mut().try_for_each(|it| it.pin()).and_then(|()| run(&trial))
                });
                pinned.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            }),
        }?;
        ensure!(!self.interrupt.is_requested(), "interrupted");
        ensure!(
            cell.verdict != Verdict::Violated,
            "the {} run is VIOLATED",
            if model.is_some() { "predicted" } else { "measured" }
        );
        if cell.reasons.contains(&Reason::MachineBusy) {
            console::note(format!(
                "round {round}, {}, {}: other programs or a hypervisor took processor time",
                point.system, case.conditions
            ));
        }
        Ok(cell)
    }
}
