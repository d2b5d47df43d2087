//! What pauses add to the quantiles of response times. The rule is explained in `docs/method/latency.md`.
//!
//! A pause delays an operation by at most its own length, and only until the system has caught up. So each operation loses the paused
//! time from the last moment at which the system kept up until its answer. A stall of the system keeps the rest of its length.

use std::ops::Range;

use super::timeline::Timeline;

/// The quantiles of a row, but the highest.
const LOWER_SHARES: [f64; 3] = [0.5, 0.9, 0.99];

/// The response times of a sample with and without the pauses, each in ascending order.
pub(super) struct Delays {
    measured_ns: Vec<u64>,
    unpaused_ns: Vec<u64>,
}

impl Delays {
    /// Each response is the time from the intended start of an operation to its answer.
    pub(super) fn of(mut responses: Vec<Range<u64>>, pauses: &Timeline) -> Self {
        responses.sort_unstable_by_key(|response| response.start);
        // The time of an operation without the pauses within it, unless these are most of it.
        let own_ns = |response: &Range<u64>| {
            let (time_ns, paused_ns) = (response.end - response.start, pauses.covered_ns(response.clone()));
            (2 * paused_ns <= time_ns).then_some(time_ns - paused_ns)
        };
        let mut all_own_ns = Vec::from_iter(responses.iter().filter_map(own_ns));
        all_own_ns.sort_unstable();
        let usual_ns = quantile(&all_own_ns, 0.5).unwrap_or_default();
        let (mut measured_ns, mut unpaused_ns) = (Vec::new(), Vec::new());
        let mut kept_up_ns = responses.first().map_or(0, |first| first.start);
        for response in responses {
            let time_ns = response.end - response.start;
            if own_ns(&response).is_some_and(|ns| ns <= usual_ns) {
                kept_up_ns = response.start;
            }
            let paused_ns = pauses.covered_ns(kept_up_ns..response.end);
            measured_ns.push(time_ns);
            // A pause explains only what exceeds the usual time.
            unpaused_ns.push(time_ns - paused_ns.min(time_ns.saturating_sub(usual_ns)));
        }
        measured_ns.sort_unstable();
        unpaused_ns.sort_unstable();
        Self { measured_ns, unpaused_ns }
    }

    /// What the pauses add to the time below which this share lies; `None` without operations. It is at least what they add to a lower
    /// quantile: a few pauses that were missed would otherwise pass for the system's own tail.
    pub(super) fn added_ns(&self, share: f64) -> Option<u64> {
        let at = |share| Some(quantile(&self.measured_ns, share)? - quantile(&self.unpaused_ns, share)?);
        LOWER_SHARES.into_iter().filter(|lower| *lower < share).chain([share]).filter_map(at).max()
    }
}

fn quantile(sorted: &[u64], share: f64) -> Option<u64> {
    sorted.get(((share * sorted.len() as f64).ceil() as usize).saturating_sub(1)).copied()
}

#[cfg(test)]
mod tests {
    use qlab_probes::pauses::Pause;
    use qlab_report::format::pauses::has_set;
    use rand::{RngExt, SeedableRng};
    use rand_pcg::Pcg64;

    use super::*;

    const MS: u64 = 1_000_000;
    const WINDOW_MS: u64 = 3_000;
    const GAP_NS: u64 = MS / 5;

    /// Times of this length, from 50 ms on, at this distance.
    fn every(period_ms: u64, length_ms: u64) -> Vec<Pause> {
        (50..WINDOW_MS)
            .step_by(period_ms as usize)
            .map(|at_ms| at_ms * MS..(at_ms + length_ms) * MS)
            .collect()
    }

    /// A queue that is busy for this share of the time, and does nothing during `stops`. Its answers then take 1 to 2 ms.
    fn queue(load: f64, stops: &[Pause]) -> Vec<Range<u64>> {
        let (mut free_ns, mut chance) = (0, Pcg64::seed_from_u64(1));
        let serve = |due_ns: u64| {
            free_ns = due_ns.max(free_ns) + (load * GAP_NS as f64) as u64;
            while let Some(stop) = stops.iter().find(|stop| stop.contains(&free_ns)) {
                free_ns = stop.end;
            }
            due_ns..free_ns + chance.random_range(MS..2 * MS)
        };
        (0..WINDOW_MS * MS).step_by(GAP_NS as usize).map(serve).collect()
    }

    /// Whether the p50 and the p99 are marked, if the queue also stalls by itself.
    fn marks(load: f64, pauses: &[Pause], stalls: &[Pause]) -> [bool; 2] {
        let delays = Delays::of(queue(load, &[pauses, stalls].concat()), &Timeline::of(pauses.iter()));
        [0.5, 0.99].map(|share| {
            has_set(delays.added_ns(share), quantile(&delays.measured_ns, share).unwrap() as f64)
        })
    }

    #[test]
    fn pauses_set_the_quantiles_that_they_reach() {
        assert_eq!(marks(0.3, &[], &[]), [false, false]);
        assert_eq!(marks(0.3, &every(1_500, 5), &[]), [false, false], "they are too rare");
        for length_ms in [5, 12, 25] {
            assert_eq!(marks(0.3, &every(100, length_ms), &[]), [false, true], "{length_ms} ms");
        }
        assert_eq!(marks(0.1, &every(100, 70), &[]), [true, true]);
    }

    #[test]
    fn the_backlog_of_a_pause_counts_for_it() {
        let single = every(WINDOW_MS, 20);
        assert_eq!([0.05, 0.8].map(|load| marks(load, &single, &[])[1]), [false, true]);
    }

    #[test]
    fn a_stall_of_the_system_is_not_excused_by_the_pauses_within_it() {
        assert_eq!(marks(0.3, &[], &every(1_000, 40)), [false, false]);
        for stall_ms in [100, 400] {
            assert_eq!(
                marks(0.3, &every(100, 12), &every(WINDOW_MS, stall_ms)),
                [false, false],
                "{stall_ms} ms"
            );
        }
        assert!(!marks(1.5, &every(100, 5), &[])[1], "it is overloaded");
    }

    #[test]
    fn a_pause_that_delays_nothing_sets_nothing() {
        let delays = Delays::of(queue(0.3, &[]), &Timeline::of(every(100, 20).iter()));
        assert!([0.5, 0.99, 0.999].iter().all(|share| delays.added_ns(*share) < Some(MS / 20)));
    }

    #[test]
    fn a_distance_is_not_set_by_the_pauses_that_every_operation_meets() {
        let distant = queue(0.3, &every(100, 4)).into_iter().map(|it| it.start..it.end + 150 * MS);
        let delays = Delays::of(distant.collect(), &Timeline::of(every(100, 4).iter()));
        assert!([0.5, 0.99].iter().all(|share| delays.added_ns(*share) < Some(15 * MS)));
    }

    #[test]
    fn a_missed_pause_does_not_make_the_highest_quantile_the_systems_own() {
        let pauses = every(100, 12);
        let delays = Delays::of(queue(0.3, &pauses), &Timeline::of(pauses[1..].iter()));
        assert!(has_set(delays.added_ns(0.999), quantile(&delays.measured_ns, 0.999).unwrap() as f64));
    }
}
