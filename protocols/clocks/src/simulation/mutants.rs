//! Clock synchronisation. A configuration with only one source breaks the laws without a seeded bug; it is a positive control.

use qlab_engine::mutants::{Mutant, mutant};

use crate::sync::Clock;
use crate::sync::interval::Interval;

pub(crate) const MUTANTS: &[Mutant<Clock>] = &[
    mutant("exchange: wrong sign on T3 − T4", &["T1", "L"]),
    mutant("served clock: the clock is stepped instead of slewed", &["T2"]),
    mutant("select: one source is enough instead of a majority", &["T1", "L"]),
    mutant("synchroniser: the nonce is not checked", &["T1", "panic"])
        .under("duplicate,replay,delay,loss")
        .within(1_000),
];

pub(crate) const AVERAGE: &str = "filter: the average of the samples is used instead of the best sample";

/// The mean of each end of the intervals, the newest of which comes last.
pub(crate) fn average(claims: impl Iterator<Item = Interval> + Clone) -> Option<Interval> {
    let (count, newest) = (claims.clone().count() as i64, claims.clone().last()?.earliest_ns);
    let mean = |end: fn(Interval) -> u64| {
        let sum: i64 = claims.clone().map(|claim| end(claim).wrapping_sub(newest) as i64).sum();
        newest.wrapping_add((sum / count) as u64)
    };
    Some(Interval { earliest_ns: mean(|claim| claim.earliest_ns), latest_ns: mean(|claim| claim.latest_ns) })
}
