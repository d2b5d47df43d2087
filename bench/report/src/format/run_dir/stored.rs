//! Runs as people have them at hand: unfinished, as a lone `cells.csv`, or as the contents of files in git.

use std::path::Path;

use super::{
    BEGUN_FILE, CELLS_FILE, FAULTS_FILE, MANIFEST_FILE, Run, RunError, TURNS_FILE, at, columns, csv_error,
    file_name, is_partial, manifest_of, read_if_exists,
};
use crate::Manifest;
use crate::format::{
    columns::{read_cells, resaved},
    faults::attach,
    manifest::{FORMAT, Summary},
    turns,
};

/// Reads the run in a folder, finished or not. `path` may also be a file of that folder, or a table of cells without a folder.
pub fn read_any(path: &Path) -> Result<Run, RunError> {
    let dir = Some(path.with_file_name(".")).filter(|_| path.is_file()).unwrap_or_else(|| path.to_owned());
    let dir: std::path::PathBuf = dir.components().collect();
    // A table under another name is not that of the run beside it.
    let is_other_table =
        path.extension().is_some_and(|end| ["csv", "tsv"].iter().any(|it| end.eq_ignore_ascii_case(it)))
            && file_name(path) != CELLS_FILE;
    if is_partial(&dir.canonicalize().map_err(at(&dir))?) && !is_other_table {
        unfinished(&dir.canonicalize().map_err(at(&dir))?)
    } else if path.is_file() && (is_other_table || !dir.join(MANIFEST_FILE).exists()) {
        let text = qlab_input::text::read(path).map_err(at(path))?;
        let cells = resaved::read(&text).map_err(std::io::Error::other).map_err(at(path))?;
        Ok(Run { dir: path.to_owned(), manifest: Manifest::default(), cells })
    } else {
        Run::read(&dir)
    }
}

/// A run that was killed or is in progress. Releases up to 5b2630d8 wrote no manifest before the end.
fn unfinished(dir: &Path) -> Result<Run, RunError> {
    let path = dir.join(BEGUN_FILE);
    let manifest = match read_if_exists(&path)? {
        Some(bytes) => manifest_of(&path, &bytes)?,
        None => {
            let plan = dir.ancestors().nth(2).map(file_name).unwrap_or_default();
            Manifest { format: FORMAT, run: file_name(dir), plan, ..Manifest::default() }
        }
    };
    let mut run = Run::with_rows(dir, manifest)?;
    run.manifest.summary = Summary::of(&run.cells);
    Ok(run)
}

/// The run whose files `read` returns by name. Its failed operations are not attributed to faults. `dir` names it in errors.
pub fn of_contents(dir: &Path, read: &dyn Fn(&str) -> std::io::Result<Vec<u8>>) -> Result<Run, RunError> {
    let path = dir.join(MANIFEST_FILE);
    let manifest = manifest_of(&path, &read(MANIFEST_FILE).map_err(at(&path))?)?;
    let unchanged = |file: &str| {
        let check = |bytes: Vec<u8>| match manifest.files.get(file) {
            Some(hash) if *hash != blake3::hash(&bytes).to_hex().as_str() => {
                Err(std::io::Error::other("changed since the run: its hash differs"))
            }
            _ => Ok(bytes),
        };
        read(file).and_then(check).map_err(at(&dir.join(file)))
    };
    let mut cells = read_cells(&unchanged(CELLS_FILE)?[..]).map_err(columns(dir))?;
    if manifest.files.contains_key(FAULTS_FILE) {
        match unchanged(FAULTS_FILE) {
            // A repository may keep only the other two files. A comparison then says what it lacks.
            Err(_) if read(FAULTS_FILE).is_err() => {}
            faults => attach(&mut cells, &faults?).map_err(csv_error(&dir.join(FAULTS_FILE)))?,
        }
    }
    // Without this file, ratios are those of whole rows.
    if manifest.files.contains_key(TURNS_FILE) && read(TURNS_FILE).is_ok() {
        turns::attach(
            &mut cells,
            &turns::read(&unchanged(TURNS_FILE)?).map_err(csv_error(&dir.join(TURNS_FILE)))?,
        );
    }
    Ok(Run { dir: dir.to_owned(), manifest, cells })
}

#[cfg(test)]
mod tests {
    use std::{fs, io::Write};

    use super::*;
    use crate::format::run_dir::HLOG_FILE;
    use crate::{
        RunWriter, Status,
        testing::{latencies, manifest, measured_cell, switch_names, write_run},
    };

    #[test]
    fn a_killed_run_has_its_whole_lines_with_or_without_its_first_manifest() {
        let (results, cell) = (tempfile::tempdir().unwrap(), measured_cell());
        let mut writer =
            RunWriter::create(results.path(), manifest("floor"), "", &[], &switch_names()).unwrap();
        writer.append(&cell, &latencies(&cell)).unwrap();
        let dir = writer.dir();
        for file in [CELLS_FILE, HLOG_FILE] {
            fs::File::options().append(true).open(dir.join(file)).unwrap().write_all(b"Tag=torn,1").unwrap();
        }
        for cores in [manifest("floor").machine.cores, 0] {
            let run = read_any(dir).unwrap();
            assert_eq!(
                (&run.manifest.plan[..], run.manifest.status, run.manifest.machine.cores),
                ("floor", Status::Interrupted, cores)
            );
            assert_eq!((run.cells.len(), run.latencies().unwrap().len()), (1, latencies(&cell).len()));
            let _ = fs::remove_file(dir.join(BEGUN_FILE));
        }
    }

    #[test]
    fn a_table_is_read_with_its_folder_or_alone() {
        let results = tempfile::tempdir().unwrap();
        let dir = write_run(results.path(), "floor", &[measured_cell()]);
        let (run, lone) = (Run::read(&dir).unwrap(), results.path().join("old.csv"));
        assert_eq!(read_any(&dir.join(CELLS_FILE)).unwrap(), run);
        fs::copy(dir.join(CELLS_FILE), &lone).unwrap();
        assert_eq!(read_any(&lone).unwrap().cells, run.cells);
    }

    #[test]
    fn the_contents_of_files_give_a_run_with_its_faults_unless_one_was_changed() {
        let results = tempfile::tempdir().unwrap();
        let dir = write_run(results.path(), "faults", &crate::testing::fault_run().0);
        let with_changed = |changed: &str| {
            of_contents(&dir, &|file| Ok(fs::read(dir.join(file))?.split_off(usize::from(file == changed))))
        };
        assert_eq!(with_changed("").unwrap(), Run::read(&dir).unwrap());
        for file in [CELLS_FILE, FAULTS_FILE] {
            assert!(with_changed(file).unwrap_err().to_string().contains("changed since the run"));
        }
    }

    #[test]
    fn a_table_that_was_saved_again_is_read_under_another_name_and_the_error_says_so() {
        let results = tempfile::tempdir().unwrap();
        let dir = write_run(results.path(), "floor", &[measured_cell()]);
        let (run, own, copy) = (Run::read(&dir).unwrap(), dir.join(CELLS_FILE), dir.join("copy.CSV"));
        fs::write(&own, fs::read_to_string(&own).unwrap().replace(',', ";")).unwrap();
        let error = read_any(&own).unwrap_err().to_string();
        assert!(error.contains("spreadsheet") && error.contains("another name"), "{error}");
        fs::copy(own, &copy).unwrap();
        assert_eq!(read_any(&copy).unwrap().cells, run.cells);
    }
}
