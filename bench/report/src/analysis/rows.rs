//! Cells to table rows: one row per plan cell and system, with the median and range over its repeats.

use std::collections::{BTreeMap, BTreeSet};

use crate::analysis::doubt::Doubt;
use crate::analysis::quantity::Quantity;
use crate::analysis::ratios::{FLOOR, by_round, counterpart, floor_of};
use crate::format::metrics::Metric;
use crate::spread::Spread;
use crate::{Cell, Reason, Validity, Verdict};

/// Number of rounds that a comparison needs before systems are ranked.
pub(crate) const RANK_ROUNDS_MIN: usize = 5;

/// One row of a table.
#[derive(Clone, Debug)]
pub(crate) struct Row<'a> {
    /// The first repeat. It represents the parameters, which all repeats share.
    pub first: &'a Cell,
    /// Number of rows of `cells.csv` behind this one: one for each round.
    pub repeats: usize,
    /// All repeats, in the order of the file.
    pub cells: Vec<&'a Cell>,
    /// The rounds of its floor; none for the floor itself.
    floor: Vec<&'a Cell>,
    /// The worst verdict.
    pub verdict: Verdict,
    /// Number of operations checked in all repeats.
    pub judged_ops: u64,
    /// The worst validity.
    pub validity: Validity,
    /// Number of repeats by reason.
    pub reasons: BTreeMap<Reason, usize>,
    /// The rank among the systems of this cell that have the same kind of guarantee; `None` if the row is not ranked.
    pub rank: Option<Rank>,
}

/// A rank among the systems of one cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// The place, from 1.
    pub place: usize,
    /// Whether other systems share the place because ranges overlap.
    pub tied: bool,
}

impl Row<'_> {
    /// The mean over the rounds that have a value. Unlike medians, the means of parts add up to that of the whole.
    pub(crate) fn mean(&self, read: &dyn Fn(&Cell) -> Option<f64>) -> Option<f64> {
        let values = Vec::from_iter(self.cells.iter().filter_map(|cell| read(cell)));
        (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
    }

    /// Whether this row is the floor with which others are compared.
    pub(crate) fn is_floor(&self) -> bool {
        self.first.system == floor_of(&self.first.system)
    }

    /// Whether the row is of a store whose reads may be stale.
    pub(crate) fn is_eventual(&self) -> bool {
        self.first.freshness.promise.is_some()
    }

    /// Rows are ranked only against those with the same floor and the same kind of guarantee: a weaker guarantee is no merit.
    fn league(&self) -> (bool, bool, bool) {
        (floor_of(&self.first.system) != FLOOR, self.is_eventual(), self.verdict == Verdict::Ordered)
    }

    /// Operations without a result, in all repeats.
    pub(crate) fn failed(&self) -> u64 {
        self.cells.iter().map(|cell| cell.failed()).fold(0, u64::saturating_add)
    }

    /// A figure, with the rounds joined as the list says.
    pub(crate) fn value(&self, metric: Metric) -> Option<f64> {
        Quantity::of_metric(metric).joined(&self.cells)
    }

    /// The same, unless pauses have set it.
    pub(crate) fn own_value(&self, metric: Metric) -> Option<f64> {
        self.value(metric).filter(|_| Doubt::of_figure(&Quantity::of_metric(metric), &self.cells).is_result())
    }

    /// The median and the range of a figure; `None` if tables do not show it for this row, such as the latency of a closed loop.
    pub(crate) fn range(&self, quantity: &Quantity) -> Option<Spread> {
        self.spread(|cell| quantity.of(cell).filter(|_| quantity.is_shown(cell)))
    }

    /// The p50 by which it may be ordered; `None` if pauses have set it.
    pub(crate) fn ranked_p50(&self) -> Option<Spread> {
        self.range(Quantity::P50).filter(|_| Doubt::of_figure(Quantity::P50, &self.cells).is_result())
    }

    /// The median of the per-round ratios to the floor; `None` for the floor itself, and where the ratio has no meaning.
    pub(crate) fn over_floor(&self, quantity: &Quantity) -> Option<f64> {
        Some(Spread::of(by_round(&self.cells, &self.floor, quantity).map(|it| it.1))?.median)
    }

    /// The spread of a value over the repeats that have it.
    pub(crate) fn spread(&self, value: impl Fn(&Cell) -> Option<f64>) -> Option<Spread> {
        Spread::of(self.cells.iter().filter_map(|cell| value(cell)))
    }

    pub(crate) fn doubt(&self) -> Doubt {
        Doubt::of(&self.cells)
    }

    /// Whether the row may be ranked: it is a valid measurement, a guarantee was kept, and there are enough rounds.
    fn may_be_ranked(&self) -> bool {
        let trusted = self.doubt() == Doubt::None;
        trusted && self.repeats >= RANK_ROUNDS_MIN && !self.is_floor() && self.merit().is_some()
    }

    /// The value by which rows are ranked; smaller is better. It is the negated throughput in a closed loop, otherwise the
    /// response time.
    fn merit(&self) -> Option<Spread> {
        if !self.first.is_closed_loop() {
            return self.ranked_p50();
        }
        self.range(Quantity::THROUGHPUT).map(|rate| Spread {
            median: -rate.median,
            min: -rate.max,
            max: -rate.min,
        })
    }
}

/// The rows of these rounds, by plan cell. Within a cell the floor comes first, then ranked systems by rank, then the others by name.
pub(crate) fn rows<'a>(cells: impl IntoIterator<Item = &'a Cell>) -> Vec<Row<'a>> {
    let cells = Vec::from_iter(cells);
    let mut groups: BTreeMap<(&str, &str), Vec<&Cell>> = BTreeMap::new();
    cells.iter().for_each(|cell| groups.entry((&cell.cell, &cell.system)).or_default().push(cell));
    let floors = Vec::from_iter(cells.iter().copied().filter(|cell| cell.system == floor_of(&cell.system)));
    let floor = |own: &Cell| {
        let found = counterpart(floors.iter().copied(), own, floor_of(&own.system));
        found.filter(|it| it.system != own.system).map_or(&[][..], |it| &groups[&(&*it.cell, &*it.system)])
    };
    let mut rows = Vec::from_iter(groups.values().map(|repeats| row(repeats, floor(repeats[0]))));
    for of_cell in rows.chunk_by_mut(|a, b| a.first.cell == b.first.cell) {
        let leagues: BTreeSet<_> = of_cell.iter().map(Row::league).collect();
        leagues.into_iter().for_each(|league| rank(of_cell, league));
    }
    rows.sort_by_cached_key(|row| {
        let (is_routed, ..) = row.league();
        let place = row.rank.map(|rank| (row.league(), rank.place));
        (row.first.order(), is_routed, !row.is_floor(), place.is_none(), place, &row.first.system)
    });
    rows
}

fn row<'a>(repeats: &[&'a Cell], floor: &[&'a Cell]) -> Row<'a> {
    let first = repeats[0];
    Row {
        first,
        repeats: repeats.len(),
        cells: repeats.to_vec(),
        floor: floor.to_vec(),
        verdict: repeats.iter().map(|cell| cell.verdict).max().unwrap_or(Verdict::Unchecked),
        judged_ops: repeats.iter().fold(0, |sum, cell| sum.saturating_add(cell.judged_ops)),
        validity: repeats.iter().map(|cell| cell.validity).max().unwrap_or(Validity::Invalid),
        reasons: count_reasons(repeats),
        rank: None,
    }
}

fn count_reasons(repeats: &[&Cell]) -> BTreeMap<Reason, usize> {
    let mut counts = BTreeMap::new();
    for cell in repeats {
        let once: BTreeSet<Reason> = cell.reasons.iter().copied().collect();
        once.into_iter().for_each(|reason| *counts.entry(reason).or_insert(0) += 1);
    }
    counts
}

/// Ranks the rows of one plan cell that are in this league. Neighbours whose ranges overlap cannot be distinguished and share a place.
fn rank(rows: &mut [Row<'_>], league: (bool, bool, bool)) {
    let merits = rows.iter().enumerate().filter(|(_, row)| row.may_be_ranked() && row.league() == league);
    let mut order: Vec<(usize, Spread)> = merits.filter_map(|(at, row)| Some((at, row.merit()?))).collect();
    if order.len() < 2 {
        // A system without competitors is not ranked.
        return;
    }
    order.sort_by(|a, b| a.1.median.total_cmp(&b.1.median));
    let mut place = 1;
    for tied in order.chunk_by(|a, b| a.1.overlaps(&b.1)) {
        for (at, _) in tied {
            rows[*at].rank = Some(Rank { place, tied: tied.len() > 1 });
        }
        place += tied.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell_of;

    fn five(system: &str, slowest: f64) -> Vec<Cell> {
        (1..=5).map(|round| cell_of(system, round, slowest + f64::from(round))).collect()
    }

    fn ranks(cells: &[Cell]) -> Vec<(&str, Option<(usize, bool)>)> {
        let pair = |row: Row<'_>| row.rank.map(|rank| (rank.place, rank.tied));
        rows(cells).into_iter().map(|row| (&row.first.system[..], pair(row))).collect()
    }

    #[test]
    fn systems_whose_ranges_overlap_share_a_rank() {
        let cells =
            [five("raft", 100.0), five("paxos", 102.0), five("pbft", 10.0), five(FLOOR, 900.0)].concat();
        let expected = [
            (FLOOR, None),
            ("paxos", Some((1, true))),
            ("raft", Some((1, true))),
            ("pbft", Some((3, false))),
        ];
        assert_eq!(ranks(&cells), expected);
    }

    #[test]
    fn eventually_consistent_systems_are_ranked_only_against_each_other() {
        let mut cells = [five("gossip", 900.0), five("dynamo", 800.0)].concat();
        cells.iter_mut().for_each(|cell| cell.freshness.promise = Some("eventual".into()));
        cells.extend([five("raft", 100.0), five("pbft", 10.0)].concat());
        let places = [("raft", 1), ("pbft", 2), ("gossip", 1), ("dynamo", 2)];
        assert_eq!(ranks(&cells), places.map(|(system, place)| (system, Some((place, false)))));
    }

    #[test]
    fn a_suspect_row_is_shown_and_never_ranked() {
        let mut cells = [five("raft", 100.0), five("paxos", 10.0), five("pbft", 50.0)].concat();
        cells[0].validity = Validity::Suspect;
        cells[0].reasons = vec![Reason::LateSend, Reason::LateSend];
        assert_eq!(ranks(&cells), [("pbft", Some((1, false))), ("paxos", Some((2, false))), ("raft", None)]);
        let rows = rows(&cells);
        assert_eq!((rows[2].validity, rows[2].reasons[&Reason::LateSend]), (Validity::Suspect, 1));
    }

    #[test]
    fn cells_are_sorted_by_the_numbers_in_their_names() {
        let cell = |name: &str| cell_of("raft", 1, 1.0).named(name);
        let cells = ["a/replicas=16", "b", "a/replicas=8"].map(cell);
        let names = rows(&cells).into_iter().map(|row| &row.first.cell[..]).collect::<Vec<_>>();
        assert_eq!(names, ["a/replicas=8", "a/replicas=16", "b"]);
    }

    #[test]
    fn a_system_without_competitors_has_no_rank() {
        assert_eq!(
            ranks(&[five("raft", 100.0), five(FLOOR, 900.0)].concat()),
            [(FLOOR, None), ("raft", None)]
        );
    }

    #[test]
    fn rows_with_a_violation_or_too_few_repeats_are_not_ranked() {
        let mut wrong = five("raft", 100.0);
        wrong[4].verdict = Verdict::Violated;
        assert_eq!(ranks(&wrong), [("raft", None)]);
        assert_eq!(rows(&wrong)[0].verdict, Verdict::Violated);
        assert_eq!(ranks(&five("raft", 100.0)[..4]), [("raft", None)]);
    }

    #[test]
    fn under_an_offered_rate_systems_are_ranked_by_response_time() {
        let mut cells = [five("raft", 100.0), five("paxos", 500.0)].concat();
        for cell in &mut cells {
            cell.load = "open:100".into();
            let p50 = if cell.system == "raft" { 100_000 } else { 200_000 };
            cell.response_ns.p50 = Some(p50 + u64::from(cell.round));
        }
        assert_eq!(ranks(&cells), [("raft", Some((1, false))), ("paxos", Some((2, false)))]);
    }

    #[test]
    fn each_row_has_its_ratio_to_the_floor() {
        let cells = [five("raft", 0.0), five(FLOOR, 0.0)].concat();
        let rows = rows(&cells);
        assert_eq!(
            (rows[0].over_floor(Quantity::THROUGHPUT), rows[0].over_floor(Quantity::P50)),
            (None, None)
        );
        assert_eq!(
            (rows[1].over_floor(Quantity::THROUGHPUT), rows[1].over_floor(Quantity::P50)),
            (Some(1.0), None)
        );
    }

    #[test]
    fn programs_have_their_own_floor_and_no_rank_among_native_systems() {
        let systems = [
            ("maelstrom", 50.0),
            ("maelstrom-floor", 200.0),
            ("raft", 100.0),
            ("pbft", 10.0),
            (FLOOR, 900.0),
        ];
        let cells = systems.map(|(system, rate)| five(system, rate)).concat();
        let native = [(FLOOR, None), ("raft", Some((1, false))), ("pbft", Some((2, false)))];
        assert_eq!(ranks(&cells), [&native[..], &[("maelstrom-floor", None), ("maelstrom", None)]].concat());
        let ratio = rows(&cells)[4].over_floor(Quantity::THROUGHPUT).unwrap();
        assert!((ratio - 0.25).abs() < 0.02, "{ratio}");
    }
}
