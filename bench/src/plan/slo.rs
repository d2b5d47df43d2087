//! What every measurement of a cell must keep: `p99=10ms,failed=0,throughput=20k`.

use std::{fmt, str::FromStr};

use hdrhistogram::Histogram;
use qlab_input::{count, rate, share, written_number};
use qlab_report::Cell;
use qlab_report::numbers::{self, nanoseconds};
use qlab_report::objective::Objective;

const FAILED: &str = "failed";
const THROUGHPUT: &str = "throughput";

/// Service-level objectives; none by default.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Slo(Vec<Term>);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Term {
    /// With whether it bounds the visibility, which it does only if that is written.
    Latency(Objective, bool),
    /// Most operations without a result.
    Failed(u64),
    /// The same as a share of all.
    FailedShare(f64),
    /// Fewest operations answered per second.
    Throughput(f64),
}

impl Slo {
    /// Whether there are none.
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each way in which a row misses them, in words. `responses` are its response times.
    pub fn misses(&self, cell: &Cell, responses: &Histogram<u64>) -> Vec<String> {
        self.0
            .iter()
            .filter_map(|term| Some(format!("{term} is missed: {}", term.miss(cell, responses)?)))
            .collect()
    }
}

impl Term {
    /// What was measured instead; `None` if the row keeps it.
    fn miss(self, cell: &Cell, responses: &Histogram<u64>) -> Option<String> {
        let (throughput_per_s, failed) = (cell.throughput_per_s.unwrap_or(0.0), cell.failed());
        // Operations that were refused have no response time.
        let of_all = failed as f64 / (responses.len() + cell.errors).max(1) as f64;
        match self {
            Self::Latency(objective, bounds_visibility) => {
                let response = objective.quantile_of(responses, cell.response_ns.count);
                let visible = || beyond(objective.visible_ns(), cell.visible_ns.p99, cell.visible_ns.max);
                beyond(objective.limit_ns(), response, cell.response_ns.max).or_else(|| {
                    visible().filter(|_| bounds_visibility).map(|words| format!("of the visibility, {words}"))
                })
            }
            Self::Failed(most) => (failed > most).then(|| format!("{failed} operations failed")),
            Self::FailedShare(most) => {
                (of_all > most).then(|| format!("{} of the operations failed", numbers::percent(of_all)))
            }
            Self::Throughput(least) => (throughput_per_s < least)
                .then(|| format!("{} operations per second were answered", numbers::count(throughput_per_s))),
        }
    }
}

/// How a quantile exceeds its limit. If the samples are too few for it, the longest one must keep the limit.
fn beyond(limit_ns: u64, quantile_ns: Option<u64>, longest_ns: Option<u64>) -> Option<String> {
    let time = |ns: u64| (ns > limit_ns).then(|| nanoseconds(ns as f64));
    match (quantile_ns, longest_ns) {
        (Some(ns), _) => time(ns).map(|time| format!("it is {time}")),
        (None, Some(ns)) => time(ns).map(|time| {
            format!("the samples are too few for this quantile, and the longest is {time}; measure longer")
        }),
        (None, None) => Some("nothing was measured".to_owned()),
    }
}

impl FromStr for Slo {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let advice = |reason| format!("{reason}; write objectives such as p99=10ms,failed=0,throughput=20k");
        text.split(',')
            .map(|term| term.trim().to_lowercase().parse().map_err(advice))
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl FromStr for Term {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let after = |name: &str, relations: [char; 3]| {
            Some(
                text.strip_prefix(name)?.trim_start().strip_prefix(relations)?.trim_start_matches('=').trim(),
            )
        };
        Ok(match (after(FAILED, ['=', '<', '≤']), after(THROUGHPUT, ['=', '>', '≥'])) {
            (Some(most), _) if most.ends_with('%') => Self::FailedShare(share(most)?),
            (Some(bound), _) if text.contains('<') && !text.contains('=') => {
                Self::Failed(count(bound)?.checked_sub(1).ok_or("no count is below 0")?)
            }
            (Some(most), _) => Self::Failed(count(most)?),
            (_, Some(least)) => Self::Throughput(rate(least)?),
            _ if text.starts_with('p') => Self::Latency(text.parse()?, text.contains('+')),
            _ => return Err(format!("{text:?} is no objective")),
        })
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latency(objective, _) => objective.fmt(f),
            Self::Failed(most) => write!(f, "{FAILED}={most}"),
            Self::FailedShare(most) => write!(f, "{FAILED}={}%", written_number(100.0 * most)),
            Self::Throughput(least) => write!(f, "{THROUGHPUT}={}", written_number(*least)),
        }
    }
}

#[cfg(test)]
mod tests {
    use qlab_report::Quantiles;

    use super::*;

    /// The misses of a row with so many answers of 1 ms, one of 50 ms, and two failures.
    fn misses(slo: &str, answers: u64) -> String {
        let mut responses = Histogram::new(3).unwrap();
        responses.record_n(1_000_000, answers).unwrap();
        responses.record(50_000_000).unwrap();
        let (response_ns, throughput_per_s) = (Quantiles::of(&responses), Some(20_000.0));
        let cell = Cell { response_ns, throughput_per_s, errors: 2, ..Cell::default() };
        slo.parse::<Slo>().unwrap().misses(&cell, &responses).join("; ")
    }

    #[test]
    fn each_term_is_kept_up_to_its_bound() {
        assert_eq!(misses("p99=2ms, P95 < 2ms, failed=2, failed<=0.1%, throughput>=20k", 1997), "");
        assert_eq!(misses("p50=999us", 1997), "p50=999us is missed: it is 1.00 ms");
        assert_eq!(misses("failed<2", 1997), "failed=1 is missed: 2 operations failed");
        assert!(
            misses("failed=0.09%", 1997).contains("0.100 % of")
                && misses("throughput=21k", 1997).contains("20k")
        );
    }

    #[test]
    fn nothing_is_kept_without_evidence() {
        assert!(misses("p99=2ms", 500).contains("too few") && misses("p99=60ms", 500).is_empty());
        assert!(misses("p99=2ms+visible=1s", 1997).ends_with("of the visibility, nothing was measured"));
    }

    #[test]
    fn a_wrong_objective_is_refused_with_examples() {
        for text in ["", "p99", "latency=1ms", "throughput<20k", "failed>0", "failed=few", "p99=10ms,"] {
            assert!(text.parse::<Slo>().unwrap_err().contains("p99=10ms,failed=0"), "{text}");
        }
    }
}
