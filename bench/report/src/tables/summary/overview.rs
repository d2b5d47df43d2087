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
    view::Line,
};
use crate::format::{
    latencies::Latencies,
    metrics::*,
    numbers::{ABSENT, count},
};
use crate::tables::{
    builder::{Table, legend},
    capacity::{definition, median_in_words},
    layout::{Entry, Layout, number, word},
};
use crate::{Cell, Durability, Manifest, Verdict};

/// The figures of the table.
pub(crate) struct Overview<'a> {
    cells: &'a [Cell],
    latencies: Latencies,
    is_strict: bool,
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
    at_rate: Option<Line<'a>>,
}

impl<'a> Overview<'a> {
    /// `tolerates` describes the faults that a system tolerates. With `is_strict`, only [published](crate::Quantiles::published) quantiles are
    /// shown. Fails if the rows have no capacities.
    pub(crate) fn of(
        cells: &'a [Cell],
        latencies: Latencies,
        tolerates: fn(&str) -> String,
        is_strict: bool,
    ) -> Result<Self, String> {
        let capacities = capacities(cells);
        let mut objectives: Vec<Objective> = capacities.iter().map(|capacity| capacity.objective).collect();
        objectives.sort_by_key(|objective| Reverse(objective.limit_ns()));
        objectives.dedup();
        let (loosest, rate_cell) =
            (*objectives.first().ok_or("the run has no capacities")?, repeated_rate(cells));
        let lines = Line::all(cells.iter().filter(|it| Some(&it.cell[..]) == rate_cell));
        let system = |capacity: &Capacity<'a>| {
            let rows: Vec<&Cell> = cells.iter().filter(|cell| cell.system == capacity.system).collect();
            let at_rate = lines.iter().find(|it| it.first.system == capacity.system).cloned();
            System { name: capacity.system, rows, at_rate }
        };
        let mut systems: Vec<System<'a>> =
            capacities.iter().filter(|it| it.objective == loosest).map(system).collect();
        systems.sort_by_key(System::is_eventual);
        Ok(Self { cells, latencies, is_strict, tolerates, capacities, objectives, systems })
    }

    /// The table with all figures and their ranges.
    pub(crate) fn table(&self) -> Layout {
        let ranges =
            self.at_rate().next().map_or("", |_| " The second line of each is the range of the rounds.");
        let caption = format!(
            "{}.{}{ranges}{} Load: {}.",
            definition(&self.capacities),
            self.rate_in_words(),
            self.marks_in_words(),
            shared_parameters(self.cells)
        );
        self.columns(&self.objectives, &[P50, P99, P999]).layout(caption)
    }

    /// The table for a front page, which must name its conditions itself.
    pub(crate) fn headline(&self, manifest: &Manifest) -> Layout {
        let is_bound = |it: &Capacity<'_>| it.passed().is_some() && it.median().failed_per_s().is_none();
        let mut objectives = self.objectives.clone();
        objectives.retain(|own| {
            *own == self.objectives[0]
                || !self.capacities.iter().any(|it| it.objective == *own && is_bound(it))
        });
        let versions: String = manifest
            .all_versions()
            .iter()
            .map(|(product, version)| format!(" Version of {product}: {version}."))
            .collect();
        let caption = format!(
            "Capacity: the highest rate within the SLO, {}.{}{} Conditions: {}, {}.{versions}",
            median_in_words(self.cells.iter().map(|cell| cell.round).max().unwrap_or_default() as usize),
            self.rate_in_words(),
            self.marks_in_words(),
            self.conditions(),
            shared_parameters(self.cells)
        );
        self.columns(&objectives, &[P50, P99]).without_details().layout(caption)
    }

    fn columns(&self, objectives: &[Objective], latencies: &[Metric]) -> Table<'_, System<'a>> {
        let of = |name: &'a str| self.capacities.iter().filter(move |it| it.system == name);
        let merged = |system: &System<'_>, metric| {
            system.figure(|it| {
                it.merged_entry(&self.latencies, metric, self.is_strict).above(it.ranged(metric).detail)
            })
        };
        let loss = |it: &System<'_>| {
            it.copies().filter(|copies| *copies < 2.0).map_or("", |_| "; can lose writes if one stays down")
        };
        let mut table = Table::of(&self.systems)
            .column(SYSTEM, |it| word(format!("`{}`", it.name)))
            .column(TOLERATES, |it| word((self.tolerates)(it.name) + loss(it)))
            .column(VERDICT, |it| {
                word(it.rows.iter().map(|cell| cell.verdict).max().map_or("", Verdict::name))
            });
        if self.has_copies() {
            table = table.column(COPIES, System::copies_entry).merged(VISIBLE_P99, merged);
        }
        for objective in objectives {
            table = table.titled(&format!("capacity /s, {}", objective.in_words()), |system| {
                of(system.name)
                    .find(|it| it.objective == *objective)
                    .map_or_else(Entry::default, Capacity::entry)
            });
        }
        table = latencies.iter().fold(table, |table, metric| table.merged(*metric, merged).if_known());
        table = table.column(CPU, |it| it.figure(|line| line.ranged(CPU))).if_known();
        table.failures(|it| {
            of(it.name).map(Capacity::failed).chain(it.at_rate.iter().map(|it| it.failed())).sum()
        })
    }

    fn at_rate(&self) -> impl Iterator<Item = &'a Cell> {
        self.systems.iter().flat_map(|system| &system.at_rate).flat_map(|line| &line.cells).copied()
    }

    fn has_copies(&self) -> bool {
        self.systems.iter().any(|system| system.copies().is_some())
    }

    fn rate_in_words(&self) -> String {
        self.at_rate().find_map(|cell| cell.offered_per_s).map_or_else(String::new, |rate_per_s| {
            format!(
                " All other metrics are at {} operations per second: times of all rounds together, and the median CPU time of all replicas and clients.",
                count(rate_per_s)
            )
        })
    }

    fn marks_in_words(&self) -> String {
        let copies = " copies at ack: replicas that have a write on disk when it is acknowledged; measured for eventually consistent \
                      systems, and the protocol's rule for the others. visible: until a read at any replica returns the write or a later one.";
        let doubts = legend(self.at_rate());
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

    /// The measured copies at the acknowledgement.
    fn copies(&self) -> Option<f64> {
        self.at_rate.as_ref()?.value(COPIES)
    }

    fn copies_entry(&self) -> Entry {
        match self.at_rate.as_ref().filter(|_| !self.is_eventual()) {
            None => self.figure(|line| line.ranged(COPIES)),
            Some(line) if line.first.durability != Durability::Fdatasync => number("0"),
            Some(line) => number(if line.first.replicas == 1 { "1" } else { "a quorum" }),
        }
    }

    /// A figure at the common rate, with its mark.
    fn figure(&self, entry: impl Fn(&Line<'_>) -> Entry) -> Entry {
        self.at_rate.as_ref().map_or(number(ABSENT), |line| line.marked(entry(line)))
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
        let overview = Overview::of(&cells, Latencies::default(), |_| "crashes".into(), true).unwrap();
        let headline = overview.headline(&manifest("overview"));
        let column = |heading: &str| {
            headline.column(headline.headings.iter().position(|own| own == heading).expect(heading))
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
