//! How long a commit takes apart from its bytes.
//!
//! A longer queue hides that time, but not the time for the bytes. A host that sized its queue by whole commits would feed a full
//! disk ever larger groups, which take ever longer.
//!
//! Each commit bounds the sync time. It is at most the time of the commit, and at least what is left after the commit's bytes at
//! the highest bandwidth so far. The estimate moves only as far as these bounds demand.

use std::time::Duration;

#[derive(Debug, Default)]
pub(crate) struct SyncTime {
    /// `None` before the first commit.
    estimate: Option<Duration>,
    bytes_per_s: f64,
    /// The lower bound of the last commit. One stall alone does not raise the estimate.
    least: Duration,
}

impl SyncTime {
    /// Takes a commit, and returns the estimate.
    pub(crate) fn note(&mut self, bytes: usize, took: Duration) -> Duration {
        let bytes = bytes.max(1) as f64;
        self.bytes_per_s = self.bytes_per_s.max(bytes / took.max(Duration::from_nanos(1)).as_secs_f64());
        let least = took.saturating_sub(Duration::from_secs_f64(bytes / self.bytes_per_s));
        let least_of_both = std::mem::replace(&mut self.least, least).min(least);
        *self.estimate.insert(self.estimate.unwrap_or(took).clamp(least_of_both, took))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The estimates in milliseconds, after commits of so many kilobytes and milliseconds.
    fn estimates<const N: usize>(commits: [(usize, u64); N]) -> [u128; N] {
        let mut time = SyncTime::default();
        commits.map(|(kb, ms)| time.note(1000 * kb, Duration::from_millis(ms)).as_millis())
    }

    #[test]
    fn slow_syncs_count_whatever_their_size_but_a_full_disk_does_not() {
        assert_eq!(estimates([(1, 50), (100, 50), (1000, 51), (4000, 54)]), [50; 4]);
        assert_eq!(estimates([(1, 1), (1000, 51), (4000, 201), (16_000, 801)]), [1; 4]);
    }

    #[test]
    fn the_estimate_follows_a_disk_that_becomes_slow_and_ignores_one_stall() {
        let [quick, slow] = [(100, 1), (100, 51)];
        assert_eq!(estimates([quick, slow, slow, slow, quick]), [1, 1, 50, 50, 1]);
        assert_eq!(estimates([quick, (100, 300), quick]), [1; 3]);
    }
}
