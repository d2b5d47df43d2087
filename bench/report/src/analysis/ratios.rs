//! Ratios between two systems, or between two settings of one, paired by round.
//!
//! The speed of a host machine drifts, so two sides are compared only within the same round. Each round gives one ratio,
//! and the table shows the median and range of these ratios. Ratios of medians would mix rounds.

use std::collections::BTreeMap;

pub use super::floors::{FLOOR, floor_of};
use crate::{
    Cell,
    spread::Spread,
    statistics::{Estimate, sign_flip},
};
use crate::{analysis::doubt::Doubt, format::metrics, format::place::short_name};

/// The row of another system with which a row is compared: in the same cell, or in the one that lacks the row's own options. Options of
/// the same name must agree.
pub(crate) fn counterpart<'a>(
    cells: impl Iterator<Item = &'a Cell> + Clone,
    own: &Cell,
    system: &str,
) -> Option<&'a Cell> {
    let values = |cell: &Cell| -> Vec<(String, String)> {
        cell.place().varied.iter().map(|(key, value)| (short_name(key).to_owned(), value.clone())).collect()
    };
    let rows = cells.filter(|row| row.system == system);
    rows.clone().find(|row| row.cell == own.cell).or_else(|| {
        let place = own.place();
        let own_values = place.systems_with_options().next().map(|_| values(own))?;
        rows.filter(|row| {
            row.load == own.load && (&row.place().cell, &row.place().steps) == (&place.cell, &place.steps)
        })
        .find(|row| values(row).iter().all(|value| own_values.contains(value)))
    })
}

/// The quantity that is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// Operations per second.
    Throughput,
    /// Median response time.
    P50,
    /// 99th percentile of response times.
    P99,
    /// 99.9th percentile of response times.
    P999,
    /// Processor time per operation.
    CpuPerOp,
    /// Disk syncs per operation.
    SyncsPerOp,
    /// Messages per operation.
    MessagesPerOp,
    /// The highest rate that kept an objective, of a row that summarises a search.
    Capacity,
}

impl Metric {
    /// The name in tables.
    pub fn name(self) -> &'static str {
        let metric = match self {
            Self::Throughput => metrics::THROUGHPUT_RATIO,
            Self::P50 => metrics::P50,
            Self::P99 => metrics::P99,
            Self::P999 => metrics::P999,
            Self::CpuPerOp => metrics::CPU_RATIO,
            Self::SyncsPerOp => metrics::FSYNCS_RATIO,
            Self::MessagesPerOp => metrics::MESSAGES_RATIO,
            Self::Capacity => metrics::CAPACITY_RATIO,
        };
        metric.heading
    }

    /// The value of one row, in the metric's own unit. A closed loop has no latency of its own: by Little's law, it follows from the
    /// throughput. The throughput of an open loop is that of the load.
    pub fn of(self, cell: &Cell) -> Option<f64> {
        let nanoseconds =
            |value: Option<u64>| value.filter(|_| !cell.is_closed_loop()).map(|value| value as f64);
        match self {
            Self::Throughput => cell.throughput_per_s.filter(|_| cell.is_closed_loop()),
            Self::P50 => nanoseconds(cell.response_ns.p50),
            Self::P99 => nanoseconds(cell.response_ns.p99),
            Self::P999 => nanoseconds(cell.response_ns.p999),
            Self::CpuPerOp => cell.cpu_us_per_op,
            Self::SyncsPerOp => cell.fsyncs_per_op,
            Self::MessagesPerOp => cell.messages_per_op,
            Self::Capacity => cell.offered_per_s,
        }
    }
}

/// One system in one cell of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Side<'a> {
    /// The cell's name.
    pub cell: &'a str,
    /// The system's name.
    pub system: &'a str,
}

/// One side relative to another.
#[derive(Clone, Debug, PartialEq)]
pub struct Ratio {
    /// Median and range of the per-round ratios; `None` if no round has both sides.
    pub spread: Option<Spread>,
    /// The mean of the logarithms of the ratios, with its exact interval; `None` with too few rounds.
    pub change: Option<Estimate>,
    /// Number of rounds that have both sides.
    pub pairs: usize,
    /// Whether every row behind the ratios is a valid measurement with a guarantee that was kept.
    pub usable: bool,
}

/// `side` ÷ `base`.
pub fn paired(cells: &[Cell], side: Side<'_>, base: Side<'_>, metric: Metric) -> Ratio {
    let of = |side: Side<'_>| {
        Vec::from_iter(cells.iter().filter(|it| it.cell == side.cell && it.system == side.system))
    };
    Ratio::of(&of(side), &of(base), metric)
}

impl Ratio {
    pub(crate) fn of(side: &[&Cell], base: &[&Cell], metric: Metric) -> Self {
        Self::with_doubt(side, base, metric).0
    }

    /// The ratio of the rounds of two rows, and the doubt about the rounds that it uses.
    pub(crate) fn with_doubt(side: &[&Cell], base: &[&Cell], metric: Metric) -> (Self, Doubt) {
        let [above, below] =
            [side, base].map(|all| BTreeMap::from_iter(all.iter().map(|it| (it.round, *it))));
        let pairs = above.iter().filter_map(|(round, a)| Some([*a, *below.get(round)?]));
        let ratio = |[a, b]: [&Cell; 2]| Some(metric.of(a)? / metric.of(b).filter(|base| *base > 0.0)?);
        let (ratios, used): (Vec<f64>, Vec<_>) = pairs.filter_map(|it| Some((ratio(it)?, it))).unzip();
        let (spread, doubt) = (Spread::of(ratios.iter().copied()), Doubt::of(used.as_flattened()));
        // Without answers in a round, the ratio is 0, which has no logarithm.
        let change =
            sign_flip(&Vec::from_iter(ratios.iter().map(|it| it.ln()))).filter(|it| it.value.is_finite());
        (Self { spread, change, pairs: used.len(), usable: !used.is_empty() && doubt == Doubt::None }, doubt)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Validity, testing::cell_of};

    fn throughput(cells: &[Cell]) -> Ratio {
        let side = |system| Side { cell: "saturated", system };
        paired(cells, side("raft"), side(FLOOR), Metric::Throughput)
    }

    #[test]
    fn ratios_are_computed_per_round_and_not_from_medians() {
        // The host machine halves its speed in each round, and the ratio stays the same.
        let speeds = [(1, 4_000.0), (2, 2_000.0), (3, 1_000.0)];
        let both = |&(round, speed): &(u32, f64)| {
            [cell_of(FLOOR, round, speed), cell_of("raft", round, speed / 2.0)]
        };
        let ratio = throughput(&speeds.iter().flat_map(both).collect::<Vec<_>>());
        assert_eq!(ratio.spread, Some(Spread { median: 0.5, min: 0.5, max: 0.5 }));
        assert_eq!((ratio.pairs, ratio.usable), (3, true));
    }

    #[test]
    fn a_round_without_one_of_the_systems_gives_no_ratio() {
        let cells = [cell_of(FLOOR, 1, 100.0), cell_of("raft", 2, 50.0), cell_of("raft", 3, 1.0)];
        assert_eq!(throughput(&cells), Ratio { spread: None, change: None, pairs: 0, usable: false });
        let cells = [cell_of(FLOOR, 1, 0.0), cell_of("raft", 1, 50.0)];
        assert_eq!(throughput(&cells).pairs, 0, "there is no ratio to a throughput of 0");
    }

    #[test]
    fn a_ratio_with_a_suspect_row_is_not_usable() {
        let mut cells = [cell_of(FLOOR, 1, 100.0), cell_of("raft", 1, 50.0)];
        cells[0].validity = Validity::Suspect;
        assert!(!throughput(&cells).usable);
    }
}
