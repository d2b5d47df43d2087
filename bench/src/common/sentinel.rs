//! Notices that this program has stood still: by Ctrl-Z, in a frozen container, or on a machine that has slept.
//!
//! A thread sleeps in short steps, and looks how late it wakes. Its wait for a processor does not count, because
//! the measured load may cause that.

use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::Duration;

use anyhow::Context;
use rustix::time::{ClockId, clock_gettime};

const STEP: Duration = Duration::from_millis(50);
/// A shorter delay is no standstill: virtual machines often pause for up to half as long.
const STANDSTILL_MIN: Duration = Duration::from_millis(200);

/// Watches until it is dropped.
pub(crate) struct Sentinel {
    /// Each question brings the channel for its answer.
    questions: Sender<Sender<Duration>>,
}

impl Sentinel {
    pub(crate) fn start() -> anyhow::Result<Self> {
        let (questions, asked) = mpsc::channel::<Sender<Duration>>();
        let watch = move || {
            let (mut longest, mut last) = (Duration::ZERO, time_without_waits());
            loop {
                let question = asked.recv_timeout(STEP);
                let now = time_without_waits();
                longest = longest.max(now.saturating_sub(last + STEP));
                last = now;
                match question {
                    Ok(answer) => _ = answer.send(std::mem::take(&mut longest)),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                }
            }
        };
        std::thread::Builder::new().name("sentinel".into()).spawn(watch).context("cannot start a thread")?;
        Ok(Self { questions })
    }

    /// The longest standstill since the last question, if there was one.
    pub(crate) fn standstill(&self) -> Option<Duration> {
        let (answer, answered) = mpsc::channel();
        self.questions.send(answer).ok()?;
        answered.recv().ok().filter(|longest| *longest >= STANDSTILL_MIN)
    }
}

/// The time since the machine has started, without this thread's waits for a processor.
fn time_without_waits() -> Duration {
    let waited_ns = || {
        let schedstat = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
        schedstat.split(' ').nth(1).and_then(|time| time.parse().ok()).unwrap_or(0)
    };
    // A wait between two readings would seem to be a standstill.
    loop {
        let (before_ns, now) = (waited_ns(), clock_gettime(ClockId::Boottime));
        if waited_ns() == before_ns {
            return Duration::try_from(now)
                .unwrap_or_default()
                .saturating_sub(Duration::from_nanos(before_ns));
        }
    }
}
