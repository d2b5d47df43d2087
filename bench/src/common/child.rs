//! Other programs that this one starts.

use std::ffi::OsStr;
use std::process::Command;

/// The variable that holds the password of a cluster that already runs.
pub const PASSWORD: &str = "QLAB_PASSWORD";

/// The command for a program that does not inherit the password. Only `qlab ab` passes it on, to the versions that it compares.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    command.env_remove(PASSWORD);
    command
}
