//! The time of writes and syncs. Their contents are the caller's business.
//!
//! A thread waits twice for a durable write, as in Linux: for the transfer, and for the flush. Transfers share the disk's bandwidth, flushes
//! its syncs per second, and each takes half of the time of a sync besides.

mod emulator;

pub use self::emulator::Emulator;
use super::queue::{Queue, time_ns};
use super::scheduler::{Action, Request};
use super::steps::{call, end_step};
use super::{Disk, Model};

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DiskState {
    pub(super) transfers: Queue,
    pub(super) flushes: Queue,
    /// Both, in a serial disk.
    device: Queue,
    /// When its last request ends.
    done_ns: u64,
}

/// The waits of a seat for its disk.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Syncing {
    pub(super) waits: Queue,
    pub(super) syncs: u64,
}

/// Charges a write that stays in the kernel's cache.
pub fn write_cached(bytes: usize) {
    call(|model| model.charge_call(model.hardware.costs.cached_write, bytes));
}

/// Waits until so many bytes are durable. `allocates` says whether some of their blocks were never written before.
pub fn write_synced(bytes: usize, allocates: bool) {
    let latency_ns = call(|model| {
        let seat = model.caller().seat;
        let (disk, costs) = (&model.hardware.disks[model.hardware.seats[seat].disk], &model.hardware.costs);
        // The time of a sync includes the work and the wake-ups that the model adds by itself.
        let added_ns = costs.synced_write.of(0) + 2 * (costs.switch_ns + costs.nap.delay.quantile_ns(0.5));
        let latency_ns = disk.sync.draw_ns(&mut model.rng).saturating_sub(added_ns) / 2;
        model.charge_call(costs.synced_write, bytes);
        latency_ns
    });
    end_step(Action::Disk(Request::Transfer { bytes }, latency_ns));
    end_step(Action::Disk(Request::Flush { allocates }, latency_ns));
}

impl Model {
    /// Returns when a request will be done that takes `latency_ns` once it is served.
    pub(super) fn submit(&mut self, seat: usize, request: Request, latency_ns: u64) -> u64 {
        let (place, now_ns) = (self.hardware.seats[seat].disk, self.now_ns);
        self.syncing[seat].syncs += u64::from(matches!(request, Request::Flush { .. }));
        let end_ns = self.disks[place].submit(&self.hardware.disks[place], now_ns, request, latency_ns);
        self.syncing[seat].waits.book(now_ns, end_ns - now_ns);
        end_ns
    }
}

impl DiskState {
    /// [`Model::submit`], at any time of any clock.
    fn submit(&mut self, disk: &Disk, now_ns: u64, request: Request, latency_ns: u64) -> u64 {
        let Self { transfers, flushes, device, done_ns } = self;
        // The turn of a flush is part of the time of a sync, so it delays only the requests after it.
        let (queue, own_ns, turn_ns) = match request {
            Request::Transfer { bytes } => (transfers, time_ns(bytes, disk.bytes_per_s), 0),
            Request::Flush { allocates } => {
                (flushes, u64::from(allocates) * disk.allocation_ns, time_ns(1, disk.syncs_per_s))
            }
        };
        let mut start_ns = queue.book(now_ns, own_ns + turn_ns);
        if disk.is_serial {
            start_ns = device.book(now_ns, own_ns + turn_ns);
        }
        let waking_ns = disk.waking_ns * now_ns.saturating_sub(*done_ns).min(Disk::REST_NS) / Disk::REST_NS;
        let end_ns = start_ns + own_ns + waking_ns + latency_ns;
        *done_ns = end_ns.max(*done_ns);
        end_ns
    }
}
