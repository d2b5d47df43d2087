//! The copies of this program that stay on a host machine for the next run.
//!
//! Their folder may also hold files of the user. A file counts as a copy only if its name contains the hash of its content.

use std::fs::{self, DirEntry, File};
use std::io;
use std::path::Path;
use std::time::Duration;

const PREFIX: &str = "qlab-";
/// Hexadecimal digits of the hash in a name.
const DIGITS: usize = 16;
/// How long a copy is kept after its last start: another laboratory may be using it.
const KEPT_FOR: Duration = Duration::from_secs(3600);

/// The file name of the copy whose content has this hash.
pub(crate) fn name(hash: blake3::Hash) -> String {
    format!("{PREFIX}{}", &hash.to_hex()[..DIGITS])
}

/// Removes the copies that were not started recently. One that cannot be read or removed stays.
pub(super) fn remove_old(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        // Hashing takes time, in which another laboratory may start the copy.
        if is_old_file(&entry) && is_copy(&entry).unwrap_or(false) && is_old_file(&entry) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

/// Symbolic links are not followed.
fn is_old_file(entry: &DirEntry) -> bool {
    let modified = entry.metadata().ok().filter(fs::Metadata::is_file).and_then(|file| file.modified().ok());
    modified.and_then(|modified| modified.elapsed().ok()).is_some_and(|age| age > KEPT_FOR)
}

fn is_copy(entry: &DirEntry) -> io::Result<bool> {
    let found = entry.file_name().to_string_lossy().into_owned();
    // Other files are not read: they may be large.
    if found.strip_prefix(PREFIX).is_none_or(|digits| digits.len() != DIGITS) {
        return Ok(false);
    }
    Ok(found == name(blake3::Hasher::new().update_reader(File::open(entry.path())?)?.finalize()))
}
