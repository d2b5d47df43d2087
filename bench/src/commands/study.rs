//! `qlab study`: tests that need no process, each with a table and verdicts.
//!
//! | module | its question |
//! |---|---|
//! | `spread` | How fast does gossip spread among thousands of nodes, and how often do they suspect each other wrongly? |
//! | `causality` | Do logical clocks show what happened before what, and at what cost? |
//! | `payloads`, `payload_costs` | Do replicated data types converge in any order of delivery, and at what cost? |
//! | `published` | Do Raft's elections and Dynamo's stale reads match the figures of the papers? |

mod published;
mod spread;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use qlab_report::Study;
use qlab_report::format::study::{FORMAT, Findings};
use qlab_report::format::utc;
use qlab_studies::{causality, converged, payload_costs, payloads};
use serde_json::Value;

use crate::common::clock::{Stopwatch, milliseconds};
use crate::common::interrupt::Interrupt;
use crate::common::{code, console, exit, flags, machine};

/// Computes the rows of a study from the number of simulations.
type Rows = fn(u64) -> Vec<Value>;

/// Each name on the command line, and the studies that it stands for.
const STUDIES: [(&str, &[(&str, Rows)]); 4] = [
    (
        "spread",
        &[
            ("gossip-rounds", spread::rounds),
            ("gossip-errors", spread::errors),
            ("gossip-scale", spread::scale),
        ],
    ),
    ("causality", &[("causality", causality::rows)]),
    ("payloads", &[("payloads", payloads::rows), ("payload-costs", payload_costs::rows)]),
    ("published", &[("elections", published::elections), ("staleness", published::staleness)]),
];

const EXAMPLES: &str = "\
Examples:
  qlab study causality   do vector, Lamport and hybrid clocks respect causality?
  qlab study payloads    do replicated data types converge; what do deltas save?
  qlab study spread      rounds until up to 10,000 simulated nodes know an
                         update; qlab run gossip-worlds also has parameters
  qlab study published   election times and stale reads beside published ones
  qlab study causality --worlds 5 --json

Exit code: 0 when every verdict is the expected one, 1 when one is not.";

/// Flags of `study`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES)]
pub struct StudyArgs {
    /// What to study.
    #[arg(value_parser = flags::names(STUDIES.map(|(name, _)| name)))]
    pub name: String,
    /// Number of simulations of each size, with seeds from 0. For payloads, a simulation has ten histories of each type; for published, 2,500 reads. The study payloads also times its merges N times, but at most 15 times.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = flags::count_in(1..=10_000))]
    pub worlds: u64,
    /// Keep the findings in this folder of results.
    #[arg(long, value_name = "DIR", value_parser = flags::path())]
    pub out: Option<PathBuf>,
    /// Print one JSON object for each table instead.
    #[arg(long)]
    pub json: bool,
}

/// Runs the studies of a name, and prints each one when it ends.
pub fn run(args: &StudyArgs) -> anyhow::Result<ExitCode> {
    if let Some(out) = &args.out {
        fs::create_dir_all(out).with_context(|| format!("cannot write to {}", out.display()))?;
    }
    let (interrupt, worlds, mut holds) = (Interrupt::listen()?, args.worlds, true);
    for &(name, rows) in
        STUDIES.iter().filter(|(name, _)| *name == args.name).flat_map(|(_, studies)| *studies)
    {
        let (began, watch) = (utc::compact(utc::now()), Stopwatch::start());
        let rows = interrupt.run_interruptible(move || rows(worlds)).context("interrupted")?;
        let study = Study {
            format: FORMAT,
            began,
            elapsed_ms: milliseconds(watch.elapsed()),
            findings: Findings { study: name.to_owned(), rows },
            code: code::code(),
            machine: machine::machine(Path::new(".")),
        };
        show(&study, args.out.as_deref(), args.json)?;
        holds &= study.holds();
    }
    Ok(exit::of(holds))
}

/// Prints a study, and keeps it under `out`.
pub(crate) fn show(study: &Study, out: Option<&Path>, is_json: bool) -> anyhow::Result<()> {
    let text = if is_json { serde_json::to_string(study)? } else { console::table(&study.layout()) };
    console::print(&(text + "\n"))?;
    if let Some(path) = out.map(|out| study.write(out)).transpose()?.filter(|_| !is_json) {
        console::print(&format!("{}\n", path.display()))?;
    }
    Ok(())
}
