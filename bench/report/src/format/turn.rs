//! The turns of a row that was measured in turns.

use serde::{Deserialize, Serialize};

/// A short time in which one cluster had the load, and the others of its cycle had none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Turn {
    /// Number of its cycle in the run, from 1. Turns with the same number are compared.
    pub cycle: u32,
    /// Operations that were answered.
    pub operations: u64,
    /// The time that these are divided by.
    pub length_ns: u64,
    /// The part of the length that is charged for work after the last answer.
    pub deferred_ns: u64,
    /// Processor time of replicas and load generators.
    pub cpu_ns: u64,
    /// Median response time; `None` without operations.
    pub p50_ns: Option<u64>,
    /// Longest response time; `None` without operations.
    pub max_ns: Option<u64>,
    /// What the witness saw during its cycle, if anything.
    pub noise: Option<Noise>,
    /// Whether its cycle was measured again. Then it is in no figure of its row.
    pub is_replaced: bool,
}

/// What disturbed a host machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Noise {
    /// Other programs used the processors.
    Programs,
    /// A hypervisor withheld them.
    Hypervisor,
    /// The disk was slow while no cluster used it.
    Disk,
    /// The laboratory stood still.
    Suspension,
    /// A quota of processor time stopped the processes.
    Quota,
}

impl Noise {
    /// In the order of their declaration, each with its words in a sentence.
    pub(crate) const ALL: [(Self, &str); 5] = [
        (Self::Programs, "other programs"),
        (Self::Hypervisor, "CPU steal"),
        (Self::Disk, "a slow disk"),
        (Self::Suspension, "a suspension of qlab"),
        (Self::Quota, "a quota of CPU time"),
    ];
}

/// What `cells.csv` says of the turns of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    pub(crate) kept: u64,
    pub(crate) replaced: u64,
    /// Of those that were kept.
    pub(crate) length_ns: u64,
}

impl Totals {
    pub(super) fn of(turns: &[Turn]) -> Option<Self> {
        let lengths = turns.iter().filter(|it| !it.is_replaced).map(|it| it.length_ns);
        let (kept, length_ns) = (lengths.clone().count() as u64, lengths.fold(0, u64::saturating_add));
        (!turns.is_empty()).then_some(Self { kept, replaced: turns.len() as u64 - kept, length_ns })
    }
}
