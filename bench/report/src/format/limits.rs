//! Conditions of a host machine that change figures: its limits, and what its kernel did to a measurement.

use serde::{Deserialize, Serialize};

/// What the kernel allows the processes of a run. `None` where there is no limit, or where it is unknown.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Limits {
    /// Bytes of receive buffer that the kernel grants the transport's sockets.
    pub receive_buffer_bytes: Option<u64>,
    /// The same for the send buffer.
    pub send_buffer_bytes: Option<u64>,
    /// The CPUs that may be used, if these are not all.
    pub processors: Option<Vec<usize>>,
    /// The lowest quota of CPU time of the control groups, in CPUs.
    pub processor_quota: Option<f64>,
    /// The lowest limit of memory of the control groups, if it is below the installed memory.
    pub memory_bytes: Option<u64>,
}

/// What the kernels of the host machines did to a measurement in its window. `None` if no kernel reports the value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Interference {
    /// The share of processor time that other programs or a hypervisor took, 0 to 1; the largest of all host machines.
    pub foreign_share: Option<f64>,
    /// The share of processor time that a hypervisor withheld, 0 to 1; the largest of all host machines. `foreign_share` includes it.
    pub stolen_share: Option<f64>,
    /// Time for which a quota of processor time stopped processes, in nanoseconds; the longest of all host machines.
    pub throttled_ns: Option<u64>,
    /// UDP datagrams that were dropped because a socket's buffer was full, on all host machines together.
    pub dropped_datagrams: Option<u64>,
}

impl Interference {
    /// That of two host machines together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            foreign_share: self.foreign_share.into_iter().chain(other.foreign_share).reduce(f64::max),
            stolen_share: self.stolen_share.into_iter().chain(other.stolen_share).reduce(f64::max),
            throttled_ns: self.throttled_ns.max(other.throttled_ns),
            dropped_datagrams: self
                .dropped_datagrams
                .into_iter()
                .chain(other.dropped_datagrams)
                .reduce(u64::saturating_add),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_machines_add_their_dropped_datagrams_and_the_worst_one_gives_the_rest() {
        let of = |share, throttled_ns, dropped| Interference {
            foreign_share: Some(share),
            stolen_share: Some(share),
            throttled_ns,
            dropped_datagrams: Some(dropped),
        };
        assert_eq!(of(0.5, None, 2).and(of(0.1, Some(7), 3)), of(0.5, Some(7), 5));
        assert_eq!(Interference::default().and(of(0.1, None, 0)), of(0.1, None, 0));
    }
}
