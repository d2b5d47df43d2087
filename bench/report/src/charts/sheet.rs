//! The width for which a chart is laid out, and the canvas on which it is drawn.

use std::fmt;

use qlab_input::text::Escaped;

use crate::format::origin::Origin;

/// The size of a sheet's text, relative to the `font-size` of SVG.
const FONT_SCALE: f64 = 1.24;
/// Patterns of lines, in pixels drawn and left out. The first is solid.
const DASHES: [&str; 6] = ["", "7 3", "2 3", "9 3 2 3", "4 5", "12 4"];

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
    /// For one figure in the text column of a front page.
    pub(crate) const FRONT: Self = Self { width: 830, font: 16, origin: &Origin::Measured };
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
    pub(crate) fn draw(self, height: i32, draw: impl FnOnce(&mut Canvas)) -> String {
        // Bold letters are wider.
        let label = self.fold(&self.origin.label().unwrap_or_default(), self.width * 5 / 6);
        let margin = if label.is_empty() { 0 } else { self.line() / 2 };
        let whole = height + label.len() as i32 * self.line() + 2 * margin;
        let mut canvas = Canvas { elements: String::new(), height: whole, sheet: self.of(&Origin::Measured) };
        draw(&mut canvas);
        canvas.title(&label, (margin, height + margin));
        let (beginning, size) = (beginning((self.width, whole)), f64::from(self.font) / FONT_SCALE);
        let elements = canvas.elements;
        format!("{beginning}<g font-family=\"sans-serif\" font-size=\"{size:.1}\">\n{elements}</g>\n</svg>\n")
    }
}

/// These bytes identify a chart, also one of an earlier release.
fn beginning((width, height): Pixel) -> String {
    format!(
        "<svg width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\" xmlns=\"http://www.w3.org/2000/svg\">\n\
         <rect x=\"0\" y=\"0\" width=\"{width}\" height=\"{height}\" opacity=\"1\" fill=\"#FFFFFF\" stroke=\"none\"/>\n"
    )
}

/// Whether a text begins like a chart: with the empty chart of its size.
pub(crate) fn is_chart(text: &str) -> bool {
    let mut numbers = text.split('"').filter_map(|value| value.parse().ok());
    numbers.next().zip(numbers.next()).is_some_and(|size| text.starts_with(&beginning(size)))
}

/// Red, green and blue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Colour(pub(crate) u8, pub(crate) u8, pub(crate) u8);

impl Colour {
    pub(crate) const BLACK: Self = Self(0, 0, 0);
    pub(crate) const WHITE: Self = Self(255, 255, 255);
    pub(crate) const RED: Self = Self(255, 0, 0);

    /// The attributes of a shape in this colour, without those that have their default values.
    fn fill(self, opacity: f64) -> String {
        let opacity = if opacity < 1.0 { format!(" opacity=\"{opacity}\"") } else { String::new() };
        if self == Self::BLACK { opacity } else { format!("{opacity} fill=\"{self}\"") }
    }
}

impl fmt::Display for Colour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "#{:02X}{:02X}{:02X}", self.0, self.1, self.2)
    }
}

/// The part of a text that stands at its place.
pub(crate) enum Anchor {
    Middle,
    End,
}

/// How the lines and marks of one series look. Series differ in all three respects, so that they differ in grey, too.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Look {
    pub(crate) colour: Colour,
    /// Selects the shape of marks: circle, square, triangle, diamond, inverted triangle.
    pub(crate) shape: usize,
    /// Selects the pattern of lines; `None` for a thin one.
    pub(crate) dashes: Option<usize>,
}

impl Look {
    /// The look of the series with this number in its figure.
    pub(crate) const fn of(colour: Colour, number: usize) -> Self {
        Self { colour, shape: number, dashes: Some(number) }
    }

    pub(crate) const fn thin(colour: Colour) -> Self {
        Self { colour, shape: 0, dashes: None }
    }
}

/// An SVG that is being drawn.
pub(crate) struct Canvas {
    elements: String,
    height: i32,
    /// For its measures.
    pub(crate) sheet: Sheet<'static>,
}

impl Canvas {
    /// Draws a line of text below `at`, to the right of it.
    pub(crate) fn text(&mut self, text: &str, at: Pixel) {
        self.write(&[text], at, "");
    }

    pub(crate) fn aligned(&mut self, text: &str, at: Pixel, anchor: Anchor) {
        self.write(&[text], at, [" text-anchor=\"middle\"", " text-anchor=\"end\""][anchor as usize]);
    }

    /// The same in bold and in a colour.
    pub(crate) fn coloured(&mut self, text: &str, at: Pixel, colour: Colour) {
        self.write(&[text], at, &format!(" font-weight=\"bold\"{}", colour.fill(1.0)));
    }

    /// Draws lines of text, one below the other.
    pub(crate) fn lines(&mut self, lines: &[String], at: Pixel) {
        self.write(lines, at, "");
    }

    /// The same in bold.
    pub(crate) fn title(&mut self, lines: &[String], at: Pixel) {
        self.write(lines, at, " font-weight=\"bold\"");
    }

    fn write(&mut self, lines: &[impl AsRef<str>], (x, y): Pixel, style: &str) {
        for (line, row) in lines.iter().zip(0..) {
            let (x, y) = self.inside((x, y + row * self.sheet.line()));
            // XML has no way to write these.
            let text = Escaped(&line.as_ref().replace(char::is_control, " "));
            self.elements += &format!("<text x=\"{x}\" y=\"{y}\" dy=\"0.76em\"{style}>\n{text}\n</text>\n");
        }
    }

    pub(crate) fn path(&mut self, points: impl IntoIterator<Item = Pixel>, look: Look) {
        let style = match look.dashes.map(|number| number % DASHES.len()) {
            None => String::new(),
            Some(0) => " stroke-width=\"2\"".to_owned(),
            Some(pattern) => format!(" stroke-width=\"2\" stroke-dasharray=\"{}\"", DASHES[pattern]),
        };
        self.through(points, &format!("polyline fill=\"none\" stroke=\"{}\"{style}", look.colour));
    }

    pub(crate) fn area(&mut self, points: impl IntoIterator<Item = Pixel>, colour: Colour, opacity: f64) {
        self.through(points, &format!("polygon{}", colour.fill(opacity)));
    }

    fn through(&mut self, points: impl IntoIterator<Item = Pixel>, element: &str) {
        let points = corners(points).into_iter().map(|it| self.inside(it)).map(|(x, y)| format!("{x},{y}"));
        self.elements += &format!("<{element} points=\"{}\"/>\n", Vec::from_iter(points).join(" "));
    }

    /// The upper left corner is the first.
    pub(crate) fn rectangle(&mut self, corners: [Pixel; 2], colour: Colour, opacity: f64) {
        let [(x, y), (right, bottom)] = corners.map(|it| self.inside(it));
        let (width, height, fill) = (right - x, bottom - y, colour.fill(opacity));
        self.elements +=
            &format!("<rect x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\"{fill}/>\n");
    }

    fn inside(&self, (x, y): Pixel) -> Pixel {
        (x.clamp(0, self.sheet.width), y.clamp(0, self.height))
    }

    /// Draws the head of an arrow that points in this direction, whose length is 1.
    pub(crate) fn arrow(&mut self, (x, y): Pixel, (dx, dy): Pixel, colour: Colour) {
        let wing = |side: i32| (x - 4 * dx + side * dy, y - 4 * dy + side * dx);
        self.path([wing(-4), (x, y), wing(4)], Look::of(colour, 0));
    }

    /// Draws a mark with this radius.
    pub(crate) fn mark(&mut self, (x, y): Pixel, radius: i32, is_hollow: bool, look: Look) {
        let mut shape = |r: i32, colour: Colour| {
            let far = r + 1;
            let corners = match look.shape % 5 {
                0 => {
                    self.elements +=
                        &format!("<circle cx=\"{x}\" cy=\"{y}\" r=\"{r}\"{}/>\n", colour.fill(1.0));
                    return;
                }
                1 => vec![(-r, -r), (r, -r), (r, r), (-r, r)],
                2 => vec![(0, -far), (far, r), (-far, r)],
                3 => vec![(0, -far), (far, 0), (0, far), (-far, 0)],
                _ => vec![(0, far), (far, -r), (-far, -r)],
            };
            self.area(corners.into_iter().map(|(dx, dy)| (x + dx, y + dy)), colour, 1.0);
        };
        shape(radius, look.colour);
        if is_hollow {
            shape((radius - 2).max(1), Colour::WHITE);
        }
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
            canvas.text("<b x=\"1\">&\u{1}", (0, 0));
            canvas.path([(0, 0), (99, 9)], Look::of(Colour::RED, 1));
        });
        assert!(svg.contains("\n&lt;b x=&quot;1&quot;&gt;&amp; \n") && is_chart(&svg), "{svg}");
        assert!(svg.contains("stroke-width=\"2\" stroke-dasharray=\"7 3\" points=\"0,0 99,9\"/>"), "{svg}");
    }
}
