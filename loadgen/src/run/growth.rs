//! Whether a queue grows during a turn, which is too short for that to show in its latencies.

/// Looks at the oldest unanswered operation in a turn, at even intervals.
pub(super) const LOOKS: usize = 24;

/// Whether its age grew: at every look of the last third, it was half as old again as it usually was in the first.
/// One stall does not count, unless it lasts to the end.
pub(super) fn grows(mut ages_ns: [u64; LOOKS]) -> bool {
    let (first, rest) = ages_ns.split_at_mut(LOOKS / 3);
    first.sort_unstable();
    let usual_ns = first[first.len() / 2];
    rest[LOOKS / 3..].iter().all(|age_ns| 2 * age_ns > 3 * usual_ns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_grows_if_it_neither_stays_nor_empties() {
        let of = |age_ns: fn(u64) -> u64| grows(std::array::from_fn(|look| age_ns(look as u64)));
        assert!(of(|look| 700 + 170 * look));
        assert!(!of(|_| 0) && !of(|look| 5_000 + 10 * look));
        assert!(!of(|look| look % 7 * 1_000), "it is emptied in batches");
        assert!(!of(|look| if (10..20).contains(&look) { 9_000 } else { 500 }), "it has stalled once");
    }
}
