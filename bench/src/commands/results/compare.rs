//! `qlab compare`.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use qlab_report::internal::{self, Conclusion, Network, read_any};
use serde_json::json;

use super::{check_is_run, history, is_unchanged};
use crate::common::console::{self, print};
use crate::common::exit::{self, FAILED, UNKNOWN};
use crate::common::flags::path;

const HELP: &str = "\
Each figure has its absolute change, which the host machine may have caused, and
the change of its ratio to the floor of the same run. A test needs four rounds
in each run, or three in turns.

\"No change\" needs an interval within the threshold; otherwise the
result is \"cannot tell\", with the rounds that would decide. Messages, bytes and
syncs are compared without a threshold. Failed operations, unavailability,
visibility and all other figures that --slo can bound are compared too.

Exit code: 0 when every common row was tested and none is shown to be worse; 1
when one is worse relative to the floor, in its failures, or in a count under
closed:1; 2 when the command line is wrong; 3 when a row or a figure could not
be tested, or when one is worse and no floor shows why.

Examples:
  qlab compare old/cells.csv new/cells.csv
  qlab compare --plan nightly v1.0 HEAD --markdown";

/// Flags of `compare`.
#[derive(Args, Clone, Debug)]
#[command(after_help = HELP)]
pub struct CompareArgs {
    /// The first run: its folder or its cells.csv; with --plan, a git revision.
    #[arg(value_parser = path())]
    before: PathBuf,
    /// The second run.
    #[arg(value_parser = path())]
    after: PathBuf,
    /// Compare the newest runs of this plan that two revisions of the git repository here have.
    #[arg(long, value_name = "NAME")]
    plan: Option<String>,
    /// The largest change of a time or a rate that means nothing [default: 11%].
    #[arg(long, value_name = "SHARE", value_parser = qlab_input::share)]
    threshold: Option<f64>,
    /// Show every figure, also those that have not changed and those of which the runs cannot tell.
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
    let [(before, old_network), (after, new_network)] = match &args.plan {
        None => {
            [&args.before, &args.after]
                .into_iter()
                .filter(|it| it.is_dir())
                .try_for_each(|it| check_is_run(it))?;
            let read =
                |path| read_any(path).and_then(|run| Network::read(&run.dir).map(|network| (run, network)));
            [read(&args.before)?, read(&args.after)?]
        }
        Some(plan) => match history::pair(
            plan,
            [&args.before, &args.after].map(|it| it.to_string_lossy()).each_ref().map(|it| &it[..]),
        ) {
            Ok(runs) => runs.map(|it| (it.run, it.network)),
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
    let comparison = match internal::compare_stored(runs, args.threshold) {
        Ok(comparison) => comparison,
        Err(reason) => {
            console::note(reason);
            return Ok(ExitCode::from(UNKNOWN));
        }
    };
    print(&if args.json {
        let mut all = internal::json(&comparison);
        (all["before"], all["after"]) =
            (json!(before.dir.to_string_lossy()), json!(after.dir.to_string_lossy()));
        format!("{all}\n")
    } else if args.markdown {
        internal::markdown(&comparison, args.all)
    } else {
        internal::text(&comparison, console::width(), args.all)
    })?;
    Ok(ExitCode::from(match internal::conclusion(&comparison) {
        Conclusion::NotWorse => 0,
        Conclusion::Worse => FAILED,
        Conclusion::Unknown => UNKNOWN,
    }))
}
