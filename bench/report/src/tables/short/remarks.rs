//! What a reader of the short table must also know.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::names;
use crate::View;
use crate::analysis::{causes::causes, configurations::configurations, objective::Objective};
use crate::tables::{notes, server, usage};
use crate::{Cell, Reason, Validity};

const REMARKS_MAX: usize = 3;

/// The most important remarks, each of which is a sentence or two.
pub(crate) fn remarks(all: &View<'_>) -> Vec<String> {
    let view = &super::plain(all);
    let remarks = [
        doubts(view),
        notes::pauses(view),
        usage::bottleneck(view),
        server::sentence(view),
        longest_tail(view),
        notes::disturbed_cycles(view),
    ];
    remarks.into_iter().flatten().take(REMARKS_MAX).collect()
}

/// Explains the most frequent reason, and names the others. The steps of a search may overload a system on purpose, and do not count.
fn doubts(view: &View<'_>) -> Option<String> {
    let fixed = Vec::from_iter(view.cells().filter(|cell| Objective::of(cell).is_none()));
    let doubted = Vec::from_iter(fixed.iter().filter(|cell| cell.validity != Validity::Valid));
    let mut counts = BTreeMap::<Reason, usize>::new();
    for reason in doubted.iter().flat_map(|cell| &cell.reasons) {
        *counts.entry(*reason).or_default() += 1;
    }
    let mut reasons = Vec::from_iter(counts.keys().copied());
    reasons.sort_by_key(|reason| Reverse(counts[reason]));
    let (first, others) = reasons.split_first()?;
    let others = Vec::from_iter(others.iter().map(|reason| reason.name()));
    let others = if others.is_empty() { String::new() } else { format!("; also {}", others.join(", ")) };
    let has_invalid = doubted.iter().any(|cell| cell.validity == Validity::Invalid);
    Some(format!(
        "{} in {} of {} {}s: {} ({}){others}.",
        if has_invalid { "Suspect or INVALID" } else { "Suspect" },
        doubted.len(),
        fixed.len(),
        view.origin.noun(),
        first.meaning(),
        first.name()
    ))
}

/// The causes of the table's p99 that is furthest above its median. Those of a single row are in the conclusion.
fn longest_tail(view: &View<'_>) -> Option<String> {
    let (all, _) = configurations(view);
    if all.len() < 2 || super::has_faults(view) {
        return None;
    }
    let length = |cell: &Cell| Some(cell.response_ns.p99? / cell.response_ns.p50?.max(1));
    let explained = names::of_configurations(&all)
        .into_iter()
        .filter_map(|(name, it)| Some((name, causes(it.open.as_ref()?.cells.clone())?)));
    let (name, (_, causes)) = explained.max_by_key(|(_, (cell, _))| length(cell))?;
    Some(format!("Long tail of {}: {causes}.", name.text()))
}
