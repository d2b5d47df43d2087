//! Where the CPU time of a profiled row went.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Cell;

/// A part of the program, or the kernel.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::VariantArray,
    strum::VariantNames,
)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the names say it")]
pub enum Component {
    #[strum(serialize = "kernel")]
    Kernel,
    #[strum(serialize = "QUIC and TLS")]
    Transport,
    #[strum(serialize = "hashes and MACs")]
    Hashes,
    #[strum(serialize = "signatures")]
    Signatures,
    #[strum(serialize = "journal")]
    Journal,
    #[strum(serialize = "protocol")]
    Protocol,
    #[strum(serialize = "state machine")]
    Machine,
    #[strum(serialize = "copies")]
    Copies,
    #[strum(serialize = "load generator")]
    Generator,
    #[strum(serialize = "the rest")]
    Rest,
}

impl Component {
    /// Their names in tables and charts, in their order.
    pub(crate) const NAMES: &[&str] = <Self as strum::VariantNames>::VARIANTS;
}

/// Some of the processes of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Role {
    /// The replica that led all groups throughout the window.
    Leader,
    /// The others together.
    Followers,
    /// All replicas together, if there was no such leader.
    Replicas,
    /// The load generators together.
    Generators,
}

/// The samples of one role.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct OfRole {
    /// The role.
    pub role: Role,
    /// The CPU time for each operation of the row, in microseconds. A component without a sample is left out.
    pub us_per_op: BTreeMap<Component, f64>,
}

impl Cell {
    /// The sampled CPU time for each operation, of one role or of all; `None` if the row has no samples of these.
    pub(crate) fn sampled_us(&self, role: Option<Role>, component: Component) -> Option<f64> {
        let own = self.profile.iter().filter(|it| role.is_none_or(|role| it.role == role));
        own.map(|it| it.us_per_op.get(&component).copied().unwrap_or(0.0)).reduce(|sum, us| sum + us)
    }
}
