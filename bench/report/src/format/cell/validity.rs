//! Whether a row is a measurement, and the reasons for doubt.

use serde::{Deserialize, Serialize};

/// Whether a row is a valid measurement, in ascending order of doubt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Validity {
    /// A valid measurement: no reason for doubt applies.
    Valid,
    /// A reason for doubt applies. The row is shown, and never ranked.
    Suspect,
    /// No valid measurement: it is `UNCHECKED` or `STOPPED`, or more than 1 % of the operations failed. The row is shown, and never
    /// ranked.
    #[default]
    Invalid,
}

impl Validity {
    /// The name used in files and tables.
    pub fn name(self) -> &'static str {
        match self {
            Self::Valid => "VALID",
            Self::Suspect => "SUSPECT",
            Self::Invalid => "INVALID",
        }
    }
}

/// Why a row is no valid measurement, or may be none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Reason {
    /// The load generator was the bottleneck: its thread used more than 90 % of a core, and in an open loop it also lagged. Or it had
    /// as many unanswered requests as it allows, while the system had no long queue. The throughput is a lower bound.
    GeneratorBound,
    /// Requests of an open loop were sent later than they were due: the p99 of the lag is above half of that of the response time,
    /// both without what pauses have added.
    LateSend,
    /// The answers in the first and the last third of the window differ by more than 20 %, beyond any difference of the operations due.
    /// Or an open loop got fewer answers than 98 % of the operations due, of which three may be in progress. Or its median response
    /// time more than doubled from the first third to the last, and grew by more than 20 ms. In turns, an open loop fell behind or its queue
    /// grew in most of them, or a continuous window has contradicted them.
    NotSteady,
    /// More than 0.1 % of the operations were refused, never sent or given up.
    Errors,
    /// Fewer than 1,000 of the requests that were due in the window were answered: too few for a p99.
    LowSamples,
    /// Other programs and CPU steal took more than 5 % of the time of the CPUs that the run may use, on any host.
    /// Stolen time counts only as far as a fixed probe has lost it too. The kernel threads that write the replicas' data count as other programs. Or, without faults, a kernel that limits socket buffers to
    /// less than the transport asks for has dropped datagrams.
    MachineBusy,
    /// The clocks of several hosts are uncertain by more than a tenth of the median latency. In studies, it is a tenth of the
    /// median time to reach half of the nodes, or of the median bound of a clock.
    Clock,
    /// A fault struck more than 100 ms late, or not at all.
    FaultMissed,
    /// There is no verdict: the history was not checked, or the checker's budget was spent.
    Unchecked,
    /// No answer arrived for 100 ms, for the longest round trip between sites, and for 30 times the mean time between answers; in an open loop, only if an operation waited for
    /// 100 ms. Under `saturate`, the first answer of a turn may take twice the median response time. With fewer than 30 answers, 100 ms are enough if there was none at all, or if 1,000 operations were due.
    Silence,
    /// The load ended before the window did: the run was interrupted, or there was no memory for more operations.
    Stopped,
    /// The checker began before the end of the window, because the operations did not fit into memory.
    JudgeBusy,
    /// The median time until writes were visible more than doubled from the first third to the last, and grew by more than 100 ms and
    /// two rounds of gossip.
    FallsBehind,
}

impl Reason {
    /// All reasons, with their codes in files and their meaning.
    pub const ALL: [(Self, &'static str, &'static str); 13] = [
        (Self::GeneratorBound, "GENERATOR_BOUND", "the load generator was the bottleneck"),
        (
            Self::LateSend,
            "LATE_SEND",
            "requests were sent later than they were due, and their latency contains this delay",
        ),
        (
            Self::NotSteady,
            "NOT_STEADY",
            "throughput changed or did not keep up with the load, or latency grew",
        ),
        (Self::Errors, "ERRORS", "too many operations failed"),
        (
            Self::LowSamples,
            "LOW_SAMPLES",
            "fewer than 1,000 of the requests that were due in the window completed",
        ),
        (Self::MachineBusy, "MACHINE_BUSY", "other programs or CPU steal took CPU time"),
        (Self::Clock, "CLOCK", "the clocks of several hosts are not known well enough"),
        (Self::FaultMissed, "FAULT_MISSED", "a fault did not happen as planned"),
        (Self::Unchecked, "UNCHECKED", "there is no verdict"),
        (Self::Silence, "SILENCE", "the system stood still"),
        (Self::Stopped, "STOPPED", "the load ended before the window did"),
        (Self::JudgeBusy, "JUDGE_BUSY", "the checker used a CPU"),
        (Self::FallsBehind, "FALLS_BEHIND", "the time until writes were visible at all replicas grew"),
    ];

    /// The code in files.
    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// Explains the code to people.
    pub fn meaning(self) -> &'static str {
        Self::ALL[self as usize].2
    }
}
