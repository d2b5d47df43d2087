//! The dealer's end of the line to a [run that follows](crate::run::follower).

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde::de::DeserializeOwned;
use tempfile::NamedTempFile;

use crate::common::clock::{Stopwatch, wait};
use crate::common::interrupt::Interrupt;
use crate::run::follower::Request;

const POLL: Duration = Duration::from_millis(50);
/// A run that takes longer to end is killed. Its replicas end with it.
const ENDING_MAX: Duration = Duration::from_secs(10);

/// A run of one version. Dropping it ends the run, and waits for that.
pub(super) struct Process<'a> {
    pub(super) version: &'static str,
    child: Child,
    lines: Receiver<String>,
    errors: NamedTempFile,
    interrupt: &'a Interrupt,
}

impl<'a> Process<'a> {
    pub(super) fn start(
        version: &'static str,
        mut command: Command,
        interrupt: &'a Interrupt,
    ) -> anyhow::Result<Self> {
        let errors = NamedTempFile::new().context("cannot make a temporary file")?;
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(errors.reopen()?);
        let mut child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
        let output = BufReader::new(child.stdout.take().expect("the output is piped"));
        let (sender, lines) = mpsc::channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Ok(Self { version, child, lines, errors, interrupt })
    }

    /// If the run has ended, the next reading says why.
    pub(super) fn send(&self, request: Request) {
        let line = serde_json::to_string(&request).expect("a request is plain data") + "\n";
        self.child.stdin.iter().for_each(|mut input| _ = input.write_all(line.as_bytes()));
    }

    /// Waits for the next line.
    pub(super) fn read<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        let version = self.version;
        loop {
            let line = self.lines.recv_timeout(POLL);
            // Checked first: Ctrl-C also ends the run.
            ensure!(!self.interrupt.is_requested(), "interrupted");
            match line {
                Ok(line) => {
                    return serde_json::from_str(&line)
                        .with_context(|| format!("the {version} version printed {line:.200}"));
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    let errors = std::fs::read(self.errors.path())?;
                    bail!(
                        "the run of the {version} version has failed: {}",
                        String::from_utf8_lossy(&errors).trim()
                    )
                }
            }
        }
    }
}

impl Drop for Process<'_> {
    fn drop(&mut self) {
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        self.child.stdin = None;
        let since = Stopwatch::start();
        while matches!(self.child.try_wait(), Ok(None)) {
            if since.elapsed() > ENDING_MAX {
                let _ = self.child.kill();
            }
            wait(POLL / 10);
        }
    }
}
