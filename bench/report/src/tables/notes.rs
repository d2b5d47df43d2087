//! The notes under a table in the terminal.

use std::collections::{BTreeMap, BTreeSet};

use crate::View;
use crate::analysis::capacity::{Capacity, Obstacle};
use crate::analysis::{causes, doubt::Doubt, quantity::Quantity};
use crate::format::{metrics::DISK, numbers::nanoseconds, turn::Noise};
use crate::{Cell, Durability, Reason, tables::table::wrapped};

/// The reasons for doubt, and then the causes of long tails, in fewer lines than `rows`. The reasons are named in any case.
pub(crate) fn notes(view: &View<'_>, rows: usize, width: Option<u16>) -> String {
    let mut doubted: BTreeMap<Reason, BTreeSet<&str>> = BTreeMap::new();
    for cell in view.cells() {
        cell.reasons.iter().for_each(|reason| _ = doubted.entry(*reason).or_default().insert(&cell.system));
    }
    let all = BTreeSet::from_iter(view.cells().map(|cell| &cell.system[..]));
    let named = |(reason, systems): (&Reason, &BTreeSet<&str>)| match *systems == all {
        true => reason.name().to_owned(),
        false => format!("{} ({})", reason.name(), Vec::from_iter(systems.iter().copied()).join(", ")),
    };
    let explained = Vec::from_iter(doubted.iter().map(|it| format!("{}: {}", named(it), it.0.meaning())));
    let fits = |text: &String| text.lines().count() < rows.max(2);
    let forms = [
        explained.iter().map(|note| paragraph(note, width)).collect(),
        paragraph(&explained.join("; "), width),
    ];
    let mut text = forms.into_iter().find(fits).unwrap_or_else(|| {
        paragraph(
            &format!("{}: the page explains these", Vec::from_iter(doubted.iter().map(named)).join(", ")),
            width,
        )
    });
    for sentence in causes::sentences(view).lines() {
        let longer = text.clone() + &paragraph(sentence, width);
        // The answer has the causes of a single row.
        if fits(&longer) && rows > 1 {
            text = longer;
        }
    }
    text
}

/// What the host machines have done to a run, in a sentence or two; `None` if nothing is worth one.
pub(crate) fn disturbances(view: &View<'_>) -> Option<String> {
    pauses(view).into_iter().chain(disturbed_cycles(view)).reduce(|first, second| format!("{first} {second}"))
}

/// `None` unless pauses have set the p50 or the p99 of a row, or have ended a search.
pub(super) fn pauses(view: &View<'_>) -> Option<String> {
    let mut cells = Vec::new();
    for row in view.fixed() {
        if [Quantity::P50, Quantity::P99].iter().any(|it| Doubt::of_figure(it, &row.cells) == Doubt::Paused) {
            cells.extend(&row.cells);
        }
    }
    let ended = view.capacities().iter().filter(|it| it.median().obstacle == Some(Obstacle::Pauses));
    cells.extend(ended.filter_map(Capacity::first_failed));
    let share = cells.iter().filter_map(|cell| cell.pauses.paused_share).reduce(f64::max)?;
    let longest_ns = cells.iter().filter_map(|cell| cell.pauses.longest_pause_ns).max()?;
    let syncs =
        |cell: &&Cell| cell.durability == Some(Durability::Fdatasync) && !cell.switches.contains_key(DISK.id);
    Some(format!(
        "Paused: the machine stood still for up to {:.1} % of a window and {} at a time, so these latencies are not the system's; {}see qlab doctor.",
        100.0 * share,
        nanoseconds(longest_ns as f64),
        if cells.iter().any(syncs) { "try --disk 1ms, and " } else { "" }
    ))
}

/// The disturbed cycles in a sentence; `None` if there are none.
pub(super) fn disturbed_cycles(view: &View<'_>) -> Option<String> {
    let cycles = BTreeMap::from_iter(view.cells().flat_map(|cell| &cell.turns).map(|it| (it.cycle, it)));
    let counts = Noise::ALL
        .map(|(noise, words)| (cycles.values().filter(|it| it.noise == Some(noise)).count(), words));
    let causes = Vec::from_iter(
        counts.iter().filter(|it| it.0 > 0).map(|(count, words)| format!("{count} by {words}")),
    )
    .join(", ");
    let (disturbed, again) =
        (counts.iter().map(|it| it.0).sum(), cycles.values().filter(|it| it.is_replaced).count());
    let were = |count: usize| if count == 1 { "was" } else { "were" };
    (disturbed > 0).then(|| {
        format!(
            "{disturbed} of {} cycles {} disturbed ({causes}), and {again} {} measured again.",
            cycles.len(),
            were(disturbed),
            were(again)
        )
    })
}

pub(crate) fn paragraph(text: &str, width: Option<u16>) -> String {
    wrapped(text, width.map_or(usize::MAX, usize::from)) + "\n"
}
