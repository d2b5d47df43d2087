//! Items of earlier releases.

use crate::Cell;
use crate::format::{
    metrics,
    place::{Place, Step},
};
use crate::tables::{figures, layout::Layout, metric_table::MetricTable};

impl Layout {
    /// The freshness of reads in a run's cells, for systems whose reads may be stale.
    pub fn freshness(cells: &[Cell]) -> Self {
        figures::freshness(cells).layout
    }

    /// The most important columns, without ranges and details. A column in which all rows are equal is left out.
    #[must_use]
    pub fn brief(&self) -> Self {
        // A layout has only its headings. A column with an unknown one is not important.
        let metric =
            |heading: &String| *metrics::all().find(|it| it.heading == heading).unwrap_or(&metrics::SEED);
        // Nor has it more of its caption than the text. The program itself does not call this.
        let brief_caption = self.caption.replace("median and min–max", "median");
        MetricTable {
            brief_caption,
            metrics: self.headings.iter().map(metric).collect(),
            layout: self.clone(),
        }
        .brief(None)
    }
}

/// The name of the row that measures a rate of `cell`; `again` for the second measurement of a rate that has failed once.
pub fn name_at(cell: &str, load: &str, again: bool) -> String {
    let steps = [Step::Rate].into_iter().chain(again.then_some(Step::Again)).collect();
    Place { cell: cell.to_owned(), steps, ..Place::default() }.name(load)
}
