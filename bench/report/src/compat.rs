//! Items of earlier releases.

use crate::Cell;
use crate::format::{
    metrics,
    place::{Place, Step},
};
use crate::tables::{
    builder::{Extent, Table},
    figures,
    layout::Layout,
};

impl Layout {
    /// The freshness of reads in a run's cells, for systems whose reads may be stale.
    pub fn freshness(cells: &[Cell]) -> Self {
        figures::freshness(cells, Extent::Whole).layout
    }

    /// The most important columns, without ranges and details. A column in which all rows are equal is left out. The caption stays.
    #[must_use]
    pub fn brief(&self) -> Self {
        // A layout has only its headings. A column with an unknown one is not important.
        let known = (0..)
            .zip(&self.headings)
            .filter_map(|(at, own)| Some((at, *metrics::all().find(|it| it.heading == own)?)));
        let table =
            known.fold(Table::of(&self.rows), |table, (at, it)| table.column(it, |row| row[at].clone()));
        table.brief().layout(self.caption.clone())
    }
}

/// The name of the row that measures a rate of `cell`; `again` for the second measurement of a rate that has failed once.
pub fn name_at(cell: &str, load: &str, again: bool) -> String {
    let steps = [Step::Rate].into_iter().chain(again.then_some(Step::Again)).collect();
    Place { cell: cell.to_owned(), steps, ..Place::default() }.name(load)
}
