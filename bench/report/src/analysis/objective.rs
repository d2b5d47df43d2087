//! The latency that a rate must keep.

use std::{fmt, str::FromStr, time::Duration};

use hdrhistogram::Histogram;
use qlab_input::{duration, share, written_duration};
use qlab_statistics::histograms;

use crate::Cell;
use crate::format::{cell::OBJECTIVE, numbers::nanoseconds, quantiles::SAMPLES_BEYOND_MIN};

/// Quantiles are counted in millionths.
const MILLION: u64 = 1_000_000;
/// What may stand between a quantile and its time.
const RELATIONS: [char; 3] = ['=', '<', '≤'];

/// Longest 99th percentile of the time until a write is visible, unless the objective names one or allows a longer response.
const VISIBLE_NS_DEFAULT: u64 = 1_000_000_000;
/// The name of the objective of visibility.
const VISIBLE: &str = "visible";

/// The longest response time that a quantile may have, written `p99=10ms`, and the longest 99th percentile of the time until a write
/// is visible: `p99=10ms+visible=200ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Objective {
    /// The quantile, in millionths.
    per_million: u64,
    limit_ns: u64,
    /// `None` for the default.
    visible_ns: Option<u64>,
}

impl Default for Objective {
    /// `p99=50ms`. Small virtual machines often pause for 10 to 20 ms, which says nothing about a system.
    fn default() -> Self {
        Self { per_million: 990_000, limit_ns: 50_000_000, visible_ns: None }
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

    /// The share of the operations that must keep the limit.
    pub const fn share(self) -> f64 {
        self.per_million as f64 / MILLION as f64
    }

    /// The longest 99th percentile of the time until a write is visible, in nanoseconds.
    pub fn visible_ns(self) -> u64 {
        self.visible_ns.unwrap_or(VISIBLE_NS_DEFAULT.max(self.limit_ns))
    }

    /// The objective in words: `p99 ≤ 10 ms`.
    pub(crate) fn in_words(self) -> String {
        format!("{} ≤ {}", self.quantile(), nanoseconds(self.limit_ns as f64))
    }

    /// The quantile that the objective limits, of response times that count as `samples`; `None` if they are too few.
    pub fn quantile_of(self, responses: &Histogram<u64>, samples: u64) -> Option<u64> {
        let is_known = samples.saturating_mul(MILLION - self.per_million) >= SAMPLES_BEYOND_MIN * MILLION;
        is_known.then(|| histograms::value_at_quantile(responses, self.share()))
    }

    /// The response time that the objective limits. If there were too few operations for the quantile, it is the longest one: no quantile
    /// is longer. `None` without operations.
    pub(crate) fn measured_ns(self, cell: &Cell) -> Option<u64> {
        let usual = self.among_usual(cell);
        let with_failures = cell.objective_ns.filter(|_| cell.failed() > 0);
        usual.map_or(cell.objective_ns, |(_, ns)| ns.max(with_failures)).or(cell.response_ns.max)
    }

    /// Its quantile in thousandths, with the value in a row, if it is one of those that every row stores.
    pub(crate) fn among_usual(self, cell: &Cell) -> Option<(u64, Option<u64>)> {
        cell.response_ns
            .with_shares()
            .into_iter()
            .find(|(per_mille, _)| per_mille * 1_000 == self.per_million)
    }

    /// Whether the quantile is still that of an answered operation if this share has failed.
    pub(crate) fn tolerates(self, failed_share: f64) -> bool {
        failed_share * MILLION as f64 <= (MILLION - self.per_million) as f64
    }

    /// The name of the quantile: `p99`.
    pub fn quantile(self) -> String {
        format!("p{}", self.per_million as f64 / 10_000.0)
    }
}

impl FromStr for Objective {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        read(&text.to_lowercase()).map_err(|reason| {
            format!(
                "invalid SLO {text:?}: {reason}; write a quantile and a time, such as p99=10ms or p99.9=500us; \
                 p99=10ms+visible=200ms also bounds the time until a write is visible"
            )
        })
    }
}

impl fmt::Display for Objective {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |ns| written_duration(Duration::from_nanos(ns));
        write!(f, "{}={}", self.quantile(), time(self.limit_ns))?;
        self.visible_ns.map_or(Ok(()), |visible_ns| write!(f, "+{VISIBLE}={}", time(visible_ns)))
    }
}

fn read(text: &str) -> Result<Objective, String> {
    let (response, visible) = text.split_once('+').map_or((text, None), |(a, b)| (a, Some(b)));
    let (quantile, limit_ns) = bound(response)?;
    let visible_ns = match visible.map(bound).transpose()? {
        Some((name, _)) if name != VISIBLE => {
            return Err(format!("only {VISIBLE} can follow the +, not {name:?}"));
        }
        visible => visible.map(|(_, limit_ns)| limit_ns),
    };
    Ok(Objective { per_million: per_million(quantile)?, limit_ns, visible_ns })
}

/// Reads `NAME=TIME`, with a time above zero.
fn bound(text: &str) -> Result<(&str, u64), String> {
    let (name, time) = text.split_once(RELATIONS).ok_or("it has no = or <")?;
    match duration(time.trim_start_matches('='))?.as_nanos() as u64 {
        0 => Err("the time must be above zero".to_owned()),
        limit_ns => Ok((name.trim(), limit_ns)),
    }
}

/// Reads the name of a quantile. `p999` is `p99.9`, as in the columns of `cells.csv`.
fn per_million(name: &str) -> Result<u64, String> {
    let percent = match name.strip_prefix('p') {
        Some(nines @ ("999" | "9999")) => format!("99.{}%", &nines[2..]),
        Some(number) => format!("{number}%"),
        None => String::new(),
    };
    let per_million = share(&percent).ok().map(|share| (share * MILLION as f64).round() as u64);
    let per_million = per_million.filter(|per_million| (1..MILLION).contains(per_million));
    per_million.ok_or_else(|| format!("{name:?} is not a quantile above p0 and below p100"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_has, cell};

    #[test]
    fn objectives_are_read_as_tables_print_them() {
        for (typed, written) in [
            ("P99 < 2.5ms", "p99=2500us"),
            ("p75<=1s + visible ≤ 1m", "p75=1s+visible=60s"),
            ("p999=20ms", "p99.9=20ms"),
            ("p99.99=20ms", "p99.99=20ms"),
            ("p50=2s", "p50=2s"),
            ("p99=10ms+visible=200ms", "p99=10ms+visible=200ms"),
        ] {
            let objective: Objective = typed.parse().unwrap();
            assert_eq!(objective.to_string(), written);
            assert_eq!(written.parse(), Ok(objective));
            assert_eq!(objective.in_words().parse::<Objective>().unwrap().limit_ns, objective.limit_ns);
        }
        for typed in
            ["", "p99", "q98=1ms", "p99=ms", "p99=1d", "p99=1s+visible=", "p99=99999999999999999999s"]
        {
            assert_has(&typed.parse::<Objective>().unwrap_err(), &["such as p99=10ms"]);
        }
        for (typed, cause) in
            [("p99=10", "needs a unit"), ("p100=1s", "below p100"), ("p99=0s", "above zero")]
        {
            assert!(typed.parse::<Objective>().unwrap_err().contains(cause), "{typed}");
        }
    }

    #[test]
    fn a_quantile_without_a_column_of_its_own_is_measured_too() {
        let objective: Objective = "p95=1ms".parse().unwrap();
        let mut responses = Histogram::new(3).unwrap();
        (1..=200).for_each(|ns| responses.record(ns).unwrap());
        assert_eq!([200, 199].map(|samples| objective.quantile_of(&responses, samples)), [Some(190), None]);
        assert_eq!(objective.measured_ns(&Cell { objective_ns: Some(190), ..cell() }), Some(190));
        assert_eq!(objective.measured_ns(&Cell { objective_ns: None, ..cell() }), cell().response_ns.max);
    }
}
