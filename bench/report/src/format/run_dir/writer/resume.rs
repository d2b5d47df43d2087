//! Takes rows back, and continues a run that was interrupted.
//!
//! Files of rows only grow, so their lengths say what a run had at some moment. `resume.json` has those lengths for the last measurement
//! that was whole, with all else that a run needs to continue. A complete run no longer has that file.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{Label, RunWriter, lock};
use crate::format::columns::CellsWriter;
use crate::format::hlog::HlogWriter;
use crate::format::network::{Hardware, Network};
use crate::format::origin::Origin;
use crate::format::run_dir::{
    BEGUN_FILE, CELLS_FILE, COURSES_FILE, FAULTS_FILE, HLOG_FILE, MANIFEST_FILE, MEMORY_FILE, PAGE_FILE,
    PARTIAL_SUFFIX, PLAN_FILE, RunError, SAMPLES_FILE, SLICES_FILE, STACKS_FILE, TURNS_FILE, at,
    changed_files, compressed, is_partial, json_error, read_json,
};

use crate::{Manifest, Run, Status};

pub(super) const RESUME_FILE: &str = "resume.json";
/// The next such file while it is written. Readers of a run skip hidden files.
const NEXT_FILE: &str = ".resume.json";
/// The files to which measurements append.
const GROWING: [&str; 9] = [
    CELLS_FILE,
    HLOG_FILE,
    SLICES_FILE,
    TURNS_FILE,
    FAULTS_FILE,
    COURSES_FILE,
    SAMPLES_FILE,
    MEMORY_FILE,
    STACKS_FILE,
];

/// What a run had at some moment.
#[derive(Debug, Serialize, Deserialize)]
pub struct Mark {
    manifest: Manifest,
    rows: usize,
    /// The bytes of each growing file that existed.
    lengths: BTreeMap<String, u64>,
}

/// The content of `RESUME_FILE`.
#[derive(Serialize, Deserialize)]
struct Checkpoint {
    mark: Mark,
    /// The cluster of a prediction.
    cluster: Option<String>,
    /// What the program needs besides the rows. Only the same build reads it.
    state: serde_json::Value,
}

/// A run that can continue. No other program can continue it meanwhile.
pub struct Unfinished {
    dir: PathBuf,
    checkpoint: Checkpoint,
    network: Option<Network>,
    lock: File,
}

impl RunWriter {
    /// What the run has now.
    pub fn mark(&self) -> Result<Mark, RunError> {
        let mut lengths = BTreeMap::new();
        for name in GROWING {
            lengths.extend(length(&self.partial.join(name))?.map(|bytes| (name.to_owned(), bytes)));
        }
        Ok(Mark { manifest: self.manifest.clone(), rows: self.rows.len(), lengths })
    }

    /// Takes back all that was written after a mark.
    pub fn roll_back(&mut self, mark: Mark) -> Result<(), RunError> {
        mark.cut(&self.partial)?;
        self.rows.truncate(mark.rows);
        self.manifest = mark.manifest;
        Ok(())
    }

    /// Lets an interrupted run continue from here, also after a loss of power.
    pub fn checkpoint(&self, state: serde_json::Value) -> Result<(), RunError> {
        let (mark, next) = (self.mark()?, self.partial.join(NEXT_FILE));
        let mut synced = Vec::from_iter(mark.lengths.keys().map(|name| self.partial.join(name)));
        let checkpoint =
            Checkpoint { mark, cluster: self.label.as_ref().map(|it| it.cluster.clone()), state };
        fs::write(&next, serde_json::to_vec(&checkpoint).map_err(json_error(&next))?).map_err(at(&next))?;
        synced.push(next.clone());
        synced
            .iter()
            .try_for_each(|path| File::open(path).and_then(|it| it.sync_data()).map_err(at(path)))?;
        fs::rename(&next, self.partial.join(RESUME_FILE)).map_err(at(&next))
    }
}

impl Unfinished {
    /// Opens the folder of a run, by its name with or without `.partial`. Nothing is changed.
    pub fn open(named: &Path) -> Result<Self, RunError> {
        let dir = names(&named.components().collect::<PathBuf>()).into_iter().find(|dir| dir.is_dir());
        let dir = dir.as_deref().unwrap_or(named).canonicalize().map_err(at(named))?;
        let refusal = |reason: &str| at(named)(io::Error::other(reason.to_owned()));
        if !dir.join(PLAN_FILE).exists() {
            return Err(refusal("this is no folder of a run: name one under runs/PLAN/MACHINE"));
        }
        let lock = lock(&dir)?.ok_or_else(|| refusal("another qlab is writing this run"))?;
        if !is_partial(&dir) {
            let run = Run::read(&dir)?;
            if run.manifest.status == Status::Complete {
                return Err(refusal("this run is complete"));
            }
            changed_files(&run)?.first().map_or(Ok(()), |change| Err(refusal(change)))?;
        }
        if !dir.join(RESUME_FILE).exists() {
            return Err(refusal("this run has no resume.json, so it cannot continue: start it again"));
        }
        let checkpoint: Checkpoint = read_json(&dir.join(RESUME_FILE))?;
        for (name, bytes) in &checkpoint.mark.lengths {
            if compressed::is_compressed(&dir.join(name)) {
                return Err(refusal("its files are compressed: unpack them with gunzip"));
            } else if length(&dir.join(name))? < Some(*bytes) {
                return Err(refusal(&format!("{name} has lost rows, so the run cannot continue")));
            }
        }
        Ok(Self { network: Network::read(&dir)?, dir, checkpoint, lock })
    }

    /// Its folder.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// What it is measured on.
    pub fn hardware(&self) -> Hardware<'_> {
        Hardware { manifest: &self.checkpoint.mark.manifest, network: self.network.as_ref() }
    }

    /// Whether it is measured or predicted.
    pub fn origin(&self) -> Origin {
        self.checkpoint.cluster.clone().map_or(Origin::Measured, Origin::Predicted)
    }

    /// That of its last [checkpoint](RunWriter::checkpoint).
    pub const fn state(&self) -> &serde_json::Value {
        &self.checkpoint.state
    }

    /// Takes back what followed its last checkpoint, and continues. The names are those with which it has begun.
    pub fn resume(self, systems: &[&str], switch_names: &[String]) -> Result<RunWriter, RunError> {
        let (Checkpoint { mark, cluster, .. }, [complete, partial]) = (self.checkpoint, names(&self.dir));
        fs::rename(&self.dir, &partial).map_err(at(&self.dir))?;
        [MANIFEST_FILE, PAGE_FILE, BEGUN_FILE].iter().try_for_each(|name| remove(&partial.join(name)))?;
        mark.cut(&partial)?;
        let Mark { manifest, .. } = mark;
        let append = |name| File::options().append(true).open(partial.join(name)).map_err(at(&partial));
        let writer = RunWriter {
            cells: CellsWriter::continuing(append(CELLS_FILE)?, systems, switch_names, &manifest),
            hlog: HlogWriter::continuing(append(HLOG_FILE)?),
            rows: Run::with_rows(&partial, manifest.clone())?.cells,
            label: cluster.map(Label::new),
            _lock: Some(self.lock),
            partial,
            complete,
            manifest,
        };
        writer.write_begun()?;
        Ok(writer)
    }
}

impl Mark {
    fn cut(&self, dir: &Path) -> Result<(), RunError> {
        GROWING.into_iter().try_for_each(|name| {
            let path = dir.join(name);
            let Some(bytes) = self.lengths.get(name) else { return remove(&path) };
            File::options().write(true).open(&path).and_then(|file| file.set_len(*bytes)).map_err(at(&path))
        })
    }
}

/// The names of a run's folder when it is finished, and before.
fn names(dir: &Path) -> [PathBuf; 2] {
    let complete = if is_partial(dir) { dir.with_extension("") } else { dir.to_owned() };
    let mut partial = complete.clone().into_os_string();
    partial.push(PARTIAL_SUFFIX);
    [complete, partial.into()]
}

/// `None` if there is no such file.
fn length(path: &Path) -> Result<Option<u64>, RunError> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => Ok(Some(found.map_err(at(path))?.len())),
    }
}

/// Removes a file if it exists.
pub(super) fn remove(path: &Path) -> Result<(), RunError> {
    length(path)?.map_or(Ok(()), |_| fs::remove_file(path).map_err(at(path)))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::testing::{fault_run, latencies, manifest};
    use crate::{Cell, Health};

    fn append(writer: &mut RunWriter, round: u32) {
        let (cells, slices) = fault_run();
        let cell = Cell { round, ..cells[0].clone() };
        writer.note_order(round.to_string());
        writer.append(&cell, &latencies(&cell)).unwrap();
        writer.append_slices(&slices).unwrap();
    }

    /// A run with a checkpoint after so many rounds.
    fn begun(results: &Path, rounds: u32) -> RunWriter {
        let mut writer = RunWriter::create(results, manifest("faults"), "", &[], &[]).unwrap();
        (1..=rounds).for_each(|round| append(&mut writer, round));
        writer.checkpoint(7.into()).unwrap();
        writer
    }

    /// The hashes of its files, the order of its measurements, and its rows.
    fn finished(writer: RunWriter) -> (BTreeMap<String, String>, Vec<String>, Vec<Cell>) {
        let cells = writer.cells().to_vec();
        let run = Run::read(&writer.finish(Status::Complete, Health::default()).unwrap()).unwrap();
        assert!(!run.dir.join(RESUME_FILE).exists());
        (run.manifest.files, run.manifest.design.order, cells)
    }

    #[test]
    fn a_run_that_was_taken_back_killed_or_interrupted_ends_with_the_files_of_an_undisturbed_one() {
        let results = tempfile::tempdir().unwrap();
        let undisturbed = finished(begun(results.path(), 2));
        for (kept, ending) in
            [0, 1].into_iter().flat_map(|kept| ["back", "kill", "interrupt"].map(|it| (kept, it)))
        {
            let mut writer = begun(results.path(), kept);
            let (mark, dir) = (writer.mark().unwrap(), writer.dir().to_owned());
            append(&mut writer, 9);
            let mut writer = if ending == "back" {
                writer.roll_back(mark).unwrap();
                writer
            } else {
                if ending == "kill" {
                    File::options()
                        .append(true)
                        .open(dir.join(CELLS_FILE))
                        .unwrap()
                        .write_all(b"torn")
                        .unwrap();
                    drop(writer);
                } else {
                    writer.finish(Status::Interrupted, Health::default()).unwrap();
                }
                let unfinished = Unfinished::open(&dir).unwrap();
                assert_eq!(*unfinished.state(), 7);
                unfinished.resume(&[], &[]).unwrap()
            };
            (kept + 1..=2).for_each(|round| append(&mut writer, round));
            assert_eq!(finished(writer), undisturbed, "{ending} after {kept}");
        }
    }

    #[test]
    fn a_run_that_is_being_written_complete_or_changed_cannot_continue() {
        let results = tempfile::tempdir().unwrap();
        let refusal = |dir: &Path| Unfinished::open(dir).err().unwrap().to_string();
        let writer = begun(results.path(), 1);
        assert!(refusal(writer.dir()).contains("another qlab"));
        assert!(
            refusal(&writer.finish(Status::Complete, Health::default()).unwrap()).contains("is complete")
        );
        let interrupted = begun(results.path(), 1).finish(Status::Interrupted, Health::default()).unwrap();
        let killed = begun(results.path(), 1).dir().to_owned();
        for (dir, reason) in [(interrupted, "changed since the run"), (killed, "has lost rows")] {
            fs::write(dir.join(HLOG_FILE), "").unwrap();
            assert!(refusal(&dir).contains(reason), "{}", refusal(&dir));
        }
        assert!(refusal(results.path()).contains("no folder of a run"));
    }
}
