//! The charts of the book: those that its blocks have asked for.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use super::{BookError, CHARTS, Mode, Stale};
use crate::View;
use crate::analysis::view::pairs;
use crate::analysis::{bases, objective::Objective};
use crate::format::{files, origin::Origin, run_dir::file_name, study::STUDIES};
use crate::{
    Run, RunError,
    charts::{self, sheet::Sheet},
};

/// The kinds of charts, with which the names of their files end, and what each shows.
pub(super) const KINDS: [(&str, &str); 15] = [
    ("course", "throughput and latency over time"),
    ("memory", "memory over time"),
    ("sweep", "effect of a parameter"),
    ("recovery", "throughput and latency over time, faults shaded"),
    ("spread", "rounds over the number of nodes"),
    ("regions", "latency by site of the clients"),
    ("effects", "effect of each setting"),
    ("load", "latency over offered load"),
    ("cost", "CPU time by role"),
    ("throughput", "throughput of each system"),
    ("errors", "errors of clocks within their bounds"),
    ("ratios", "saturated throughput of each system"),
    ("latencies", "p50 and p99 of each system"),
    ("heat-map", "throughput of each system under each workload"),
    ("scatter", "errors of the predictions"),
];
/// Fewest rounds behind each point of a published curve of latency.
const CURVE_ROUNDS_MIN: usize = 4;
/// Name of a chart in the list of stale blocks.
const CHART: &str = "chart";

/// The SVG of each chart, by the name of its file.
#[derive(Default)]
pub(super) struct Drawings(pub(super) BTreeMap<String, String>);

/// The name of the file with a chart.
pub(super) fn name(plan: &str, kind: &str) -> String {
    format!("{plan}-{kind}.svg")
}

/// The chart of a kind that shows a whole run, whichever cells its block has chosen. `None` if the run has no such chart.
pub(super) fn of_run(kind: &str, run: &Run) -> Result<Option<String>, RunError> {
    let (view, origin) = (&View::of(&run.cells), Origin::of(&run.cells));
    let sheet = Sheet::PAGE.of(&origin);
    Ok(match kind {
        "spread" => charts::spread::chart(view).draw(sheet),
        "load" if has_curves(run) => charts::load::published(view),
        "regions" => charts::regions::draw(sheet, view),
        "ratios" => charts::overview::ratios(Sheet::FRONT.of(&origin), view),
        "latencies" => charts::overview::latencies(Sheet::FRONT.of(&origin), view),
        "effects" => pairs::of_default(view).and_then(|it| charts::effects::draw_on(sheet, &it)),
        _ => None,
    })
}

impl Drawings {
    /// Writes the charts, and removes those that no block shows. Returns those that were stale.
    pub(super) fn refresh(self, results: &Path, mode: Mode) -> Result<Vec<Stale>, BookError> {
        let dir = &results.join(CHARTS);
        let io = |path: &Path, reason| BookError::Io { path: path.to_owned(), reason };
        let charts: BTreeMap<PathBuf, String> =
            self.0.into_iter().map(|(name, svg)| (dir.join(name), svg)).collect();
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
}

/// Every path at which a chart may have been written, for each plan and study that has a folder.
fn chart_paths(results: &Path) -> impl Iterator<Item = PathBuf> {
    let plans =
        ["runs", STUDIES].into_iter().flat_map(|it| fs::read_dir(results.join(it))).flatten().flatten();
    let of_plans = plans.flat_map(|plan| KINDS.map(|(kind, _)| name(&file_name(&plan.path()), kind)));
    of_plans.map(|name| results.join(CHARTS).join(name))
}

/// Whether a run has measured common rates, in enough rounds to publish their curves.
fn has_curves(run: &Run) -> bool {
    let common = bases::common_rate(run.cells.iter());
    let rounds = run.cells.iter().filter(|cell| Some(&cell.cell[..]) == common).map(|cell| cell.round);
    BTreeSet::from_iter(rounds).len() >= CURVE_ROUNDS_MIN
}

pub(super) fn has_faults(run: &Run) -> bool {
    run.cells.iter().any(|cell| cell.fault_schedule.is_some() && Objective::of(cell).is_none())
}
