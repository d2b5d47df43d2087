//! Finds the times in which this host machine stands still, without privileges.
//!
//! A thread sleeps in steps, and looks how late it wakes, as jHiccup does. The kernel counts for how long the thread has waited for a
//! processor, and that time is taken out. So a busy machine has no pauses, and neither has one on which another process is stopped.
//!
//! A hypervisor stops each processor at its own time, so each gets a thread. A thread misses a pause that begins while it waits for its
//! processor, so on a saturated machine it finds too few.

use std::io;
use std::ops::Range;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use qlab_os::clock::monotonic_ns;
use qlab_trace::ProcessorWaits;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// A pause, by the monotonic clock.
pub type Pause = Range<u64>;

/// How closely a thread watches.
#[derive(Clone, Copy, Debug)]
pub struct Resolution {
    /// The length of a sleep. A pause begins somewhere within one, so its length is known to half of this.
    pub step: Duration,
    /// A thread that is less late has seen no pause.
    pub late_min: Duration,
}

/// For the pauses that set tail latencies. A longer step would not measure one of 5 ms to within a fifth, and each step costs a wake-up.
const FINE: Resolution =
    Resolution { step: Duration::from_micros(1_800), late_min: Duration::from_millis(2) };
/// Most processors that are watched. On a large machine, some processor is paused most of the time, and few of these matter.
const CORES_MAX: usize = 4;

/// Watches the processors that the calling thread may use, until it is dropped.
#[derive(Debug)]
pub struct HostMeter(Vec<PauseMeter>);

/// The pauses of each processor that was watched, in order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CorePauses(pub Vec<Vec<Pause>>);

impl HostMeter {
    /// Starts the threads.
    pub fn start() -> io::Result<Self> {
        let allowed = sched_getaffinity(None)?;
        let cores = Vec::from_iter((0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)));
        let watched = cores.iter().step_by(cores.len().div_ceil(CORES_MAX));
        watched.map(|core| PauseMeter::start(FINE, Some(*core))).collect::<io::Result<_>>().map(Self)
    }

    /// As [`PauseMeter::since`]; `None` if the kernel does not count the waits of threads, so that each would look like a pause.
    pub fn since(&self, since_ns: u64) -> Option<CorePauses> {
        let are_counted = ProcessorWaits::of_this_thread().are_counted();
        are_counted.then(|| CorePauses(self.0.iter().map(|meter| meter.since(since_ns)).collect()))
    }
}

impl CorePauses {
    /// The pauses of all processors, in no order.
    pub fn all(&self) -> impl Iterator<Item = &Pause> {
        self.0.iter().flatten()
    }

    /// The paused time of the average processor, of which `counted_ns` gives the part of each pause.
    pub fn mean_ns(&self, counted_ns: impl Fn(&Pause) -> u64) -> u64 {
        self.all().map(counted_ns).sum::<u64>() / self.0.len().max(1) as u64
    }
}

/// A time, and where the pauses that have ended after it are to be sent.
type Question = (u64, Sender<Vec<Pause>>);

/// Watches until it is dropped.
#[derive(Debug)]
pub struct PauseMeter {
    questions: Sender<Question>,
}

impl PauseMeter {
    /// Starts the thread, on one processor or on any.
    pub fn start(resolution: Resolution, core: Option<usize>) -> io::Result<Self> {
        let (questions, asked) = mpsc::channel();
        let run = move || {
            if let Some(core) = core {
                let mut only = CpuSet::new();
                only.set(core);
                // If the processor has just been taken away, the thread watches another one.
                let _ = sched_setaffinity(None, &only);
            }
            watch(resolution, &asked);
        };
        std::thread::Builder::new().name("pauses".into()).spawn(run)?;
        Ok(Self { questions })
    }

    /// The pauses that have ended after this time, in order. It includes one that has only just ended.
    pub fn since(&self, since_ns: u64) -> Vec<Pause> {
        let (answer, answered) = mpsc::channel();
        self.questions.send((since_ns, answer)).expect("the thread ends only with the meter");
        answered.recv().expect("the thread answers every question")
    }
}

fn watch(resolution: Resolution, asked: &Receiver<Question>) {
    let (waits, mut pauses) = (ProcessorWaits::of_this_thread(), Vec::<Pause>::new());
    let mut last = Reading::now(&waits);
    loop {
        let question = asked.recv_timeout(resolution.step);
        let mut now = Reading::now(&waits);
        // A wait between the two parts of a reading would look like a pause.
        while resolution.length_ns(last, now).is_some() && waits.total_ns() != now.waited_ns {
            now = Reading::now(&waits);
        }
        if let Some(length_ns) = resolution.length_ns(last, now) {
            // After a pause all threads want to run, so that is when this one waits.
            let end_ns = monotonic_ns().saturating_sub(now.waited_ns - last.waited_ns);
            add(&mut pauses, end_ns.saturating_sub(length_ns)..end_ns);
        }
        last = now;
        match question {
            Ok((since_ns, answer)) => {
                let first = pauses.partition_point(|pause| pause.end <= since_ns);
                let _ = answer.send(pauses[first..].to_vec());
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
    }
}

/// Adds the part of a pause that follows the earlier ones. Its end is an estimate, and can lie before theirs.
fn add(pauses: &mut Vec<Pause>, pause: Pause) {
    let start = pause.start.max(pauses.last().map_or(0, |last| last.end));
    if start < pause.end {
        pauses.push(start..pause.end);
    }
}

#[derive(Clone, Copy)]
struct Reading {
    waited_ns: u64,
    /// Unlike the monotonic clock, it goes on while the machine sleeps.
    since_boot: Duration,
}

impl Reading {
    fn now(waits: &ProcessorWaits) -> Self {
        let waited_ns = waits.total_ns();
        Self {
            waited_ns,
            since_boot: Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default(),
        }
    }
}

impl Resolution {
    /// The length of the pause between two readings; `None` if there was none.
    fn length_ns(self, last: Reading, now: Reading) -> Option<u64> {
        let waited = Duration::from_nanos(now.waited_ns - last.waited_ns);
        let late = (now.since_boot - last.since_boot).saturating_sub(self.step + waited);
        (late >= self.late_min).then(|| (late + self.step / 2).as_nanos() as u64)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use rustix::thread::sched_getcpu;

    use super::*;

    #[test]
    fn pauses_neither_overlap_nor_end_before_they_begin() {
        let mut pauses = Vec::new();
        [10..20, 15..30, 5..25, 40..50].into_iter().for_each(|pause| add(&mut pauses, pause));
        assert_eq!(pauses, [10..20, 20..30, 40..50]);
    }

    #[test]
    fn only_lateness_beyond_the_wait_for_a_processor_is_a_pause() {
        let length_us = |passed_us, waited_us: u64| {
            let last = Reading { waited_ns: 7, since_boot: Duration::ZERO };
            let now =
                Reading { waited_ns: 7 + 1_000 * waited_us, since_boot: Duration::from_micros(passed_us) };
            FINE.length_ns(last, now).map(|ns| ns / 1_000)
        };
        assert_eq!([length_us(1_860, 0), length_us(3_700, 0), length_us(41_000, 39_000)], [None; 3]);
        assert_eq!([length_us(5_900, 0), length_us(53_900, 3_000)], [Some(5_000), Some(50_000)]);
    }

    /// The meter has the lowest priority on a busy processor, so it waits most of the time.
    #[test]
    fn a_program_that_keeps_the_processor_busy_is_no_pause() {
        let mut core = CpuSet::new();
        core.set(sched_getcpu());
        sched_setaffinity(None, &core).unwrap();
        let is_done = AtomicBool::new(false);
        let watch = || {
            rustix::process::nice(19).unwrap();
            let meter = HostMeter::start().unwrap();
            let (waits, start_ns) = (ProcessorWaits::of_this_thread(), monotonic_ns());
            while waits.total_ns() < 500_000_000 {
                std::hint::spin_loop();
            }
            let paused_ns: u64 = meter.since(0).unwrap().mean_ns(|pause| pause.end - pause.start);
            is_done.store(true, Ordering::Relaxed);
            paused_ns as f64 / (monotonic_ns() - start_ns) as f64
        };
        std::thread::scope(|scope| {
            let watcher = scope.spawn(watch);
            while !is_done.load(Ordering::Relaxed) && !watcher.is_finished() {
                std::hint::spin_loop();
            }
            let share = watcher.join().unwrap();
            assert!(share < 0.5, "{share}");
        });
    }
}
