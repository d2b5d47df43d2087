//! Ratios between systems, or between settings of one system, as a table.

use std::collections::BTreeSet;

use crate::Cell;
use crate::analysis::{
    bases::{DEFAULT, base_setting, setting, with_setting},
    capacity::{capacities, summarised},
    doubt::Doubt,
    objective::Objective,
    ratios::{Basis, Compared, FLOOR, Metric, by_round, counterpart, floor_of},
    rows::{Row, order, rows},
};
use crate::format::{
    metrics::{CELL, SETTING, SYSTEM, SYSTEMS},
    numbers::{ABSENT, count, range, ratio},
};
use crate::tables::builder::Table;
use crate::tables::layout::{Entry, Layout, number, word};

/// Cells with the same share of reads as this cell are compared with it, instead of with [`DEFAULT`].
const READS: &str = "reads";
const OF_SETTINGS: [Metric; 5] =
    [Metric::Throughput, Metric::P50, Metric::P99, Metric::CpuPerOp, Metric::SyncsPerOp];
/// What an interval of one round lacks.
const ONE_ROUND: &str =
    "An interval of one round leaves out the variation between clusters, such as their layout in memory.";

/// Figures of systems or settings relative to others.
#[derive(Clone, Debug)]
pub struct RatioTable {
    headings: [&'static str; 2],
    /// The figures that have values.
    pub(crate) metrics: Vec<Metric>,
    pub(crate) rows: Vec<Pair>,
    /// The number of rounds of the run.
    rounds: usize,
    /// Begins the caption.
    subject: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Pair {
    pub(crate) names: [String; 2],
    /// One for each metric.
    pub(crate) ratios: Vec<Compared>,
    /// The operations without a result on both sides.
    failed: u64,
}

/// The ratios between the systems of a run, and between its settings. Searches of capacities have tables of their own. Nothing for one
/// undivided round, whose ratios have no interval.
pub fn of_run(cells: &[Cell]) -> Vec<RatioTable> {
    let mut tables = all(cells, Cell::is_in_turns);
    tables.retain(|table| table.rounds > 1 || table.has_intervals());
    tables
}

/// The same for any number of rounds. A row that `is_wanted` is compared with another cell of its system even if it is no setting.
pub(crate) fn all(cells: &[Cell], is_wanted: fn(&Cell) -> bool) -> Vec<RatioTable> {
    let (searches, fixed): (Vec<Cell>, Vec<Cell>) = cells.iter().cloned().partition(is_of_search);
    let mut tables =
        Vec::from_iter([&searches, &fixed].into_iter().flat_map(|cells| systems_and_settings(cells)));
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

fn systems_and_settings(cells: &[Cell]) -> Vec<RatioTable> {
    let of_systems = base_system(cells).map(|base| systems(cells, base));
    let bases = base_setting(cells).into_iter().chain(has_other_reads(cells).then(|| READS.to_owned()));
    of_systems.into_iter().chain(bases.map(|base| settings(cells, &base))).collect()
}

/// Each row without faults relative to the first cell of its system with the same load, or else with the same kind of loop.
fn between_cells(cells: &[Cell], is_wanted: impl Fn(&Cell) -> bool) -> RatioTable {
    let is_steady = |cell: &Cell| cell.fault_schedule.is_none() && cell.is_service();
    let mut sorted = Vec::from_iter(cells.iter().filter(|it| is_steady(it)));
    sorted.sort_by_cached_key(|it| order(&it.cell));
    compare(cells, [SYSTEM.heading, CELL.heading], &OF_SETTINGS, |own| {
        let own = Some(own).filter(|it| is_steady(it) && is_wanted(it))?;
        let alike =
            sorted.iter().filter(|it| it.system == own.system && it.is_closed_loop() == own.is_closed_loop());
        let base = alike.take_while(|it| it.cell != own.cell).min_by_key(|it| it.load != own.load)?;
        Some(([own.system.clone(), format!("{} ÷ {}", own.cell, base.cell)], *base))
    })
}

/// The floor if it was measured, otherwise the system with the highest capacity in the first cell, otherwise the first by name.
fn base_system(cells: &[Cell]) -> Option<&str> {
    let names = || cells.iter().map(|cell| &cell.system[..]);
    let native = || names().filter(|name| floor_of(name) == FLOOR);
    let fastest =
        || capacities(cells).iter().map(|capacity| capacity.system).find(|name| floor_of(name) == FLOOR);
    native()
        .find(|name| *name == FLOOR)
        .or_else(fastest)
        .or_else(|| native().min())
        .or_else(|| names().next().map(floor_of))
}

/// Whether the cells `default` and `reads` exist, and differ in their share of reads.
fn has_other_reads(cells: &[Cell]) -> bool {
    let share = |name| cells.iter().find(|cell| setting(cell) == name).map(|cell| cell.read_fraction);
    share(DEFAULT).zip(share(READS)).is_some_and(|(default, reads)| default != reads)
}

/// The settings of a run relative to its cell `default`; `None` if it has no such cell.
pub(crate) fn of_default(cells: &[Cell]) -> Option<RatioTable> {
    cells.iter().any(|cell| setting(cell) == DEFAULT).then(|| settings(cells, DEFAULT).published())
}

fn is_of_search(cell: &Cell) -> bool {
    Objective::of(cell).is_some()
}

/// The rows that one table compares: those of fixed loads, or one for each search if there are only searches.
fn comparable(cells: &[Cell]) -> Vec<Cell> {
    let fixed: Vec<Cell> = cells.iter().filter(|cell| !is_of_search(cell)).cloned().collect();
    if fixed.is_empty() { summarised(cells) } else { fixed }
}

/// Each system relative to the system `base` in the same cell, or to its own floor if that is another one.
pub(crate) fn systems(cells: &[Cell], base: &str) -> RatioTable {
    let cells = &comparable(cells);
    let compared = |own: &Cell| {
        let base = Some(floor_of(&own.system)).filter(|floor| *floor != floor_of(base)).unwrap_or(base);
        let other = counterpart(cells.iter(), own, base)?;
        (own.system != base).then(|| ([own.cell.clone(), format!("{} ÷ {base}", own.system)], other))
    };
    let mut metrics = vec![Metric::Throughput, Metric::P50, Metric::P99, Metric::CpuPerOp];
    metrics.retain(|it| *it != Metric::P99 || cells.iter().any(Cell::is_in_turns));
    compare(cells, [CELL.heading, SYSTEMS.heading], &metrics, compared)
}

/// Each system relative to itself in the cell `base`: the effect of a setting. If the load varies, each cell is compared with that of the
/// same load. One row has the throughput under the closed loop, and the other figures under the open one, unless there are several
/// of a kind. Cells with another share of reads are left out, and options of other systems.
pub(crate) fn settings(cells: &[Cell], base: &str) -> RatioTable {
    let cells = &comparable(cells);
    let [closed, open] = [true, false].map(|is_closed| {
        let of_kind = cells.iter().filter(|cell| cell.is_closed_loop() == is_closed);
        Vec::from_iter(BTreeSet::from_iter(of_kind.map(|cell| &cell.load[..])))
    });
    let has_one_of_a_kind = closed.len() <= 1 && open.len() <= 1;
    let name = |cell: &Cell| if has_one_of_a_kind { setting(cell) } else { cell.cell.clone() };
    let compared = |own: &Cell| {
        let base = with_setting(cells, own, base).filter(|base| base.cell != own.cell)?;
        Some(([own.system.clone(), name(own)], base))
    };
    let mut comparison = compare(cells, [SYSTEM.heading, SETTING.heading], &OF_SETTINGS, compared);
    let has_other_load =
        |own: &Cell| with_setting(cells, own, base).is_some_and(|base| base.load != own.load);
    let of_loads = match (&closed[..], &open[..]) {
        ([closed], [open]) => format!(", throughput with `{closed}`, the other metrics with `{open}`"),
        _ if cells.iter().any(has_other_load) => ", although some cells have another load".to_owned(),
        _ => String::new(),
    };
    comparison.subject = format!("Relative to `{base}`{of_loads}. ");
    comparison
}

/// The per-round ratios of each row to the row that `compared` selects for it. Searches end at different rates, so they are compared
/// by their capacities instead of by `metrics`.
fn compare<'a>(
    cells: &'a [Cell],
    headings: [&'static str; 2],
    metrics: &[Metric],
    compared: impl Fn(&Cell) -> Option<([String; 2], &'a Cell)>,
) -> RatioTable {
    let are_searches = cells.iter().all(is_of_search);
    let metrics = if are_searches { &[Metric::Capacity] } else { metrics };
    let rows = rows(cells);
    let row_of =
        |own: &Cell| rows.iter().find(|it| it.first.cell == own.cell && it.first.system == own.system);
    let mut pairs =
        Vec::from_iter(rows.iter().filter_map(|row| {
            compared(row.first).and_then(|(names, base)| Some((names, row, row_of(base)?)))
        }));
    // Rows with equal names differ in their load. Each figure comes from the first load that has it, and an open loop is first.
    pairs.sort_by_key(|(_, row, _)| row.first.is_closed_loop());
    pairs.sort_by(|(a, ..), (b, ..)| a.iter().map(|it| order(it)).cmp(b.iter().map(|it| order(it))));
    let ratio = |loads: &[(_, &Row<'_>, &Row<'_>)], metric| {
        let all =
            loads.iter().filter_map(|(_, row, base)| Compared::of(cells, &row.cells, &base.cells, metric));
        all.min_by_key(|it| it.ratio.spread.is_none())
    };
    // A run with closed loops only has no latencies to compare, and one with open loops only no throughputs.
    let is_known = |metric: &Metric| {
        pairs.iter().any(|(_, row, base)| by_round(&row.cells, &base.cells, *metric).next().is_some())
    };
    let metrics = Vec::from_iter(metrics.iter().copied().filter(is_known));
    let rows = Vec::from_iter(pairs.chunk_by(|(a, ..), (b, ..)| a == b).map(|loads| Pair {
        names: loads[0].0.clone(),
        ratios: metrics.iter().filter_map(|metric| ratio(loads, *metric)).collect(),
        failed: loads.iter().map(|(_, row, base)| row.failed() + base.failed()).sum(),
    }));
    let rounds = BTreeSet::from_iter(cells.iter().map(|cell| cell.round)).len();
    RatioTable { headings, metrics, subject: String::new(), rounds, rows }
}

/// The meaning of the figures and marks that these ratios have in a table.
fn caption(rows: &[Pair], rounds: usize) -> String {
    let any = |is: &dyn Fn(&Compared) -> bool| {
        rows.iter().flat_map(|row| &row.ratios).any(|it| it.ratio.spread.is_some() && is(it))
    };
    let (has_intervals, is_exact) =
        (any(&|it| it.basis.is_some()), !any(&|it| it.basis.is_some_and(|it| it != Basis::SignFlip)));
    let (exact, few) =
        if is_exact { ("exact ", "; fewer than six give a median and min–max") } else { ("", "") };
    let means = format!(
        "Geometric mean of the ratios of each round, with its {exact}95% CI. An asterisk: the interval excludes 1. Chance \
         alone causes this in at most one of 20 ratios."
    );
    let gaps = format!("In parentheses: only these rounds have both values{few}.");
    let sentences = [
        (has_intervals, &means[..]),
        (!has_intervals, "Median and min–max of the ratios of each round."),
        (
            !is_exact && any(&|it| it.basis.is_none() && it.ratio.pairs > 1),
            "A range from 0 is min–max, below the median.",
        ),
        (any(&|it| it.basis == Some(Basis::Cycles)), ONE_ROUND),
        (any(&|it| it.doubt == Doubt::Suspect), "A question mark: a round is suspect."),
        (any(&|it| it.ratio.pairs < rounds), &gaps),
    ];
    Vec::from_iter(sentences.into_iter().filter_map(|(applies, text)| applies.then_some(text))).join(" ")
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

    /// The comparison as a table.
    pub fn layout(&self) -> Layout {
        let mut table = Table::of(&self.rows)
            .titled(self.headings[0], |it| word(&it.names[0]))
            .titled(self.headings[1], |it| word(&it.names[1]));
        for (at, metric) in self.metrics.iter().enumerate() {
            table = table.titled(metric.name(), |it| entry(&it.ratios[at], self.rounds));
        }
        table.failures(|it| it.failed).layout(self.subject.clone() + &caption(&self.rows, self.rounds))
    }
}

fn entry(compared: &Compared, rounds: usize) -> Entry {
    let Some((value, spread)) = compared.value().zip(compared.ratio.spread) else { return number(ABSENT) };
    let ((low, high), pairs) =
        (compared.interval().unwrap_or((spread.min, spread.max)), compared.ratio.pairs);
    let mark = if compared.separates() { "*" } else { "" };
    let gaps = if pairs < rounds { format!(" ({pairs} of {rounds})") } else { String::new() };
    let detail = match compared.basis {
        Some(Basis::Rounds | Basis::Cycles) => ends((low, high)) + "×",
        Some(Basis::SignFlip) | None => range(low, high, ratio),
    };
    number(ratio(value) + mark).marked(compared.doubt).followed_by(&gaps).above(detail)
}

/// An interval without a unit, rounded outwards: `0.41–0.48`.
pub(crate) fn ends((low, high): (f64, f64)) -> String {
    let written = |end: f64, round: fn(f64) -> f64| match end {
        ..10.0 => format!("{:.2}", round(100.0 * end) / 100.0),
        10.0..100.0 => format!("{:.1}", round(10.0 * end) / 10.0),
        _ => count(round(end)),
    };
    format!("{}–{}", written(low, f64::floor), written(high, f64::ceil))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell_of, searched};
    use crate::{Validity, Verdict};

    /// Six rounds of a system in a cell, with this throughput.
    fn measured(cell: &str, system: &str, per_s: f64) -> Vec<Cell> {
        (1..=6).map(|round| cell_of(system, round, per_s).named(cell)).collect()
    }

    #[test]
    fn searches_are_compared_by_capacity_in_the_rounds_that_found_both_ends() {
        let searches = |system: &'static str, per_s: f64| {
            (1..=6).flat_map(move |round| {
                [searched(per_s, 2), searched(2.0 * per_s, 90)].map(|cell| Cell {
                    system: system.into(),
                    round,
                    ..cell
                })
            })
        };
        let shown = |cells: &[Cell]| {
            let [table] = &of_run(cells)[..] else { panic!("one table is expected") };
            assert_eq!(table.metrics, [Metric::Capacity]);
            table.layout().rows[0][2].value.clone()
        };
        let mut cells: Vec<Cell> = searches("pbft", 1_000.0).chain(searches("raft", 4_000.0)).collect();
        assert_eq!(shown(&cells), "0.25×*");
        cells.pop();
        assert_eq!(shown(&cells), "0.25×* (5 of 6)");
    }

    #[test]
    fn settings_of_reads_are_compared_with_the_cell_reads() {
        let reads = [measured("reads", "raft", 200.0), measured("reads-lease", "raft", 300.0)].concat();
        let mut cells = measured("default", "raft", 100.0);
        cells.extend(reads.into_iter().map(|cell| Cell { read_fraction: 0.95, ..cell }));
        let [table] = &of_run(&cells)[..] else { panic!("one table is expected") };
        assert_eq!(table.layout().rows[0][2].value, "1.50×*");
    }

    #[test]
    fn settings_are_compared_with_the_first_value_and_only_for_their_own_system() {
        let cells = [
            measured("cell/raft.batching=false", "raft", 100.0),
            measured("cell/raft.batching=true", "raft", 700.0),
            measured("cell/raft.batching=false", "pbft", 50.0),
            measured("cell/raft.batching=true", "pbft", 50.0),
        ]
        .concat();
        let [of_systems, of_settings] = &of_run(&cells)[..] else { panic!("two tables are expected") };
        assert_eq!(of_systems.rows.len(), 2, "pbft against raft in both cells");
        assert_eq!(of_settings.rows.len(), 1);
        assert_eq!(of_settings.layout().row(0)[..3], ["raft", "cell/raft.batching=true", "7.00×*"]);
        assert!(of_run(&cells[..1]).is_empty(), "one round has no range");
    }

    #[test]
    fn a_ratio_shows_the_failed_operations_of_both_sides() {
        let of = |system, round, unknown| Cell { unknown, ..crate::testing::cell_of(system, round, 1_000.0) };
        let cells = [of(FLOOR, 1, 0), of(FLOOR, 2, 1), of("raft", 1, 2), of("raft", 2, 4)];
        let layout = systems(&cells, FLOOR).layout();
        assert_eq!((&layout.headings[4][..], layout.row(0)[4]), ("failed", "7"));
    }

    #[test]
    fn a_ratio_with_a_round_that_is_no_result_is_not_merely_suspect() {
        let shown = |floor| systems(&[floor, cell_of("raft", 1, 1.0)], FLOOR).layout().row(0)[2].to_owned();
        let floor = |validity| Cell { validity, ..cell_of(FLOOR, 1, 2.0) };
        assert_eq!(
            [Validity::Suspect, Validity::Invalid].map(floor).map(shown),
            ["0.50×?", "0.50× (INVALID)"]
        );
        assert_eq!(shown(Cell { verdict: Verdict::Violated, ..floor(Validity::Valid) }), "0.50× (VIOLATED)");
    }
}
