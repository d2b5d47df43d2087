//! `qlab compare`.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use qlab_report::analysis::costs::CostComparison;
use qlab_report::analysis::differences::Setup;
use qlab_report::analysis::rule::{Outcome, Widening};
use qlab_report::format::conditions::Conditions;
use qlab_report::format::network::Network;
use qlab_report::format::run_dir::stored::read_any;
use qlab_report::tables::comparison::Preface;
use qlab_report::{analysis, tables};
use serde_json::json;

use super::{check_is_run, costs, history, is_unchanged};
use crate::common::console::{self, print};
use crate::common::exit::{self, FAILED, UNKNOWN};
use crate::common::flags::{loss, path};

const HELP: &str = "\
These metrics decide: throughput under closed loads, p50 under open ones, p99,
capacity, outages, visibility, failures, and the counts of closed:1. A speed is
compared as its ratio to the baseline of the same run, which the machine hardly
moves. A test needs four rounds in each run, or three in turns.

A metric is WORSE if its loss exceeds the threshold and chance does not explain
it. It has passed if a loss as large as the margin is ruled out. Otherwise the
result is \"cannot tell\". --all shows every metric that --slo can bound.

With --costs, it compares results/costs.csv of two revisions, or two such files.
The exit code is then 1 if a cost rose, and 3 if one could not be compared.

Exit code: 0 when every metric of every common row has passed; 1 when one is
worse; 2 when the command line is wrong; 3 when a loss is neither proven nor
ruled out, or a row could not be tested.";

const EXAMPLES: &str = "\
Examples:
  qlab compare bench/tests/samples/runs/requests/*/*
  qlab compare --plan headline a9cce771 5d937c44 --markdown  # exit code 3
  qlab compare --costs main results/costs.csv";

/// Flags of `compare`.
#[derive(Args, Clone, Debug)]
#[command(after_help = EXAMPLES, after_long_help = format!("{HELP}\n\n{EXAMPLES}"))]
pub struct CompareArgs {
    /// The first run: its folder or its cells.csv; with --plan or --costs, a git revision.
    #[arg(value_parser = path())]
    before: PathBuf,
    /// The second run.
    #[arg(value_parser = path())]
    after: PathBuf,
    /// Compare the newest runs of this plan that two revisions of the git repository here have. Those in a folder `repeats` come last.
    #[arg(long, value_name = "NAME")]
    plan: Option<String>,
    /// Compare the tables of costs per operation, which have no noise, instead of runs.
    #[arg(long, conflicts_with_all = ["plan", "threshold", "margin"])]
    costs: bool,
    /// The loss that a metric must exceed to be worse [default: 11% for throughput; more for noisier metrics, which it only raises].
    #[arg(long, value_name = "SHARE", value_parser = loss)]
    threshold: Option<f64>,
    /// The loss that must be ruled out for a metric to pass [default: 20% for throughput; more for noisier metrics, which it only raises].
    #[arg(long, value_name = "SHARE", value_parser = loss)]
    margin: Option<f64>,
    /// Show every metric, and not only one for each system.
    #[arg(long)]
    all: bool,
    /// Print one JSON object instead of the table.
    #[arg(long)]
    json: bool,
    /// Print Markdown instead of the table.
    #[arg(long, conflicts_with = "json")]
    markdown: bool,
}

/// Prints the differences between two runs. Fails if something became worse.
pub fn compare(args: &CompareArgs) -> anyhow::Result<ExitCode> {
    if args.costs {
        return compare_costs(args);
    }
    let [(before, old_network, old_conditions), (after, new_network, new_conditions)] = match &args.plan {
        None => {
            let is_revision =
                |path: &&PathBuf| !path.exists() && history::commit_of(&path.to_string_lossy()).is_some();
            if let Some(revision) = [&args.before, &args.after].into_iter().find(is_revision) {
                anyhow::bail!(
                    "{} is a git revision, not a run: add --plan NAME to compare the runs that two revisions have stored, or \
                     --costs for their costs per operation. qlab ab builds and measures two revisions",
                    revision.display()
                );
            }
            [&args.before, &args.after]
                .into_iter()
                .filter(|it| it.is_dir())
                .try_for_each(|it| check_is_run(it))?;
            let read = |path| {
                let run = read_any(path)?;
                let (network, conditions) = (Network::read(&run.dir)?, Conditions::read(&run.dir)?);
                anyhow::Ok((run, network, conditions))
            };
            [read(&args.before)?, read(&args.after)?]
        }
        Some(plan) => match history::pair(
            plan,
            [&args.before, &args.after].map(|it| it.to_string_lossy()).each_ref().map(|it| &it[..]),
        ) {
            Ok(runs) => runs.map(|it| (it.run, it.network, it.conditions)),
            Err(error) => return Ok(exit::usage(format!("{error:#}"))),
        },
    };
    if args.plan.is_none() && !(is_unchanged(&before)? & is_unchanged(&after)?) {
        return Ok(ExitCode::from(UNKNOWN));
    }
    if args.plan.is_some() && before.manifest.run == after.manifest.run {
        console::note(format!(
            "both revisions have the same run, {}: store a new one, or name an older revision",
            after.manifest.run
        ));
        return Ok(ExitCode::from(UNKNOWN));
    }
    if before.cells == after.cells {
        console::note("both runs have the same rows, so this compares a run with itself");
    }
    let runs = [(&before, old_network.as_ref()), (&after, new_network.as_ref())];
    let comparison = match analysis::comparison::of_stored(
        runs,
        Widening { threshold: args.threshold, margin: args.margin },
    ) {
        Ok(comparison) => comparison,
        Err(reason) => {
            console::note(reason);
            return Ok(ExitCode::from(UNKNOWN));
        }
    };
    let setups = [(&before, &old_conditions), (&after, &new_conditions)];
    let preface = Preface::of(setups.map(|(run, conditions)| Setup { manifest: &run.manifest, conditions }));
    print(&if args.json {
        let mut all = tables::comparison::json(&comparison);
        preface.add_to(&mut all);
        (all["before"], all["after"]) =
            (json!(before.dir.to_string_lossy()), json!(after.dir.to_string_lossy()));
        format!("{all}\n")
    } else if args.markdown {
        preface.markdown() + &tables::comparison::markdown(&comparison, args.all)
    } else {
        preface.text(console::width()) + &tables::comparison::text(&comparison, console::width(), args.all)
    })?;
    Ok(exit_code(comparison.outcome()))
}

fn compare_costs(args: &CompareArgs) -> anyhow::Result<ExitCode> {
    let (before, after) = match (costs::read(&args.before), costs::read(&args.after)) {
        (Ok(before), Ok(after)) => (before, after),
        (Err(error), _) | (_, Err(error)) => return Ok(exit::usage(format!("{error:#}"))),
    };
    let comparison = CostComparison::of(&before, &after);
    print(&if args.json {
        format!("{}\n", comparison.json())
    } else if args.markdown {
        comparison.markdown(args.all)
    } else {
        let (before, after) = (args.before.display(), args.after.display());
        let subject = format!(
            "Messages, bytes, fsyncs, signatures, allocations and instructions per operation, as stored in {before} and {after}:"
        );
        console::paragraph(&subject) + &comparison.text(console::width(), args.all)
    })?;
    Ok(exit_code(comparison.outcome()))
}

fn exit_code(outcome: Outcome) -> ExitCode {
    ExitCode::from(match outcome {
        Outcome::Better | Outcome::Passed => 0,
        Outcome::Worse => FAILED,
        Outcome::CannotTell => UNKNOWN,
    })
}
