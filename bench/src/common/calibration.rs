//! The results of [this host machine's calibration](qlab_probes::calibration), and how they are shown.

use std::io;
use std::path::Path;

use qlab_probes::calibration::{self, DiskTime, Found, Work};
use qlab_report::format::numbers::{ABSENT, bytes, count, nanoseconds};
use serde::{Deserialize, Serialize};

use super::cores::Cores;
use super::processors::{FOREIGN_SHARE_MAX, ProcessorTime};

/// The parts of a host machine that are to be probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parts {
    pub(crate) processor: bool,
    pub(crate) disk: bool,
}

/// The results of the probes; `None` for a part that was not asked for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Calibration {
    /// The processors that this program may use.
    pub(crate) cores: usize,
    pub(crate) processor: Option<Found<Work>>,
    pub(crate) disk: Option<Found<DiskTime>>,
    /// Whether other programs or a hypervisor took processor time meanwhile.
    pub(crate) is_disturbed: bool,
}

impl Parts {
    pub(crate) const ALL: Self = Self { processor: true, disk: true };
}

impl Calibration {
    /// Both parts together take one to three seconds. Writes and removes files of up to 32 MiB in `dir`.
    pub(crate) fn measure(dir: &Path, parts: Parts) -> io::Result<Self> {
        let (cores, before) = (Cores::allowed(), ProcessorTime::read(&[]));
        let processor = parts.processor.then(|| calibration::processor(dir, &cores)).transpose()?;
        let disk = parts.disk.then(|| calibration::disk(dir)).transpose()?;
        let foreign =
            ProcessorTime::read(&[]).zip(before).and_then(|(now, before)| now.foreign_share_since(&before));
        let is_disturbed =
            (parts.processor || parts.disk) && foreign.is_some_and(|share| share > FOREIGN_SHARE_MAX);
        Ok(Self { cores: cores.len().max(1), processor, disk, is_disturbed })
    }

    /// What speaks against its figures.
    pub(crate) fn doubt(&self) -> Option<&'static str> {
        let are_stable =
            [self.processor.as_ref().map(|it| it.is_stable), self.disk.as_ref().map(|it| it.is_stable)];
        if self.is_disturbed {
            Some(
                "the calibration lost CPU time, so syncs and wake-ups may be too slow: end any other programs",
            )
        } else {
            let advice = "this machine was too unsteady for a stable calibration: to repeat a prediction, pass the cluster.toml of its run";
            are_stable.contains(&Some(false)).then_some(advice)
        }
    }

    /// Its main figures in words, by topic.
    pub(crate) fn lines(&self) -> [(&'static str, String); 3] {
        let of =
            |ns: Option<&u64>, form: fn(f64) -> String| ns.map_or(ABSENT.to_owned(), |ns| form(*ns as f64));
        let time = |work| of(self.processor.as_ref().and_then(|it| it.times_ns.get(&work)), nanoseconds);
        let disk = |time, form| of(self.disk.as_ref().and_then(|it| it.times_ns.get(&time)), form);
        let cost = |call, per_kb| format!("{} + {}/kB", time(call), time(per_kb));
        [
            (
                "cost of calls",
                format!(
                    "send {}, receive {}, sync {}",
                    cost(Work::Send, Work::SendPerKb),
                    cost(Work::Receive, Work::ReceivePerKb),
                    cost(Work::SyncedWrite, Work::SyncedWritePerKb)
                ),
            ),
            (
                "cost of waking",
                format!(
                    "a thread {}, an idle core {} to {}, cold caches {}",
                    time(Work::Switch),
                    time(Work::NapDelay),
                    time(Work::SleepDelay),
                    time(Work::SleepRefill)
                ),
            ),
            (
                "limits of the disk",
                format!(
                    "{} for a direct write and its sync, {} syncs/s, {}/s",
                    disk(DiskTime::Sync, nanoseconds),
                    disk(DiskTime::Turn, |ns| count(1e9 / ns)),
                    disk(DiskTime::Megabyte, |ns| bytes(1e15 / ns))
                ),
            ),
        ]
    }
}
