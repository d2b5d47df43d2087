//! `qlab sim --stack`: one seed of the whole stack, or a campaign of many.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::Context;
use indicatif::ProgressBar;
use qlab_os::model::Digest;
use qlab_report::Campaign;
use qlab_report::format::campaign;
use qlab_report::format::{numbers, utc};
use serde::Serialize;
use strum::IntoEnumIterator;

use super::{Report, SimArgs, SimError, keep, prepare_out};
use crate::common::clock::{Stopwatch, milliseconds};
use crate::common::interrupt::Interrupt;
use crate::common::work::WorkDir;
use crate::common::{code, console, machine};
use crate::plan::System;
use crate::stack::{self, Law, Simulation, Violation};

/// Failing seeds that a campaign lists for each law.
const SEEDS_LISTED_MAX: usize = 8;
/// The mark of a seed without an experiment.
const SKIPPED: &str = "skipped";

/// What `--json` prints of a campaign.
#[derive(Serialize)]
struct Printed<'a> {
    #[serde(flatten)]
    campaign: &'a Campaign,
    digest: String,
}

pub(super) fn simulate_system(
    system: System,
    args: &SimArgs,
    interrupt: &Interrupt,
) -> Result<Report, SimError> {
    prepare_out(args)?;
    let work = WorkDir::create(&std::env::temp_dir())?;
    let Some(seed) = args.seed else { return simulate_campaign(system, args, work.path(), interrupt) };
    let simulation = simulate(system, seed, work.path(), interrupt)?;
    if interrupt.is_requested() {
        console::note("interrupted");
        return Ok(Report { text: String::new(), holds: false });
    }
    let text = if args.json { seed_as_json(system, &simulation) } else { seed_as_text(system, &simulation) };
    Ok(Report { text, holds: simulation.violations.is_empty() })
}

fn simulate(system: System, seed: u64, dir: &Path, interrupt: &Interrupt) -> anyhow::Result<Simulation> {
    stack::simulate(system, seed, dir, interrupt)
        .with_context(|| format!("cannot simulate seed {seed} of {system}"))
}

fn seed_as_json(system: System, simulation: &Simulation) -> String {
    let as_json = |it: &Violation| serde_json::json!({ "law": it.law.name(), "what": it.what });
    let story = simulation.violations.first().map(|first| explanation(system, simulation, first));
    let report = serde_json::json!({
        "seed": simulation.seed,
        "events": simulation.events,
        "messages": simulation.messages,
        "operations": simulation.operations,
        "simulated_ms": milliseconds(simulation.simulated),
        "digest": hexadecimal(simulation.digest),
        "conditions": simulation.conditions,
        "capacity_per_s": simulation.capacity_per_s,
        "experiment": simulation.experiment,
        "violation": simulation.violations.first().map(as_json),
        "violations": Vec::from_iter(simulation.violations.iter().map(as_json)),
        "story": story.unwrap_or_default(),
    });
    report.to_string() + "\n"
}

fn seed_as_text(system: System, simulation: &Simulation) -> String {
    let Simulation { seed, events, simulated, digest, .. } = simulation;
    let (mut lines, outcome) = match simulation.violations.first() {
        Some(first) => (explanation(system, simulation, first), "BROKEN"),
        None if simulation.is_skipped() => (conditions(simulation), "skipped, because no fault took effect"),
        None => (conditions(simulation), "every law holds"),
    };
    lines.push(format!(
        "seed {seed}: {outcome}; {events} events in {simulated:.1?} of simulated time, digest {}",
        hexadecimal(*digest)
    ));
    lines.join("\n") + "\n"
}

/// All violations of a seed, and the run of one of them.
fn explanation(system: System, simulation: &Simulation, explained: &Violation) -> Vec<String> {
    let seed = simulation.seed;
    let mut lines = vec![format!("{system}, seed {seed}: {}", headline(explained))];
    lines.extend(conditions(simulation));
    lines.extend(explained.details.iter().cloned());
    for other in simulation.violations.iter().filter(|it| it.law != explained.law) {
        lines.push(format!("also {}", headline(other)));
    }
    lines.push(format!("To replay it: qlab sim {system} --stack --seed {seed}"));
    lines
}

/// The checker's witness of a violated verdict takes many lines. Only `--json` has it.
fn headline(Violation { law, what, .. }: &Violation) -> String {
    format!("BROKEN {}: {}", law.name(), what.lines().next().unwrap_or_default())
}

fn conditions(simulation: &Simulation) -> Vec<String> {
    let capacity = simulation.capacity_per_s.map(|per_s| format!("capacity: {}/s", numbers::count(per_s)));
    simulation.conditions.iter().cloned().chain(capacity).collect()
}

fn simulate_campaign(
    system: System,
    args: &SimArgs,
    dir: &Path,
    interrupt: &Interrupt,
) -> Result<Report, SimError> {
    // Read first: the checkout may change during the campaign.
    let (began, code) = (utc::compact(utc::now()), code::code());
    let seeds = args.seeds.end - args.seeds.start;
    let bar = console::progress(seeds, &format!("simulations of {system}, {{per_sec}}, {{eta}} left"));
    let watch = Stopwatch::start();
    let simulations = run_all(system, args.seeds.clone(), dir, &bar, interrupt);
    bar.finish_and_clear();
    let simulations = simulations?;
    let sum = |of: fn(&Simulation) -> u64| simulations.iter().map(of).sum();
    let campaign = Campaign {
        format: campaign::FORMAT,
        system: format!("{system}{}", campaign::STACK_SUFFIX),
        began,
        seed_from: args.seeds.start,
        seed_to: args.seeds.end,
        faults: args.faults.clone(),
        worlds: simulations.len() as u64,
        events: sum(|it| it.events),
        messages: sum(|it| it.messages),
        operations: sum(|it| it.operations),
        simulated_ms: milliseconds(simulations.iter().map(|it| it.simulated).sum::<Duration>()),
        elapsed_ms: milliseconds(watch.elapsed()),
        faults_effective: tally(simulations.iter().flat_map(|it| it.faults.clone())),
        marks: tally(simulations.iter().flat_map(marks)),
        failures: simulations.iter().flat_map(failures).collect(),
        code,
        machine: machine::machine(Path::new(".")),
    };
    let mut digest = Digest::default();
    simulations.iter().for_each(|simulation| digest.add(simulation.digest.value()));
    let printed = Printed { campaign: &campaign, digest: hexadecimal(digest) };
    let text = if args.json {
        serde_json::to_string(&printed).map_err(anyhow::Error::from)? + "\n"
    } else {
        campaign_as_text(system, &printed, &simulations)
    };
    keep(&campaign, text, args, interrupt)
}

/// The results in the order of their seeds. After an interrupt, those of the seeds that have ended before it.
fn run_all(
    system: System,
    seeds: Range<u64>,
    dir: &Path,
    bar: &ProgressBar,
    interrupt: &Interrupt,
) -> anyhow::Result<Vec<Simulation>> {
    let seeds = Mutex::new(seeds);
    let next_seed = || seeds.lock().expect("no thread panics with this lock").next();
    let work = || {
        let mut done = Vec::new();
        while let Some(seed) = next_seed() {
            let simulation = simulate(system, seed, dir, interrupt);
            if interrupt.is_requested() {
                break;
            }
            if simulation.is_err() {
                *seeds.lock().expect("no thread panics with this lock") = 0..0;
            }
            done.push(simulation?);
            bar.inc(1);
        }
        anyhow::Ok(done)
    };
    let mut all = Vec::new();
    std::thread::scope(|scope| {
        let threads = std::thread::available_parallelism().map_or(1, NonZero::get);
        for worker in Vec::from_iter((0..threads).map(|_| scope.spawn(work))) {
            all.extend(worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        anyhow::Ok(())
    })?;
    all.sort_by_key(|simulation| simulation.seed);
    Ok(all)
}

/// A skipped seed counts for no law.
fn marks(simulation: &Simulation) -> Vec<String> {
    if simulation.is_skipped() {
        return vec![SKIPPED.to_owned()];
    }
    let laws = simulation.checked.iter().map(|law| checked_mark(*law));
    laws.chain(simulation.experiment.map(|name| format!("experiment: {name}"))).collect()
}

fn checked_mark(law: Law) -> String {
    format!("checked {}", law.name())
}

fn failures(simulation: &Simulation) -> impl Iterator<Item = campaign::Failure> {
    simulation.violations.iter().map(|violation| campaign::Failure {
        seed: simulation.seed,
        law: violation.law.name().to_owned(),
        what: violation.what.clone(),
    })
}

fn tally(names: impl Iterator<Item = String>) -> BTreeMap<String, u64> {
    let mut times = BTreeMap::new();
    for name in names {
        *times.entry(name).or_default() += 1;
    }
    times
}

/// A line for each law. The first failure is explained, and a broken verdict goes before all others.
fn campaign_as_text(
    system: System,
    Printed { campaign, digest }: &Printed<'_>,
    simulations: &[Simulation],
) -> String {
    let seeds_with = |mark: &str| campaign.marks.get(mark).copied().unwrap_or_default();
    let mut lines = vec![
        format!(
            "{system}: {} seeds, {} skipped, {} operations checked, {} s simulated in {:.1} s, digest {digest}",
            campaign.worlds,
            seeds_with(SKIPPED),
            numbers::count(campaign.operations as f64),
            campaign.simulated_ms / 1000,
            campaign.elapsed_ms as f64 / 1e3
        ),
        format!("{:<18} {:>7} {:>7}  first failing seeds", "law", "checked", "failing"),
    ];
    let mut first = None;
    for law in Law::iter() {
        let checked = seeds_with(&checked_mark(law));
        let failing = Vec::from_iter(simulations.iter().filter_map(|simulation| {
            Some((simulation, simulation.violations.iter().find(|violation| violation.law == law)?))
        }));
        let seeds = Vec::from_iter(failing.iter().take(SEEDS_LISTED_MAX).map(|(it, _)| it.seed.to_string()));
        let line = format!("{:<18} {checked:>7} {:>7}  {}", law.name(), failing.len(), seeds.join(" "));
        lines.push(line.trim_end().to_owned());
        first = first.or(failing.first().copied());
    }
    if let Some((simulation, violation)) = first {
        lines.push(String::new());
        lines.extend(explanation(system, simulation, violation));
    }
    lines.join("\n") + "\n\n"
}

fn hexadecimal(digest: Digest) -> String {
    format!("{:016x}", digest.value())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_without_an_experiment_is_skipped_and_counts_for_no_law() {
        let skipped = Simulation { checked: vec![Law::Verdict], ..Simulation::default() };
        assert_eq!(marks(&skipped), [SKIPPED]);
        assert!(seed_as_text(System::DEFAULT, &skipped).contains("seed 0: skipped"));
        let tested = Simulation { experiment: Some("faults"), ..skipped };
        assert_eq!(marks(&tested), ["checked verdict", "experiment: faults"]);
    }

    #[test]
    fn a_seed_that_breaks_every_law_is_explained_in_under_30_lines() {
        let details = vec![String::new(); stack::DETAIL_LINES_MAX];
        let violation =
            |law| Violation { law, what: "one line\nand a witness".to_owned(), details: details.clone() };
        let simulation = Simulation {
            seed: 7,
            conditions: vec![String::new(); 3],
            capacity_per_s: Some(1.0),
            violations: Law::iter().map(violation).collect(),
            ..Simulation::default()
        };
        let text = seed_as_text(System::DEFAULT, &simulation);
        assert!(text.lines().count() < 30, "{text}");
        assert!(Law::iter().all(|law| text.contains(&format!("BROKEN {}: one line", law.name()))), "{text}");
        assert!(text.contains(&format!("qlab sim {} --stack --seed 7", System::DEFAULT)), "{text}");
    }
}
