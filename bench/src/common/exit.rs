//! The exit codes of the program.

use std::fmt::Display;
use std::process::ExitCode;

use super::console;

/// A verdict is violated, or something failed.
pub const FAILED: u8 = 1;
/// The command line is wrong. Also every failure of a command whose code 1 is an answer.
pub const USAGE: u8 = 2;
/// The answer is unknown.
pub const UNKNOWN: u8 = 3;

/// Success if everything holds, otherwise [`FAILED`].
pub fn of(holds: bool) -> ExitCode {
    if holds { ExitCode::SUCCESS } else { ExitCode::from(FAILED) }
}

/// Says what is wrong with the command line, and returns the code for that.
pub fn usage(error: impl Display) -> ExitCode {
    console::note(error);
    ExitCode::from(USAGE)
}
