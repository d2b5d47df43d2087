//! The measurements behind the doctor's checks.

use std::{
    fs::File,
    io::{self, Write},
    net::{Ipv4Addr, UdpSocket},
    os::unix::fs::FileExt,
    path::Path,
    time::Duration,
};

use hdrhistogram::Histogram;
use qlab_report::Quantiles;
use rustix::{
    process::{PidfdFlags, Resource, getpid, getrlimit, pidfd_open},
    time::{
        Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
        timerfd_settime,
    },
};

use crate::clock::Stopwatch;
use crate::pauses::{CorePauses, HostMeter};

/// Number of samples of a duration: the smallest that supports a 99th percentile.
const SAMPLES: u64 = 1000;
/// A probe ends after this time with the samples it has.
const PROBE_TIME_MAX: Duration = Duration::from_secs(5);
/// Bytes of one synced write.
const BLOCK_BYTES: usize = 4096;
/// Blocks of the file that is overwritten repeatedly.
const FILE_BLOCKS: usize = 1024;
/// For how long, and from how many threads, syncs try to cause pauses.
const PAUSES_TIME: Duration = Duration::from_secs(2);
const JOURNALS: usize = 3;
/// How far ahead a timer is set.
const TIMER_AHEAD: Duration = Duration::from_millis(1);

/// Opens a handle of this process, as is done for each replica.
pub fn process_handle() -> io::Result<()> {
    Ok(pidfd_open(getpid(), PidfdFlags::empty()).map(drop)?)
}

/// Datagrams in one system call: sent (GSO), received (GRO).
pub fn offload_segments() -> io::Result<(usize, usize)> {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
    let state = quinn_udp::UdpSocketState::new((&socket).into())?;
    Ok((state.max_gso_segments(), state.gro_segments()))
}

/// Times of overwriting 4 KiB and syncing them. The blocks have been written before, so that none is allocated during the
/// measurement, as in a journal.
pub fn fdatasync_ns(dir: &Path) -> io::Result<Quantiles> {
    let mut file = tempfile::tempfile_in(dir)?;
    let block = [0x5A; BLOCK_BYTES];
    (0..FILE_BLOCKS).try_for_each(|_| file.write_all(&block))?;
    file.sync_all()?;
    sample(|turn| {
        let watch = Stopwatch::start();
        write_synced(&file, &block, turn % FILE_BLOCKS)?;
        Ok(watch.elapsed())
    })
}

/// The median of a few such times, on one block.
pub fn quick_fdatasync_ns(dir: &Path) -> io::Result<u64> {
    let (file, mut times_ns) = (tempfile::tempfile_in(dir)?, [0; 7]);
    for time_ns in &mut times_ns {
        let watch = Stopwatch::start();
        write_synced(&file, &[0x5A; BLOCK_BYTES], 0)?;
        *time_ns = watch.elapsed().as_nanos() as u64;
    }
    times_ns.sort_unstable();
    Ok(times_ns[times_ns.len() / 2])
}

/// The pauses of this machine while threads sync as the journals of a cluster do, and the time for which it has watched.
pub fn pauses_under_syncs(dir: &Path) -> io::Result<(Option<CorePauses>, Duration)> {
    let (meter, watch) = (HostMeter::start()?, Stopwatch::start());
    let sync = || {
        let (file, mut turn) = (tempfile::tempfile_in(dir)?, 0);
        while watch.elapsed() < PAUSES_TIME {
            write_synced(&file, &[0x5A; BLOCK_BYTES], turn % FILE_BLOCKS)?;
            turn += 1;
        }
        io::Result::Ok(())
    };
    std::thread::scope(|scope| {
        let threads = [(); JOURNALS].map(|()| scope.spawn(sync));
        threads.into_iter().try_for_each(|thread| thread.join().expect("a sync does not panic"))
    })?;
    Ok((meter.since(0), watch.elapsed()))
}

fn write_synced(file: &File, block: &[u8], at: usize) -> io::Result<()> {
    file.write_all_at(block, (at * BLOCK_BYTES) as u64)?;
    file.sync_data()
}

/// How much later than requested a timer wakes a sleeping thread.
pub fn timer_lag_ns() -> io::Result<Quantiles> {
    let timer = timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?;
    let never = Timespec { tv_sec: 0, tv_nsec: 0 };
    let ahead = Timespec { tv_sec: 0, tv_nsec: i64::from(TIMER_AHEAD.subsec_nanos()) };
    sample(|_| {
        let watch = Stopwatch::start();
        timerfd_settime(
            &timer,
            TimerfdTimerFlags::empty(),
            &Itimerspec { it_interval: never, it_value: ahead },
        )?;
        rustix::io::read(&timer, &mut [0; 8])?;
        Ok(watch.elapsed().saturating_sub(TIMER_AHEAD))
    })
}

/// Collects durations until there are enough of them or the time is up.
pub(crate) fn sample(mut take: impl FnMut(usize) -> io::Result<Duration>) -> io::Result<Quantiles> {
    let longest_ns = 2 * PROBE_TIME_MAX.as_nanos() as u64;
    let mut times = Histogram::new_with_max(longest_ns, 3).expect("the bounds and the precision are valid");
    let watch = Stopwatch::start();
    while times.len() < SAMPLES && watch.elapsed() <= PROBE_TIME_MAX {
        times.saturating_record(take(times.len() as usize)?.as_nanos() as u64);
    }
    Ok(Quantiles::of(&times))
}

/// Descriptors that a process may hold; `None` is no limit.
pub fn open_files_max() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_takes_enough_samples_for_a_99th_percentile() {
        let times = sample(|turn| Ok(Duration::from_millis(turn as u64))).unwrap();
        assert_eq!(times.count, SAMPLES);
        let p99_ms = times.p99.expect("there are enough samples") / 1_000_000;
        assert!((985..=995).contains(&p99_ms), "{p99_ms}");
    }

    #[test]
    fn a_probe_returns_the_error_of_the_operating_system() {
        assert!(sample(|_| Err(io::ErrorKind::StorageFull.into())).is_err());
        assert!(fdatasync_ns(Path::new("/proc/none")).is_err());
    }
}
