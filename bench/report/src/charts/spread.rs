//! How many rounds updates need in gossip clusters of several sizes, as a chart. The same run yields the same bytes.

use std::collections::BTreeMap;

use super::{
    COLOURS, Colour,
    axis::{Axis, plain},
    plot::{Chart, Figure, Series},
    sheet::Look,
};
use crate::View;
use crate::format::numbers::count;
use crate::{Cell, Gossip, Quartet};

/// The shares of nodes for which lines are drawn.
const SHARES: [&str; 3] = ["100 %", "99 %", "50 %"];
/// The switch whose values have a part of the chart each.
const EXCHANGE: &str = "gossip.exchange";

/// The data for one size of cluster and one exchange.
struct Spread<'a> {
    exchange: &'a str,
    nodes: f64,
    /// Rounds to reach each of `SHARES`.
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

pub(crate) fn chart(view: &View<'_>) -> Chart {
    let spreads = || {
        view.cells()
            .filter(|cell| cell.round == 1)
            .filter_map(|cell| Some((cell.place.cell.clone(), Spread::of(cell)?)))
    };
    let has_sizes = |(name, spread): &(String, Spread<'_>)| {
        spreads().any(|(other_name, other)| {
            (&other_name, other.exchange) == (name, spread.exchange) && other.nodes != spread.nodes
        })
    };
    let Some((name, _)) = spreads().find(has_sizes) else { return Chart::default() };
    let mut spreads: Vec<Spread<'_>> =
        spreads().filter(|(other, _)| *other == name).map(|(_, spread)| spread).collect();
    spreads.sort_by(|a, b| a.nodes.total_cmp(&b.nodes));
    let mut by_exchange: BTreeMap<&str, Vec<&Spread<'_>>> = BTreeMap::new();
    spreads.iter().for_each(|spread| by_exchange.entry(spread.exchange).or_default().push(spread));
    let x = Axis::logarithmic("nodes", count, spreads.iter().map(|spread| spread.nodes));
    let y = Axis::from_zero("rounds", plain, spreads.iter().map(|it| it.rounds[0].p95.max(it.expected)));
    let figure =
        |(exchange, spreads): (&str, Vec<_>)| Figure::new(exchange, x.clone(), y.clone(), series(&spreads));
    let key =
        "median rounds until this share of the nodes knows an update; band: 5th to 95th percentile for 100 %";
    Chart { figures: by_exchange.into_iter().map(figure).collect(), key: key.to_owned() }
}

/// The rounds to reach 50, 99 and 100 % of the nodes with one exchange. The thin line of the expected rounds lies on top.
fn series(spreads: &[&Spread<'_>]) -> Vec<Series> {
    let line = |of: &dyn Fn(&Spread<'_>) -> f64| Vec::from_iter(spreads.iter().map(|it| (it.nodes, of(it))));
    let of_share =
        |(share, name)| Series::line(name, Look::of(COLOURS[share], share), line(&|it| it.rounds[share].p50));
    let mut series: Vec<Series> = SHARES.into_iter().enumerate().map(of_share).collect();
    series[0].band = line(&|it| it.rounds[0].p95)
        .into_iter()
        .chain(line(&|it| it.rounds[0].p05).into_iter().rev())
        .collect();
    series.push(Series::line("100 %, expected", Look::thin(Colour::BLACK), line(&|it| it.expected)));
    series
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::spread_cell;

    fn draw(cells: &[Cell]) -> Option<String> {
        chart(&View::of(cells)).draw(crate::charts::sheet::Sheet::PAGE)
    }

    #[test]
    fn each_exchange_is_drawn_with_the_expected_rounds_and_drawing_is_deterministic() {
        let sizes = |exchange| [32, 10_000].map(|nodes| spread_cell("spread", exchange, nodes));
        let cells = [sizes("pull"), sizes("push")].concat();
        let svg = draw(&cells).unwrap();
        assert_eq!(svg.matches("expected").count(), 1, "{svg}");
        assert!(["pull", "push", "99 %"].iter().all(|word| svg.contains(word)));
        assert_eq!(draw(&cells).unwrap(), svg);
    }

    #[test]
    fn only_the_cell_that_compares_sizes_is_drawn() {
        let cells = [
            spread_cell("deaths", "push-pull", 8),
            spread_cell("spread", "pull", 8),
            spread_cell("spread", "pull", 32),
        ];
        let svg = draw(&cells).unwrap();
        assert!(svg.contains("pull") && !svg.contains("push-pull"), "{svg}");
        assert_eq!(draw(&cells[..2]), None);
    }
}
