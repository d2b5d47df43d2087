//! What the kernel and the disk of this host machine take, for predictions. The probes are plain loops of system calls, and run no protocol.

mod chore;
mod disk;
mod sockets;

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use qlab_os::clock::monotonic_ns;
use qlab_os::model::{Cost, Costs, Disk, Times};

use self::chore::Chore;
use crate::cores::Cores;

/// The times by which a distribution is described. The slowest half percent, which has the pauses of the machine, is not among them.
const QUANTILES: usize = 100;

/// A short probe that takes so much longer than the fastest was interrupted.
const PAUSE_NS: u64 = 300_000;

/// Runs all probes on these processors, with files in `dir`.
pub fn probe(dir: &Path, cores: &[usize]) -> io::Result<(Costs, Disk)> {
    let mut costs = sockets::costs(cores)?;
    disk::probe(dir, cores, &mut costs).map(|disk| (costs, disk))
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
pub fn distribution(quantile_ns: impl Fn(f64) -> u64) -> Times {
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

/// The line through the times of a small and a large call.
fn cost(sizes: [usize; 2], [small_ns, large_ns]: [f64; 2]) -> Cost {
    let byte_ns = (large_ns - small_ns).max(0.0) / (sizes[1] - sizes[0]) as f64;
    Cost { call_ns: (small_ns - byte_ns * sizes[0] as f64).max(0.0), byte_ns, refill_ns: 0 }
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
