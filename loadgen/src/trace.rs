//! What a load generator records to explain its latencies: the times of a sample of its commands, and its waits for a processor.

use qlab_trace::{CommandId, Sample, Stall, StallKind, Stalls};
use serde::{Deserialize, Serialize};

use crate::recorder::Times;
use crate::window::Window;

/// Number of equal parts of a window whose slowest operations are kept.
pub const PARTS: usize = 100;
/// Least lateness, beyond the wait for a processor, that the generator's own work does not explain.
const STOLEN_NS_MIN: u64 = 2_000_000;

/// The record of one load generator, by its own clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trace {
    /// The measured window.
    pub window: Window,
    /// Answered reads and writes with an intended start in the window.
    pub exchanges: Sample<Exchange>,
    /// The generator's waits for a processor, and the times in which its host machine stood still.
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
        Self { window, exchanges: Sample::default(), stalls: Stalls::default(), slowest_ns: vec![0; PARTS] }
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

    /// The generator has woken `late_ns` after its deadline, and has waited `waited_ns` for a processor.
    pub(crate) fn woke(&mut self, late_ns: u64, waited_ns: u64, end_ns: u64) {
        if end_ns < self.window.start_ns {
            return;
        }
        self.stalls.add(Stall { kind: StallKind::Processor, end_ns, length_ns: waited_ns });
        if late_ns >= waited_ns + STOLEN_NS_MIN {
            self.stalls.add(Stall { kind: StallKind::Stolen, end_ns, length_ns: late_ns });
        }
    }
}
