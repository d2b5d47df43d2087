//! Writes to paths at which a file of the user may be.
//!
//! A page or a chart replaces only an earlier one, which is recognised by its beginning. A document of the user is rewritten in one
//! step, so a full disk or a crash does not lose its text.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Read, Write},
    path::Path,
};

/// Length of the beginning by which a file is recognised.
const BEGINNING_BYTES: u64 = 4096;

/// Whether writing to `path` loses nothing of the user: there is no file, an empty one, a device or a pipe, or a file whose
/// beginning `is_own` recognises. Symbolic links are followed, as a write follows them.
pub fn is_replaceable(path: &Path, is_own: impl FnOnce(&str) -> bool) -> io::Result<bool> {
    match fs::metadata(path) {
        Ok(file) if file.is_file() && file.len() > 0 => Ok(is_own(&beginning(path)?)),
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(true),
    }
}

/// Whether `path` is a file, and not a symbolic link, whose beginning `is_own` recognises.
pub(crate) fn is_removable(path: &Path, is_own: impl FnOnce(&str) -> bool) -> bool {
    fs::symlink_metadata(path).is_ok_and(|file| file.is_file())
        && beginning(path).is_ok_and(|text| is_own(&text))
}

/// Writes a derived file. Fails unless the path [`is_replaceable`].
pub(crate) fn replace(path: &Path, text: &str, is_own: impl FnOnce(&str) -> bool) -> io::Result<()> {
    if !is_replaceable(path, is_own)? {
        let message = "qlab did not write this file and does not replace it; move it away";
        return Err(io::Error::new(ErrorKind::AlreadyExists, message));
    }
    fs::write(path, text)
}

/// Gives an existing document this text. After an error it has its old text. It keeps its permissions, and symbolic links to it stay.
pub fn rewrite(path: &Path, text: &str) -> io::Result<()> {
    let path = path.canonicalize()?;
    // Renaming alone would also replace a file that is read-only.
    let permissions = File::options().append(true).open(&path)?.metadata()?.permissions();
    let mut new = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(&path))?;
    let file = new.as_file_mut();
    file.write_all(text.as_bytes())?;
    file.set_permissions(permissions)?;
    file.sync_all()?;
    new.persist(&path)?;
    Ok(())
}

fn beginning(path: &Path) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(BEGINNING_BYTES).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
