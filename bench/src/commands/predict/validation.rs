//! `qlab predict --validate`: measures and predicts each case in alternation.
//!
//! A case runs as a closed loop, and then as an open one at half of the measured rate. A case of open loops is overloaded, and then runs
//! near the rate that was answered. The command prints the errors, and keeps them as two studies. A missed target does not change its exit
//! code.
//!
//! A shared machine changes its speed between any two runs. So the reference work runs beside each measurement on this host machine, and
//! the prediction gets cores of that speed.

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use indicatif::ProgressBar;
use qlab_loadgen::{arrivals::Load as Offered, run::Spec, window::Window};
use qlab_probes::calibration::{Work, reference};
use qlab_report::format::study::{FORMAT, Findings};
use qlab_report::format::utc;
use qlab_report::{Cell, Reason, Study, Verdict};

use super::accuracy::{Compared, summary};
use super::cases::{self, Case};
use super::{PredictArgs, check, shorten};
use crate::common::clock::{Stopwatch, milliseconds};
use crate::common::cores::Cores;
use crate::common::interrupt::Interrupt;
use crate::common::work::WorkDir;
use crate::common::{code, console, exit, machine};
use crate::hosts::{Agent, Hosts, reach, survey};
use crate::measure::live::Live;
use crate::measure::{leaders, load, measure, row};
use crate::model::{Blueprint, Model, Pinning};
use crate::plan::{Load, Point, Slot};
use crate::trial::Trial;

/// Shorter than that of a run, because there are hundreds of measurements.
const COOLDOWN: Duration = Duration::from_millis(50);
/// An open loop is raised by this factor, until less than that share of it is answered.
const OVERLOAD: f64 = 1.6;
const KEPT_UP: f64 = 0.9;
/// The share of an overloaded open loop's throughput that is near its capacity.
const NEAR_CAPACITY: f64 = 0.8;
/// A disk changes its speed, too, so a calibration serves only so many cases.
const CALIBRATED_CASES: usize = 5;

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
        None => Blueprint::parse("hosts", &survey::cluster_file(&agents)?),
    };
    let blueprint = blueprint.map_err(anyhow::Error::msg)?;
    let bench = Bench { dir: work.path(), agents: &agents, blueprint, interrupt: &interrupt };
    let outcome = bench.compare_all(&cases, &mut compared);

    compared.retain(|it| !it.throughput_per_s.0[1].is_empty());
    let summaries = compared.chunk_by(|one, other| one.set == other.set).flat_map(summary).collect();
    let mut rows = Vec::from_iter(compared.iter().map(Compared::row));
    for row in &mut rows {
        (row["seed"], row["rounds"]) = (cases[0].plan.seed.to_string().into(), cases[0].plan.rounds.into());
    }
    let studies = [("prediction-cases", rows), ("prediction-accuracy", summaries)];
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
        "--cluster: real hosts have their own distances; remove the sites from the file"
    );
    let all = cases.len();
    cases.retain_mut(|case| match &hosts {
        Some(hosts) => hosts.place(&mut case.plan).is_ok() && !case.plan.loads_from_here(),
        None => Cores::allowed().len() > 1 || case.handicap.pinning.is_none_or(|it| it == Pinning::OneCore),
    });
    ensure!(
        !cases.is_empty(),
        "--hosts names too few hosts for any case: each replica needs one, and so do the clients"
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
            for (cases, compared) in cases.chunks(CALIBRATED_CASES).zip(compared.chunks_mut(CALIBRATED_CASES))
            {
                let model = Model::calibrate(self.blueprint.clone(), self.dir)?;
                for (case, compared) in cases.iter().zip(compared) {
                    let step = format!("round {round}, {}, {}", compared.system, case.conditions);
                    if progress.is_hidden() {
                        console::note(format!("{} of {steps}: {step}", progress.position() + 1));
                    }
                    progress.set_message(step.clone());
                    self.compare(case, round, &model, compared).context(step)?;
                    progress.inc(1);
                }
            }
        }
        Ok(())
    }

    fn compare(&self, case: &Case, round: u32, model: &Model, compared: &mut Compared) -> anyhow::Result<()> {
        let closed = &case.plan.points[0];
        let at_share = |cell: &Cell, share: f64| {
            closed.at_rate((share * cell.throughput_per_s.unwrap_or_default()).round().max(1.0), false)
        };
        let (mut point, mut measured) = (closed.clone(), self.measure(case, closed, round)?);
        // At a rate that is kept up, any model has the right throughput.
        let keeps_up = |cell: &Cell| {
            cell.offered_per_s.is_none_or(|per_s| cell.throughput_per_s > Some(KEPT_UP * per_s))
        };
        while case.is_open && keeps_up(&measured.0) {
            point = at_share(&measured.0, OVERLOAD);
            measured = self.measure(case, &point, round)?;
        }
        let stated_ns = model.blueprint.processor.time_ns(Work::ReferenceWork) as f64;
        compared.speeds.extend(measured.1.map(|ns| stated_ns / ns));
        let saturated = self.with_prediction(case, &point, round, measured, model)?;
        let bottleneck = saturated[1].prediction.as_ref().and_then(|it| it.bottleneck.as_ref());
        compared.bottleneck =
            serde_json::to_value(bottleneck.filter(|it| it.is_saturated).map(|it| it.resource))?;
        let point = at_share(&saturated[0], if case.is_open { NEAR_CAPACITY } else { 0.5 });
        let below = self.with_prediction(case, &point, round, self.measure(case, &point, round)?, model)?;
        for (side, (saturated, Cell { response_ns, .. })) in saturated.iter().zip(&below).enumerate() {
            compared.throughput_per_s.0[side].push(saturated.throughput_per_s.unwrap_or_default());
            compared.leader_cpu_us.0[side].extend(saturated.cpu_us_per_op_by_role.leader);
            // A round with too few answers for a median counts as the slowest. Leaving it out would improve the result.
            compared.p50_ns.0[side].push(response_ns.p50.map_or(f64::INFINITY, |ns| ns as f64));
            compared.p99_ns.0[side].extend(response_ns.p99.map(|ns| ns as f64));
        }
        Ok(())
    }

    /// The measured row, and the predicted one.
    fn with_prediction(
        &self,
        case: &Case,
        point: &Point,
        round: u32,
        (measured, reference_ns): (Cell, Option<f64>),
        model: &Model,
    ) -> anyhow::Result<[Cell; 2]> {
        let mut model = model.clone();
        let stated_ns = model.blueprint.processor.time_ns(Work::ReferenceWork) as f64;
        for (machine, place) in model.blueprint.machines.iter_mut().zip(0..) {
            machine.speed = reference_ns.map_or(machine.speed, |ns| stated_ns / ns);
            if !self.agents.is_empty() {
                // A real run puts its load generator on the first host machine after those of the replicas.
                machine.has_clients = place == point.processes();
            }
        }
        // The load generators of a model are threads of this program.
        let modelled = Point { generator_places: Vec::new(), ..point.clone() };
        let trial = Trial { hosts: &[], model: Some(&model), ..self.trial(case, &modelled, round) };
        Ok([measured, self.row(case, &trial)?.0])
    }

    /// Also returns what the reference work took during the window, if that was on this host machine.
    fn measure(&self, case: &Case, point: &Point, round: u32) -> anyhow::Result<(Cell, Option<f64>)> {
        let mut trial = self.trial(case, point, round);
        let cores = if self.agents.is_empty() { case.handicap.cores() } else { Vec::new() };
        // On a thread of its own, with which the pinning ends.
        let (row, runs) = reference::beside(&cores, || {
            std::thread::scope(|scope| {
                let pinned = scope.spawn(|| {
                    trial
                        .handicap
                        .iter_mut()
                        .try_for_each(|it| it.pin())
                        .and_then(|()| self.row(case, &trial))
                });
                pinned.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
        });
        let (cell, window) = row?;
        let times_ns =
            Vec::from_iter(runs.into_iter().filter(|(at_ns, _)| window.contains(*at_ns)).map(|(_, ns)| ns));
        Ok((cell, (!times_ns.is_empty()).then(|| reference::mean_without_pauses(times_ns))))
    }

    /// A real one.
    fn trial<'b>(&'b self, case: &'b Case, point: &'b Point, round: u32) -> Trial<'b> {
        Trial {
            plan: &case.plan,
            slot: Slot { round, point: 0 },
            repeats: 0,
            point,
            program: Path::new("/proc/self/exe"),
            dir: self.dir.join("case"),
            hosts: self.agents,
            model: None,
            handicap: Some(case.handicap),
            interrupt: self.interrupt,
        }
    }

    fn row(&self, case: &Case, trial: &Trial<'_>) -> anyhow::Result<(Cell, Window)> {
        let Trial { point, model, slot: Slot { round, .. }, .. } = trial;
        let (spec, hidden) = (Spec { cooldown: COOLDOWN, ..load::spec(trial) }, ProgressBar::hidden());
        let measured = measure(trial, &spec, Live::new(&hidden, "", false, point.generators))?;
        let cell = row::cell(trial, &measured);
        if let Some(wrong) = measured
            .wrong_leader
            .filter(|_| cell.verdict != Verdict::Violated && !self.interrupt.is_requested())
        {
            ensure!(trial.repeats < leaders::REPEATS_MAX, "{}, also in each repeat", wrong.in_words(point));
            return self.row(case, &Trial { repeats: trial.repeats + 1, dir: trial.dir.clone(), ..*trial });
        }
        ensure!(!self.interrupt.is_requested(), "interrupted");
        ensure!(
            cell.verdict != Verdict::Violated,
            "the {} run is VIOLATED",
            if model.is_some() { "predicted" } else { "measured" }
        );
        if cell.reasons.contains(&Reason::MachineBusy) {
            console::note(format!(
                "round {round}, {}, {}: other programs or CPU steal took CPU time",
                point.system, case.conditions
            ));
        }
        Ok((cell, measured.outcome.recorder.window()))
    }
}
