//! A run's folder: written under a temporary name, renamed when it is complete.
//!
//! `results/runs/PLAN/MACHINE_KEY/UTC-GIT8-ID6/` is written as `….partial` and renamed after its manifest, the last file, is on
//! disk. A folder without the suffix is therefore complete. A folder with the suffix was left behind by a killed run, and is read only
//! if it is named.

pub mod compressed;
pub mod stored;
pub mod writer;

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};

use serde::{Serialize, de::DeserializeOwned};

use crate::CellKey;
use crate::format::{
    columns::{ColumnsError, read_cells},
    course::Course,
    faults::{FaultRow, attach, count_failures, read_faults},
    hlog::{HlogError, read_hlog},
    manifest::FORMAT,
    memory::MemoryReading,
    network::{NETWORK_FILE, Network},
    operations::Sample,
    slices::read_slices,
    upgrade,
};
use crate::format::{turn::Turn, turns};
use crate::{Cell, LatencyRecord, Manifest, Slice};

pub use writer::RunWriter;

/// Suffix of a folder that is still being written.
pub const PARTIAL_SUFFIX: &str = ".partial";
/// The manifest's file name.
pub const MANIFEST_FILE: &str = "run.json";
/// The rows' file name.
pub(crate) const CELLS_FILE: &str = "cells.csv";
/// The plan's file name.
pub const PLAN_FILE: &str = "plan.toml";
/// The histograms' file name.
pub(crate) const HLOG_FILE: &str = "latency.hlog";
/// The time series' file name. The file exists only if the run recorded one.
pub(crate) const SLICES_FILE: &str = "slices.csv";
/// File name of the effects of faults. The file exists only if the run had faults.
pub(crate) const FAULTS_FILE: &str = "faults.csv";
/// File name of the courses of the measurements. The file exists only if a row has one.
pub(crate) const COURSES_FILE: &str = "courses.jsonl";
/// File name of the turns. The file exists only if a row was measured in turns.
pub(crate) const TURNS_FILE: &str = "turns.csv";
pub(crate) const PAGE_FILE: &str = "report.html";
/// File name of the samples of operations. The file exists only if a row has one.
const SAMPLES_FILE: &str = "operations.jsonl";
/// File name of the memory over time. The file exists only if a window was long enough.
const MEMORY_FILE: &str = "memory.jsonl";
/// File name of the folded stacks. The file exists only if a row is profiled.
pub const STACKS_FILE: &str = "stacks.folded";
/// The manifest as it was when the run began. Only an unfinished run has it.
const BEGUN_FILE: &str = "begun.json";

/// Why a run's folder could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A file or folder cannot be read or written.
    #[error("{path}: {reason}")]
    Io {
        /// Path of the file or folder.
        path: PathBuf,
        /// The I/O error.
        reason: io::Error,
    },
    /// A JSON file does not contain what it should.
    #[error("{path}: {reason}")]
    Json {
        /// Path of the file.
        path: PathBuf,
        /// The parse error.
        reason: serde_json::Error,
    },
    /// `cells.csv` cannot be read or written.
    #[error("{dir}: {reason}")]
    Columns {
        /// The run's folder.
        dir: PathBuf,
        /// The cause.
        reason: ColumnsError,
    },
    /// `slices.csv`, `turns.csv` or `faults.csv` cannot be read or written.
    #[error("{path}: {reason}")]
    Csv {
        /// Path of the file.
        path: PathBuf,
        /// The cause.
        reason: csv::Error,
    },
    /// `latency.hlog` cannot be read or written.
    #[error("{dir}: {reason}")]
    Hlog {
        /// The run's folder.
        dir: PathBuf,
        /// The cause.
        reason: HlogError,
    },
    /// A later version of the program wrote the run.
    #[error(
        "{dir}: this run has format {found}, and this program reads formats up to {FORMAT}; use a newer qlab"
    )]
    Format {
        /// The run's folder.
        dir: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The run was never finished: delete its folder, or inspect it by hand.
    #[error("{0}: this run was not finished; delete the folder, or inspect it by hand")]
    Partial(PathBuf),
}

/// What the manifests of all formats have.
#[derive(serde::Deserialize)]
struct Versioned {
    format: u32,
}

/// Reads a manifest of this format or an earlier one.
fn manifest_of(path: &Path, bytes: &[u8]) -> Result<Manifest, RunError> {
    let Versioned { format } = serde_json::from_slice(bytes).map_err(json_error(path))?;
    if format > FORMAT {
        return Err(RunError::Format { dir: path.parent().unwrap_or(path).to_owned(), found: format });
    }
    let mut manifest = serde_json::from_slice(bytes).map_err(json_error(path))?;
    upgrade::manifest(&mut manifest);
    Ok(manifest)
}

/// Reads the rows of a run. If their file cannot be read and was changed, the error names that as the cause.
fn cells_of(dir: &Path, manifest: &Manifest) -> Result<Vec<Cell>, RunError> {
    let path = dir.join(CELLS_FILE);
    let bytes = read(&path)?;
    read_cells(&bytes[..]).map_err(|error| match manifest.files.get(CELLS_FILE) {
        Some(hash) if *hash != blake3::hash(&bytes).to_hex().as_str() => at(&path)(io::Error::other(
            "changed since the run, perhaps by a spreadsheet: restore it, or compare a copy of it that has another name",
        )),
        _ => columns(dir)(error),
    })
}

/// One finished run, in memory.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    /// Its folder.
    pub dir: PathBuf,
    /// Its `run.json`.
    pub manifest: Manifest,
    /// Its rows.
    pub cells: Vec<Cell>,
}

impl Run {
    /// Reads a run's manifest and rows.
    pub fn read(dir: &Path) -> Result<Self, RunError> {
        if is_partial(dir) {
            return Err(RunError::Partial(dir.to_owned()));
        }
        let path = dir.join(MANIFEST_FILE);
        Self::with_rows(dir, manifest_of(&path, &fs::read(&path).map_err(at(&path))?)?)
    }

    fn with_rows(dir: &Path, manifest: Manifest) -> Result<Self, RunError> {
        let cells = cells_of(dir, &manifest)?;
        let mut run = Self { dir: dir.to_owned(), manifest, cells };
        let path = dir.join(FAULTS_FILE);
        attach(&mut run.cells, &read_if_exists(&path)?.unwrap_or_default()).map_err(csv_error(&path))?;
        let turns = run.turns()?;
        turns::attach(&mut run.cells, &turns);
        let has_failures = |cell: &Cell| cell.failed() > 0 && !cell.faults.is_empty();
        let format = run.manifest.format;

        let needs_slices = |cell: &Cell| has_failures(cell) || upgrade::lacks_effects(format, cell);
        let slices = if run.cells.iter().any(needs_slices) { run.slices()? } else { Vec::new() };
        for cell in run.cells.iter_mut().filter(|cell| needs_slices(cell)) {
            let key = cell.key();
            let slices: Vec<Slice> = slices.iter().filter(|slice| slice.key() == key).cloned().collect();
            count_failures(cell, &slices);
            upgrade::effects(format, cell, &slices);
        }
        Ok(run)
    }

    /// Reads all finished runs under `results`, sorted by plan, then by time. Returns none if the folder does not exist.
    pub fn read_all(results: &Path) -> Result<Vec<Self>, RunError> {
        let mut runs: Vec<Self> =
            run_dirs(results)?.iter().map(|dir| Self::read(dir)).collect::<Result<_, _>>()?;
        runs.sort_by(|a, b| (&a.manifest.plan, &a.manifest.run).cmp(&(&b.manifest.plan, &b.manifest.run)));
        Ok(runs)
    }

    /// Reads the run's time series; empty if the run recorded none.
    pub fn slices(&self) -> Result<Vec<Slice>, RunError> {
        let path = self.dir.join(SLICES_FILE);
        read_if_exists(&path)?.as_deref().map_or(Ok(Vec::new()), read_slices).map_err(csv_error(&path))
    }

    /// Reads the effects of faults from their file; empty if the run had no faults.
    pub fn faults(&self) -> Result<Vec<FaultRow>, RunError> {
        let path = self.dir.join(FAULTS_FILE);
        read_if_exists(&path)?.as_deref().map_or(Ok(Vec::new()), read_faults).map_err(csv_error(&path))
    }

    /// Reads the courses of the run's measurements; empty if it recorded none.
    pub fn courses(&self) -> Result<Vec<Course>, RunError> {
        read_lines(&self.dir.join(COURSES_FILE))
    }

    pub(crate) fn turns(&self) -> Result<BTreeMap<CellKey, Vec<Turn>>, RunError> {
        let path = self.dir.join(TURNS_FILE);
        turns::read(&read_if_exists(&path)?.unwrap_or_default()).map_err(csv_error(&path))
    }

    pub(crate) fn memory(&self) -> Result<Vec<MemoryReading>, RunError> {
        read_lines(&self.dir.join(MEMORY_FILE))
    }

    pub(crate) fn samples(&self) -> Result<Vec<Sample>, RunError> {
        read_lines(&self.dir.join(SAMPLES_FILE))
    }

    /// Reads the run's histograms.
    pub fn latencies(&self) -> Result<Vec<LatencyRecord>, RunError> {
        read_hlog(&read(&self.dir.join(HLOG_FILE))?).map_err(hlog(&self.dir))
    }
}

impl Network {
    /// That of the run in a folder; `None` if it has none.
    pub fn read(dir: &Path) -> Result<Option<Self>, RunError> {
        let path = dir.join(NETWORK_FILE);
        let bytes = if dir.is_dir() { read_if_exists(&path)? } else { None };
        bytes.map(|bytes| serde_json::from_slice(&bytes).map_err(json_error(&path))).transpose()
    }
}

/// The files that are missing or differ from what the run wrote, each in a sentence.
pub fn changed_files(run: &Run) -> Result<Vec<String>, RunError> {
    let needed = [CELLS_FILE, PLAN_FILE, HLOG_FILE].into_iter();
    let names: BTreeSet<&str> = needed.chain(run.manifest.files.keys().map(String::as_str)).collect();
    let mut changed = Vec::new();
    for name in names {
        let path = run.dir.join(name);
        match run.manifest.files.get(name) {
            _ if !path.is_file() && !compressed::is_compressed(&path) => {
                changed.push(format!("{name}: missing"))
            }
            Some(hash) if *hash != hash_file(&path)? => {
                let unix = std::fs::read_to_string(&path).unwrap_or_default().replace("\r\n", "\n");
                let is_converted = blake3::hash(unix.as_bytes()).to_hex().as_str() == hash;
                let cause = if is_converted { ", because its line ends were converted to CRLF" } else { "" };
                changed.push(format!("{name}: changed since the run: its hash differs{cause}"));
            }
            _ => {}
        }
    }
    Ok(changed)
}

/// The folders of all finished runs under `results`: `runs/PLAN/MACHINE_KEY/RUN`.
pub fn run_dirs(results: &Path) -> Result<Vec<PathBuf>, RunError> {
    let mut level = vec![results.join("runs")];
    if !level[0].exists() {
        return Ok(Vec::new());
    }
    for _ in ["plan", "machine", "run"] {
        let inner: Result<Vec<_>, _> = level.iter().map(|dir| folders_of(dir)).collect();
        level = inner?.concat();
    }
    level.retain(|dir| !is_partial(dir));
    Ok(level)
}

pub(crate) fn is_partial(dir: &Path) -> bool {
    file_name(dir).ends_with(PARTIAL_SUFFIX)
}

fn folders_of(dir: &Path) -> Result<Vec<PathBuf>, RunError> {
    Ok(entries_of(dir)?.into_iter().filter(|path| path.is_dir()).collect())
}

/// The files of a run's folder, sorted by name.
pub(crate) fn files_of(dir: &Path) -> Result<Vec<PathBuf>, RunError> {
    Ok(entries_of(dir)?.into_iter().filter(|path| path.is_file()).collect())
}

/// What a folder contains, sorted by name, without the files that file managers and editors leave behind.
pub(crate) fn entries_of(dir: &Path) -> Result<Vec<PathBuf>, RunError> {
    let entries = fs::read_dir(dir).map_err(at(dir))?;
    let mut paths: Vec<PathBuf> =
        entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>().map_err(at(dir))?;
    paths.retain(|path| {
        let name = file_name(path);
        !name.starts_with('.') && !["Thumbs.db", "desktop.ini", "__MACOSX"].contains(&&name[..])
    });
    paths.sort();
    Ok(paths)
}

/// Reads a JSON file.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<T, RunError> {
    let text = fs::read(path).map_err(at(path))?;
    serde_json::from_slice(&text).map_err(json_error(path))
}

/// Writes a JSON file in `dir` that does not exist yet, and returns its path. Its name gets a number if `stem` is taken.
pub(crate) fn write_new(dir: &Path, stem: &str, content: &impl Serialize) -> Result<PathBuf, RunError> {
    fs::create_dir_all(dir).map_err(at(dir))?;
    let (mut path, mut number) = (dir.join(format!("{stem}.json")), 1);
    let mut file = loop {
        match File::create_new(&path) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                number += 1;
                path = dir.join(format!("{stem}-{number}.json"));
            }
            created => break created.map_err(at(&path))?,
        }
    };
    let text = serde_json::to_string_pretty(content).expect("results can always be written as JSON") + "\n";
    let written = file.write_all(text.as_bytes());
    if written.is_err() {
        // A partial file would make the whole folder unreadable.
        let _ = fs::remove_file(&path);
    }
    written.map_err(at(&path))?;
    Ok(path)
}

/// BLAKE3 of the plain content of a file, in hexadecimal.
pub(crate) fn hash_file(path: &Path) -> Result<String, RunError> {
    if compressed::is_compressed(path) {
        return Ok(blake3::hash(&compressed::content(path)?).to_hex().to_string());
    }
    let mut hasher = blake3::Hasher::new();
    let copied = File::open(path).and_then(|mut file| io::copy(&mut file, &mut hasher));
    copied.map_err(at(path))?;
    Ok(hasher.finalize().to_hex().to_string())
}

/// The last part of a path.
pub(crate) fn file_name(path: &Path) -> String {
    path.file_name().map(OsStr::to_string_lossy).unwrap_or_default().into_owned()
}

/// The content of a file of a run. In an unfinished one, a last line without its end is left out.
pub(super) fn read(path: &Path) -> Result<Vec<u8>, RunError> {
    let mut bytes = compressed::content(path)?;
    if path.parent().is_some_and(is_partial) {
        bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1));
    }
    Ok(bytes)
}

pub(super) fn read_if_exists(path: &Path) -> Result<Option<Vec<u8>>, RunError> {
    match read(path) {
        Err(RunError::Io { reason, .. }) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}

/// Reads a file with a JSON value on each line; empty if there is none.
fn read_lines<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>, RunError> {
    let bytes = read_if_exists(path)?.unwrap_or_default();
    serde_json::Deserializer::from_slice(&bytes)
        .into_iter()
        .collect::<Result<_, _>>()
        .map_err(json_error(path))
}

fn sync_parent(path: &Path) -> Result<(), RunError> {
    let parent = path.parent().expect("a run's folder has a parent");
    File::open(parent).and_then(|dir| dir.sync_all()).map_err(at(parent))
}

pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> RunError {
    |reason| RunError::Io { path: path.to_owned(), reason }
}

pub(super) fn json_error(path: &Path) -> impl FnOnce(serde_json::Error) -> RunError {
    |reason| RunError::Json { path: path.to_owned(), reason }
}

fn csv_error(path: &Path) -> impl FnOnce(csv::Error) -> RunError {
    |reason| RunError::Csv { path: path.to_owned(), reason }
}

fn columns(dir: &Path) -> impl FnOnce(ColumnsError) -> RunError {
    |reason| RunError::Columns { dir: dir.to_owned(), reason }
}

pub(super) fn hlog(dir: &Path) -> impl FnOnce(HlogError) -> RunError {
    |reason| RunError::Hlog { dir: dir.to_owned(), reason }
}
