//! What the processes of another program have used, as Linux reports it.

use std::fs;

use serde::{Deserialize, Serialize};

use super::machine::field_bytes;
use super::processors::ProcessTicks;

/// What a group of processes has used since its start.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Usage {
    /// Processor time, in microseconds. Linux counts it in ticks of 10 ms.
    pub cpu_us: u64,
    /// The sum of the peaks of their resident memory.
    pub memory_peak_bytes: u64,
}

impl Usage {
    /// That of all processes in a group. A program may be a script that starts others.
    pub fn of_group(group: u32) -> Self {
        let mut usage = Self::default();
        for process in ProcessTicks::all().filter(|process| process.group == group) {
            let status = fs::read_to_string(format!("/proc/{}/status", process.id)).unwrap_or_default();
            usage.cpu_us += process.ticks * 1_000_000 / rustix::param::clock_ticks_per_second();
            usage.memory_peak_bytes += field_bytes(&status, "VmHWM:");
        }
        usage
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_processes_of_the_group_count() {
        let own = rustix::process::getpgrp().as_raw_pid().unsigned_abs();
        assert_eq!([own, u32::MAX].map(|group| Usage::of_group(group).memory_peak_bytes > 0), [true, false]);
    }
}
