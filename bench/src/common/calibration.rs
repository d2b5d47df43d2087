//! The results of [this host machine's calibration](qlab_timed::calibration), and how they are shown.

use std::io;
use std::path::Path;

use qlab_os::model::{Cost, Costs, Disk};
use qlab_report::numbers::{bytes, count, nanoseconds};
use serde::{Deserialize, Serialize};

use super::cores::Cores;
use super::processors::{FOREIGN_SHARE_MAX, ProcessorTime};

/// The results of all probes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Calibration {
    /// The processors that this program may use.
    pub(crate) cores: usize,
    pub(crate) costs: Costs,
    pub(crate) disk: Disk,
    /// Whether other programs or a hypervisor took processor time meanwhile.
    pub(crate) is_disturbed: bool,
}

impl Calibration {
    /// Takes about a second. Writes and removes files of up to 64 MiB in `dir`.
    pub(crate) fn measure(dir: &Path) -> io::Result<Self> {
        let (cores, before) = (Cores::allowed(), ProcessorTime::read(&[]));
        let (costs, disk) = qlab_timed::calibration::probe(dir, &cores)?;
        let foreign =
            ProcessorTime::read(&[]).zip(before).and_then(|(now, before)| now.foreign_share_since(&before));
        Ok(Self {
            cores: cores.len().max(1),
            costs,
            disk,
            is_disturbed: foreign.is_some_and(|share| share > FOREIGN_SHARE_MAX),
        })
    }

    /// Its figures in words, by topic.
    pub(crate) fn lines(&self) -> [(&'static str, String); 3] {
        let Self { costs, disk, .. } = self;
        let time = |ns: u64| nanoseconds(ns as f64);
        let cost = |it: Cost| format!("{} + {}/kB", nanoseconds(it.call_ns), nanoseconds(1e3 * it.byte_ns));
        let [nap, sleep, sync] =
            [&costs.nap.delay, &costs.sleep.delay, &disk.sync].map(|it| time(it.quantile_ns(0.5)));
        let (syncs, written) = (count(disk.syncs_per_s), bytes(disk.bytes_per_s));
        [
            (
                "cost of calls",
                format!(
                    "send {}, receive {}, sync {}",
                    cost(costs.send),
                    cost(costs.receive),
                    cost(costs.synced_write)
                ),
            ),
            (
                "cost of waking",
                format!(
                    "a thread {}, an idle core {nap} to {sleep}, cold caches {}",
                    time(costs.switch_ns),
                    time(costs.sleep.refill_ns)
                ),
            ),
            (
                "limits of the disk",
                format!("{sync} for a direct write and its sync, {syncs} syncs/s, {written}/s"),
            ),
        ]
    }
}
