//! What has happened in a model since it began. The model counts its events, and the processes of a counted
//! model report the rest. Unlike their own counters, these survive a kill and are read without a message.

use std::collections::BTreeMap;
use std::error::Error;
use std::io;

use super::{Model, is_counted, with};

/// The time between two samples of a period.
const SAMPLE_INTERVAL_NS: u64 = 10_000_000;

/// The kind of message that a replica sends to a client.
pub const ANSWERS: &str = "answers";

/// Sums over all processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// Events that the scheduler has processed.
    pub events: u64,
    /// Steps of threads that had waited.
    pub wake_ups: u64,
    /// System calls that sent datagrams.
    pub sends: u64,
    /// The contents of all datagrams.
    pub datagram_bytes: u64,
    /// Messages of replicas and clients, without those of the transport.
    pub messages: u64,
    /// Bursts in which a timer of a replica was due.
    pub timeouts: u64,
    /// Times that a replica became leader.
    pub elections: u64,
    /// The commands that waited at a replica when it reported its status.
    pub reported_backlog: u64,
    /// Commands that clients sent for the first time.
    pub commands: u64,
    /// Commands that clients sent again.
    pub retries: u64,
    /// Operations that were answered without an error.
    pub answers: u64,
    /// Requests to open a session.
    pub openings: u64,
    /// Answers that their client no longer waited for.
    pub discarded_answers: u64,
    /// Errors of the real files in which processes keep their keys and journals.
    pub file_errors: u64,
}

/// The census at a time of the monotonic clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sample {
    /// The time of the reading.
    pub at_ns: u64,
    /// The sums since the model began.
    pub census: Census,
}

/// A part of the time of a counted model.
#[derive(Clone, Debug, Default)]
pub struct Period {
    /// The first one is at its start, and the last one at its end.
    pub samples: Vec<Sample>,
    /// By kind of message.
    pub traffic: BTreeMap<String, Traffic>,
}

/// The messages of one kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Their number.
    pub messages: u64,
    /// Their encoded length together, without the transport's headers.
    pub bytes: u64,
}

impl Census {
    /// The sums since the model began. The caller must run in a model.
    pub fn now() -> Self {
        with(|model| model.census)
    }

    /// The growth since an earlier reading.
    #[must_use]
    pub const fn since(&self, before: &Self) -> Self {
        Self {
            events: self.events - before.events,
            wake_ups: self.wake_ups - before.wake_ups,
            sends: self.sends - before.sends,
            datagram_bytes: self.datagram_bytes - before.datagram_bytes,
            messages: self.messages - before.messages,
            timeouts: self.timeouts - before.timeouts,
            elections: self.elections - before.elections,
            reported_backlog: self.reported_backlog - before.reported_backlog,
            commands: self.commands - before.commands,
            retries: self.retries - before.retries,
            answers: self.answers - before.answers,
            openings: self.openings - before.openings,
            discarded_answers: self.discarded_answers - before.discarded_answers,
            file_errors: self.file_errors - before.file_errors,
        }
    }
}

impl Period {
    /// What has happened in it.
    pub fn sum(&self) -> Census {
        match &self.samples[..] {
            [first, .., last] => last.census.since(&first.census),
            _ => Census::default(),
        }
    }
}

/// Adds to the census, if the caller's model counts work.
#[inline]
pub fn report(add: impl FnOnce(&mut Census)) {
    if is_counted() {
        with(|model| add(&mut model.census));
    }
}

/// Whether an error comes from the real operating system. Those of the model have no number.
pub fn is_real_error(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|error| error.raw_os_error().is_some())
}

/// Adds a message to the traffic. The caller must run in a model.
pub fn report_message(kind: &str, bytes: usize) {
    with(|model| {
        model.digest.add(bytes as u64);
        model.census.messages += 1;
        let Some(Period { traffic, .. }) = model.periods.last_mut() else { return };
        let traffic = match traffic.get_mut(kind) {
            Some(traffic) => traffic,
            None => traffic.entry(kind.to_owned()).or_default(),
        };
        traffic.messages += 1;
        traffic.bytes += bytes as u64;
    });
}

/// Ends the present period and begins the next one, if the caller's model counts work.
pub fn begin_period() {
    if is_counted() {
        with(|model| {
            model.sample();
            model.periods.push(Period::default());
            model.sample();
        });
    }
}

/// All periods until now.
pub fn periods() -> Vec<Period> {
    with(|model| {
        model.sample();
        model.periods.clone()
    })
}

impl Model {
    /// Called before each event.
    pub(super) fn sample_if_due(&mut self) {
        let last = self.periods.last().and_then(|period| period.samples.last());
        if last.is_some_and(|last| self.now_ns >= last.at_ns + SAMPLE_INTERVAL_NS) {
            self.sample();
        }
    }

    fn sample(&mut self) {
        if let Some(period) = self.periods.last_mut() {
            period.samples.push(Sample { at_ns: self.now_ns, census: self.census });
        }
    }
}
