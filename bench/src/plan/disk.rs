//! The emulated disks of a cell, as the plan names them.

use std::fmt;
use std::time::Duration;

use qlab_input::written_duration;
use qlab_report::format::metrics::DISK;

use super::Point;
use crate::common::files::is_path;

/// The value of the key that asks for no emulation.
const REAL: &str = "real";
/// The times of a sync that a cluster file may state, too.
const SYNC_TIMES: std::ops::RangeInclusive<Duration> = Duration::from_micros(1)..=Duration::from_secs(10);

/// The disk that each replica gets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum EmulatedDisk {
    /// Each sync takes this long, whatever its bytes.
    Sync(Duration),
    /// That of the replica's machine in the cluster with this name or file.
    OfCluster(String),
}

impl EmulatedDisk {
    /// The key of a cell, and the switch of its rows.
    pub(crate) const KEY: &'static str = DISK.id;

    /// `None` for the real disk.
    pub(super) fn read(text: &str) -> Result<Option<Self>, String> {
        if text.eq_ignore_ascii_case(REAL) {
            return Ok(None);
        }
        if is_path(text) {
            return Ok(Some(Self::OfCluster(text.to_owned())));
        }
        if text.starts_with(char::is_alphabetic) {
            return Ok(Some(Self::OfCluster(text.to_lowercase())));
        }
        match qlab_input::duration(text)? {
            time if SYNC_TIMES.contains(&time) => Ok(Some(Self::Sync(time))),
            _ => Err(format!("{text:?} is not a time from 1us to 10s")),
        }
    }

    /// The value of the key in the form that names of cells have.
    pub(super) fn normal(text: &str) -> Result<String, String> {
        Ok(Self::read(text)?.map_or(REAL.to_owned(), |disk| disk.to_string()))
    }
}

impl fmt::Display for EmulatedDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sync(time) => f.write_str(&written_duration(*time)),
            Self::OfCluster(name) => f.write_str(name),
        }
    }
}

impl Point {
    /// A system from outside would keep the real disk, beside others that have an emulated one.
    pub(super) fn complete_disk(&mut self) -> Result<(), String> {
        if self.disk.is_some() && self.system.outsider().is_some() {
            return Err(format!(
                "{} writes its own files, so it cannot have an emulated disk: remove disk, or measure only built-in systems",
                self.system
            ));
        }
        if !self.has_journal() {
            self.disk = None;
        }
        Ok(())
    }

    /// Whether its replicas write anything.
    pub(crate) fn has_journal(&self) -> bool {
        self.durability != qlab_report::Durability::Memory
    }

    /// Whether its journals take room on a real disk.
    pub(crate) fn has_real_disk(&self) -> bool {
        self.has_journal() && self.disk.is_none()
    }

    /// Whether they take memory instead. An emulated disk keeps its contents only if a restart will read them.
    pub(crate) fn has_journal_in_memory(&self) -> bool {
        self.disk.is_some() && self.faults.kills()
    }
}

#[cfg(test)]
mod tests {
    use crate::plan::tests::{error, plan};

    #[test]
    fn a_list_sweeps_the_disk_and_rows_name_it_in_one_form() {
        let plan = plan("system = 'raft'\ndisk = ['Real', '0.5 ms', 'CLOUD']").unwrap();
        let disks = Vec::from_iter(plan.points.iter().map(|point| point.all_switches().remove("disk")));
        assert_eq!(disks, [None, Some("500us".to_owned()), Some("cloud".to_owned())]);
        assert!(plan.points[1].cell.ends_with("/disk=500us"), "{}", plan.points[1].cell);
    }

    #[test]
    fn a_disk_that_cannot_be_emulated_is_refused() {
        for (cell, reason) in [
            ("disk = 1", "unit"),
            ("disk = '0ms'", "from 1us to 10s"),
            ("disk = '1ms'\nsystem = ['raft', 'etcd']", "etcd writes its own files"),
            ("disk = '1ms'\nsystem = 'maelstrom'\nprogram = 'true'", "writes its own files"),
            ("disk = '1ms'\ndurability = 'memory'", "disk has no meaning for the durability memory"),
        ] {
            assert!(error(cell).contains(reason), "{cell}: {}", error(cell));
        }
    }
}
