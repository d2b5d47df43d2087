//! What a process has printed, and the checks of it. A check that fails shows the command and all its output.

use std::fmt;
use std::process::{Child, Command, Output};

use serde_json::Value;

/// A process that has ended.
pub(crate) struct Ended {
    command: String,
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Ended {
    fn new(command: String, Output { status, stdout, stderr }: Output) -> Self {
        let [stdout, stderr] = [stdout, stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        Self { command, code: status.code(), stdout, stderr }
    }

    #[track_caller]
    pub(crate) fn exits(self, code: i32) -> Self {
        assert!(self.code == Some(code), "expected exit code {code}: {self}");
        self
    }

    #[track_caller]
    pub(crate) fn fails(self) -> Self {
        assert!(self.code != Some(0), "expected a failure: {self}");
        self
    }

    /// Expects these words on standard output.
    #[track_caller]
    pub(crate) fn prints(self, words: &str) -> Self {
        assert!(self.stdout.contains(words), "expected {words:?}: {self}");
        self
    }

    /// Expects these words among the notes and errors.
    #[track_caller]
    pub(crate) fn says(self, words: &str) -> Self {
        assert!(self.stderr.contains(words), "expected {words:?}: {self}");
        self
    }

    #[track_caller]
    pub(crate) fn never_says(self, words: &str) -> Self {
        assert!(!self.stderr.contains(words), "did not expect {words:?}: {self}");
        self
    }

    /// Expects these words on either stream.
    #[track_caller]
    pub(crate) fn shows(self, words: &str) -> Self {
        if self.stdout.contains(words) { self } else { self.says(words) }
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self}"))
    }

    /// The first row that `--json` has printed.
    pub(crate) fn row(&self) -> Value {
        self.json()["cells"][0].take()
    }
}

impl fmt::Display for Ended {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} ended with {:?}\n{}{}", self.command, self.code, self.stderr, self.stdout)
    }
}

pub(crate) trait End {
    /// Waits for the end of the process.
    fn end(self) -> Ended;
}

impl End for &mut Command {
    fn end(self) -> Ended {
        Ended::new(format!("{self:?}"), self.output().unwrap())
    }
}

impl End for Child {
    fn end(self) -> Ended {
        Ended::new(format!("process {}", self.id()), self.wait_with_output().unwrap())
    }
}
