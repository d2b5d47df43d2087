//! All charts of a run, in the order of its page.

use super::{
    closed, cost, course, effects, load, memory, operations, recovery, regions, sheet::Sheet, spectrum,
    spread, stages, staleness, sweep, totals,
};
use crate::Cell;
use crate::analysis::{bases::common_rate, causes, ratios::Metric};
use crate::format::records::Records;
use crate::tables::ratio_table;

/// Most rows whose latency is divided into stages. Beyond it, only those of one cell are shown.
const EXPLAINED_ROWS_MAX: usize = 16;

/// One chart.
pub(crate) struct Drawn {
    /// Its kind, and what distinguishes it from others of the kind. It may contain names that a user chose.
    pub(crate) name: String,
    /// The heading that all of its kind stand under.
    pub(crate) heading: &'static str,
    pub(crate) svg: String,
}

/// The heading of the charts of ratios, and of the stages of requests.
pub(crate) const RATIOS: &str = "Comparison";
pub(crate) const STAGES: &str = "Where the time went";

pub(crate) fn draw(cells: &[Cell], records: &Records, sheet: Sheet<'_>) -> Vec<Drawn> {
    let (Records { latencies, slices, courses, samples, memory }, mut all) = (records, Vec::new());
    let mut add = |name: &str, heading, svg: Option<String>| {
        all.extend(svg.map(|svg| Drawn { name: name.to_owned(), heading, svg }));
    };
    for (name, heading, quantile) in [
        ("p50-over-load", "Median latency over load", Metric::P50),
        ("p99-over-load", "99th percentile over load", Metric::P99),
        ("p999-over-load", "99.9th percentile over load", Metric::P999),
    ] {
        add(name, heading, load::chart(cells, latencies, quantile).draw(sheet));
    }
    add(
        "latency-over-throughput",
        "Latency over throughput, in closed loops",
        closed::chart(cells).draw(sheet),
    );
    for (parameter, chart) in sweep::charts(cells) {
        add(&format!("over-{parameter}"), "Effect of a parameter", chart.draw(sheet));
    }
    let closed_loops = Vec::from_iter(cells.iter().filter(|cell| cell.is_closed_loop()).cloned());
    if closed_loops.iter().any(|cell| cell.system != closed_loops[0].system) {
        add("throughput", "Throughput", totals::throughput(sheet, &closed_loops));
    }
    for table in ratio_table::of_run(cells) {
        add("ratios", RATIOS, effects::draw_on(sheet, &table));
    }
    add("regions", "Latency by site of the clients", regions::draw(sheet, cells));
    add("stale-reads", "Stale reads", staleness::chart(cells).draw(sheet));
    add("gossip-rounds", "Rounds over the number of nodes", spread::chart(cells).draw(sheet));
    for (cell, chart) in recovery::charts(cells, slices) {
        add(&format!("over-time-{cell}"), "Throughput and latency over time", chart.draw(sheet));
    }
    add("memory", "Memory over time", memory::chart(cells, memory).draw(sheet));
    add("operations", "Operations over time", operations::chart(cells, samples).draw(sheet));
    let (rate, explained) = (common_rate(cells), explained(cells));
    if let Some(cell) = rate {
        add("percentiles", "Latency over percentiles", spectrum::chart(cell, latencies).draw(sheet));
    }
    add("stages", STAGES, stages::draw_on(sheet, &explained));
    add("slowest-request", "The slowest request over time", course::chart(&explained, courses).draw(sheet));
    if let Some(cell) = rate.or(cells.first().map(|cell| &cell.cell[..])) {
        add("cost", "Cost of an operation", cost::draw_on(sheet, cell, cells));
    }
    all
}

/// The rows whose latency is explained: all, or those of the common rate or of the first cell if they are too many.
pub(crate) fn explained(cells: &[Cell]) -> Vec<Cell> {
    let is_few = causes::rounds(cells).len() <= EXPLAINED_ROWS_MAX;
    let chosen = common_rate(cells).or(cells.first().map(|cell| &cell.cell[..]));
    cells.iter().filter(|cell| is_few || Some(&cell.cell[..]) == chosen).cloned().collect()
}
