//! The notes under a table in the terminal.

use std::collections::{BTreeMap, BTreeSet};

use crate::{Cell, Reason, analysis::causes, tables::table::wrapped};

/// The reasons for doubt, and then the causes of long tails, in fewer lines than `rows`. The reasons are named in any case.
pub(crate) fn notes(cells: &[Cell], rows: usize, width: Option<u16>) -> String {
    let mut doubted: BTreeMap<Reason, BTreeSet<&str>> = BTreeMap::new();
    for cell in cells {
        cell.reasons.iter().for_each(|reason| _ = doubted.entry(*reason).or_default().insert(&cell.system));
    }
    let all = BTreeSet::from_iter(cells.iter().map(|cell| &cell.system[..]));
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
    for sentence in causes::sentences(cells).lines() {
        let longer = text.clone() + &paragraph(sentence, width);
        // The answer has the causes of a single row.
        if fits(&longer) && rows > 1 {
            text = longer;
        }
    }
    text
}

pub(crate) fn paragraph(text: &str, width: Option<u16>) -> String {
    wrapped(text, width.map_or(usize::MAX, usize::from)) + "\n"
}
