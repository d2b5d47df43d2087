//! Processor time, as used by this program with its replicas, or by anything else.

use std::fs;

use rustix::process::getpid;

use crate::common::cores::Cores;
use crate::common::machine::CpuTicks;

/// Share of the host machine's processor time used by other programs above which it counts as busy.
pub const FOREIGN_SHARE_MAX: f64 = 0.05;

/// Ticks that may be counted as foreign by mistake, because the times of processes are rounded.
const ROUNDING_TICKS: u64 = 10;

/// Processor time since the host machine started, in ticks.
#[derive(Clone, Copy, Debug)]
pub struct ProcessorTime {
    /// Of the processors that this program may use.
    machine: CpuTicks,
    /// Of this process and its children, including children that have ended.
    own: u64,
}

impl ProcessorTime {
    /// Reads the present values; `None` if the kernel does not provide them. The processes `members` count as this program's.
    pub fn read(members: &[i32]) -> Option<Self> {
        let machine = CpuTicks::of_processors(&fs::read_to_string("/proc/stat").ok()?, &Cores::allowed())?;
        let stats = fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| {
            entry.file_name().to_str()?.parse::<u32>().ok()?;
            // A process may end at any time.
            ProcessTicks::parse(&fs::read_to_string(entry.path().join("stat")).ok()?)
        });
        let me = getpid().as_raw_pid();
        let own = stats
            .filter(|process| process.id == me || process.parent == me || members.contains(&process.id))
            .map(|process| process.ticks);
        Some(Self { machine, own: own.sum() })
    }

    /// The share of all processor time since `start` that the hypervisor withheld.
    pub fn stolen_share_since(self, start: Self) -> Option<f64> {
        self.machine.steal_fraction_since(start.machine)
    }

    /// The share of all processor time since `start` that other programs used, or the hypervisor. Time in interrupts is left out:
    /// some kernels count it for the interrupted process, and others do not.
    pub fn foreign_share_since(self, start: Self) -> Option<f64> {
        let total = self.machine.total.checked_sub(start.machine.total).filter(|ticks| *ticks > 0)?;
        let busy = self.machine.busy.saturating_sub(start.machine.busy);
        let own = self.own.saturating_sub(start.own) + ROUNDING_TICKS;
        Some(busy.saturating_sub(own) as f64 / total as f64)
    }
}

/// Processor time of a process, from its `stat`.
#[derive(Debug, PartialEq, Eq)]
struct ProcessTicks {
    id: i32,
    parent: i32,
    /// Of itself and of its children that have ended.
    ticks: u64,
}

impl ProcessTicks {
    /// `id (name) state parent …`: times are fields 14 to 17.
    fn parse(stat: &str) -> Option<Self> {
        let (id, rest) = stat.split_once(' ')?;
        let fields: Vec<&str> = rest.rsplit_once(") ")?.1.split(' ').collect();
        let times = fields.get(11..15)?.iter().map(|field| field.parse::<u64>().ok());
        let ticks = times.sum::<Option<u64>>()?;
        Some(Self { id: id.parse().ok()?, parent: fields.get(1)?.parse().ok()?, ticks })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parent_and_the_times_of_a_process_are_parsed() {
        let stat = "71 (a) b) S 9 71 71 0 -1 4194560 108 0 0 0 100 20 3 4 20 0 1 0 53 2498560 388\n";
        assert_eq!(ProcessTicks::parse(stat), Some(ProcessTicks { id: 71, parent: 9, ticks: 127 }));
        assert_eq!(ProcessTicks::parse("71 (a) S 9"), None);
    }

    #[test]
    fn processor_time_of_other_programs_is_foreign() {
        let at = |total, busy, own| {
            let machine = CpuTicks { total, busy, stolen: 0 };
            ProcessorTime { machine, own }
        };
        assert_eq!(at(300, 250, 80).foreign_share_since(at(100, 100, 40)), Some(0.5));
        assert_eq!(at(300, 250, 300).foreign_share_since(at(100, 100, 40)), Some(0.0));
        assert_eq!(at(100, 100, 40).foreign_share_since(at(100, 100, 40)), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn processor_time_of_this_process_is_its_own() {
        let start = ProcessorTime::read(&[]).unwrap();
        let mut sum = 0_u64;
        while ProcessorTime::read(&[]).unwrap().own < start.own + 5 {
            sum = std::hint::black_box(sum + 1);
        }
        assert!(ProcessorTime::read(&[]).unwrap().machine.total > start.machine.total);
    }
}
