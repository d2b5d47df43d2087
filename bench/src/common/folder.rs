//! Removes the folders of a measurement without disturbing the next one.
//!
//! Some disks stall when space is freed (`mount -o discard`), and virtual ones may do so seconds later. One of these stalled all syncs
//! for 40 to 80 ms, two seconds after 150 MB were removed. So the files of a removed folder stay open, which keeps their space. Once there
//! is much of it, all of it is freed, and the next replica waits for a pause. The system frees the rest when the program ends, however it ends.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use crate::common::clock::{Stopwatch, wait};
use crate::common::machine::free_disk_bytes;

/// Smallest file whose space is kept.
const FILE_BYTES_MIN: u64 = 1 << 20;
/// Most files and bytes that are kept, and the largest share of the free space.
const FILES_MAX: usize = 128;
const BYTES_MAX: u64 = 8 << 30;
const FREE_BYTES_PER_KEPT: u64 = 8;
/// The pause after the space was freed.
const PAUSE: Duration = Duration::from_secs(4);

/// Removed files whose space is not free yet, with their sizes.
static KEPT: Mutex<Vec<(File, u64)>> = Mutex::new(Vec::new());
/// Runs since their space was last freed.
static FREED: Mutex<Option<Stopwatch>> = Mutex::new(None);

/// Removes a folder with its content, and syncs the folder above it.
pub fn remove(path: &Path) -> io::Result<()> {
    let mut files = Vec::new();
    // A file that cannot be opened is freed at once.
    let _ = open_large_files(path, &mut files);
    if fs::remove_dir_all(path).is_err() {
        // NFS cannot remove a folder with an open file.
        files.clear();
        fs::remove_dir_all(path)?;
    }
    let Some(parent) = path.parent() else { return Ok(()) };
    let room_bytes = free_disk_bytes(parent).unwrap_or_default() / FREE_BYTES_PER_KEPT;
    let is_freed = keep(&mut KEPT.lock().unwrap_or_else(PoisonError::into_inner), files, room_bytes);
    File::open(parent)?.sync_all()?;
    if is_freed {
        *FREED.lock().unwrap_or_else(PoisonError::into_inner) = Some(Stopwatch::start());
    }
    Ok(())
}

/// Waits for the rest of the pause, if space was just freed.
pub fn await_pause() {
    let freed = *FREED.lock().unwrap_or_else(PoisonError::into_inner);
    freed.into_iter().for_each(|since| wait(PAUSE.saturating_sub(since.elapsed())));
}

/// Adds `files` to those that are `kept`, and closes all if they are too many. Returns whether it has.
fn keep(kept: &mut Vec<(File, u64)>, files: Vec<(File, u64)>, room_bytes: u64) -> bool {
    kept.extend(files);
    let bytes: u64 = kept.iter().map(|(_, bytes)| bytes).sum();
    let is_too_much = kept.len() >= FILES_MAX || bytes > BYTES_MAX.min(room_bytes);
    if is_too_much {
        kept.clear();
    }
    is_too_much
}

/// Symbolic links are not followed.
fn open_large_files(dir: &Path, files: &mut Vec<(File, u64)>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        let bytes = metadata.blocks() * 512;
        if metadata.is_dir() {
            open_large_files(&entry.path(), files)?;
        } else if metadata.is_file() && bytes >= FILE_BYTES_MIN && files.len() < FILES_MAX {
            files.push((File::open(entry.path())?, bytes));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_files_stay_open_until_they_take_too_much_room() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("journal")).unwrap();
        fs::write(dir.path().join("journal/segment"), vec![1; 2 * FILE_BYTES_MIN as usize]).unwrap();
        fs::write(dir.path().join("log"), "short").unwrap();
        let opened = || {
            let mut files = Vec::new();
            open_large_files(dir.path(), &mut files).unwrap();
            files
        };
        let mut kept = Vec::new();
        assert_eq!((keep(&mut kept, opened(), 3 * FILE_BYTES_MIN), kept.len()), (false, 1));
        assert_eq!((keep(&mut kept, opened(), 3 * FILE_BYTES_MIN), kept.len()), (true, 0));
    }
}
