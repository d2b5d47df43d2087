//! The figures of a row for each part of a mix of value sizes.

use serde::{Deserialize, Serialize};

use crate::Quantiles;
use crate::format::numbers::bytes;

/// The switch that has the mix as it is typed.
pub const VALUE_MIX: &str = "value_mix";

/// The operations whose largest value, written or read, belongs to one part.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AtSize {
    /// The smallest size of the part.
    pub smallest_bytes: u32,
    /// Its largest size.
    pub largest_bytes: u32,
    /// Its planned share of the values.
    pub share: f64,
    /// The response times.
    pub response_ns: Quantiles,
}

impl AtSize {
    /// `50 kB`, or `64 B–1 kB`.
    pub(crate) fn in_words(&self) -> String {
        let [smallest, largest] = [self.smallest_bytes, self.largest_bytes].map(|it| bytes(it.into()));
        if smallest == largest { largest } else { format!("{smallest}–{largest}") }
    }
}
