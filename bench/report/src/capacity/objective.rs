//! The latency that a rate must keep.

use std::{fmt, str::FromStr};

use super::OBJECTIVE;
use crate::{Cell, numbers::nanoseconds};

/// The quantiles that an objective can name, with their shares in thousandths.
const QUANTILES: [(&str, u64); 4] = [("p50", 500), ("p90", 900), ("p99", 990), ("p99.9", 999)];
/// Units of time, with their nanoseconds.
const UNITS: [(&str, u64); 3] = [("us", 1_000), ("ms", 1_000_000), ("s", 1_000_000_000)];

/// Longest 99th percentile of the time until a write is visible, unless the objective names one or allows a longer response.
const VISIBLE_NS_DEFAULT: u64 = 1_000_000_000;
/// Stands between the objective of the response time and that of visibility.
const VISIBLE_PART: &str = "+visible=";

/// The longest response time that a quantile may have, written `p99=10ms`, and the longest 99th percentile of the time until a write
/// is visible: `p99=10ms+visible=200ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Objective {
    /// The quantile, in thousandths.
    per_mille: u64,
    limit_ns: u64,
    /// `None` for the default.
    visible_ns: Option<u64>,
}

impl Default for Objective {
    /// `p99=50ms`. Small virtual machines often pause for 10 to 20 ms, which says nothing about a system.
    fn default() -> Self {
        Self { per_mille: 990, limit_ns: 50_000_000, visible_ns: None }
    }
}

impl Objective {
    /// The objective of a row that was measured to find a capacity.
    pub fn of(cell: &Cell) -> Option<Self> {
        cell.switches.get(OBJECTIVE)?.parse().ok()
    }

    /// The longest response time, in nanoseconds.
    pub const fn limit_ns(self) -> u64 {
        self.limit_ns
    }

    /// The longest 99th percentile of the time until a write is visible, in nanoseconds.
    pub fn visible_ns(self) -> u64 {
        self.visible_ns.unwrap_or(VISIBLE_NS_DEFAULT.max(self.limit_ns))
    }

    /// The objective in words: `p99 ≤ 10 ms`.
    pub(crate) fn in_words(self) -> String {
        format!("{} ≤ {}", self.quantile(), nanoseconds(self.limit_ns as f64))
    }

    /// The response time that the objective limits. If there were too few operations for the quantile, it is the longest one: no quantile
    /// is longer. `None` without operations.
    pub(super) fn measured_ns(self, cell: &Cell) -> Option<u64> {
        let quantiles = cell.response_ns.with_shares();
        let measured =
            quantiles.into_iter().find(|(share, _)| *share == self.per_mille).and_then(|(_, ns)| ns);
        measured.or(cell.response_ns.max)
    }

    /// The name of the quantile: `p99`.
    pub(crate) fn quantile(self) -> &'static str {
        QUANTILES.iter().find(|(_, share)| *share == self.per_mille).map_or("", |(name, _)| name)
    }
}

impl FromStr for Objective {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = || {
            let (response, visible) =
                text.split_once(VISIBLE_PART).map_or((text, None), |(a, b)| (a, Some(b)));
            let (quantile, time) = response.split_once('=')?;
            let (_, per_mille) = QUANTILES.iter().find(|(name, _)| *name == quantile)?;
            let visible_ns = visible.map_or(Some(None), |time| read_time_ns(time).map(Some))?;
            Some(Self { per_mille: *per_mille, limit_ns: read_time_ns(time)?, visible_ns })
        };
        parse().ok_or_else(|| {
            format!(
                "invalid objective {text:?}: write a quantile and a time, such as p99=10ms or p99.9=500us; p99=10ms+visible=200ms also \
                 bounds the time until a write is visible"
            )
        })
    }
}

impl fmt::Display for Objective {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.quantile(), written_time(self.limit_ns))?;
        self.visible_ns.map_or(Ok(()), |visible_ns| write!(f, "{VISIBLE_PART}{}", written_time(visible_ns)))
    }
}

/// Reads a time above zero, such as `10ms`.
fn read_time_ns(time: &str) -> Option<u64> {
    let digits = time.find(|c: char| !c.is_ascii_digit())?;
    let (_, unit_ns) = UNITS.iter().find(|(name, _)| *name == &time[digits..])?;
    time[..digits].parse::<u64>().ok()?.checked_mul(*unit_ns).filter(|time_ns| *time_ns > 0)
}

fn written_time(time_ns: u64) -> String {
    let (unit, unit_ns) =
        UNITS.iter().rev().find(|(_, unit_ns)| time_ns.is_multiple_of(*unit_ns)).unwrap_or(&UNITS[0]);
    format!("{}{unit}", time_ns / unit_ns)
}
