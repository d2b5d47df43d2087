//! The log of a replica on standard error. It is limited in rate, and never makes the replica fail.
//!
//! A line that cannot be written, because the disk is full, is lost. Lines of one kind are limited in number per second, because
//! remote peers can cause any number of them. The number of omitted lines is logged.

use std::collections::HashMap;
use std::io::{self, Write};
use std::sync::Mutex;
use std::time::Duration;

use tracing::callsite::Identifier;
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::filter::{FilterExt, LevelFilter, Targets};
use tracing_subscriber::layer::{Context, Filter, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{Layer, fmt, registry};

use crate::common::clock::Stopwatch;

/// Lines of one kind that are written in one [`WINDOW`].
const LINES_MAX: u64 = 20;
const WINDOW: Duration = Duration::from_secs(1);

/// Logs to standard error at the levels that `QLAB_LOG` names, or from `info` on if it is not set.
pub fn start() {
    let wanted = std::env::var("QLAB_LOG").ok().and_then(|levels| levels.parse().ok());
    // Its many lines would slow that library.
    let usual = || Targets::new().with_default(LevelFilter::INFO).with_target("openraft", LevelFilter::ERROR);
    let wanted: Targets = wanted.unwrap_or_else(usual);
    let lines = fmt::layer().with_writer(io::stderr).with_ansi(false).log_internal_errors(false);
    registry().with(lines.with_filter(wanted.and(Limit::new()))).init();
}

/// Limits the number of events from each place in the code.
struct Limit {
    since: Stopwatch,
    kinds: Mutex<HashMap<Identifier, Kind>>,
}

/// Events of one place in the code.
#[derive(Clone, Copy, Debug, Default)]
struct Kind {
    window: u64,
    seen: u64,
}

impl Limit {
    fn new() -> Self {
        Self { since: Stopwatch::start(), kinds: Mutex::default() }
    }
}

impl Kind {
    /// Counts an event. Returns whether it is written, and how many were left out in the last window that had any.
    fn admit(&mut self, window: u64) -> (bool, u64) {
        let mut left_out = 0;
        if self.window != window {
            left_out = self.seen.saturating_sub(LINES_MAX);
            *self = Self { window, seen: 0 };
        }
        self.seen += 1;
        (self.seen <= LINES_MAX, left_out)
    }
}

impl<S: Subscriber> Filter<S> for Limit {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, S>) -> bool {
        true
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, S>) -> bool {
        let window = self.since.elapsed().as_secs() / WINDOW.as_secs();
        let (written, left_out) = {
            let mut kinds = self.kinds.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
            kinds.entry(event.metadata().callsite()).or_default().admit(window)
        };
        if left_out > 0 {
            let _ = writeln!(io::stderr(), "{left_out} more lines like the next one were left out");
        }
        written
    }
}

/// The lines of a log without Rust's backtraces, which would push the message of a panic out of the last lines.
pub(crate) fn without_backtraces<L: AsRef<str>>(lines: impl Iterator<Item = L>) -> impl Iterator<Item = L> {
    let mut in_backtrace = false;
    lines.filter(move |line| {
        let line = line.as_ref();
        let continues = line.starts_with(' ') || line.starts_with("note: Some details are omitted");
        in_backtrace = line.eq_ignore_ascii_case("stack backtrace:") || in_backtrace && continues;
        !in_backtrace
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_before_and_after_a_backtrace_stay() {
        let panic = ["thread 'main' panicked at a.rs:1:1:", "assertion failed", "  left: 1", " right: 2"];
        let backtrace = [
            "stack backtrace:",
            "   0: core::panicking::panic_fmt",
            "             at core/src/panicking.rs:80:14",
            "note: Some details are omitted, run with `RUST_BACKTRACE=full` for a verbose backtrace.",
        ];
        let log = [panic, backtrace, panic, backtrace].concat();
        assert_eq!(Vec::from_iter(without_backtraces(log.into_iter())), [panic, panic].concat());
    }

    #[test]
    fn the_backtraces_of_this_toolchain_are_recognised() {
        // The test starts itself with this variable.
        const PANICS: &str = "QLAB_TEST_PANICS";
        assert!(std::env::var_os(PANICS).is_none(), "the message");
        for style in ["1", "full"] {
            let output = std::process::Command::new(std::env::current_exe().unwrap())
                .args(["the_backtraces_of_this_toolchain", "--nocapture"])
                .envs([(PANICS, "1"), ("RUST_BACKTRACE", style)])
                .output();
            let log = String::from_utf8(output.unwrap().stderr).unwrap();
            assert_ne!(log.lines().last(), Some("the message"), "there is no backtrace");
            assert_eq!(without_backtraces(log.lines()).last(), Some("the message"), "{log}");
        }
    }

    #[test]
    fn log_lines_above_the_limit_per_second_are_counted_and_not_written() {
        let mut kind = Kind::default();
        let written = (0..1_000).filter(|_| kind.admit(3).0).count();
        assert_eq!(written as u64, LINES_MAX);
        assert_eq!(kind.admit(5), (true, 1_000 - LINES_MAX));
        assert_eq!(kind.admit(6), (true, 0));
    }
}
