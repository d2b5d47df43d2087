//! The commands for stored results: `qlab report`, `qlab compare`, `qlab trend` and `qlab results`.

mod compare;
mod costs;
mod history;
mod trend;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use qlab_report::View;
use qlab_report::analysis::disturbance::Disturbance;
use qlab_report::analysis::selection;
use qlab_report::format::run_dir::compressed;
use qlab_report::format::run_dir::stored::read_any;
use qlab_report::format::run_dir::{MANIFEST_FILE, PARTIAL_SUFFIX, changed_files};
use qlab_report::format::validate::{Inventory, validate_all};
use qlab_report::pages;
use qlab_report::pages::{page, terminal};
use qlab_report::tables::answer;
use qlab_report::{Run, Status, Study, book};

pub use self::compare::{CompareArgs, compare};
pub use self::trend::{TrendArgs, trend};
use crate::cli::OUT;
use crate::common::child;
use crate::common::console::{self, print};
use crate::common::exit::{self, FAILED, UNKNOWN};

/// Most rows of a table that fit one page of a paper.
const PAGE_ROWS_MAX: usize = 40;

/// Reads a value of `--only`.
pub fn condition(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as system=raft")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

/// Prints the tables of a stored run and writes its page, or exports it; or prints the table of a stored study.
pub fn report(
    stored: &Path,
    open: bool,
    export: Option<&Path>,
    only: &[(String, String)],
) -> anyhow::Result<ExitCode> {
    if stored.is_file()
        && stored.extension().is_some_and(|end| end == "json")
        && !stored.ends_with(MANIFEST_FILE)
    {
        if export.is_some() {
            return Ok(exit::usage("--export needs a run, and this is the file of a study"));
        }
        let study = Study::read(stored)?;
        print(&console::table(&study.layout()))?;
        let problems = study.problems();
        problems.iter().for_each(|problem| console::note(format!("{}: {problem}", stored.display())));
        return Ok(exit::of(problems.is_empty()));
    }
    // A run prints the path of its page, so that is what people have at hand.
    let dir = if stored.is_file() { stored.with_file_name(".") } else { stored.to_owned() };
    let dir: PathBuf = dir.components().collect();
    if let Err(error) = check_is_run(&dir) {
        return Ok(exit::usage(error.to_string()));
    }
    let run = read_any(&dir)?;
    if !is_unchanged(&run)? {
        return Ok(ExitCode::from(FAILED));
    }
    if run.manifest.status == Status::Interrupted {
        console::note("this run did not end, so it may lack rounds and cells");
    }
    if let Some(export) = export {
        anyhow::ensure!(
            !run.cells.is_empty(),
            "{}: this run has no rows, so there is nothing to export",
            dir.display()
        );
        let selection = match selection::select(run, only) {
            Ok(selection) => selection,
            Err(reason) => return Ok(exit::usage(format!("--only: {reason}"))),
        };
        let paths = pages::export::write(&selection, export)?;
        let rows = selection.rows();
        if rows > PAGE_ROWS_MAX {
            console::note(format!(
                "{rows} rows are too many for one page of a paper: choose some with --only"
            ));
        }
        for path in pages::export::others(export, &paths) {
            console::note(format!("{} is of an earlier export, and not of this run", path.display()));
        }
        print(&paths.iter().map(|path| format!("{}\n", path.display())).collect::<String>())?;
        return Ok(ExitCode::SUCCESS);
    }
    run.manifest.remarks.iter().for_each(console::note);
    print(&terminal::tables(&View::of(&run.cells), console::width()))?;
    let page = page::write_of(&run)?;
    print(&format!("{}\n", page.display()))?;
    if open {
        show(&page);
    }
    answer::invalid_rows(&View::of(&run.cells)).into_iter().for_each(console::note);
    Ok(ExitCode::SUCCESS)
}

/// Fails unless this is the folder of a run, finished or not.
fn check_is_run(dir: &Path) -> anyhow::Result<()> {
    let is_unfinished = dir.canonicalize().is_ok_and(|dir| dir.to_string_lossy().ends_with(PARTIAL_SUFFIX));
    anyhow::ensure!(
        is_unfinished || dir.join(MANIFEST_FILE).exists(),
        "{}: found no {MANIFEST_FILE}; name the folder of a run, such as {OUT}/runs/PLAN/MACHINE/RUN",
        dir.display()
    );
    Ok(())
}

/// Shows a page in the user's browser.
pub fn show(page: &Path) {
    // A relative path may begin with a dash.
    if !child::command("xdg-open")
        .arg(Path::new(".").join(page))
        .status()
        .is_ok_and(|status| status.success())
    {
        console::note("no browser could be started: open the page yourself");
    }
}

/// Whether the files of a run are as it wrote them. Names those that are not. A lone table and an unfinished run have no hashes.
fn is_unchanged(run: &Run) -> anyhow::Result<bool> {
    if !run.dir.join(MANIFEST_FILE).exists() {
        return Ok(true);
    }
    let changed = changed_files(run)?;
    changed.iter().for_each(|what| console::note(format!("{}: {what}", run.dir.display())));
    Ok(changed.is_empty())
}

/// Carries out a command for the run in `dir`, or for all runs under it.
fn with_runs(dir: &Path, command: fn(&[Run]) -> anyhow::Result<ExitCode>) -> anyhow::Result<ExitCode> {
    let runs = if dir.join(MANIFEST_FILE).exists() { vec![Run::read(dir)?] } else { Run::read_all(dir)? };
    if runs.is_empty() {
        let dir = dir.display();
        return Ok(exit::usage(format!(
            "{dir}: found no finished run; name a folder that was given to --out, or that of a run"
        )));
    }
    command(&runs)
}

/// Compresses the runs of a folder.
pub(crate) fn compress(dir: &Path) -> anyhow::Result<ExitCode> {
    with_runs(dir, |runs| {
        let files = runs.iter().map(compressed::compress).sum::<Result<usize, _>>()?;
        print(&format!("{} runs, {files} files compressed\n", runs.len()))?;
        Ok(ExitCode::SUCCESS)
    })
}

/// Prints what the witness says of each run of a folder.
pub(crate) fn witness(dir: &Path) -> anyhow::Result<ExitCode> {
    with_runs(dir, |runs| {
        let mut is_rejected = false;
        for Run { manifest, cells, .. } in runs {
            let seen = Disturbance::of(cells);
            print(&format!("{} {}: {seen}\n", manifest.plan, manifest.run))?;
            is_rejected |= seen.rejects();
        }
        Ok(if is_rejected { ExitCode::from(UNKNOWN) } else { ExitCode::SUCCESS })
    })
}

/// Checks everything under `dir`, or in the folders of published and of own results.
pub fn validate(dir: Option<PathBuf>) -> anyhow::Result<ExitCode> {
    let dirs = dir.map_or_else(|| vec![book::RESULTS.into(), OUT.into()], |dir| vec![dir]);
    let mut all = Inventory::default();
    for dir in &dirs {
        all.add(validate_all(dir).context("results")?);
    }
    let Inventory { runs, campaigns, studies, unfinished, problems } = all;
    for dir in unfinished {
        console::note(format!(
            "{}: not checked, because this run is in progress or was killed",
            dir.display()
        ));
    }
    if runs + campaigns + studies == 0 && problems.is_empty() {
        let dirs: Vec<_> = dirs.iter().map(|dir| dir.to_string_lossy()).collect();
        let dirs = dirs.join(", ");
        return Ok(exit::usage(format!(
            "{dirs}: found no run and no campaign; name a folder that was given to --out"
        )));
    }
    for problem in &problems {
        print(&format!("{problem}\n"))?;
    }
    let studies = if studies == 0 { String::new() } else { format!("{studies} studies, ") };
    print(&format!("{runs} runs, {campaigns} campaigns, {studies}{} problems\n", problems.len()))?;
    Ok(exit::of(problems.is_empty()))
}
