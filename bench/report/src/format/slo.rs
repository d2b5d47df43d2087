//! What a row has stored of its SLO.

use serde::{Deserialize, Serialize};

/// One bound of a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SloTerm {
    /// As `--slo` reads it.
    pub term: String,
    /// The id of its metric; `None` for a quantile of response times.
    pub figure: Option<String>,
    /// In the unit of the metric.
    pub bound: f64,
    /// Whether the metric must reach the bound, instead of staying within it.
    pub is_lower_bound: bool,
    /// What was held against the bound; `None` if nothing was measured.
    pub value: Option<f64>,
    /// `None` if the row cannot tell: the term bounds a whole search, or a fault that never struck.
    pub is_met: Option<bool>,
}

impl SloTerm {
    /// Whether this value keeps the bound.
    pub fn allows(&self, value: f64) -> bool {
        if self.is_lower_bound { value >= self.bound } else { value <= self.bound }
    }

    /// The distance of its value from the bound, as a share of the bound; negative beyond it. `None` for a bound of 0, and if something
    /// else than the value has missed the bound.
    pub(crate) fn margin(&self) -> Option<f64> {
        let value = self.value.filter(|it| self.bound > 0.0 && self.is_met == Some(self.allows(*it)))?;
        Some(if self.is_lower_bound { value / self.bound - 1.0 } else { 1.0 - value / self.bound })
    }
}
