//! One connection to an agent: passes its reports on, and notices when it stalls or breaks.
//!
//! The laboratory sends [`Order::Continue`] regularly, and the agent answers with its time. So each side notices the silence of the other,
//! whatever the launcher does.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::ChildStdin;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::bail;
use qlab_loadgen::clock::monotonic_ns;

use super::launcher::{Connection, Output, Process};
use super::lock;
use crate::agent::{CONTINUE_INTERVAL, Order, Readiness, Report, SILENCE_MAX, split_berth};
use crate::common::clock::{Stopwatch, wait};

/// A silence from this length on has delayed faults and readings too much for a measurement.
const STALL_MIN: Duration = Duration::from_secs(3);
/// Longest time that an agent may take to end. Replicas that do not end in time take five seconds of it.
const END_TIME_MAX: Duration = Duration::from_secs(7);
/// The berth of [`Order::Continue`].
const OWN_BERTH: usize = 0;
/// Comparisons of the clocks before the first order.
const FIRST_READINGS: usize = 3;
/// A reading of the clock loses a nanosecond of its accuracy in so many.
const AGEING: u64 = 1000;

/// Dropping it ends the agent.
pub(super) struct Link {
    pub(super) ready: Readiness,
    /// The standard input of the agent; `None` once it is to end.
    orders: Mutex<Option<ChildStdin>>,
    shared: Arc<Shared>,
}

/// What the thread for the reports has, too.
struct Shared {
    host: String,
    launcher: Process,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// That of each berth.
    subscribers: BTreeMap<usize, Sender<Report>>,
    last_berth: usize,
    /// Why the connection has ended. Each later order is answered with it.
    loss: Option<String>,
    is_silent: bool,
    has_stalled: bool,
    /// The most accurate one.
    clock: Option<ClockReading>,
}

/// An [`Order::Continue`] and its answer.
#[derive(Clone, Copy)]
pub(super) struct ClockReading {
    sent_ns: u64,
    there_ns: u64,
    returned_ns: u64,
}

impl Link {
    pub(super) fn open(host: &str, connection: Connection) -> anyhow::Result<Arc<Self>> {
        let Connection { launcher, orders, output, ready } = connection;
        let shared = Arc::new(Shared { host: host.to_owned(), launcher, state: Mutex::default() });
        let link = Arc::new(Self { ready, orders: Mutex::new(Some(orders)), shared: shared.clone() });
        std::thread::spawn(move || shared.pass_on(&output));
        let (sender, reports) = mpsc::channel();
        lock(&link.shared.state).subscribers.insert(OWN_BERTH, sender);
        for _ in 0..FIRST_READINGS {
            link.send(OWN_BERTH, &Order::Continue { sent_ns: monotonic_ns() });
            // A silence ends with a report, too.
            if let Report::Lost { reason, .. } = reports.recv()? {
                bail!("host {host}: {reason}");
            }
        }
        link.unsubscribe(OWN_BERTH);
        let needed = Arc::downgrade(&link);
        std::thread::spawn(move || {
            while let Some(link) = needed.upgrade().filter(|link| link.loss().is_none()) {
                link.send(OWN_BERTH, &Order::Continue { sent_ns: monotonic_ns() });
                drop(link);
                wait(CONTINUE_INTERVAL);
            }
        });
        Ok(link)
    }

    /// The number of a new berth, whose reports go to `reports`.
    pub(super) fn subscribe(&self, reports: Sender<Report>) -> usize {
        let mut state = lock(&self.shared.state);
        let berth = state.last_berth + 1;
        state.last_berth = berth;
        state.subscribers.insert(berth, reports);
        berth
    }

    pub(super) fn unsubscribe(&self, berth: usize) {
        lock(&self.shared.state).subscribers.remove(&berth);
    }

    /// Sends an order. If the connection has ended, that is reported.
    pub(super) fn send(&self, berth: usize, order: &Order) {
        if let Some(reason) = self.loss() {
            return self.shared.report(berth, Report::Lost { host: String::new(), reason });
        }
        let line = format!("{berth} {}\n", serde_json::to_string(order).expect("orders are plain data"));
        // If this fails, the output ends or falls silent, too.
        let _ = lock(&self.orders).as_mut().map(|orders| orders.write_all(line.as_bytes()));
    }

    pub(super) fn clock(&self) -> ClockReading {
        lock(&self.shared.state).clock.expect("a link is open only after a reading")
    }

    /// Why the connection has ended.
    pub(super) fn loss(&self) -> Option<String> {
        lock(&self.shared.state).loss.clone()
    }

    /// Whether it stalls at present.
    pub(super) fn is_silent(&self) -> bool {
        lock(&self.shared.state).is_silent
    }

    /// Why it has ended, or that it has stalled since the last call.
    pub(super) fn take_trouble(&self) -> Option<String> {
        let mut state = lock(&self.shared.state);
        let has_stalled = std::mem::take(&mut state.has_stalled) || state.is_silent;
        state
            .loss
            .clone()
            .or_else(|| has_stalled.then(|| format!("the connection was silent for {STALL_MIN:?} or more")))
    }
}

impl Drop for Link {
    fn drop(&mut self) {
        // The agent ends when its standard input closes, and the launcher ends with the agent.
        *lock(&self.orders) = None;
        let waited = Stopwatch::start();
        while self.loss().is_none() && !self.is_silent() && waited.elapsed() < END_TIME_MAX {
            wait(Duration::from_millis(2));
        }
        self.shared.launcher.kill();
    }
}

impl Shared {
    /// Passes the reports of the agent on, until it ends or is silent for too long.
    fn pass_on(&self, output: &Output) {
        let reason = loop {
            let silence = match output.lines.recv_timeout(CONTINUE_INTERVAL / 2) {
                Ok(line) => {
                    self.take(&line);
                    Duration::ZERO
                }
                // A long line may still be arriving.
                Err(RecvTimeoutError::Timeout) => output.silence(),
                Err(RecvTimeoutError::Disconnected) => break "the connection has ended".to_owned(),
            };
            let mut state = lock(&self.state);
            state.is_silent = silence >= STALL_MIN;
            state.has_stalled |= state.is_silent;
            if silence >= SILENCE_MAX {
                break format!("the connection was silent for {SILENCE_MAX:?}");
            }
        };
        let reason = reason + &output.errors();
        // An order may wait for room in its pipe.
        self.launcher.kill();
        let mut state = lock(&self.state);
        let loss = Report::Lost { host: self.host.clone(), reason: state.loss.insert(reason).clone() };
        state.subscribers.values().for_each(|subscriber| _ = subscriber.send(loss.clone()));
    }

    fn take(&self, line: &str) {
        let Some((berth, line)) = split_berth(line) else { return };
        let report = match qlab_workloads::lines::chunk(line) {
            Some(chunk) => Report::Operations(chunk),
            None if let Ok(report) = serde_json::from_str(line) => report,
            // The launcher has written it.
            None => return,
        };
        if let Report::Continued { sent_ns, now_ns } = report {
            let (clock, returned_ns) = (&mut lock(&self.state).clock, monotonic_ns());
            let width_ns =
                |it: &ClockReading| it.returned_ns - it.sent_ns + (returned_ns - it.returned_ns) / AGEING;
            let reading = ClockReading { sent_ns, there_ns: now_ns, returned_ns };
            *clock = clock.iter().copied().chain([reading]).min_by_key(width_ns);
        }
        self.report(berth, report);
    }

    fn report(&self, berth: usize, mut report: Report) {
        if let Report::Lost { host, .. } = &mut report {
            host.clone_from(&self.host);
        }
        let _ = lock(&self.state).subscribers.get(&berth).map(|subscriber| subscriber.send(report));
    }
}

impl ClockReading {
    pub(super) const fn round_trip(self) -> Duration {
        Duration::from_nanos(self.returned_ns - self.sent_ns)
    }

    /// It wraps if the other clock is behind.
    pub(super) const fn ahead_ns(self) -> u64 {
        self.there_ns.wrapping_sub(self.sent_ns.midpoint(self.returned_ns))
    }
}
