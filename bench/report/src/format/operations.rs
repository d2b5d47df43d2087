//! Samples of the operations of measurements: `operations.jsonl`.

use serde::{Deserialize, Serialize};

use crate::CellKey;

/// Operations from the window of one measurement: a line of `operations.jsonl`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    /// [`Cell::system`](crate::Cell::system).
    pub system: String,
    /// [`Cell::cell`](crate::Cell::cell).
    pub cell: String,
    /// [`Cell::round`](crate::Cell::round).
    pub round: u32,
    /// One entry for each kind and outcome that occurred.
    pub operations: Vec<Sampled>,
}

/// The sampled operations of one kind and outcome.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sampled {
    /// `read`, `write`, `cas` or `lock`.
    pub kind: Kind,
    /// `ok`, `mismatch`, `failed` or `unknown`.
    pub outcome: Outcome,
    /// When each was first sent, in microseconds from the start of the window.
    pub at_us: Vec<u64>,
    /// The time from then until its answer, in microseconds; `null` without one.
    pub took_us: Vec<Option<u64>>,
}

/// What an operation does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Kind {
    Read,
    Write,
    Cas,
    Lock,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// It took effect.
    Ok,
    /// It found another value than it expected.
    Mismatch,
    /// It was answered with an error.
    Failed,
    /// It got no answer.
    Unknown,
}

impl Sample {
    pub(crate) fn key(&self) -> CellKey {
        CellKey { cell: self.cell.clone(), system: self.system.clone(), round: self.round }
    }
}

impl Kind {
    pub(crate) const fn name(self) -> &'static str {
        ["read", "write", "cas", "lock"][self as usize]
    }
}
