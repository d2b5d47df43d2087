//! Processor time, as used by this program with its replicas, or by anything else.

use std::{collections::BTreeMap, fs, time::Duration};

use rustix::process::getpid;

use crate::common::clock::Stopwatch;
use crate::common::cores::Cores;
use crate::common::machine::CpuTicks;

/// Share of the host machine's processor time used by other programs above which it counts as busy.
pub const FOREIGN_SHARE_MAX: f64 = 0.05;

/// Length of the probe of a hypervisor. The kernel counts in ticks of 10 ms.
const PROBE_TIME: Duration = Duration::from_millis(250);

/// Ticks that may be counted as foreign by mistake, because the times of processes are rounded.
const ROUNDING_TICKS: u64 = 10;

/// Processor time since the host machine started, in ticks.
#[derive(Debug)]
pub struct ProcessorTime {
    /// Of the processors that this program may use.
    machine: CpuTicks,
    /// Of this process and its descendants, including those that have ended.
    own: u64,
    /// Of each other process, by its id; `None` if some are hidden, as in a container.
    others: Option<BTreeMap<i32, u64>>,
    /// Those of the others that are threads of the kernel.
    kernel: Vec<i32>,
}

impl ProcessorTime {
    /// Reads the present values; `None` if the kernel does not provide them. The processes `members` count as this program's.
    pub fn read(members: &[i32]) -> Option<Self> {
        let machine = CpuTicks::of_processors(&fs::read_to_string("/proc/stat").ok()?, &Cores::allowed())?;
        let me = getpid().as_raw_pid();
        let all = Vec::from_iter(ProcessTicks::all());
        let parents = BTreeMap::from_iter(all.iter().map(|process| (process.id, process.parent)));
        // Numbers that were reused during the reading could form a circle.
        let descends = |id| {
            std::iter::successors(Some(id), |id| parents.get(id).copied()).take(all.len()).any(|id| id == me)
        };
        let (own, others): (Vec<_>, Vec<_>) =
            all.iter().partition(|process| descends(process.id) || members.contains(&process.id));
        let kernel = Vec::from_iter(
            others.iter().filter(|process| process.is_kernel_thread).map(|process| process.id),
        );
        // Whatever hides processes also hides the threads of the kernel.
        let sees_all = !kernel.is_empty();
        Some(Self {
            machine,
            own: own.iter().map(|process| process.ticks).sum(),
            others: sees_all.then(|| others.iter().map(|process| (process.id, process.ticks)).collect()),
            kernel,
        })
    }

    /// Leaves out the threads of the kernel, which also work for this program.
    #[must_use]
    pub fn without_kernel(mut self) -> Self {
        self.others.iter_mut().for_each(|others| others.retain(|id, _| !self.kernel.contains(id)));
        self
    }

    /// The share of all processor time since `start` that the hypervisor withheld.
    pub fn stolen_share_since(&self, start: &Self) -> Option<f64> {
        self.machine.steal_fraction_since(start.machine)
    }

    /// The share of all processor time since `start` that other programs used, or the hypervisor. Time in interrupts is left out:
    /// some kernels count it for the interrupted process, and others do not.
    ///
    /// Many kernels sample a processor's busy time at their timer, and overrate a load with the same period. They measure the times of
    /// processes, so those limit the result. They cannot replace it, because they include processors that this program does not use.
    pub fn foreign_share_since(&self, start: &Self) -> Option<f64> {
        let total = self.machine.total.checked_sub(start.machine.total).filter(|ticks| *ticks > 0)?;
        let busy = self.machine.busy.saturating_sub(start.machine.busy);
        let own = self.own.saturating_sub(start.own) + ROUNDING_TICKS;
        let stolen = self.machine.stolen.saturating_sub(start.machine.stolen);
        // Stolen time is added last: interrupts that count for this program must not make up for it.
        let sampled = busy.saturating_sub(stolen + own);
        let others = self.others_since(start).map_or(sampled, |measured| measured.min(sampled));
        Some((others + stolen) as f64 / total as f64)
    }

    /// The time of other processes since `start`. One that has ended counts if its parent waited for it.
    fn others_since(&self, start: &Self) -> Option<u64> {
        let (now, before) = (self.others.as_ref()?, start.others.as_ref()?);
        Some(now.iter().map(|(id, ticks)| ticks.saturating_sub(*before.get(id).unwrap_or(&0))).sum())
    }
}

/// The share of the processor time that a hypervisor withholds while all allowed processors only compute. A load
/// that often sleeps and syncs makes it withhold more, and that is no fault of the machine.
pub(crate) fn probe_stolen_share() -> f64 {
    let allowed = Cores::allowed();
    let read = || CpuTicks::of_processors(&fs::read_to_string("/proc/stat").ok()?, &allowed);
    let (start, since) = (read(), Stopwatch::start());
    std::thread::scope(|scope| {
        for _ in 0..allowed.len() {
            scope.spawn(|| while since.elapsed() < PROBE_TIME {});
        }
    });
    read().zip(start).and_then(|(now, start)| now.steal_fraction_since(start)).unwrap_or(0.0)
}

/// Processor time of a process, from its `stat`.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ProcessTicks {
    pub(super) id: i32,
    parent: i32,
    pub(super) group: u32,
    is_kernel_thread: bool,
    /// Of itself and of its children that have ended.
    pub(super) ticks: u64,
}

impl ProcessTicks {
    /// `PF_KTHREAD` of Linux.
    const KERNEL_THREAD: u32 = 0x0020_0000;

    /// Those of all processes that can be seen.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(|entry| {
            entry.file_name().to_str()?.parse::<u32>().ok()?;
            // A process may end at any time.
            Self::parse(&fs::read_to_string(entry.path().join("stat")).ok()?)
        })
    }

    /// `id (name) state parent group …`: flags are field 9, and times are fields 14 to 17.
    fn parse(stat: &str) -> Option<Self> {
        let (id, rest) = stat.split_once(' ')?;
        let fields: Vec<&str> = rest.rsplit_once(") ")?.1.split(' ').collect();
        let times = fields.get(11..15)?.iter().map(|field| field.parse::<u64>().ok());
        let ticks = times.sum::<Option<u64>>()?;
        let is_kernel_thread = fields.get(6)?.parse::<u32>().ok()? & Self::KERNEL_THREAD != 0;
        let (parent, group) = (fields[1].parse().ok()?, fields[2].parse().ok()?);
        Some(Self { id: id.parse().ok()?, parent, group, is_kernel_thread, ticks })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parent_the_group_and_the_times_of_a_process_are_parsed() {
        let stat = "71 (a) b) S 9 40 71 0 -1 4194560 108 0 0 0 100 20 3 4 20 0 1 0 53 2498560 388\n";
        assert_eq!(
            ProcessTicks::parse(stat),
            Some(ProcessTicks { id: 71, parent: 9, group: 40, is_kernel_thread: false, ticks: 127 })
        );
        assert!(
            ProcessTicks::parse("2 (kthreadd) S 0 0 0 0 -1 2129984 0 0 0 0 1 0 0 0 20")
                .unwrap()
                .is_kernel_thread
        );
        assert_eq!(ProcessTicks::parse("71 (a) S 9"), None);
    }

    #[test]
    fn processor_time_of_other_programs_is_foreign() {
        let at = |total, busy, own| {
            let machine = CpuTicks { total, busy, stolen: 0 };
            ProcessorTime { machine, own, others: None, kernel: Vec::new() }
        };
        assert_eq!(at(300, 250, 80).foreign_share_since(&at(100, 100, 40)), Some(0.5));
        assert_eq!(at(300, 250, 300).foreign_share_since(&at(100, 100, 40)), Some(0.0));
        assert_eq!(at(100, 100, 40).foreign_share_since(&at(100, 100, 40)), None);
    }

    #[test]
    fn a_load_that_is_awake_at_every_sample_is_not_foreign_and_hides_nothing() {
        let at = |total, busy, stolen, others: &[(i32, u64)]| ProcessorTime {
            machine: CpuTicks { total, busy, stolen },
            own: 0,
            others: Some(others.iter().copied().collect()),
            kernel: vec![2],
        };
        let start = at(0, 0, 0, &[(1, 7), (2, 900)]);
        let foreign =
            |stolen, others: &[_]| at(200, 110, stolen, others).foreign_share_since(&start).unwrap();
        assert_eq!(foreign(0, &[(1, 7), (2, 900)]), 0.0);
        assert_eq!(foreign(20, &[(1, 7), (2, 900)]), 0.1, "the hypervisor");
        assert_eq!(foreign(0, &[(1, 27), (3, 30)]), 0.25, "one process ran, one ended and one began");
        assert_eq!(foreign(0, &[(1, 800)]), 0.5, "it ran on other CPUs, too");
        let with_syncs = at(200, 110, 0, &[(1, 27), (2, 950)]);
        assert_eq!(with_syncs.without_kernel().foreign_share_since(&start), Some(0.1));
    }

    #[test]
    fn stolen_time_is_foreign_whatever_this_program_used() {
        let at = |total, busy, stolen, own| ProcessorTime {
            machine: CpuTicks { total, busy, stolen },
            own,
            others: None,
            kernel: Vec::new(),
        };
        assert_eq!(at(200, 170, 20, 180).foreign_share_since(&at(0, 0, 0, 0)), Some(0.1));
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
