//! The timer of a message that is sent again until it is answered.
//!
//! A message is repeated only to a peer for which [`qlab_kernel::path`] allows it. The wait doubles with each repetition, because
//! a peer may be silent while it is busy with earlier copies. Each protocol limits the doubling, so every silent peer is asked
//! again after a bounded time. The timer decides only when a message leaves, so no safety argument depends on it.

use std::time::Duration;

use qlab_kernel::Time;
use qlab_kernel::path::Path;

/// When a message was last sent, and how often it was repeated.
#[derive(Clone, Copy, Debug)]
pub struct Resend {
    sent_at: Time,
    repeats: u32,
}

impl Resend {
    /// The timer of a message that is sent for the first time.
    #[must_use]
    pub const fn new(now: Time) -> Self {
        Self { sent_at: now, repeats: 0 }
    }

    /// When the last copy was sent.
    #[must_use]
    pub const fn sent_at(&self) -> Time {
        self.sent_at
    }

    /// Whether the message was sent only once so far.
    #[must_use]
    pub const fn is_first(&self) -> bool {
        self.repeats == 0
    }

    /// `interval`, doubled for each repetition, but at most `doublings_max` times.
    #[must_use]
    pub fn wait(&self, interval: Duration, doublings_max: u32) -> Duration {
        interval * (1 << self.doublings(doublings_max))
    }

    pub(crate) fn doublings(&self, doublings_max: u32) -> u32 {
        self.repeats.min(doublings_max)
    }

    /// Whether to send the message again on this path. `interval` is the wait for a copy that may be lost.
    #[must_use]
    pub fn is_due(&self, now: Time, path: Path, interval: Duration) -> bool {
        path.is_resend_due(now, self.sent_at, interval)
    }

    /// Notes that the message was sent again.
    pub const fn note_repeated(&mut self, now: Time) {
        self.sent_at = now;
        self.repeats = self.repeats.saturating_add(1);
    }

    /// Notes that the next message of the same operation was sent. The wait stays as long as it was.
    pub const fn note_next(&mut self, now: Time) {
        self.sent_at = now;
    }

    /// Returns to the shortest wait.
    pub const fn reset_wait(&mut self) {
        self.repeats = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_nanos(10);

    #[test]
    fn only_repetitions_double_the_wait_and_only_up_to_the_limit() {
        let mut resend = Resend::new(Time(0));
        let mut waits_ns = Vec::new();
        for now in 1..=4 {
            resend.note_next(Time(now));
            waits_ns.push(resend.wait(INTERVAL, 2).as_nanos());
            resend.note_repeated(Time(now));
        }
        assert_eq!(waits_ns, [10, 20, 40, 40]);
        resend.reset_wait();
        assert_eq!((resend.wait(INTERVAL, 2), resend.sent_at()), (INTERVAL, Time(4)));
    }

    #[test]
    fn the_wait_counts_from_the_last_copy() {
        let mut resend = Resend::new(Time(0));
        resend.note_repeated(Time(10));
        assert_eq!([19, 20].map(|now| resend.is_due(Time(now), Path::UNKNOWN, INTERVAL)), [false, true]);
    }
}
