//! The times and the costs of writes and syncs, with the system calls that a journal makes.

use std::io;
use std::path::Path;
use std::time::Duration;

use qlab_journal::{BLOCK_BYTES, Disk as _, FileDisk};
use qlab_os::clock::{monotonic_ns, thread_cpu_ns};
use qlab_os::model::{Costs, Disk, Times};

use super::{Chore, beside, cost, mean_ns, sample, timed, times};
use crate::clock::wait;

/// Bytes of a small and of a large write.
const SIZES: [usize; 2] = [BLOCK_BYTES, 256 << 10];
/// Size of a file. Writes begin again at its start when they reach its end.
const FILE_BYTES: u64 = 32 << 20;
/// Size of the part that is written again and again.
const REWRITTEN_BYTES: usize = 1 << 20;
/// Threads that sync at once, to find the disk's syncs per second.
const WRITERS: usize = 6;
/// Beside other work, so many syncs alternate with such a pause.
const SYNCS_IN_A_ROW: u64 = 8;
const PAUSE: Duration = Duration::from_millis(1);
const SEGMENT: u64 = 1;

/// Describes the disk of `dir`, and completes `costs`.
pub(super) fn probe(dir: &Path, cores: &[usize], costs: &mut Costs) -> io::Result<Disk> {
    let [cached_small, cached_large] = SIZES.map(|bytes| Writer::new(dir, false)?.repeat(bytes, 5));
    costs.cached_write = cost(SIZES, [cached_small?.cpu_ns, cached_large?.cpu_ns]);
    let rewritten = Writer::rewriting(dir)?.repeat(SIZES[0], 80)?;
    let [small, large] = SIZES.map(|bytes| Writer::new(dir, true)?.repeat(bytes, 50));
    let (small, large) = (small?, large?);
    let crowded = std::thread::scope(|scope| {
        let writers: Vec<_> = (0..WRITERS).map(|_| Writer::rewriting(dir)).collect();
        let threads = Vec::from_iter(writers.into_iter().map(|it| scope.spawn(|| it?.repeat(SIZES[0], 60))));
        threads
            .into_iter()
            .map(|it| it.join().expect("a probe does not panic"))
            .collect::<io::Result<Vec<_>>>()
    })?;
    costs.synced_write = cost(SIZES, [small.cpu_ns, large.cpu_ns]);
    costs.synced_write.call_ns =
        (displaced_ns(dir, cores)?.max(rewritten.cpu_ns) - 2.0 * costs.switch_ns as f64).max(0.0);
    costs.synced_write.refill_ns = costs.send.refill_ns;
    let mut writer = Writer::rewriting(dir)?;
    let rested = times(sample(50, || {
        wait(Duration::from_nanos(Disk::REST_NS));
        timed(|| writer.write(0, &[0x5A; BLOCK_BYTES]))
    })?);
    let [rewritten_ns, small_ns, large_ns, rested_ns] =
        [&rewritten.times, &small.times, &large.times, &rested].map(|it| it.quantile_ns(0.5) as f64);
    // The floor is for a disk whose syncs vary by more than a large write takes.
    let transfer_ns = (large_ns - small_ns).max(large_ns / 10.0);
    Ok(Disk {
        allocation_ns: (small_ns - rewritten_ns) as u64,
        waking_ns: (rested_ns - rewritten_ns) as u64,
        is_serial: true,
        syncs_per_s: crowded.iter().map(|it| 1e9 / mean_ns(&it.times)).sum::<f64>().max(1e9 / rewritten_ns),
        bytes_per_s: (SIZES[1] - SIZES[0]) as f64 * 1e9 / transfer_ns,
        sync: rewritten.times,
    })
}

/// The processor time that a sync takes from other work. Interrupts and the kernel's own threads make that more than its thread is charged.
fn displaced_ns(dir: &Path, cores: &[usize]) -> io::Result<f64> {
    let Some(&core) = cores.last() else { return Ok(0.0) };
    let (mut writer, mut chore, mut chores) = (Writer::rewriting(dir)?, Chore::new(), Vec::new());
    let sync = || {
        // The other work runs undisturbed meanwhile.
        wait(PAUSE);
        let began_ns = monotonic_ns();
        (0..SYNCS_IN_A_ROW)
            .try_for_each(|_| writer.write(0, &[0x5A; BLOCK_BYTES]))
            .map(|()| began_ns..monotonic_ns())
    };
    let spans = beside(
        [core; 2],
        || sample(80, sync),
        || {
            if chores.is_empty() {
                // This applies to the calling thread alone.
                let _ = rustix::process::setpriority_process(None, 19);
            }
            chores.push((monotonic_ns(), chore.run_ns()));
        },
    )?;
    let lost_ns = |span: &std::ops::Range<u64>| {
        let [paused, first, end] = [span.start - PAUSE.as_nanos() as u64, span.start, span.end]
            .map(|at_ns| chores.partition_point(|it| it.0 < at_ns));
        let usual_ns = times(chores[paused..first].iter().map(|it| it.1)).quantile_ns(0.5);
        (span.end - span.start).saturating_sub((end - first) as u64 * usual_ns) / SYNCS_IN_A_ROW
    };
    Ok(times(spans.iter().map(lost_ns)).quantile_ns(0.5) as f64)
}

/// A file in a temporary folder.
struct Writer {
    disk: FileDisk,
    is_synced: bool,
    end: u64,
    _dir: tempfile::TempDir,
}

/// What each of many writes took.
struct Writes {
    times: Times,
    cpu_ns: f64,
}

impl Writer {
    fn new(parent: &Path, is_synced: bool) -> io::Result<Self> {
        let dir = tempfile::tempdir_in(parent)?;
        let disk = FileDisk::open(dir.path())?;
        let mut disk = if is_synced { disk.bypassing_cache() } else { disk };
        disk.reserve(SEGMENT, FILE_BYTES)?;
        Ok(Self { disk, is_synced, end: FILE_BYTES, _dir: dir })
    }

    /// One whose blocks have all been written before.
    fn rewriting(parent: &Path) -> io::Result<Self> {
        let mut writer = Self { end: REWRITTEN_BYTES as u64, ..Self::new(parent, true)? };
        writer.repeat(REWRITTEN_BYTES, 0).map(|_| writer)
    }

    fn write(&mut self, offset: u64, contents: &[u8]) -> io::Result<()> {
        self.disk.write_at(SEGMENT, offset, contents)?;
        if self.is_synced { self.disk.sync_data(SEGMENT) } else { Ok(()) }
    }

    fn repeat(&mut self, bytes: usize, time_ms: u64) -> io::Result<Writes> {
        let (contents, mut offset, began_ns) = (vec![0x5A; bytes], 0, thread_cpu_ns());
        let mut write =
            || self.write(offset, &contents).map(|()| offset = (offset + bytes as u64) % self.end);
        let samples = sample(time_ms, || timed(&mut write))?;
        Ok(Writes {
            cpu_ns: (thread_cpu_ns() - began_ns) as f64 / samples.len() as f64,
            times: times(samples),
        })
    }
}
