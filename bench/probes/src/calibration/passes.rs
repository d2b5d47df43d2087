//! Repeats probes until their figures are stable.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};

const PASSES_MIN: usize = 3;
const PASSES_MAX: usize = 5;
/// A figure is stable if most passes are within this share of its median.
const TOLERANCE: f64 = 0.15;

/// The times that one pass has found, in nanoseconds.
pub(super) struct Pass<K>(BTreeMap<K, f64>);

/// The medians of the passes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Found<K: Ord> {
    /// With three digits. None is zero.
    pub times_ns: BTreeMap<K, u64>,
    /// False if the last pass came before that.
    pub is_stable: bool,
}

impl<K> Default for Pass<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord + Copy> Pass<K> {
    /// Many figures are differences of two probes. One below a nanosecond shows only that a probe was disturbed, and is left out.
    pub(super) fn note<const N: usize>(&mut self, keys: [K; N], times_ns: [f64; N]) {
        self.0.extend(keys.into_iter().zip(times_ns).filter(|(_, ns)| *ns >= 1.0));
    }

    /// The sum of those that it has.
    pub(super) fn sum_ns(&self, keys: &[K]) -> f64 {
        keys.iter().filter_map(|key| self.0.get(key)).sum()
    }

    pub(super) fn scaled(mut self, factor: f64, is_meant: impl Fn(K) -> bool) -> Self {
        self.0.iter_mut().filter(|(key, _)| is_meant(**key)).for_each(|(_, ns)| *ns *= factor);
        self
    }
}

impl<K: Ord + Copy> Found<K> {
    pub(super) fn insert(&mut self, key: K, time_ns: f64) {
        self.times_ns.insert(key, three_digits(time_ns));
    }

    pub(super) fn scale(&mut self, factor: f64, is_meant: impl Fn(K) -> bool) {
        let meant = self.times_ns.iter_mut().filter(|(key, _)| is_meant(**key));
        meant.for_each(|(_, ns)| *ns = three_digits(factor * *ns as f64));
    }
}

/// Makes passes until the `decisive` figures are stable.
pub(super) fn until_stable<K: Ord + Copy>(
    decisive: &[K],
    mut pass: impl FnMut() -> io::Result<Pass<K>>,
) -> io::Result<Found<K>> {
    let (mut all, mut is_stable) = (BTreeMap::<K, Vec<f64>>::new(), false);
    for passes in 1..=PASSES_MAX {
        pass()?.0.into_iter().for_each(|(key, ns)| all.entry(key).or_default().push(ns));
        all.values_mut().for_each(|times| times.sort_by(f64::total_cmp));
        let agrees = |times: &Vec<f64>| {
            let near = times.iter().filter(|ns| (*ns / median(times) - 1.0).abs() <= TOLERANCE).count();
            near >= PASSES_MIN && 2 * near > passes
        };
        is_stable = decisive.iter().all(|key| all.get(key).is_some_and(agrees));
        if is_stable {
            break;
        }
    }
    Ok(Found {
        times_ns: all.iter().map(|(key, times)| (*key, three_digits(median(times)))).collect(),
        is_stable,
    })
}

fn median(sorted: &[f64]) -> f64 {
    f64::midpoint(sorted[sorted.len() / 2], sorted[(sorted.len() - 1) / 2])
}

pub(super) fn three_digits(time_ns: f64) -> u64 {
    let step = 10_f64.powf((time_ns.log10().floor() - 2.0).max(0.0));
    (((time_ns / step).round() * step) as u64).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The figures a and b, whether they are stable, and the number of passes. Only a is decisive.
    fn found(passes: &[[f64; 2]]) -> ([Option<u64>; 2], bool, usize) {
        let mut made = 0;
        let Found { times_ns, is_stable } = until_stable(&['a'], || {
            let mut pass = Pass::default();
            pass.note(['a', 'b'], passes[made % passes.len()]);
            made += 1;
            Ok(pass)
        })
        .unwrap();
        (['a', 'b'].map(|key| times_ns.get(&key).copied()), is_stable, made)
    }

    #[test]
    fn passes_end_when_most_agree_and_no_figure_is_zero() {
        assert_eq!(found(&[[12_345.0, -3.0]]), ([Some(12_300), None], true, 3));
        let disturbed = [[100.0, 0.0], [900.0, 0.2], [104.0, 7.0], [-5.0, 0.0], [96.0, 0.0]];
        assert_eq!(found(&disturbed), ([Some(102), Some(7)], true, 5));
        assert_eq!(
            found(&[[100.0, 1.0], [200.0, 1.0], [400.0, 1.0]]),
            ([Some(200), Some(1)], false, PASSES_MAX)
        );
    }
}
