//! The short table of pages and exports: one row for each cell and system.

use std::collections::BTreeSet;

use crate::Cell;
use crate::View;
use crate::analysis::objective::Objective;
use crate::analysis::{doubt::Doubt, parameters::parameters_in_words, rows::Row};
use crate::format::{latencies::Latencies, metrics::*};
use crate::tables::{
    builder::{Extent, Table, legend},
    figures,
    layout::{Layout, word},
};

/// The table; `None` without fixed loads. Studies of gossip and clocks have their own figures instead.
pub(crate) fn layout(view: &View<'_>, histograms: &Latencies) -> Option<Layout> {
    let all = view.fixed();
    let first = all.first()?.first;
    let rounds = || all.iter().flat_map(|it| it.cells.iter().copied());
    if rounds().any(|cell| !cell.is_service()) {
        return Some(figures::all(&view.only(|cell| Objective::of(cell).is_none()), Extent::Brief).layout);
    }
    let has_cells = rounds().any(|cell| cell.place.cell != first.place.cell);
    let mut table = Table::of(all).column(CELL, |it| word(&it.first.place.cell)).only_if(has_cells);
    for key in varied(rounds()).iter().filter(|key| *key != LOAD.id) {
        table = table.titled(key, |it| word(it.first.place.varied.get(key).map_or("", |it| it)));
    }
    table = table
        .column(LOAD, |it| word(&it.first.load))
        .only_if(rounds().any(|cell| cell.load != first.load))
        .column(SYSTEM, |it| word(&it.first.system).marked(Doubt::beside_verdict(it.validity)))
        .column(VERDICT, |it| word(it.verdict.name()));
    let is_mixed = all.iter().any(|it| it.value(READ_P50).and(it.value(WRITE_P50)).is_some());
    let latencies: &[Metric] =
        if is_mixed { &[READ_P50, READ_P99, WRITE_P50, WRITE_P99] } else { &[P50, P99] };
    for metric in [OPERATIONS].iter().chain(latencies) {
        table = table.column(*metric, |it| it.ranged(*metric));
    }
    table = table
        .merged(P99, |it, metric| it.merged_entry(histograms, metric))
        .only_if(all.iter().any(|it| it.repeats > 1))
        .column(CPU, |it| it.ranged(CPU))
        .if_known()
        .column(BUSIEST_CPU, |it| it.ranged(BUSIEST_CPU))
        .only_if(rounds().any(Cell::rotates_leader));
    Some(table.failures(|it| it.failed()).layout(caption(all) + legend(rounds())))
}

fn caption(all: &[Row<'_>]) -> String {
    let firsts = || all.iter().map(|it| it.first);
    let shared = |of: fn(&Cell) -> String, cells: Vec<&Cell>| {
        Some(BTreeSet::from_iter(cells.into_iter().map(of))).filter(|values| values.len() == 1)?.pop_first()
    };
    let replicated = all.iter().filter(|it| !it.is_floor() && it.first.replicas > 0).map(|it| it.first);
    let parameters = [
        shared(|cell| format!("load {}", cell.load), firsts().collect()),
        shared(|cell| format!("{} replicas", cell.replicas), replicated.collect()),
        shared(
            |cell| cell.durability_name().to_owned(),
            firsts().filter(|cell| cell.durability.is_some()).collect(),
        )
        .filter(|name| name == crate::Durability::Fdatasync.name()),
        Some(parameters_in_words(firsts())).filter(|text| !text.is_empty()),
    ];
    let rounds = match all.iter().map(|it| it.repeats).max() {
        Some(rounds @ 2..) => {
            format!("Median and min–max of {rounds} rounds; merged: of all their operations together")
        }
        _ => "One round".to_owned(),
    };
    let closed = "closed loops send nothing while they wait, so their latencies hide stalls";
    let parts = [
        Some(rounds),
        Some(Vec::from_iter(parameters.into_iter().flatten()).join(", ")).filter(|text| !text.is_empty()),
        firsts().any(Cell::is_closed_loop).then(|| closed.to_owned()),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join("; ") + "."
}

pub(super) fn varied<'a>(cells: impl Iterator<Item = &'a Cell>) -> BTreeSet<String> {
    cells.flat_map(|cell| cell.place.parameters().into_keys()).collect()
}
