//! The times and the costs of writes and syncs, with the system calls that a journal makes.

use std::io;
use std::path::Path;
use std::time::Duration;

use qlab_journal::{BLOCK_BYTES, Disk as _, FileDisk};
use qlab_os::clock::{monotonic_ns, thread_cpu_ns};
use qlab_os::model::{Disk, Times};
use serde::{Deserialize, Serialize};

use super::{Chore, Pass, Work, beside, line, mean_ns, sample, timed, times};
use crate::clock::wait;

/// Bytes of a small and of a large write.
const SIZES: [usize; 2] = [BLOCK_BYTES, 256 << 10];
/// Size of a file. Writes begin again at its start when they reach its end.
const FILE_BYTES: u64 = 32 << 20;
/// Size of the part that is written again and again.
const REWRITTEN_BYTES: usize = 256 << 10;
/// Threads that sync at once, to find the disk's syncs per second.
const WRITERS: usize = 6;
/// Beside other work, so many syncs alternate with such a pause.
const SYNCS_IN_A_ROW: u64 = 8;
const PAUSE: Duration = Duration::from_millis(1);
const SEGMENT: u64 = 1;
/// The least share of a write that a difference between two writes is taken for. A disk's syncs may vary by more than it.
const DIFFERENCE_SHARE_MIN: f64 = 0.02;

/// What takes time in a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DiskTime {
    /// The median of writing and syncing a block.
    Sync,
    /// Its p99.
    SyncP99,
    /// What a new block adds.
    Allocation,
    /// What a rest of the disk adds.
    Waking,
    /// The time between the syncs of many writers.
    Turn,
    /// Writing a megabyte.
    Megabyte,
}

/// The files that all passes write.
pub(super) struct Probe {
    /// Each writes new blocks of one of the [`SIZES`].
    appenders: [Writer; 2],
    rewriters: Vec<Writer>,
}

impl Probe {
    pub(super) fn new(dir: &Path) -> io::Result<Self> {
        let rewriters = (0..WRITERS).map(|_| Writer::rewriting(dir)).collect::<io::Result<_>>()?;
        Ok(Self { appenders: [Writer::new(dir, true)?, Writer::new(dir, true)?], rewriters })
    }

    pub(super) fn pass(&mut self) -> io::Result<Pass<DiskTime>> {
        let rewritten = self.rewriters[0].repeat(SIZES[0], 25)?;
        let (small, large) =
            (self.appenders[0].repeat(SIZES[0], 12)?, self.appenders[1].repeat(SIZES[1], 12)?);
        let crowded = std::thread::scope(|scope| {
            let threads =
                Vec::from_iter(self.rewriters.iter_mut().map(|it| scope.spawn(|| it.repeat(SIZES[0], 15))));
            threads
                .into_iter()
                .map(|it| it.join().expect("a probe does not panic"))
                .collect::<io::Result<Vec<_>>>()
        })?;
        let rested = times(sample(15, || {
            wait(Duration::from_nanos(Disk::REST_NS));
            timed(|| self.rewriters[0].write(0, &[0x5A; BLOCK_BYTES]))
        })?);
        let [sync_ns, small_ns, large_ns, rested_ns] =
            [&rewritten.times, &small.times, &large.times, &rested]
                .map(|it| it.quantile_ns(0.5).max(1000) as f64);
        let beyond = |time_ns: f64, less_ns: f64| (time_ns - less_ns).max(DIFFERENCE_SHARE_MIN * time_ns);
        let crowded_per_ns: f64 = crowded.iter().map(|it| mean_ns(&it.times).recip()).sum();
        let mut pass = Pass::default();
        pass.note(
            [DiskTime::Sync, DiskTime::SyncP99],
            [sync_ns, sync_ns.max(rewritten.times.quantile_ns(0.985) as f64)],
        );
        pass.note(
            [DiskTime::Allocation, DiskTime::Waking],
            [small_ns, rested_ns].map(|ns| beyond(ns, sync_ns)),
        );
        pass.note([DiskTime::Turn], [sync_ns.min(crowded_per_ns.recip())]);
        pass.note([DiskTime::Megabyte], [beyond(large_ns, small_ns) * 1e6 / (SIZES[1] - SIZES[0]) as f64]);
        Ok(pass)
    }
}

/// The processor time of writes to the disk of `dir`.
pub(super) fn probe_work(dir: &Path, cores: &[usize], pass: &mut Pass<Work>) -> io::Result<()> {
    let cpu_ns = |is_synced, time_ms| {
        let [small, large] = SIZES.map(|bytes| Writer::new(dir, is_synced)?.repeat(bytes, time_ms));
        io::Result::Ok(line(SIZES, [small?.cpu_ns, large?.cpu_ns]))
    };
    pass.note([Work::CachedWrite, Work::CachedWritePerKb], cpu_ns(false, 2)?);
    let ([_, per_kb_ns], mut writer) = (cpu_ns(true, 8)?, Writer::rewriting(dir)?);
    let call_ns = writer.repeat(SIZES[0], 8)?.cpu_ns.max(displaced_ns(writer, cores)?);
    // The model adds the two waits by itself.
    pass.note(
        [Work::SyncedWrite, Work::SyncedWritePerKb],
        [call_ns - 2.0 * pass.sum_ns(&[Work::Switch]), per_kb_ns],
    );
    Ok(())
}

/// The processor time that a sync takes from other work. Interrupts and the kernel's own threads make that more than its thread is charged.
fn displaced_ns(mut writer: Writer, cores: &[usize]) -> io::Result<f64> {
    let Some(&core) = cores.last() else { return Ok(0.0) };
    let (mut chore, mut chores) = (Chore::new(), Vec::new());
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
        || sample(20, sync),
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
    /// Where the next write begins, and where writes begin again at the start.
    offset: u64,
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
        Ok(Self { disk, is_synced, offset: 0, end: FILE_BYTES, _dir: dir })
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
        let (contents, began_ns) = (vec![0x5A; bytes], thread_cpu_ns());
        let mut write = || {
            self.write(self.offset, &contents).map(|()| self.offset = (self.offset + bytes as u64) % self.end)
        };
        let samples = sample(time_ms, || timed(&mut write))?;
        Ok(Writes {
            cpu_ns: (thread_cpu_ns() - began_ns) as f64 / samples.len() as f64,
            times: times(samples),
        })
    }
}
