//! The times in which the host machines of a row stood still, and the quantiles that these have set.

use serde::{Deserialize, Serialize};

/// Pauses have set a quantile if they add at least this share of it.
const SETTING_SHARE_MIN: f64 = 1.0 / 3.0;

/// The pauses during the window of a row. All is `None` in predictions, and in runs before format 13.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pauses {
    /// The share of the window for the average processor, on the worst host machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused_share: Option<f64>,
    /// The longest one on any host machine; 0 if there was none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_pause_ns: Option<u64>,
    /// What they add to the quantiles of the response time.
    #[serde(skip_serializing_if = "Added::is_unknown")]
    pub added_by_pauses_ns: Added,
}

/// By how much each quantile of a sample of the operations is lower without the paused time; `None` without operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(missing_docs, reason = "the fields are named after their quantiles")]
pub struct Added {
    pub p50: Option<u64>,
    pub p90: Option<u64>,
    pub p99: Option<u64>,
    pub p999: Option<u64>,
    /// The quantile that a search for a capacity limits.
    pub objective: Option<u64>,
}

impl Added {
    fn is_unknown(&self) -> bool {
        *self == Self::default()
    }
}

impl Pauses {
    /// What they add to the quantile of so many thousandths. The maximum of a load may have all of the longest pause.
    pub(crate) const fn added_ns(&self, per_mille: u64) -> Option<u64> {
        let added = self.added_by_pauses_ns;
        match per_mille {
            500 => added.p50,
            900 => added.p90,
            990 => added.p99,
            999 => added.p999,
            1_000 if added.p50.is_some() => self.longest_pause_ns,
            _ => None,
        }
    }
}

/// Whether pauses that add so much have set a quantile of this value.
pub fn has_set(added_ns: Option<u64>, quantile_ns: f64) -> bool {
    added_ns.is_some_and(|added_ns| added_ns > 0 && added_ns as f64 >= SETTING_SHARE_MIN * quantile_ns)
}
