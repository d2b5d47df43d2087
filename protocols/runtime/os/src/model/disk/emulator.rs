//! The times of a model's disk for a real thread, which sleeps until its write would be durable.
//!
//! The time of a sync includes waking the thread. So the thread asks to be woken earlier, by the lower quartile of its delays so far. The
//! longer delays are waits for a processor, which would also follow a real sync.

use std::num::NonZero;
use std::time::Duration;

use rand::SeedableRng;
use rand_pcg::Pcg64Mcg;

use super::{Disk, DiskState, Request};
use crate::clock::monotonic_ns;

/// The quartile follows the delays in steps of this length, and of three times this length downwards.
const STEP_NS: u64 = 2_000;

/// One disk in real time.
#[derive(Debug)]
pub struct Emulator {
    disk: Disk,
    state: DiskState,
    rng: Pcg64Mcg,
    early_ns: u64,
}

impl Emulator {
    /// The seed draws the times of syncs.
    pub fn new(disk: Disk, seed: u64) -> Self {
        Self { disk, state: DiskState::default(), rng: Pcg64Mcg::seed_from_u64(seed), early_ns: 0 }
    }

    /// As [`write_synced`](super::write_synced).
    pub fn write_synced(&mut self, bytes: usize, allocates: bool) -> std::io::Result<()> {
        // By default, Linux may lengthen a sleep by 50 µs. The setting belongs to the thread, and more than one may sync.
        rustix::thread::set_current_timer_slack(Some(NonZero::<u64>::MIN))?;
        let now_ns = monotonic_ns();
        let time_ns = self.end_ns(now_ns, bytes, allocates) - now_ns;
        let sleep_ns = time_ns - self.early_ns.min(time_ns / 2);
        crate::thread::sleep(Duration::from_nanos(sleep_ns));
        self.note_delay((monotonic_ns() - now_ns).saturating_sub(sleep_ns));
        Ok(())
    }

    /// When a write that begins at `now_ns` is durable.
    fn end_ns(&mut self, now_ns: u64, bytes: usize, allocates: bool) -> u64 {
        let latency_ns = self.disk.sync.draw_ns(&mut self.rng) / 2;
        let written_ns = self.state.submit(&self.disk, now_ns, Request::Transfer { bytes }, latency_ns);
        self.state.submit(&self.disk, written_ns, Request::Flush { allocates }, latency_ns)
    }

    const fn note_delay(&mut self, delay_ns: u64) {
        if delay_ns > self.early_ns {
            self.early_ns += STEP_NS;
        } else {
            self.early_ns = self.early_ns.saturating_sub(3 * STEP_NS);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Times;

    const MS: u64 = 1_000_000;

    fn emulator(syncs_per_s: f64, bytes_per_s: f64) -> Emulator {
        Emulator::new(Disk { sync: Times(vec![MS]), syncs_per_s, bytes_per_s, ..Disk::default() }, 1)
    }

    /// The time of a hundred writes, each of which follows the one before.
    fn hundred_ms(mut emulator: Emulator, bytes: usize) -> u64 {
        (0..100).fold(0, |now_ns, _| emulator.end_ns(now_ns, bytes, false)) / MS
    }

    #[test]
    fn a_write_takes_its_sync_its_bytes_and_its_turn() {
        assert_eq!(hundred_ms(emulator(f64::INFINITY, f64::INFINITY), 1 << 20), 100);
        assert_eq!(hundred_ms(emulator(f64::INFINITY, 1e6), 4_000), 500);
        assert_eq!(hundred_ms(emulator(100.0, f64::INFINITY), 4_000), 991);
    }

    #[test]
    fn rare_quick_and_frequent_slow_delays_leave_the_lower_quartile() {
        let mut emulator = emulator(1.0, 1.0);
        for delay_us in [5, 60, 60, 60, 60, 900, 900, 5_000].into_iter().cycle().take(800) {
            emulator.note_delay(1_000 * delay_us);
        }
        assert!(emulator.early_ns.abs_diff(60_000) <= 4 * STEP_NS, "{}", emulator.early_ns);
    }
}
