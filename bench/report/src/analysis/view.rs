//! A run as tables see it.

use std::ops::Deref;

use crate::analysis::{
    objective::Objective,
    quantity::{Quantity, Round},
    rows::{Row, rows_of},
};
use crate::{Cell, format::metrics::Metric};

/// The rounds of one cell and system.
#[derive(Clone)]
pub(crate) struct Line<'a> {
    row: Row<'a>,
    pub(crate) rounds: Vec<Round<'a>>,
}

impl<'a> Line<'a> {
    /// The lines of these rounds, in the order of tables.
    pub(crate) fn all(cells: impl IntoIterator<Item = &'a Cell>) -> Vec<Self> {
        let line =
            |row: Row<'a>| Self { rounds: row.cells.iter().map(|cell| Round::of(cell)).collect(), row };
        rows_of(&Vec::from_iter(cells)).into_iter().map(line).collect()
    }

    /// Those of fixed loads, without the steps of searches.
    pub(crate) fn fixed(cells: &'a [Cell]) -> Vec<Self> {
        Self::all(cells.iter().filter(|cell| Objective::of(cell).is_none()))
    }

    /// A figure, with the rounds joined as the list says.
    pub(crate) fn value(&self, metric: Metric) -> Option<f64> {
        Quantity::of_metric(metric).joined(&self.rounds)
    }
}

impl<'a> Deref for Line<'a> {
    type Target = Row<'a>;

    fn deref(&self) -> &Row<'a> {
        &self.row
    }
}
