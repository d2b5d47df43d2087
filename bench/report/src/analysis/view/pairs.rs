//! Which rows of a run are compared with which, and their ratios.

use std::collections::{BTreeMap, BTreeSet};

use crate::Cell;
use crate::View;
use crate::analysis::{
    bases::{DEFAULT, base_setting, setting, with_setting},
    objective::Objective,
    order::words,
    quantity::Quantity,
    ratios::{Compared, FLOOR, by_round, counterpart, floor_of},
    rows::Row,
};
use crate::format::metrics::{CELL, SETTING, SYSTEM, SYSTEMS};

/// Cells with the same share of reads as this cell are compared with it, instead of with `DEFAULT`.
const READS: &str = "reads";

const OF_SETTINGS: [&Quantity; 5] =
    [Quantity::THROUGHPUT, Quantity::P50, Quantity::P99, Quantity::CPU, Quantity::FSYNCS];

/// Figures of systems or settings relative to others.
#[derive(Clone, Debug)]
pub(crate) struct RatioTable {
    pub(crate) headings: [&'static str; 2],
    /// The figures that have values.
    pub(crate) metrics: Vec<&'static Quantity>,
    pub(crate) rows: Vec<Pair>,
    /// The number of rounds of the run.
    pub(crate) rounds: usize,
    /// Begins the caption.
    pub(crate) subject: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Pair {
    pub(crate) names: [String; 2],
    /// One for each metric.
    pub(crate) ratios: Vec<Compared>,
    /// The operations without a result on both sides.
    pub(crate) failed: u64,
}

/// The ratios between the systems of a run, and between its settings. Searches of capacities have tables of their own. Nothing for one
/// undivided round, whose ratios have no interval.
pub(super) fn of_run(view: &View<'_>) -> Vec<RatioTable> {
    let mut tables = all(view, Cell::is_in_turns);
    tables.retain(|table| table.rounds > 1 || table.has_intervals());
    tables
}

/// The same for any number of rounds. A row that `is_wanted` is compared with another cell of its system even if it is no setting.
pub(crate) fn all(view: &View<'_>, is_wanted: fn(&Cell) -> bool) -> Vec<RatioTable> {
    let (searches, fixed) = (view.only(is_of_search), view.only(|cell| !is_of_search(cell)));
    let mut tables =
        Vec::from_iter([&searches, &fixed].into_iter().flat_map(|part| systems_and_settings(part)));
    let of_settings = tables
        .iter()
        .flat_map(RatioTable::ratios)
        .map(|it| &it.rows)
        .filter(|[side, base]| side.system == base.system);
    let settings = BTreeSet::from_iter(of_settings.flatten().map(|it| (&it.cell, &it.system)));
    let others = between_cells(&fixed, |it| is_wanted(it) && !settings.contains(&(&it.cell, &it.system)));
    tables.push(others);
    tables.retain(|table| !table.metrics.is_empty());
    tables
}

fn systems_and_settings(view: &View<'_>) -> Vec<RatioTable> {
    let of_systems = base_system(view).map(|base| systems(view, base));
    let bases = base_setting(view.cells()).into_iter().chain(has_other_reads(view).then(|| READS.to_owned()));
    of_systems.into_iter().chain(bases.map(|base| settings(view, &base))).collect()
}

/// Each row without faults relative to the first cell of its system with the same load, or else with the same kind of loop.
fn between_cells(view: &View<'_>, is_wanted: impl Fn(&Cell) -> bool) -> RatioTable {
    let is_steady = |cell: &Cell| cell.fault_schedule.is_none() && cell.is_service();
    let mut sorted = Vec::from_iter(view.cells().filter(|it| is_steady(it)));
    sorted.sort_by_cached_key(|it| it.order());
    compare(view, [SYSTEM.heading, CELL.heading], &OF_SETTINGS, |own| {
        let own = Some(own).filter(|it| is_steady(it) && is_wanted(it))?;
        let alike =
            sorted.iter().filter(|it| it.system == own.system && it.is_closed_loop() == own.is_closed_loop());
        let base = alike.take_while(|it| it.cell != own.cell).min_by_key(|it| it.load != own.load)?;
        Some(([own.system.clone(), format!("{} ÷ {}", own.cell, base.cell)], *base))
    })
}

/// The floor if it was measured, otherwise the system with the highest capacity in the first cell, otherwise the first by name.
fn base_system<'a>(view: &View<'a>) -> Option<&'a str> {
    let names = || view.cells().map(|cell| &cell.system[..]);
    let native = || names().filter(|name| floor_of(name) == FLOOR);
    let fastest =
        || view.capacities().iter().map(|capacity| capacity.system).find(|name| floor_of(name) == FLOOR);
    native()
        .find(|name| *name == FLOOR)
        .or_else(fastest)
        .or_else(|| native().min())
        .or_else(|| names().next().map(floor_of))
}

/// Whether the cells `default` and `reads` exist, and differ in their share of reads.
fn has_other_reads(view: &View<'_>) -> bool {
    let share = |name| view.cells().find(|cell| setting(cell) == name).map(|cell| cell.read_fraction);
    share(DEFAULT).zip(share(READS)).is_some_and(|(default, reads)| default != reads)
}

/// The settings of a run relative to its cell `default`; `None` if it has no such cell.
pub(crate) fn of_default(view: &View<'_>) -> Option<RatioTable> {
    view.cells().any(|cell| setting(cell) == DEFAULT).then(|| settings(view, DEFAULT).published())
}

fn is_of_search(cell: &Cell) -> bool {
    Objective::of(cell).is_some()
}

/// The rows that one table compares: those of fixed loads, or one for each search if there are only searches.
fn comparable<T>(view: &View<'_>, with: impl FnOnce(&View<'_>) -> T) -> T {
    let fixed = view.only(|cell| !is_of_search(cell));
    if fixed.cells.is_empty() { with(&View::of(&view.summarised())) } else { with(&fixed) }
}

/// Each system relative to the system `base` in the same cell, or to its own floor if that is another one.
pub(crate) fn systems(view: &View<'_>, base: &str) -> RatioTable {
    comparable(view, |view| of_systems(view, base))
}

fn of_systems(view: &View<'_>, base: &str) -> RatioTable {
    let compared = |own: &Cell| {
        let base = Some(floor_of(&own.system)).filter(|floor| *floor != floor_of(base)).unwrap_or(base);
        let other = counterpart(view.cells(), own, base)?;
        (own.system != base).then(|| ([own.cell.clone(), format!("{} ÷ {base}", own.system)], other))
    };
    let mut metrics = vec![Quantity::THROUGHPUT, Quantity::P50, Quantity::P99, Quantity::CPU];
    metrics.retain(|it| *it != Quantity::P99 || view.cells().any(Cell::is_in_turns));
    compare(view, [CELL.heading, SYSTEMS.heading], &metrics, compared)
}

/// Each system relative to itself in the cell `base`: the effect of a setting. If the load varies, each cell is compared with that of the
/// same load. One row has the throughput under the closed loop, and the other figures under the open one, unless there are several
/// of a kind. Cells with another share of reads are left out, and options of other systems.
pub(crate) fn settings(view: &View<'_>, base: &str) -> RatioTable {
    comparable(view, |view| of_settings(view, base))
}

fn of_settings(view: &View<'_>, base: &str) -> RatioTable {
    let [closed, open] = [true, false].map(|is_closed| {
        let of_kind = view.cells().filter(|cell| cell.is_closed_loop() == is_closed);
        Vec::from_iter(BTreeSet::from_iter(of_kind.map(|cell| &cell.load[..])))
    });
    let has_one_of_a_kind = closed.len() <= 1 && open.len() <= 1;
    let name = |cell: &Cell| if has_one_of_a_kind { setting(cell) } else { cell.cell.clone() };
    let compared = |own: &Cell| {
        let base = with_setting(view.cells(), own, base).filter(|base| base.cell != own.cell)?;
        Some(([own.system.clone(), name(own)], base))
    };
    let mut comparison = compare(view, [SYSTEM.heading, SETTING.heading], &OF_SETTINGS, compared);
    let has_other_load =
        |own: &Cell| with_setting(view.cells(), own, base).is_some_and(|base| base.load != own.load);
    let of_loads = match (&closed[..], &open[..]) {
        ([closed], [open]) => format!(", throughput with `{closed}`, the other metrics with `{open}`"),
        _ if view.cells().any(has_other_load) => ", although some cells have another load".to_owned(),
        _ => String::new(),
    };
    comparison.subject = format!("Relative to `{base}`{of_loads}. ");
    comparison
}

/// The per-round ratios of each row to the row that `compared` selects for it. Searches end at different rates, so they are compared
/// by their capacities instead of by `metrics`.
fn compare<'a>(
    view: &'a View<'a>,
    headings: [&'static str; 2],
    metrics: &[&'static Quantity],
    compared: impl Fn(&Cell) -> Option<([String; 2], &'a Cell)>,
) -> RatioTable {
    let are_searches = view.cells().all(is_of_search);
    let metrics = if are_searches { &[Quantity::CAPACITY] } else { metrics };
    let rows = view.rows();
    let row_of =
        |own: &Cell| rows.iter().find(|it| it.first.cell == own.cell && it.first.system == own.system);
    let mut pairs =
        Vec::from_iter(rows.iter().filter_map(|row| {
            compared(row.first).and_then(|(names, base)| Some((names, row, row_of(base)?)))
        }));
    // Rows with equal names differ in their load. Each figure comes from the first load that has it, and an open loop is first.
    pairs.sort_by_key(|(_, row, _)| row.first.is_closed_loop());
    let mut firsts = BTreeMap::new();
    for (name, row) in
        rows.iter().flat_map(|row| [row.first.cell.clone(), setting(row.first)].map(|name| (name, row)))
    {
        firsts.entry(name).or_insert_with(|| row.first.order());
    }
    pairs.sort_by_cached_key(|(names, ..)| names.each_ref().map(|name| (firsts.get(name), words(name))));
    let ratio = |loads: &[(_, &Row<'_>, &Row<'_>)], metric| {
        let all = loads.iter().filter_map(|(_, row, base)| view.compared(row, base, metric));
        all.min_by_key(|it| it.spread.is_none())
    };
    // A run with closed loops only has no latencies to compare, and one with open loops only no throughputs.
    let is_known = |metric: &&Quantity| {
        pairs.iter().any(|(_, row, base)| by_round(&row.cells, &base.cells, metric).next().is_some())
    };
    let metrics = Vec::from_iter(metrics.iter().copied().filter(is_known));
    let rows = Vec::from_iter(pairs.chunk_by(|(a, ..), (b, ..)| a == b).map(|loads| Pair {
        names: loads[0].0.clone(),
        ratios: metrics.iter().filter_map(|metric| ratio(loads, *metric)).collect(),
        failed: loads.iter().map(|(_, row, base)| row.failed() + base.failed()).sum(),
    }));
    let rounds = BTreeSet::from_iter(view.cells().map(|cell| cell.round)).len();
    RatioTable { headings, metrics, subject: String::new(), rounds, rows }
}

impl RatioTable {
    fn ratios(&self) -> impl Iterator<Item = &Compared> {
        self.rows.iter().flat_map(|row| &row.ratios)
    }

    pub(crate) fn has_intervals(&self) -> bool {
        self.ratios().any(|it| it.basis.is_some())
    }

    /// As the book shows it.
    pub(crate) fn published(mut self) -> Self {
        self.rows.iter_mut().flat_map(|row| &mut row.ratios).for_each(Compared::keep_published);
        self
    }
}
