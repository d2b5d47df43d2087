//! What a row says about the independent groups among which its keys are divided, and about its busiest parts.
//!
//! A row with several groups has two switches. One without them, as every row of an earlier format, has one group.

use serde::{Deserialize, Serialize};

/// The switch with the number of groups.
pub const GROUPS: &str = "groups";
/// The switch that says that each group orders only its own operations.
pub const NO_COMMON_ORDER: (&str, &str) = ("order", "within-groups");

/// The highest use of each kind during the window. Only the laboratory's own replicas have these.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "the metrics state the meanings")]
pub struct Busiest {
    pub group: Option<f64>,
    pub process: Option<f64>,
    pub machine: Option<f64>,
    pub journal: Option<f64>,
    pub link: Option<f64>,
    pub sent_bytes_per_s: Option<f64>,
}

impl Busiest {
    pub(super) fn is_unknown(&self) -> bool {
        *self == Self::default()
    }

    /// With four decimals, which survive every text format. What is not finite becomes unknown.
    #[must_use]
    pub fn rounded(mut self) -> Self {
        for it in [&mut self.group, &mut self.process, &mut self.machine, &mut self.journal, &mut self.link] {
            *it = it.map(|value| (value * 1e4).round() / 1e4).filter(|value| value.is_finite());
        }
        Self { sent_bytes_per_s: self.sent_bytes_per_s.map(f64::round).filter(|it| it.is_finite()), ..self }
    }
}
