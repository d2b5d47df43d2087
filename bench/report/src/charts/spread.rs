//! How many rounds updates need in gossip clusters of several sizes, as a chart. The same run yields the same bytes.

use std::{collections::BTreeMap, ops::Range};

use plotters::{coord::Shift, prelude::*};

use super::{COLOURS, ChartError, FONT, Failure, draw_legend, draw_line, svg};
use crate::{Cell, Gossip, Quartet};

const WIDTH: u32 = 960;
const HEIGHT: u32 = 460;

/// The shares of nodes for which lines are drawn.
const SHARES: [&str; 3] = ["100 %", "99 %", "50 %"];
/// The switch whose values have a part of the chart each.
const EXCHANGE: &str = "gossip.exchange";

/// The data for one size of cluster and one exchange.
struct Spread<'a> {
    exchange: &'a str,
    nodes: f64,
    /// Rounds to reach each of [`SHARES`].
    rounds: [Quartet; SHARES.len()],
    expected: f64,
}

impl<'a> Spread<'a> {
    fn of(cell: &'a Cell) -> Option<Self> {
        let gossip = cell.gossip?;
        let Gossip { half_ns, most_ns, all_ns, expected_rounds, .. } = gossip;
        Some(Self {
            exchange: cell.switches.get(EXCHANGE)?,
            nodes: cell.replicas.into(),
            rounds: [all_ns?, most_ns?, half_ns?].map(|time| gossip.in_rounds(time)),
            expected: expected_rounds,
        })
    }
}

/// The chart of the first cell of the plan that compares sizes, as SVG; `None` if there is none. Only the first round is drawn,
/// because the others would be drawn over it.
pub fn draw(cells: &[Cell]) -> Result<Option<String>, ChartError> {
    let spreads = || {
        cells
            .iter()
            .filter(|cell| cell.round == 1)
            .filter_map(|cell| Some((cell.place().cell.clone(), Spread::of(cell)?)))
    };
    let has_sizes = |(name, spread): &(String, Spread<'_>)| {
        spreads().any(|(other_name, other)| {
            (&other_name, other.exchange) == (name, spread.exchange) && other.nodes != spread.nodes
        })
    };
    let Some((name, _)) = spreads().find(has_sizes) else { return Ok(None) };
    let mut spreads: Vec<Spread<'_>> =
        spreads().filter(|(other, _)| *other == name).map(|(_, spread)| spread).collect();
    spreads.sort_by(|a, b| a.nodes.total_cmp(&b.nodes));
    svg((WIDTH, HEIGHT), |root| draw_rounds(root, &spreads)).map(Some)
}

fn draw_rounds(root: &DrawingArea<SVGBackend<'_>, Shift>, spreads: &[Spread<'_>]) -> Result<(), Failure> {
    let mut by_exchange: BTreeMap<&str, Vec<&Spread<'_>>> = BTreeMap::new();
    spreads.iter().for_each(|spread| by_exchange.entry(spread.exchange).or_default().push(spread));
    let tops = spreads.iter().map(|spread| spread.rounds[0].p95.max(spread.expected));
    let top = tops.fold(1.0, f64::max) * 1.1;
    let areas = root.split_evenly((1, by_exchange.len().max(1)));
    for ((exchange, spreads), area) in by_exchange.iter().zip(&areas) {
        draw_exchange(area, exchange, spreads, 0.0..top)?;
    }
    Ok(())
}

/// Draws one exchange: rounds to reach 50, 99 and 100 % of n nodes, over log n.
fn draw_exchange(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    exchange: &str,
    spreads: &[&Spread<'_>],
    rounds: Range<f64>,
) -> Result<(), Failure> {
    let nodes =
        |pick: fn(f64, f64) -> f64, start| spreads.iter().map(|spread| spread.nodes).fold(start, pick);
    let range = nodes(f64::min, f64::INFINITY) * 0.9..nodes(f64::max, 1.0) * 1.1;
    let mut builder = ChartBuilder::on(area);
    builder.margin(10).x_label_area_size(36).y_label_area_size(44).caption(exchange, (FONT, 18));
    let mut chart = builder.build_cartesian_2d(range.log_scale(), rounds)?;
    chart
        .configure_mesh()
        .light_line_style(TRANSPARENT)
        .bold_line_style(BLACK.mix(0.12))
        .x_desc("nodes")
        .y_desc("rounds")
        .x_label_formatter(&|nodes| format!("{nodes:.0}"))
        .label_style((FONT, 13))
        .draw()?;
    let last: Vec<(f64, f64)> = spreads.iter().map(|spread| (spread.nodes, spread.rounds[0].p95)).collect();
    let first = spreads.iter().rev().map(|spread| (spread.nodes, spread.rounds[0].p05));
    let band: Vec<(f64, f64)> = last.into_iter().chain(first).collect();
    chart.draw_series([Polygon::new(band, COLOURS[0].mix(0.2))])?;
    for ((share, name), colour) in SHARES.into_iter().enumerate().zip(COLOURS) {
        let line = spreads.iter().map(|spread| (spread.nodes, spread.rounds[share].p50));
        draw_line(&mut chart, name, line.collect(), colour.stroke_width(2))?;
    }
    let expected = spreads.iter().map(|spread| (spread.nodes, spread.expected));
    draw_line(&mut chart, "100 %, expected", expected.collect(), BLACK.into())?;
    draw_legend(&mut chart, SeriesLabelPosition::UpperLeft)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::spread_cell;

    #[test]
    fn each_exchange_is_drawn_with_the_expected_rounds_and_drawing_is_deterministic() {
        let sizes = |exchange| [32, 10_000].map(|nodes| spread_cell("spread", exchange, nodes));
        let cells = [sizes("pull"), sizes("push")].concat();
        let svg = draw(&cells).unwrap().unwrap();
        assert_eq!(svg.matches("expected").count(), 2, "{svg}");
        assert!(["pull", "push", "99 %"].iter().all(|word| svg.contains(word)));
        assert_eq!(draw(&cells).unwrap().unwrap(), svg);
    }

    #[test]
    fn only_the_cell_that_compares_sizes_is_drawn() {
        let cells = [
            spread_cell("deaths", "push-pull", 8),
            spread_cell("spread", "pull", 8),
            spread_cell("spread", "pull", 32),
        ];
        let svg = draw(&cells).unwrap().unwrap();
        assert!(svg.contains("pull") && !svg.contains("push-pull"), "{svg}");
        assert_eq!(draw(&cells[..2]).unwrap(), None);
    }
}
