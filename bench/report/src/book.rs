//! The generated blocks of the README files and the charts, derived from the committed runs, and whether they are stale.
//!
//! | block | content |
//! |---|---|
//! | `summary PLAN` | one short row for each system: its capacities; with its latency if all rounds have a common rate, and a chart if they are at least five |
//! | `capacity PLAN` | the capacities that the run found, with that chart |
//! | `answer PLAN CELL` | a sentence: the throughput of each system in that cell, relative to the floor |
//! | `table PLAN` | the most important columns of the newest usable run of the plan |
//! | `rows PLAN [CELL]` | all columns of that run, or of one of its cells |
//! | `freshness PLAN` | the freshness of reads in that run, as a chart and as a table |
//! | `ratios PLAN [SYSTEM]` | the plan's systems relative to SYSTEM, or to the unreplicated floor, paired by round |
//! | `settings PLAN CELL` | the plan's systems in all other cells relative to themselves in CELL, paired by round; with a chart if CELL is `default` |
//! | `regions PLAN` | latencies by site of the clients, as a table and as a chart |
//! | `faults` | the effects of faults in the newest usable run of every plan with faults, as a table and as a chart |
//! | `runs` | all runs |
//! | `campaigns` | the newest campaign of simulated worlds of each system |
//! | `campaign SYSTEM` | the faults and events in the newest campaign of SYSTEM |
//!
//! A chart is a file of its own: `results/book/charts/PLAN-KIND.svg`. Other files in that folder are neither replaced nor removed.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use crate::{
    Cell, Machine, Run, RunError, Status,
    campaign::{self, Campaign},
    capacity::{self, Objective},
    charts::{self, ChartError},
    fault_table, files, ladder,
    layout::{Layout, word},
    markdown::{self, BlockError, Blocks},
    page, ratio_table,
    ratios::{FLOOR, Metric},
    regions,
    run_dir::file_name,
    summary,
};

/// The front page, relative to the repository's root. It has generated blocks, like all `.md` files in the folder of results.
const README: &str = "README.md";
/// The folder of results, relative to the repository's root.
pub const RESULTS: &str = "results";
/// The folder of charts, relative to the folder of results.
pub const CHARTS: &str = "book/charts";
/// Suffixes of the names of a run's charts, after the plan's name.
const RECOVERY_SUFFIX: &str = "-recovery.svg";
const SPREAD_SUFFIX: &str = "-spread.svg";
const REGIONS_SUFFIX: &str = "-regions.svg";
const EFFECTS_SUFFIX: &str = "-effects.svg";
const STALENESS_SUFFIX: &str = "-staleness.svg";
const LOAD_SUFFIX: &str = "-load.svg";
const SUFFIXES: [&str; 6] =
    [RECOVERY_SUFFIX, SPREAD_SUFFIX, REGIONS_SUFFIX, EFFECTS_SUFFIX, STALENESS_SUFFIX, LOAD_SUFFIX];
/// Fewest rounds behind each point of a published curve of latency.
const CURVE_ROUNDS_MIN: u32 = 5;
/// Name of a chart in the list of stale blocks.
const CHART: &str = "chart";

/// Why blocks or charts could not be derived.
#[derive(Debug, thiserror::Error)]
pub enum BookError {
    /// A run cannot be read: `qlab results validate` reports the details.
    #[error(transparent)]
    Run(#[from] RunError),
    /// A file cannot be read or written.
    #[error("{path}: {reason}")]
    Io {
        /// Path of the file or folder.
        path: PathBuf,
        /// The I/O error.
        reason: io::Error,
    },
    /// The page of the results cannot be made.
    #[error(transparent)]
    Page(#[from] page::PageError),
    /// A file's markers do not pair.
    #[error("{path}: {reason}")]
    Markers {
        /// Path of the file.
        path: PathBuf,
        /// The marker without a counterpart.
        reason: BlockError,
    },
    /// A chart cannot be drawn.
    #[error("{path}: {reason}")]
    Chart {
        /// Path of the chart.
        path: PathBuf,
        /// Why it cannot be drawn.
        reason: ChartError,
    },
    /// A block requests data that does not exist.
    #[error("{path}: block {name:?}: {reason}")]
    Block {
        /// Path of the file.
        path: PathBuf,
        /// Name of the block.
        name: String,
        /// The missing data.
        reason: String,
    },
}

/// A block or a chart that differs from the one derived from the runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stale {
    /// Path of the file.
    pub path: PathBuf,
    /// Name of the block; `chart` if the file is a chart.
    pub name: String,
}

/// Whether stale files are rewritten.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Leave the files unchanged.
    Check,
    /// Rewrite the files.
    Write,
}

/// Derives every generated block and every chart under the repository's root, and a page with the newest runs for browsers, which is
/// not published. Returns those that were stale. `tolerates` describes
/// the faults that a system tolerates.
pub fn refresh(root: &Path, mode: Mode, tolerates: fn(&str) -> String) -> Result<Vec<Stale>, BookError> {
    let results = root.join(RESULTS);
    let found = Found { runs: Run::read_all(&results)?, campaigns: Campaign::read_all(&results)?, tolerates };
    let mut stale = Vec::new();
    for path in documents(root, &results)? {
        stale.extend(refresh_file(&path, &found, mode)?);
    }
    stale.extend(refresh_charts(&results, &found, mode)?);
    if mode == Mode::Write {
        let sections: String = newest_runs(&found.runs).map(page::section).collect::<Result<_, _>>()?;
        let path = results.join(page::PAGE_FILE);
        page::replace(&path, "Results", &sections).map_err(|reason| BookError::Io { path, reason })?;
    }
    Ok(stale)
}

/// The files that may have generated blocks.
fn documents(root: &Path, results: &Path) -> Result<BTreeSet<PathBuf>, BookError> {
    let io = |reason| BookError::Io { path: results.to_owned(), reason };
    let entries = fs::read_dir(results).map_err(io)?.collect::<io::Result<Vec<_>>>().map_err(io)?;
    let paths =
        entries.into_iter().map(|entry| entry.path()).filter(|path| path.extension() == Some("md".as_ref()));
    Ok(paths.chain(Some(root.join(README)).filter(|path| path.exists())).collect())
}

/// Writes the charts, and removes those whose run no longer exists.
fn refresh_charts(results: &Path, found: &Found, mode: Mode) -> Result<Vec<Stale>, BookError> {
    let dir = &results.join(CHARTS);
    let io = |path: &Path, reason| BookError::Io { path: path.to_owned(), reason };
    let charts = charts(dir, found)?;
    let is_new = |(path, svg): &(&PathBuf, &String)| fs::read_to_string(path).ok().as_ref() != Some(svg);
    let changed: Vec<(&PathBuf, &String)> = charts.iter().filter(is_new).collect();
    let is_obsolete =
        |path: &PathBuf| !charts.contains_key(path) && files::is_removable(path, charts::is_chart);
    let obsolete: BTreeSet<PathBuf> = chart_paths(results).filter(is_obsolete).collect();
    if mode == Mode::Write {
        for (path, svg) in &changed {
            fs::create_dir_all(dir).map_err(|reason| io(dir, reason))?;
            files::replace(path, svg, charts::is_chart).map_err(|reason| io(path, reason))?;
        }
        obsolete.iter().try_for_each(|path| fs::remove_file(path).map_err(|reason| io(path, reason)))?;
    }
    let stale = changed.iter().map(|(path, _)| *path).chain(&obsolete);
    Ok(stale.map(|path| Stale { path: path.clone(), name: CHART.to_owned() }).collect())
}

/// Every path at which a chart may have been written, for each plan that has a folder of runs.
fn chart_paths(results: &Path) -> impl Iterator<Item = PathBuf> {
    let plans = fs::read_dir(results.join("runs")).into_iter().flatten().flatten();
    plans.flat_map(|plan| SUFFIXES.map(|suffix| results.join(CHARTS).join(file_name(&plan.path()) + suffix)))
}

fn charts(dir: &Path, found: &Found) -> Result<BTreeMap<PathBuf, String>, BookError> {
    let mut charts = BTreeMap::new();
    for run in newest_runs(&found.runs) {
        let recovery =
            if has_faults(run) { charts::recovery::draw(&run.cells, &run.slices()?) } else { Ok(None) };
        let over_load = if has_curves(run) {
            charts::load::draw_merged(&run.cells, &run.latencies()?, Metric::P99)
        } else {
            Ok(None)
        };
        let drawn = [
            (RECOVERY_SUFFIX, recovery),
            (SPREAD_SUFFIX, charts::spread::draw(&run.cells)),
            (LOAD_SUFFIX, over_load),
            (REGIONS_SUFFIX, regions::draw(&run.cells)),
            (EFFECTS_SUFFIX, effects(&run.cells)),
            // The rates of curves would make a line each.
            (STALENESS_SUFFIX, if has_curves(run) { Ok(None) } else { charts::staleness::draw(&run.cells) }),
        ];
        for (suffix, svg) in drawn {
            let path = dir.join(run.manifest.plan.clone() + suffix);
            match svg {
                Ok(svg) => charts.extend(svg.map(|svg| (path, svg))),
                Err(reason) => return Err(BookError::Chart { path, reason }),
            }
        }
    }
    Ok(charts)
}

/// Whether a search for capacities has also measured common rates, in enough rounds to publish their curves.
fn has_curves(run: &Run) -> bool {
    run.cells.iter().any(|cell| cell.round >= CURVE_ROUNDS_MIN)
        && !capacity::capacities(&run.cells).is_empty()
        && summary::repeated_rate(&run.cells).is_some()
}

/// The chart of the settings relative to the cell `default`.
fn effects(cells: &[Cell]) -> Result<Option<String>, ChartError> {
    ratio_table::of_default(cells).map_or(Ok(None), |comparison| charts::effects::draw(&comparison))
}

/// The newest usable run of every plan.
fn newest_runs(runs: &[Run]) -> impl Iterator<Item = &Run> {
    let plans: BTreeSet<&str> = runs.iter().map(|run| &run.manifest.plan[..]).collect();
    plans.into_iter().filter_map(|plan| newest(plan, runs).ok())
}

fn has_faults(run: &Run) -> bool {
    run.cells.iter().any(|cell| cell.fault_schedule.is_some() && Objective::of(cell).is_none())
}

/// All committed results.
struct Found {
    runs: Vec<Run>,
    campaigns: Vec<Campaign>,
    tolerates: fn(&str) -> String,
}

fn refresh_file(path: &Path, found: &Found, mode: Mode) -> Result<Vec<Stale>, BookError> {
    let io = |reason| BookError::Io { path: path.to_owned(), reason };
    let text = fs::read_to_string(path).map_err(io)?;
    let blocks =
        Blocks::parse(&text).map_err(|reason| BookError::Markers { path: path.to_owned(), reason })?;
    let derive = |name: &str| {
        block(name, found, &charts_from(path)).map_err(|reason| BookError::Block {
            path: path.to_owned(),
            name: name.to_owned(),
            reason,
        })
    };
    let bodies = blocks.iter().map(|(name, _)| derive(name)).collect::<Result<Vec<_>, _>>()?;
    let outdated = blocks.iter().zip(&bodies).filter(|((_, old), new)| old != new);
    let stale: Vec<Stale> =
        outdated.map(|((name, _), _)| Stale { path: path.to_owned(), name: name.to_owned() }).collect();
    if mode == Mode::Write && !stale.is_empty() {
        let mut bodies = bodies.into_iter();
        files::rewrite(path, &blocks.render(|_| bodies.next().unwrap_or_default())).map_err(io)?;
    }
    Ok(stale)
}

/// Path from a file to the charts.
fn charts_from(path: &Path) -> String {
    let is_in_results = path.parent().is_some_and(|dir| dir.ends_with(RESULTS));
    if is_in_results { CHARTS.to_owned() } else { format!("{RESULTS}/{CHARTS}") }
}

/// The text of one block.
fn block(name: &str, Found { runs, campaigns, tolerates }: &Found, charts: &str) -> Result<String, String> {
    let newest_campaigns = campaign::newest(campaigns);
    let table = |plan, layout: &dyn Fn(&[Cell]) -> Layout| {
        newest(plan, runs).map(|run| markdown::table(&layout(&run.cells)) + &origin(run))
    };
    match name.split_whitespace().collect::<Vec<_>>()[..] {
        ["summary", plan] => {
            let run = newest(plan, runs)?;
            let table = summary::table(&run.cells, &run.latencies().map_err(|error| error.to_string())?, tolerates)?;
            Ok(load_chart(run, charts) + &markdown::table(&table) + &origin(run))
        }
        ["capacity", plan] => {
            let run = newest(plan, runs)?;
            let table = capacity::layout(&run.cells).ok_or("the run has no capacities")?;
            Ok(load_chart(run, charts) + &markdown::table(&table) + &origin(run))
        }
        ["ladder", plan, cell] => {
            let run = newest(plan, runs)?;
            Ok(markdown::table(&ladder::layout(&run.manifest, &run.cells, cell)?) + &origin(run))
        }
        ["answer", plan, cell] => summary::answer(&newest(plan, runs)?.cells, cell),
        ["table", plan] => {
            let run = newest(plan, runs)?;
            let path = format!("{charts}/{plan}{SPREAD_SUFFIX}");
            let link =
                link_if_drawn(charts::spread::draw(&run.cells), run, "rounds over the number of nodes", &path);
            Ok(link + &table(plan, &|cells| Layout::of(cells).brief())?)
        }
        ["rows", plan] => table(plan, &Layout::of),
        ["rows", plan, name] => {
            let is_named = |cell: &&Cell| cell.cell.split('/').next() == Some(name);
            let cells: Vec<Cell> = newest(plan, runs)?.cells.iter().filter(is_named).cloned().collect();
            (!cells.is_empty()).then(|| markdown::table(&Layout::of(&cells))).ok_or("the run has no such cell".into())
        }
        ["freshness", plan] => {
            let run = newest(plan, runs)?;
            let layout = Layout::freshness(&run.cells);
            let alt = "stale reads over the time since the last write";
            let drawn = charts::staleness::draw(&run.cells);
            Ok(link_if_drawn(drawn, run, alt, &format!("{charts}/{plan}{STALENESS_SUFFIX}")) + &markdown::table(&layout.brief()) + &details(&layout))
        }
        ["ratios", plan] => table(plan, &|cells| ratio_table::systems(cells, FLOOR).layout()),
        ["ratios", plan, base] => table(plan, &|cells| ratio_table::systems(cells, base).layout()),
        ["settings", plan, base] => {
            let run = newest(plan, runs)?;
            let drawn = if base == ratio_table::DEFAULT { effects(&run.cells) } else { Ok(None) };
            let path = format!("{charts}/{plan}{EFFECTS_SUFFIX}");
            Ok(link_if_drawn(drawn, run, "effect of each setting", &path) + &table(plan, &|cells| ratio_table::settings(cells, base).layout())?)
        }
        ["regions", plan] => {
            let run = newest(plan, runs)?;
            let chart = format!("![{plan}: median latency by site of the clients]({charts}/{plan}{REGIONS_SUFFIX})\n\n");
            Ok(chart + &markdown::table(&regions::table(&run.cells)) + &origin(run))
        }
        ["faults"] => Ok(faults(newest_runs(runs).filter(|run| has_faults(run)), charts)),
        ["runs"] => Ok(markdown::table(&list(runs))),
        ["campaigns"] => Ok(markdown::table(&campaign::overview(&newest_campaigns))),
        ["campaign", system] => newest_campaigns
            .iter()
            .find(|campaign| campaign.system == system)
            .map(|campaign| markdown::table(&campaign::coverage(campaign)))
            .ok_or_else(|| format!("no campaign of {system:?} is in results")),
        _ => Err(
            "unknown block; choose \"summary PLAN\", \"capacity PLAN\", \"answer PLAN CELL\", \"ladder PLAN CELL\", \"table PLAN\", \"rows PLAN [CELL]\", \"freshness PLAN\", \"ratios PLAN [SYSTEM]\", \"settings PLAN CELL\", \"regions PLAN\", \"faults\", \
             \"runs\", \"campaigns\" or \"campaign SYSTEM\""
                .to_owned(),
        ),
    }
}

/// The newest run of a plan that may appear in a table: complete, and neither withdrawn nor superseded.
fn newest<'a>(plan: &str, runs: &'a [Run]) -> Result<&'a Run, String> {
    let superseded =
        |run: &Run| runs.iter().any(|by| by.manifest.supersedes.as_ref() == Some(&run.manifest.run));
    let usable =
        runs.iter().filter(|run| run.manifest.plan == plan && run.manifest.is_usable() && !superseded(run));
    let measured_ms = |run: &Run| run.cells.iter().map(|cell| cell.measure_ms).sum();
    latest(usable, measured_ms, |run| &run.manifest.run)
        .ok_or_else(|| format!("no complete run of the plan {plan:?} is in results"))
}

/// The latest item whose `length` is at least half of the greatest one, so that a quick or interrupted run does not replace a
/// longer one. `None` if there are no items.
fn latest<'a, T, B: Ord>(
    items: impl Iterator<Item = &'a T> + Clone,
    length: impl Fn(&T) -> u64,
    began: impl Fn(&'a T) -> B,
) -> Option<&'a T> {
    let longest = items.clone().map(&length).max()?;
    items.filter(|item| 2 * length(item) >= longest).max_by_key(|item| began(item))
}

/// The origin of a table's numbers.
fn origin(run: &Run) -> String {
    let manifest = &run.manifest;
    format!(
        "\n`{}` run `{}` on {}. {}.\n",
        manifest.plan,
        manifest.run,
        manifest.conditions(Machine::processors),
        capacity::verdicts_in_words(&run.cells)
    )
}

/// The effects of faults in these runs: for each run a chart, a table and its origin.
fn faults<'a>(runs: impl Iterator<Item = &'a Run>, charts: &str) -> String {
    let part = |run: &Run| {
        let plan = &run.manifest.plan;
        let table = fault_table::layout(&run.cells)
            .map(|layout| markdown::table(&layout.brief()) + &details(&layout))
            .unwrap_or_default();
        let alt = format!("{plan}: throughput and latency over time, faults shaded");
        format!("![{alt}]({charts}/{plan}{RECOVERY_SUFFIX})\n\n{table}{}", origin(run))
    };
    let parts: Vec<String> = runs.map(part).collect();
    if parts.is_empty() { "No run with faults is committed.\n".to_owned() } else { parts.join("\n") }
}

/// A table that is shown on demand.
fn details(layout: &Layout) -> String {
    format!("\n<details><summary>All columns</summary>\n\n{}\n</details>\n", markdown::table(layout))
}

/// The chart of latency over load; empty if the run has none.
fn load_chart(run: &Run, charts: &str) -> String {
    let plan = &run.manifest.plan;
    let link = || format!("![{plan}: latency over offered load]({charts}/{plan}{LOAD_SUFFIX})\n\n");
    has_curves(run).then(link).unwrap_or_default()
}

/// A chart of a run as Markdown; empty if the run has no such chart.
fn link_if_drawn(drawn: Result<Option<String>, ChartError>, run: &Run, alt: &str, path: &str) -> String {
    match drawn {
        Ok(Some(_)) => format!("![{}: {alt}]({path})\n\n", run.manifest.plan),
        _ => String::new(),
    }
}

fn list(runs: &[Run]) -> Layout {
    let rows = runs.iter().map(|run| {
        let manifest = &run.manifest;
        let status = match (&manifest.withdrawn, manifest.status) {
            (Some(reason), _) => format!("withdrawn: {reason}"),
            (None, Status::Complete) => "complete".to_owned(),
            (None, Status::Interrupted) => "interrupted".to_owned(),
        };
        let machine = format!("`{}` {}", manifest.machine_key, manifest.machine.cpu_model);
        let names = [manifest.plan.clone(), format!("`{}`", manifest.run), machine];
        names.into_iter().chain([status, capacity::verdicts_in_words(&run.cells)]).map(word).collect()
    });
    let headings = ["plan", "run", "machine", "status", "verdicts and validity"].map(String::from).into();
    Layout { headings, rows: rows.collect(), caption: String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell_of, fault_run, sample_run, spread_cell, write_run, write_run_with_slices};

    fn book(readme: &str) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("README.md"), readme).unwrap();
        write_run(&root.path().join(RESULTS), "floor", &sample_run());
        root
    }

    fn tolerates(system: &str) -> String {
        format!("faults of {system}")
    }

    fn marked(name: &str) -> String {
        format!("<!-- qlab:begin {name} -->\n<!-- qlab:end {name} -->\n")
    }

    #[test]
    fn a_quick_run_does_not_replace_a_longer_one() {
        fn latest(items: &[(u64, &'static str)]) -> Option<(u64, &'static str)> {
            super::latest(items.iter(), |(length, _)| *length, |(_, began)| *began).copied()
        }
        assert_eq!(latest(&[]), None);
        assert_eq!(latest(&[(10, "2026"), (9, "2027"), (4, "2028")]), Some((9, "2027")));
        assert_eq!(latest(&[(10, "2026"), (40, "2027")]), Some((40, "2027")));
    }

    #[test]
    fn check_lists_stale_blocks_and_write_updates_them() {
        let root = book(&["table floor", "ratios floor", "runs"].map(marked).concat());
        let stale = |mode| -> Vec<String> {
            refresh(root.path(), mode, tolerates).unwrap().into_iter().map(|stale| stale.name).collect()
        };
        let all = ["table floor", "ratios floor", "runs"];
        assert_eq!(stale(Mode::Check), all);
        assert_eq!(stale(Mode::Check), all, "a check does not change the files");
        assert_eq!(stale(Mode::Write), all);
        assert!(stale(Mode::Check).is_empty());
        let text = fs::read_to_string(root.path().join("README.md")).unwrap();
        assert!(text.contains("raft ÷ unreplicated") && text.contains("0.50×"), "{text}");
        fs::write(root.path().join("README.md"), text.replace("0.50×", "0.90×")).unwrap();
        assert_eq!(stale(Mode::Check), ["table floor", "ratios floor"]);
    }

    #[test]
    fn charts_are_derived_checked_and_removed_with_their_runs() {
        let root = book(&marked("faults"));
        let (cells, slices) = fault_run();
        let results = root.path().join(RESULTS);
        let run = write_run_with_slices(&results, "crash", &cells, &slices);
        let stale = |mode| -> Vec<String> {
            refresh(root.path(), mode, tolerates).unwrap().into_iter().map(|stale| stale.name).collect()
        };
        assert_eq!(stale(Mode::Check), ["faults", "chart"]);
        assert_eq!(stale(Mode::Write), ["faults", "chart"]);
        assert!(stale(Mode::Check).is_empty());
        let text = fs::read_to_string(root.path().join("README.md")).unwrap();
        assert!(
            text.contains("(results/book/charts/crash-recovery.svg)") && text.contains("kill-leader"),
            "{text}"
        );
        let chart = results.join("book/charts/crash-recovery.svg");
        fs::write(&chart, fs::read_to_string(&chart).unwrap().replace("raft", "paxos")).unwrap();
        assert_eq!(stale(Mode::Check), ["chart"], "an edited chart is stale");
        fs::remove_dir_all(run).unwrap();
        assert_eq!(stale(Mode::Write), ["faults", "chart"]);
        assert!(!chart.exists() && stale(Mode::Check).is_empty());
        assert!(fs::read_to_string(root.path().join("README.md")).unwrap().contains("No run with faults"));
    }

    #[test]
    fn only_charts_that_were_drawn_for_a_plan_are_removed() {
        let root = book("");
        let (cells, slices) = fault_run();
        let results = root.path().join(RESULTS);
        write_run_with_slices(&results, "crash", &cells, &slices);
        refresh(root.path(), Mode::Write, tolerates).unwrap();
        let [chart, logo, named, saved, link] =
            ["crash-recovery", "logo", "crash-load", "old-crash-recovery", "crash-spread"]
                .map(|name| results.join(format!("{CHARTS}/{name}.svg")));
        fs::write(&logo, "<svg/>").unwrap();
        fs::write(&named, "<svg/>").unwrap();
        fs::copy(&chart, &saved).unwrap();
        std::os::unix::fs::symlink(&saved, &link).unwrap();
        assert_eq!(refresh(root.path(), Mode::Write, tolerates).unwrap(), []);
        assert!([logo, named, saved, link].iter().all(|path| path.exists()));
    }

    #[test]
    fn charts_and_the_page_do_not_replace_other_files() {
        for name in ["book/charts/crash-recovery.svg", page::PAGE_FILE] {
            let root = book("");
            let (cells, slices) = fault_run();
            let results = root.path().join(RESULTS);
            write_run_with_slices(&results, "crash", &cells, &slices);
            for _ in 0..2 {
                refresh(root.path(), Mode::Write, tolerates).unwrap();
            }
            fs::write(results.join(name), "mine").unwrap();
            let refusal = refresh(root.path(), Mode::Write, tolerates).unwrap_err().to_string();
            assert!(refusal.contains(name) && refusal.ends_with("move it away"), "{refusal}");
            assert_eq!(fs::read_to_string(results.join(name)).unwrap(), "mine");
        }
    }

    #[test]
    fn a_run_that_compares_sizes_of_gossip_clusters_has_a_chart_above_its_table() {
        let root = book(&marked("table gossip"));
        let results = root.path().join(RESULTS);
        write_run(&results, "gossip", &[32, 1_000].map(|nodes| spread_cell("spread", "push", nodes)));
        refresh(root.path(), Mode::Write, tolerates).unwrap();
        assert!(refresh(root.path(), Mode::Check, tolerates).unwrap().is_empty());
        let text = fs::read_to_string(root.path().join("README.md")).unwrap();
        assert!(
            text.contains("(results/book/charts/gossip-spread.svg)") && text.contains("spread/replicas=32"),
            "{text}"
        );
        assert!(results.join("book/charts/gossip-spread.svg").exists());
    }

    #[test]
    fn ratios_compare_systems_with_a_base_system_and_settings_with_a_base_cell() {
        let derived = |name: &str| {
            let root = book(&marked(name));
            refresh(root.path(), Mode::Write, tolerates).unwrap();
            fs::read_to_string(root.path().join("README.md")).unwrap()
        };
        let over_raft = derived("ratios floor raft");
        assert!(
            over_raft.contains("unreplicated ÷ raft") && !over_raft.contains("raft ÷ raft"),
            "{over_raft}"
        );
        let over_saturated = derived("settings floor saturated");
        assert!(over_saturated.contains("Relative to `saturated`"), "{over_saturated}");
        assert!(!over_saturated.contains("| latency |"), "an open loop is not compared: {over_saturated}");
    }

    #[test]
    fn the_summary_has_one_row_for_each_system_and_from_five_rounds_on_a_chart() {
        let root = book(&marked("summary overview"));
        let at = |system: &str, round, rate_per_s: f64| Cell {
            cell: capacity::name_at("load", &format!("open:{rate_per_s}"), false),
            load: format!("open:{rate_per_s}"),
            offered_per_s: Some(rate_per_s),
            switches: [(capacity::OBJECTIVE.to_owned(), "p99=10ms".to_owned())].into(),
            ..cell_of(system, round, rate_per_s)
        };
        let with_rounds = |root: &Path, rounds: u32| {
            let rates = |round, system| [1_000.0, 2_000.0, 4_000.0].map(|rate| at(system, round, rate));
            let round = |round| ["unreplicated", "raft"].map(|system| rates(round, system)).concat();
            write_run(&root.join(RESULTS), "overview", &(1..=rounds).flat_map(round).collect::<Vec<_>>());
            refresh(root, Mode::Write, tolerates).unwrap();
            fs::read_to_string(root.join("README.md")).unwrap()
        };
        assert!(!with_rounds(book(&marked("summary overview")).path(), 4).contains(".svg"));
        let text = with_rounds(root.path(), 5);
        for system in ["unreplicated", "raft"] {
            assert_eq!(
                text.matches(&format!("| `{system}` | faults of {system} | linearizable | ≥ 4k")).count(),
                1,
                "{text}"
            );
        }
        assert!(text.contains("(results/book/charts/overview-load.svg)"), "{text}");
        assert!(root.path().join("results/book/charts/overview-load.svg").exists());
    }

    #[test]
    fn an_answer_names_the_ratio_of_each_system_to_the_floor() {
        let root = book(&marked("answer floor saturated"));
        refresh(root.path(), Mode::Write, tolerates).unwrap();
        let text = fs::read_to_string(root.path().join("README.md")).unwrap();
        assert!(text.contains("0.50× for `raft`") && !text.contains("for `unreplicated`"), "{text}");
    }

    #[test]
    fn errors_name_the_reason_why_a_block_cannot_be_derived() {
        let error =
            |name| refresh(book(&marked(name)).path(), Mode::Check, tolerates).unwrap_err().to_string();
        assert!(error("table quick").contains("no complete run of the plan \"quick\""));
        assert!(error("chart floor").contains("unknown block; choose"));
    }

    #[test]
    fn superseded_and_withdrawn_runs_are_not_shown() {
        let root = book(&marked("table floor"));
        let results = root.path().join(RESULTS);
        let mut runs = Run::read_all(&results).unwrap();
        let old = runs[0].manifest.run.clone();
        let mut newer = runs[0].clone();
        newer.manifest.run = "0".into();
        newer.manifest.supersedes = Some(old);
        runs.push(newer);
        assert_eq!(newest("floor", &runs).unwrap().manifest.run, "0");
        runs[1].manifest.withdrawn = Some("wrong clock".into());
        assert!(newest("floor", &runs).is_err());
    }
}
