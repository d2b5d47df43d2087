//! The folder in which the replicas of a run keep journals, keys and logs. It is removed when the run ends.
//!
//! A process that is killed cannot remove its folder. Each folder therefore holds a file that its owner keeps locked: the system
//! releases the lock when the owner ends, however it ends, and the next run removes every folder whose lock is free. A process
//! number would not do: in containers every run can have the same one.
//!
//! The owner writes a marker with the folder's name into the locked file. A folder without that marker is never removed: the user
//! has made, copied or renamed it, or its owner has not locked it yet.

use std::fs::{self, DirEntry, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use tempfile::TempDir;

use crate::common::folder;

/// How the names of these folders begin.
const PREFIX: &str = ".work-";
/// How the names of folders begin in which the logs of a failed run are kept.
const FAILED_PREFIX: &str = "failed-";
/// The file that the owner keeps locked.
const LOCK: &str = "lock";
/// How the names of log files end.
const LOG_SUFFIX: &str = "log";

/// A folder that belongs to this process. Dropping it removes it.
#[derive(Debug)]
pub struct WorkDir {
    dir: TempDir,
    /// Released after the folder is removed.
    _lock: File,
}

impl WorkDir {
    /// Makes a folder under `out`, and removes those that killed processes have left there.
    pub fn create(out: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(out)
            .and_then(|()| {
                remove_leftovers(out)?;
                Self::make(out)
            })
            .with_context(|| format!("cannot write to {}", out.display()))
    }

    /// Path of the folder.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Removes everything but the logs, and returns their folder; `None` if there are none.
    pub fn keep_logs(self) -> Option<PathBuf> {
        if !keep_logs_in(self.path()).ok()? {
            return None;
        }
        let name = self.path().file_name()?.to_str()?;
        let kept = self.path().with_file_name(name.replacen(PREFIX, FAILED_PREFIX, 1));
        fs::rename(self.path(), &kept).ok()?;
        Some(kept)
    }

    fn make(out: &Path) -> io::Result<Self> {
        let dir = tempfile::Builder::new().prefix(PREFIX).tempdir_in(out)?;
        let mut lock = File::create_new(dir.path().join(LOCK))?;
        // On a file system without locks or without space there is no marker, and leftovers stay.
        if lock.try_lock().is_ok() {
            let _ = lock.write_all(marker(dir.path()).as_bytes());
        }
        Ok(Self { dir, _lock: lock })
    }
}

/// Whether the owner of such a folder still runs, as far as the file system has locks.
pub(crate) fn is_owned(dir: &Path) -> bool {
    let lock = File::options().append(true).open(dir.join(LOCK));
    lock.is_ok_and(|lock| matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock)))
}

/// The content of the file that the owner of `dir` keeps locked.
fn marker(dir: &Path) -> String {
    let name = dir.file_name().unwrap_or_default().display();
    format!("qlab made the folder {name}, and removes it once this file is not locked.\n")
}

/// Removes the folders whose owners have ended. One that cannot be removed stays.
fn remove_leftovers(out: &Path) -> io::Result<()> {
    for entry in fs::read_dir(out)? {
        let entry = entry?;
        if is_marked(&entry).unwrap_or(false) {
            let _ = remove_unless_locked(&entry.path());
        }
    }
    Ok(())
}

/// Whether this is a folder with its marker. Symbolic links are not followed.
fn is_marked(entry: &DirEntry) -> io::Result<bool> {
    if !entry.file_name().to_string_lossy().starts_with(PREFIX) || !entry.file_type()?.is_dir() {
        return Ok(false);
    }
    let (lock, marker) = (entry.path().join(LOCK), marker(&entry.path()));
    let file = fs::symlink_metadata(&lock)?;
    Ok(file.is_file() && file.len() == marker.len() as u64 && fs::read(&lock)? == marker.as_bytes())
}

fn remove_unless_locked(dir: &Path) -> io::Result<()> {
    // NFS locks only files that are open for writing.
    let lock = File::options().append(true).open(dir.join(LOCK))?;
    lock.try_lock()?;
    // The journals go before the marker, so that the next run continues if this one is killed.
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        }
    }
    // NFS cannot remove a folder with an open file.
    drop(lock);
    folder::remove(dir)
}

/// Removes every file but logs; returns whether there are any.
fn keep_logs_in(dir: &Path) -> io::Result<bool> {
    let mut found = false;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let path = entry.path();
        // Unlike `Path::is_dir`, this does not follow symbolic links.
        if entry.file_type()?.is_dir() {
            let has_logs = keep_logs_in(&path)?;
            if !has_logs {
                fs::remove_dir(&path)?;
            }
            found |= has_logs;
        } else if path.extension().is_some_and(|suffix| suffix == LOG_SUFFIX) {
            found = true;
        } else {
            fs::remove_file(&path)?;
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).unwrap();
        entries.map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned()).collect()
    }

    #[test]
    fn each_folder_is_removed_when_its_owner_is_dropped() {
        let out = tempfile::tempdir().unwrap();
        let first = WorkDir::create(out.path()).unwrap();
        let second = WorkDir::create(out.path()).unwrap();
        assert!(first.path().exists() && second.path() != first.path());
        drop(first);
        assert_eq!(names(out.path()).len(), 1);
        drop(second);
        assert!(names(out.path()).is_empty());
    }

    #[test]
    fn a_folder_in_which_no_file_can_be_created_is_refused() {
        // The system takes paths of less than 4,096 bytes: that of the folder has 4,095, that of a file in it has more.
        let root = tempfile::tempdir().unwrap();
        let mut out = root.path().to_owned();
        while out.as_os_str().len() < 4_082 {
            let left = 4_082 - out.as_os_str().len() - 1;
            out.push("x".repeat(if left > 250 { 200 } else { left }));
        }
        let refusal = WorkDir::create(&out).unwrap_err();
        assert!(refusal.to_string().starts_with("cannot write to "), "{refusal:#}");
        assert!(names(&out).is_empty());
    }

    #[test]
    fn a_failed_run_keeps_only_its_logs() {
        let out = tempfile::tempdir().unwrap();
        assert_eq!(WorkDir::create(out.path()).unwrap().keep_logs(), None);
        assert!(names(out.path()).is_empty());
        let work = WorkDir::create(out.path()).unwrap();
        let cluster = work.path().join("1-0");
        fs::create_dir_all(cluster.join("journal-0")).unwrap();
        fs::write(cluster.join("journal-0/1.segment"), [0; 64]).unwrap();
        fs::write(cluster.join("replica-0.log"), "why").unwrap();
        let kept = work.keep_logs().unwrap();
        assert_eq!(names(&kept.join("1-0")), ["replica-0.log"]);
        assert_eq!(names(&kept), ["1-0"]);
        drop(WorkDir::create(out.path()).unwrap());
        assert!(kept.exists(), "logs are kept until a person removes them");
    }
}
