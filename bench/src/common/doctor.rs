//! Whether this host machine is suitable for measurements, and what to change.
//!
//! Every check gives a value and a verdict. With a warning it also gives the command that solves the problem, or the consequence.

use std::io;
use std::path::Path;
use std::time::Duration;

use qlab_probes::pauses::CorePauses;
use qlab_probes::{checks, echo};
use qlab_report::format::conditions::SYNC_NS_MIN;
use qlab_report::format::numbers::{bytes, nanoseconds};
use qlab_report::tables::layout::{Entry, Layout, word};
use qlab_report::{Machine, Quantiles};
use qlab_transport::SOCKET_BUFFER_BYTES;
use serde::{Deserialize, Serialize};

use crate::common::calibration::{Calibration, Parts};
use crate::common::machine::{free_disk_bytes, machine, socket_buffer_bytes};
use crate::common::processors::{FOREIGN_SHARE_MAX, ProcessorTime};

/// With fewer processors, replicas and load generator wait for each other.
const CPUS_MIN: u32 = 4;
/// An fdatasync whose 99th percentile is slower than this dominates the latency of every protocol.
const SYNC_P99_NS_MAX: u64 = 10_000_000;
/// Pauses during more of the time can set a 99th percentile.
const PAUSED_SHARE_MAX: f64 = 0.01;
/// Timer lag above this is visible in open-loop latencies.
const TIMER_LAG_P99_NS_MAX: u64 = 500_000;
/// A slower round trip over loopback is not caused by the network: something keeps the threads from running.
const ROUND_TRIP_NS_MAX: u64 = 1_000_000;
/// Bytes of disk that a plan may fill with journals.
const FREE_DISK_BYTES_MIN: u64 = 4 << 30;
/// Descriptors that a fleet with its clients may need.
const OPEN_FILES_MIN: u64 = 4096;

/// The results of all checks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Diagnosis {
    /// Class of the host machine, as in folder names.
    pub machine_key: String,
    /// The host machine.
    pub machine: Machine,
    /// The checks.
    pub checks: Vec<Check>,
}

/// One check and its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// What was checked.
    pub name: String,
    /// The value found, as text with units.
    pub value: String,
    /// Whether the value is good enough.
    pub verdict: Verdict,
    /// With a warning: the effect on measurements, or the command that solves the problem.
    pub advice: Option<String>,
}

/// Whether a value is good enough.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// It is.
    Ok,
    /// It is not, or could not be determined.
    Warn,
}

/// Runs all checks, which takes some seconds. Writes and removes a few files in `data_dir`.
pub fn examine(data_dir: &Path) -> Diagnosis {
    let machine = machine(data_dir);
    let start = ProcessorTime::read(&[]);
    let mut checks = vec![
        processors(machine.effective_cpus),
        socket_buffer("UDP receive buffer", "rmem", socket_buffer_bytes().map(|[receive, _]| receive)),
        socket_buffer("UDP send buffer", "wmem", socket_buffer_bytes().map(|[_, send]| send)),
        offload(checks::offload_segments()),
        round_trip(echo::round_trip_ns()),
        disk_sync(&machine.filesystem, checks::fdatasync_ns(data_dir)),
        pauses(checks::pauses_under_syncs(data_dir)),
        timer_lag(checks::timer_lag_ns()),
        free_disk(free_disk_bytes(data_dir)),
        open_files(checks::open_files_max()),
        other_programs(start),
        process_handles(checks::process_handle()),
    ];
    match Calibration::measure(data_dir, Parts::ALL) {
        Ok(found) => {
            checks.extend(found.lines().map(|(topic, figures)| Check::new(topic, figures, true, "")))
        }
        Err(error) => checks.push(Check::of("calibration", Err(error), |()| (String::new(), false, ""))),
    }
    Diagnosis { machine_key: machine.key(), machine, checks }
}

impl Diagnosis {
    /// The results as a table.
    pub fn layout(&self) -> Layout {
        let Machine { cpu_model, cores, memory_bytes, kernel, .. } = &self.machine;
        let memory = bytes(*memory_bytes as f64);
        let caption =
            format!("{cpu_model}, {cores} cores, {memory}, {kernel}; machine key {}", self.machine_key);
        Layout {
            headings: ["", "what", "found"].map(String::from).into(),
            rows: self.checks.iter().map(Check::entries).collect(),
            caption,
        }
    }
}

impl Check {
    fn entries(&self) -> Vec<Entry> {
        let verdict = if self.verdict == Verdict::Ok { "ok" } else { "WARN" };
        let found = Entry { detail: self.advice.clone().unwrap_or_default(), ..word(&self.value) };
        vec![word(verdict), word(&self.name), found]
    }

    /// A check that warns, with its advice, unless `is_ok`.
    pub fn new(name: impl Into<String>, value: String, is_ok: bool, advice: impl Into<String>) -> Self {
        let verdict = if is_ok { Verdict::Ok } else { Verdict::Warn };
        Self { name: name.into(), value, verdict, advice: (!is_ok).then(|| advice.into()) }
    }

    /// The check of a measured value. `judge` returns the value in words, whether it is good enough, and the advice.
    fn of<T, A: Into<String>>(
        name: &str,
        measured: io::Result<T>,
        judge: impl FnOnce(T) -> (String, bool, A),
    ) -> Self {
        match measured.map(judge) {
            Ok((value, is_ok, advice)) => Self::new(name, value, is_ok, advice),
            Err(error) => {
                let advice = "correct the cause of this error: measurements may fail for the same reason";
                Self::new(name, format!("could not be determined: {error}"), false, advice)
            }
        }
    }
}

fn processors(effective: u32) -> Check {
    let advice = "replicas and clients share CPUs: compare only results of this host, and \
                  prefer CPU/op to throughput";
    Check::new("processors", format!("{effective} usable"), effective >= CPUS_MIN, advice)
}

/// The processor time that other programs or a hypervisor took during the other checks.
fn other_programs(start: Option<ProcessorTime>) -> Check {
    let share = ProcessorTime::read(&[]).zip(start).and_then(|(now, start)| now.foreign_share_since(&start));
    let value =
        share.map_or_else(|| "unknown".to_owned(), |share| format!("{:.0} % of the CPU time", 100.0 * share));
    Check::new(
        "other programs",
        value,
        share.is_some_and(|share| share <= FOREIGN_SHARE_MAX),
        "stop them, or rows will be marked MACHINE_BUSY; CPU steal counts too",
    )
}

fn socket_buffer(name: &str, sysctl: &str, granted: io::Result<u64>) -> Check {
    Check::of(name, granted, |granted| {
        let value =
            format!("{} granted of {} requested", bytes(granted as f64), bytes(SOCKET_BUFFER_BYTES as f64));
        let advice = format!("sudo sysctl -w net.core.{sysctl}_max={SOCKET_BUFFER_BYTES}");
        (value, granted >= SOCKET_BUFFER_BYTES as u64, advice)
    })
}

fn offload(segments: io::Result<(usize, usize)>) -> Check {
    let advice =
        "GSO or GRO is missing, so QUIC bulk transfer is 2 to 4 times slower: use Linux 5.3 or later";
    Check::of("UDP offload", segments, |(gso, gro)| {
        (format!("{gso} segments in one send, {gro} in one receive"), gso > 1 && gro > 1, advice)
    })
}

fn round_trip(times: io::Result<Quantiles>) -> Check {
    Check::of("QUIC echo of 64 B", times, |times| {
        let is_ok = times.p50.is_some_and(|p50| p50 <= ROUND_TRIP_NS_MAX);
        (median_and_tail(&times), is_ok, "no protocol can be faster than this: stop other programs")
    })
}

fn disk_sync(filesystem: &str, times: io::Result<Quantiles>) -> Check {
    Check::of("fdatasync of 4 KiB", times, |times| {
        let value = format!("{} on {filesystem}", median_and_tail(&times));
        let fast = times.p50.is_some_and(|p50| p50 < SYNC_NS_MIN);
        let slow = times.p99.or(times.max).is_none_or(|tail| tail > SYNC_P99_NS_MAX);
        let advice = if fast {
            "too fast for a disk: writes would not survive a power failure; give qlab run an --out folder on a real disk"
        } else {
            "every protocol will wait for this disk; give qlab run an --out folder on a faster disk"
        };
        (value, !fast && !slow, advice)
    })
}

fn pauses(found: io::Result<(Option<CorePauses>, Duration)>) -> Check {
    Check::of("pauses under syncs", found, |(pauses, time)| {
        let Some(pauses) = pauses else {
            let advice = "rows cannot tell pauses from a slow system: use a kernel with CONFIG_SCHED_INFO";
            return ("unknown".to_owned(), false, advice);
        };
        let share = pauses.mean_ns(|pause| pause.end - pause.start) as f64 / time.as_nanos() as f64;
        let value = match pauses.all().map(|pause| pause.end - pause.start).max() {
            Some(ns) => format!("{:.1} % of the time, up to {}", 100.0 * share, nanoseconds(ns as f64)),
            None => "none".to_owned(),
        };
        let advice = "the machine stands still, and that sets tail latencies: measure with --disk 1ms, which needs no real \
                      syncs, or use a host with CPUs of its own";
        (value, share <= PAUSED_SHARE_MAX, advice)
    })
}

fn timer_lag(lag: io::Result<Quantiles>) -> Check {
    let advice = "open-loop requests will be sent late, and rows marked LATE_SEND: stop other programs";
    Check::of("timer lag", lag, |lag| {
        (median_and_tail(&lag), lag.p99.is_some_and(|p99| p99 <= TIMER_LAG_P99_NS_MAX), advice)
    })
}

fn free_disk(free: io::Result<u64>) -> Check {
    let advice = format!(
        "journals need up to {}: free disk space, or give qlab run an --out folder on another disk",
        bytes(FREE_DISK_BYTES_MIN as f64)
    );
    Check::of("free disk", free, |free| (bytes(free as f64), free >= FREE_DISK_BYTES_MIN, advice))
}

fn open_files(limit: Option<u64>) -> Check {
    let value = limit.map_or_else(|| "no limit".to_owned(), |limit| limit.to_string());
    let advice = "raise the hard limit to 65536, such as in /etc/security/limits.conf";
    Check::new("open files", value, limit.is_none_or(|limit| limit >= OPEN_FILES_MIN), advice)
}

fn process_handles(opened: io::Result<()>) -> Check {
    let value = opened.as_ref().map_or_else(ToString::to_string, |()| "available".to_owned());
    Check::new(
        "pidfd_open",
        value,
        opened.is_ok(),
        "no replica can start: use Linux 5.3 or later, and allow this call in a sandbox",
    )
}

fn median_and_tail(times: &Quantiles) -> String {
    let time = |ns: Option<u64>| ns.map_or_else(|| "unknown".to_owned(), |ns| nanoseconds(ns as f64));
    format!("p50 {}, p99 {}, max {}", time(times.p50), time(times.p99), time(times.max))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_has_advice_only_with_a_warning() {
        let small = socket_buffer("UDP receive buffer", "rmem", Ok(212_992));
        assert_eq!(small.advice.as_deref(), Some("sudo sysctl -w net.core.rmem_max=4194304"));
        assert_eq!(socket_buffer("UDP receive buffer", "rmem", Ok(4 << 20)).advice, None);
        assert_eq!((open_files(Some(1024)).verdict, open_files(None).verdict), (Verdict::Warn, Verdict::Ok));
        let missing = process_handles(Err(rustix::io::Errno::NOSYS.into()));
        assert!(missing.advice.unwrap().contains("Linux 5.3"));
        assert_eq!((processors(2).verdict, processors(8).verdict), (Verdict::Warn, Verdict::Ok));
    }

    #[test]
    fn disks_that_are_too_slow_or_too_fast_cause_a_warning() {
        let times = |p50: u64, p99: u64| {
            Ok(Quantiles { p50: Some(p50), p99: Some(p99), max: Some(p99), ..Quantiles::default() })
        };
        assert_eq!(disk_sync("ext4", times(150_000, 350_000)).verdict, Verdict::Ok);
        assert!(disk_sync("tmpfs", times(900, 2_000)).advice.unwrap().contains("too fast"));
        assert!(disk_sync("ext4", times(150_000, 20_000_000)).advice.unwrap().contains("wait"));
        let failed = disk_sync("ext4", Err(io::ErrorKind::PermissionDenied.into()));
        assert!(failed.verdict == Verdict::Warn && failed.value.contains("permission denied"));
    }

    #[test]
    fn the_diagnosis_has_a_table_row_for_each_check() {
        let dir = tempfile::tempdir().unwrap();
        let diagnosis = examine(dir.path());
        assert_eq!(diagnosis.layout().rows.len(), diagnosis.checks.len());
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "the probes remove their files");
        let json = serde_json::to_value(&diagnosis).unwrap();
        assert!(json["checks"][0]["verdict"].is_string() && json["machine_key"].is_string());
    }
}
