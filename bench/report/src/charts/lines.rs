//! Lines over a parameter, with the range of each point.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    COLOURS, Colour,
    axis::Axis,
    colours, names,
    plot::{Chart, Figure, Mark, SERIES_MAX, Series},
    sheet::Look,
};
use crate::View;
use crate::analysis::{doubt::Doubt, quantity::Quantity};
use crate::{Cell, format::place::Place, spread::Spread};

/// The colour of the lines of other figures.
const OTHERS: Colour = Colour(200, 200, 200);
/// The meaning of the mark of a quantile that pauses have set.
pub(super) const PAUSED_KEY: &str = "cross: pauses of the machine have set it";
/// Fewest points of a line.
pub(super) const POINTS_MIN: usize = 2;

/// The figure of a system at one value of the parameter.
#[derive(Clone, Debug)]
pub(super) struct Point<'a> {
    /// The parameter.
    pub x: f64,
    /// The figure over all rounds.
    pub y: Spread,
    /// The measurements behind it.
    pub cells: Vec<&'a Cell>,
    pub doubt: Doubt,
}

impl<'a> Point<'a> {
    /// The point of these measurements; `None` if none has the figure.
    pub(super) fn of(x: f64, cells: &[&'a Cell], figure: impl Fn(&Cell) -> Option<f64>) -> Option<Self> {
        let y = Spread::of(cells.iter().filter_map(|cell| figure(cell)))?;
        Some(Self { x, y, cells: cells.to_vec(), doubt: Doubt::of(cells) })
    }

    const fn place(&self) -> (f64, f64) {
        (self.x, self.y.median)
    }
}

/// The figures of one system in one cell.
#[derive(Clone, Debug, Default)]
pub(super) struct Line<'a> {
    pub system: &'a str,
    /// The cell's name, without the parameter.
    pub cell: String,
    /// What all its measurements have in common.
    pub place: Place,
    /// In the order of the parameter.
    pub points: Vec<Point<'a>>,
    /// Its capacity and the SLO, where a larger dot is drawn.
    pub marked: Option<(f64, f64)>,
}

/// The lines of these rows. `place` gives the name of a row's cell without the parameter, and the parameter; `figure` is what is drawn.
pub(super) fn lines<'a>(
    view: &View<'a>,
    place: impl Fn(&Cell) -> Option<(String, f64)>,
    figure: impl Fn(&Cell) -> Option<f64>,
) -> Vec<Line<'a>> {
    // Numbers that are not negative have the order of their bits.
    let mut groups: BTreeMap<(String, &str), BTreeMap<u64, Vec<&Cell>>> = BTreeMap::new();
    for cell in view.cells().filter(|cell| cell.fault_schedule.is_none()) {
        if let Some((name, x)) = place(cell) {
            groups.entry((name, &cell.system)).or_default().entry(x.to_bits()).or_default().push(cell);
        }
    }
    let lines = groups.into_iter().map(|((cell, system), by_x)| {
        let shared = by_x.values().flatten().map(|cell| cell.place.clone()).reduce(|mut shared, other| {
            shared.varied.retain(|key, value| other.varied.get(key) == Some(value));
            shared
        });
        let points =
            by_x.iter().filter_map(|(x, cells)| Point::of(f64::from_bits(*x), cells, &figure)).collect();
        Line { system, cell, place: shared.unwrap_or_default(), points, ..Line::default() }
    });
    let mut lines = Vec::from_iter(lines.filter(|line| line.points.len() >= POINTS_MIN));
    lines.sort_by_cached_key(|line| line.points[0].cells[0].order_at(&line.place));
    lines
}

/// The same for a quantile, whose points show if pauses have set it.
pub(super) fn of_quantile<'a>(
    view: &View<'a>,
    place: impl Fn(&Cell) -> Option<(String, f64)>,
    quantile: &Quantity,
    figure: impl Fn(&Cell) -> Option<f64>,
) -> Vec<Line<'a>> {
    let mut lines = lines(view, place, figure);
    for point in lines.iter_mut().flat_map(|line| &mut line.points) {
        point.doubt = point.doubt.max(Doubt::of_figure(quantile, &point.cells));
    }
    lines
}

/// The names of the lines: the systems, with the cells if there are several.
pub(super) fn names(lines: &[Line<'_>]) -> Vec<String> {
    let has_cells = lines.iter().any(|line| line.cell != lines[0].cell);
    let name = |line: &Line<'_>| {
        if has_cells { format!("{} {}", line.system, line.cell) } else { line.system.to_owned() }
    };
    lines.iter().map(name).collect()
}

/// The chart of lines over one parameter. Each plot has the same systems, and a limit of the first is drawn if there is one. Many lines are
/// divided among figures, each of which has the others in grey.
pub(super) fn chart(plots: &[(Vec<Line<'_>>, Axis)], x: &Axis, limit: Option<f64>) -> Chart {
    let first = &plots[0].0;
    let is_divided = first.len() > SERIES_MAX;
    let is_by_system = first.iter().any(|line| line.system != first[0].system);
    let places = Vec::from_iter(first.iter().map(|line| (line.system, line.place.clone())));
    let (mut names, mut settings) = (names::with_systems(&places), names::settings(&places));
    if distinct(names.clone()).len() < names.len() {
        // The lines differ in the spacing of their arrivals.
        (names, settings) = (self::names(first), first.iter().map(|line| line.cell.clone()).collect());
    }
    // The title of a line's figure, and its name there.
    let place = |line: &Line<'_>| {
        let number = first.iter().position(|it| (it.system, &it.cell) == (line.system, &line.cell))?;
        Some(match (is_divided, is_by_system) {
            (false, _) => (String::new(), names[number].clone()),
            (true, true) => (line.system.to_owned(), settings[number].clone()),
            (true, false) => (names[number].clone(), String::new()),
        })
    };
    let (titles, legend): (Vec<String>, Vec<String>) = first.iter().filter_map(place).unzip();
    let (titles, legend) = (distinct(titles), distinct(legend));
    let of_systems = colours(first.iter().map(|line| line.system));
    let look = |line: &Line<'_>, name: &str| {
        let number = legend.iter().position(|known| known == name).unwrap_or(0);
        let colour = match (is_divided, name) {
            (false, _) => of_systems[number],
            (true, "") => colours([line.system].into_iter())[0],
            (true, _) => COLOURS[number % COLOURS.len()],
        };
        Look::of(colour, number)
    };
    let figure = |title: &String| {
        let plot = |(number, (lines, y)): (usize, &(Vec<Line<'_>>, Axis))| {
            let placed = lines.iter().filter_map(|line| Some((line, place(line)?)));
            let (own, others): (Vec<_>, Vec<_>) = placed.partition(|(_, (own, _))| own == title);
            let others = others.iter().map(|(line, _)| line.points.iter().map(Point::place).collect());
            let mut series = vec![Series::guide(OTHERS, others.collect())];
            series.extend(limit.filter(|_| number == 0).map(|limit| {
                Series::line("SLO", Look::thin(Colour::BLACK), vec![(0.0, limit), (f64::MAX, limit)])
            }));
            series.extend(own.iter().flat_map(|(line, (_, name))| line.series(name, look(line, name))));
            (y.clone(), series)
        };
        let plots = plots.iter().enumerate().map(plot).collect();
        Figure { title: title.clone(), x: x.clone(), shaded: Vec::new(), plots }
    };
    Chart { figures: titles.iter().map(figure).collect(), key: key(first, is_divided) }
}

/// One figure for lines of different systems, each with its name at its end.
pub(super) fn labelled(lines: &[Line<'_>], x: Axis, y: Axis, limit: Option<f64>) -> Chart {
    let limit =
        limit.map(|it| Series::line("SLO", Look::thin(Colour::BLACK), vec![(0.0, it), (f64::MAX, it)]));
    let colours = colours(lines.iter().map(|line| line.system));
    let own = lines
        .iter()
        .zip(colours)
        .zip(0..)
        .flat_map(|((it, colour), number)| it.series(it.system, Look::of(colour, number)));
    let series = limit.into_iter().chain(own).map(|it| Series { is_labelled: !it.name.is_empty(), ..it });
    Chart { figures: vec![Figure::new("", x, y, series.collect())], key: key(lines, false) }
}

fn distinct(names: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    names.into_iter().filter(|name| seen.insert(name.clone())).collect()
}

/// The values of the parameter in these lines.
pub(super) fn xs(lines: &[Line<'_>]) -> impl Iterator<Item = f64> {
    lines.iter().flat_map(|line| &line.points).map(|point| point.x)
}

/// The ends of the ranges of their figures.
pub(super) fn ys(lines: &[Line<'_>]) -> impl Iterator<Item = f64> {
    lines.iter().flat_map(|line| &line.points).flat_map(|point| [point.y.min, point.y.max])
}

/// The meaning of the marks that the chart has.
fn key(lines: &[Line<'_>], is_divided: bool) -> String {
    let has = |is: fn(Doubt) -> bool| lines.iter().flat_map(|line| &line.points).any(|it| is(it.doubt));
    let marks = [
        Some("mark and bar: median and range"),
        has(|it| it == Doubt::Suspect).then_some("hollow: a round is suspect"),
        has(|it| it == Doubt::Paused).then_some(PAUSED_KEY),
        has(|it| it > Doubt::Paused)
            .then_some("cross: a round is INVALID, or it failed the consistency check"),
        lines.iter().any(|line| line.marked.is_some()).then_some("large mark: capacity"),
        is_divided.then_some("grey: the other lines"),
    ];
    marks.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

impl Line<'_> {
    /// The ranges, and the line with its marks.
    fn series(&self, name: &str, look: Look) -> [Series; 2] {
        let ranges = self.points.iter().filter(|point| point.y.min < point.y.max);
        let ranges = ranges.map(|Point { x, y, .. }| vec![(*x, y.min), (*x, y.max)]).collect();
        let mark = |it: &Point<'_>| Mark { at: it.place(), radius: 4, is_hollow: it.doubt == Doubt::Suspect };
        let results = self.points.iter().filter(|it| it.doubt.is_result());
        let crosses = self.points.iter().filter(|it| !it.doubt.is_result()).map(Point::place).collect();
        let large = self.marked.map(|at| Mark { at, radius: 7, is_hollow: false });
        let line = Series::line(name, look, self.points.iter().map(Point::place).collect());
        [
            Series { lines: ranges, ..Series::new("", Look::thin(look.colour)) },
            Series { marks: results.map(mark).chain(large).collect(), crosses, ..line },
        ]
    }
}
