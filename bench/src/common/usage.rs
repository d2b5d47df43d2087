//! What the processes of another program have used, as Linux reports it.

use std::fs;

use serde::{Deserialize, Serialize};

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
        for process in fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path()) {
            let read = |file| fs::read_to_string(process.join(file)).unwrap_or_default();
            if let Some(ticks) = ticks_in_group(&read("stat"), group) {
                usage.cpu_us += ticks * 1_000_000 / rustix::param::clock_ticks_per_second();
                usage.memory_peak_bytes += peak_kib(&read("status")).unwrap_or_default() << 10;
            }
        }
        usage
    }
}

/// The time of a process and of its children that have ended, if it is in this group: fields 14 to 17 and field 5 of its `stat`.
fn ticks_in_group(stat: &str, group: u32) -> Option<u64> {
    // The name before them may contain anything.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let times = fields.get(11..15).filter(|_| fields[2].parse() == Ok(group))?;
    times.iter().map(|field| field.parse::<u64>().ok()).sum()
}

fn peak_kib(status: &str) -> Option<u64> {
    status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_processes_of_the_group_count() {
        let stat = "12 (a) b) S 1 40 40 0 -1 0 9 9 9 9 100 20 3 4 20 0";
        assert_eq!(
            (ticks_in_group(stat, 40), ticks_in_group(stat, 12), ticks_in_group("", 40)),
            (Some(127), None, None)
        );
    }
}
