//! Tells a disturbed host machine from a slow system. The witness never sees a latency or a throughput.
//!
//! It is asked between cycles, while all clusters rest. It does not probe the disk during a turn: a system's own snapshot would slow the
//! probe, and that stall would be dropped from its tail.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use qlab_report::format::turn::Noise;

use super::cgroups::Cgroups;
use super::clock::Stopwatch;
use super::processors::{FOREIGN_SHARE_MAX, ProcessorTime, probe_stolen_share};
use super::sentinel::Sentinel;

/// A sync is slow if it takes this long, and so many times as long as the median of those before.
const SLOW_SYNC_MIN: Duration = Duration::from_millis(20);
const SLOW_SYNC_MEDIANS: u32 = 10;
/// Syncs before the first question.
const FIRST_SYNCS: usize = 3;

/// Watches this host machine. The processes that this program has started disturb nothing.
pub struct Witness {
    processors: Option<ProcessorTime>,
    sentinel: Sentinel,
    groups: Cgroups,
    /// The time for which quotas had stopped processes at the last question, and the time since.
    throttled_ns: u64,
    since: Stopwatch,
    file: File,
    /// In ascending order.
    syncs: Vec<Duration>,
}

impl Witness {
    /// Begins to watch the processors, and the disk of `dir`.
    pub fn begin(dir: &Path) -> anyhow::Result<Self> {
        let file = tempfile::tempfile_in(dir)
            .with_context(|| format!("cannot create a file in {}", dir.display()))?;
        let groups = Cgroups::own();
        let mut witness = Self {
            processors: processors(),
            sentinel: Sentinel::start()?,
            throttled_ns: groups.throttled_ns().unwrap_or(0),
            groups,
            since: Stopwatch::start(),
            file,
            syncs: Vec::new(),
        };
        (0..FIRST_SYNCS).try_for_each(|_| witness.sync().map(drop))?;
        Ok(witness)
    }

    /// What has disturbed the host machine since the last question.
    pub fn noise(&mut self) -> anyhow::Result<Option<Noise>> {
        let (usual_sync, sync) = (self.syncs[self.syncs.len() / 2], self.sync()?);
        let (before, now) = (self.processors.take(), processors());
        let share =
            |of: fn(&ProcessorTime, &ProcessorTime) -> Option<f64>| of(now.as_ref()?, before.as_ref()?);
        let [foreign, stolen] = [ProcessorTime::foreign_share_since, ProcessorTime::stolen_share_since]
            .map(|of| share(of).unwrap_or(0.0));
        let throttled_ns = self.groups.throttled_ns().unwrap_or(0).saturating_sub(self.throttled_ns);
        let signs = Signs {
            has_stood_still: self.sentinel.standstill().is_some(),
            programs_share: foreign - stolen,
            throttled_share: throttled_ns as f64 / self.since.elapsed().as_nanos() as f64,
            stolen_share: if stolen > FOREIGN_SHARE_MAX { probe_stolen_share() } else { 0.0 },
            sync,
            usual_sync,
        };
        // Read again, so that the probe belongs to no cycle.
        self.processors = if stolen > FOREIGN_SHARE_MAX { processors() } else { now };
        (self.throttled_ns, self.since) = (self.groups.throttled_ns().unwrap_or(0), Stopwatch::start());
        Ok(signs.noise())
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

/// What the witness has seen of a cycle.
#[derive(Clone, Copy, Default)]
struct Signs {
    has_stood_still: bool,
    /// Of all processor time.
    programs_share: f64,
    /// Of the cycle.
    throttled_share: f64,
    /// Of a fixed probe, which follows a cycle with much stolen time.
    stolen_share: f64,
    sync: Duration,
    usual_sync: Duration,
}

impl Signs {
    /// The rule.
    fn noise(self) -> Option<Noise> {
        let signs = [
            (self.has_stood_still, Noise::Suspension),
            (self.programs_share > FOREIGN_SHARE_MAX, Noise::Programs),
            (self.throttled_share > FOREIGN_SHARE_MAX, Noise::Quota),
            (self.stolen_share > FOREIGN_SHARE_MAX, Noise::Hypervisor),
            (self.sync > SLOW_SYNC_MIN.max(SLOW_SYNC_MEDIANS * self.usual_sync), Noise::Disk),
        ];
        signs.into_iter().find_map(|(is_seen, noise)| is_seen.then_some(noise))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sign_is_noise_but_a_disk_that_is_always_slow_is_none() {
        let ms = Duration::from_millis;
        let (programs_share, throttled_share, stolen_share) = (0.04, 0.04, 0.04);
        let calm = Signs { programs_share, throttled_share, stolen_share, sync: ms(19), ..Signs::default() };
        for (signs, noise) in [
            (calm, None),
            (Signs { has_stood_still: true, ..calm }, Some(Noise::Suspension)),
            (Signs { programs_share: 0.06, ..calm }, Some(Noise::Programs)),
            (Signs { throttled_share: 0.06, ..calm }, Some(Noise::Quota)),
            (Signs { stolen_share: 0.06, ..calm }, Some(Noise::Hypervisor)),
            (Signs { sync: ms(30), usual_sync: ms(1), ..calm }, Some(Noise::Disk)),
            (Signs { sync: ms(30), usual_sync: ms(10), ..calm }, None),
        ] {
            assert_eq!(signs.noise(), noise);
        }
    }
}
