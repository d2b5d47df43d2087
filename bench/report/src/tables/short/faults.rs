//! The short table of a run with faults: a row for each system and fault.

use std::collections::BTreeSet;

use super::{
    Form,
    names::{self, Name},
};
use crate::Place;
use crate::View;
use crate::analysis::{
    doubt::Doubt,
    quantity::{Quantity, Section},
};
use crate::format::{
    metrics::*,
    numbers::{ABSENT, count},
    place,
};
use crate::tables::{
    fault_table::Fault,
    layout::{Entry, Layout, number, word},
};

/// The most important ones first.
const COLUMNS: [Metric; 5] = [UNAVAILABLE, RECOVERED, DURING, CAUGHT_UP, P99_DURING];
/// Those of overloads. A burst is no outage: it delays operations, and leaves a backlog.
const OF_BURSTS: [Metric; 4] = [P99_BEFORE, P99_DURING, P99_DRAINED, DRAINED];
/// So many of the former stay, however narrow the table is.
const ESSENTIAL_COLUMNS: usize = 2;
/// The parameter of a plan that holds the schedule.
const SCHEDULE: &str = "faults";

pub(super) fn layout(view: &View<'_>, form: Form) -> Option<Layout> {
    let lines = view.fixed();
    let mut faults = Fault::all(lines);
    let outage =
        |it: &Fault<'_>| it.median(&Quantity::of_metric(UNAVAILABLE)).map_or(u64::MAX, |ns| ns as u64);
    faults.sort_by_cached_key(|it| (it.line.first.order(), it.place, outage(it)));
    let kinds = faults.iter().map(|it| (&it.line.first.system, it.kind(), &it.line.first.load));
    let needs_places = BTreeSet::from_iter(kinds).len() < faults.len();
    let name = |it: &Fault<'_>| {
        let first = it.line.first;
        let own =
            if needs_places { first.place.without(place::LOAD).without(SCHEDULE) } else { Place::default() };
        Name::new(&first.system, Doubt::beside_verdict(it.line.validity), &own, &first.load)
    };
    let rows = names::without_shared(faults.iter().map(|it| (name(it), it)).collect());
    let mut table = names::table(&rows, form.names)
        .column(FAULT, |(_, it)| word(it.kind()))
        .column(VERDICT, |(_, it)| word(it.line.verdict.name()))
        .only_if(super::shows_verdicts(faults.iter().map(|it| it.line.verdict)));
    let known = Vec::from_iter(view.columns(Section::Faults));
    let mut is_cut_off = false;
    let has_only_bursts = faults.iter().all(Fault::is_overload);
    let (columns, legend): (&[Metric], _) = if has_only_bursts {
        (
            &OF_BURSTS,
            "drained after: from the end of the burst until its backlog was gone; p99 after it: from then on",
        )
    } else {
        (
            &COLUMNS,
            "unavailable: longest time without a response; recovered: until backlog and latency were normal",
        )
    };
    for metric in columns.iter().copied() {
        let Some(quantity) = known.iter().find(|it| it.metric().id == metric.id) else { continue };
        table = table.column(metric, |(_, it)| entry(it, quantity));
        table = if has_only_bursts { table } else { table.if_known() };
        is_cut_off |= faults.iter().any(|it| it.is_lower_bound(quantity));
    }
    let has_failures = faults.iter().any(|it| it.failed() > 0);
    table = table.column(FAILED, |(_, it)| number(count(it.failed() as f64))).only_if(has_failures);
    let load = &faults.first()?.line.first.load;
    let has_one_load = faults.iter().all(|it| it.line.first.load == *load);
    let lines_shown = faults.iter().filter(|it| it.place == 0).count();
    let caption = format!(
        "{}{legend}{}. {}{}{}",
        if has_one_load { format!("Load {load}; ") } else { String::new() },
        if is_cut_off { "; ≥: cut off by the next fault or the end of the window" } else { "" },
        if lines.iter().all(|it| it.failed() == 0) { "No operation failed. " } else { "" },
        super::omissions(view, lines_shown, faults.iter().map(Fault::failed).sum()),
        super::conditions(view)
    );
    let expendable = COLUMNS[ESSENTIAL_COLUMNS..].iter().rev().filter(|_| !has_only_bursts);
    let expendable = Vec::from_iter(expendable.map(|it| it.heading));
    Some(super::narrowed(table.layout(caption), &expendable, view, form.width))
}

fn entry(fault: &Fault<'_>, quantity: &Quantity) -> Entry {
    let is_recovery = [RECOVERED, DRAINED].contains(&quantity.metric());
    match fault.figure(quantity) {
        None => number(if is_recovery && fault.can_recover() { "no" } else { ABSENT }),
        Some(_) if is_recovery && fault.median(quantity) == Some(0.0) && !fault.is_lower_bound(quantity) => {
            number("at once")
        }
        Some(entry) => Entry { detail: String::new(), ..entry },
    }
}
