//! The text of each generated block.
//!
//! `PLAN` stands for the newest usable run of that plan. With `in CELL,…` at its end, a block uses only those cells, but a chart
//! above a table still shows the whole run. A prediction has the plan `PLAN-predicted-CLUSTER`.
//!
//! | block | content |
//! |---|---|
//! | `ranking PLAN SYSTEM` | one line for each system: saturated throughput, its ratio to SYSTEM, capacity, and latency at the common rate |
//! | `repeats PLAN SYSTEM`, `changes PLAN SYSTEM` | those ratios in the runs of `results/repeats`; how far their other figures differ |
//! | `grid PLAN PARAMETER FIGURE`, `sweep PLAN` | a figure for each value of a parameter; a chart of the first parameter |
//! | `matrix PLAN FIGURE` | a figure for each cell and system; the cells have the order of `in` |
//! | `ratio-matrix PLAN SYSTEM`, `heat-map PLAN SYSTEM` | the same for throughput relative to SYSTEM, as a table and as a chart |
//! | `matrix PLAN FIGURE without SYSTEM`, `ratio-matrix PLAN SYSTEM without SYSTEM` | those tables without one column |
//! | `groups PLAN` | the gain and the price of each number of groups |
//! | `drift PLAN`, `course PLAN` | the first tenth of the window beside the last; charts of throughput, latency and memory over time |
//! | `site-means PLAN` | the mean latencies of clients that are at several sites at once |
//! | `site-grid PLAN` | their medians, with a column for each site |
//! | `losses PLAN` | the outage and the worst site while a site is lost |
//! | `conflicts PLAN` | latency and the share of the fast path, over the choice of keys |
//! | `chart PLAN` | latency over load, if the run has four rounds |
//! | `overview PLAN` | two charts: the ratios of throughput, and p50 and p99 |
//! | `capacity PLAN` | the capacities that the run found, with that chart |
//! | `table PLAN` | the most important columns |
//! | `ladder PLAN CELL` | the processor time that each layer adds |
//! | `cost PLAN CELL`, `throughput PLAN`, `errors PLAN` | a chart: processor time by role; throughput; the errors of clocks |
//! | `freshness PLAN` | the freshness of reads |
//! | `ratios PLAN [SYSTEM]` | the plan's systems relative to SYSTEM, or to the unreplicated floor, paired by round |
//! | `settings PLAN CELL` | the systems in all other cells relative to themselves in CELL, paired by round; with a chart if CELL is `default` |
//! | `faults [PLAN]` | the effects of faults as a chart and as a table, in one plan or in all |
//! | `fault-grid PLAN FIGURE`, `recovery PLAN` | one effect for each system and kind of fault; the chart alone |
//! | `partitions PLAN` | the partial partitions of the Omni-Paxos paper, beside its results |
//! | `study NAME` | the newest study of that name |
//! | `prediction-errors` | the errors in the study `prediction-cases`, as a scatter plot |
//! | `runs` | all runs by host and commit, with their duration and what the noise check saw |
//! | `campaigns [cores\|stack]` | the newest campaign of each system, in both simulators or in one |
//! | `mutants` | the seeded bugs of each system |
//! | `trials` | the trials of `qlab ab` |

use std::collections::BTreeSet;

use super::caption::{self, Figures};
use super::drawings::{self, Drawings, has_faults};
use super::{
    CHARTS, Found, conflicts, drift, grid, ladder,
    matrix::Matrix,
    mutants, newest, newest_runs, partitions, ranking,
    repeats::{REPEATS, Repeats},
    runs, samples, scatter, trials,
};
use crate::View;
use crate::analysis::view::pairs::{self, RatioTable};
use crate::analysis::{bases, ratios::FLOOR, sites::Sited};
use crate::format::{
    campaign::newest as newest_campaigns,
    numbers::ABSENT,
    origin::Origin,
    run_dir::{CELLS_FILE, PLAN_FILE},
};
use crate::tables::{
    builder::Extent, campaign, capacity, fault_grid, fault_table, figures, groups, layout::Layout,
    lost_sites, markdown, sites,
};
use crate::{
    Cell, Run, Study,
    charts::{self, sheet::Sheet, totals},
};

const UNKNOWN: &str = "unknown block; choose overview, losses, conflicts, chart, capacity, table, throughput, errors, freshness, ratios, \
    site-means, site-grid, sweep, groups, drift, course, faults, recovery or partitions with a PLAN; ranking, ratio-matrix, heat-map, \
    repeats or changes with a PLAN and a SYSTEM; matrix or fault-grid with a PLAN and a FIGURE; grid with a PLAN, a PARAMETER and a \
    FIGURE; ladder, cost or settings with a PLAN and a CELL; study with a NAME; or runs, campaigns, mutants, prediction-errors or trials";
const NO_SITES: &str = "the run has no clients at several sites";

/// A file with blocks.
pub(super) struct Document<'a> {
    pub found: &'a Found,
    /// The beginning of its links into the folder of results.
    pub results: String,
    /// Blocks add the charts that only they need.
    pub drawings: &'a mut Drawings,
    /// The names of the charts that its blocks have shown so far.
    pub shown: BTreeSet<String>,
}

impl Document<'_> {
    /// The text of one block.
    pub(super) fn block(&mut self, name: &str) -> Result<String, String> {
        let found = self.found;
        let campaigns = newest_campaigns(&found.campaigns);
        let repeats = |plan, base| Repeats::of(newest(plan, &found.runs)?, &found.repeats, base);
        match name.split_whitespace().collect::<Vec<_>>()[..] {
            ["runs"] => Ok(markdown::table(&runs::layout(&found.runs, |run| self.link_to(run, PLAN_FILE)))),
            ["campaigns"] => Ok(markdown::table(&campaign::overview(&campaigns))),
            ["campaigns", simulator @ ("cores" | "stack")] => {
                let chosen = campaigns.into_iter().filter(|it| it.is_of_stack() == (simulator == "stack"));
                Ok(markdown::table(&campaign::overview(&Vec::from_iter(chosen))))
            }
            ["mutants"] => Ok(markdown::table(&mutants::layout(&found.dir)?)),
            ["prediction-errors"] => {
                let study = Study::newest(&found.dir, scatter::CASES).map_err(|error| error.to_string())?;
                self.add_of(scatter::CASES, "scatter", scatter::chart(&study)?.draw(Sheet::FRONT))
            }
            ["study", name] => {
                let study = Study::newest(&found.dir, name).map_err(|error| error.to_string())?;
                let (table, shared) = study.table_and_shared();
                let shared =
                    Vec::from_iter(shared.iter().map(|(name, value)| format!("`{name}` is `{value}`")));
                let mut caption = format!("The study is of the commit {}.", study.code.commit());
                if !shared.is_empty() {
                    caption += &format!(" In every row, {}.", caption::listed(&shared));
                }
                Ok(markdown::table(&Layout { caption, ..table }))
            }
            ["trials"] => Ok(markdown::table(&trials::layout(&trials::read(&found.dir)?))),
            ["faults"] => {
                let runs = newest_runs(&found.runs)
                    .filter(|run| has_faults(run) && Origin::of(&run.cells) == Origin::Measured);
                let parts = runs.map(|run| self.of_run(&["faults"], run, &View::of(&run.cells)));
                let text = parts.collect::<Result<Vec<_>, _>>()?.join("\n");
                Ok(if text.is_empty() { "No run with faults is committed.\n".to_owned() } else { text })
            }
            ["repeats", plan, base] => Ok(repeats(plan, base)?.ratios(&format!("{}{REPEATS}", self.results))),
            ["changes", plan, base] => Ok(markdown::wide_table(repeats(plan, base)?.changes())),
            [kind, plan, ref rest @ ..] => {
                let run = newest(plan, &found.runs)?;
                let (arguments, view) = match rest {
                    [arguments @ .., "in", names] => (arguments, View::with(select(&run.cells, names)?)),
                    _ => (rest, View::of(&run.cells)),
                };
                let words = [&[kind][..], arguments].concat();
                self.of_run(&words, run, &caption::shown(&words, &view))
            }
            _ => Err(UNKNOWN.to_owned()),
        }
    }

    /// A block about these cells of a run. `words` are its name without the plan.
    fn of_run(&mut self, words: &[&str], run: &Run, view: &View<'_>) -> Result<String, String> {
        let origin = &view.origin;
        let sheet = Sheet::PAGE.of(origin);
        let over_time =
            || samples::slices(run, view).map(|it| charts::recovery::whole(view, &it).draw(sheet));
        let chart = match *words {
            ["chart"] => return Ok(self.add_whole(run, "load")?.trim_end().to_owned() + "\n"),
            ["overview"] => return Ok(self.add_whole(run, "ratios")? + &self.add_whole(run, "latencies")?),
            ["heat-map", base] => {
                let map = Matrix::of(view).heat_map(base)?;
                return self.add(run, "heat-map", Some(map.draw(Sheet::FRONT.of(origin))));
            }
            ["recovery"] => return self.add(run, "recovery", over_time()?),
            ["cost", cell] => {
                return self.add(
                    run,
                    "cost",
                    charts::cost::draw_on(sheet, &view.only(|it| it.cell == *cell)),
                );
            }
            ["throughput"] => return self.add(run, "throughput", totals::throughput(sheet, view)),
            ["errors"] => return self.add(run, "errors", totals::clock_errors(sheet, view)),
            ["sweep"] => return self.add(run, "sweep", charts::sweep::first(view)),
            ["course"] => {
                let readings = run.memory().map_err(|error| error.to_string())?;
                let (course, memory) = (over_time()?, charts::memory::chart(view, &readings).draw(sheet));
                return Ok(self.add(run, "course", course)? + &self.add(run, "memory", memory)?);
            }
            ["faults"] => self.add(run, "recovery", over_time()?)?,
            ["capacity"] => self.add_whole(run, "load")?,
            ["site-means"] => self.add_whole(run, "regions")?,
            ["table"] => self.add_whole(run, "spread")?,
            ["settings", bases::DEFAULT] => self.add_whole(run, "effects")?,
            _ => String::new(),
        };
        let (table, figures) = self.table(words, run, view)?;
        // Settings are compared with each other, so a metric that most of them lack is left out.
        let values_min = if words[0] == "settings" { table.rows.len().div_ceil(2) } else { 1 };
        let table = without_sparse_columns(table, values_min);
        let table = Layout { caption: figures.sentence(&table, view), ..table };
        let table = if words[0] == "ranking" { markdown::wide_table(table) } else { markdown::table(&table) };
        Ok(format!("{chart}{table}{}\n", caption::source(view, &self.link_to(run, CELLS_FILE))))
    }

    /// The table of such a block.
    fn table(&self, words: &[&str], run: &Run, view: &View<'_>) -> Result<(Layout, Figures), String> {
        let medians = |table| (table, Figures::Medians);
        let captioned = |table| (table, Figures::Captioned);
        Ok(match *words {
            ["ranking", base] => captioned(ranking::layout(view, base)?),
            ["drift"] => {
                let memory = run.memory().map_err(|error| error.to_string())?;
                captioned(drift::layout(view, &samples::slices(run, view)?, &memory))
            }
            ["grid", parameter, figure] => grid::layout(view, parameter, figure)?,
            ["matrix", figure] => Matrix::of(view).values(figure)?,
            ["matrix", figure, "without", system] => Matrix::of(view).without(system)?.values(figure)?,
            ["ratio-matrix", base] => captioned(Matrix::of(view).ratios(base)?),
            ["ratio-matrix", base, "without", system] => {
                captioned(Matrix::of(view).without(system)?.ratios(base)?)
            }
            ["fault-grid", figure] => {
                let quantity = grid::quantity(figure)?;
                (fault_grid::layout(view, &quantity)?, grid::figures(&quantity, view))
            }
            ["site-grid"] => medians(sites::side_by_side(&Sited::all(view)).ok_or(NO_SITES)?),
            ["groups"] => (
                groups::layout(view, Extent::Book).ok_or("the run has no groups")?,
                Figures::MediansWithRatios,
            ),
            ["site-means"] => medians(sites::layouts(view, false)[2].take().ok_or(NO_SITES)?),
            ["losses"] => medians(lost_sites::worst(&Sited::all(view)).ok_or("the run has no lost site")?),
            ["conflicts"] => medians(conflicts::layout(view)?),
            ["capacity"] => (capacity::layout(view).ok_or("the run has no capacities")?, Figures::Capacities),
            ["ladder", cell] => (
                ladder::layout(&run.manifest, view, cell)?,
                Figures::Named { name: "metric of a system".to_owned(), statistic: "median" },
            ),
            ["table"] => medians(figures::all(view, Extent::Book).layout),
            ["freshness"] => medians(figures::freshness(view, Extent::Book).layout),
            ["ratios"] => of_systems(view, FLOOR)?,
            ["ratios", base] => of_systems(view, base)?,
            ["settings", base] if view.cells().all(|cell| bases::setting(cell) != base) => {
                return Err(format!("the chosen cells have no setting {base:?} to compare with"));
            }
            ["settings", base] => ratios(pairs::settings(view, base), base),
            ["partitions"] => medians(partitions::layout(view)?),
            ["faults"] => {
                medians(fault_table::table(view, Extent::Book).ok_or("the run has no faults")?.layout)
            }
            _ => return Err(UNKNOWN.to_owned()),
        })
    }

    /// Keeps a chart of a run, and returns it as a paragraph; empty if there is no such chart, or if this file already shows it.
    fn add(&mut self, run: &Run, kind: &str, drawn: Option<String>) -> Result<String, String> {
        self.add_of(&run.manifest.plan, kind, drawn)
    }

    /// The same for the plan or the study with this name.
    fn add_of(&mut self, source: &str, kind: &str, drawn: Option<String>) -> Result<String, String> {
        let shown = drawings::KINDS.iter().find(|it| it.0 == kind);
        let Some(((_, shown), svg)) = shown.zip(drawn) else { return Ok(String::new()) };
        let name = drawings::name(source, kind);
        if *self.drawings.0.entry(name.clone()).or_insert_with(|| svg.clone()) != svg {
            return Err(format!(
                "another block has drawn {name} differently: a plan has one chart of each kind"
            ));
        }
        if !self.shown.insert(name.clone()) {
            return Ok(String::new());
        }
        Ok(format!("![{shown}]({}{CHARTS}/{name})\n\n", self.results))
    }

    /// The same for a chart of all cells.
    fn add_whole(&mut self, run: &Run, kind: &str) -> Result<String, String> {
        self.add(run, kind, drawings::of_run(kind, run).map_err(|error| error.to_string())?)
    }

    fn link_to(&self, run: &Run, file: &str) -> String {
        let dir = run.dir.strip_prefix(&self.found.dir).unwrap_or(&run.dir);
        format!("{}{}/{file}", self.results, dir.display())
    }
}

/// The table without the columns that have fewer than `values_min` values, such as a quantile with too few samples.
fn without_sparse_columns(mut table: Layout, values_min: usize) -> Layout {
    for column in (0..table.headings.len()).rev() {
        let values = table.rows.iter().filter(|row| row[column].value != ABSENT).count();
        if !table.rows.is_empty() && values < values_min {
            table.headings.remove(column);
            table.rows.iter_mut().for_each(|row| _ = row.remove(column));
        }
    }
    table
}

/// The rows of the cells with these names, in the order of the names, which commas separate. A name may leave out its last parts.
fn select<'a>(all: &'a [Cell], names: &str) -> Result<Vec<&'a Cell>, String> {
    let is_named = |cell: &Cell, name: &str| {
        cell.cell.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    if let Some(name) = names.split(',').find(|name| !all.iter().any(|cell| is_named(cell, name))) {
        return Err(format!("the run has no cell {name:?}"));
    }
    let place = |cell: &Cell| names.split(',').position(|name| is_named(cell, name));
    let mut chosen = Vec::from_iter(all.iter().filter(|cell| place(cell).is_some()));
    chosen.sort_by_key(|cell| place(cell));
    Ok(chosen)
}

fn of_systems(view: &View<'_>, base: &str) -> Result<(Layout, Figures), String> {
    if view.cells().all(|cell| cell.system != base) {
        return Err(format!("the chosen cells have no system {base:?} to compare with"));
    }
    Ok(ratios(pairs::systems(view, base), base))
}

fn ratios(table: RatioTable, base: &str) -> (Layout, Figures) {
    let table = table.published();
    (table.layout(), Figures::Ratios { base: base.to_owned(), has_intervals: table.has_intervals() })
}
