//! A run as a page for browsers: one file that needs no network and no script.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    io,
    path::{Path, PathBuf},
};

use qlab_input::text::Escaped;

use crate::{
    Cell, Machine, Run, RunError, capacity,
    cell::doubts,
    charts::{self, ChartError, common_rate},
    counters, fault_table, figures, files,
    layout::{Entry, Layout, on_one_line},
    manifest::FLAGS,
    metric_table::MetricTable,
    ratio_table::{self, RatioTable},
    ratios::Metric,
    regions, tail,
};

/// File name of the page in a run's folder. It is derived from the other files, so it is neither hashed nor published.
pub const PAGE_FILE: &str = "report.html";

/// Most rows whose latency a page divides into stages. Beyond it, only those of one cell are shown.
const EXPLAINED_ROWS_MAX: usize = 16;

const STYLE: &str = "\
:root{color-scheme:light dark;--ink:#1b1f24;--paper:#fff;--faint:#d0d7de;--quiet:#57606a}
@media(prefers-color-scheme:dark){:root{--ink:#e6edf3;--paper:#0d1117;--faint:#30363d;--quiet:#8b949e}svg{filter:invert(1) hue-rotate(180deg) brightness(1.1)}}
body{margin:2rem auto;max-width:66rem;padding:0 1rem;font:15px/1.5 system-ui,sans-serif;color:var(--ink);background:var(--paper)}
h1,h2{line-height:1.2}h1,p{overflow-wrap:anywhere}h2{margin-top:2.5rem}svg{display:block;width:100%;min-width:40rem;height:auto}
.wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums}
td,th{padding:.25rem .8rem .25rem 0;text-align:left;vertical-align:top;border-bottom:1px solid var(--faint)}
.number{text-align:right;white-space:nowrap}small,.quiet{color:var(--quiet)}td small{display:block}
pre{overflow-x:auto;padding:.6rem;border:1px solid var(--faint);border-radius:6px}summary{cursor:pointer}
";

/// Why a page could not be written.
#[derive(Debug, thiserror::Error)]
pub enum PageError {
    /// The run cannot be read, or the page cannot be written.
    #[error(transparent)]
    Run(#[from] RunError),
    /// A chart cannot be drawn.
    #[error(transparent)]
    Chart(#[from] ChartError),
}

/// Writes the page of a run into its folder. Returns its path.
pub fn write(run_dir: &Path) -> Result<PathBuf, PageError> {
    let run = Run::read(run_dir)?;
    let path = run_dir.join(PAGE_FILE);
    replace(&path, &title(&run), &section(&run)?)
        .map_err(|reason| RunError::Io { path: path.clone(), reason })?;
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

/// The plan's name, or the systems if flags describe the cells.
fn title(run: &Run) -> String {
    if run.manifest.plan != FLAGS {
        return run.manifest.plan.clone();
    }
    let systems: BTreeSet<&str> = run.cells.iter().map(|cell| &cell.system[..]).collect();
    systems.into_iter().collect::<Vec<_>>().join(", ")
}

/// The verdicts, the charts and the tables of a run.
pub(crate) fn section(run: &Run) -> Result<String, PageError> {
    let (manifest, cells) = (&run.manifest, &run.cells);
    let mut text = format!(
        "<h1>{}</h1>\n<p>{}.</p>\n<pre>{}</pre>\n<p class=\"quiet\">{} on {}, {}</p>\n",
        Escaped(&title(run)),
        Escaped(&capacity::verdicts_in_words(cells)),
        Escaped(&manifest.command),
        Escaped(&manifest.run),
        Escaped(&manifest.conditions(Machine::details)),
        Escaped(&manifest.code.profile)
    );
    let rate = common_rate(cells);
    let latencies = run.latencies()?;
    let spectrum = rate.map_or(Ok(None), |cell| charts::spectrum::draw(cell, &latencies))?;
    let costs = rate.or(cells.first().map(|cell| &cell.cell[..]));
    let costs = costs.map_or(Ok(None), |cell| charts::cost::draw(cell, cells))?;
    let over_load = |quantile| charts::load::draw_merged(cells, &latencies, quantile);
    let comparison = |comparison: &RatioTable| {
        Ok::<_, ChartError>(
            charts::effects::draw(comparison)?.unwrap_or_default() + &table(&comparison.layout()),
        )
    };
    let comparisons = ratio_table::of_run(cells).iter().map(comparison).collect::<Result<String, _>>()?;
    let explained = explained(cells);
    let stages = charts::stages::draw(&explained)?;
    let figures = [
        (
            "Remarks",
            (!manifest.remarks.is_empty()).then(|| format!("<p>{}</p>", lines(&manifest.remarks.join("\n")))),
        ),
        ("Capacity", capacity::layout(cells).map(|layout| table(&layout))),
        ("Median latency over load", over_load(Metric::P50)?),
        ("99th percentile over load", over_load(Metric::P99)?),
        ("99.9th percentile over load", over_load(Metric::P999)?),
        (
            "Where the time went",
            stages.map(|bars| format!("{bars}<p>{}</p>", lines(&tail::sentences(&explained)))),
        ),
        ("The slowest request over time", charts::course::draw(&explained, &run.courses()?)?),
        ("Effect of a parameter", charts::sweep::draw(cells)?),
        ("Comparison", (!comparisons.is_empty()).then_some(comparisons)),
        ("Stale reads", charts::staleness::draw(cells)?),
        ("Effects of faults", fault_table::table(cells).map(|it| with_meanings(&it))),
        ("Throughput and latency over time", charts::recovery::draw(cells, &run.slices()?)?),
        ("Latency by site of the clients", regions::draw(cells)?),
        ("Rounds over the number of nodes", charts::spread::draw(cells)?),
        ("Latency over percentiles", spectrum),
        ("Cost of an operation", costs),
        ("Counters of the protocols", own_counters(run)),
        (
            "All rows",
            Some(with_meanings(&figures::all(cells)) + &format!("<p>{}</p>", lines(&doubts(cells)))),
        ),
    ];
    for (heading, figure) in figures {
        if let Some(figure) = figure {
            write!(text, "<h2>{heading}</h2>\n<div class=\"wide\">{figure}</div>\n")
                .expect("writing to a string does not fail");
        }
    }
    Ok(text)
}

/// The rows whose latency is explained: all, or those of the common rate or of the first cell if they are too many.
fn explained(cells: &[Cell]) -> Vec<Cell> {
    let is_few = tail::rounds(cells).len() <= EXPLAINED_ROWS_MAX;
    let chosen = common_rate(cells).or(cells.first().map(|cell| &cell.cell[..]));
    cells.iter().filter(|cell| is_few || Some(&cell.cell[..]) == chosen).cloned().collect()
}

fn lines(text: &str) -> String {
    text.lines().map(|line| format!("{}<br>", Escaped(line))).collect()
}

/// The tables of the counters that protocols declare, and their meanings.
fn own_counters(run: &Run) -> Option<String> {
    let tables: String = counters::layouts(&run.cells).iter().map(table).collect();
    let of_system = |(system, own): (&String, &BTreeMap<String, String>)| {
        own.iter()
            .map(|(name, meaning)| meaning_line(&format!("{name} of {system}"), meaning))
            .collect::<String>()
    };
    let meanings: String = run.manifest.counters.iter().map(of_system).collect();
    (!tables.is_empty()).then(|| format!("{tables}<p>{meanings}</p>"))
}

/// A table, and the meaning of each column on request.
fn with_meanings(MetricTable { metrics, layout }: &MetricTable) -> String {
    let meanings: String =
        metrics.iter().map(|metric| meaning_line(&on_one_line(metric.heading), metric.meaning)).collect();
    format!("{}<details><summary>What the columns mean</summary>{meanings}</details>\n", table(layout))
}

fn meaning_line(name: &str, meaning: &str) -> String {
    format!("<b>{}</b>: {}<br>", Escaped(name), Escaped(&meaning.replace('`', "")))
}

/// A layout as an HTML table.
fn table(layout: &Layout) -> String {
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
    use crate::{
        testing::{fault_run, measured_cell, write_run_with_slices},
        validate::validate,
    };

    #[test]
    fn a_page_has_charts_and_tables_and_needs_no_other_file() {
        let results = tempfile::tempdir().unwrap();
        let (cells, slices) = fault_run();
        let run_dir = write_run_with_slices(results.path(), "faults", &cells, &slices);
        let page = fs::read_to_string(write(&run_dir).unwrap()).unwrap();
        for heading in
            ["Effects of faults", "Throughput and latency over time", "Cost of an operation", "All rows"]
        {
            assert!(page.contains(heading), "{heading} is missing");
        }
        assert!(!page.contains("<script") && !page.contains("src="), "{page}");
        assert_eq!(validate(&run_dir), [], "the page is not a file of the run");
    }

    #[test]
    fn text_is_escaped() {
        let results = tempfile::tempdir().unwrap();
        let run_dir = write_run_with_slices(results.path(), "floor", &[measured_cell()], &[]);
        let mut run = Run::read(&run_dir).unwrap();
        run.manifest.command = "qlab run <b>".into();
        run.manifest.remarks = vec!["etcd said <i>".into()];
        let section = section(&run).unwrap();
        assert!(section.contains("qlab run &lt;b&gt;") && section.contains("etcd said &lt;i&gt;"));
    }

    #[test]
    fn a_page_replaces_only_an_earlier_page() {
        let results = tempfile::tempdir().unwrap();
        let (cells, slices) = fault_run();
        let run_dir = write_run_with_slices(results.path(), "faults", &cells, &slices);
        let path = write(&run_dir).unwrap();
        write(&run_dir).unwrap();
        fs::write(&path, "mine").unwrap();
        assert!(write(&run_dir).is_err());
        assert_eq!(fs::read_to_string(path).unwrap(), "mine");
    }
}
