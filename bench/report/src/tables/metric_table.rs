//! A table that knows the metric of each column, so that columns can be chosen.

use crate::Verdict;
use crate::format::metrics::{self, Metric};
use crate::tables::layout::Layout;

/// The columns of brief tables, the most important ones first.
const BRIEF: &[Metric] = {
    use metrics::*;
    &[
        CELL,
        SYSTEM,
        FAULT,
        UNAVAILABLE,
        CAUGHT_UP,
        P99_BEFORE,
        P99_MEANWHILE,
        DEGRADED,
        RECOVERED,
        MEANWHILE,
        PROMISE,
        STALE_READS,
        MISSED_WRITES,
        VALUES_PER_READ,
        THROUGHPUT,
        P50,
        P99,
        CPU,
        HAND_OFF_P50,
        FREED_P50,
        MOST_KNOW,
        ALL_KNOW,
        ROUNDS_TO_ALL,
        EXPECTED_ROUNDS,
        BOUND_P50,
        BOUND_P99,
        ERROR_P99,
        OUTSIDE_SHARE,
        VERDICT,
    ]
};
/// Most columns of a brief table.
const BRIEF_COLUMNS_MAX: usize = 7;

/// A layout, and the metric of each of its columns.
#[derive(Clone, Debug)]
pub(crate) struct MetricTable {
    pub(crate) metrics: Vec<Metric>,
    pub(crate) layout: Layout,
    /// The caption without ranges.
    pub(crate) brief_caption: String,
}

impl MetricTable {
    /// The main values of these metrics, for each row. Panics if the table lacks one.
    pub(crate) fn values<const N: usize>(&self, metrics: [Metric; N]) -> impl Iterator<Item = [&str; N]> {
        let places = metrics.map(|metric| self.place(&metric).expect("the table has this column"));
        self.layout.rows.iter().map(move |row| places.map(|place| &row[place].value[..]))
    }

    /// The most important columns except for `left_out`, without ranges and details. A column in which all rows are equal is left out, too,
    /// unless another one is compared with it, or it reports a violation.
    pub(crate) fn brief(&self, left_out: Option<Metric>) -> Layout {
        let Layout { headings, rows, .. } = &self.layout;
        let varies = |column: &usize| {
            rows.len() == 1
                || self.metrics[*column] == metrics::P99_BEFORE
                || rows.iter().any(|row| row[*column].value == Verdict::Violated.name())
                || rows.iter().any(|row| row[*column].value != rows[0][*column].value)
        };
        let wanted = BRIEF.iter().filter(|metric| Some(**metric) != left_out);
        let mut columns: Vec<usize> =
            wanted.filter_map(|metric| self.place(metric).filter(varies)).take(BRIEF_COLUMNS_MAX).collect();
        columns.extend(self.place(&metrics::FAILED));
        columns.sort_unstable();
        let layout = Layout {
            headings: columns.iter().map(|column| headings[*column].clone()).collect(),
            rows: rows
                .iter()
                .map(|row| columns.iter().map(|column| row[*column].clone()).collect())
                .collect(),
            caption: self.brief_caption.clone(),
        };
        layout.without_details()
    }

    fn place(&self, metric: &Metric) -> Option<usize> {
        self.metrics.iter().position(|own| own == metric)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Cell, testing::cell_of};

    #[test]
    fn a_brief_table_keeps_a_verdict_of_all_rows_if_it_is_a_violation() {
        let has_verdict = |verdict| {
            let cells = ["raft", "pbft"].map(|system| Cell { verdict, ..cell_of(system, 1, 2e3) });
            Layout::of(&cells).brief().headings.iter().any(|it| it == metrics::VERDICT.heading)
        };
        assert_eq!([Verdict::Linearizable, Verdict::Violated].map(has_verdict), [false, true]);
    }
}
