//! How long proposers wait.

use std::time::Duration;

use qlab_parts::slow_link::time_on_slow_link;

/// How often the first back-off is doubled, at most. The limit set by the retry interval usually applies first.
const DOUBLINGS_MAX: u32 = 16;
/// The longest back-off, in multiples of the retry interval. A back-off shorter than a round trip does not end a conflict between
/// proposers. If many registers are contended, the load makes every round trip longer, and only back-offs that keep growing
/// reduce that load.
const BACK_OFF_RETRIES_MAX: u32 = 64;
/// How often the retry interval of an attempt is doubled, at most. If replicas answer more slowly than questions are repeated,
/// the repetitions are what keeps them busy, so the interval must be able to grow beyond any delay that load causes.
pub(crate) const REPEATS_DOUBLED_MAX: u32 = 5;
/// A rival's attempt is taken to last at most so many times the phase that it has just defeated.
const LOST_PHASES_MAX: u32 = 4;

/// The limit of the first back-off. It must cover a rival's attempt, or each proposer loses several attempts until the doublings have
/// reached that length. The promises and accepts of an attempt carry `attempt_bytes`, which takes long on a slow link. On a fast one, the
/// `lost` phase was short, unless it waited for a disk or a timeout. Safety depends on no back-off, and progress only on their growth.
pub(crate) fn first_back_off(usual: Duration, attempt_bytes: usize, lost: Duration) -> Duration {
    usual.max(time_on_slow_link(attempt_bytes).min(LOST_PHASES_MAX * lost))
}

/// The longest time that a proposer waits after `rejections` rejections in a row, if it waits up to `first` after the first one.
/// Zero counts as one.
pub(crate) fn back_off_max(first: Duration, retry_interval: Duration, rejections: u32) -> Duration {
    let doubled = first * (1 << (rejections.clamp(1, DOUBLINGS_MAX + 1) - 1));
    doubled.min(retry_interval * BACK_OFF_RETRIES_MAX).max(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_back_off_is_longer_only_for_large_values_on_a_slow_link() {
        let first_ms = |attempt_bytes, lost_us| {
            first_back_off(Duration::from_millis(2), attempt_bytes, Duration::from_micros(lost_us))
                .as_millis()
        };
        assert_eq!(
            [first_ms(1_000, 90_000), first_ms(1_000_000, 400), first_ms(1_000_000, 90_000)],
            [2, 2, 80]
        );
    }

    #[test]
    fn back_offs_double_up_to_the_maximum() {
        let maximum_ms = |rejections| {
            back_off_max(Duration::from_millis(1), Duration::from_millis(5), rejections).as_millis()
        };
        let limits_ms: Vec<u128> = (0..9).map(maximum_ms).collect();
        assert_eq!(limits_ms, [1, 1, 2, 4, 8, 16, 32, 64, 128]);
        assert_eq!(maximum_ms(u32::MAX), 320);
    }
}
