//! What a run reports: its moments, and then its results or why it failed.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::driver::Counters;
use crate::history::History;
use crate::recorder::{Progress, Recorder};
use crate::sightings::Sightings;
use crate::trace::Trace;

/// A moment of the run, at which the caller may read counters of the system under test.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Moment {
    /// All sessions are open.
    Connected,
    /// Every key is written.
    Preloaded,
    /// The generator waits until the others that share the load are ready, too.
    Ready,
    /// The measured window begins.
    MeasureStart,
    /// Another second of the window has passed, or its rest: the progress since the window began.
    Progress(Progress),
    /// The measured window has ended; load goes on for the cool-down.
    MeasureEnd,
    /// Nothing is outstanding any more.
    Drained,
    /// Every key has been read.
    Verified,
}

/// Why a run failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The stop signal came while connections were made or keys written: there are no results.
    #[error("the load was stopped before it began")]
    Stopped,
    /// The specification contradicts itself.
    #[error("{0}")]
    Spec(String),
    /// The cluster did not let all sessions open in time: look at the replicas' logs.
    #[error(
        "not all of {sessions} sessions were open, and no further one opened in {timeout:?}: is there a leader, and does it know this client's key?"
    )]
    NotReady {
        /// Number of sessions.
        sessions: usize,
        /// The time in which no further session opened.
        timeout: Duration,
    },
    /// Not every key could be written before the load.
    #[error(
        "not all of {keys} keys could be written before the load: {} writes were refused, and {} had no answer in time; use fewer \
         keys or smaller values",
        counters.errors,
        counters.unknown
    )]
    Preload {
        /// Number of keys.
        keys: u32,
        /// Counters at the end of the attempt.
        counters: Box<Counters>,
    },
    /// The kernel provides no timer.
    #[error("timer: {0}")]
    Timer(#[from] std::io::Error),
}

/// Results of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The measurements.
    pub recorder: Recorder,
    /// Every operation that was not handed over during the run.
    #[serde(skip)]
    pub history: History,
    /// All reads and the read that each write followed, if [`Spec::contexts`](super::Spec::contexts) is set.
    pub sightings: Option<Sightings>,
    /// Counters of the whole run.
    pub counters: Counters,
    /// The counters when the window began.
    #[serde(default)]
    pub counters_before: Counters,
    /// Processor time of all generators inside the measured window, transport included.
    pub cpu_ns: u64,
    /// The same of the generator that used most.
    pub busiest_cpu_ns: u64,
    /// Whether every key was read after the load.
    pub verified: bool,
    /// When the first operations were handed over, if any were. From then on their receiver used a processor.
    pub handed_over_ns: Option<u64>,
    /// Whether the stop signal or a full history ended the load early. Then the recorder's window is shorter, and may be empty.
    pub stopped: bool,
    /// The id after the last value that can have been written.
    pub next_value_id: u64,
    /// The number of calls that a foreign system answered with each error. [`run`](super::run)
    /// leaves it empty: the target knows them.
    #[serde(default)]
    pub errors: BTreeMap<String, u64>,
    /// The trace of each generator.
    #[serde(default)]
    pub traces: Vec<Trace>,
}

impl Outcome {
    /// The results of a run without operations.
    #[must_use]
    pub fn empty(recorder: Recorder) -> Self {
        Self {
            recorder,
            history: History::default(),
            sightings: None,
            counters: Counters::default(),
            counters_before: Counters::default(),
            cpu_ns: 0,
            busiest_cpu_ns: 0,
            verified: false,
            handed_over_ns: None,
            stopped: false,
            next_value_id: 0,
            errors: BTreeMap::new(),
            traces: Vec::new(),
        }
    }

    /// Adds the results of a generator that offered another part of the same load.
    pub fn merge(&mut self, other: Self) {
        other.sightings.iter().for_each(|other| self.sightings.get_or_insert_default().append(other));
        self.recorder.merge(&other.recorder);
        self.history.append(other.history);
        self.counters.add(&other.counters);
        self.counters_before.add(&other.counters_before);
        self.cpu_ns += other.cpu_ns;
        self.busiest_cpu_ns = self.busiest_cpu_ns.max(other.busiest_cpu_ns);
        self.verified &= other.verified;
        self.handed_over_ns = self.handed_over_ns.into_iter().chain(other.handed_over_ns).min();
        self.stopped |= other.stopped;
        self.traces.extend(other.traces);
        self.next_value_id = self.next_value_id.max(other.next_value_id);
        other.errors.into_iter().for_each(|(error, calls)| *self.errors.entry(error).or_default() += calls);
    }
}
