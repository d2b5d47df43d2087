//! One machine of a cluster file: its keys, read and written.

use std::ops::RangeInclusive;
use std::time::Duration;

use qlab_input::{count, duration, rate, share, size, switch, written_duration};
use qlab_loadgen::clock::nanoseconds;
use qlab_os::model::{Disk, Link};
use qlab_probes::calibration::{DiskTime, Found, with_tail};

/// Those that may stand at the top, too.
const KEYS: &str = "cores, speed, bandwidth, flow_bandwidth, round_trip, mtu, sync, sync_p99, sync_new_block, sync_after_rest, \
    syncs_per_s, disk_bandwidth, disk_is_serial";
/// The longest round trip, sync or cost.
pub(super) const TIME_MAX: Duration = Duration::from_secs(10);
const UNLIMITED: &str = "unlimited";

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Machine {
    /// `None` for all of this host machine.
    pub(crate) cores: Option<usize>,
    pub(crate) speed: f64,
    pub(crate) bytes_per_s: f64,
    pub(super) flow_bytes_per_s: f64,
    /// To a machine like itself.
    pub(super) round_trip: Duration,
    /// To each machine, instead.
    pub(crate) round_trips: Vec<Duration>,
    pub(crate) mtu: u32,
    pub(crate) disk: StatedDisk,
    pub(super) zone: usize,
    /// How many it takes. Machines take replicas in their order.
    pub(super) replicas: usize,
    pub(crate) has_clients: bool,
}

/// What a file says about a disk. [`complete`](Self::complete) has the defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct StatedDisk {
    sync: Option<Duration>,
    sync_p99: Option<Duration>,
    new_block: Option<Duration>,
    after_rest: Option<Duration>,
    syncs_per_s: Option<f64>,
    bytes_per_s: Option<f64>,
    is_serial: Option<bool>,
}

impl Machine {
    /// `others` are the further keys that are known at this place of the file.
    pub(super) fn set(&mut self, key: &str, text: &str, others: &str) -> Result<(), String> {
        let (disk, sync) = (&mut self.disk, || within(duration(text)?, Duration::from_micros(1)..=TIME_MAX));
        match key {
            "cores" => self.cores = whole_or_all(text, 1..=1024)?,
            "speed" => self.speed = within(share(text.trim_end_matches(['x', '×']))?, 0.01..=100.0)?,
            "bandwidth" => self.bytes_per_s = bandwidth(text)?,
            "flow_bandwidth" => self.flow_bytes_per_s = or_unlimited(text, bandwidth)?,
            "round_trip" => self.round_trip = time(text)?,
            "mtu" => self.mtu = within(size(text)?, 1280..=65_536)? as u32,
            "sync" => (disk.sync, disk.sync_p99) = (Some(sync()?), None),
            "sync_p99" => {
                let median = disk.sync.ok_or("state the median as sync, too")?;
                disk.sync_p99 = Some(within(sync()?, median..=TIME_MAX)?);
            }
            "sync_new_block" => disk.new_block = Some(time(text)?),
            "sync_after_rest" => disk.after_rest = Some(time(text)?),
            "syncs_per_s" => {
                disk.syncs_per_s = Some(or_unlimited(text, |text| within(rate(text)?, 1.0..=1e9))?)
            }
            "disk_bandwidth" => disk.bytes_per_s = Some(bandwidth(text)?),
            "disk_is_serial" => disk.is_serial = Some(switch(text)?),
            _ => return Err(format!("this key is not known here; there are {KEYS}, {others}")),
        }
        Ok(())
    }

    /// A line for each key that [`set`](Self::set) takes, and that is known.
    pub(super) fn lines(&self) -> String {
        let keys = [
            ("cores", Some(self.cores.map_or(quoted("all"), |cores| cores.to_string()))),
            ("speed", Some(self.speed.to_string())),
            ("bandwidth", Some(link_bandwidth(self.bytes_per_s))),
            ("flow_bandwidth", Some(limit(self.flow_bytes_per_s, link_bandwidth))),
            ("round_trip", Some(quoted_time(self.round_trip))),
            ("mtu", Some(self.mtu.to_string())),
        ];
        lines(keys) + &self.disk.lines()
    }

    pub(super) const fn link(&self) -> Link {
        Link { bytes_per_s: self.bytes_per_s, flow_bytes_per_s: self.flow_bytes_per_s, mtu: self.mtu }
    }
}

impl StatedDisk {
    /// The disk of a calibration.
    pub(crate) fn of(found: &Found<DiskTime>) -> Self {
        let time = |time| Duration::from_nanos(found.times_ns[&time]);
        let per_s = |of| time(of).as_secs_f64().recip();
        Self {
            sync: Some(time(DiskTime::Sync).min(TIME_MAX)),
            sync_p99: Some(time(DiskTime::SyncP99).min(TIME_MAX)),
            new_block: Some(time(DiskTime::Allocation).min(TIME_MAX)),
            after_rest: Some(time(DiskTime::Waking).min(TIME_MAX)),
            syncs_per_s: Some(per_s(DiskTime::Turn).ceil()),
            bytes_per_s: Some(1e5 * (10.0 * per_s(DiskTime::Megabyte)).ceil()),
            is_serial: Some(true),
        }
    }

    /// A line for each of its keys that is known.
    pub(super) fn lines(&self) -> String {
        let Self { sync, sync_p99, new_block, after_rest, syncs_per_s, bytes_per_s, is_serial } = *self;
        lines([
            ("sync", sync.map(quoted_time)),
            ("sync_p99", sync_p99.map(quoted_time)),
            ("sync_new_block", new_block.map(quoted_time)),
            ("sync_after_rest", after_rest.map(quoted_time)),
            ("syncs_per_s", syncs_per_s.map(|per_s| limit(per_s, |per_s| per_s.to_string()))),
            ("disk_bandwidth", bytes_per_s.map(disk_bandwidth)),
            ("disk_is_serial", is_serial.map(|it| it.to_string())),
        ])
    }

    /// Whether it takes figures from the disk of this host machine.
    pub(super) const fn needs_host(&self) -> bool {
        self.sync.is_none() || self.bytes_per_s.is_none()
    }

    /// Without `sync`, it is the disk of this host machine with other limits. With `sync`, it has only the bandwidth of that.
    pub(super) fn complete(&mut self, here: &Self) {
        let plain = Self {
            sync_p99: self.sync,
            new_block: Some(Duration::ZERO),
            after_rest: Some(Duration::ZERO),
            syncs_per_s: Some(f64::INFINITY),
            is_serial: Some(false),
            ..*here
        };
        let base = if self.sync.is_some() { &plain } else { here };
        let has_quota = self.syncs_per_s.or(self.bytes_per_s).is_some();
        *self = Self {
            sync: self.sync.or(base.sync),
            sync_p99: self.sync_p99.or(base.sync_p99),
            new_block: self.new_block.or(base.new_block),
            after_rest: self.after_rest.or(base.after_rest),
            syncs_per_s: self.syncs_per_s.or(base.syncs_per_s),
            bytes_per_s: self.bytes_per_s.or(base.bytes_per_s),
            is_serial: self.is_serial.or(has_quota.then_some(false)).or(base.is_serial),
        };
    }

    /// What is not stated takes no time.
    pub(super) fn modelled(&self) -> Disk {
        let [sync_ns, p99_ns, allocation_ns, waking_ns] =
            [self.sync, self.sync_p99, self.new_block, self.after_rest].map(|it| it.map_or(0, nanoseconds));
        let [syncs_per_s, bytes_per_s] =
            [self.syncs_per_s, self.bytes_per_s].map(|it| it.unwrap_or(f64::INFINITY));
        let (sync, is_serial) = (with_tail(sync_ns, p99_ns), self.is_serial == Some(true));
        Disk { sync, allocation_ns, waking_ns, syncs_per_s, bytes_per_s, is_serial }
    }
}

fn lines<const N: usize>(keys: [(&str, Option<String>); N]) -> String {
    keys.into_iter().filter_map(|(key, value)| Some(format!("{key} = {}\n", value?))).collect()
}

fn limit(value: f64, form: fn(f64) -> String) -> String {
    if value.is_finite() { form(value) } else { quoted(UNLIMITED) }
}

pub(super) fn within<T: PartialOrd + std::fmt::Debug>(
    value: T,
    range: RangeInclusive<T>,
) -> Result<T, String> {
    if range.contains(&value) {
        Ok(value)
    } else {
        Err(format!("{value:?} is not from {:?} to {:?}", range.start(), range.end()))
    }
}

pub(super) fn whole_or_all(text: &str, range: RangeInclusive<u64>) -> Result<Option<usize>, String> {
    if text.eq_ignore_ascii_case("all") { Ok(None) } else { Ok(Some(within(count(text)?, range)? as usize)) }
}

pub(super) fn time(text: &str) -> Result<Duration, String> {
    within(duration(text)?, Duration::ZERO..=TIME_MAX)
}

fn or_unlimited(text: &str, read: fn(&str) -> Result<f64, String>) -> Result<f64, String> {
    if text.eq_ignore_ascii_case(UNLIMITED) { Ok(f64::INFINITY) } else { read(text) }
}

fn bandwidth(text: &str) -> Result<f64, String> {
    let bytes_per_s = qlab_input::bandwidth(text)?;
    if bytes_per_s < 1000.0 {
        Err(format!("{text:?} carries next to nothing: state at least 1 kB/s"))
    } else {
        Ok(bytes_per_s.round())
    }
}

pub(super) fn quoted(text: &str) -> String {
    toml::Value::from(text).to_string()
}

pub(super) fn quoted_time(time: Duration) -> String {
    match time.as_nanos() {
        1000..1_000_000 => quoted(&format!("{}us", time.as_nanos() as f64 / 1e3)),
        _ => quoted(&written_duration(time)),
    }
}

fn link_bandwidth(bytes_per_s: f64) -> String {
    let bits_per_s = 8.0 * bytes_per_s;
    quoted(&if bits_per_s % 1e8 == 0.0 && bits_per_s >= 1e9 {
        format!("{} Gbit/s", bits_per_s / 1e9)
    } else {
        format!("{} Mbit/s", bits_per_s / 1e6)
    })
}

fn disk_bandwidth(bytes_per_s: f64) -> String {
    quoted(&format!("{} MB/s", bytes_per_s / 1e6))
}

/// A bandwidth as people state that of a link: `10 Gbit/s`.
pub(super) fn bits(bytes_per_s: f64) -> String {
    let units = [(1e9, 'G'), (1e6, 'M')];
    let (unit, prefix) = units.into_iter().find(|(unit, _)| 8.0 * bytes_per_s >= *unit).unwrap_or((1e3, 'k'));
    format!("{} {prefix}bit/s", (80.0 * bytes_per_s / unit).round() / 10.0)
}
