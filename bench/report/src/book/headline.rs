//! The table of the front page. It joins four runs by system and options, and groups the rows by guarantee.

use crate::analysis::{
    capacity::{Capacity, capacities},
    parameters::{replicas_and_durability, shared_parameters},
    rows::Row,
    view::Line,
};
use crate::format::{
    latencies::Latencies,
    metrics::{COPIES, GUARANTEE, P50, P99, SYSTEM, TOLERATES},
    numbers::{ABSENT, count},
    origin::Origin,
};
use crate::tables::{
    builder::{Table, legend},
    capacity::{demands, failures, median_in_words},
    layout::{Entry, Layout, number, word},
};
use crate::{Cell, Reason, Verdict};

/// The rows of the four runs.
pub(super) struct Headline<'a> {
    /// Open loops. Those with the lowest rate give the rows of the table.
    pub(super) rates: &'a [Cell],
    /// The histograms of these.
    pub(super) latencies: &'a Latencies,
    pub(super) faults: &'a [Cell],
    pub(super) measured: &'a [Cell],
    pub(super) predicted: &'a [Cell],
    pub(super) tolerates: fn(&str) -> String,
}

impl Headline<'_> {
    pub(super) fn layout(&self) -> Result<Layout, String> {
        let origins = [self.rates, self.faults, self.measured, self.predicted].map(Origin::of);
        let [Origin::Measured, Origin::Measured, Origin::Measured, origin @ Origin::Predicted(_)] = origins
        else {
            return Err("the last run must be a prediction, and no other".to_owned());
        };
        let lowest = self
            .rates
            .iter()
            .filter_map(|cell| cell.offered_per_s)
            .reduce(f64::min)
            .ok_or("the first run has no open loop")?;
        let at_rate =
            Vec::from_iter(self.rates.iter().filter(|cell| cell.offered_per_s == Some(lowest)).cloned());
        let (measured, predicted) = (capacities(self.measured), capacities(self.predicted));
        let mut all = Line::all(&at_rate);
        let per_s =
            |row: &Row<'_>| capacity_of(row, &measured).and_then(Capacity::passed_per_s).unwrap_or(0.0);
        all.sort_by(|a, b| {
            a.first.freshness.promise.cmp(&b.first.freshness.promise).then(per_s(b).total_cmp(&per_s(a)))
        });
        let passes = predicted.iter().flat_map(|it| &it.searches).filter_map(|search| search.pass);
        let window_ms = passes.map(|cell| cell.measure_ms).min().ok_or("no rate of the prediction passed")?;
        let caption = format!(
            "Measured capacity: the highest rate with {}, {}. The other is {} from windows of {} s, with its bottleneck. \
             Latencies: at {}/s, {} rounds of {} s merged. Ranges contain all rounds. failed: operations without a result.{} Conditions: {}, {}.",
            demands(&measured),
            median_in_words(measured.iter().map(|it| it.searches.len()).max().unwrap_or_default()),
            origin.words(),
            window_ms as f64 / 1e3,
            count(lowest),
            all[0].cells.len(),
            all[0].first.measure_ms as f64 / 1e3,
            legend(&at_rate),
            replicas_and_durability(&Vec::from_iter(all.iter().map(|row| row.first))),
            shared_parameters(&at_rate)
        );
        let loss = |it: &Line<'_>| {
            it.value(COPIES)
                .filter(|it| it.round() < 2.0)
                .map_or("", |_| "; can lose writes if one stays down")
        };
        let time = |it: &Line<'_>, metric| it.marked(it.merged_entry(self.latencies, metric, true));
        let table = Table::of(&all)
            .column(GUARANTEE, |it| word(it.first.freshness.promise.as_deref().unwrap_or(it.verdict.name())))
            .column(SYSTEM, |it| word(format!("`{}`", it.first.system)).above(options(it.first)))
            .column(TOLERATES, |it| word((self.tolerates)(&it.first.system) + loss(it)))
            .titled("verdict under faults", |it| self.under_faults(it))
            .titled("capacity /s, measured", |it| capacity(capacity_of(it, &measured)))
            .titled("capacity /s, predicted", |it| {
                let found = capacity_of(it, &predicted);
                capacity(found).above(found.and_then(bottleneck).unwrap_or_default())
            })
            .merged(P50, time)
            // One stall can set the p99 of all rounds together. Their range shows whether it did.
            .merged(P99, |it, metric| {
                time(it, metric).above(if it.failed() == 0 {
                    it.ranged(metric).detail
                } else {
                    failures(it.failed())
                })
            });
        Ok(table.layout(caption))
    }

    /// The worst verdict.
    fn under_faults(&self, row: &Row<'_>) -> Entry {
        let own = || self.faults.iter().filter(|cell| cell.fault_schedule.is_some() && is_of(row, cell));
        let verdict = own().map(|cell| cell.verdict).max().map_or(ABSENT, Verdict::name);
        let missed = if own().any(|cell| cell.reasons.contains(&Reason::FaultMissed)) {
            " (a fault was missed)"
        } else {
            ""
        };
        Entry { detail: failures(own().map(Cell::failed).sum()), ..word(format!("{verdict}{missed}")) }
    }
}

fn capacity_of<'a>(row: &Row<'_>, all: &'a [Capacity<'a>]) -> Option<&'a Capacity<'a>> {
    all.iter().find(|it| it.passed().or(it.first_failed()).is_some_and(|cell| is_of(row, cell)))
}

/// Whether a row of another run has the same system, configuration and operations.
fn is_of(row: &Row<'_>, other: &Cell) -> bool {
    let setting = |it: &Cell| {
        (options(it), it.replicas, it.durability, it.value_bytes, it.read_fraction, it.keys, it.connections)
    };
    row.first.system == other.system && setting(row.first) == setting(other)
}

fn options(cell: &Cell) -> String {
    let prefix = format!("{}.", cell.system);
    let own = cell
        .switches
        .iter()
        .filter_map(|(key, value)| Some(format!("{}={value}", key.strip_prefix(&prefix)?)));
    Vec::from_iter(own).join(", ")
}

fn capacity(found: Option<&Capacity<'_>>) -> Entry {
    match found {
        Some(found) if found.is_violated() => number(Verdict::Violated.name()),
        found => found.map_or(number(ABSENT), Capacity::entry),
    }
}

/// What limits the first rate that failed, without its share.
fn bottleneck(found: &Capacity<'_>) -> Option<String> {
    found.first_failed()?.prediction()?.limit()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::internal::{Bottleneck, Extras, Prediction, ReplicaUse, Resource};
    use crate::testing::{cell, latencies, searched};

    /// The same row of a store that waits for so many copies.
    fn eventual(copies: u32, cell: Cell) -> Cell {
        let mut cell = Cell { system: "dynamo".into(), cell: format!("w{copies}-{}", cell.cell), ..cell };
        cell.switches.insert("dynamo.quorum_write".into(), copies.to_string());
        cell.freshness.promise = Some("eventual".into());
        cell.convergence.copies_at_acknowledgement = Some(copies.into());
        cell
    }

    #[test]
    fn runs_are_joined_by_system_and_options_and_a_weaker_guarantee_comes_last() {
        let open = || Cell { offered_per_s: Some(500.0), ..cell() };
        let mut stalled = Cell { round: 2, ..open() };
        stalled.response_ns.p99 = Some(90_000_000);
        let rates = [eventual(2, open()), eventual(1, open()), open(), stalled];
        let faults = [eventual(
            2,
            Cell { fault_schedule: Some("kill:0@1s".into()), verdict: Verdict::Violated, ..cell() },
        )];
        let measured = [searched(1e3, 1), eventual(1, searched(4e3, 1)), eventual(2, searched(2e3, 1))];
        let mut predicted = [searched(8e3, 1), searched(9e3, 90)];
        (predicted[0].measure_ms, predicted[1].measure_ms) = (1_000, 8_000);
        let sentence = "limited by the leader's loop: 99 % of a core".to_owned();
        let bottleneck = Some(Bottleneck {
            resource: Resource::Loop,
            replica: Some(0),
            share: 0.99,
            is_saturated: true,
            sentence,
        });
        let replicas = vec![ReplicaUse { leads: true, ..ReplicaUse::default() }];
        let prediction = Some(Prediction { bottleneck, replicas, ..Prediction::default() });
        Extras { prediction, ..Extras::default() }.store(&mut predicted[1]);
        let headline = Headline {
            rates: &rates,
            latencies: &Latencies::of(&[latencies(&rates[2]), latencies(&rates[3])].concat()),
            faults: &faults,
            measured: &measured,
            predicted: &predicted,
            tolerates: |_| "crashes".into(),
        };
        let layout = headline.layout().unwrap();
        assert_eq!(layout.column(0), ["linearizable", "eventual", "eventual"]);
        assert_eq!(layout.column(2), ["crashes", "crashes; can lose writes if one stays down", "crashes"]);
        assert_eq!(layout.column(3), [ABSENT, ABSENT, "VIOLATED"]);
        assert_eq!(layout.column(4), ["≥ 1k", "≥ 4k", "≥ 2k"]);
        assert_eq!(layout.rows[0][5].detail, "the leader's loop");
        assert!(layout.caption.contains("at 500/s") && layout.caption.contains(", durability `"));
        assert_eq!((layout.headings.len(), layout.column(7)[0]), (8, "90.0 ms"));
        assert_eq!(layout.rows[0][7].detail, "1.23–90 ms");
        assert!(layout.caption.contains("from windows of 1 s"), "{}", layout.caption);
        let text = crate::tables::markdown::wide_table(layout);
        assert!(text.contains("| 90.0\u{a0}ms<br><sub>1.23–90 ms</sub> |"), "{text}");
        assert!(Headline { measured: &predicted, ..headline }.layout().is_err());
    }
}
