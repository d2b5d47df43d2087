//! All charts of a run, in the order of its page.

use std::borrow::Cow;
use std::collections::BTreeSet;

use super::{
    closed, components, cost, course, effects, load, memory, operations, recovery, regions, sheet::Sheet,
    spectrum, spread, stages, staleness, sweep, totals,
};
use crate::Cell;
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::{bases::common_rate, causes};
use crate::format::records::Records;
use crate::tables::short;

/// Most rows whose latency is divided into stages. Beyond it, only those of one cell are shown.
const EXPLAINED_ROWS_MAX: usize = 16;
/// The shortest window without faults, and the fewest rates, that a page draws.
const WINDOW_MS_MIN: u64 = 2_000;
const RATES_MIN: usize = 3;

/// One chart.
pub(crate) struct Drawn {
    /// Its kind, and what distinguishes it from others of the kind. It may contain names that a user chose.
    pub(crate) name: String,
    /// The heading that all of its kind stand under.
    pub(crate) heading: &'static str,
    pub(crate) svg: String,
}

/// The headings that a page knows.
pub(crate) const RATIOS: &str = "Comparison";
pub(crate) const STAGES: &str = "Where the time went";

pub(crate) const OVER_TIME: &str = "Throughput and latency over time";
pub(crate) const COST: &str = "Cost of an operation";
pub(crate) const COMPONENTS: &str = "Where the CPU time went";
pub(crate) const OVER_THROUGHPUT: &str = "Latency over throughput, in closed loops";
const SLOWEST: &str = "The slowest request over time";
const OVER_LOAD: [(&str, &str, &Quantity); 3] = [
    ("p50-over-load", "Median latency over load", Quantity::P50),
    ("p99-over-load", "99th percentile over load", Quantity::P99),
    ("p999-over-load", "99.9th percentile over load", Quantity::P999),
];

/// Whether a chart shows more than its table. An export also has the others.
pub(crate) fn has_enough_points(chart: &Drawn, view: &View<'_>) -> bool {
    if [OVER_TIME, SLOWEST].contains(&chart.heading) {
        view.cells().any(|cell| cell.measure_ms >= WINDOW_MS_MIN) || short::has_faults(view)
    } else if OVER_LOAD.iter().any(|(_, heading, _)| *heading == chart.heading) {
        let open = view.cells().filter(|cell| !cell.is_closed_loop());
        BTreeSet::from_iter(open.map(|cell| &cell.load)).len() >= RATES_MIN
    } else {
        true
    }
}

pub(crate) fn draw(view: &View<'_>, records: &Records, sheet: Sheet<'_>) -> Vec<Drawn> {
    let (Records { latencies, slices, courses, samples, memory }, mut all) = (records, Vec::new());
    let mut add = |name: &str, heading, svg: Option<String>| {
        all.extend(svg.map(|svg| Drawn { name: name.to_owned(), heading, svg }));
    };
    for (name, heading, quantile) in OVER_LOAD {
        add(name, heading, load::chart(view, quantile).draw(sheet));
    }
    add("latency-over-throughput", OVER_THROUGHPUT, closed::chart(view).draw(sheet));
    for (parameter, chart) in sweep::charts(view) {
        add(&format!("over-{parameter}"), "Effect of a parameter", chart.draw(sheet));
    }
    let closed_loops = view.only(Cell::is_closed_loop);
    if closed_loops.cells().any(|cell| cell.system != closed_loops.cells[0].system) {
        add("throughput", "Throughput", totals::throughput(sheet, &closed_loops));
    }
    for table in view.ratios() {
        add("ratios", RATIOS, effects::draw_on(sheet, table));
    }
    add("regions", "Latency by site of the clients", regions::draw(sheet, view));
    add("stale-reads", "Stale reads", staleness::chart(view).draw(sheet));
    add("gossip-rounds", "Rounds over the number of nodes", spread::chart(view).draw(sheet));
    for (cell, chart) in recovery::charts(view, slices) {
        add(&format!("over-time-{cell}"), OVER_TIME, chart.draw(sheet));
    }
    add("memory", "Memory over time", memory::chart(view, memory).draw(sheet));
    add("operations", "Operations over time", operations::chart(view, samples).draw(sheet));
    let (rate, explained) = (common_rate(view.cells()), explained(view));
    if let Some(cell) = rate {
        add("percentiles", "Latency over percentiles", spectrum::chart(view, cell, latencies).draw(sheet));
    }
    add("stages", STAGES, stages::draw_on(sheet, &explained));
    add("components", COMPONENTS, components::draw_on(sheet, view));
    add("slowest-request", SLOWEST, course::chart(&explained, courses).draw(sheet));
    add("cost", COST, cost::draw_on(sheet, &short::plain(view)));
    all
}

/// The rows whose latency is explained: all, or those of the common rate or of the first cell if they are too many.
pub(crate) fn explained<'v, 'a>(view: &'v View<'a>) -> Cow<'v, View<'a>> {
    let is_few = causes::rounds(view).len() <= EXPLAINED_ROWS_MAX;
    let chosen = common_rate(view.cells()).or(view.cells().next().map(|cell| &cell.cell[..]));
    view.only(|cell| is_few || Some(&cell.cell[..]) == chosen)
}
