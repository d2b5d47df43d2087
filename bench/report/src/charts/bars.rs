//! Horizontal bars of several parts, one below the other, with a legend.

use plotters::{coord::Shift, prelude::*};

use super::{COLOURS, ChartError, FONT, Failure, svg};

const WIDTH: u32 = 960;
const BAR_HEIGHT: u32 = 30;
/// Height of the heading and the legend.
const MARGIN_HEIGHT: u32 = 64;
/// Space for the figure behind the longest bar.
const FIGURE_WIDTH: i32 = 90;
/// Width of a character, roughly.
const CHARACTER_WIDTH: i32 = 7;

/// Bars on one scale.
pub(super) struct Bars<'a> {
    pub title: String,
    /// The names of the parts.
    pub parts: &'a [&'a str],
    /// Each bar's name, and the lengths of its parts.
    pub bars: Vec<(String, Vec<f64>)>,
    /// How the length of a bar is written.
    pub form: fn(f64) -> String,
}

/// The SVG of these figures, one above the other.
pub(super) fn draw(figures: &[Bars<'_>]) -> Result<String, ChartError> {
    let height = |figure: &Bars<'_>| MARGIN_HEIGHT + BAR_HEIGHT * figure.bars.len() as u32;
    svg((WIDTH, figures.iter().map(height).sum()), |root| {
        let mut rest = root.clone();
        for figure in figures {
            let (area, below) = rest.split_vertically(height(figure));
            draw_bars(&area, figure)?;
            rest = below;
        }
        Ok(())
    })
}

fn draw_bars(area: &DrawingArea<SVGBackend<'_>, Shift>, figure: &Bars<'_>) -> Result<(), Failure> {
    let Bars { title, parts, bars, form } = figure;
    let font = |size: u32| (FONT, size).into_font();
    let width = |text: &str| CHARACTER_WIDTH * text.chars().count() as i32;
    area.draw(&Text::new(&title[..], (10, 10), font(16)))?;
    let mut x = 10;
    for (part, colour) in parts.iter().zip(COLOURS) {
        area.draw(&Rectangle::new([(x, 38), (x + 12, 50)], colour.filled()))?;
        area.draw(&Text::new(*part, (x + 18, 39), font(13)))?;
        x += width(part) + 36;
    }
    let left = bars.iter().map(|(name, _)| width(name)).max().unwrap_or_default().min(WIDTH as i32 / 2) + 24;
    let longest = bars.iter().map(|(_, parts)| parts.iter().sum::<f64>()).fold(f64::MIN_POSITIVE, f64::max);
    let at = |length: f64| left + (length / longest * f64::from(WIDTH as i32 - left - FIGURE_WIDTH)) as i32;
    for ((name, parts), row) in bars.iter().zip(0..) {
        let top = (MARGIN_HEIGHT + BAR_HEIGHT * row) as i32;
        area.draw(&Text::new(&name[..], (10, top + 5), font(14)))?;
        let mut end = 0.0;
        for (part, colour) in parts.iter().zip(COLOURS) {
            area.draw(&Rectangle::new([(at(end), top), (at(end + part), top + 20)], colour.filled()))?;
            end += part;
        }
        area.draw(&Text::new(form(end), (at(end) + 8, top + 5), font(14)))?;
    }
    Ok(())
}
