//! The table of a run that searched capacities: one row for each system.
//!
//! Everything but the capacity is taken at one rate that all systems share. At its own capacity, every system uses all processors, so
//! its processor time per operation would only repeat that capacity.

use std::cmp::Reverse;

use super::repeated_rate;
use crate::analysis::{
    capacity::{Capacity, capacities},
    objective::Objective,
    parameters::{replicas_and_durability, shared_parameters, usual_and_exceptions},
};
use crate::format::{
    hlog::merged,
    metrics::{COPIES, CPU, P50, P99, P999, SYSTEM, TOLERATES, VERDICT, VISIBLE_P99},
    numbers::{ABSENT, count, nanoseconds, or_absent, range},
    quantiles::samples,
};
use crate::tables::{
    capacity::{definition, median_in_words},
    layout::{Entry, Layout, number, word},
};
use crate::{Cell, Durability, LatencyKind, LatencyRecord, Manifest, Quantiles, Verdict, spread::Spread};

/// The class of writes in the histograms.
const WRITE: &str = "write";

/// The figures of the table.
pub(crate) struct Overview<'a> {
    cells: &'a [Cell],
    records: Vec<LatencyRecord>,
    tolerates: fn(&str) -> String,
    capacities: Vec<Capacity<'a>>,
    /// The loosest first.
    objectives: Vec<Objective>,
    /// Eventually consistent ones last, and the fastest of each kind before the others.
    systems: Vec<System<'a>>,
}

struct System<'a> {
    name: &'a str,
    rows: Vec<&'a Cell>,
    /// Its rows at the [`repeated_rate`].
    at_rate: Vec<&'a Cell>,
    is_strict: bool,
}

struct Column {
    heading: String,
    entries: Vec<Entry>,
}

impl<'a> Overview<'a> {
    /// `tolerates` describes the faults that a system tolerates. With `is_strict`, only [published](Quantiles::published) quantiles are
    /// shown. Fails if the rows have no capacities.
    pub(crate) fn of(
        cells: &'a [Cell],
        records: Vec<LatencyRecord>,
        tolerates: fn(&str) -> String,
        is_strict: bool,
    ) -> Result<Self, String> {
        let capacities = capacities(cells);
        let mut objectives: Vec<Objective> = capacities.iter().map(|capacity| capacity.objective).collect();
        objectives.sort_by_key(|objective| Reverse(objective.limit_ns()));
        objectives.dedup();
        let (loosest, rate_cell) =
            (*objectives.first().ok_or("the run has no capacities")?, repeated_rate(cells));
        let system = |capacity: &Capacity<'a>| {
            let rows: Vec<&Cell> = cells.iter().filter(|cell| cell.system == capacity.system).collect();
            let at_rate = rows.iter().copied().filter(|cell| Some(&cell.cell[..]) == rate_cell).collect();
            System { name: capacity.system, rows, at_rate, is_strict }
        };
        let mut systems: Vec<System<'a>> =
            capacities.iter().filter(|it| it.objective == loosest).map(system).collect();
        systems.sort_by_key(System::is_eventual);
        Ok(Self { cells, records, tolerates, capacities, objectives, systems })
    }

    /// The table with all figures and their ranges.
    pub(crate) fn table(&self) -> Layout {
        let columns = self.promises().into_iter().chain(self.objectives.iter().map(|it| self.capacity(*it)));
        let ranges =
            self.at_rate().next().map_or("", |_| " The second line of each is the range of the rounds.");
        let caption = format!(
            "{}.{}{ranges}{} Load: {}.",
            definition(&self.capacities),
            self.rate_in_words(),
            self.marks_in_words(),
            shared_parameters(self.cells)
        );
        self.layout(columns.chain(self.costs(true)).collect(), caption)
    }

    /// The table for a front page, which must name its conditions itself.
    pub(crate) fn headline(&self, manifest: &Manifest) -> Layout {
        let is_known = |column: &Column| !column.entries.iter().any(|entry| entry.value.starts_with('≥'));
        let stricter = self.objectives[1..].iter().map(|it| self.capacity(*it)).filter(is_known);
        let columns = self.promises().into_iter().chain([self.capacity(self.objectives[0])]).chain(stricter);
        let versions: String = manifest
            .all_versions()
            .iter()
            .map(|(product, version)| format!(" Version of {product}: {version}."))
            .collect();
        let caption = format!(
            "Capacity: the highest rate within the objective, {}.{}{} Conditions: {}, {}.{versions}",
            median_in_words(self.cells.iter().map(|cell| cell.round).max().unwrap_or_default() as usize),
            self.rate_in_words(),
            self.marks_in_words(),
            self.conditions(),
            shared_parameters(self.cells)
        );
        let layout = self.layout(columns.chain(self.costs(false)).collect(), caption);
        Layout { caption: layout.caption.clone(), ..layout.without_details() }
    }

    fn layout(&self, columns: Vec<Column>, caption: String) -> Layout {
        let row = |at: usize| columns.iter().map(|column| column.entries[at].clone()).collect();
        let failed = |system: &System<'_>| {
            let searched = self.capacities.iter().filter(|it| it.system == system.name).map(Capacity::failed);
            searched.chain(system.at_rate.iter().map(|cell| cell.failed())).sum::<u64>()
        };
        let headings = columns.iter().map(|column| column.heading.clone()).collect();
        Layout { headings, rows: (0..self.systems.len()).map(row).collect(), caption }
            .with_failures(self.systems.iter().map(failed))
    }

    fn column(&self, heading: &str, entry: impl Fn(&System<'a>) -> Entry) -> Column {
        Column { heading: heading.to_owned(), entries: self.systems.iter().map(entry).collect() }
    }

    /// What each system is, and what an acknowledgement means where that differs.
    fn promises(&self) -> Vec<Column> {
        let tolerates = |system: &System<'_>| {
            let is_alone = system.copies().is_some_and(|copies| copies.median < 2.0);
            word(
                (self.tolerates)(system.name)
                    + if is_alone { "; can lose writes if one stays down" } else { "" },
            )
        };
        let verdict = |system: &System<'_>| {
            word(system.rows.iter().map(|cell| cell.verdict).max().map_or("", Verdict::name))
        };
        let mut columns = vec![
            self.column(SYSTEM.heading, |system| word(format!("`{}`", system.name))),
            self.column(TOLERATES.heading, tolerates),
            self.column(VERDICT.heading, verdict),
        ];
        if self.has_copies() {
            columns.push(self.column(COPIES.heading, System::copies_entry));
            columns.push(self.column(VISIBLE_P99.heading, |system| system.visible(&self.records)));
        }
        columns
    }

    fn capacity(&self, objective: Objective) -> Column {
        self.column(&format!("capacity /s, {}", objective.in_words()), |system| {
            let own = self.capacities.iter().find(|it| it.system == system.name && it.objective == objective);
            own.map_or_else(Entry::default, Capacity::entry)
        })
    }

    /// Latencies and processor time; none without a common rate.
    fn costs(&self, has_far_tail: bool) -> Vec<Column> {
        if self.at_rate().next().is_none() {
            return Vec::new();
        }
        let latency = |heading, of: fn(&Quantiles) -> Option<u64>| {
            self.column(heading, |system| {
                let merged = Quantiles::merged(&self.records, &system.at_rate).unwrap_or_default();
                system.time(of(&system.shown(merged)), |cell| of(&cell.response_ns))
            })
        };
        let cpu = self.column(CPU.heading, |system| {
            let rounds = system.spread(|cell| cell.cpu_us_per_op);
            system.figure(rounds.map(|it| it.median), rounds, count)
        });
        let far_tail = has_far_tail.then(|| latency(P999.heading, |it| it.p999));
        [latency(P50.heading, |it| it.p50), latency(P99.heading, |it| it.p99)]
            .into_iter()
            .chain(far_tail)
            .chain([cpu])
            .collect()
    }

    fn at_rate(&self) -> impl Iterator<Item = &'a Cell> {
        self.systems.iter().flat_map(|system| &system.at_rate).copied()
    }

    fn has_copies(&self) -> bool {
        self.systems.iter().any(|system| system.copies().is_some())
    }

    fn rate_in_words(&self) -> String {
        self.at_rate().find_map(|cell| cell.offered_per_s).map_or_else(String::new, |rate_per_s| {
            format!(
                " All other figures are at {} operations per second: times of all rounds together, and the median CPU time of all replicas and clients.",
                count(rate_per_s)
            )
        })
    }

    fn marks_in_words(&self) -> String {
        let copies = " copies at ack: replicas that have a write on disk when it is acknowledged; measured for eventually consistent \
                      systems, and the protocol's rule for the others. visible: until a read at any replica returns the write or a later one.";
        let doubts = if self.at_rate().all(Cell::is_usable) { "" } else { " ?: a round is suspect." };
        format!("{}{doubts}", if self.has_copies() { copies } else { "" })
    }

    /// Replicas, durability and window of the measurements that passed at the capacities.
    fn conditions(&self) -> String {
        let loosest = self.capacities.iter().filter(|it| it.objective == self.objectives[0]);
        let passed = Vec::from_iter(loosest.filter_map(Capacity::passed));
        let windows =
            usual_and_exceptions(&passed, |cell| format!("windows of {} s", cell.measure_ms as f64 / 1000.0));
        format!("{}, {windows}", replicas_and_durability(&passed))
    }
}

impl System<'_> {
    fn is_eventual(&self) -> bool {
        self.rows.iter().any(|cell| cell.freshness.promise.is_some())
    }

    fn spread(&self, of: impl Fn(&Cell) -> Option<f64>) -> Option<Spread> {
        Spread::of(self.at_rate.iter().filter_map(|cell| of(cell)))
    }

    /// The measured copies at the acknowledgement.
    fn copies(&self) -> Option<Spread> {
        self.spread(|cell| cell.convergence.copies_at_acknowledgement)
    }

    fn copies_entry(&self) -> Entry {
        match (self.copies(), self.at_rate.first().filter(|_| !self.is_eventual())) {
            (Some(copies), _) => {
                self.figure(Some(copies.median), Some(copies), |copies| format!("{copies:.2}"))
            }
            (None, None) => number(ABSENT),
            (None, Some(cell)) if cell.durability != Durability::Fdatasync => number("0"),
            (None, Some(cell)) => number(if cell.replicas == 1 { "1" } else { "a quorum" }),
        }
    }

    /// The p99 of visibility. In a linearizable system, a write is visible when it is answered.
    fn visible(&self, records: &[LatencyRecord]) -> Entry {
        let is_linearizable = self.at_rate.iter().all(|cell| cell.verdict == Verdict::Linearizable);
        let kind = if is_linearizable { LatencyKind::Response } else { LatencyKind::Visible };
        let Some(times) = merged(records, &self.at_rate, |it| it.kind == kind && it.class == WRITE) else {
            return number(ABSENT);
        };
        let count = samples(times.len(), self.at_rate[0].operations_per_request);
        self.time(self.shown(Quantiles::of_samples(&times, count)).p99, |cell| cell.visible_ns.p99)
    }

    fn shown(&self, merged: Quantiles) -> Quantiles {
        if self.is_strict { merged.published(merged.count) } else { merged }
    }

    fn time(&self, merged_ns: Option<u64>, of_round: impl Fn(&Cell) -> Option<u64>) -> Entry {
        self.figure(
            merged_ns.map(|ns| ns as f64),
            self.spread(|cell| Some(of_round(cell)? as f64)),
            nanoseconds,
        )
    }

    /// A figure at the common rate, with the range of its rounds, and a mark if one of them is suspect.
    fn figure(&self, figure: Option<f64>, rounds: Option<Spread>, form: fn(f64) -> String) -> Entry {
        let doubt = if self.at_rate.iter().all(|cell| cell.is_usable()) { "" } else { "?" };
        Entry {
            detail: rounds.map(|it| range(it.min, it.max, form)).unwrap_or_default(),
            ..number(or_absent(figure, form) + doubt)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{cell_of, manifest, searched};

    /// A search at 50 ms that ends at 2k, one at 10 ms without an end, and a common rate.
    fn measured(system: &str, replicas: u32, copies: Option<f64>) -> Vec<Cell> {
        let step = |objective: &str, rate_per_s, p99_ms| {
            let mut cell = searched(rate_per_s, p99_ms);
            cell.cell = crate::capacity::name_at(&format!("a/load=capacity:{objective}"), &cell.load, false);
            cell.switches.insert(crate::capacity::OBJECTIVE.into(), objective.into());
            Cell { cpu_us_per_op: Some(5.0), ..cell }
        };
        let mut common =
            Cell { offered_per_s: Some(500.0), cpu_us_per_op: Some(400.0), ..cell_of(system, 1, 500.0) };
        common.convergence.copies_at_acknowledgement = copies;
        let mut cells = vec![
            step("p99=50ms", 2_000.0, 1),
            step("p99=50ms", 4_000.0, 90),
            step("p99=10ms", 1_000.0, 1),
            common,
        ];
        for cell in &mut cells {
            (cell.system, cell.replicas, cell.measure_ms) = (system.into(), replicas, 1_500);
            cell.freshness.promise = copies.map(|_| "eventual".into());
        }
        cells
    }

    #[test]
    fn the_headline_has_costs_at_the_common_rate_copies_and_conditions_but_no_lower_bounds() {
        let cells =
            [measured("gossip", 3, Some(1.0)), measured("raft", 3, None), measured("pbft", 4, None)].concat();
        let overview = Overview::of(&cells, Vec::new(), |_| "crashes".into(), true).unwrap();
        let headline = overview.headline(&manifest("overview"));
        let column = |heading: &str| {
            let at = headline.headings.iter().position(|own| own == heading).expect(heading);
            headline.rows.iter().map(|row| &row[at].value[..]).collect::<Vec<_>>()
        };
        assert_eq!(column(SYSTEM.heading), ["`pbft`", "`raft`", "`gossip`"]);
        assert_eq!(column(CPU.heading), ["400"; 3]);
        assert_eq!(column(COPIES.heading), ["a quorum", "a quorum", "1.00"]);
        assert_eq!(column(TOLERATES.heading)[1..], ["crashes", "crashes; can lose writes if one stays down"]);
        let has_strict = |layout: &Layout| layout.headings.iter().any(|heading| heading.ends_with("10 ms"));
        assert!(has_strict(&overview.table()) && !has_strict(&headline));
        let conditions = "3 replicas (`pbft`: 4 replicas), durability `fdatasync`, windows of 1.5 s";
        assert!(headline.caption.contains(conditions), "{}", headline.caption);
    }
}
