//! What a load generator records to explain its latencies: the times of a sample of its commands, and its waits for a processor.

use std::ops::Range;

use qlab_kernel::{Sequence, SessionId};
use qlab_trace::{CommandId, Sample, Stall, StallKind, Stalls};
use serde::{Deserialize, Serialize};

use crate::recorder::Times;
use crate::window::Window;

/// Number of equal parts of a window whose slowest operations are kept.
pub const PARTS: usize = 100;

/// The record of one load generator, by its own clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trace {
    /// The measured window.
    pub window: Window,
    /// Answered reads and writes with an intended start in the window.
    pub exchanges: Sample<Exchange>,
    /// Answered operations of any class with an intended start in the window: the time from that start to the answer.
    pub responses: Sample<Range<u64>>,
    /// The generator's waits for a processor.
    pub stalls: Stalls,
    /// For each part of the window, the longest response time of the answered reads and writes with an intended start in it.
    pub slowest_ns: Vec<u64>,
}

/// The times of an answered command, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exchange {
    /// Its intended start.
    pub intended_ns: u64,
    /// When it was first sent.
    pub sent_ns: u64,
    /// When it was last sent.
    pub resent_ns: u64,
    /// When its answer arrived.
    pub completed_ns: u64,
}

impl Trace {
    /// An empty record of a window.
    #[must_use]
    pub fn new(window: Window) -> Self {
        Self {
            window,
            exchanges: Sample::default(),
            responses: Sample::default(),
            stalls: Stalls::default(),
            slowest_ns: vec![0; PARTS],
        }
    }

    /// A command was answered, after it was last sent at `resent_ns`.
    pub(crate) fn answered(&mut self, command: CommandId, times: Times, resent_ns: u64) {
        let Times { intended_ns, sent_ns, completed_ns } = times;
        if self.window.contains(intended_ns) {
            let part = (intended_ns - self.window.start_ns) * PARTS as u64 / self.window.len_ns();
            let slowest_ns = &mut self.slowest_ns[part as usize];
            *slowest_ns = completed_ns.saturating_sub(intended_ns).max(*slowest_ns);
            self.exchanges.add(command, Exchange { intended_ns, sent_ns, resent_ns, completed_ns });
        }
    }

    /// The operation with this number has got its last answer.
    pub(crate) fn completed(&mut self, number: u64, times: Times) {
        if self.window.contains(times.intended_ns) {
            let id = CommandId::of(SessionId(0), Sequence(number));
            self.responses.add(id, times.intended_ns..times.completed_ns);
        }
    }

    /// The generator has waited `length_ns` for a processor.
    pub(crate) fn waited(&mut self, length_ns: u64, end_ns: u64) {
        if end_ns >= self.window.start_ns {
            self.stalls.add(Stall { kind: StallKind::Processor, end_ns, length_ns });
        }
    }
}
