//! Builds a table column by column. Figures come from the [list](crate::analysis::quantity), so they are equal in all tables.

use crate::Validity;
use crate::analysis::{
    quantity::{Quantity, Round},
    rows::Row,
    view::Line,
};
use crate::format::{
    metrics::{FAILED, Metric},
    numbers::{ABSENT, or_absent, range},
};
use crate::tables::{
    layout::{Entry, Layout, number},
    metric_table::MetricTable,
};

/// A table with a row for each `R`.
pub(crate) struct Table<'a, R> {
    rows: &'a [R],
    columns: Vec<(Metric, String, Vec<Entry>)>,
    failed: Vec<u64>,
}

impl<'a, R> Table<'a, R> {
    pub(crate) const fn of(rows: &'a [R]) -> Self {
        Self { rows, columns: Vec::new(), failed: Vec::new() }
    }

    pub(crate) fn column(self, metric: Metric, entry: impl Fn(&R) -> Entry) -> Self {
        self.titled(metric, metric.heading, &entry)
    }

    /// A column with another heading than that of its metric.
    pub(crate) fn titled(mut self, metric: Metric, heading: &str, entry: &dyn Fn(&R) -> Entry) -> Self {
        self.columns.push((metric, heading.to_owned(), self.rows.iter().map(entry).collect()));
        self
    }

    /// Removes the last column unless it `is_wanted`.
    pub(crate) fn only_if(mut self, is_wanted: bool) -> Self {
        self.columns.pop_if(|_| !is_wanted);
        self
    }

    /// Removes the last column unless a row has a value in it.
    pub(crate) fn if_known(mut self) -> Self {
        self.columns.pop_if(|(.., entries)| entries.iter().all(|it| ["", ABSENT].contains(&&it.value[..])));
        self
    }

    /// A column for each of these figures that a row has.
    pub(crate) fn figures(
        self,
        all: impl IntoIterator<Item = Quantity>,
        entry: impl Fn(&R, &Quantity) -> Entry,
    ) -> Self {
        all.into_iter().fold(self, |table, it| table.column(it.metric(), |row| entry(row, &it)).if_known())
    }

    /// A column for a quantile of the merged histograms, whose heading says so.
    pub(crate) fn merged(self, metric: Metric, entry: impl Fn(&R, Metric) -> Entry) -> Self {
        self.titled(metric, &format!("merged\n{}", metric.heading), &|row| entry(row, metric))
    }

    /// A last column for the operations without a result, if a row has any.
    pub(crate) fn failures(self, failed: impl Fn(&R) -> u64) -> Self {
        Self { failed: self.rows.iter().map(failed).collect(), ..self }
    }

    pub(crate) fn layout(&self, caption: String) -> Layout {
        let row = |at: usize| self.columns.iter().map(|(.., entries)| entries[at].clone()).collect();
        let headings = self.columns.iter().map(|(_, heading, _)| heading.clone()).collect();
        Layout { headings, rows: (0..self.rows.len()).map(row).collect(), caption }
            .with_failures(self.failed.iter().copied())
    }

    /// The table for choosing columns. `caption` is told whether the table is whole, with its ranges.
    pub(crate) fn choosable(&self, caption: impl Fn(bool) -> String) -> MetricTable {
        let [layout, brief] = [true, false].map(|is_whole| self.layout(caption(is_whole)));
        let metrics =
            self.columns.iter().map(|it| it.0).chain([FAILED]).take(layout.headings.len()).collect();
        MetricTable { metrics, layout, brief_caption: brief.caption }
    }
}

/// A figure of these rounds.
pub(crate) fn bare(quantity: &Quantity, rounds: &[Round<'_>]) -> Entry {
    number(or_absent(quantity.joined(rounds), quantity.form_in_column()))
}

/// The same above its interval.
pub(crate) fn ranged(quantity: &Quantity, rounds: &[Round<'_>]) -> Entry {
    let detail = quantity.interval(rounds).map(|(low, high)| range(low, high, quantity.form_in_column()));
    Entry { detail: detail.unwrap_or_default(), ..bare(quantity, rounds) }
}

impl Line<'_> {
    pub(crate) fn bare(&self, metric: Metric) -> Entry {
        bare(&Quantity::of_metric(metric), &self.rounds)
    }

    pub(crate) fn ranged(&self, metric: Metric) -> Entry {
        ranged(&Quantity::of_metric(metric), &self.rounds)
    }

    /// A quantile of the merged histograms. With `is_strict`, it needs as many samples as the book asks for.
    pub(crate) fn merged_entry(&self, metric: Metric, is_strict: bool) -> Entry {
        let quantity = Quantity::of_metric(metric);
        let all = quantity.times().map(|times| self.merged(times)).unwrap_or_default();
        let all = if is_strict { all.published(all.count) } else { all };
        number(or_absent(quantity.among(&all), quantity.form_in_column()))
    }
}

impl Row<'_> {
    /// An entry with the doubt about this row, for a table without verdicts and validities.
    pub(crate) fn marked(&self, entry: Entry) -> Entry {
        match self.verdict {
            verdict if !verdict.holds() => entry.followed_by(&format!(" ({})", verdict.name())),
            _ if entry.value == ABSENT && self.validity != Validity::Invalid => entry,
            _ => entry.followed_by(doubt(self.validity)),
        }
    }
}

/// What follows the name or a figure of a row.
pub(crate) const fn doubt(validity: Validity) -> &'static str {
    ["", "?", " (INVALID)"][validity as usize]
}

/// The sentence that explains the marks of these rows, after a space.
pub(crate) fn legend<'a>(cells: impl IntoIterator<Item = &'a crate::Cell>) -> &'static str {
    if cells.into_iter().any(|cell| cell.validity == Validity::Suspect) {
        " ?: a round is suspect."
    } else {
        ""
    }
}

/// How the entries of a table join this number of repeats.
pub(crate) fn median_of(repeats: impl std::fmt::Display, has_ranges: bool) -> String {
    format!("median {}of {repeats} repeats", if has_ranges { "and min–max " } else { "" })
}
