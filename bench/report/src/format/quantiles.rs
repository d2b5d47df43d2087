//! Quantiles of a histogram, absent if there are too few samples.

use hdrhistogram::Histogram;
use qlab_statistics::histograms;
use serde::{Deserialize, Serialize};

/// Minimum number of samples beyond a quantile: q is known only when n·(1−q) is at least this.
pub(crate) const SAMPLES_BEYOND_MIN: u64 = 10;

/// The same for a quantile in the book. A short run of one's own shows more, or the first table would have no p99.
const PUBLISHED_BEYOND_MIN: u64 = 100;

/// Quantiles of one latency histogram, in nanoseconds; `None` if there are too few samples.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quantiles {
    /// The median.
    pub p50: Option<u64>,
    /// The 90th percentile.
    pub p90: Option<u64>,
    /// The 99th percentile.
    pub p99: Option<u64>,
    /// The 99.9th percentile.
    pub p999: Option<u64>,
    /// The largest sample, to the histogram's precision; `None` only for an empty histogram.
    pub max: Option<u64>,
    /// Number of samples, as [`samples`] counts them.
    pub count: u64,
}

impl Quantiles {
    /// Reads the quantiles from a histogram. Merge histograms before this call: quantiles are never averaged.
    pub fn of(histogram: &Histogram<u64>) -> Self {
        Self::of_samples(histogram, histogram.len())
    }

    /// Reads the quantiles from a histogram whose values count as only `count` samples.
    pub fn of_samples(histogram: &Histogram<u64>, count: u64) -> Self {
        let at = |per_mille| {
            is_known(count, per_mille)
                .then(|| histograms::value_at_quantile(histogram, per_mille as f64 / 1000.0))
        };
        let max = (count > 0).then(|| histogram.max());
        Self { p50: at(500), p90: at(900), p99: at(990), p999: at(999), max, count }
    }

    /// Those that the book shows if all rounds together have `count` samples.
    pub(crate) fn published(self, count: u64) -> Self {
        let [p50, p90, p99, p999] =
            self.with_shares().map(|(share, ns)| ns.filter(|_| is_published(count, share)));
        Self { p50, p90, p99, p999, ..self }
    }

    /// The quantiles in ascending order, each with its share in thousandths.
    pub(crate) fn with_shares(&self) -> [(u64, Option<u64>); 4] {
        [(500, self.p50), (900, self.p90), (990, self.p99), (999, self.p999)]
    }

    /// The contradiction in these numbers, if there is one: quantiles that do not rise, or that have too few samples.
    pub fn problem(&self) -> Option<String> {
        let printed = self
            .with_shares()
            .into_iter()
            .find(|&(share, value)| value.is_some() && !is_known(self.count, share));
        if let Some((share, _)) = printed {
            return Some(format!(
                "quantile {:.3} is printed with only {} samples",
                share as f64 / 1000.0,
                self.count
            ));
        }
        let values: Vec<u64> =
            self.with_shares().into_iter().map(|(_, value)| value).chain([self.max]).flatten().collect();
        if !values.is_sorted() {
            return Some(format!("quantiles do not rise: {values:?}"));
        }
        (self.max.is_some() != (self.count > 0))
            .then(|| "max must be present exactly if count is above 0".to_owned())
    }
}

/// The number of samples in the latencies of `operations`: those of one request share one latency, and count as one sample.
pub fn samples(operations: u64, operations_per_request: Option<f64>) -> u64 {
    (operations as f64 / operations_per_request.unwrap_or(1.0)).ceil() as u64
}

/// Whether `count` samples are enough for the quantile of `per_mille` thousandths. The computation uses integers, because
/// 100·(1−0.9) is less than 10 in floating point.
pub fn is_known(count: u64, per_mille: u64) -> bool {
    count.saturating_mul(1000 - per_mille) >= SAMPLES_BEYOND_MIN * 1000
}

/// Whether they are enough for the book.
pub(crate) fn is_published(count: u64, per_mille: u64) -> bool {
    count.saturating_mul(1000 - per_mille) >= PUBLISHED_BEYOND_MIN * 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_count(count: u64) -> Quantiles {
        let mut histogram = Histogram::new(3).expect("3 digits are allowed");
        (1..=count).for_each(|value| histogram.record(value).expect("the histogram grows"));
        Quantiles::of(&histogram)
    }

    #[test]
    fn a_quantile_needs_ten_samples_beyond_it() {
        assert_eq!(of_count(0), Quantiles::default());
        assert_eq!((of_count(19).p50, of_count(20).p50), (None, Some(10)));
        assert_eq!((of_count(99).p90, of_count(100).p90), (None, Some(90)));
        assert_eq!((of_count(999).p99, of_count(1000).p99), (None, Some(990)));
        assert!(of_count(9_999).p999.is_none() && of_count(10_000).p999.is_some());
    }

    #[test]
    fn operations_of_one_request_are_one_sample() {
        assert_eq!(
            (samples(0, Some(256.0)), samples(1, Some(256.0)), samples(2560, Some(256.0))),
            (0, 1, 10)
        );
        assert_eq!((samples(2560, Some(1.0)), samples(2560, None)), (2560, 2560));
    }

    #[test]
    fn the_maximum_needs_only_one_sample() {
        assert_eq!(of_count(1).max, Some(1));
    }

    #[test]
    fn quantiles_of_a_histogram_are_consistent() {
        [0, 1, 25, 500, 20_000]
            .map(of_count)
            .iter()
            .for_each(|quantiles| assert_eq!(quantiles.problem(), None));
    }

    #[test]
    fn quantiles_that_decrease_or_have_too_few_samples_are_reported() {
        let decreasing =
            Quantiles { p50: Some(9), p90: Some(8), max: Some(10), count: 100, ..Quantiles::default() };
        assert!(decreasing.problem().expect("the quantiles decrease").contains("do not rise"));
        let too_few = Quantiles { p999: Some(9), max: Some(9), count: 9_999, ..Quantiles::default() };
        assert!(too_few.problem().expect("there are too few samples").contains("9999 samples"));
    }
}
