//! The width for which a chart is laid out, and the canvas on which it is drawn.

use plotters::{
    coord::Shift,
    prelude::*,
    style::text_anchor::{HPos, Pos, VPos},
};

use super::{ChartError, Failure};
use crate::format::origin::Origin;

const FONT: &str = "sans-serif";
/// Patterns of lines, in pixels drawn and left out. The first is solid.
const DASHES: [&str; 6] = ["", "7 3", "2 3", "9 3 2 3", "4 5", "12 4"];
/// `plotters` draws each dash as an element of its own. So a pattern passes through it as a stroke width above this one.
const DASHED_WIDTH: u32 = 100;

/// A place in pixels, from the upper left corner.
pub(crate) type Pixel = (i32, i32);

/// The width of a chart and the size of its text, in pixels, and the origin of its figures.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sheet<'a> {
    pub(crate) width: i32,
    font: i32,
    origin: &'a Origin,
}

impl Sheet<'_> {
    /// For a browser.
    pub(crate) const PAGE: Self = Self { width: 960, font: 14, origin: &Origin::Measured };
    /// For one column of a paper. At 85 mm, its text has 7 points.
    pub(crate) const COLUMN: Self = Self { width: 400, font: 15, origin: &Origin::Measured };

    /// The distance of two lines of text.
    pub(crate) const fn line(self) -> i32 {
        self.font + 1
    }

    /// The width of a text in a wide font.
    pub(crate) fn width_of(self, text: &str) -> i32 {
        self.font * text.chars().count() as i32 / 2
    }

    /// A text in lines of at most this width. It is broken after a space or a slash where it has one.
    pub(crate) fn fold(self, text: &str, width: i32) -> Vec<String> {
        let letters_max = (2 * width / self.font).max(1) as usize;
        let mut lines: Vec<String> = Vec::new();
        for word in text.split_inclusive([' ', '/']) {
            for piece in Vec::from_iter(word.chars()).chunks(letters_max).map(String::from_iter) {
                match lines.last_mut() {
                    Some(line) if line.chars().chain(piece.trim_end().chars()).count() <= letters_max => {
                        *line += &piece;
                    }
                    _ => lines.push(piece),
                }
            }
        }
        lines.iter().map(|line| line.trim_end().to_owned()).collect()
    }

    /// The same sheet for figures of this origin.
    pub(crate) const fn of(self, origin: &Origin) -> Sheet<'_> {
        Sheet { width: self.width, font: self.font, origin }
    }

    /// Draws an SVG of this height. That of a prediction says so in further lines at its bottom.
    pub(crate) fn draw(
        self,
        height: i32,
        draw: impl FnOnce(&Canvas<'_>) -> Result<(), Failure>,
    ) -> Result<String, ChartError> {
        // Bold letters are wider.
        let label = self.fold(&self.origin.label().unwrap_or_default(), self.width * 5 / 6);
        let margin = if label.is_empty() { 0 } else { self.line() / 2 };
        let whole = height + label.len() as i32 * self.line() + 2 * margin;
        let svg = svg((self.width as u32, whole as u32), |root| {
            let canvas = Canvas { root, sheet: self.of(&Origin::Measured) };
            draw(&canvas).and_then(|()| canvas.title(&label, (margin, height + margin)))
        })?;
        // The background stays as it is, because it identifies a chart, also one of an earlier release.
        let (beginning, elements) = svg.split_at(svg.find("/>\n").map_or(0, |at| at + 3));
        let elements: String = elements.lines().filter(|line| *line != "</svg>").map(shortened).collect();
        // `plotters` scales fonts by this factor.
        let size = f64::from(self.font) / 1.24;
        Ok(format!("{beginning}<g font-family=\"{FONT}\" font-size=\"{size:.1}\">\n{elements}</g>\n</svg>\n"))
    }
}

fn svg(
    size: (u32, u32),
    draw: impl FnOnce(DrawingArea<SVGBackend<'_>, Shift>) -> Result<(), Failure>,
) -> Result<String, ChartError> {
    let mut svg = String::new();
    let drawn = {
        let root = SVGBackend::with_string(&mut svg, size).into_drawing_area();
        root.fill(&WHITE).and_then(|()| draw(root.clone())).and_then(|()| root.present())
    };
    drawn.map_err(|error| ChartError(error.to_string())).map(|()| svg)
}

/// A line of the SVG without the attributes that it inherits or that have their default values, and with its pattern of dashes.
fn shortened(line: &str) -> String {
    let Some((name, attributes)) = line.split_once(' ').filter(|_| line.starts_with('<')) else {
        return format!("{line}\n");
    };
    let (attributes, end) = attributes.split_at(attributes.rfind('"').map_or(0, |at| at + 1));
    let kept = |attribute: &str| {
        let (key, value) = attribute.trim().split_once("=\"")?;
        let dashes = value.parse::<u32>().ok().and_then(|width| width.checked_sub(DASHED_WIDTH));
        match (key, value.trim_end()) {
            ("font-family" | "font-size", _) | ("opacity" | "stroke-width", "1") => None,
            ("fill", "#000000") | ("text-anchor", "start") | ("stroke", "none") => None,
            ("stroke-width", _) if let Some(dashes) = dashes => {
                Some(format!(" stroke-width=\"2\" stroke-dasharray=\"{}\"", DASHES[dashes as usize]))
            }
            (key, value) => Some(format!(" {key}=\"{value}\"")),
        }
    };
    let attributes: String = attributes.trim_end_matches('"').split("\" ").filter_map(kept).collect();
    format!("{name}{attributes}{end}\n")
}

/// Whether a text begins like a chart: with the empty chart of its size.
pub(crate) fn is_chart(text: &str) -> bool {
    let empty = size(text).and_then(|size| svg(size, |_| Ok(())).ok());
    empty.is_some_and(|empty| text.starts_with(empty.trim_end().trim_end_matches("</svg>")))
}

/// The width and the height with which an SVG begins.
fn size(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.split('"').filter_map(|value| value.parse().ok());
    numbers.next().zip(numbers.next())
}

/// How the lines and marks of one series look. Series differ in all three respects, so that they differ in grey, too.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Look {
    pub(crate) colour: RGBColor,
    /// Selects the shape of marks: circle, square, triangle, diamond, inverted triangle.
    pub(crate) shape: usize,
    /// Selects the pattern of lines; `None` for a thin one.
    pub(crate) dashes: Option<usize>,
}

impl Look {
    /// The look of the series with this number in its figure.
    pub(crate) const fn of(colour: RGBColor, number: usize) -> Self {
        Self { colour, shape: number, dashes: Some(number) }
    }

    pub(crate) const fn thin(colour: RGBColor) -> Self {
        Self { colour, shape: 0, dashes: None }
    }
}

/// An SVG that is being drawn.
pub(crate) struct Canvas<'a> {
    root: DrawingArea<SVGBackend<'a>, Shift>,
    /// For its measures.
    pub(crate) sheet: Sheet<'static>,
}

impl Canvas<'_> {
    /// Draws a line of text below `at`, to the right of it.
    pub(crate) fn text(&self, text: &str, at: Pixel) -> Result<(), Failure> {
        self.aligned(text, at, HPos::Left)
    }

    pub(crate) fn aligned(&self, text: &str, at: Pixel, side: HPos) -> Result<(), Failure> {
        self.write(text, at, TextStyle::from((FONT, self.sheet.font)).pos(Pos::new(side, VPos::Top)))
    }

    /// Draws lines of text, one below the other.
    pub(crate) fn lines(&self, lines: &[String], (x, y): Pixel) -> Result<(), Failure> {
        lines.iter().zip(0..).try_for_each(|(line, row)| self.text(line, (x, y + row * self.sheet.line())))
    }

    /// The same in bold.
    pub(crate) fn title(&self, lines: &[String], (x, y): Pixel) -> Result<(), Failure> {
        let font = (FONT, self.sheet.font, FontStyle::Bold);
        lines
            .iter()
            .zip(0..)
            .try_for_each(|(line, row)| self.write(line, (x, y + row * self.sheet.line()), font.into()))
    }

    fn write(&self, text: &str, at: Pixel, style: TextStyle<'_>) -> Result<(), Failure> {
        // XML has no way to write these.
        self.root.draw(&Text::new(text.replace(char::is_control, " "), at, style))
    }

    pub(crate) fn path(&self, points: impl IntoIterator<Item = Pixel>, look: Look) -> Result<(), Failure> {
        let width = match look.dashes.map(|number| number % DASHES.len()) {
            None => 1,
            Some(0) => 2,
            Some(pattern) => DASHED_WIDTH + pattern as u32,
        };
        self.root.draw(&PathElement::new(corners(points), look.colour.stroke_width(width)))
    }

    pub(crate) fn area(
        &self,
        points: impl IntoIterator<Item = Pixel>,
        colour: RGBAColor,
    ) -> Result<(), Failure> {
        self.root.draw(&Polygon::new(corners(points), colour))
    }

    pub(crate) fn rectangle(&self, corners: [Pixel; 2], colour: impl Color) -> Result<(), Failure> {
        self.root.draw(&Rectangle::new(corners, colour.filled()))
    }

    /// Draws the head of an arrow that points in this direction, whose length is 1.
    pub(crate) fn arrow(&self, (x, y): Pixel, (dx, dy): Pixel, colour: RGBColor) -> Result<(), Failure> {
        let wing = |side: i32| (x - 4 * dx + side * dy, y - 4 * dy + side * dx);
        self.path([wing(-4), (x, y), wing(4)], Look::of(colour, 0))
    }

    /// Draws a mark with this radius.
    pub(crate) fn mark(
        &self,
        (x, y): Pixel,
        radius: i32,
        is_hollow: bool,
        look: Look,
    ) -> Result<(), Failure> {
        let shape = |r: i32, colour: RGBColor| {
            let far = r + 1;
            let corners = match look.shape % 5 {
                0 => return self.root.draw(&Circle::new((x, y), r, colour.filled())),
                1 => vec![(-r, -r), (r, -r), (r, r), (-r, r)],
                2 => vec![(0, -far), (far, r), (-far, r)],
                3 => vec![(0, -far), (far, 0), (0, far), (-far, 0)],
                _ => vec![(0, far), (far, -r), (-far, -r)],
            };
            self.area(corners.into_iter().map(|(dx, dy)| (x + dx, y + dy)), colour.into())
        };
        shape(radius, look.colour)?;
        if is_hollow { shape((radius - 2).max(1), WHITE) } else { Ok(()) }
    }
}

/// The points without those that lie within a horizontal stretch.
fn corners(points: impl IntoIterator<Item = Pixel>) -> Vec<Pixel> {
    let mut corners: Vec<Pixel> = Vec::new();
    for point in points {
        if let [.., a, b] = corners[..]
            && [a.1, b.1] == [point.1; 2]
            && (a.0 <= b.0) == (b.0 <= point.0)
        {
            corners.pop();
        }
        corners.push(point);
    }
    corners
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_broken_at_spaces_and_slashes_or_else_anywhere() {
        assert_eq!(Sheet::PAGE.fold("raft cell/replicas=3 x", 77), ["raft cell/", "replicas=3", "x"]);
        assert_eq!(Sheet::PAGE.fold("abcdef", 28), ["abcd", "ef"]);
    }

    #[test]
    fn a_name_stays_text_and_a_dashed_line_is_one_element() {
        let svg = Sheet::COLUMN.draw(50, |canvas| {
            canvas.text("<b x=\"1\">&\u{1}", (0, 0))?;
            canvas.path([(0, 0), (99, 9)], Look::of(RED, 1))
        });
        let svg = svg.unwrap();
        assert!(svg.contains("\n&lt;b x=&quot;1&quot;&gt;&amp; \n") && is_chart(&svg), "{svg}");
        assert!(svg.contains("stroke-width=\"2\" stroke-dasharray=\"7 3\" points=\"0,0 99,9\"/>"), "{svg}");
    }
}
