//! A run as tables see it: its rows with their extras and their histograms, and its origin.

use std::{cell::OnceCell, ops::Deref, slice};

use crate::analysis::{
    capacity::Capacity,
    objective::Objective,
    quantity::{Quantity, Round, Times},
    rows::{Row, rows},
};
use crate::format::{hlog, metrics::Metric, origin::Origin, quantiles::samples};
use crate::{Cell, LatencyKind, LatencyRecord, Quantiles, Verdict};

pub(crate) struct View<'a> {
    pub(crate) cells: &'a [Cell],
    pub(crate) origin: Origin,
    /// In the order of tables, with the steps of searches.
    pub(crate) lines: Vec<Line<'a>>,
    records: &'a [LatencyRecord],
}

/// The rounds of one cell and system.
#[derive(Clone)]
pub(crate) struct Line<'a> {
    row: Row<'a>,
    pub(crate) rounds: Vec<Round<'a>>,
    records: &'a [LatencyRecord],
    /// For each of the [`Times`].
    merged: [OnceCell<Quantiles>; 4],
}

impl<'a> View<'a> {
    /// Only merged quantiles need the `records`.
    pub(crate) fn of(cells: &'a [Cell], records: &'a [LatencyRecord]) -> Self {
        let line = |row: Row<'a>| {
            let rounds = row.cells.iter().map(|cell| Round::of(cell)).collect();
            Line { row, rounds, records, merged: Default::default() }
        };
        Self { cells, origin: Origin::of(cells), lines: rows(cells).into_iter().map(line).collect(), records }
    }

    /// The lines of fixed loads.
    pub(crate) fn fixed(&self) -> Vec<&Line<'a>> {
        self.lines.iter().filter(|line| Objective::of(line.first).is_none()).collect()
    }

    /// The one measurement that passed at a capacity, or else the lowest that failed.
    pub(crate) fn at(&self, capacity: &'a Capacity<'a>) -> Option<Line<'a>> {
        Self::of(slice::from_ref(capacity.passed().or(capacity.first_failed())?), self.records).lines.pop()
    }
}

impl Line<'_> {
    /// A figure, with the rounds joined as the list says.
    pub(crate) fn value(&self, metric: Metric) -> Option<f64> {
        Quantity::of_metric(metric).joined(&self.rounds)
    }

    /// The quantiles of the histograms of all rounds together. One stall can set them, unlike the median of the rounds.
    pub(crate) fn merged(&self, times: Times) -> Quantiles {
        let of = |kind, classes: &[&str]| {
            let is_wanted = |it: &LatencyRecord| it.kind == kind && classes.contains(&&it.class[..]);
            let all = hlog::merged(self.records, &self.cells, is_wanted)?;
            Some(Quantiles::of_samples(&all, samples(all.len(), self.first.operations_per_request)))
        };
        let merge = || match times {
            Times::Responses => Quantiles::merged(self.records, &self.cells),
            Times::Reads => of(LatencyKind::Response, &["read"]),
            Times::Visibility if self.verdict != Verdict::Linearizable => {
                of(LatencyKind::Visible, &["write"])
            }
            // In a linearizable system, a write is visible when it is answered.
            Times::Writes | Times::Visibility => of(LatencyKind::Response, &["write", "rmw"]),
        };
        *self.merged[times as usize].get_or_init(|| merge().unwrap_or_default())
    }
}

impl<'a> Deref for Line<'a> {
    type Target = Row<'a>;

    fn deref(&self) -> &Row<'a> {
        &self.row
    }
}
