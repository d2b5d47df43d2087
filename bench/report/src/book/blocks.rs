//! The text of each generated block.
//!
//! `PLAN` stands for the newest usable run of that plan. With `in CELL,…` at its end, a block uses only those cells, but a chart
//! above a table still shows the whole run. A prediction has the plan `PLAN-predicted-CLUSTER`.
//!
//! | block | content |
//! |---|---|
//! | `summary PLAN` | one row for each system: its capacities, and its latency and processor time if all rounds have a common rate; with `chart PLAN` |
//! | `headline PLAN` | that table without ranges, p99.9 and columns of lower bounds, and with its conditions |
//! | `headline RATES FAULTS CAPACITY PREDICTION` | four plans in one table, by guarantee |
//! | `grid PLAN PARAMETER FIGURE`, `sweep PLAN` | a figure for each value of a parameter; a chart of the first parameter |
//! | `drift PLAN`, `course PLAN` | the first tenth of the window beside the last; charts of throughput, latency and memory over time |
//! | `sites PLAN`, `site-means PLAN` | latencies of clients that are at several sites at once; their means |
//! | `chart PLAN` | latency over load, if the run has five rounds |
//! | `capacity PLAN` | the capacities that the run found, with that chart |
//! | `confirmation PLAN` | each capacity before and after its confirmation in a longer window |
//! | `overload PLAN` | what the systems did under more than their capacity |
//! | `answer PLAN CELL` | a sentence: the throughput of each system in that cell, relative to the floor |
//! | `table PLAN`, `rows PLAN [CELL]` | the most important columns; all columns |
//! | `ladder PLAN CELL` | the processor time that each layer adds |
//! | `cost PLAN CELL`, `throughput PLAN`, `errors PLAN` | a chart: processor time by role; throughput; the errors of clocks |
//! | `freshness PLAN` | the freshness of reads, as a chart and as a table |
//! | `ratios PLAN [SYSTEM]` | the plan's systems relative to SYSTEM, or to the unreplicated floor, paired by round |
//! | `settings PLAN CELL` | the systems in all other cells relative to themselves in CELL, paired by round; with a chart if CELL is `default` |
//! | `regions PLAN` | latencies by site of the clients, as a chart and as a table |
//! | `faults [PLAN]` | the effects of faults as a chart and as a table, in one plan or in all |
//! | `partitions PLAN` | the partial partitions of the Omni-Paxos paper, beside its results |
//! | `study NAME` | the newest study of that name |
//! | `runs` | all runs |
//! | `campaigns`, `campaign SYSTEM` | the newest campaign of each system; the faults and events in one |
//! | `trials` | the trials of `qlab ab` |

use super::drawings::{self, Drawings, has_faults};
use super::{
    CHARTS, Found, conditions, confirmation, drift, grid, headline::Headline, ladder, newest, newest_runs,
    partitions, samples, trials,
};
use crate::analysis::{bases, capacity::verdicts_in_words, ratios::FLOOR};
use crate::format::{
    campaign::newest as newest_campaigns, latencies::Latencies, manifest::Summary, numbers::ABSENT,
    origin::Origin, run_dir::CELLS_FILE,
};
use crate::tables::{
    builder::{Extent, Table},
    campaign, capacity, fault_table, figures,
    layout::{Layout, word},
    markdown, ratio_table, regions, sites,
    summary::{self, Overview},
};
use crate::{
    Cell, Machine, Run, Status, Study, Validity,
    charts::{self, sheet::Sheet, totals},
};

const UNKNOWN: &str = "unknown block; choose summary, headline, chart, capacity, confirmation, overload, table, rows, throughput, errors, \
                       freshness, ratios, regions, sites, site-means, sweep, drift, course, faults or partitions with a PLAN; \
                       grid with a PLAN, a PARAMETER and a FIGURE; answer, ladder, cost or settings with a PLAN and a CELL; \
                       campaign with a SYSTEM; study with a NAME; or runs, campaigns or trials";

/// A file with blocks.
pub(super) struct Document<'a> {
    pub found: &'a Found,
    /// The beginning of its links into the folder of results.
    pub results: String,
    /// Blocks add the charts that only they need.
    pub drawings: &'a mut Drawings,
}

impl Document<'_> {
    /// The text of one block.
    pub(super) fn block(&mut self, name: &str) -> Result<String, String> {
        let found = self.found;
        let campaigns = newest_campaigns(&found.campaigns);
        match name.split_whitespace().collect::<Vec<_>>()[..] {
            ["runs"] => Ok(markdown::table(&list(&found.runs))),
            ["campaigns"] => {
                let chart = self.add(None, drawings::CAMPAIGNS, totals::faults(&campaigns))?;
                Ok(chart + &markdown::table(&campaign::overview(&campaigns)))
            }
            ["campaign", system] => campaigns
                .iter()
                .find(|campaign| campaign.system == system)
                .map(|campaign| markdown::table(&campaign::coverage(campaign)))
                .ok_or_else(|| format!("no campaign of {system:?} is in results")),
            ["study", name] => {
                let study = Study::newest(&found.dir, name).map_err(|error| error.to_string())?;
                let table = study.layout();
                let caption = format!("{}; commit {}", table.caption, study.code.commit());
                Ok(markdown::table(&Layout { caption, ..table }))
            }
            ["trials"] => {
                let kinds = trials::read(&found.dir)?;
                Ok(self.add(None, drawings::TRIALS, trials::draw(&kinds))?
                    + &markdown::table(&trials::layout(&kinds)))
            }
            ["faults"] => {
                let runs = newest_runs(&found.runs)
                    .filter(|run| has_faults(run) && Origin::of(&run.cells) == Origin::Measured);
                let parts = runs.map(|run| self.of_run(&["faults"], run, &run.cells));
                let text = parts.collect::<Result<Vec<_>, _>>()?.join("\n");
                Ok(if text.is_empty() { "No run with faults is committed.\n".to_owned() } else { text })
            }
            ["headline", rates, faults, measured, predicted] => {
                let run = |plan| newest(plan, &found.runs);
                let headline = Headline {
                    rates: &run(rates)?.cells,
                    latencies: &Latencies::read(run(rates)?).map_err(|error| error.to_string())?,
                    faults: &run(faults)?.cells,
                    measured: &run(measured)?.cells,
                    predicted: &run(predicted)?.cells,
                    tolerates: found.tolerates,
                };
                Ok(markdown::wide_table(headline.layout()?))
            }
            [kind, plan, ref rest @ ..] => {
                let run = newest(plan, &found.runs)?;
                let (arguments, cells) = match (kind, rest) {
                    (_, [arguments @ .., "in", names]) => (arguments, select(&run.cells, names)?),
                    ("rows", [name]) => (&[][..], select(&run.cells, name)?),
                    _ => (rest, run.cells.clone()),
                };
                let words = [&[kind][..], arguments].concat();
                self.of_run(&words, run, &conditions::shown(&words, &cells))
            }
            _ => Err(UNKNOWN.to_owned()),
        }
    }

    /// A block about these cells of a run. `words` are its name without the plan.
    fn of_run(&mut self, words: &[&str], run: &Run, cells: &[Cell]) -> Result<String, String> {
        let plan = Some(&run.manifest.plan[..]);
        let origin = &Origin::of(cells);
        let (sheet, tolerates) = (Sheet::PAGE.of(origin), self.found.tolerates);
        let latencies = || Latencies::read(run).map_err(|error| error.to_string());
        let overview = || Overview::of(cells, latencies()?, tolerates, samples::applies_to(run));
        let memory = || run.memory().map_err(|error| error.to_string());
        let over_time =
            || samples::slices(run, cells).map(|it| charts::recovery::whole(cells, &it).draw(sheet));
        let (chart, table) = match *words {
            ["answer", cell] => return summary::answer(cells, cell).map(|text| origin.labelled(text)),
            ["chart"] => return Ok(self.link(plan, "load").trim_end().to_owned() + "\n"),
            ["cost", cell] => return self.add(plan, "cost", charts::cost::draw_on(sheet, cell, cells)),
            ["throughput"] => return self.add(plan, "throughput", totals::throughput(sheet, cells)),
            ["errors"] => return self.add(plan, "errors", totals::clock_errors(sheet, cells)),
            ["headline"] => {
                return Ok(markdown::table(&overview()?.headline(&run.manifest).labelled(origin)));
            }
            ["sweep"] => return self.add(plan, "sweep", charts::sweep::first(cells)),
            ["course"] => {
                let course = over_time()?;
                let memory = charts::memory::chart(cells, &memory()?).draw(sheet);
                return Ok(self.add(plan, "course", course)? + &self.add(plan, "memory", memory)?);
            }
            ["drift"] => (None, drift::layout(cells, &samples::slices(run, cells)?, &memory()?)),
            ["grid", parameter, figure] => (None, grid::layout(cells, parameter, figure)?),
            [kind @ ("sites" | "site-means")] => {
                let [latencies, _, means] = sites::layouts(cells, false);
                (
                    (kind == "site-means").then_some("regions"),
                    if kind == "sites" { latencies } else { means }
                        .ok_or("the run has no clients at several sites")?,
                )
            }
            ["summary"] => (Some("load"), overview()?.table()),
            ["capacity"] => (Some("load"), capacity::table(cells, false).ok_or("the run has no capacities")?),
            ["confirmation"] => (None, confirmation::layout(cells)?),
            ["overload"] => (None, capacity::overloads(cells)),
            ["ladder", cell] => (None, ladder::layout(&run.manifest, cells, cell)?),
            ["table"] => (Some("spread"), figures::all(cells, Extent::Book).layout),
            ["rows"] => (None, Layout::of(cells)),
            ["freshness"] => {
                self.add(plan, "staleness", charts::staleness::chart(&run.cells).draw(sheet))?;
                (Some("staleness"), figures::freshness(cells, Extent::Book).layout)
            }
            ["ratios"] => (None, ratios(cells, FLOOR)?),
            ["ratios", base] => (None, ratios(cells, base)?),
            ["settings", base] if cells.iter().all(|cell| bases::setting(cell) != base) => {
                return Err(format!("the chosen cells have no setting {base:?} to compare with"));
            }
            ["settings", base] => (
                (base == bases::DEFAULT).then_some("effects"),
                ratio_table::settings(cells, base).published().layout(),
            ),
            ["partitions"] => (None, partitions::layout(cells)?),
            ["regions"] => (Some("regions"), regions::table(cells)),
            ["faults"] => {
                let all = fault_table::table(cells, Extent::Book).ok_or("the run has no faults")?;
                self.add(plan, "recovery", over_time()?)?;
                (Some("recovery"), all.layout)
            }
            _ => return Err(UNKNOWN.to_owned()),
        };
        let chart = chart.map(|kind| self.link(plan, kind)).unwrap_or_default();
        let conditions = match words {
            // Its caption names the one rate that it shows.
            ["summary"] => String::new(),
            ["capacity" | "table" | "rows" | "freshness"] => conditions::sentence(cells, false),
            _ => conditions::sentence(cells, true),
        };
        let table = markdown::table(&without_empty_columns(table).labelled(origin));
        Ok(format!("{chart}{table}\n{conditions}{}", self.source(run, cells)))
    }

    /// Keeps a chart, and links to it.
    fn add(&mut self, plan: Option<&str>, kind: &str, drawn: Option<String>) -> Result<String, String> {
        let name = drawings::name(plan, kind);
        if let Some(svg) = drawn
            && *self.drawings.0.entry(name.clone()).or_insert_with(|| svg.clone()) != svg
        {
            return Err(format!(
                "another block has drawn {name} differently: a plan has one chart of each kind"
            ));
        }
        Ok(self.link(plan, kind))
    }

    /// A chart as a paragraph; empty if there is no such chart.
    fn link(&self, plan: Option<&str>, kind: &str) -> String {
        let name = drawings::name(plan, kind);
        let drawn = drawings::KINDS.iter().find(|it| it.0 == kind && self.drawings.0.contains_key(&name));
        drawn.map(|(_, shown)| format!("![{shown}]({}{CHARTS}/{name})\n\n", self.results)).unwrap_or_default()
    }

    /// Where the figures of these cells come from, with a link to all rows. The page of the run counts the doubts.
    fn source(&self, run: &Run, cells: &[Cell]) -> String {
        let dir = run.dir.strip_prefix(&self.found.dir).unwrap_or(&run.dir);
        let origin = Origin::of(cells);
        let computed = origin.cluster().map_or("", |_| "computed on ");
        let verdicts = Summary::of(cells).verdicts_in_words(&origin);
        let is_valid = cells.iter().all(|cell| cell.validity == Validity::Valid);
        let doubts = if is_valid { "" } else { " `qlab report` lists the doubts." };
        format!(
            "[All rows of `{}`]({}{}/{CELLS_FILE}): {computed}{}. These figures come from {verdicts}.{doubts}\n",
            run.manifest.plan,
            self.results,
            dir.display(),
            run.manifest.conditions(Machine::processors),
        )
    }
}

/// The table without the columns in which no row has a value, such as a quantile with too few samples.
fn without_empty_columns(mut table: Layout) -> Layout {
    for column in (0..table.headings.len()).rev() {
        if !table.rows.is_empty() && table.rows.iter().all(|row| row[column].value == ABSENT) {
            table.headings.remove(column);
            table.rows.iter_mut().for_each(|row| _ = row.remove(column));
        }
    }
    table
}

/// The rows of the cells with these names, which commas separate. A name may leave out its last parts.
fn select(cells: &[Cell], names: &str) -> Result<Vec<Cell>, String> {
    let is_named = |cell: &Cell, name: &str| {
        cell.cell.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    if let Some(name) = names.split(',').find(|name| !cells.iter().any(|cell| is_named(cell, name))) {
        return Err(format!("the run has no cell {name:?}"));
    }
    Ok(cells.iter().filter(|cell| names.split(',').any(|name| is_named(cell, name))).cloned().collect())
}

fn list(runs: &[Run]) -> Layout {
    Table::of(runs)
        .titled("plan", |it| word(&it.manifest.plan))
        .titled("run", |it| word(format!("`{}`", it.manifest.run)))
        .titled("machine", |it| {
            word(format!("`{}` {}", it.manifest.machine_key, it.manifest.machine.cpu_model))
        })
        .titled("status", |it| match (&it.manifest.withdrawn, it.manifest.status) {
            (Some(reason), _) => word(format!("withdrawn: {reason}")),
            (None, Status::Complete) => word("complete"),
            (None, Status::Interrupted) => word("interrupted"),
        })
        .titled("verdicts and validity", |it| word(verdicts_in_words(&it.cells)))
        .layout(String::new())
}

fn ratios(cells: &[Cell], base: &str) -> Result<Layout, String> {
    if cells.iter().all(|cell| cell.system != base) {
        return Err(format!("the chosen cells have no system {base:?} to compare with"));
    }
    Ok(ratio_table::systems(cells, base).published().layout())
}
