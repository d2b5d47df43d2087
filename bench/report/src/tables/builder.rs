//! Builds a table column by column. Figures come from the [list](crate::analysis::quantity), so they are equal in all tables.

use crate::Cell;
use crate::analysis::{doubt::Doubt, quantity::Quantity, rows::Row};
use crate::format::{
    latencies::Latencies,
    metrics::{self, FAILED, FAULT_RETRIES, Metric, P99_BEFORE, VALIDITY},
    numbers::{ABSENT, count, or_absent, range},
};
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Validity, Verdict, spread::Spread};

const FAILED_LEGEND: &str = "failed: operations that were refused, never sent or left with an unknown outcome, in all rounds of the row";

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
/// Those that a brief table has in addition, if the whole one has them.
const BESIDE_BRIEF: &[Metric] =
    &[metrics::EMPTY_READS, metrics::FAILED_TRIES, metrics::FAILED_SWAPS, FAULT_RETRIES, FAILED];
/// Most columns of a brief table.
const BRIEF_COLUMNS_MAX: usize = 7;

/// How much a table shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Whole,
    Brief,
    /// Brief, with a column for the validity unless all rows are valid.
    Book,
}

/// A layout, and the metrics of its columns.
pub(crate) struct MetricTable {
    pub(crate) metrics: Vec<Metric>,
    pub(crate) layout: Layout,
}

/// A table with a row for each `R`.
pub struct Table<'a, R> {
    rows: &'a [R],
    columns: Vec<(Option<Metric>, String, Vec<Entry>)>,
    has_failures: bool,
}

impl<'a, R> Table<'a, R> {
    /// Without columns.
    pub const fn of(rows: &'a [R]) -> Self {
        Self { rows, columns: Vec::new(), has_failures: false }
    }

    pub(crate) fn column(self, metric: Metric, entry: impl Fn(&R) -> Entry) -> Self {
        self.with(Some(metric), metric.heading, &entry)
    }

    /// A column that no metric describes, or with another heading.
    pub fn titled(self, heading: &str, entry: impl Fn(&R) -> Entry) -> Self {
        self.with(None, heading, &entry)
    }

    fn with(mut self, metric: Option<Metric>, heading: &str, entry: &dyn Fn(&R) -> Entry) -> Self {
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
        self.titled(&format!("merged\n{}", metric.heading), |row| entry(row, metric))
    }

    /// A last column for the operations without a result, if a row has any.
    pub(crate) fn failures(self, failed: impl Fn(&R) -> u64) -> Self {
        let has_failures = self.rows.iter().any(|row| failed(row) > 0);
        Self {
            has_failures,
            ..self.column(FAILED, |row| number(count(failed(row) as f64))).only_if(has_failures)
        }
    }

    /// The table as text.
    pub fn layout(&self, mut caption: String) -> Layout {
        if self.has_failures {
            let separator = if caption.is_empty() { "" } else { "; " };
            caption = format!("{}{separator}{FAILED_LEGEND}", caption.trim_end_matches('.'));
        }
        let row = |at: usize| self.columns.iter().map(|(.., entries)| entries[at].clone()).collect();
        let headings = self.columns.iter().map(|(_, heading, _)| heading.clone()).collect();
        Layout { headings, rows: (0..self.rows.len()).map(row).collect(), caption }
    }

    /// The table in this extent.
    pub(crate) fn finished(
        self,
        extent: Extent,
        validity: fn(&R) -> Validity,
        caption: String,
    ) -> MetricTable {
        let has_doubts = extent == Extent::Book && self.rows.iter().any(|it| validity(it) != Validity::Valid);
        let table = if extent == Extent::Whole { self } else { self.brief() };
        let table = table.column(VALIDITY, |it| word(validity(it).name())).only_if(has_doubts);
        MetricTable {
            metrics: table.columns.iter().filter_map(|it| it.0).collect(),
            layout: table.layout(caption),
        }
    }

    /// The most important columns, without ranges and details. A column in which all rows are equal is left out, too, unless another one is
    /// compared with it, or it reports a violation.
    pub(crate) fn brief(mut self) -> Self {
        let varies = |all: &[Entry]| {
            all.len() == 1
                || all.iter().any(|it| it.value != all[0].value || it.value == Verdict::Violated.name())
        };
        let column = |metric: &Metric| self.columns.iter().find(|it| it.0 == Some(*metric));
        let shown =
            BRIEF.iter().filter(|own| column(own).is_some_and(|it| **own == P99_BEFORE || varies(&it.2)));
        let shown = shown.take(BRIEF_COLUMNS_MAX).chain(BESIDE_BRIEF);
        let shown = Vec::from_iter(shown.copied().map(Some));
        self.columns.retain(|it| shown.contains(&it.0));
        self.without_details()
    }

    /// With the main value of each entry alone.
    pub(crate) fn without_details(mut self) -> Self {
        self.columns.iter_mut().flat_map(|it| &mut it.2).for_each(|entry| entry.detail.clear());
        self
    }
}

/// A figure of these rounds.
pub(crate) fn bare(quantity: &Quantity, rounds: &[&Cell]) -> Entry {
    number(or_absent(quantity.joined(rounds), quantity.form_in_column()))
        .marked(Doubt::of_figure(quantity, rounds))
}

/// The same above its interval.
pub(crate) fn ranged(quantity: &Quantity, rounds: &[&Cell]) -> Entry {
    let detail = quantity.interval(rounds).map(|(low, high)| range(low, high, quantity.form_in_column()));
    Entry { detail: detail.unwrap_or_default(), ..bare(quantity, rounds) }
}

/// The median of values that the list does not have, above their range.
pub(crate) fn spread(spread: Spread, form: fn(f64) -> String) -> Entry {
    number(form(spread.median)).above(range(spread.min, spread.max, form))
}

impl Row<'_> {
    pub(crate) fn bare(&self, metric: Metric) -> Entry {
        bare(&Quantity::of_metric(metric), &self.cells)
    }

    pub(crate) fn ranged(&self, metric: Metric) -> Entry {
        ranged(&Quantity::of_metric(metric), &self.cells)
    }

    /// A quantile of the merged histograms.
    pub(crate) fn merged_entry(&self, latencies: &Latencies, metric: Metric) -> Entry {
        let quantity = Quantity::of_metric(metric);
        let all = quantity.times().and_then(|it| latencies.merged(&self.cells, it)).unwrap_or_default();
        let Some(ns) = quantity.among(&all) else { return number(ABSENT) };
        number(quantity.form_in_column()(ns)).marked(Doubt::of_merged(&quantity, &self.cells, ns))
    }

    /// An entry with the doubt about this row, for a table without verdicts and validities.
    pub(crate) fn marked(&self, entry: Entry) -> Entry {
        entry.marked(self.doubt())
    }
}

impl Entry {
    /// A figure that is absent is not suspect.
    pub(crate) fn marked(self, doubt: Doubt) -> Self {
        if self.value == ABSENT && doubt.is_result() { self } else { self.followed_by(&doubt.mark()) }
    }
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
