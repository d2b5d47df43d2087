//! A grid of tiles whose colours show ratios: blue above 1, orange below.

use super::{
    Colour,
    sheet::{Anchor, Sheet},
};

const MARGIN: i32 = 8;
const TILE_HEIGHT: i32 = 34;
/// Between two tiles.
const GAP: i32 = 2;
const ABOVE: Colour = Colour(31, 119, 180);
const BELOW: Colour = Colour(214, 95, 14);
const NEUTRAL: Colour = Colour(238, 238, 238);
/// A ratio of this factor, or of its inverse, has the strongest colour.
const FACTOR_MAX: f64 = 8.0;
/// Black text stays readable up to the higher one.
const OPACITIES: (f64, f64) = (0.12, 0.8);

/// A text, and the ratio that colours it; `None` for a grey tile.
pub(crate) struct Tile {
    pub(crate) text: String,
    pub(crate) ratio: Option<f64>,
}

/// Each row has a name, and a tile for each column.
pub(crate) struct HeatMap {
    pub(crate) title: String,
    pub(crate) columns: Vec<String>,
    pub(crate) rows: Vec<(String, Vec<Tile>)>,
    /// What the colours and marks mean.
    pub(crate) key: String,
}

impl HeatMap {
    pub(crate) fn draw(&self, sheet: Sheet<'_>) -> String {
        let (line, text_width) = (sheet.line(), sheet.width - 2 * MARGIN);
        let left = 2 * MARGIN + self.rows.iter().map(|(name, _)| sheet.width_of(name)).max().unwrap_or(0);
        let width = (sheet.width - MARGIN - left) / self.columns.len().max(1) as i32;
        let (title, key) = (sheet.fold(&self.title, text_width), sheet.fold(&self.key, text_width));
        let top = 2 * MARGIN + line * (title.len() as i32 + 2);
        let bottom = top + TILE_HEIGHT * self.rows.len() as i32;
        sheet.draw(bottom + 2 * MARGIN + line * key.len() as i32, |canvas| {
            canvas.title(&title, (MARGIN, MARGIN));
            for (name, column) in self.columns.iter().zip(0..) {
                let x = left + width * column + width / 2;
                // A name that is too wide is broken after its first dash.
                let end = name.find('-').filter(|_| sheet.width_of(name) > width).map_or(0, |dash| dash + 1);
                for (part, lines) in
                    [(&name[..end], 2), (&name[end..], 1)].into_iter().filter(|it| !it.0.is_empty())
                {
                    canvas.aligned(part, (x, top - lines * line), Anchor::Middle);
                }
            }
            for ((name, tiles), row) in self.rows.iter().zip(0..) {
                let y = top + TILE_HEIGHT * row;
                let text_y = y + (TILE_HEIGHT - GAP) / 2 - line / 3;
                canvas.text(name, (MARGIN, text_y));
                for (tile, column) in tiles.iter().zip(0..) {
                    let x = left + width * column;
                    let (colour, opacity) = tile.ratio.map_or((NEUTRAL, 1.0), shade);
                    canvas.rectangle([(x, y), (x + width - GAP, y + TILE_HEIGHT - GAP)], colour, opacity);
                    canvas.aligned(&tile.text, (x + width / 2, text_y), Anchor::Middle);
                }
            }
            canvas.lines(&key, (MARGIN, bottom + MARGIN));
        })
    }
}

/// The colour of a ratio, and its opacity in hundredths.
fn shade(ratio: f64) -> (Colour, f64) {
    let strength = ratio.log(FACTOR_MAX).abs().min(1.0);
    let opacity = OPACITIES.0 + strength * (OPACITIES.1 - OPACITIES.0);
    (if ratio > 1.0 { ABOVE } else { BELOW }, (100.0 * opacity).round() / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_and_its_inverse_have_equally_strong_opposite_colours() {
        assert_eq!([shade(2.0), shade(0.5)], [(ABOVE, 0.35), (BELOW, 0.35)]);
        assert_eq!([shade(8.0).1, shade(100.0).1, shade(0.0).1], [OPACITIES.1; 3]);
    }
}
