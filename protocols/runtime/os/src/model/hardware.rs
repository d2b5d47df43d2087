//! The description of a cluster, and what system calls cost.

use std::net::IpAddr;
use std::ops::Range;

use rand::RngExt;
use rand_pcg::Pcg64Mcg;
use serde::{Deserialize, Serialize};

use super::Reference;

/// The resources of a cluster. Seats that name the same one share it.
#[derive(Clone, Debug, Default)]
pub struct Hardware {
    /// How the processor time of a step is found.
    pub steps: Steps,
    /// The speed of each core.
    pub core_speeds: Vec<f64>,
    /// These cores become faster as far as their threads need it, so they limit nothing.
    pub elastic_cores: Range<usize>,
    /// One for each machine.
    pub links: Vec<Link>,
    /// The disks that seats name.
    pub disks: Vec<Disk>,
    /// The places at which processes can run.
    pub seats: Vec<Seat>,
    /// If the last seat is spread over n sites: the time that a bit takes between each site and each seat. Its port p is at site p mod n.
    pub site_delays_ns: Vec<Vec<u64>>,
    /// The processor time of system calls.
    pub costs: Costs,
}

/// How the processor time of a step is found.
#[derive(Clone, Copy, Debug)]
pub enum Steps {
    /// It is measured here. Without a reference, a speed of 1 is that of this machine, from moment to moment.
    Timed(Option<Reference>),
    /// It follows from the [`Work`](super::Work) that the thread reports. Clocks begin at a fixed time and
    /// keys follow from the seed, so nothing depends on this machine.
    Counted,
}

impl Default for Steps {
    fn default() -> Self {
        Self::Timed(None)
    }
}

/// Where a process runs. Resources are named by their places in [`Hardware`].
#[derive(Clone, Debug)]
pub struct Seat {
    /// All have the same speed.
    pub cores: Range<usize>,
    /// Datagrams between seats with the same link do not use it.
    pub link: usize,
    /// The disk of its journal.
    pub disk: usize,
    /// The address of its sockets.
    pub address: IpAddr,
    /// The time that a bit takes to each seat.
    pub delays_ns: Vec<u64>,
}

/// The link between a machine and a switch without limits.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    /// In each direction; may be infinite.
    pub bytes_per_s: f64,
    /// Of the datagrams from one of its ports to one other port; may be infinite.
    pub flow_bytes_per_s: f64,
    /// The largest IP packet.
    pub mtu: u32,
}

/// The times and limits of a disk.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Disk {
    /// What it takes a thread on an idle machine to write one block and sync it.
    pub sync: Times,
    /// What a sync takes longer if the file system must note that blocks were written for the first time.
    pub allocation_ns: u64,
    /// What it takes longer after the disk has been idle for [`Disk::REST_NS`].
    pub waking_ns: u64,
    /// May be infinite.
    #[serde(deserialize_with = "limit")]
    pub syncs_per_s: f64,
    /// The bandwidth of writes; may be infinite.
    #[serde(deserialize_with = "limit")]
    pub bytes_per_s: f64,
    /// Whether transfers and flushes wait for each other, as in one device. Otherwise the two limits are quotas.
    pub is_serial: bool,
}

impl Disk {
    /// The idle time after which a disk must wake.
    pub const REST_NS: u64 = 1_000_000;
}

/// JSON has `null` for infinity.
fn limit<'de, D: serde::Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    Ok(Option::deserialize(from)?.unwrap_or(f64::INFINITY))
}

/// Processor time of a system call, in nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Cost {
    /// For each call.
    pub call_ns: f64,
    /// For each byte that the call moves.
    pub byte_ns: f64,
    /// See [`Costs::warming_ns`].
    pub refill_ns: u64,
}

impl Cost {
    pub(super) fn of(self, bytes: usize) -> u64 {
        (self.call_ns + self.byte_ns * bytes as f64) as u64
    }
}

/// What the kernel takes on a core of speed 1, for the work that the model does in its place.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Costs {
    /// A call or a sleep leaves caches and branch predictors cold, so the work after it takes longer. It pays that *refill* within about this
    /// time. Calls in a row cause one refill, not several.
    pub warming_ns: u64,
    /// Sending datagrams in one call.
    pub send: Cost,
    /// Looking into a socket.
    pub look_ns: u64,
    /// Taking from it what one call has sent.
    pub receive: Cost,
    /// A wait and its end, on a core that has other work meanwhile.
    pub switch_ns: u64,
    /// Waking a core that has just become idle.
    pub nap: Waking,
    /// Waking one that has been idle for [`Costs::SLEEP_NS`].
    pub sleep: Waking,
    /// Waking one that has been idle for [`Costs::REST_NS`] or longer.
    pub rest: Waking,
    /// Writing to the kernel's cache.
    pub cached_write: Cost,
    /// Writing to the disk and syncing it, without the waits.
    pub synced_write: Cost,
}

impl Costs {
    /// The idle time after which processors and hypervisors have stopped polling.
    pub const SLEEP_NS: u64 = 400_000;
    /// That after which a deeper sleep, or another guest, has emptied its caches.
    pub const REST_NS: u64 = 2_000_000;

    /// Between two of these times, the later one becomes ever more likely.
    pub(super) fn waking(&self, idle_ns: u64, rng: &mut Pcg64Mcg) -> &Waking {
        let (times_ns, earlier, later) = match idle_ns {
            ..Self::SLEEP_NS => (0..Self::SLEEP_NS, &self.nap, &self.sleep),
            _ => (Self::SLEEP_NS..Self::REST_NS, &self.sleep, &self.rest),
        };
        if rng.random_range(times_ns) < idle_ns { later } else { earlier }
    }
}

/// What it takes to wake an idle core.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Waking {
    /// Processor time of the core that wakes it.
    pub signal_ns: u64,
    /// That of the thread that wakes there: see [`Costs::warming_ns`].
    pub refill_ns: u64,
    /// Time until it runs a thread.
    pub delay: Times,
}

/// A distribution: equally likely times in nanoseconds, in rising order. Without any, the time is zero.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Times(pub Vec<u64>);

impl Times {
    /// The time below which this share lies.
    pub fn quantile_ns(&self, share: f64) -> u64 {
        self.0.get((share * self.0.len() as f64) as usize).or(self.0.last()).copied().unwrap_or_default()
    }

    pub(super) fn draw_ns(&self, rng: &mut Pcg64Mcg) -> u64 {
        self.quantile_ns(rng.random())
    }
}
