//! The generated blocks of the README files and the charts, derived from the committed runs, and whether they are stale.
//!
//! `blocks` lists the kinds of blocks. A chart is a file of its own: `results/book/charts/PLAN-KIND.svg`. Other files in that folder are neither replaced nor removed.

mod blocks;
mod caption;
mod conflicts;
mod drawings;
mod drift;
mod grid;
mod ladder;
mod matrix;
mod mutants;
mod partitions;
mod ranking;
mod repeats;
mod runs;
mod samples;
mod scatter;
mod trials;

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use self::blocks::Document;
use self::drawings::Drawings;
use crate::format::{campaign::Campaign, files};
use crate::pages::page;
use crate::tables::markdown::{BlockError, Blocks};
use crate::{Run, RunError};

/// The front page, relative to the repository's root. It has generated blocks, like all `.md` files in the folder of results.
const README: &str = "README.md";
/// The folder of results, relative to the repository's root.
pub const RESULTS: &str = "results";
/// The folder of charts, relative to the folder of results.
pub(crate) const CHARTS: &str = "book/charts";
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
/// not published. Returns those that were stale.
pub fn refresh(root: &Path, mode: Mode) -> Result<Vec<Stale>, BookError> {
    let results = root.join(RESULTS);
    let (runs, campaigns) = (Run::read_all(&results)?, Campaign::read_all(&results)?);
    let mut published = runs.clone();
    published.iter_mut().filter(|run| samples::applies_to(run)).for_each(|run| samples::thin(&mut run.cells));
    let repeats = Run::read_all(&results.join(repeats::REPEATS))?;
    let found = Found { dir: results.clone(), runs: published, repeats, campaigns };
    let mut drawings = Drawings::default();
    let mut stale = Vec::new();
    for path in documents(root, &results)? {
        stale.extend(refresh_file(&path, &found, &mut drawings, mode)?);
    }
    stale.extend(drawings.refresh(&results, mode)?);
    if mode == Mode::Write {
        let sections: String = newest_runs(&runs).map(page::section).collect::<Result<_, _>>()?;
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

/// The newest usable run of every plan.
fn newest_runs(runs: &[Run]) -> impl Iterator<Item = &Run> {
    let plans: BTreeSet<&str> = runs.iter().map(|run| &run.manifest.plan[..]).collect();
    plans.into_iter().filter_map(|plan| newest(plan, runs).ok())
}

/// All committed results.
struct Found {
    dir: PathBuf,
    runs: Vec<Run>,
    repeats: Vec<Run>,
    campaigns: Vec<Campaign>,
}

fn refresh_file(
    path: &Path,
    found: &Found,
    drawings: &mut Drawings,
    mode: Mode,
) -> Result<Vec<Stale>, BookError> {
    let io = |reason| BookError::Io { path: path.to_owned(), reason };
    let text = fs::read_to_string(path).map_err(io)?;
    let blocks =
        Blocks::parse(&text).map_err(|reason| BookError::Markers { path: path.to_owned(), reason })?;
    let is_in_results = path.parent() == Some(found.dir.as_path());
    let results = if is_in_results { String::new() } else { format!("{RESULTS}/") };
    let mut document = Document { found, results, drawings, shown: BTreeSet::new() };
    let mut derive = |name: &str| {
        document.block(name).map_err(|reason| BookError::Block {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Book, assert_has, cell_of, fault_run, sample_run, searched, spread_cell};
    use crate::{Cell, FaultEffect};

    fn book(blocks: &[&str]) -> Book {
        Book::of(blocks).with("floor", &sample_run(), &[])
    }

    fn with_faults() -> Book {
        let (cells, slices) = fault_run();
        book(&["faults"]).with("crash", &cells, &slices)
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
        let root = book(&["table floor", "ratios floor", "runs"]);
        let stale = |mode| root.refresh(mode).unwrap();
        let all = ["table floor", "ratios floor", "runs"];
        assert_eq!(stale(Mode::Check), all);
        assert_eq!(stale(Mode::Check), all, "a check does not change the files");
        assert_eq!(stale(Mode::Write), all);
        assert!(stale(Mode::Check).is_empty());
        let text = root.text();
        assert!(text.contains("raft ÷ unreplicated") && text.contains("0.50×"), "{text}");
        fs::write(root.path("README.md"), text.replace("0.50×", "0.90×")).unwrap();
        assert_eq!(stale(Mode::Check), ["table floor", "ratios floor"]);
    }

    #[test]
    fn charts_are_derived_checked_and_removed_with_their_runs() {
        let root = with_faults();
        let results = root.path(RESULTS);
        let stale = |mode| root.refresh(mode).unwrap();
        assert_eq!(stale(Mode::Check), ["faults", "chart"]);
        assert_eq!(stale(Mode::Write), ["faults", "chart"]);
        assert!(stale(Mode::Check).is_empty());
        let text = root.text();
        assert_has(&text, &["(results/book/charts/crash-recovery.svg)", "kill-leader"]);
        let chart = results.join("book/charts/crash-recovery.svg");
        fs::write(&chart, fs::read_to_string(&chart).unwrap().replace("raft", "paxos")).unwrap();
        assert_eq!(stale(Mode::Check), ["chart"], "an edited chart is stale");
        fs::remove_dir_all(&Run::read_all(&results).unwrap()[0].dir).unwrap();
        assert_eq!(stale(Mode::Write), ["faults", "chart"]);
        assert!(!chart.exists() && stale(Mode::Check).is_empty());
        assert!(root.text().contains("No run with faults"));
    }

    #[test]
    fn only_charts_that_were_drawn_for_a_plan_are_removed() {
        let root = with_faults();
        let results = root.path(RESULTS);
        root.refresh(Mode::Write).unwrap();
        let [chart, logo, named, saved, link] =
            ["crash-recovery", "logo", "crash-load", "old-crash-recovery", "crash-spread"]
                .map(|name| results.join(format!("{CHARTS}/{name}.svg")));
        fs::write(&logo, "<svg/>").unwrap();
        fs::write(&named, "<svg/>").unwrap();
        fs::copy(&chart, &saved).unwrap();
        std::os::unix::fs::symlink(&saved, &link).unwrap();
        assert_eq!(root.refresh(Mode::Write).unwrap().len(), 0);
        assert!([logo, named, saved, link].iter().all(|path| path.exists()));
    }

    #[test]
    fn charts_and_the_page_do_not_replace_other_files() {
        for name in ["book/charts/crash-recovery.svg", page::PAGE_FILE] {
            let root = with_faults();
            let results = root.path(RESULTS);
            for _ in 0..2 {
                root.refresh(Mode::Write).unwrap();
            }
            fs::write(results.join(name), "mine").unwrap();
            let refusal = root.refresh(Mode::Write).unwrap_err();
            assert!(refusal.contains(name) && refusal.ends_with("move it away"), "{refusal}");
            assert_eq!(fs::read_to_string(results.join(name)).unwrap(), "mine");
        }
    }

    #[test]
    fn a_run_that_compares_sizes_of_gossip_clusters_has_a_chart_above_its_table() {
        let cells = [32, 1_000].map(|nodes| spread_cell("spread", "push", nodes));
        let root = book(&["table gossip"]).with("gossip", &cells, &[]);
        let text = root.text();
        assert!(root.refresh(Mode::Check).unwrap().is_empty());
        assert_has(&text, &["(results/book/charts/gossip-spread.svg)", "spread/replicas=32"]);
        assert!(root.path("results/book/charts/gossip-spread.svg").exists());
    }

    #[test]
    fn ratios_compare_systems_with_a_base_system_and_settings_with_a_base_cell() {
        let over_raft = book(&["ratios floor raft"]).text();
        assert!(
            over_raft.contains("unreplicated ÷ raft") && !over_raft.contains("raft ÷ raft"),
            "{over_raft}"
        );
        let over_saturated = book(&["settings floor saturated"]).text();
        assert!(over_saturated.contains("ratio to `saturated`"), "{over_saturated}");
        assert!(!over_saturated.contains("| latency |"), "an open loop is not compared: {over_saturated}");
    }

    #[test]
    fn the_capacities_have_one_row_for_each_system_and_from_four_rounds_on_a_chart() {
        let with_rounds = |rounds: u32| {
            let rates = |round, system: &str| {
                [1e3, 2e3, 4e3].map(|rate| Cell { system: system.into(), round, ..searched(rate, 1) })
            };
            let round = |round| ["unreplicated", "raft"].map(|system| rates(round, system)).concat();
            book(&["capacity overview"]).with("overview", &Vec::from_iter((1..=rounds).flat_map(round)), &[])
        };
        assert!(!with_rounds(3).text().contains(".svg"));
        let root = with_rounds(4);
        let text = root.text();
        for system in ["unreplicated", "raft"] {
            let row = format!("| {system} | ≥ 4k");
            assert_eq!(text.matches(&row).count(), 1, "{text}");
        }
        assert!(text.contains("(results/book/charts/overview-load.svg)"), "{text}");
        assert!(root.path("results/book/charts/overview-load.svg").exists());
    }

    #[test]
    fn curves_need_four_rounds_even_if_other_cells_have_more() {
        let at = |round, per_s: f64| {
            cell_of("raft", round, per_s).offered(per_s).named(format!("a/load=open:{per_s}"))
        };
        let mut cells = Vec::from_iter((1..=4).flat_map(|round| [at(round, 1e3), at(round, 2e3)]));
        cells.push(cell_of("raft", 5, 9e3));
        assert_has(&book(&["chart rates"]).with("rates", &cells, &[]).text(), &["rates-load.svg"]);
    }

    #[test]
    fn a_block_shows_the_chosen_cells_and_links_to_all_rows() {
        let root = book(&["table floor in saturated", "throughput floor in saturated"]);
        let text = root.text();
        assert!(text.contains("raft") && !text.contains("| latency |"), "{text}");
        let links: Vec<&str> = text.split("](").skip(1).filter_map(|rest| rest.split(')').next()).collect();
        assert!(links[0].ends_with("/cells.csv") && links[1].ends_with("/floor-throughput.svg"), "{text}");
        assert!(links.iter().all(|link| root.path(link).exists()), "{text}");
        let other = book(&["table floor in satur"]);
        let error = other.refresh(Mode::Check).unwrap_err();
        assert!(error.contains("the run has no cell \"satur\""), "{error}");
    }

    #[test]
    fn a_brief_table_marks_a_suspect_row_and_two_blocks_cannot_share_a_chart() {
        assert_has(&book(&["table floor"]).text(), &["| SUSPECT |"]);
        let twice = book(&["throughput two", "throughput two in saturated"]);
        let cells = [cell_of("raft", 1, 9.0), cell_of("abd", 1, 5.0).named("other")];
        let error = twice.with("two", &cells, &[]).refresh(Mode::Check).unwrap_err();
        assert!(error.contains("another block has drawn two-throughput.svg"), "{error}");
    }

    #[test]
    fn a_file_shows_each_chart_once() {
        assert_eq!(book(&["throughput floor", "throughput floor"]).text().matches(".svg").count(), 1);
    }

    #[test]
    fn a_partition_stands_beside_its_published_result() {
        let cell = |name: &str, answered, unavailable_ms: u64| {
            let cut = FaultEffect {
                at_ns: Some(0),
                until_ns: Some(1_000_000_000),
                answered: Some(answered),
                unavailable_ns: Some(unavailable_ms * 1_000_000),
                ..FaultEffect::default()
            };
            Cell { faults: vec![cut], ..cell_of("raft", 1, 9.0).named(name).offered(100.0) }
        };
        let cells = [cell("constrained", 1, 990), cell("quorum-loss", 80, 450)];
        let text = book(&["partitions cuts"]).with("cuts", &cells, &[]).text();
        let rows = "| quorum-loss | Raft | 3.1–3.9 T | 3.0 T | 450 ms | 80 % |\n| constrained | Raft | stuck | stuck | 990 ms | 1 % |";
        assert!(text.contains(rows), "{text}");
    }

    #[test]
    fn errors_name_the_reason_why_a_block_cannot_be_derived() {
        let error = |name| book(&[name]).refresh(Mode::Check).unwrap_err();
        assert!(error("table quick").contains("no complete run of the plan \"quick\""));
        assert!(error("ratios floor rafft").contains("no system \"rafft\""));
        assert!(error("settings floor saturate").contains("no setting \"saturate\""));
        assert!(error("drawing floor").contains("unknown block; choose"));
    }

    #[test]
    fn ratios_without_a_named_base_need_the_unreplicated_server() {
        let root = book(&["ratios alone"]).with("alone", &[cell_of("raft", 1, 1_000.0)], &[]);
        let error = root.refresh(Mode::Check).unwrap_err();
        assert!(error.contains("no system \"unreplicated\""), "{error}");
    }

    #[test]
    fn superseded_and_withdrawn_runs_are_not_shown() {
        let root = book(&["table floor"]);
        let results = root.path(RESULTS);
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
