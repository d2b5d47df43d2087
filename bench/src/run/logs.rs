//! The logs of a program's nodes, which a run keeps if their verdict does not hold.

use std::path::Path;
use std::{fs, io};

use qlab_report::Cell;

use crate::common::folder;

/// Copies the logs that the nodes of a row have left in `dir` to the run's folder, if the row needs them, and
/// removes the originals. Returns a remark that names the copies.
pub(super) fn keep(dir: &Path, cell: &Cell, run_dir: &Path) -> Option<String> {
    let prefix = format!("log-{}-{}-{}", cell.round, cell.cell.replace('/', "-"), cell.system);
    let copied = if cell.verdict.holds() { Ok(false) } else { copy(dir, run_dir, &prefix) };
    // What cannot be removed now goes when the run ends.
    let _ = folder::remove(dir);
    match copied {
        Ok(has_any) => {
            has_any.then(|| format!("the logs of the nodes are in the run's folder: {prefix}-n*.log"))
        }
        Err(error) => Some(format!("the logs of the nodes could not be kept: {error}")),
    }
}

/// Copies the files that are not empty. Returns whether there are any.
fn copy(from: &Path, to: &Path, prefix: &str) -> io::Result<bool> {
    let mut has_any = false;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let file = entry.metadata()?;
        if file.is_file() && file.len() > 0 {
            fs::copy(entry.path(), to.join(format!("{prefix}-{}", entry.file_name().display())))?;
            has_any = true;
        }
    }
    Ok(has_any)
}
