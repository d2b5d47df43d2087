//! A window in bytes for the writes that a replica copies to a peer without waiting for it.
//!
//! A store that answers before its peers have a write could take writes faster than its link copies them. The
//! window is what the peer has acknowledged in a recent period, and a little more. So it grows as in slow start
//! while a round trip is shorter than the period, and a full link has a queue of about one period. Unlike a
//! [`BulkWindow`](crate::bulk_window::BulkWindow), it may use the whole link. No safety argument depends on its size.
//!
//! A period in which the sender had too little to send says nothing about the peer, so it does not shrink the window.

use std::time::Duration;

use qlab_kernel::Time;

/// The window of a peer that has acknowledged nothing lately: two of the largest values.
const BYTES_MIN: usize = 256 << 10;

/// The bytes that one peer has acknowledged lately.
#[derive(Clone, Copy, Debug, Default)]
pub struct StreamWindow {
    period_ends_at: Time,
    in_this_period: usize,
    in_last_period: usize,
    had_room: bool,
}

impl StreamWindow {
    /// The peer has acknowledged so many further bytes, or none.
    pub fn acknowledge(&mut self, now: Time, bytes: usize, period: Duration) {
        if now >= self.period_ends_at {
            let in_last_period = if self.had_room {
                self.in_this_period.max(self.in_last_period)
            } else if now < self.period_ends_at + period {
                self.in_this_period
            } else {
                0
            };
            *self = Self { period_ends_at: now + period, in_this_period: 0, in_last_period, had_room: false };
        }
        self.in_this_period += bytes;
    }

    /// The window does not hold the sender back at present.
    pub const fn note_room(&mut self) {
        self.had_room = true;
    }

    /// The bytes that may be unacknowledged.
    #[must_use]
    pub fn bytes(&self) -> usize {
        BYTES_MIN + self.in_this_period.max(self.in_last_period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_grows_at_once_and_shrinks_after_a_whole_period() {
        let mut window = StreamWindow::default();
        let sizes = [(0, 0), (10, 500), (20, 500), (100, 0), (150, 300), (200, 0), (300, 7), (900, 1)].map(
            |(ns, bytes)| {
                window.acknowledge(Time(ns), bytes, Duration::from_nanos(100));
                window.bytes() - BYTES_MIN
            },
        );
        assert_eq!(sizes, [0, 500, 1000, 1000, 1000, 300, 7, 1]);
    }

    #[test]
    fn only_a_period_without_room_shrinks_the_window() {
        let mut window = StreamWindow::default();
        let sizes = [(0, 900, true), (500, 10, true), (600, 20, false), (700, 30, false)].map(
            |(ns, bytes, has_room)| {
                window.acknowledge(Time(ns), bytes, Duration::from_nanos(100));
                if has_room {
                    window.note_room();
                }
                window.bytes() - BYTES_MIN
            },
        );
        assert_eq!(sizes, [900, 900, 900, 30]);
    }
}
