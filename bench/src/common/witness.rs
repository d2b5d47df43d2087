//! Tells a disturbed host machine from a slow system. The witness never sees a latency or a throughput.
//!
//! It is asked between cycles, while all clusters rest. It does not probe the disk during a turn: a system's own snapshot would slow the
//! probe, and that stall would be dropped from its tail.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use qlab_report::internal::Noise;

use super::clock::Stopwatch;
use super::processors::{FOREIGN_SHARE_MAX, ProcessorTime};

/// A sync is slow if it takes this long, and so many times as long as the median of those before.
const SLOW_SYNC_MIN: Duration = Duration::from_millis(20);
const SLOW_SYNC_MEDIANS: u32 = 10;
/// Syncs before the first question.
const FIRST_SYNCS: usize = 3;

/// Watches this host machine. The processes that this program has started disturb nothing.
pub struct Witness {
    processors: Option<ProcessorTime>,
    file: File,
    /// In ascending order.
    syncs: Vec<Duration>,
}

impl Witness {
    /// Begins to watch the processors, and the disk of `dir`.
    pub fn begin(dir: &Path) -> anyhow::Result<Self> {
        let file = tempfile::tempfile_in(dir)
            .with_context(|| format!("cannot create a file in {}", dir.display()))?;
        let mut witness = Self { processors: processors(), file, syncs: Vec::new() };
        (0..FIRST_SYNCS).try_for_each(|_| witness.sync().map(drop))?;
        Ok(witness)
    }

    /// What has disturbed the host machine since the last question.
    pub fn noise(&mut self) -> anyhow::Result<Option<Noise>> {
        let (usual_sync, sync) = (self.syncs[self.syncs.len() / 2], self.sync()?);
        let before = std::mem::replace(&mut self.processors, processors());
        let share = |of: fn(&ProcessorTime, &ProcessorTime) -> Option<f64>| {
            of(self.processors.as_ref()?, before.as_ref()?)
        };
        let [foreign, stolen] = [ProcessorTime::foreign_share_since, ProcessorTime::stolen_share_since]
            .map(|of| share(of).unwrap_or(0.0));
        Ok(noise(foreign - stolen, stolen, sync, usual_sync))
    }

    fn sync(&mut self) -> anyhow::Result<Duration> {
        let stopwatch = Stopwatch::start();
        self.file
            .write_all_at(&[1; 4096], 0)
            .and_then(|()| self.file.sync_data())
            .context("cannot probe the disk")?;
        let took = stopwatch.elapsed();
        self.syncs.insert(self.syncs.partition_point(|other| *other < took), took);
        Ok(took)
    }
}

fn processors() -> Option<ProcessorTime> {
    ProcessorTime::read(&[]).map(ProcessorTime::without_kernel)
}

/// The rule. The shares are of all processor time.
fn noise(programs_share: f64, stolen_share: f64, sync: Duration, usual_sync: Duration) -> Option<Noise> {
    let signs = [
        (programs_share > FOREIGN_SHARE_MAX, Noise::Programs),
        (stolen_share > FOREIGN_SHARE_MAX, Noise::Hypervisor),
        (sync > SLOW_SYNC_MIN.max(SLOW_SYNC_MEDIANS * usual_sync), Noise::Disk),
    ];
    signs.into_iter().find_map(|(is_seen, noise)| is_seen.then_some(noise))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sign_is_noise_but_a_disk_that_is_always_slow_is_none() {
        let ms = Duration::from_millis;
        assert_eq!(noise(0.04, 0.04, ms(19), ms(1)), None);
        assert_eq!(noise(0.06, 0.0, ms(1), ms(1)), Some(Noise::Programs));
        assert_eq!(noise(0.0, 0.06, ms(1), ms(1)), Some(Noise::Hypervisor));
        assert_eq!(noise(0.0, 0.0, ms(30), ms(1)), Some(Noise::Disk));
        assert_eq!(noise(0.0, 0.0, ms(30), ms(10)), None);
    }
}
