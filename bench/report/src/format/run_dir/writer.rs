//! Writes a run's folder row by row, and gives it its final name.

pub mod resume;

use std::{
    fs::{self, File, TryLockError},
    hash::{BuildHasher, Hasher, RandomState},
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Serialize;

use super::{
    BEGUN_FILE, CELLS_FILE, COURSES_FILE, FAULTS_FILE, HLOG_FILE, MANIFEST_FILE, MEMORY_FILE, PAGE_FILE,
    PARTIAL_SUFFIX, PLAN_FILE, RunError, SAMPLES_FILE, SLICES_FILE, STACKS_FILE, TURNS_FILE, at, columns,
    csv_error, file_name, files_of, hash_file, hlog, json_error, sync_parent,
};
use crate::format::{
    columns::CellsWriter,
    course::Course,
    fault_effect::Outage,
    faults::{FaultRow, LastColumns},
    hlog::HlogWriter,
    manifest::{Summary, to_sorted_json},
    memory::MemoryReading,
    network::{Hardware, NETWORK_FILE, Network},
    operations::Sample,
    origin::Origin,
    turns, utc,
};
use crate::{Cell, Health, LatencyRecord, Manifest, Slice, Status};

/// Writes one run's folder.
///
/// If it is dropped without [`finish`](Self::finish), the `.partial` folder remains, with every row appended so far.
pub struct RunWriter {
    partial: PathBuf,
    complete: PathBuf,
    manifest: Manifest,
    rows: Vec<Cell>,
    cells: CellsWriter<File>,
    hlog: HlogWriter<File>,
    /// `None` if the run is measured.
    label: Option<Label>,
    /// Keeps other programs from continuing the run.
    _lock: Option<File>,
}

/// The fields that follow those of each record of a predicted run.
#[derive(Serialize)]
struct Label {
    predicted: bool,
    cluster: String,
}

impl Label {
    const fn new(cluster: String) -> Self {
        Self { predicted: true, cluster }
    }
}

/// A JSON object, with the fields of the label if it has one.
#[derive(Serialize)]
struct Labelled<'a, T> {
    #[serde(flatten)]
    record: &'a T,
    #[serde(flatten)]
    label: Option<&'a Label>,
}

impl RunWriter {
    /// Creates the run's folder under `results`. This function and [`finish`](Self::finish) fill in `run`, `machine_key`,
    /// `status`, `finished`, `summary` and `files` of the manifest. `plan_toml` is the plan exactly as run. `systems` and
    /// `switch_names` are those of all its cells.
    pub fn create(
        results: &Path,
        manifest: Manifest,
        plan_toml: &str,
        systems: &[&str],
        switch_names: &[String],
    ) -> Result<Self, RunError> {
        Self::with_origin(&Origin::Measured, None, results, manifest, plan_toml, systems, switch_names)
    }

    /// The same for any origin, and for the `network` of other host machines. A prediction has the plan `PLAN-predicted-CLUSTER`.
    pub fn with_origin(
        origin: &Origin,
        network: Option<&Network>,
        results: &Path,
        mut manifest: Manifest,
        plan_toml: &str,
        systems: &[&str],
        switch_names: &[String],
    ) -> Result<Self, RunError> {
        let label = origin.cluster().map(|it| Label::new(it.to_owned()));
        manifest.plan += &origin.plan_suffix();
        manifest.machine_key = Hardware { manifest: &manifest, network }.key();
        manifest.run = run_name(&manifest);
        let parent = results.join("runs").join(&manifest.plan).join(&manifest.machine_key);
        let (complete, partial) =
            (parent.join(&manifest.run), parent.join(manifest.run.clone() + PARTIAL_SUFFIX));
        fs::create_dir_all(&parent).map_err(at(&parent))?;
        fs::create_dir(&partial).map_err(at(&partial))?;
        write_file(&partial.join(PLAN_FILE), plan_toml.as_bytes())?;
        network.map_or(Ok(()), |network| write_json(&partial.join(NETWORK_FILE), network))?;
        let cells =
            CellsWriter::of_run(new_file(&partial.join(CELLS_FILE))?, systems, switch_names, &manifest)
                .map_err(columns(&partial))?;
        let mut log = HlogWriter::new(new_file(&partial.join(HLOG_FILE))?).map_err(hlog(&partial))?;
        if label.is_some() {
            log.comment(&origin.words()).map_err(hlog(&partial))?;
        }
        let writer = Self {
            _lock: lock(&partial)?,
            partial,
            complete,
            manifest,
            rows: Vec::new(),
            cells,
            hlog: log,
            label,
        };
        writer.write_begun()?;
        Ok(writer)
    }

    fn write_begun(&self) -> Result<(), RunError> {
        let manifest = Manifest { status: Status::Interrupted, ..self.manifest.clone() };
        write_json(&self.partial.join(BEGUN_FILE), &self.labelled(&manifest))
    }

    fn labelled<'a, T>(&'a self, record: &'a T) -> Labelled<'a, T> {
        Labelled { record, label: self.label.as_ref() }
    }

    /// Appends one row, its histograms and the effects of its faults, and flushes them to the kernel.
    pub fn append(&mut self, cell: &Cell, latencies: &[LatencyRecord]) -> Result<(), RunError> {
        // The turns come first, so that a killed run has no row with only some of them.
        append_rows(&self.partial.join(TURNS_FILE), turns::lines(cell))?;
        self.cells.write(cell).map_err(columns(&self.partial))?;
        latencies.iter().try_for_each(|record| self.hlog.write(record)).map_err(hlog(&self.partial))?;
        // The columns of a prediction are older than those of an outage, and keep their places.
        let faults = FaultRow::of(cell).into_iter().zip(&cell.faults);
        let lines = faults.map(|(row, effect)| {
            (
                row,
                self.label.as_slice(),
                Outage::of(effect),
                LastColumns { p99_after_ns: effect.p99_after_ns },
            )
        });
        append_rows(&self.partial.join(FAULTS_FILE), lines)?;
        self.rows.push(cell.clone());
        Ok(())
    }

    /// Appends slices of a time series. The first slice creates the file.
    pub fn append_slices(&mut self, slices: &[Slice]) -> Result<(), RunError> {
        let lines = slices.iter().map(|slice| (slice, self.label.as_slice()));
        append_rows(&self.partial.join(SLICES_FILE), lines)
    }

    /// Appends the course of a measurement. The first one creates the file.
    pub fn append_course(&mut self, course: &Course) -> Result<(), RunError> {
        append_line(&self.partial.join(COURSES_FILE), &self.labelled(course))
    }

    /// Appends a sample of the operations of a measurement.
    pub fn append_sample(&mut self, sample: &Sample) -> Result<(), RunError> {
        append_line(&self.partial.join(SAMPLES_FILE), &self.labelled(sample))
    }

    /// Appends a reading of the replicas' memory.
    pub fn append_memory(&mut self, reading: &MemoryReading) -> Result<(), RunError> {
        append_line(&self.partial.join(MEMORY_FILE), reading)
    }

    /// Appends the folded stacks of a measurement, if it has any.
    pub fn append_stacks(&mut self, lines: &str) -> Result<(), RunError> {
        if lines.is_empty() { Ok(()) } else { append(&self.partial.join(STACKS_FILE), lines) }
    }

    /// Records the next measurement, in the order of execution.
    pub fn note_order(&mut self, step: String) {
        self.manifest.design.order.push(step);
    }

    /// Records the number of rounds, if it was not known at the start.
    pub fn note_rounds(&mut self, rounds: u32) {
        self.manifest.design.rounds = rounds;
    }

    /// Records a remark on the run.
    pub fn note_remark(&mut self, remark: String) {
        self.manifest.remarks.push(remark);
    }

    /// Records the version of a product that was measured.
    pub fn note_version(&mut self, product: &str, version: &str) {
        self.manifest.set_version(product, version);
    }

    /// The folder under its temporary name, for additional files. They are hashed with the others.
    pub fn dir(&self) -> &Path {
        &self.partial
    }

    /// The rows so far.
    pub fn cells(&self) -> &[Cell] {
        &self.rows
    }

    /// Writes the manifest, syncs all files and gives the folder its final name. Returns the folder.
    pub fn finish(mut self, status: Status, health_after: Health) -> Result<PathBuf, RunError> {
        self.manifest.status = status;
        self.manifest.finished = utc::now();
        self.manifest.health_after = health_after;
        self.manifest.summary = Summary::of(&self.rows);
        let (begun, checkpoint) = (self.partial.join(BEGUN_FILE), self.partial.join(resume::RESUME_FILE));
        let spent = (status == Status::Complete).then_some(checkpoint);
        fs::remove_file(&begun).map_err(at(&begun))?;
        // `qlab report` may have made a page meanwhile.
        let is_kept = |path: &PathBuf| !path.ends_with(PAGE_FILE) && Some(path) != spent.as_ref();
        for path in files_of(&self.partial)?.into_iter().filter(is_kept) {
            File::open(&path).and_then(|file| file.sync_all()).map_err(at(&path))?;
            self.manifest.files.insert(file_name(&path), hash_file(&path)?);
        }
        write_json(&self.partial.join(MANIFEST_FILE), &self.labelled(&self.manifest))?;
        spent.as_deref().map_or(Ok(()), resume::remove)?;
        fs::rename(&self.partial, &self.complete).map_err(at(&self.partial))?;
        sync_parent(&self.complete)?;
        Ok(self.complete)
    }
}

fn write_json(path: &Path, manifest: &impl Serialize) -> Result<(), RunError> {
    write_file(path, to_sorted_json(manifest).map_err(json_error(path))?.as_bytes())
}

/// Appends a line of JSON to a file, which the first line creates.
fn append_line(path: &Path, value: &impl Serialize) -> Result<(), RunError> {
    append(path, &(serde_json::to_string(value).map_err(json_error(path))? + "\n"))
}

fn append(path: &Path, text: &str) -> Result<(), RunError> {
    let file = File::options().append(true).create(true).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes())).map_err(at(path))
}

/// Appends rows to a file, which the first row creates.
fn append_rows(path: &Path, mut rows: impl ExactSizeIterator<Item: Serialize>) -> Result<(), RunError> {
    if rows.len() == 0 {
        return Ok(());
    }
    let is_new = !path.exists();
    let file = File::options().append(true).create(true).open(path).map_err(at(path))?;
    let mut file = csv::WriterBuilder::new().has_headers(is_new).from_writer(file);
    let written = rows.try_for_each(|row| file.serialize(row));
    written.and_then(|()| Ok(file.flush()?)).map_err(csv_error(path))
}

/// `UTC-GIT8-ID6`: sorts by time. The last part distinguishes two runs that began in the same second.
fn run_name(manifest: &Manifest) -> String {
    let commit = manifest.code.commit();
    let commit = if commit.is_empty() { "unknown".to_owned() } else { commit };
    let id = RandomState::new().build_hasher().finish() & 0xff_ffff;
    format!("{}-{commit}-{id:06x}", utc::compact(manifest.started))
}

fn new_file(path: &Path) -> Result<File, RunError> {
    File::options().append(true).create_new(true).open(path).map_err(at(path))
}

/// Attempts to lock a run, 10 ms apart.
const LOCK_ATTEMPTS: u32 = 300;

/// Locks a run for this process; `None` if another one has. A file system without locks lets every process have it.
fn lock(dir: &Path) -> Result<Option<File>, RunError> {
    let path = dir.join(PLAN_FILE);
    // NFS locks only files that are open for writing.
    let file = File::options().append(true).open(&path).map_err(at(&path))?;
    // A child shares the lock from its fork until its exec, so the lock can outlast a killed qlab for a moment.
    for _ in 0..LOCK_ATTEMPTS {
        if !matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            return Ok(Some(file));
        }
        #[expect(clippy::disallowed_methods, reason = "a lock cannot be awaited with a timeout")]
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(None)
}

fn write_file(path: &Path, bytes: &[u8]) -> Result<(), RunError> {
    let mut file = new_file(path)?;
    file.write_all(bytes).and_then(|()| file.sync_all()).map_err(at(path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell, fault_run, manifest, stored, write_run};
    use crate::{Run, format::columns::read_cells};

    #[test]
    fn a_finished_run_is_read_back_unchanged() {
        let (results, run) = stored(&[cell()], &[]);
        assert_eq!(run.cells, [cell()]);
        assert_eq!((run.manifest.status, run.manifest.summary.cells), (Status::Complete, 1));
        assert_eq!(run.latencies().unwrap().len(), 3);
        assert_eq!(Run::read_all(results.path()).unwrap(), [run]);
    }

    #[test]
    fn the_path_of_a_run_contains_its_plan_and_machine() {
        let results = tempfile::tempdir().unwrap();
        let dir = write_run(results.path(), "quick", &[]);
        let start = results.path().join("runs/quick").join(manifest("quick").machine.key());
        assert_eq!(dir.parent().unwrap(), start);
        let name = file_name(&dir);
        assert!(name.starts_with("20010909T014640Z-0123abcd-") && name.len() == 32, "{name}");
    }

    #[test]
    fn unfinished_runs_are_ignored() {
        let results = tempfile::tempdir().unwrap();
        let mut writer = RunWriter::create(results.path(), manifest("quick"), "", &[], &[]).unwrap();
        writer.append(&cell(), &[]).unwrap();
        let partial = writer.partial.clone();
        drop(writer);
        assert_eq!(read_cells(File::open(partial.join(CELLS_FILE)).unwrap()).unwrap(), [cell()]);
        assert!(matches!(Run::read(&partial), Err(RunError::Partial(_))));
        assert_eq!(Run::read_all(results.path()).unwrap(), []);
    }

    #[test]
    fn an_interrupted_run_keeps_its_rows_and_is_marked_as_interrupted() {
        let results = tempfile::tempdir().unwrap();
        let mut writer = RunWriter::create(results.path(), manifest("quick"), "", &[], &[]).unwrap();
        writer.append(&cell(), &[]).unwrap();
        let dir = writer.finish(Status::Interrupted, Health::default()).unwrap();
        let run = Run::read(&dir).unwrap();
        assert_eq!(
            (run.manifest.status, run.cells.len(), run.manifest.is_usable()),
            (Status::Interrupted, 1, false)
        );
    }

    #[test]
    fn the_file_of_slices_is_created_with_the_first_slice() {
        let results = tempfile::tempdir().unwrap();
        let mut writer = RunWriter::create(results.path(), manifest("quick"), "", &[], &[]).unwrap();
        writer.append_slices(&[]).unwrap();
        assert!(!writer.partial.join(SLICES_FILE).exists());
        let (cells, slices) = fault_run();
        writer.append(&cells[0], &[]).unwrap();
        slices.iter().for_each(|slice| writer.append_slices(std::slice::from_ref(slice)).unwrap());
        let dir = writer.finish(Status::Complete, Health::default()).unwrap();
        assert_eq!(Run::read(&dir).unwrap().slices().unwrap(), slices);
    }

    #[test]
    fn effects_of_faults_are_written_to_their_own_file_and_read_back() {
        let (cells, _) = fault_run();
        let (_results, run) = stored(&cells, &[]);
        assert_eq!(run.cells, cells);
        assert!(run.manifest.files.contains_key(FAULTS_FILE));
        let (_results, plain) = stored(&[cell()], &[]);
        assert!(plain.faults().unwrap().is_empty() && !plain.dir.join(FAULTS_FILE).exists());
    }
}
