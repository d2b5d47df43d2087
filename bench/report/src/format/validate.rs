//! Whether a run's folder is complete and consistent.

mod latencies;
mod series;
mod turns;

use std::{
    collections::BTreeSet,
    fmt,
    path::{Path, PathBuf},
};

use crate::format::{
    campaign::CAMPAIGNS,
    manifest::{FORMAT, Summary},
    network::{Hardware, Network},
    run_dir::{
        CELLS_FILE, HLOG_FILE, MANIFEST_FILE, PAGE_FILE, changed_files, compressed::plain_name, entries_of,
        file_name, files_of, is_partial, read_json,
    },
    study::STUDIES,
    utc,
};
use crate::{Campaign, Cell, Freshness, Run, RunError, Study, Validity, Verdict};

/// Most levels of folders that are searched. It ends the search in a circle of symbolic links.
const DEPTH_MAX: usize = 16;

/// A problem with a run's folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Path of the folder.
    pub dir: PathBuf,
    /// The problem, and its place in the folder.
    pub what: String,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.dir.display(), self.what)
    }
}

/// The contents of a folder of results, and their problems.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// Number of finished runs.
    pub runs: usize,
    /// Number of campaigns.
    pub campaigns: usize,
    /// Number of studies.
    pub studies: usize,
    /// The folders of runs that are in progress or were killed. They are not checked.
    pub unfinished: Vec<PathBuf>,
    /// All problems found.
    pub problems: Vec<Problem>,
}

impl Inventory {
    /// Adds the contents of another folder.
    pub fn add(&mut self, other: Self) {
        self.runs += other.runs;
        self.campaigns += other.campaigns;
        self.studies += other.studies;
        self.unfinished.extend(other.unfinished);
        self.problems.extend(other.problems);
    }

    /// Checks what is at `path` or below it. `depth` counts the levels below the folder in which the search began.
    fn visit(&mut self, path: &Path, depth: usize) -> Result<(), RunError> {
        let above = names_upwards(path);
        let is_dated = above[0].split('-').next().is_some_and(utc::is_compact);
        // Folders above the one that the user named may have any name.
        let is_in =
            |folder: &str| (is_dated || depth >= 2) && above.get(2).is_some_and(|name| name == folder);
        let problems = if path.is_dir() {
            if is_partial(path) {
                self.unfinished.push(path.to_owned());
            } else if [MANIFEST_FILE, HLOG_FILE].iter().any(|file| path.join(file).exists())
                || (is_dated && above.get(3).is_some_and(|name| name == "runs"))
            {
                self.runs += 1;
                self.problems.extend(validate(path));
            } else if depth == DEPTH_MAX {
                self.problems
                    .push(Problem { dir: path.to_owned(), what: "too deep to be searched".to_owned() });
            } else {
                entries_of(path)?.iter().try_for_each(|entry| self.visit(entry, depth + 1))?;
            }
            return Ok(());
        } else if is_in(CAMPAIGNS) {
            self.campaigns += 1;
            read_json(path).map(|campaign: Campaign| campaign.problems())
        } else if is_in(STUDIES) {
            self.studies += 1;
            Study::read(path).map(|study| study.problems())
        } else {
            return Ok(());
        };
        let problems = problems.unwrap_or_else(|error| match error {
            RunError::Json { reason, .. } => vec![format!("cannot be read: {reason}")],
            other => vec![other.to_string()],
        });
        self.problems.extend(problems.into_iter().map(|what| Problem { dir: path.to_owned(), what }));
        Ok(())
    }
}

/// Checks every finished run, every campaign and every study under `results`, which may also be a folder further down, or one run.
/// A file that cannot be read is a problem.
pub fn validate_all(results: &Path) -> Result<Inventory, RunError> {
    let mut inventory = Inventory::default();
    if results.exists() {
        inventory.visit(results, 0)?;
    }
    Ok(inventory)
}

/// The name of a file or folder, and those of the folders above it, however the path is written.
fn names_upwards(path: &Path) -> Vec<String> {
    let is_named = path.file_name().is_some();
    let whole = if is_named { std::path::absolute(path) } else { path.canonicalize() };
    whole.as_deref().unwrap_or(path).ancestors().map(file_name).collect()
}

/// Checks one run: its format, its hashes, its rows, and its histograms against its rows.
pub fn validate(dir: &Path) -> Vec<Problem> {
    let problems = match Run::read(dir) {
        Ok(run) => problems(&run).unwrap_or_else(|error| vec![error.to_string()]),
        Err(error) => vec![error.to_string()],
    };
    problems.into_iter().map(|what| Problem { dir: dir.to_owned(), what }).collect()
}

fn problems(run: &Run) -> Result<Vec<String>, RunError> {
    let mut problems = manifest_problems(run, Network::read(&run.dir)?.as_ref());
    problems.extend(file_problems(run)?);
    problems.extend(key_problems(run));
    problems.extend(run.cells.iter().flat_map(cell_problems));
    problems.extend(latencies::problems(run)?);
    problems.extend(series::problems(run)?);
    problems.extend(turns::problems(run)?);
    Ok(problems)
}

fn manifest_problems(run: &Run, network: Option<&Network>) -> Vec<String> {
    let manifest = &run.manifest;
    let above = names_upwards(&run.dir);
    // A run that was copied out of its folder of results may have any name.
    let is_named =
        |level: usize, name: &str| above.get(3).is_none_or(|top| top != "runs") || above[level] == name;
    let checks = [
        ((1..=FORMAT).contains(&manifest.format), "format is not a version that this program reads"),
        (is_named(0, &manifest.run), "run is not the folder's name"),
        (is_named(1, &manifest.machine_key), "machine_key is not the name of the folder above"),
        (is_named(2, &manifest.plan), "plan is not the name of the folder two above"),
        (
            manifest.machine_key == Hardware { manifest, network }.key(),
            "machine_key does not match the machine",
        ),
        (network.is_none_or(|it| it.describes(manifest)), "hosts does not match network.json"),
        (manifest.started <= manifest.finished, "finished is before started"),
        (manifest.summary == Summary::of(&run.cells), "summary does not match the rows of cells.csv"),
    ];
    checks
        .into_iter()
        .filter(|(holds, _)| !holds)
        .map(|(_, what)| format!("{MANIFEST_FILE}: {what}"))
        .collect()
}

fn file_problems(run: &Run) -> Result<Vec<String>, RunError> {
    let is_known = |name: &String| {
        [name, plain_name(name)].iter().any(|name| run.manifest.files.contains_key(*name))
            || [MANIFEST_FILE, PAGE_FILE].contains(&&name[..])
    };
    let unknown = files_of(&run.dir)?.into_iter().map(|path| file_name(&path)).filter(|name| !is_known(name));
    Ok(unknown.map(|name| format!("{name}: not in the manifest")).chain(changed_files(run)?).collect())
}

fn key_problems(run: &Run) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let twice = run.cells.iter().map(Cell::key).filter(|key| !seen.insert(key.clone()));
    twice.map(|key| format!("{CELLS_FILE}: {key} occurs twice")).collect()
}

fn cell_problems(cell: &Cell) -> Vec<String> {
    let Freshness { stale, below_1ms, below_2ms, below_5ms, below_10ms, below_50ms, later, .. } =
        cell.freshness;
    let shares = [stale, below_1ms, below_2ms, below_5ms, below_10ms, below_50ms, later];
    let reals = [cell.offered_per_s, cell.throughput_per_s, cell.cpu_us_per_op, cell.fsyncs_per_op]
        .into_iter()
        .chain([cell.messages_per_op, cell.bytes_per_op, cell.signatures_per_op])
        .chain([cell.round_trips_per_decision]);
    let checks = [
        (reals.flatten().all(|real| real >= 0.0), "a rate or a cost is negative"),
        ((0.0..=1.0).contains(&cell.read_fraction), "read_fraction is not between 0 and 1"),
        (cell.round > 0, "rounds count from 1"),
        (
            shares.iter().flatten().all(|share| (0.0..=1.0).contains(share)),
            "a share of reads is not between 0 and 1",
        ),
        (
            (cell.validity == Validity::Valid) == cell.reasons.is_empty(),
            "validity and reasons disagree: reasons must be empty exactly if validity is VALID",
        ),
        (!cell.verdict.holds() || cell.judged_ops > 0, "a verdict on no operation: judged_ops is 0"),
        (
            !matches!(cell.verdict, Verdict::Unknown | Verdict::Unchecked)
                || cell.validity != Validity::Valid,
            "VALID without a verdict",
        ),
        (
            cell.clock.is_none_or(|clock| !clock.is_violated() || cell.verdict == Verdict::Violated),
            "a clock was wrong, but the verdict is not VIOLATED",
        ),
    ];
    let gossip = cell.gossip.and_then(|gossip| gossip.problem());
    let broken = checks.into_iter().filter(|(holds, _)| !holds).map(|(_, what)| what).chain(gossip);
    let broken = broken.map(str::to_owned);
    let latencies = [
        ("response_ns", cell.response_ns),
        ("read_ns", cell.read_ns),
        ("write_ns", cell.write_ns),
        ("service_ns", cell.service_ns),
        ("lag_ns", cell.lag_ns),
        ("hand_off_ns", cell.hand_off_ns),
        ("freed_ns", cell.freed_ns),
        ("visible_ns", cell.visible_ns),
        ("clock.bound_ns", cell.clock.unwrap_or_default().bound_ns),
        ("clock.error_ns", cell.clock.unwrap_or_default().error_ns),
    ];
    let quantiles = latencies
        .into_iter()
        .filter_map(|(name, quantiles)| Some(format!("{name}: {}", quantiles.problem()?)));
    broken.chain(quantiles).map(|what| format!("{CELLS_FILE}: {}: {what}", cell.key())).collect()
}

#[cfg(test)]
mod tests {
    use crate::format::run_dir::PLAN_FILE;
    use std::fs;

    use super::*;
    use crate::format::run_dir::FAULTS_FILE;
    use crate::testing::{assert_has, cell_of, latencies, manifest, measured_cell, write_run};
    use crate::{Clock, Health, Quantiles, RunWriter, Status};

    fn problems_of(cells: &[Cell], damage: impl Fn(&Path)) -> String {
        let results = tempfile::tempdir().unwrap();
        let dir = write_run(results.path(), "floor", cells);
        damage(&dir);
        let Inventory { runs, problems, .. } = validate_all(results.path()).unwrap();
        assert_eq!(runs, 1);
        problems.iter().map(|problem| problem.what.clone() + "\n").collect()
    }

    #[test]
    fn an_unchanged_run_has_no_problems() {
        assert_eq!(problems_of(&[measured_cell()], |_| {}), "");
        assert_eq!(problems_of(&[], |_| {}), "");
    }

    #[test]
    fn what_cannot_be_read_is_reported_and_the_rest_is_checked() {
        let results = tempfile::tempdir().unwrap();
        let run = write_run(results.path(), "floor", &[measured_cell()]);
        for folder in [
            "campaigns/raft",
            "studies/payloads",
            "runs/floor/a/b.partial",
            "runs/floor/a/20260101T000000Z-empty",
        ] {
            fs::create_dir_all(results.path().join(folder)).unwrap();
        }
        for file in [
            "campaigns/raft/a.json",
            "studies/payloads/a.json",
            "campaigns/.DS_Store",
            "campaigns/raft/.DS_Store",
        ] {
            fs::write(results.path().join(file), "garbage").unwrap();
        }
        fs::write(run.join(".DS_Store"), "").unwrap();
        let Inventory { runs, campaigns, studies, unfinished, problems } =
            validate_all(results.path()).unwrap();
        assert_eq!((runs, campaigns, studies, unfinished.len()), (2, 1, 1, 1));
        let places: Vec<_> = problems.iter().map(|it| it.dir.strip_prefix(results.path()).unwrap()).collect();
        assert_eq!(
            places,
            ["campaigns/raft/a.json", "runs/floor/a/20260101T000000Z-empty", "studies/payloads/a.json"]
                .map(Path::new)
        );
    }

    #[test]
    fn one_run_is_checked_wherever_it_is() {
        let results = tempfile::tempdir().unwrap();
        let (run, copy) =
            (write_run(results.path(), "floor", &[measured_cell()]), results.path().join("mine"));
        let sound = Inventory { runs: 1, ..Inventory::default() };
        assert_eq!(validate_all(&run).unwrap(), sound);
        assert_eq!(validate_all(run.parent().unwrap()).unwrap(), sound);
        let nested = tempfile::tempdir().unwrap();
        let out = nested.path().join("runs/studies/mine");
        write_run(&out, "floor", &[measured_cell()]);
        fs::write(out.join("notes.txt"), "").unwrap();
        assert_eq!(validate_all(&out).unwrap(), sound);
        assert_eq!(validate_all(&nested.path().join("runs")).unwrap().runs, 1);
        fs::rename(run, &copy).unwrap();
        assert_eq!(validate_all(&copy).unwrap(), sound);
    }

    #[test]
    fn converted_line_ends_and_later_formats_are_named() {
        let edit = |file: &'static str, from: String, to: &'static str| {
            problems_of(&[measured_cell()], move |dir| {
                fs::write(dir.join(file), fs::read_to_string(dir.join(file)).unwrap().replace(&from, to))
                    .unwrap();
            })
        };
        assert!(edit(CELLS_FILE, "\n".into(), "\r\n").contains("its line ends were converted"));
        assert!(
            edit(MANIFEST_FILE, format!("\"format\": {FORMAT}"), "\"format\": 99").contains("has format 99")
        );
    }

    #[test]
    fn changed_missing_and_additional_files_are_reported() {
        let problems = problems_of(&[measured_cell()], |dir| {
            fs::write(dir.join(PLAN_FILE), "name = \"another\"").unwrap();
            fs::write(dir.join("notes.txt"), "").unwrap();
        });
        assert_eq!(
            problems,
            "notes.txt: not in the manifest\nplan.toml: changed since the run: its hash differs\n"
        );
        assert!(
            problems_of(&[], |dir| fs::remove_file(dir.join(PLAN_FILE)).unwrap())
                .contains("plan.toml: missing")
        );
        assert!(problems_of(&[], |dir| fs::remove_file(dir.join(CELLS_FILE)).unwrap()).contains("cells.csv"));
    }

    #[test]
    fn duplicate_rows_are_reported() {
        let problems = problems_of(&[measured_cell(), measured_cell()], |_| {});
        assert!(problems.contains("saturated raft round 1 occurs twice"), "{problems}");
    }

    #[test]
    fn an_edited_row_is_reported_by_its_hash_and_its_histograms() {
        let problems = problems_of(&[measured_cell()], |dir| {
            let path = dir.join(CELLS_FILE);
            let text = fs::read_to_string(&path).unwrap();
            fs::write(path, text.replace("61500,0,0,", "61501,0,0,")).unwrap();
        });
        assert!(problems.contains("cells.csv: changed since the run"), "{problems}");
        assert!(problems.contains("service of 61500 samples does not give the quantiles"), "{problems}");
    }

    #[test]
    fn packed_operations_count_as_requests_or_as_in_earlier_versions_as_operations() {
        let operations = measured_cell();
        let histogram = &latencies(&operations)[0].histogram;
        let problems_with = |count: u64| {
            let response_ns = Quantiles::of_samples(histogram, count);
            let cell = Cell { operations_per_request: Some(10.0), response_ns, ..operations.clone() };
            let results = tempfile::tempdir().unwrap();
            let mut writer = RunWriter::create(results.path(), manifest("packed"), "", &[], &[]).unwrap();
            writer.append(&cell, &latencies(&operations)).unwrap();
            validate(&writer.finish(Status::Complete, Health::default()).unwrap())
        };
        assert_eq!((problems_with(6_150), problems_with(61_500)), (vec![], vec![]));
        assert!(problems_with(10_000)[0].what.contains("response of 6150 samples"));
    }

    #[test]
    fn an_edited_fault_is_reported_by_its_hash_and_its_row() {
        let (cells, _) = crate::testing::fault_run();
        assert_eq!(problems_of(&cells, |_| {}), "");
        let problems = problems_of(&cells, |dir| {
            let path = dir.join(FAULTS_FILE);
            let text = fs::read_to_string(&path).unwrap();
            fs::write(path, text.replace("raft,faults,2,1,", "raft,faults,4,1,")).unwrap();
        });
        assert!(problems.contains("faults.csv: changed since the run"), "{problems}");
        assert!(problems.contains("faults.csv: faults raft round 4 has no row"), "{problems}");
        assert_has(&problems, &["faults raft round 2: 0 faults are recorded, but fault_schedule has 1"]);
    }

    #[test]
    fn a_renamed_folder_is_reported() {
        let problems = problems_of(&[], |dir| fs::rename(dir, dir.with_file_name("another")).unwrap());
        assert_eq!(problems, "run.json: run is not the folder's name\n");
    }

    #[test]
    fn contradictory_rows_are_reported() {
        let problems_after = |edit: fn(&mut Cell)| {
            let mut cell = cell_of("raft", 1, 10.0);
            edit(&mut cell);
            cell_problems(&cell).concat()
        };
        assert_eq!(problems_after(|_| {}), "");
        assert!(problems_after(|cell| cell.round = 0).contains("count from 1"));
        assert!(problems_after(|cell| cell.judged_ops = 0).contains("no operation"));
        assert!(problems_after(|cell| cell.verdict = Verdict::Unchecked).contains("VALID without a verdict"));
        assert!(problems_after(|cell| cell.validity = Validity::Suspect).contains("disagree"));
        assert!(problems_after(|cell| cell.response_ns.p50 = Some(u64::MAX)).contains("do not rise"));
        assert!(problems_after(|cell| cell.bytes_per_op = Some(-1.0)).contains("negative"));
        let stepped = |cell: &mut Cell| cell.clock = Some(Clock { steps: 1, ..Clock::default() });
        assert!(problems_after(stepped).contains("a clock was wrong"));
    }
}
