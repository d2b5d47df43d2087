//! The machine of each replica, as a seed draws it.
//!
//! Cores have a few percent of the speed of the reference processor. That makes a saturated second cheap to
//! simulate, and leaves fault-free latencies well below the timeouts.

use std::time::Duration;

use qlab_input::written_duration as written;
use rand::RngExt;
use rand::seq::IndexedRandom;
use rand_pcg::Pcg64;

use super::numbers::percent;
use crate::model::Blueprint;
use crate::plan::Point;

/// The size from which values can fill a link.
pub(super) const LARGE_BYTES: u32 = 4096;
/// The cost of sending a datagram, on the reference processor.
pub(super) const SEND: Duration = Duration::from_micros(15);

#[derive(Clone, Copy, Debug)]
pub(super) struct Machine {
    pub(super) cores: u32,
    /// As a share of that of the reference processor.
    pub(super) speed: f64,
    link_mbit_per_s: u32,
    pub(super) mtu: u32,
    sync: Duration,
    disk_mb_per_s: u32,
}

impl Machine {
    /// Longer timeouts allow slower cores, so a distant cluster takes little more real time. Packed requests
    /// are cheap to simulate even on faster cores, and large values on slow links with jumbo frames.
    pub(super) fn draw(point: &Point, stretch: f64, chance: &mut Pcg64) -> Self {
        let per_mille = f64::from(pick(if point.pack > 1 { &[100, 150] } else { &[20, 20, 20, 30] }, chance));
        let is_cheap = chance.random_ratio(5, 6) && point.values.largest() >= LARGE_BYTES;
        let link_mbit_per_s = pick(&[100, 300, 1000, 10_000], chance);
        Self {
            cores: pick(&[1, 1, 2], chance),
            speed: (per_mille / stretch).round().max(10.0) / 1000.0,
            link_mbit_per_s: if is_cheap { 100 } else { link_mbit_per_s },
            mtu: if is_cheap || link_mbit_per_s == 10_000 { 9000 } else { 1500 },
            sync: Duration::from_micros(pick(&[100, 500, 2000, 10_000], chance)),
            disk_mb_per_s: pick(&[20, 50, 1000], chance),
        }
    }

    pub(super) fn link_bytes_per_s(&self) -> f64 {
        f64::from(self.link_mbit_per_s) * 1e6 / 8.0
    }

    pub(super) fn blueprint(&self) -> Result<Blueprint, String> {
        let Self { cores, speed, link_mbit_per_s, mtu, sync, disk_mb_per_s } = *self;
        let (sync, sync_p99, send) = (written(sync), written(2 * sync), written(SEND));
        // The kernel's costs for bytes are a tenth of the reference's, like those of counted work. A send
        // costs more, so that replicas batch even at a low load, which takes less real time. An arrival costs
        // little, so that single requests leave the capacity that batches have shown.
        let text = format!(
            "processor = 'reference'\ncores = {cores}\nspeed = {speed}\n\
             bandwidth = '{link_mbit_per_s} Mbit/s'\nmtu = {mtu}\n\
             sync = '{sync}'\nsync_p99 = '{sync_p99}'\ndisk_bandwidth = '{disk_mb_per_s} MB/s'\n\
             [costs]\nsend = '{send}'\nreceive = '500ns'\n\
             send_per_kb = '36ns'\nreceive_per_kb = '24ns'\nsynced_write_per_kb = '48ns'"
        );
        Blueprint::parse("simulated", &text)
    }

    pub(super) fn line(&self) -> String {
        let Self { cores, speed, link_mbit_per_s, mtu, sync, disk_mb_per_s } = *self;
        let (speed, sync) = (percent(speed), written(sync));
        format!(
            "machines: cores {cores} at {speed} speed, link {link_mbit_per_s} Mbit/s, MTU {mtu}, \
             sync {sync}, disk {disk_mb_per_s} MB/s"
        )
    }
}

pub(super) fn pick<T: Copy>(choices: &[T], chance: &mut Pcg64) -> T {
    *choices.choose(chance).expect("there is a choice")
}
