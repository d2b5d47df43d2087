//! The charts and tables of a run as files, for a paper or another program.

use std::{
    collections::BTreeSet,
    fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use serde_json::json;

use crate::View;
use crate::analysis::selection::Selection;
use crate::charts::{self, catalogue, sheet::Sheet};
use crate::format::{
    conditions, files,
    run_dir::{at, compressed, entries_of, file_name},
};
use crate::pages::page::PageError;
use crate::tables::{
    builder::Extent, capacity, fault_table, groups, joined, latex, markdown, notes::disturbances, ratio_list,
    server, sites, table_csv, usage, what_if,
};
use crate::{Run, RunError};

/// The first lines, by which a later export recognises its files.
const MARKDOWN_BEGINNING: &str = "<!-- Written by qlab report. -->\n\n";
const LATEX_BEGINNING: &str = "% Written by qlab report. It needs \\usepackage{booktabs}.\n";
const JSON_BEGINNING: &str = "{\n  \"by\": \"qlab report\",";
/// Longest name of a chart's file, without its number and extension.
const STEM_BYTES_MAX: usize = 100;

/// A file, and what recognises an earlier one.
struct File {
    name: String,
    bytes: Vec<u8>,
    is_own: fn(&str) -> bool,
}

/// Writes the files into `dir`, and returns their paths. If one would replace a file that no export wrote, none is written.
pub fn write(selection: &Selection, dir: &Path) -> Result<Vec<PathBuf>, PageError> {
    let run = &selection.run;
    let refusal = |path: &Path, kind, message: &str| Err(at(path)(io::Error::new(kind, message)).into());
    if dir.canonicalize().ok() == Some(run.dir.canonicalize().map_err(at(&run.dir))?) {
        return refusal(
            dir,
            ErrorKind::InvalidInput,
            "this is the folder of the run, which must stay as it is; name another",
        );
    }
    let all = Vec::from_iter(files_of(selection)?.into_iter().map(|file| (dir.join(&file.name), file)));
    fs::create_dir_all(dir).map_err(at(dir))?;
    for (path, file) in &all {
        let is_own =
            |beginning: &str| (file.is_own)(beginning) || fs::read(path).is_ok_and(|it| it == file.bytes);
        if path.is_dir() || !files::is_replaceable(path, is_own).map_err(at(path))? {
            return refusal(
                path,
                ErrorKind::AlreadyExists,
                "qlab did not write this, so nothing was exported; move it away, or name another folder",
            );
        }
    }
    all.iter().try_for_each(|(path, file)| fs::write(path, &file.bytes).map_err(at(path)))?;
    Ok(all.into_iter().map(|(path, _)| path).collect())
}

/// The files that earlier exports have left in `dir`, besides those `written`.
pub fn others(dir: &Path, written: &[PathBuf]) -> Vec<PathBuf> {
    let is_own = |text: &str| {
        charts::is_chart(text)
            || [MARKDOWN_BEGINNING, LATEX_BEGINNING, JSON_BEGINNING].iter().any(|it| text.starts_with(it))
    };
    let mut paths = entries_of(dir).unwrap_or_default();
    paths.retain(|path| !written.contains(path) && files::is_removable(path, is_own));
    paths
}

fn files_of(selection: &Selection) -> Result<Vec<File>, PageError> {
    let (view, records) = (&View::of(&selection.run.cells), selection.records()?);
    let (origin, mut files) = (&view.origin, Vec::new());
    let mut add = |name, bytes, is_own| files.push(File { name, bytes, is_own });
    let csv = table_csv::write(view, &records.latencies);
    add("table.csv".to_owned(), csv, |it| it.starts_with(table_csv::BEGINNING));
    let [by_site, lost_sites, site_means] = sites::layouts(view, false);
    let tables = [
        ("table", joined::layout(view, &records.latencies)),
        ("capacity", capacity::layout(view)),
        ("faults", fault_table::layout(view)),
        ("server", server::layout(view)),
        ("use", usage::layout(view)),
        ("groups", groups::layout(view, Extent::Whole)),
        ("what-if", what_if::layout(view)),
        ("sites", by_site),
        ("lost-sites", lost_sites),
        ("site-means", site_means),
        ("rates", charts::load::layout(view)),
    ];
    let mut tables = Vec::from_iter(tables.into_iter().filter_map(|(stem, it)| Some((stem.to_owned(), it?))));
    tables.extend((1..).zip(view.ratios()).map(|(at, it)| (format!("ratios-{at}"), it.layout())));
    let (ratios, capacities) = (ratio_list::ratios(view), capacity::listed(view));
    if !ratios.is_empty() || !capacities.is_empty() {
        // Keys are sorted, so the first one makes the beginning.
        let derived = json!({
            "by": "qlab report",
            "capacities": capacities,
            "cluster": origin.cluster(),
            "predicted": origin.cluster().is_some(),
            "ratios": ratios,
        });
        let text = format!("{derived:#}\n");
        add("derived.json".to_owned(), text.into(), |it| it.starts_with(JSON_BEGINNING));
    }
    let (conditions, remarks) = (conditions::in_words(&selection.run)?, &selection.run.manifest.remarks);
    let label = origin.label();
    let lines =
        label.as_deref().into_iter().chain(conditions.lines()).chain(remarks.iter().map(String::as_str));
    let text = MARKDOWN_BEGINNING.to_owned() + &String::from_iter(lines.map(|line| format!("- {line}\n")));
    add("conditions.md".to_owned(), text.into(), |it| it.starts_with(MARKDOWN_BEGINNING));
    let noise = disturbances(view);
    for (stem, mut layout) in tables {
        if let Some(noise) = &noise {
            layout.caption = format!("{}. {noise}", layout.caption.trim_end_matches('.'));
        }
        let layout = layout.labelled(origin);
        let text = format!("{MARKDOWN_BEGINNING}{}", markdown::table_of_text(&layout));
        add(format!("{stem}.md"), text.into(), |it| it.starts_with(MARKDOWN_BEGINNING));
        let text = format!("{LATEX_BEGINNING}{}", latex::table(&layout));
        add(format!("{stem}.tex"), text.into(), |it| it.starts_with(LATEX_BEGINNING));
    }
    let mut taken = BTreeSet::new();
    for chart in catalogue::draw(view, &records, Sheet::COLUMN.of(origin)) {
        let stem = stem(&chart.name);
        let names = (1..)
            .map(|number| if number == 1 { format!("{stem}.svg") } else { format!("{stem}-{number}.svg") });
        let name = names.into_iter().find(|name| taken.insert(name.clone())).expect("numbers do not end");
        add(name, chart.svg.into(), charts::is_chart);
    }
    files.extend(unpacked(&selection.run)?);
    Ok(files)
}

/// The compressed files of a run, whole and plain. Nothing in them shows that they were exported, so their names begin with the run's.
fn unpacked(run: &Run) -> Result<Vec<File>, RunError> {
    let paths =
        entries_of(&run.dir)?.into_iter().map(|path| run.dir.join(compressed::plain_name(&file_name(&path))));
    let file = |path: PathBuf| {
        let name = format!("{}-{}", stem(&run.manifest.run), file_name(&path));
        Ok(File { name, bytes: compressed::content(&path)?, is_own: |_| false })
    };
    paths
        .filter(|path| compressed::is_compressed(path) && run.manifest.files.contains_key(&file_name(path)))
        .map(file)
        .collect()
}

/// A name in lower-case letters, digits and dashes, so that it is no path.
fn stem(name: &str) -> String {
    let words =
        name.split(|character: char| !character.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let mut stem = Vec::from_iter(words).join("-").to_lowercase();
    stem.truncate(STEM_BYTES_MAX);
    stem
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::selection::select;
    use crate::testing::{assert_has, fault_run, stored};

    const NAME: &str = "../<b>*\\x{$";

    fn run() -> (tempfile::TempDir, Selection) {
        let (mut cells, mut slices) = fault_run();
        cells.iter_mut().for_each(|cell| (cell.cell, cell.system) = (NAME.into(), format!("={NAME}")));
        slices.iter_mut().for_each(|slice| (slice.cell, slice.system) = (NAME.into(), format!("={NAME}")));
        let (results, run) = stored(&cells, &slices);
        (results, select(run, &[]).unwrap())
    }

    #[test]
    fn names_stay_text_in_every_file() {
        let (results, run) = run();
        let dir = results.path().join("paper");
        assert!(write(&run, &dir).unwrap().iter().all(|path| path.parent() == Some(&dir)));
        for (file, name) in [
            ("table.csv", ",'=../<b>*\\x{$,"),
            ("table.md", "=../\\<b\\>\\*\\\\x{\\$"),
            ("faults.tex", "=../$<$b$>${*}\\textbackslash{}x\\{\\$"),
            ("over-time-b-x.svg", "=../&lt;b&gt;*\\x{$"),
        ] {
            let text = fs::read_to_string(dir.join(file)).unwrap();
            assert!(text.contains(name), "{text}");
        }
    }

    #[test]
    fn no_file_has_a_system_that_was_not_selected() {
        let (mut cells, mut slices) = fault_run();
        cells.iter_mut().for_each(|it| it.offered_per_s = Some(1e4));
        cells[0].system = "other".into();
        slices.iter_mut().filter(|it| it.round == 1).for_each(|it| it.system = "other".into());
        let (_results, run) = stored(&cells, &slices);
        let files = files_of(&select(run, &[("system".into(), "raft".into())]).unwrap()).unwrap();
        assert_has(&String::from_iter(files.iter().map(|it| &it.name[..])), &["percentiles", "over-time"]);
        for File { name, bytes, .. } in files {
            assert!(!String::from_utf8(bytes).unwrap().contains("other"), "{name}");
        }
    }

    #[test]
    fn an_export_replaces_only_an_earlier_one() {
        let (results, run) = run();
        let dir = results.path().join("paper");
        let paths = write(&run, &dir).unwrap();
        assert_eq!(others(&dir, &paths[..paths.len() - 1]), paths[paths.len() - 1..]);
        for path in write(&run, &dir).unwrap() {
            paths.iter().for_each(|path| _ = fs::remove_file(path));
            fs::write(&path, "mine").unwrap();
            assert!(write(&run, &dir).is_err());
            assert_eq!(
                (fs::read_to_string(&path).unwrap(), fs::read_dir(&dir).unwrap().count()),
                ("mine".into(), 1)
            );
        }
        assert!(write(&run, &run.run.dir).is_err());
    }
}
