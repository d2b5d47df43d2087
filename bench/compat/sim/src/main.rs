//! The program `qlab-sim`, which is `qlab sim` under the name that release 43e4c8f5 gave it.

#![forbid(unsafe_code)]

use std::process::ExitCode;

use clap::Parser;
use laboratory::common::{console, exit};
use laboratory::sim::{self, SimArgs};

/// The same as qlab sim.
#[derive(Parser)]
struct Cli {
    #[command(flatten)]
    args: SimArgs,
}

fn main() -> ExitCode {
    sim::run(&Cli::parse().args).unwrap_or_else(|error| {
        console::fail(&error);
        ExitCode::from(exit::FAILED)
    })
}
