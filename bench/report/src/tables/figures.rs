//! The table of all figures of a run, and that of the freshness of its reads.

use serde_json::Value;

use crate::analysis::{
    parameters::{self, shared_parameters},
    rows::{Row, rows},
};
use crate::format::{
    metrics::*,
    numbers::{ABSENT, Z_95, count, or_absent, percent, range, ratio, wilson},
};
use crate::tables::{
    layout::{Entry, Layout, number, word},
    metric_table::MetricTable,
};
use crate::{Cell, Gossip, Quartet, Reason, Validity, spread::Spread};

/// A row, and the JSON forms of its cells.
struct Rounds<'a> {
    row: Row<'a>,
    cells: Vec<Value>,
}

/// A metric, and how its entry is read from a row.
type Column = (Metric, fn(&Rounds<'_>, &Metric) -> Entry);

/// The columns in order. One appears if any row has a value for it.
const COLUMNS: &[Column] = &[
    (REPLICAS, |it, _| {
        number(if it.row.first.replicas == 0 {
            "unknown".to_owned()
        } else {
            it.row.first.replicas.to_string()
        })
    }),
    (DURABILITY, text),
    (LOAD, text),
    (VERDICT, |it, _| Entry {
        detail: format!("{} ops", count(it.row.judged_ops as f64)),
        ..word(it.row.verdict.name())
    }),
    (VALIDITY, |it, _| validity(&it.row)),
    (LEADER_SITE, text),
    (THROUGHPUT, |it, metric| over_floor(figure(it, metric), it.row.throughput_over_floor)),
    (EXPECTED_P50, figure),
    (P50, |it, metric| over_floor(latency(it, metric), it.row.p50_over_floor)),
    (P99, latency),
    (P999, latency),
    (READ_P50, of_mix),
    (READ_P99, of_mix),
    (WRITE_P50, of_mix),
    (WRITE_P99, of_mix),
    (VISIBLE_P99, figure),
    (CPU, figure),
    (BUSIEST_CPU, figure),
    (FSYNCS, figure),
    (EXPECTED_FSYNCS, figure),
    (MESSAGES, figure),
    (EXPECTED_MESSAGES, figure),
    (SIGNATURES, figure),
    (EXPECTED_SIGNATURES, figure),
    (MESSAGE_BYTES, figure),
    (RETRIES, if_any),
    (REFUSALS, if_any),
    (REDIRECTS, if_any),
    // Decisions of single values, locks, and stale reads.
    (ROUND_TRIPS, figure),
    (HAND_OFF_P50, figure),
    (HAND_OFF_P99, figure),
    (FREED_P50, figure),
    (PROMISE, promise),
    (STALE_READS, figure),
    (COPIES, figure),
    (OVERWRITTEN, |it, metric| entry(it.spread(metric).filter(|_| !it.is_study()), metric.unit.form())),
    (AFTER_LOAD, figure),
    (AFTER_FAULT, figure),
    // Studies of gossip.
    (HALF_KNOW, |it, metric| quartet(it, |gossip| gossip.half_ns, metric.unit.form())),
    (MOST_KNOW, |it, metric| quartet(it, |gossip| gossip.most_ns, metric.unit.form())),
    (ALL_KNOW, |it, metric| quartet(it, |gossip| gossip.all_ns, metric.unit.form())),
    (ROUNDS_TO_ALL, |it, _| quartet(it, Gossip::rounds_to_all, |rounds| format!("{rounds:.1}"))),
    (EXPECTED_ROUNDS, |it, metric| {
        entry(it.spread(metric).filter(|_| it.is_study()), |rounds| format!("{rounds:.2}"))
    }),
    (BYTES_PER_NODE, of_study),
    (UNANSWERED_SHARE, |it, _| {
        share(it, |cell| studied(cell).and_then(|gossip| Some((gossip.unanswered?, gossip.probes))))
    }),
    (EXPECTED_UNANSWERED, of_study),
    (FALSE_DEATHS_SHARE, |it, _| {
        share(it, |cell| studied(cell).map(|gossip| (gossip.false_deaths, gossip.probes)))
    }),
    (DETECTION, |it, metric| quartet(it, |gossip| gossip.detection_ns, metric.unit.form())),
    // Clocks.
    (CLAIMS, |it, _| entry(it.row.spread(|cell| cell.clock.map(|clock| clock.claims() as f64)), count)),
    (BOUND_P50, figure),
    (BOUND_P99, figure),
    (ERROR_P50, figure),
    (ERROR_P99, figure),
    (ERROR_MAX, figure),
    (OUTSIDE_SHARE, |it, _| share(it, |cell| cell.clock.map(|clock| (clock.outside, clock.claims())))),
    (STEPS, figure),
    (OUT_VOTED, figure),
    (EXPECTED_VERDICT, text),
];

/// The columns on the freshness of reads that may be stale.
const FRESHNESS: &[Column] = &[
    (PROMISE, promise),
    (STALE_READS, figure),
    (MISSED_WRITES, figure),
    (VALUES_PER_READ, figure),
    (FRESH_1MS, two_decimals),
    (FRESH_2MS, two_decimals),
    (FRESH_5MS, two_decimals),
    (FRESH_10MS, two_decimals),
    (FRESH_50MS, two_decimals),
    (FRESH_LATER, two_decimals),
    (REPAIRS, figure),
];

impl Layout {
    /// The table of a run's cells.
    pub fn of(cells: &[Cell]) -> Self {
        all(cells).layout
    }
}

/// All figures that the cells have.
pub(crate) fn all(cells: &[Cell]) -> MetricTable {
    let rows: Vec<Rounds<'_>> = rows(cells).into_iter().map(Rounds::of).collect();
    // Without an eventually consistent store, visibility would repeat the response time.
    let has_eventual = rows.iter().any(|it| it.row.is_eventual());
    let has_rotation = cells.iter().any(Cell::rotates_leader);
    let is_shown = |(metric, read): &Column| {
        let is_present = |it| !["", ABSENT].contains(&&read(it, metric).value[..]);
        (has_eventual || *metric != VISIBLE_P99)
            && (has_rotation || *metric != BUSIEST_CPU)
            && rows.iter().any(is_present)
    };
    table(&rows, COLUMNS.iter().copied().filter(is_shown).collect())
}

/// The freshness of reads, for the systems whose reads may be stale.
pub(crate) fn freshness(cells: &[Cell]) -> MetricTable {
    let rows: Vec<Rounds<'_>> = rows(cells).into_iter().filter(Row::is_eventual).map(Rounds::of).collect();
    table(&rows, FRESHNESS.to_vec())
}

fn table(rows: &[Rounds<'_>], mut columns: Vec<Column>) -> MetricTable {
    if rows.iter().any(|it| it.row.rank.is_some()) {
        columns.push((RANK, |it, _| rank(&it.row)));
    }
    let firsts: Vec<&Cell> = rows.iter().map(|it| it.row.first).collect();
    let varying = parameters::varying(&firsts);
    let entries = |it: &Rounds<'_>| {
        let parameters = varying.iter().map(|parameter| number(parameter.value(it.row.first)));
        let figures = columns.iter().map(|(metric, read)| read(it, metric));
        [text(it, &CELL), text(it, &SYSTEM)].into_iter().chain(parameters).chain(figures).collect()
    };
    let metrics = [CELL, SYSTEM].into_iter().chain(varying.iter().map(|parameter| parameter.metric));
    let metrics = metrics.chain(columns.iter().map(|(metric, _)| *metric)).collect();
    MetricTable::new(
        metrics,
        rows.iter().map(entries).collect(),
        caption(rows),
        rows.iter().map(|it| it.row.failed()),
    )
}

fn caption(rows: &[Rounds<'_>]) -> String {
    let repeats = rows.iter().map(|it| it.row.repeats);
    let Some((fewest, most)) = repeats.clone().min().zip(repeats.max()) else { return String::new() };
    let range = if fewest == most { fewest.to_string() } else { format!("{fewest} to {most}") };
    let repeats =
        if most > 1 { format!("median and min–max of {range} repeats") } else { "one repeat".to_owned() };
    let shared = shared_parameters(rows.iter().map(|it| it.row.first));
    if shared.is_empty() { repeats } else { format!("{shared}, {repeats}") }
}

impl<'a> Rounds<'a> {
    fn of(row: Row<'a>) -> Self {
        Self { cells: row.cells.iter().map(|cell| cell.to_json()).collect(), row }
    }

    fn spread(&self, metric: &Metric) -> Option<Spread> {
        Spread::of(self.cells.iter().filter_map(|cell| metric.of(cell).as_f64()))
    }

    fn is_study(&self) -> bool {
        !self.row.first.is_service()
    }
}

fn text(it: &Rounds<'_>, metric: &Metric) -> Entry {
    word(metric.of(&it.cells[0]).as_str().unwrap_or_default())
}

fn promise(it: &Rounds<'_>, metric: &Metric) -> Entry {
    word(metric.of(&it.cells[0]).as_str().unwrap_or(ABSENT))
}

fn figure(it: &Rounds<'_>, metric: &Metric) -> Entry {
    entry(it.spread(metric), metric.unit.form())
}

/// In a closed loop, latency follows from the throughput: it would show the same fact a second time.
fn latency(it: &Rounds<'_>, metric: &Metric) -> Entry {
    entry(it.spread(metric).filter(|_| !it.row.first.is_closed_loop()), metric.unit.form())
}

/// The latency of one kind of operation, if the load has both.
fn of_mix(it: &Rounds<'_>, metric: &Metric) -> Entry {
    let is_mixed = it.row.first.read_fraction > 0.0 && it.row.first.read_fraction < 1.0;
    entry(it.spread(metric).filter(|_| is_mixed), metric.unit.form())
}

/// A count that is usually 0. It is absent then, so that most tables do without its column.
fn if_any(it: &Rounds<'_>, metric: &Metric) -> Entry {
    entry(it.spread(metric).filter(|spread| spread.max > 0.0), metric.unit.form())
}

fn of_study(it: &Rounds<'_>, metric: &Metric) -> Entry {
    entry(it.spread(metric).filter(|_| it.is_study()), metric.unit.form())
}

fn two_decimals(it: &Rounds<'_>, metric: &Metric) -> Entry {
    entry(it.spread(metric), |share| format!("{:.2} %", 100.0 * share))
}

/// Adds the ratio to the floor: `12.3k (0.45×)`.
fn over_floor(mut entry: Entry, over: Option<f64>) -> Entry {
    entry.value.extend(over.map(|over| format!(" ({})", ratio(over))));
    entry
}

fn entry(spread: Option<Spread>, form: fn(f64) -> String) -> Entry {
    let detail = spread.map_or_else(String::new, |spread| range(spread.min, spread.max, form));
    Entry { detail, ..number(or_absent(spread.map(|spread| spread.median), form)) }
}

/// The figures of gossip in a study. Beside other stores they are left to the files.
fn studied(cell: &Cell) -> Option<&Gossip> {
    cell.gossip.as_ref().filter(|_| !cell.is_service())
}

/// The median over repeats of the medians, with the lowest 5th and the highest 95th percentile.
fn quartet(it: &Rounds<'_>, of: fn(&Gossip) -> Option<Quartet>, form: fn(f64) -> String) -> Entry {
    let spread_of = |value: fn(Quartet) -> f64| it.row.spread(|cell| of(studied(cell)?).map(value));
    let (low, middle, high) = (spread_of(|q| q.p05), spread_of(|q| q.p50), spread_of(|q| q.p95));
    let whole = middle.zip(low.zip(high)).map(|(middle, (low, high))| Spread {
        median: middle.median,
        min: low.min,
        max: high.max,
    });
    entry(whole, form)
}

/// The share of events among trials in all repeats, with Wilson's interval of 95 %.
fn share(it: &Rounds<'_>, of: fn(&Cell) -> Option<(u64, u64)>) -> Entry {
    let counts = it.row.cells.iter().filter_map(|cell| of(cell));
    let Some((events, trials)) =
        counts.reduce(|a, b| (a.0 + b.0, a.1 + b.1)).filter(|(_, trials)| *trials > 0)
    else {
        return number(ABSENT);
    };
    let (low, high) = wilson(events, trials, Z_95);
    Entry { detail: range(low, high, percent), ..number(percent(events as f64 / trials as f64)) }
}

fn validity(row: &Row<'_>) -> Entry {
    let reason = |(reason, repeats): (&Reason, &usize)| {
        if row.repeats == 1 {
            reason.name().to_owned()
        } else {
            format!("{} {repeats}/{}", reason.name(), row.repeats)
        }
    };
    let mut detail: Vec<String> = row.reasons.iter().map(reason).collect();
    if row.validity != Validity::Valid && detail.is_empty() {
        detail.push("no reason given".to_owned());
    }
    Entry { detail: detail.join("\n"), ..word(row.validity.name()) }
}

fn rank(row: &Row<'_>) -> Entry {
    let place = row.rank.map(|rank| format!("{}{}", rank.place, if rank.tied { "=" } else { "" }));
    number(place.unwrap_or_else(|| if row.is_floor() { "floor".to_owned() } else { or_absent(None, count) }))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{any_cell, cell, cell_of};

    #[test]
    fn a_parameter_has_a_column_only_if_its_value_varies() {
        let layout = Layout::of(&[cell()]);
        assert!(!layout.headings.iter().any(|heading| heading == "value"));
        assert_eq!(
            layout.caption,
            "values of 256 B, 0 % reads, 10k keys, chosen uniform, 4 connections, one repeat"
        );
        let mut other = cell_of("raft", 1, 10.0);
        (other.cell, other.value_bytes) = ("saturated/value_bytes=1024".into(), 1024);
        let layout = Layout::of(&[cell(), other]);
        assert!(layout.headings.iter().any(|heading| heading == "value"));
        assert!(layout.caption.starts_with("0 % reads"), "{}", layout.caption);
    }

    #[test]
    fn the_table_of_no_cells_is_empty() {
        let layout = Layout::of(&[]);
        assert_eq!((layout.rows.len(), layout.caption.as_str()), (0, ""));
    }

    proptest! {
        #[test]
        fn every_row_has_an_entry_for_each_heading(cells in proptest::collection::vec(any_cell(), 0..6)) {
            let layout = Layout::of(&cells);
            prop_assert!(layout.rows.iter().all(|row| row.len() == layout.headings.len()));
            crate::tables::table::render(&layout, Some(100));
            crate::tables::markdown::table(&layout);
        }
    }
}
