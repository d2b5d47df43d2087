//! What the processor, the kernel and the disk of this host machine take, for predictions. The probes are plain loops of system calls, and
//! run no protocol.
//!
//! A short pass through the probes is repeated until its figures are stable. Each figure is the median of the passes.

mod chore;
mod disk;
mod passes;
mod processor;
pub mod reference;
mod sockets;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use qlab_os::clock::monotonic_ns;
use qlab_os::model::Times;

use self::chore::Chore;
pub use self::disk::DiskTime;
pub use self::passes::Found;
use self::passes::{Pass, until_stable};
pub use self::processor::{Processor, Work};
use crate::cores::Cores;

/// The times by which a distribution is described. The slowest half percent, which has the pauses of the machine, is not among them.
const QUANTILES: usize = 100;

/// A short probe that takes so much longer than the fastest was interrupted.
const PAUSE_NS: u64 = 300_000;

/// Probes these processors, with files in `dir`. The result lacks what cannot be measured, such as waking an idle core where there is only
/// one. Its costs are those of the mean speed that a core has meanwhile, beside another busy one.
pub fn processor(dir: &Path, cores: &[usize]) -> io::Result<Found<Work>> {
    crate::echo::with_load(|echo| {
        let mut speeds_ns = vec![reference::mean_ns(echo)?];
        let mut found = until_stable(&[Work::Send, Work::Receive], || {
            let (mut pass, before_ns) = (Pass::default(), speeds_ns[speeds_ns.len() - 1]);
            sockets::probe(cores, &mut pass)?;
            let after_ns = reference::mean_ns(echo)?;
            disk::probe_work(dir, cores, &mut pass)?;
            speeds_ns.push(after_ns);
            // Each pass meets another speed of the machine.
            Ok(pass.scaled(speeds_ns[0] / f64::midpoint(before_ns, after_ns), |work| !work.is_delay()))
        })?;
        let mean_ns = speeds_ns.iter().sum::<f64>() / speeds_ns.len() as f64;
        found.scale(mean_ns / speeds_ns[0], |work| !work.is_delay());
        found.insert(Work::ReferenceWork, mean_ns);
        Ok(found)
    })
}

/// Probes the disk of `dir`. The result has every figure.
pub fn disk(dir: &Path) -> io::Result<Found<DiskTime>> {
    let mut probe = disk::Probe::new(dir)?;
    until_stable(&[DiskTime::Sync, DiskTime::Megabyte], || probe.pass())
}

/// The distribution with this median and this p99. It is log-logistic: its tail falls slowly, as those of disks and schedulers do.
pub fn with_tail(median_ns: u64, p99_ns: u64) -> Times {
    let shape = (p99_ns.max(median_ns) as f64 / median_ns.max(1) as f64).log(99.0);
    distribution(|share| (median_ns as f64 * (share / (1.0 - share)).powf(shape)) as u64)
}

fn timed<T>(work: impl FnOnce() -> io::Result<T>) -> io::Result<u64> {
    let began_ns = monotonic_ns();
    work().map(|_| monotonic_ns() - began_ns)
}

/// Takes samples for so many milliseconds, and at least one.
fn sample<T>(time_ms: u64, mut take: impl FnMut() -> io::Result<T>) -> io::Result<Vec<T>> {
    let (until_ns, mut samples) = (monotonic_ns() + time_ms * 1_000_000, Vec::new());
    while samples.is_empty() || monotonic_ns() < until_ns {
        samples.push(take()?);
    }
    Ok(samples)
}

fn times(samples: impl IntoIterator<Item = u64>) -> Times {
    let mut all = Times(Vec::from_iter(samples));
    all.0.sort_unstable();
    distribution(|share| all.quantile_ns(share))
}

/// The distribution that has these quantiles.
fn distribution(quantile_ns: impl Fn(f64) -> u64) -> Times {
    Times((0..QUANTILES).map(|place| quantile_ns((place as f64 + 0.5) / QUANTILES as f64)).collect())
}

/// The same for times of microseconds, without those in which another program or the hypervisor had the processor.
fn quiet_times(samples: impl IntoIterator<Item = u64>) -> Times {
    let all = times(samples);
    times(all.0.iter().copied().filter(|time_ns| *time_ns <= all.0[0] + PAUSE_NS))
}

fn mean_ns(times: &Times) -> f64 {
    times.0.iter().sum::<u64>() as f64 / times.0.len() as f64
}

/// The line through the times of a small and a large call: the time of a call, and that of a kilobyte.
fn line(sizes: [usize; 2], [small_ns, large_ns]: [f64; 2]) -> [f64; 2] {
    let byte_ns = (large_ns - small_ns) / (sizes[1] - sizes[0]) as f64;
    [small_ns - byte_ns.max(0.0) * sizes[0] as f64, 1e3 * byte_ns]
}

/// Runs a probe on the first core, while `serve` is repeated on the second.
fn beside<T: Send>(
    cores: [usize; 2],
    probe: impl FnOnce() -> io::Result<T> + Send,
    mut serve: impl FnMut() + Send,
) -> io::Result<T> {
    let is_over = AtomicBool::new(false);
    let pin = |side: usize| Cores::of(&cores[side..=side]).pin().map_err(io::Error::other);
    std::thread::scope(|scope| {
        let server = scope.spawn(|| {
            pin(1).map(|()| {
                while !is_over.load(SeqCst) {
                    serve();
                }
            })
        });
        let result = scope.spawn(|| pin(0).and_then(|()| probe())).join();
        is_over.store(true, SeqCst);
        server.join().expect("a probe does not panic").and(result.expect("a probe does not panic"))
    })
}
