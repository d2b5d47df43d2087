//! Latency over offered load: as a chart, with a line for each system and a larger dot at its capacity, and as a table. The same run
//! yields the same bytes.

use std::collections::BTreeSet;

use super::{
    axis::Axis,
    lines::{self, Line, Point, names},
    plot::{Chart, Span},
    sheet::Sheet,
};
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::{capacity::Capacity, doubt::Doubt, objective::Objective};
use crate::format::{
    metrics::OFFERED,
    numbers::{ABSENT, count, nanoseconds},
};
use crate::spread::Spread;
use crate::tables::layout::{Entry, Layout, number};
use crate::tables::{builder::Table, capacity::failures};

/// Tables and axes end at this latency: the system did not keep up, so they depend on the duration of the measurement.
const LATENCY_NS_MAX: f64 = 1e9;
/// Most lines of a figure that has their names at their ends.
const LABELLED_MAX: usize = 6;
/// The factor by which its axis exceeds the highest rate, to hold these names.
const LABEL_ROOM: f64 = 1.6;
/// The share of its cores' time, with other programs and CPU steal, above which a host counts as full. Open loops near their capacity use
/// 85 to 95 %.
const FULL_SHARE: f64 = 0.8;

/// The 99th percentiles of the systems whose rates vary, with a row for each rate. `None` if there are none.
pub(crate) fn layout(view: &View<'_>) -> Option<Layout> {
    let lines = lines(view, Quantity::P99);
    let points = || lines.iter().flat_map(|line| &line.points);
    let rates = Vec::from_iter(BTreeSet::from_iter(points().map(|point| point.x as u64)));
    let (capacities, noun) = (view.capacities(), view.origin.noun());
    let pass = |line: &Line<'_>, point: &Point<'_>| pass_despite_median(capacity(capacities, line)?, point);
    let mut table = Table::of(&rates).column(OFFERED, |rate| number(count(*rate as f64)));
    for (line, name) in lines.iter().zip(names(&lines)) {
        let point = |rate: &u64| line.points.iter().find(|point| point.x as u64 == *rate);
        table =
            table.titled(&name, |rate| point(rate).map_or(number(ABSENT), |it| entry(it, pass(line, it))));
    }
    let mut caption = format!(
        "99th percentile of the response time, by the number of operations offered per second: the median of all {noun}s at that rate"
    );
    if lines.iter().any(|line| line.points.iter().any(|point| pass(line, point).is_some())) {
        caption += &format!("; in a search, one {noun} within the SLO passes a rate");
    }
    if points().any(|point| point.doubt == Doubt::Suspect) {
        caption += "; ?: a round is suspect";
    }
    (!lines.is_empty()).then(|| table.layout(caption))
}

fn entry(Point { y, cells, doubt, .. }: &Point<'_>, pass: Option<String>) -> Entry {
    let bound = if y.median >= LATENCY_NS_MAX { "≥ " } else { "" };
    let failed = failures(cells.iter().map(|cell| cell.failed()).sum());
    let detail = Vec::from_iter(pass.into_iter().chain([failed]).filter(|it| !it.is_empty())).join(", ");
    number(format!("{bound}{}", nanoseconds(y.median.min(LATENCY_NS_MAX)))).marked(*doubt).above(detail)
}

fn capacity<'a>(all: &'a [Capacity<'a>], line: &Line<'_>) -> Option<&'a Capacity<'a>> {
    all.iter().find(|it| it.system == line.system && it.cell == line.cell)
}

/// The p99 with which a rate became the capacity, in words, if the median of its measurements exceeds the objective.
fn pass_despite_median(capacity: &Capacity<'_>, point: &Point<'_>) -> Option<String> {
    let passed_ns =
        Quantity::P99.independent(capacity.passed().filter(|cell| cell.offered_per_s == Some(point.x))?)?;
    let limit_ns = capacity.objective.limit_ns() as f64;
    (passed_ns <= limit_ns && point.y.median > limit_ns)
        .then(|| format!("passed with {}", nanoseconds(passed_ns)))
}

/// The lines of a chart, with the medians of the rounds as in the tables. Listed rates are preferred to those of searches, which differ
/// from round to round. In a run of several rounds, a rate of a single one is left out.
fn curves<'a>(view: &'a View<'a>, quantile: &Quantity) -> Vec<Line<'a>> {
    let is_searched = |line: &Line<'_>| Objective::of(line.points[0].cells[0]).is_some();
    let mut lines = lines(view, quantile);
    if !lines.iter().all(is_searched) {
        lines.retain(|line| !is_searched(line));
    }
    let has_rounds = view.cells().any(|cell| cell.round != view.cells[0].round);
    for line in &mut lines {
        line.points.retain(|it| !has_rounds || it.cells.iter().any(|cell| cell.round != it.cells[0].round));
        // A search measures a low rate mostly in its slow rounds, so the median of those would contradict the capacity of all.
        if let Some(capacity) =
            capacity(view.capacities(), line).filter(|it| it.objective.quantile() == quantile.stem())
        {
            let (limit_ns, per_s) = (capacity.objective.limit_ns() as f64, capacity.per_s().unwrap_or(0.0));
            let kept_per_s = line.points.iter().find(|it| it.y.median <= limit_ns).map_or(0.0, |it| it.x);
            line.points.retain(|it| it.y.median <= limit_ns || !(kept_per_s..=per_s).contains(&it.x));
        }
    }
    lines.retain(|line| line.points.len() >= lines::POINTS_MIN);
    lines
}

/// The p99 for the book. A few systems share one figure, with the medians of their rounds as in its tables.
pub(crate) fn published(view: &View<'_>) -> Option<String> {
    let lines = curves(view, Quantity::P99);
    let systems = BTreeSet::from_iter(lines.iter().map(|line| line.system));
    if systems.len() != lines.len() || !(1..=LABELLED_MAX).contains(&lines.len()) {
        return chart(view, Quantity::P99).on_page(view);
    }
    let objective = view.cells().find_map(Objective::of).filter(|it| it.quantile() == Quantity::P99.stem());
    let limit_ns = objective.map(|it| it.limit_ns() as f64);
    let rates = lines::xs(&lines).flat_map(|rate| [rate, LABEL_ROOM * rate]);
    let times = lines::ys(&lines).map(|ns| ns.min(LATENCY_NS_MAX)).chain(limit_ns);
    let mut chart = lines::labelled(
        &lines,
        Axis::logarithmic("operations offered per second", count, rates),
        Axis::logarithmic("p99 response time", nanoseconds, times),
        limit_ns,
    );
    if let Some(from) = full_from_per_s(&lines) {
        let name = format!("cores over {:.0} % busy", 100.0 * FULL_SHARE);
        chart.figures[0].shaded.push(Span { name, from, to: f64::MAX });
    }
    chart.draw(Sheet::FRONT.of(&view.origin))
}

/// The lowest rate from which on every curve had full cores. There, a latency shows the wait for a core more than the protocol.
fn full_from_per_s(lines: &[Line<'_>]) -> Option<f64> {
    let is_full = |point: &&Point<'_>| {
        let shares = point
            .cells
            .iter()
            .filter_map(|cell| Some(cell.busiest.machine? + cell.interference.foreign_share.unwrap_or(0.0)));
        Spread::of(shares).is_some_and(|it| it.median > FULL_SHARE)
    };
    let mut from_per_s = None;
    for line in lines {
        let idle_per_s = line.points.iter().filter(|it| !is_full(it)).map(|it| it.x).fold(0.0, f64::max);
        let full_per_s = line.points.iter().map(|it| it.x).filter(|it| *it > idle_per_s).reduce(f64::min)?;
        from_per_s = Some(full_per_s.max(from_per_s.unwrap_or(0.0)));
    }
    from_per_s
}

pub(crate) fn chart(view: &View<'_>, quantile: &Quantity) -> Chart {
    let mut lines = curves(view, quantile);
    if lines.is_empty() {
        return Chart::default();
    }
    let capacities = view.capacities();
    for line in &mut lines {
        let own = capacity(capacities, line).filter(|it| it.objective.quantile() == quantile.stem());
        line.marked = own.and_then(|it| Some((it.estimate()?.value.exp(), it.objective.limit_ns() as f64)));
    }
    let objective = capacities.iter().find(|capacity| capacity.cell == lines[0].cell).map(|it| it.objective);
    let objective = objective.filter(|objective| objective.quantile() == quantile.stem());
    let limit_ns = objective.map(|objective| objective.limit_ns() as f64);
    let rates = lines::xs(&lines).chain(lines.iter().filter_map(|line| Some(line.marked?.0)));
    let x = Axis::logarithmic("operations offered per second", count, rates);
    let title = format!("{} response time", quantile.stem());
    let y = Axis::logarithmic(
        title,
        nanoseconds,
        lines::ys(&lines).map(|ns| ns.min(LATENCY_NS_MAX)).chain(limit_ns),
    );
    let chart = lines::chart(&[(lines, y)], &x, limit_ns);
    let omission = if limit_ns.is_some() {
        "; left out: rates below the capacity that only its slow windows missed"
    } else {
        ""
    };
    Chart { key: chart.key + omission, ..chart }
}

/// The line of each system and cell whose rates vary.
fn lines<'a>(view: &View<'a>, quantile: &Quantity) -> Vec<Line<'a>> {
    lines::of_quantile(
        view,
        |cell| cell.series().zip(cell.offered_per_s),
        quantile,
        |cell| quantile.independent(cell),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell_of, constant, searched};
    use crate::{Cell, Validity};

    fn draw(cells: &[Cell], quantile: &Quantity) -> Option<String> {
        chart(&View::of(cells), quantile).draw(Sheet::PAGE)
    }

    fn at(system: &str, rate_per_s: f64) -> Cell {
        cell_of(system, 1, rate_per_s).offered(rate_per_s).named(format!("rates/load=open:{rate_per_s}"))
    }

    #[test]
    fn each_system_with_several_rates_has_a_line() {
        let rates = |system: &str| [1_000.0, 2_000.0, 4_000.0].map(|rate| at(system, rate));
        let cells = [rates("raft").to_vec(), rates("pbft").to_vec(), vec![at("abd", 1_000.0)]].concat();
        let svg = draw(&cells, Quantity::P99).unwrap();
        assert!(svg.contains("raft") && svg.contains("pbft") && !svg.contains("abd"), "{svg}");
        assert_eq!(draw(&cells, Quantity::P99).unwrap(), svg);
        let table = layout(&View::of(&cells)).unwrap();
        assert_eq!(table.headings, ["offered\n/s", "pbft", "raft"]);
        assert_eq!(table.column(0), ["1k", "2k", "4k"]);
    }

    #[test]
    fn a_point_has_the_median_and_the_range_of_several_rounds() {
        let round = |round, per_s, ms| Cell { round, response_ns: constant(ms, 10_000), ..at("raft", per_s) };
        let rounds =
            |rate_per_s| [round(1, rate_per_s, 2), round(2, rate_per_s, 40), round(3, rate_per_s, 1)];
        let cells = [&rounds(1_000.0)[..], &rounds(2_000.0), &[round(1, 4_000.0, 3)]].concat();
        let view = View::of(&cells);
        let points = &curves(&view, Quantity::P99)[0].points;
        assert_eq!(points.len(), 2, "the rate of a single round is left out");
        let y = points[0].y;
        assert_eq!([y.min, y.median, y.max].map(|ns| (ns / 1e6).round()), [1.0, 2.0, 40.0]);
    }

    #[test]
    fn the_curve_of_a_search_keeps_the_slo_up_to_the_capacity_of_the_table() {
        let windows = [(1e3, 1), (2e3, 200), (2e3, 2), (4e3, 3), (4.84e3, 900)];
        let cells = windows.map(|(rate, ms)| searched(rate, ms));
        let view = View::of(&cells);
        let line = curves(&view, Quantity::P99).remove(0);
        assert_eq!(Vec::from_iter(line.points.iter().map(|it| it.x)), [1e3, 4e3, 4.84e3]);
        let figure = chart(&view, Quantity::P99).figures.remove(0);
        let large = figure.plots[0].1.iter().flat_map(|it| &it.marks).max_by_key(|it| it.radius).unwrap();
        assert_eq!(Some(large.at), view.capacities()[0].per_s().zip(Some(10e6)));
    }

    #[test]
    fn a_cut_value_has_an_arrow_and_an_invalid_point_a_cross() {
        let mut cells = [at("raft", 1_000.0), at("raft", 2_000.0)];
        let plain = draw(&cells, Quantity::P99).unwrap();
        (cells[1].response_ns.p99, cells[1].validity) = (Some(6_030_000_000), Validity::Invalid);
        let svg = draw(&cells, Quantity::P99).unwrap();
        assert!(
            ["6.03 s", "arrow", "INVALID"].iter().all(|it| svg.contains(it) && !plain.contains(it)),
            "{svg}"
        );
        let strokes = |svg: &str| svg.matches("stroke-width=\"2\"").count();
        assert!(strokes(&svg) == strokes(&plain) + 3 && !svg.contains("suspect"), "{svg}");
    }

    #[test]
    fn the_book_names_equal_lines_at_their_ends_one_below_the_other() {
        let systems = ["abd", "gossip", "multi-paxos", "pbft", "raft"];
        let cells = systems.map(|system| [1e3, 4e3].map(|rate| at(system, rate))).concat();
        let svg = published(&View::of(&cells)).unwrap();
        let place = |system: &str| {
            let before = svg.split_once(&format!(">\n{system}\n")).unwrap().0.rsplit_once("<text").unwrap().1;
            let numbers = Vec::from_iter(before.split('"').filter_map(|it| it.parse::<i32>().ok()));
            (numbers[0], numbers[1])
        };
        let places = systems.map(place);
        assert!(places.windows(2).all(|it| it[0].0 == it[1].0 && it[0].1 + 17 == it[1].1), "{places:?}");
        assert!(places[0].0 > 500 && svg.matches("raft").count() == 1, "{svg}");
    }

    #[test]
    fn the_cores_are_full_from_the_rate_at_which_the_last_curve_fills_them() {
        let from = |shares: [f64; 4]| {
            let mut cells = [at("raft", 1e3), at("raft", 4e3), at("pbft", 1e3), at("pbft", 2e3)];
            for (cell, share) in cells.iter_mut().zip(shares) {
                cell.busiest.machine = Some(share);
                cell.interference.foreign_share = Some(0.05);
            }
            full_from_per_s(&lines(&View::of(&cells), Quantity::P99))
        };
        assert_eq!(from([0.4, 0.9, 0.9, 0.9]), Some(4e3));
        assert_eq!(from([0.9, 0.9, 0.4, 0.9]), Some(2e3));
        assert_eq!(from([0.9, 0.4, 0.9, 0.9]), None);
        assert_eq!(from([0.73, 0.77, 0.9, 0.9]), Some(4e3), "other programs count");
    }

    #[test]
    fn a_run_with_one_rate_has_no_chart() {
        assert!(draw(&[at("raft", 1_000.0), cell_of("raft", 1, 1.0)], Quantity::P50).is_none());
        assert!(draw(&[], Quantity::P50).is_none());
    }

    #[test]
    fn a_rate_shows_its_failed_operations() {
        let table =
            layout(&View::of(&[at("raft", 1_000.0), Cell { unknown: 12, ..at("raft", 2_000.0) }])).unwrap();
        assert_eq!([&table.rows[0][1].detail, &table.rows[1][1].detail], ["", "12 failed"]);
    }

    #[test]
    fn a_capacity_whose_median_misses_the_objective_shows_the_measurement_that_passed() {
        let cells = [(1e3, 1), (2e3, 200), (2e3, 2), (4e3, 900)].map(|(rate, ms)| searched(rate, ms));
        let table = layout(&View::of(&cells)).unwrap();
        assert_eq!(Vec::from_iter(table.rows.iter().map(|row| &row[1].detail)), ["", "passed with 2 ms", ""]);
        assert!(
            table.caption.contains("passes a rate")
                && !layout(&View::of(&cells[2..])).unwrap().caption.contains("passes")
        );
    }
}
