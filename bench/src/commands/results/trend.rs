//! `qlab trend`.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Context;
use clap::Args;
use qlab_report::pages::trend::Trend;

use super::{history, show};
use crate::cli::OUT;
use crate::common::console::{self, print};
use crate::common::exit;
use crate::common::flags::path;

const HELP: &str = "\
The runs are those that commits up to HEAD have added, in any folder of results.
Each kind of host has a line. A change is marked if qlab compare shows
it since the run before, which needs four rounds in each, and between two kinds
of hosts a baseline. A drift is a change over several runs. The answer says
which runs were not compared.

A run is named by the commit that it measured, if this repository has it, and
otherwise by the one that stored it. Runs of one measured commit are repeats.

Its exit code is 0 whatever it finds: qlab compare is the guard.

Examples:
  qlab trend headline";

/// Flags of `trend`.
#[derive(Args, Clone, Debug)]
#[command(after_help = HELP)]
pub struct TrendArgs {
    /// The plan's name.
    #[arg(value_name = "NAME")]
    plan: String,
    /// Folder for the page with the charts, trend-NAME.html.
    #[arg(long, value_name = "DIR", default_value = OUT, value_parser = path())]
    out: PathBuf,
    /// Show the page in a browser.
    #[arg(long)]
    open: bool,
    /// Show every metric, and not only one for each system.
    #[arg(long)]
    all: bool,
    /// Print one JSON object instead of the table, and write no page.
    #[arg(long, conflicts_with = "open")]
    json: bool,
}

/// Prints the course of each figure, and writes the page.
pub fn trend(args: &TrendArgs) -> anyhow::Result<ExitCode> {
    let stored = match history::all(&args.plan) {
        Ok(stored) => stored,
        Err(error) => return Ok(exit::usage(format!("{error:#}"))),
    };
    let trend = Trend::of(&args.plan, &stored, history::is_shallow());
    if args.json {
        print(&format!("{}\n", trend.json()))?;
        return Ok(ExitCode::SUCCESS);
    }
    print(&trend.text(console::width(), args.all))?;
    let page = args.out.join(format!("trend-{}.html", args.plan));
    std::fs::create_dir_all(&args.out).with_context(|| args.out.display().to_string())?;
    trend.write_page(&page)?;
    print(&format!("{}\n", page.display()))?;
    if args.open {
        show(&page);
    }
    Ok(ExitCode::SUCCESS)
}
