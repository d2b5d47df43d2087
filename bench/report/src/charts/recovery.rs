//! Throughput and p99 (p50 if slices are too small for p99) over time, with faults as shaded spans.
//!
//! Each cell has a figure, or one for each system if any has many. Lines are medians over repeats, and the band around the throughput is
//! their range. In a run with faults, only the cells with faults are drawn.

use std::collections::BTreeMap;

use super::{
    axis::{Axis, plain},
    colours,
    plot::{self, Chart, Series, Span},
    sheet::Look,
};
use crate::View;
use crate::format::numbers::{count, nanoseconds};
use crate::{Cell, Slice, spread::Spread};

/// Most cells of a chart. A run with more has none.
const CELLS_MAX: usize = 15;
/// Most systems in one figure. These lines lie on each other more than those of other charts.
const SYSTEMS_MAX: usize = 3;
/// Where the axis of the throughput ends at most, relative to the usual throughput. An overload fits; the answers to a backlog may not.
const TOP_OVER_USUAL: f64 = 2.2;

pub(crate) fn whole(view: &View<'_>, slices: &[Slice]) -> Chart {
    chart(&figures(view, slices))
}

/// The chart of each cell, with its name.
pub(super) fn charts(view: &View<'_>, slices: &[Slice]) -> Vec<(String, Chart)> {
    figures(view, slices).chunks(1).map(|one| (one[0].cell.to_owned(), chart(one))).collect()
}

/// The content of the figures of one cell.
struct Figure<'a> {
    cell: &'a str,
    /// By system.
    series: BTreeMap<&'a str, Vec<Point>>,
    rows: Vec<&'a Cell>,
    /// The end of the window, in seconds.
    end_s: f64,
    /// The highest rate that an open loop offers outside faults; `None` for a closed loop.
    offered_per_s: Option<f64>,
}

/// One slice, combined over all repeats.
struct Point {
    /// Middle of the slice, in seconds from the start of the window.
    at_s: f64,
    throughput_per_s: Spread,
    /// Median over repeats, in milliseconds; `None` if no repeat has enough samples.
    p50_ms: Option<f64>,
    /// Like `p50_ms`.
    p99_ms: Option<f64>,
}

/// The label of a quantile, and its value at a point.
type Quantile = (&'static str, fn(&Point) -> Option<f64>);

impl Figure<'_> {
    /// The quantile in the lower part: p99 if 90 % of the points with a p50 have one, otherwise p50.
    fn quantile(&self) -> Quantile {
        let points = || self.series.values().flatten();
        let with_p99 = points().filter(|point| point.p99_ms.is_some()).count();
        if 10 * with_p99 >= 9 * points().filter(|point| point.p50_ms.is_some()).count() {
            ("p99", |point| point.p99_ms)
        } else {
            ("p50", |point| point.p50_ms)
        }
    }
}

fn figures<'a>(view: &'a View<'a>, slices: &'a [Slice]) -> Vec<Figure<'a>> {
    let mut by_cell: BTreeMap<&str, BTreeMap<&str, Vec<&Slice>>> = BTreeMap::new();
    for slice in slices {
        by_cell.entry(&slice.cell).or_default().entry(&slice.system).or_default().push(slice);
    }
    let has_faults = view.cells().any(|cell| !cell.faults.is_empty());
    let figure = |(cell, systems): (&'a str, BTreeMap<&'a str, Vec<&Slice>>)| {
        let rows = Vec::from_iter(view.cells().filter(|row| row.cell == cell));
        let ends_ms =
            systems.values().flatten().map(|slice| slice.at_ms.saturating_add_unsigned(slice.length_ms));
        let end_s = ends_ms.max().unwrap_or(0) as f64 / 1000.0;
        let series = systems.into_iter().map(|(system, slices)| (system, points(&slices))).collect();
        let offered_per_s = rows.iter().filter_map(|row| row.offered_per_s).reduce(f64::max);
        Figure { cell, series, rows, end_s, offered_per_s }
    };
    by_cell.retain(|cell, _| has_faults != spans(view.cells().filter(|row| row.cell == *cell)).is_empty());
    if by_cell.len() > CELLS_MAX {
        return Vec::new();
    }
    let mut figures: Vec<Figure<'a>> = by_cell.into_iter().map(figure).filter(|it| it.end_s > 0.0).collect();
    figures.sort_by_cached_key(|figure| figure.rows.first().map(|it| it.order()));
    figures
}

fn points(slices: &[&Slice]) -> Vec<Point> {
    let mut by_time: BTreeMap<i64, Vec<&Slice>> = BTreeMap::new();
    slices.iter().for_each(|slice| by_time.entry(slice.at_ms).or_default().push(slice));
    let point = |(at_ms, repeats): (i64, Vec<&Slice>)| {
        let median_ms = |of: fn(&Slice) -> Option<u64>| {
            Spread::of(repeats.iter().filter_map(|slice| of(slice)).map(|ns| ns as f64 / 1e6))
                .map(|spread| spread.median)
        };
        Some(Point {
            at_s: (at_ms as f64 + repeats[0].length_ms as f64 / 2.0) / 1000.0,
            throughput_per_s: Spread::of(repeats.iter().map(|slice| slice.throughput_per_s()))?,
            p50_ms: median_ms(|slice| slice.response_p50_ns),
            p99_ms: median_ms(|slice| slice.response_p99_ns),
        })
    };
    by_time.into_iter().filter_map(point).collect()
}

/// The faults of rows that have one schedule.
pub(super) fn spans<'a>(rows: impl Iterator<Item = &'a Cell>) -> Vec<Span> {
    let mut spans: BTreeMap<usize, Span> = BTreeMap::new();
    for (row, (number, fault)) in
        rows.flat_map(|row| std::iter::repeat(row).zip(row.faults.iter().enumerate()))
    {
        let Some(at_ns) = fault.at_ns else { continue };
        // A site may be lost for good.
        let (from_s, to_s) =
            (at_ns as f64 / 1e9, fault.until_ns.map_or(row.measure_ms as f64 / 1e3, |ns| ns as f64 / 1e9));
        let span = spans.entry(number).or_insert(Span { name: fault.kind.clone(), from: from_s, to: to_s });
        (span.from, span.to) = (span.from.min(from_s), span.to.max(to_s));
    }
    spans.into_values().collect()
}

fn chart(cells: &[Figure<'_>]) -> Chart {
    let mut systems: Vec<&str> = cells.iter().flat_map(|cell| cell.series.keys().copied()).collect();
    systems.sort_unstable();
    systems.dedup();
    let colours = colours(systems.iter().copied());
    let (mut figures, mut key) = (Vec::new(), "line and band: median and range of the rounds".to_owned());
    let is_divided = cells.iter().any(|cell| cell.series.len() > SYSTEMS_MAX);
    for cell in cells {
        for shown in
            Vec::from_iter(cell.series.keys().copied()).chunks(if is_divided { 1 } else { SYSTEMS_MAX })
        {
            let named = shown.iter().map(|system| {
                let number = systems.binary_search(system).expect("all systems are listed");
                let (name, dashes) = if is_divided { ("", 0) } else { (*system, number) };
                (&cell.series[system][..], Series::new(name, Look::of(colours[number], dashes)))
            });
            let title = match shown {
                [system] if is_divided && cells.len() == 1 => (*system).to_owned(),
                [system] => format!("{system} {}", cell.cell),
                _ => cell.cell.to_owned(),
            };
            let x = Axis::linear("seconds", plain, 0.0..cell.end_s);
            let plots = vec![cell.throughput(named.clone()), cell.latency(named)];
            let shaded = spans(cell.rows.iter().copied().filter(|row| shown.contains(&&row.system[..])));
            figures.push(plot::Figure { title, x, shaded, plots });
        }
        if is_divided && cells.len() == 1 {
            key = format!("{}; {key}", cell.cell);
        }
    }
    Chart { figures, key }
}

impl Figure<'_> {
    fn highest_per_s(&self) -> f64 {
        self.series.values().flatten().map(|point| point.throughput_per_s.max).fold(1.0, f64::max)
    }

    /// The end of the axis. The usual throughput is the offered one, or the upper quartile of the fastest system.
    fn top_per_s(&self) -> f64 {
        let quartile = |points: &Vec<Point>| {
            let mut rates = Vec::from_iter(points.iter().map(|point| point.throughput_per_s.median));
            rates.sort_by(f64::total_cmp);
            rates[rates.len() * 3 / 4]
        };
        let usual_per_s =
            self.offered_per_s.unwrap_or_else(|| self.series.values().map(quartile).fold(0.0, f64::max));
        let top_per_s = 1.08 * self.highest_per_s();
        if usual_per_s > 0.0 { top_per_s.min(TOP_OVER_USUAL * usual_per_s) } else { top_per_s }
    }

    fn throughput<'a>(&self, named: impl Iterator<Item = (&'a [Point], Series)>) -> (Axis, Vec<Series>) {
        let series = named.map(|(points, mut series)| {
            let edge =
                |of: fn(&Spread) -> f64| points.iter().map(move |it| (it.at_s, of(&it.throughput_per_s)));
            if points.iter().any(|point| point.throughput_per_s.min < point.throughput_per_s.max) {
                series.band = edge(|spread| spread.max).chain(edge(|spread| spread.min).rev()).collect();
            }
            Series { lines: vec![edge(|spread| spread.median).collect()], ..series }
        });
        (Axis::linear("operations/s", count, 0.0..self.top_per_s()), series.collect())
    }

    fn latency<'a>(&self, named: impl Iterator<Item = (&'a [Point], Series)>) -> (Axis, Vec<Series>) {
        let (name, quantile) = self.quantile();
        let place = |point: &Point| Some((point.at_s, 1e6 * quantile(point)?));
        let series = named.map(|(points, series)| {
            // The line has gaps where there were too few samples.
            let pieces = points.split(|point| quantile(point).is_none());
            Series { lines: pieces.map(|piece| piece.iter().filter_map(place).collect()).collect(), ..series }
        });
        let known = self.series.values().flatten().filter_map(place).map(|(_, ns)| ns);
        (Axis::logarithmic(name, nanoseconds, known), series.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_golden, cell, fault_run};

    fn draw(cells: &[Cell], slices: &[Slice]) -> Option<String> {
        whole(&View::of(cells), slices).draw(crate::charts::sheet::Sheet::PAGE)
    }

    #[test]
    fn the_chart_matches_its_golden_file() {
        let (cells, slices) = fault_run();
        assert_golden("recovery.svg", &draw(&cells, &slices).unwrap());
    }

    #[test]
    fn a_run_without_slices_has_no_chart_and_one_without_faults_has_no_spans() {
        let (cells, slices) = fault_run();
        assert!(chart(&figures(&View::of(&[cell()]), &slices)).figures[0].shaded.is_empty());
        assert!(draw(&cells, &[]).is_none());
    }

    #[test]
    fn the_answers_to_a_backlog_do_not_set_the_axis() {
        let (cells, mut slices) = fault_run();
        slices[9].operations *= 30;
        let top_per_s = figures(&View::of(&cells), &slices)[0].top_per_s();
        assert!((20_000.0..23_000.0).contains(&top_per_s), "{top_per_s}");
        assert!(draw(&cells, &slices).unwrap().contains("arrow: cut at the top"));
    }

    #[test]
    fn a_fault_without_an_end_is_shaded_until_that_of_the_window() {
        let mut cell = Cell { measure_ms: 3_000, ..fault_run().0.remove(0) };
        cell.faults[0].until_ns = None;
        assert_eq!(spans([&cell].into_iter())[0].to, 3.0);
    }

    #[test]
    fn many_systems_have_a_figure_each() {
        let (cells, slices) = fault_run();
        let titles = |systems: &[&str]| {
            let of_system = |system: &&str| {
                Vec::from_iter(slices.iter().map(|it| Slice { system: (*system).into(), ..it.clone() }))
            };
            let slices: Vec<Slice> = systems.iter().flat_map(of_system).collect();
            Vec::from_iter(
                chart(&figures(&View::of(&cells), &slices)).figures.into_iter().map(|figure| figure.title),
            )
        };
        assert_eq!(titles(&["a", "b", "c"]).len(), 1);
        assert_eq!(titles(&["a", "b", "c", "d"]), ["a", "b", "c", "d"]);
    }

    #[test]
    fn a_system_that_restarts_slowly_shades_only_its_own_figure() {
        let (cells, slices) = fault_run();
        let systems = ["a", "b", "c", "d"];
        let mut cells = systems.map(|it| Cell { system: it.into(), ..cells[0].clone() });
        let slices = systems.map(|it| Slice { system: it.into(), ..slices[0].clone() });
        cells[3].faults[0].until_ns = Some(1_000_000_000);
        let ends = chart(&figures(&View::of(&cells), &slices)).figures.into_iter().map(|it| it.shaded[0].to);
        assert_eq!(Vec::from_iter(ends), [0.75, 0.75, 0.75, 1.0]);
    }

    #[test]
    fn a_cell_with_one_system_is_titled_like_its_neighbours() {
        let (_, slices) = fault_run();
        let places = [("all", "a"), ("all", "b"), ("all", "c"), ("all", "d"), ("alone", "e")];
        let slices = places.map(|(cell, system)| Slice {
            cell: cell.into(),
            system: system.into(),
            ..slices[0].clone()
        });
        assert_eq!(chart(&figures(&View::of(&[]), &slices)).figures[4].title, "e alone");
    }

    #[test]
    fn lines_show_the_median_and_bands_the_range_of_the_repeats() {
        let (cells, slices) = fault_run();
        let view = View::of(&cells);
        let figures = figures(&view, &slices);
        let points = &figures[0].series["raft"];
        assert_eq!((figures.len(), points.len(), figures[0].end_s), (1, 12, 1.2));
        let Spread { median, min, max } = points[0].throughput_per_s;
        assert_eq!((median, min, max, points[0].at_s), (9_600.0, 9_300.0, 9_900.0, 0.05));
        assert_eq!(
            (points[4].throughput_per_s.max, points[4].p99_ms, points[8].p99_ms),
            (0.0, Some(300.0), None)
        );
        let span = &spans(figures[0].rows.iter().copied())[0];
        assert_eq!((&span.name[..], span.from, span.to), ("kill-leader", 0.402, 0.75));
    }
}
