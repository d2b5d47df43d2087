//! A window in bytes for bulk data that shares a link with the requests of clients.
//!
//! The sender fills the window with one batch, and sends the next one when the peer has acknowledged all of
//! it. The time of a batch shows the queue that it made. The window is sized so that a batch takes twice as
//! long as the smallest one does. So it follows bandwidth times round trip: it uses about half of a free
//! link, and delays other messages by about one round trip.
//!
//! After a loss, the sender probes with the smallest window. An empty window has room for an item of any
//! size, so each acknowledgement lets the sender continue. No safety argument depends on the size.

use std::time::Duration;

use qlab_kernel::Time;
use qlab_kernel::knob::Knob;

/// About a millisecond on a link of 100 Mbit/s.
const BYTES_MIN: Knob = Knob { usual: 16 << 10, tiny: 1 };
/// A stream of the transport carries no more in a round trip.
const BYTES_MAX: usize = 4 << 20;
/// A batch may take this much longer. On a local network, scheduling alone takes several round trips.
const SLACK: Duration = Duration::from_millis(1);

/// The batch in flight to one peer, and the size of the next one.
#[derive(Clone, Debug)]
pub struct BulkWindow {
    limit_bytes: usize,
    /// The shortest time of a batch, since the last one that could not have been smaller.
    shortest: Duration,
    batch: Option<Batch>,
}

#[derive(Clone, Copy, Debug)]
struct Batch {
    sent_at: Time,
    bytes: usize,
    items: usize,
}

impl Default for BulkWindow {
    fn default() -> Self {
        Self { limit_bytes: BYTES_MIN.get(), shortest: Duration::ZERO, batch: None }
    }
}

impl BulkWindow {
    /// When the batch in flight was sent; `None` if there is none.
    #[must_use]
    pub fn sent_at(&self) -> Option<Time> {
        self.batch.map(|batch| batch.sent_at)
    }

    /// Whether the batch may take another item.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.batch.is_none_or(|batch| batch.bytes < self.limit_bytes)
    }

    /// Adds an item to the batch, or begins a batch with it.
    pub fn push(&mut self, now: Time, bytes: usize) {
        let batch = self.batch.get_or_insert(Batch { sent_at: now, bytes: 0, items: 0 });
        batch.bytes += bytes;
        batch.items += 1;
    }

    /// The peer has acknowledged the whole batch.
    pub fn acknowledge(&mut self, now: Time) {
        let Some(batch) = self.batch.take() else { return };
        // The sender had no more data, so the peer had no reason to answer at once.
        if batch.bytes < self.limit_bytes {
            return;
        }
        let took = now.since(batch.sent_at);
        // Other traffic can slow every batch. The smallest one measures that, or the window would stay shut.
        let is_smallest = batch.items == 1 || self.limit_bytes <= BYTES_MIN.get();
        if is_smallest || took < self.shortest {
            self.shortest = took;
        }
        let bytes = batch.bytes as u128;
        let fitting_bytes = bytes * (2 * self.shortest + SLACK).as_nanos() / took.as_nanos().max(1);
        self.limit_bytes = (fitting_bytes.min(2 * bytes) as usize).clamp(BYTES_MIN.get(), BYTES_MAX);
    }

    /// A part of the batch is lost.
    pub fn lose(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends 30 batches of items of 1 kB over a link. Returns the bytes of the last one.
    fn settle(window: &mut BulkWindow, round_trip_us: u64, bytes_per_us: u64) -> u64 {
        let mut bytes = 0;
        for _ in 0..30 {
            bytes = 0;
            while window.has_room() {
                window.push(Time(0), 1000);
                bytes += 1000;
            }
            window.acknowledge(Time(1000 * (round_trip_us + bytes / bytes_per_us)));
        }
        bytes
    }

    #[test]
    fn the_window_follows_bandwidth_times_round_trip() {
        let settled = |round_trip_us, rate| settle(&mut BulkWindow::default(), round_trip_us, rate);
        assert!((40_000..55_000).contains(&settled(100, 12)));
        assert!((950_000..1_050_000).contains(&settled(80_000, 12)));
        assert_eq!(settled(80_000, 1000), 4_195_000);
    }

    #[test]
    fn the_window_adapts_to_a_slower_link_and_to_a_longer_one() {
        let mut window = BulkWindow::default();
        assert!(settle(&mut window, 100, 1000) > 1_000_000);
        assert!(settle(&mut window, 100, 12) < 55_000);
        assert!(settle(&mut window, 80_000, 12) > 950_000);
    }

    #[test]
    fn after_a_loss_the_window_is_the_smallest_and_takes_any_item() {
        let mut window = BulkWindow::default();
        settle(&mut window, 100, 1000);
        window.push(Time(5), BYTES_MIN.get());
        assert_eq!((window.has_room(), window.sent_at()), (true, Some(Time(5))));
        window.lose();
        assert_eq!((window.has_room(), window.sent_at()), (true, None));
        window.push(Time(6), BYTES_MIN.get());
        assert!(!window.has_room());
    }
}
