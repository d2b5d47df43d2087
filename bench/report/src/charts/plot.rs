//! Lays out series over two axes: figures side by side, and below them the legend, where it covers nothing.

use std::collections::BTreeSet;

use super::{
    Colour,
    axis::Axis,
    sheet::{Anchor, Canvas, Look, Pixel, Sheet},
};
use crate::View;

/// Most series in one figure. More systems get a figure each.
pub(super) const SERIES_MAX: usize = 4;
const MARGIN: i32 = 6;
/// Room for half of the last label of the horizontal axis.
const RIGHT_MARGIN: i32 = 16;
/// Length of a line in the legend.
const SAMPLE_WIDTH: i32 = 30;
const GRID: Colour = Colour(225, 225, 225);
const SHADE: Colour = Colour(90, 90, 90);

/// A value on each axis.
pub(crate) type Value = (f64, f64);

/// Figures whose horizontal axes show the same quantity.
#[derive(Debug, Default)]
pub(crate) struct Chart {
    pub(crate) figures: Vec<Figure>,
    /// What the marks mean, in words.
    pub(crate) key: String,
}

/// Plots over one horizontal axis, one above the other.
#[derive(Debug)]
pub(crate) struct Figure {
    pub(crate) title: String,
    pub(crate) x: Axis,
    pub(crate) shaded: Vec<Span>,
    pub(crate) plots: Vec<(Axis, Vec<Series>)>,
}

/// A shaded part of the horizontal axis, such as a fault from its earliest start to its latest end over all repeats.
#[derive(Debug)]
pub(crate) struct Span {
    pub(super) name: String,
    pub(super) from: f64,
    pub(super) to: f64,
}

/// What is drawn in one look.
#[derive(Clone, Debug, Default)]
pub(crate) struct Series {
    /// Its name in the legend; empty if it has none. Series with one name have one look.
    pub(crate) name: String,
    pub(crate) look: Look,
    pub(crate) lines: Vec<Vec<Value>>,
    /// The edge of a light area.
    pub(crate) band: Vec<Value>,
    pub(crate) marks: Vec<Mark>,
    /// Points that are no result.
    pub(crate) crosses: Vec<Value>,
    /// Whether it only guides the eye. Other lines and bands get an arrow where they leave the vertical axis.
    pub(crate) is_guide: bool,
    /// Whether its name stands at the end of its line, instead of in the legend.
    pub(crate) is_labelled: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    pub(crate) at: Value,
    pub(crate) radius: i32,
    pub(crate) is_hollow: bool,
}

impl Series {
    pub(crate) fn new(name: impl Into<String>, look: Look) -> Self {
        Self { name: name.into(), look, ..Self::default() }
    }

    pub(super) fn guide(colour: Colour, lines: Vec<Vec<Value>>) -> Self {
        Self { lines, is_guide: true, ..Self::new("", Look::thin(colour)) }
    }

    pub(crate) fn line(name: impl Into<String>, look: Look, line: Vec<Value>) -> Self {
        Self { lines: vec![line], ..Self::new(name, look) }
    }
}

impl Figure {
    /// A figure with one plot.
    pub(crate) fn new(title: impl Into<String>, x: Axis, y: Axis, series: Vec<Series>) -> Self {
        Self { title: title.into(), x, shaded: Vec::new(), plots: vec![(y, series)] }
    }
}

/// A series, the lines of its name, and its place.
type LegendEntry<'a> = (&'a Series, Vec<String>, Pixel);

/// The size of each figure, in pixels.
struct Grid {
    columns: i32,
    width: i32,
    title_height: i32,
    /// The height of the names of faults, with room for arrows below them.
    names_height: i32,
    /// The height of the area of the first plot, and of later ones.
    plot_heights: [i32; 2],
    height: i32,
}

impl Chart {
    /// The SVG; `None` without figures.
    pub(crate) fn draw(&self, sheet: Sheet<'_>) -> Option<String> {
        let first = self.figures.first()?;
        let (grid, line, text_width) = (self.grid(sheet), sheet.line(), sheet.width - 2 * MARGIN);
        let axis_top = grid.height * (1 + (self.figures.len() as i32 - 1) / grid.columns);
        let (x_title, key) =
            (sheet.fold(&first.x.title, text_width), sheet.fold(&self.whole_key(), text_width));
        let (legend, key_top) = self.legend(sheet, axis_top + line * x_title.len() as i32 + MARGIN);
        Some(sheet.draw(key_top + line * key.len() as i32 + MARGIN, |canvas| {
            for (figure, number) in self.figures.iter().zip(0..) {
                let corner = (grid.width * (number % grid.columns), grid.height * (number / grid.columns));
                figure.draw(canvas, corner, &grid);
            }
            for (text, row) in x_title.iter().zip(0..) {
                canvas.aligned(text, (sheet.width / 2, axis_top + line * row), Anchor::Middle);
            }
            for (series, name, (x, y)) in &legend {
                series.draw_sample(canvas, (*x, y + line / 3));
                canvas.lines(name, (x + SAMPLE_WIDTH + MARGIN, *y));
            }
            canvas.lines(&key, (MARGIN, key_top));
        }))
    }

    /// The same for a browser, with the origin of these rows.
    pub(crate) fn on_page(&self, view: &View<'_>) -> Option<String> {
        self.draw(Sheet::PAGE.of(&view.origin))
    }

    /// The key, with the furthest values that are cut.
    fn whole_key(&self) -> String {
        let furthest = |(direction, words): (i32, &str)| {
            let plots = self.figures.iter().flat_map(|figure| &figure.plots);
            let cut = plots
                .flat_map(|(axis, all)| all.iter().flat_map(|it| it.cut(axis)).map(move |it| (axis, it)));
            let cut = cut.filter(|(_, (_, own))| *own == direction).map(|(axis, (value, _))| (axis, value.1));
            let (axis, value) =
                cut.reduce(|a, b| if (b.1 - a.1) * f64::from(direction) > 0.0 { b } else { a })?;
            Some(format!("; arrow: cut at the {words} to {}", axis.written(value)))
        };
        self.key.clone()
            + &String::from_iter([(1, "top, up"), (-1, "bottom, down")].into_iter().filter_map(furthest))
    }

    fn grid(&self, sheet: Sheet<'_>) -> Grid {
        let columns = match (self.figures.len(), sheet.width == Sheet::PAGE.width) {
            (1, _) | (2, false) => 1,
            (2 | 4, true) | (_, false) => 2,
            (_, true) => 3,
        };
        let width = sheet.width / columns;
        let titles = self.figures.iter().map(|figure| figure.title_lines(sheet, width).len());
        let title_height = MARGIN + sheet.line() * titles.max().unwrap_or(0) as i32;
        let first = (width / 2).clamp(110, 340);
        let plots = self.figures.iter().map(|figure| figure.plots.len()).max().unwrap_or(1) as i32;
        let areas = first + (plots - 1) * (first * 2 / 3);
        let plot_heights = [first, first * 2 / 3];
        let names =
            self.figures.iter().flat_map(|it| it.fault_names(sheet, it.left(sheet, plot_heights), width));
        let names_height = names.map(|(_, y)| y + sheet.line() + MARGIN).max().unwrap_or(0);
        let height = title_height + names_height + areas + plots * 2 * (sheet.line() + MARGIN);
        Grid { columns, width, title_height, names_height, plot_heights, height }
    }

    /// An entry for each name of a series, and the end of the legend.
    fn legend(&self, sheet: Sheet<'_>, top: i32) -> (Vec<LegendEntry<'_>>, i32) {
        let all = self.figures.iter().flat_map(|figure| &figure.plots).flat_map(|(_, series)| series);
        let (mut entries, mut x, mut y, mut end) = (Vec::<LegendEntry<'_>>::new(), MARGIN, top, top);
        for series in all.filter(|series| !series.name.is_empty() && !series.is_labelled) {
            if entries.iter().any(|(known, ..)| known.name == series.name) {
                continue;
            }
            let width = SAMPLE_WIDTH + 3 * MARGIN + sheet.width_of(&series.name);
            if x + width > sheet.width {
                (x, y) = (MARGIN, end);
            }
            let name = sheet.fold(&series.name, sheet.width - SAMPLE_WIDTH - 3 * MARGIN);
            end = y + sheet.line() * name.len() as i32 + 2;
            entries.push((series, name, (x, y)));
            x += width;
        }
        (entries, end)
    }
}

impl Figure {
    /// Bold letters are wider.
    fn title_lines(&self, sheet: Sheet<'_>, width: i32) -> Vec<String> {
        sheet.fold(&self.title, (width - 2 * MARGIN) * 9 / 10)
    }

    /// Where the plots begin, after the labels of their vertical axes.
    fn left(&self, sheet: Sheet<'_>, heights: [i32; 2]) -> i32 {
        let labels = self
            .plots
            .iter()
            .zip(0..)
            .flat_map(|((axis, _), it)| axis.labels(heights[it.min(1)], |_| sheet.line() + 2));
        2 * MARGIN + labels.map(|(_, text)| sheet.width_of(&text)).max().unwrap_or(0)
    }

    /// The place of each fault's name: as near to its start as the figure allows, in the first line that has room.
    fn fault_names(&self, sheet: Sheet<'_>, left: i32, width: i32) -> Vec<Pixel> {
        let mut ends = vec![0; self.shaded.len()];
        let place = |span: &Span| {
            let [from, to] =
                [span.from, span.to].map(|it| left + self.x.place(it, width - RIGHT_MARGIN - left));
            let x = from.min(width - sheet.width_of(&span.name)).max(0);
            let row = ends.iter().position(|end| *end <= x).expect("there is a line for each name");
            ends[row] = to.max(x + sheet.width_of(&span.name) + MARGIN);
            (x, row as i32 * sheet.line())
        };
        self.shaded.iter().map(place).collect()
    }

    fn draw(&self, canvas: &mut Canvas, (x, y): Pixel, grid: &Grid) {
        let (sheet, line) = (canvas.sheet, canvas.sheet.line());
        canvas.title(&self.title_lines(sheet, grid.width), (x + MARGIN, y + MARGIN));
        let left = x + self.left(sheet, grid.plot_heights);
        let names = self.fault_names(sheet, left - x, grid.width);
        let width = x + grid.width - RIGHT_MARGIN - left;
        let x_labels = self.x.labels(width, |text| sheet.width_of(text) + MARGIN);
        let mut top = y + grid.title_height;
        for (number, (axis, series)) in self.plots.iter().enumerate() {
            canvas.text(&axis.title, (x + MARGIN, top));
            let names_top = top + line;
            top += line + MARGIN + if number == 0 { grid.names_height } else { 0 };
            let (height, right) = (grid.plot_heights[number.min(1)], left + width);
            let bottom = top + height;
            for (span, name) in self.shaded.iter().zip(&names) {
                let [from, to] = [span.from, span.to].map(|time| left + self.x.place(time, width));
                // In the first plot, a band reaches up to its name.
                let top = if number == 0 { names_top + name.1 } else { top };
                canvas.rectangle([(from, top), (to.max(from + 2), bottom)], SHADE, 0.15);
                if number == 0 {
                    canvas.text(&span.name, (x + name.0 + 2, top + 3));
                }
            }
            for (place, text) in axis.labels(height, |_| line + 2) {
                canvas.path([(left, bottom - place), (right, bottom - place)], Look::thin(GRID));
                canvas.aligned(&text, (left - MARGIN, bottom - place - line / 3), Anchor::End);
            }
            // One path has the two axes and the ticks.
            let ticks =
                x_labels.iter().flat_map(|(place, _)| [0, 3, 0].map(|down| (left + place, bottom + down)));
            let frame = [(left, top), (left, bottom)].into_iter().chain(ticks).chain([(right, bottom)]);
            canvas.path(frame, Look::thin(Colour::BLACK));
            for (place, text) in x_labels.iter().filter(|_| number + 1 == self.plots.len()) {
                let middle = (left + place).min(x + grid.width - sheet.width_of(text) / 2);
                canvas.aligned(text, (middle, bottom + MARGIN), Anchor::Middle);
            }
            let pixel = |(x, y): &Value| (left + self.x.place(*x, width), bottom - axis.place(*y, height));
            for series in series {
                series.draw(canvas, pixel);
                for ((x, y), direction) in
                    BTreeSet::from_iter(series.cut(axis).map(|(it, to)| (pixel(it), to)))
                {
                    // Both arrows stand above their points: below the plot are its labels.
                    canvas.arrow((x, y - 8 - 2 * direction), (0, -direction), series.look.colour);
                }
            }
            for (series, at) in labels(sheet, series, pixel, right) {
                canvas.coloured(&series.name, at, series.look.colour);
            }
            top = bottom + line + MARGIN;
        }
    }
}

/// The place of each label: to the right of its line's end, to the left if it would cover a mark there, or above if there is no room.
/// A label that would cover another moves down.
fn labels<'a>(
    sheet: Sheet<'_>,
    all: &'a [Series],
    pixel: impl Fn(&Value) -> Pixel,
    right: i32,
) -> Vec<(&'a Series, Pixel)> {
    let (line, width) = (sheet.line(), |it: &Series| sheet.width_of(&it.name) + MARGIN);
    let wanted = |it: &'a Series| {
        let (x, y) = pixel(it.lines.last()?.last()?);
        let beside = x + 2 * MARGIN..x + 2 * MARGIN + width(it);
        let mut marks = all.iter().flat_map(|it| &it.marks).map(|mark| pixel(&mark.at));
        let at = if beside.end > right {
            (right - width(it), y - line)
        } else if marks.any(|mark| beside.contains(&mark.0) && (mark.1 - y).abs() < line / 2) {
            (x - MARGIN - width(it), y - line / 2)
        } else {
            (beside.start, y - line / 3)
        };
        Some((it, at))
    };
    let mut labels = Vec::from_iter(all.iter().filter(|it| it.is_labelled).filter_map(wanted));
    labels.sort_by_key(|(_, (_, y))| *y);
    for number in 0..labels.len() {
        let (own, (x, y)) = labels[number];
        let above =
            labels[..number].iter().filter(|(it, (from, _))| *from < x + width(own) && x < from + width(it));
        labels[number].1 = (x, above.map(|(_, (_, top))| top + line).fold(y, i32::max));
    }
    labels
}

impl Series {
    /// The values outside this vertical axis, each with [its direction](Axis::exit).
    fn cut(&self, axis: &Axis) -> impl Iterator<Item = (&Value, i32)> {
        let values = self.lines.iter().flatten().chain(&self.band).filter(|_| !self.is_guide);
        values.filter_map(|value| Some((value, axis.exit(value.1)?)))
    }

    fn draw(&self, canvas: &mut Canvas, pixel: impl Fn(&Value) -> Pixel + Copy) {
        if !self.band.is_empty() {
            canvas.area(self.band.iter().map(pixel), self.look.colour, 0.25);
        }
        for line in self.lines.iter().filter(|line| line.len() > 1) {
            canvas.path(line.iter().map(pixel), self.look);
        }
        for (x, y) in self.crosses.iter().map(pixel) {
            for dy in [4, -4] {
                canvas.path([(x - 4, y - dy), (x + 4, y + dy)], Look::of(self.look.colour, 0));
            }
        }
        self.marks.iter().for_each(|it| canvas.mark(pixel(&it.at), it.radius, it.is_hollow, self.look));
    }

    fn draw_sample(&self, canvas: &mut Canvas, (x, y): Pixel) {
        if !self.lines.is_empty() {
            canvas.path([(x, y), (x + SAMPLE_WIDTH, y)], self.look);
        }
        let is_hollow = self.lines.is_empty() && self.marks.iter().all(|mark| mark.is_hollow);
        if !self.marks.is_empty() {
            canvas.mark((x + SAMPLE_WIDTH / 2, y), 4, is_hollow, self.look);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_label_avoids_the_mark_of_another_line() {
        let look = Look::thin(Colour::BLACK);
        let label_x = |mark_at: Value| {
            let line = Series::line("pbft", look, vec![(0.0, 200.0), (100.0, 100.0)]);
            let marks = vec![Mark { at: mark_at, radius: 4, is_hollow: false }];
            let all = [Series { is_labelled: true, ..line }, Series { marks, ..Series::new("", look) }];
            let (_, (x, _)) = labels(Sheet::FRONT, &all, |(x, y)| (*x as i32, *y as i32), 800)[0];
            x
        };
        assert!(label_x((130.0, 150.0)) > 100);
        assert!(label_x((130.0, 103.0)) + Sheet::FRONT.width_of("pbft") < 100);
    }
}
