//! Horizontal bars of several parts, one below the other, with a legend.

use super::{
    Colour,
    sheet::{Canvas, Look, Pixel, Sheet},
};
use crate::format::numbers::or_absent;

const MARGIN: i32 = 8;
const BAR_HEIGHT: i32 = 18;
/// The colours of the parts. Dark and light ones alternate, and each pair has its own number of stripes, so that they differ in grey.
const COLOURS: [Colour; 10] = [
    Colour(31, 100, 160),
    Colour(250, 190, 120),
    Colour(30, 105, 45),
    Colour(205, 180, 230),
    Colour(110, 75, 60),
    Colour(245, 170, 185),
    Colour(165, 30, 40),
    Colour(160, 220, 225),
    Colour(70, 70, 70),
    Colour(215, 215, 150),
];

/// Bars on one scale.
pub(crate) struct Bars<'a> {
    pub(crate) title: String,
    /// The names of the parts.
    pub(crate) parts: &'a [&'a str],
    /// Each bar's name, and the lengths of its parts; none if its figure is unknown.
    pub(crate) bars: Vec<(String, Vec<f64>)>,
    /// How the length of a bar is written.
    pub(crate) form: fn(f64) -> String,
    /// For the first bars, the lengths at which a line crosses them.
    pub(crate) crossed_at: Vec<Option<f64>>,
    /// The scale has room for at least this length.
    pub(crate) length_min: f64,
}

/// What is drawn of bars.
enum Item {
    Text(Vec<String>, Pixel),
    /// A part, by its number.
    Part(usize, [Pixel; 2]),
    Crossing(Pixel),
}

/// The SVG of these figures, one above the other; `None` without bars.
pub(crate) fn draw(figures: &[Bars<'_>], sheet: Sheet<'_>) -> Option<String> {
    if figures.iter().all(|figure| figure.bars.is_empty()) {
        return None;
    }
    let mut items = Vec::new();
    let names_width =
        figures.iter().flat_map(|it| &it.bars).map(|(name, _)| sheet.width_of(name)).max().unwrap_or(0);
    let height =
        figures.iter().fold(MARGIN, |top, figure| figure.lay_out(sheet, names_width, top, &mut items));
    Some(sheet.draw(height, |canvas| items.iter().for_each(|item| item.draw(canvas))))
}

impl<'a> Bars<'a> {
    pub(crate) fn new(
        title: &str,
        parts: &'a [&'a str],
        bars: Vec<(String, Vec<f64>)>,
        form: fn(f64) -> String,
    ) -> Self {
        let title = title.to_owned();
        Self { title, parts, bars, form, crossed_at: Vec::new(), length_min: f64::MIN_POSITIVE }
    }

    /// The SVG of this figure alone; `None` without bars.
    pub(crate) fn draw(self, sheet: Sheet<'_>) -> Option<String> {
        draw(&[self], sheet)
    }

    /// Adds the items of this figure, and returns where it ends.
    fn lay_out(&self, sheet: Sheet<'_>, names_width: i32, mut y: i32, items: &mut Vec<Item>) -> i32 {
        let (line, full) = (sheet.line(), sheet.width - 2 * MARGIN);
        let paragraph = |text: &str, y: i32, items: &mut Vec<Item>| {
            let lines = sheet.fold(text, full);
            let end = y + line * lines.len() as i32;
            items.push(Item::Text(lines, (MARGIN, y)));
            end
        };
        y = paragraph(&self.title, y, items) + MARGIN;
        // Long names stand above their bars.
        let are_above = 5 * names_width > 2 * sheet.width;
        let left = if are_above { MARGIN } else { names_width + 2 * MARGIN };
        let totals = self.bars.iter().map(|(_, parts)| parts.iter().sum::<f64>());
        let longest = totals.chain(self.crossed_at.iter().flatten().copied()).fold(self.length_min, f64::max);
        let room = sheet.width - left - 2 * MARGIN - sheet.width_of("00.0 ms");
        let at = |length: f64| left + (length / longest * f64::from(room)) as i32;
        for (row, (name, parts)) in self.bars.iter().enumerate() {
            let below_name = paragraph(name, y + 4, items);
            y = if are_above { below_name } else { y };
            let mut end = 0.0;
            for (number, part) in parts.iter().enumerate() {
                let (from, to) = (at(end), at(end + part));
                items.extend((from < to).then_some(Item::Part(number, [(from, y), (to, y + BAR_HEIGHT)])));
                end += part;
            }
            let crossed = self.crossed_at.get(row).copied().flatten();
            items.extend(crossed.map(|length| Item::Crossing((at(length), y))));
            let behind = at(end.max(crossed.unwrap_or(0.0))) + MARGIN;
            items.push(Item::Text(vec![or_absent(parts.first().map(|_| end), self.form)], (behind, y + 4)));
            y += BAR_HEIGHT + MARGIN;
        }
        let mut x = MARGIN;
        for (number, part) in self.parts.iter().enumerate() {
            let width = BAR_HEIGHT + 3 * MARGIN + sheet.width_of(part);
            if x + width > sheet.width {
                (x, y) = (MARGIN, y + BAR_HEIGHT + 4);
            }
            items.push(Item::Part(number, [(x, y), (x + BAR_HEIGHT, y + BAR_HEIGHT)]));
            items.push(Item::Text(vec![(*part).to_owned()], (x + BAR_HEIGHT + MARGIN, y + 4)));
            x += width;
        }
        y + MARGIN + if self.parts.is_empty() { 0 } else { BAR_HEIGHT + MARGIN }
    }
}

impl Item {
    fn draw(&self, canvas: &mut Canvas) {
        match *self {
            Self::Text(ref lines, at) => canvas.lines(lines, at),
            Self::Crossing((x, y)) => {
                canvas.path([(x, y - 3), (x, y + BAR_HEIGHT + 3)], Look::of(Colour::BLACK, 0))
            }
            Self::Part(number, corners @ [(left, top), (right, _)]) => {
                canvas.rectangle(corners, COLOURS[number % COLOURS.len()], 1.0);
                let (stripes, ink) =
                    (number as i32 / 2, if number % 2 == 0 { Colour::WHITE } else { Colour::BLACK });
                let heights = (1..=stripes).map(|stripe| top + stripe * BAR_HEIGHT / (stripes + 1));
                heights.for_each(|y| canvas.path([(left, y), (right, y)], Look::thin(ink)));
            }
        }
    }
}
