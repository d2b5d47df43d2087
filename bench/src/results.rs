//! The commands for stored results: `qlab report`, `qlab compare` and `qlab results validate`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context;
use qlab_report::capacity;
use qlab_report::comparison::{self, Change};
use qlab_report::objective::Objective;
use qlab_report::ratio_table::{self, RatioTable};
use qlab_report::run_dir::MANIFEST_FILE;
use qlab_report::validate::{Inventory, changed_files, validate_all};
use qlab_report::{
    Cell, Run, Study, book, cell::doubts, charts::load, counters, fault_table, layout::Layout, page, tail,
};

use crate::cli::OUT;
use crate::common::child;
use crate::common::console::{self, print};
use crate::common::exit::{self, FAILED, UNKNOWN};

/// The tables of a run for the terminal, the answers last. A search for a capacity has dozens of rows: the page of the run shows them,
/// and the terminal only those with an unexpected verdict.
pub fn tables(cells: &[Cell]) -> String {
    let is_listed = |cell: &&Cell| Objective::of(cell).is_none() || !cell.is_as_expected();
    let listed: Vec<Cell> = cells.iter().filter(is_listed).cloned().collect();
    let rows = (!listed.is_empty()).then(|| Layout::of(&listed));
    let answers = [fault_table::layout(cells), load::layout(cells), capacity::layout(cells)];
    let ratios = ratio_table::of_run(cells).iter().map(RatioTable::layout).collect::<Vec<_>>();
    let tables =
        rows.into_iter().chain(counters::layouts(&listed)).chain(ratios).chain(answers.into_iter().flatten());
    let text: String = tables.map(|layout| console::table(&layout) + "\n").collect();
    match &(tail::sentences(&listed) + &doubts(&listed))[..] {
        "" if listed.len() < cells.len() => {
            format!("{text}{}\n", capacity::verdicts_in_words(cells))
        }
        "" => text,
        remarks => format!("{text}{remarks}\n"),
    }
}

/// Prints the tables of a stored run and writes its page, or prints the table of a stored study.
pub fn report(stored: &Path, open: bool) -> anyhow::Result<ExitCode> {
    if stored.is_file()
        && stored.extension().is_some_and(|end| end == "json")
        && !stored.ends_with(MANIFEST_FILE)
    {
        let study = Study::read(stored)?;
        print(&console::table(&study.layout()))?;
        let problems = study.problems();
        problems.iter().for_each(|problem| console::note(format!("{}: {problem}", stored.display())));
        return Ok(exit::of(problems.is_empty()));
    }
    // A run prints the path of its page, so that is what people have at hand.
    let dir = if stored.is_file() { stored.with_file_name(".") } else { stored.to_owned() };
    let dir: PathBuf = dir.components().collect();
    if !dir.join(MANIFEST_FILE).exists() {
        let advice = format!("name the folder of a finished run, such as {OUT}/runs/PLAN/MACHINE/RUN");
        return Ok(exit::usage(format!("{}: found no {MANIFEST_FILE}; {advice}", dir.display())));
    }
    let run = Run::read(&dir)?;
    if !is_unchanged(&run)? {
        return Ok(ExitCode::from(FAILED));
    }
    run.manifest.remarks.iter().for_each(console::note);
    print(&tables(&run.cells))?;
    let page = page::write(&dir)?;
    print(&format!("{}\n", page.display()))?;
    if open {
        show(&page);
    }
    Ok(ExitCode::SUCCESS)
}

/// Shows a page in the user's browser.
pub fn show(page: &Path) {
    if !child::command("xdg-open").arg(page).status().is_ok_and(|status| status.success()) {
        console::note("no browser could be started: open the page yourself");
    }
}

/// Prints the differences between two runs. Fails if something became worse.
pub fn compare(before: &Path, after: &Path) -> anyhow::Result<ExitCode> {
    let (before, after) = (Run::read(before)?, Run::read(after)?);
    if !(is_unchanged(&before)? & is_unchanged(&after)?) {
        return Ok(ExitCode::from(UNKNOWN));
    }
    let comparison = match comparison::compare(&before, &after) {
        Ok(comparison) => comparison,
        Err(reason) => {
            console::note(reason);
            return Ok(ExitCode::from(UNKNOWN));
        }
    };
    let lines = |title: &str, lines: &[String]| {
        lines.iter().map(|line| format!("{title}{line}\n")).collect::<String>()
    };
    print(&format!(
        "{}{}{}\n{}{}\n",
        lines("conditions of the second run: ", &comparison.controls),
        lines("changes that mean nothing: ", &comparison.noise),
        lines("not compared: ", &comparison.left_out),
        if comparison.figures.is_empty() {
            String::new()
        } else {
            console::table(&comparison.layout()) + "\n"
        },
        comparison.answer()
    ))?;
    Ok(ExitCode::from(match comparison.figures.first().map(|figure| figure.change) {
        None => UNKNOWN,
        Some(Change::Worse) => FAILED,
        Some(_) => 0,
    }))
}

/// Whether the files of a run are as it wrote them. Names those that are not.
fn is_unchanged(run: &Run) -> anyhow::Result<bool> {
    let changed = changed_files(run)?;
    changed.iter().for_each(|what| console::note(format!("{}: {what}", run.dir.display())));
    Ok(changed.is_empty())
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
