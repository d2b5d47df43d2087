//! The work of processes as Linux sees it, whatever program they run: the processor time of their threads, and their waits for a disk.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::{Stopwatch, wait};

/// Interval between two looks at the threads.
const LOOK_INTERVAL: Duration = Duration::from_millis(2);
/// Looks in a row that must find every thread asleep.
const QUIET_LOOKS: u32 = 3;
/// Ticks by which the difference of two readings of a process may be too high: each of its four times is rounded.
const ROUNDING_TICKS: u64 = 4;

/// The work of some replicas since the last reading.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effort {
    /// The time since that reading.
    pub elapsed_ns: u64,
    /// Processor time of all replicas together.
    pub cpu_ns: u64,
    /// The least time that the work needs: that of the busiest thread, of all processors together, or of the waits for a disk.
    pub needed_ns: u64,
    /// Whether the replicas were watched, and did not come to rest.
    pub goes_on: bool,
}

impl Effort {
    /// Adds the work on another host machine in the same time.
    #[must_use]
    pub fn beside(self, other: Self) -> Self {
        Self {
            elapsed_ns: self.elapsed_ns.max(other.elapsed_ns),
            cpu_ns: self.cpu_ns + other.cpu_ns,
            needed_ns: self.needed_ns.max(other.needed_ns),
            goes_on: self.goes_on || other.goes_on,
        }
    }

    /// Adds later work.
    #[must_use]
    pub const fn then(self, later: Self) -> Self {
        Self {
            elapsed_ns: self.elapsed_ns + later.elapsed_ns,
            cpu_ns: self.cpu_ns + later.cpu_ns,
            needed_ns: self.needed_ns + later.needed_ns,
            goes_on: later.goes_on,
        }
    }
}

/// Reads the effort of processes, and of those that they have started.
#[derive(Debug, Default)]
pub struct EffortMeter {
    since: Option<Stopwatch>,
    last: Look,
}

/// The threads at one moment.
#[derive(Debug, Default)]
struct Look {
    /// Processor time of each thread.
    threads_ns: BTreeMap<u32, u64>,
    /// That of the processes. It is coarse, but includes threads and children that have ended.
    ticks: u64,
    runs: bool,
    awaits_disk: bool,
}

impl EffortMeter {
    /// The effort since the last reading. With `patience`, it first waits at most so long for all threads to sleep.
    pub fn read(&mut self, processes: &[u32], patience: Option<Duration>) -> Effort {
        let (waited, ticks_before) = (Stopwatch::start(), self.last.ticks);
        let (mut threads_ns, mut disk, mut quiet_looks) = (BTreeMap::<u32, u64>::new(), Duration::ZERO, 0);
        loop {
            let (looked, look) = (Stopwatch::start(), Look::at(processes));
            for (thread, now_ns) in &look.threads_ns {
                *threads_ns.entry(*thread).or_default() +=
                    now_ns.saturating_sub(*self.last.threads_ns.get(thread).unwrap_or(&0));
            }
            quiet_looks = if look.runs || look.awaits_disk { 0 } else { quiet_looks + 1 };
            self.last = look;
            if patience.is_none_or(|patience| quiet_looks >= QUIET_LOOKS || waited.elapsed() >= patience) {
                break;
            }
            wait(LOOK_INTERVAL);
            if self.last.awaits_disk {
                disk += looked.elapsed();
            }
        }
        let seen_ns: u64 = threads_ns.values().sum();
        let ticks = self.last.ticks.saturating_sub(ticks_before + ROUNDING_TICKS * processes.len() as u64);
        let cpu_ns = seen_ns.max(ticks * 1_000_000_000 / rustix::param::clock_ticks_per_second());
        let processors = rustix::thread::sched_getaffinity(None).map_or(1, |allowed| allowed.count());
        let needs_ns = [cpu_ns / u64::from(processors), cpu_ns - seen_ns, disk.as_nanos() as u64];
        Effort {
            elapsed_ns: self
                .since
                .replace(Stopwatch::start())
                .map_or(0, |since| since.elapsed().as_nanos() as u64),
            cpu_ns,
            needed_ns: threads_ns.into_values().chain(needs_ns).max().unwrap_or_default(),
            goes_on: patience.is_some() && quiet_looks < QUIET_LOOKS,
        }
    }
}

impl Look {
    /// A thread may end at any time, and then has no files.
    fn at(processes: &[u32]) -> Self {
        let (mut look, mut processes) = (Self::default(), processes.to_vec());
        while let Some(process) = processes.pop() {
            let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
            look.ticks += from_state(&stat).skip(11).take(4).flat_map(str::parse::<u64>).sum::<u64>();
            for entry in fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
                let read = |name| fs::read_to_string(entry.path().join(name)).unwrap_or_default();
                match from_state(&read("stat")).next() {
                    Some("R") => look.runs = true,
                    Some("D") => look.awaits_disk = true,
                    _ => {}
                }
                let thread = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok());
                let time_ns = read("schedstat").split(' ').next().and_then(|time| time.parse::<u64>().ok());
                look.threads_ns.extend(thread.zip(time_ns));
                processes.extend(read("children").split(' ').flat_map(str::parse::<u32>));
            }
        }
        look
    }
}

/// The fields of a `stat` that follow the name.
fn from_state(stat: &str) -> impl Iterator<Item = &str> {
    stat.rsplit_once(") ").into_iter().flat_map(|(_, fields)| fields.split(' '))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    use rustix::process::{Pid, Signal, kill_process_group};

    use super::*;

    #[test]
    fn a_process_works_as_long_as_its_child_does() {
        let script = "(echo; while :; do :; done) & wait";
        let mut shell =
            Command::new("sh").args(["-c", script]).stdout(Stdio::piped()).process_group(0).spawn().unwrap();
        BufReader::new(shell.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        let (mut meter, group) = (EffortMeter::default(), Pid::from_child(&shell));
        let busy = meter.read(&[shell.id()], Some(Duration::from_millis(50)));
        kill_process_group(group, Signal::STOP).unwrap();
        let [stopping, stopped] = [(); 2].map(|()| meter.read(&[shell.id()], Some(Duration::from_secs(60))));
        kill_process_group(group, Signal::KILL).unwrap();
        shell.wait().unwrap();
        assert!(
            busy.goes_on && !stopping.goes_on && busy.then(stopping).needed_ns > 0,
            "{busy:?} {stopping:?}"
        );
        assert_eq!((stopped.cpu_ns, stopped.needed_ns), (0, 0));
    }
}
