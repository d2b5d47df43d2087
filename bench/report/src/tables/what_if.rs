//! The gains of rows whose cluster has twice as much of one resource.

use std::collections::BTreeMap;

use serde::Serialize;
use strum::{EnumCount, IntoEnumIterator};

use crate::View;
use crate::analysis::objective::Objective;
use crate::analysis::quantity::Quantity;
use crate::format::{
    metrics::{CELL, P50, SYSTEM, THROUGHPUT},
    numbers::{ABSENT, count, nanoseconds},
    prediction::Doubled,
};
use crate::tables::{
    builder::Table,
    layout::{Layout, number, word},
};
use crate::{Cell, Place};

/// A gain below this is within the noise of two predictions.
const NOISE: f64 = 0.1;

/// What says how good a row is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Figure {
    ThroughputPerS,
    CapacityPerS,
    P50Ns,
}

/// The gains of one row.
#[derive(Clone, Debug, Serialize)]
pub struct WhatIf {
    system: String,
    cell: String,
    figure: Figure,
    /// On the cluster as it is.
    value: f64,
    /// By the name of the resource: so many times as good. A row that is no result has none.
    factors: BTreeMap<&'static str, f64>,
}

/// Whether a row has the cluster as it is.
pub(crate) fn is_plain(cell: &Cell) -> bool {
    !cell.switches.contains_key(Doubled::KEY)
}

/// None unless the run has doubled something.
pub fn gains(view: &View<'_>) -> Vec<WhatIf> {
    let (lines, capacities) = (view.fixed(), view.capacities());
    let fixed = lines.iter().filter(|it| it.doubt().is_result()).filter_map(|it| {
        let (figure, metric) = if it.first.is_closed_loop() {
            (Figure::ThroughputPerS, THROUGHPUT)
        } else {
            (Figure::P50Ns, P50)
        };
        Some((&it.first.system[..], &it.first.cell, it.first.place.clone(), figure, it.value(metric)?))
    });
    let searched = capacities.iter().filter(|it| !it.is_violated()).filter_map(|it| {
        // The rates of a search are too far apart for a factor.
        let per_s = it.median().interpolated_per_s().or(it.passed_per_s())?;
        Some((it.system, &it.cell, it.place.clone(), Figure::CapacityPerS, per_s))
    });
    let all: Vec<(&str, &String, Place, Figure, f64)> =
        fixed.chain(searched).filter(|it| it.4 > 0.0).collect();
    let plain = all.iter().filter(|it| !it.2.varied.contains_key(Doubled::KEY));
    let with_factors = plain.map(|(system, cell, place, figure, value)| {
        let factor = |resource: Doubled| {
            let mut place = place.clone();
            place.varied.insert(Doubled::KEY.to_owned(), resource.name().to_owned());
            let doubled = all.iter().find(|it| it.0 == *system && it.2 == place)?.4;
            Some((resource.name(), if *figure == Figure::P50Ns { value / doubled } else { doubled / value }))
        };
        let factors = Doubled::iter().filter_map(factor).collect();
        WhatIf {
            system: (*system).to_owned(),
            cell: (*cell).clone(),
            figure: *figure,
            value: capacities
                .iter()
                .find(|it| it.system == *system && it.cell == **cell)
                .and_then(|it| it.per_s())
                .unwrap_or(*value),
            factors,
        }
    });
    with_factors.filter(|it| !it.factors.is_empty()).collect()
}

/// A row for each plain one; `None` unless the run has doubled something.
pub(crate) fn layout(view: &View<'_>) -> Option<Layout> {
    let all = gains(view);
    let has_cells = all.iter().any(|it| it.cell != all[0].cell);
    let table = Table::of(&all)
        .column(CELL, |it| word(&it.cell))
        .only_if(has_cells)
        .column(SYSTEM, |it| word(&it.system))
        .titled("metric", |it| word(it.figure.words()))
        .titled("as it is", |it| number(it.figure.form()(it.value)));
    let table = Doubled::iter().fold(table, |table, resource| {
        table.titled(&resource.name().replace('_', "\n"), |it| {
            number(it.factors.get(resource.name()).map_or(ABSENT.to_owned(), |factor| it.change(*factor)))
        })
    });
    let caption = "The change with twice as much of one resource on all machines. nearness: round trips take half as long. syncs: they take half as long. The change of a capacity is interpolated between the rates of the searches";
    (!all.is_empty()).then(|| table.layout(caption.to_owned()))
}

/// A sentence for each of a few rows. Each begins with a space.
pub(super) fn sentences(view: &View<'_>) -> String {
    const ROWS_MAX: usize = 4;
    let all = gains(view);
    if all.is_empty() && !view.cells().all(is_plain) {
        return " No gains are known, because the rows that they compare are no results.".to_owned();
    }
    let sentence = |it: &WhatIf| {
        let place = if all.iter().any(|other| other.cell != it.cell) {
            format!(" in {}", it.cell)
        } else {
            String::new()
        };
        let (name, figure) = (format!("{}{place}", it.system), it.figure.words());
        match it
            .factors
            .iter()
            .max_by(|a, b| a.1.total_cmp(b.1))
            .filter(|(_, factor)| **factor >= 1.0 + NOISE)
        {
            Some((resource, factor)) => format!(
                " The {figure} of {name} gains most from doubled {}: {}.",
                resource.replace('_', " "),
                it.change(*factor)
            ),
            None if it.factors.len() < Doubled::COUNT => {
                format!(" Some doubled rows of {name} are no result.")
            }
            None => format!(" No single resource improves the {figure} of {name} by a tenth."),
        }
    };
    all.iter().filter(|_| all.len() <= ROWS_MAX).map(sentence).collect()
}

impl WhatIf {
    /// That of its figure, in percent.
    fn change(&self, factor: f64) -> String {
        let ratio = if self.figure == Figure::P50Ns { factor.recip() } else { factor };
        format!("{:+} %", (100.0 * (ratio - 1.0)).round() as i64)
    }
}

impl Figure {
    /// Of a row with a fixed load, or of one that summarises a search.
    pub(super) fn of(cell: &Cell) -> Self {
        match (Objective::of(cell), cell.is_closed_loop()) {
            (Some(_), _) => Self::CapacityPerS,
            (None, true) => Self::ThroughputPerS,
            (None, false) => Self::P50Ns,
        }
    }

    pub(super) const fn metric(self) -> &'static Quantity {
        [Quantity::THROUGHPUT, Quantity::CAPACITY, Quantity::P50][self as usize]
    }

    pub(super) const fn words(self) -> &'static str {
        ["throughput", "capacity", "p50"][self as usize]
    }

    pub(super) fn form(self) -> fn(f64) -> String {
        if self == Self::P50Ns { nanoseconds } else { count }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::testing::cell_of;

    #[test]
    fn each_doubled_row_is_compared_with_the_plain_one_of_its_system() {
        let row = |(system, doubled, per_s): (&str, &str, f64)| {
            cell_of(system, 1, per_s).named(format!("cell{doubled}"))
        };
        let mut cells = [
            ("raft", "", 100.0),
            ("abd", "", 10.0),
            ("raft", "/doubled=syncs", 180.0),
            ("raft", "/doubled=speed", 98.0),
            ("abd", "/doubled=speed", 10.5),
            ("abd", "/doubled=cores", 99.0),
        ]
        .map(row);
        cells[5].verdict = Verdict::Violated;
        let said = sentences(&View::of(&cells));
        assert!(said.contains(" The throughput of raft gains most from doubled syncs: +80 %."), "{said}");
        assert!(said.contains(" Some doubled rows of abd are no result."), "{said}");
        assert!(layout(&View::of(&cells[..2])).is_none());
    }
}
