//! Values of a replica on which figures and verdicts rest.

use serde::{Deserialize, Serialize};

/// What the laboratory reads from a replica. Each part is `None` in protocols that do not have it. Counts grow from the start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Readings {
    /// Signatures made and verified.
    pub signatures: Option<u64>,
    /// States sent to repair other replicas, by any mechanism.
    pub repairs: Option<u64>,
    /// Values that are decided one by one.
    pub decisions: Option<Decisions>,
    /// The probes of a failure detector.
    pub probes: Option<Probes>,
    /// A synchronised clock.
    pub clock: Option<ClockReading>,
}

/// Values that the proposals of a replica have decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decisions {
    /// Their number.
    pub values: u64,
    /// Round trips to a quorum that they took.
    pub round_trips: u64,
}

/// The probes of a failure detector.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probes {
    /// Probes started.
    pub sent: u64,
    /// Those without an acknowledgement.
    pub unanswered: u64,
}

/// What a synchronised clock shows. Times are nanoseconds on the common scale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// Its time.
    pub reading_ns: u64,
    /// The earliest and the latest time that it claims the true time can be; `None` while it is not synchronised.
    pub claim_ns: Option<(u64, u64)>,
    /// References that it considers false.
    pub falsetickers: u64,
    /// Whether no majority of its references agrees.
    pub is_disputed: bool,
}
