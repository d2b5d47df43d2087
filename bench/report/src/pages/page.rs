//! A run as a page for browsers: one file that needs no network and no script.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
};

use qlab_input::text::Escaped;

use crate::View;
use crate::analysis::view::pairs::RatioTable;
use crate::analysis::view::verdicts_in_words;
use crate::analysis::{causes, sites::Sited};
use crate::format::{
    cell::doubts,
    files,
    manifest::FLAGS,
    origin::Origin,
    records::Records,
    run_dir::{self, at},
};
use crate::tables::{
    builder::{Extent, MetricTable},
    capacity, counters, fault_table, figures, groups, joined,
    layout::{Entry, Layout, on_one_line},
    notes::disturbances,
    server, short, sites, usage, what_if,
};
use crate::{
    Run, RunError, Status,
    charts::{
        catalogue::{self, Drawn},
        overview,
        sheet::Sheet,
    },
};

/// File name of the page in a run's folder. It is derived from the other files, so it is neither hashed nor published.
pub const PAGE_FILE: &str = run_dir::PAGE_FILE;

/// Most charts of one kind that are not folded.
const UNFOLDED_MAX: usize = 2;

const STYLE: &str = "\
:root{color-scheme:light dark;--ink:#1b1f24;--paper:#fff;--faint:#d0d7de;--quiet:#57606a}
@media(prefers-color-scheme:dark){:root{--ink:#e6edf3;--paper:#0d1117;--faint:#30363d;--quiet:#8b949e}svg{filter:invert(1) hue-rotate(180deg) brightness(1.1)}}
body{margin:1rem auto;max-width:66rem;padding:0 1rem;font:15px/1.5 system-ui,sans-serif;color:var(--ink);background:var(--paper)}
h1,h2{line-height:1.2}h1,p{overflow-wrap:anywhere}h2{margin-top:2.5rem}svg{display:block;width:100%;min-width:40rem;height:auto}
.answer{font-size:1.1rem}.wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums}
td,th{padding:.15rem .8rem .15rem 0;text-align:left;vertical-align:top;border-bottom:1px solid var(--faint)}
.number{text-align:right;white-space:nowrap}small,.quiet{color:var(--quiet)}td small{display:block}
pre{overflow-x:auto;padding:.6rem;border:1px solid var(--faint);border-radius:6px}summary{cursor:pointer}
h1{margin-bottom:.5rem}p{margin:.5rem 0}section{margin-top:1rem}details{margin:.4rem 0}summary h2{display:inline;font-size:1rem}
";

/// Why a page could not be written.
#[derive(Debug, thiserror::Error)]
pub enum PageError {
    /// The run cannot be read, or the page cannot be written.
    #[error(transparent)]
    Run(#[from] RunError),
}

/// Writes the page of a run into its folder. Returns its path.
pub fn write(run_dir: &Path) -> Result<PathBuf, PageError> {
    write_of(&Run::read(run_dir)?)
}

/// The same for a run that was read, and may be unfinished.
pub fn write_of(run: &Run) -> Result<PathBuf, PageError> {
    let path = run.dir.join(PAGE_FILE);
    replace(&path, &title(run), &section(run)?).map_err(at(&path))?;
    Ok(path)
}

/// Writes a page with these sections. It replaces only an earlier page with this title.
pub(crate) fn replace(path: &Path, title: &str, sections: &str) -> io::Result<()> {
    let head = head(title);
    let page = format!("{head}{STYLE}</style>\n</head>\n<body>\n{sections}</body>\n</html>\n");
    files::replace(path, &page, |found| found.starts_with(&head))
}

/// The beginning of a page, by which later versions recognise it.
fn head(title: &str) -> String {
    let title = Escaped(title);
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title}</title>\n\
         <style>\n"
    )
}

fn title(run: &Run) -> String {
    let plan = &run.manifest.plan;
    let origin @ Origin::Predicted(_) = Origin::of(&run.cells) else { return subject(plan, run) };
    format!("{}, {}", subject(plan.trim_end_matches(&origin.plan_suffix()), run), origin.words())
}

/// The plan's name, or the systems if flags describe the cells.
fn subject(plan: &str, run: &Run) -> String {
    if plan != FLAGS {
        return plan.to_owned();
    }
    let systems: BTreeSet<&str> = run.cells.iter().map(|cell| &cell.system[..]).collect();
    systems.into_iter().collect::<Vec<_>>().join(", ")
}

/// The answer, the short table and the main charts. All else is folded, with the remarks last.
pub(crate) fn section(run: &Run) -> Result<String, PageError> {
    let (manifest, view, records) = (&run.manifest, &View::of(&run.cells), Records::read(run)?);
    let interruption = match manifest.status {
        Status::Complete => "",
        Status::Interrupted => "<p><b>This run did not end, so it may lack rounds and cells.</b></p>\n",
    };
    let mut text = format!(
        "<h1>{}</h1>\n<p class=\"answer\">{}</p>\n{interruption}",
        Escaped(&title(run)),
        Escaped(&short::conclusion(view))
    );
    let origin = &view.origin;
    let (table, sheet) = (|layout: &Layout| table(layout, origin), Sheet::PAGE.of(origin));
    text.extend(short::layout(view, short::COLUMNS).map(|layout| wide(&html_table(&layout))));
    text.extend(short::supplements(view, short::COLUMNS).iter().map(|layout| wide(&html_table(layout))));
    text += &paragraph(&short::remarks(view).join("\n"));
    let mut charts = catalogue::draw(view, &records, sheet);
    charts.retain(|chart| catalogue::has_enough_points(chart, view));
    for svg in main_charts(view, &mut charts, sheet) {
        text += &format!("<section>{}</section>\n", wide(&svg));
    }
    let mut parts = vec![
        ("Rows with their ranges", joined::layout(view, &records.latencies).iter().map(table).collect()),
        ("Capacities", capacity::layout(view).iter().map(table).collect()),
        ("Groups", groups::layout(view, Extent::Whole).iter().map(table).collect()),
        ("With a resource doubled", what_if::layout(view).iter().map(table).collect()),
        ("Median latency at each site", sites::side_by_side(&Sited::all(view)).iter().map(table).collect()),
        ("Sites", sites::layouts(view, false).iter().flatten().map(table).collect()),
        ("Use", usage::layout(view).iter().map(table).collect()),
        (
            "Effects of faults",
            fault_table::table(view, Extent::Whole).map(|it| with_meanings(&it, origin)).unwrap_or_default(),
        ),
        ("What the members report", server::layout(view).iter().map(table).collect()),
    ];
    let mut add = |heading, content: String| match parts.iter_mut().find(|(known, _)| *known == heading) {
        Some((_, known)) => *known += &content,
        None => parts.push((heading, content)),
    };
    charts.into_iter().for_each(|chart| add(chart.heading, chart.svg));
    add(catalogue::STAGES, paragraph(&causes::sentences(&catalogue::explained(view))));
    view.ratios().iter().map(RatioTable::layout).for_each(|it| add(catalogue::RATIOS, table(&it)));
    add("Counters of the protocols", own_counters(run, view).unwrap_or_default());
    add("All rows", with_meanings(&figures::all(view, Extent::Whole), origin));
    // An unfinished run of an earlier release has no manifest.
    if manifest.machine.cores > 0 {
        let (heading, on) = match origin.cluster() {
            Some(_) => ("How it was predicted", "was computed on"),
            None => ("How it was measured", "on"),
        };
        let conditions = format!("{} {on} {}", manifest.run, crate::format::conditions::in_words(run)?);
        add(heading, format!("<pre>{}</pre>\n{}", Escaped(&manifest.command), paragraph(&conditions)));
    }
    let noise = disturbances(view).unwrap_or_default();
    let remarks = [verdicts_in_words(view), doubts(view.cells()), noise, manifest.remarks.join("\n")];
    add("Remarks", remarks.iter().map(|text| paragraph(text)).collect());
    parts.retain(|(_, content)| !content.is_empty());
    Ok(text + &parts.iter().map(|(heading, content)| folded(heading, content)).collect::<String>())
}

/// The charts that are not folded. Those among `charts` are taken out.
fn main_charts(view: &View<'_>, charts: &mut Vec<Drawn>, sheet: Sheet<'_>) -> Vec<String> {
    let mut take = |heading: &str| {
        let is_few = charts.iter().filter(|it| it.heading == heading).count() <= UNFOLDED_MAX;
        Vec::from_iter(charts.extract_if(.., |it| is_few && it.heading == heading).map(|it| it.svg))
    };
    let plain = &short::plain(view);
    let mut main = Vec::new();
    if short::has_faults(plain) {
        main.extend(take(catalogue::OVER_TIME));
    } else {
        main.extend(take(catalogue::OVER_THROUGHPUT));
        main.extend(overview::ratios(sheet, plain));
        main.extend(take(catalogue::COST));
        main.extend(overview::latencies(sheet, plain));
    }
    main.extend(take(catalogue::COMPONENTS));
    main.extend(take(catalogue::COST));
    main
}

pub(crate) fn folded(heading: &str, content: &str) -> String {
    format!("<details><summary><h2>{}</h2></summary>\n{}</details>\n", Escaped(heading), wide(content))
}

/// Content that may scroll sideways.
pub(crate) fn wide(content: &str) -> String {
    format!("<div class=\"wide\">{content}</div>\n")
}

/// A text with its lines; nothing if it is empty.
fn paragraph(text: &str) -> String {
    let lines: String = text.lines().map(|line| format!("{}<br>", Escaped(line))).collect();
    if lines.is_empty() { lines } else { format!("<p>{lines}</p>") }
}

/// The tables of the counters that protocols declare, and their meanings.
fn own_counters(run: &Run, view: &View<'_>) -> Option<String> {
    let tables: String = counters::layouts(view).iter().map(|it| table(it, &view.origin)).collect();
    let of_system = |(system, own): (&String, &BTreeMap<String, String>)| {
        own.iter()
            .map(|(name, meaning)| meaning_line(&format!("{name} of {system}"), meaning))
            .collect::<String>()
    };
    let meanings: String = run.manifest.counters.iter().map(of_system).collect();
    (!tables.is_empty()).then(|| format!("{tables}<p>{meanings}</p>"))
}

/// A table, and the meaning of each column on request.
fn with_meanings(MetricTable { metrics, layout }: &MetricTable, origin: &Origin) -> String {
    let meanings: String =
        metrics.iter().map(|metric| meaning_line(&on_one_line(metric.heading), metric.meaning)).collect();
    format!(
        "{}<details><summary>What the columns mean</summary>{meanings}</details>\n",
        table(layout, origin)
    )
}

fn meaning_line(name: &str, meaning: &str) -> String {
    format!("<b>{}</b>: {}<br>", Escaped(name), Escaped(&meaning.replace('`', "")))
}

/// A layout as an HTML table.
pub(crate) fn table(layout: &Layout, origin: &Origin) -> String {
    html_table(&layout.clone().labelled(origin))
}

fn html_table(layout: &Layout) -> String {
    let headings: String =
        layout.headings.iter().map(|heading| format!("<th>{}", Escaped(&on_one_line(heading)))).collect();
    let entry = |entry: &Entry| {
        let class = if entry.is_number { " class=\"number\"" } else { "" };
        let detail = Escaped(&entry.detail);
        let detail = if entry.detail.is_empty() { String::new() } else { format!("<small>{detail}</small>") };
        format!("<td{class}>{}{detail}", Escaped(&entry.value))
    };
    let rows: String = layout
        .rows
        .iter()
        .map(|row| format!("<tr>{}\n", row.iter().map(entry).collect::<String>()))
        .collect();
    format!("<table>\n<tr>{headings}\n{rows}</table>\n<p class=\"quiet\">{}</p>\n", Escaped(&layout.caption))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::format::validate::validate;
    use crate::testing::{assert_has, fault_run, measured_cell, stored};

    #[test]
    fn a_page_has_charts_and_tables_and_needs_no_other_file() {
        let (cells, slices) = fault_run();
        let (_results, run) = stored(&cells, &slices);
        let page = fs::read_to_string(write(&run.dir).unwrap()).unwrap();
        assert_has(&page, &["Effects of faults", "operations/s", "time per operation", "All rows"]);
        let places = ["class=\"answer\"", "<table>", "<svg", "<details>", "<h2>Remarks"]
            .map(|part| page.find(part).unwrap());
        assert!(places.is_sorted() && page.rfind("<h2>") == Some(places[4]), "{places:?}");
        assert!(!page.contains("<script") && !page.contains("src="), "{page}");
        assert_eq!(validate(&run.dir), [], "the page is not a file of the run");
    }

    #[test]
    fn text_is_escaped() {
        let (_results, mut run) = stored(&[measured_cell()], &[]);
        run.manifest.command = "qlab run <b>".into();
        run.manifest.remarks = vec!["etcd said <i>".into()];
        let section = section(&run).unwrap();
        assert!(section.contains("qlab run &lt;b&gt;") && section.contains("etcd said &lt;i&gt;"));
    }

    #[test]
    fn a_page_replaces_only_an_earlier_page() {
        let (cells, slices) = fault_run();
        let (_results, run) = stored(&cells, &slices);
        let path = write(&run.dir).unwrap();
        write(&run.dir).unwrap();
        fs::write(&path, "mine").unwrap();
        assert!(write(&run.dir).is_err());
        assert_eq!(fs::read_to_string(path).unwrap(), "mine");
    }
}
