//! One figure over one parameter: a column for each of its values, and a row for each system and all that varies besides.

use std::collections::{BTreeMap, BTreeSet};

use super::caption::Figures;
use crate::View;
use crate::analysis::{order::words, quantity::Quantity, rows::Row, selection::is_named};
use crate::format::{metrics::SYSTEM, numbers::ABSENT};
use crate::tables::{
    builder::{Table, ranged},
    layout::{Layout, number, on_one_line, word},
};

/// An option without its system, such as `batching`, means that of every system.
pub(super) fn layout(view: &View<'_>, parameter: &str, figure: &str) -> Result<(Layout, Figures), String> {
    let quantity = quantity(figure)?;
    let fixed = view.fixed();
    let has_cells = view.cells().any(|cell| cell.place.cell != view.cells[0].place.cell);
    let mut lines: BTreeMap<String, BTreeMap<String, &Row<'_>>> = BTreeMap::new();
    let mut positions = BTreeMap::new();
    for row in fixed {
        let place = &row.first.place;
        let Some((key, value)) = place.varied.iter().find(|(key, _)| is_named(key, parameter)) else {
            continue;
        };
        positions.entry(value).or_insert(row.first.positions.get(key));
        let (cell, prefix) = (has_cells.then(|| place.cell.clone()), format!("{}.", row.first.system));
        let others = place
            .without(key)
            .varied
            .into_iter()
            .map(|(key, value)| format!("{}={value}", key.strip_prefix(&prefix).unwrap_or(&key)));
        let name = Vec::from_iter([format!("`{}`", row.first.system)].into_iter().chain(cell).chain(others));
        lines.entry(name.join(" ")).or_default().insert(value.clone(), row);
    }
    let values =
        BTreeSet::from_iter(positions.iter().map(|(value, position)| ((*position, words(value)), *value)));
    if values.is_empty() {
        return Err(format!("no cell with a fixed load varies {parameter:?}"));
    }
    // Such as a system without this counter.
    let has_figure = |line: &&Row<'_>| quantity.joined(&line.cells).is_some() || !line.doubt().is_result();
    let lines = Vec::from_iter(lines.iter().filter(|(_, own)| own.values().any(has_figure)));
    let mut table = Table::of(&lines).column(SYSTEM, |(name, _)| word(*name));
    for (_, value) in values {
        table = table.titled(&format!("{parameter}={value}"), |(_, own)| {
            own.get(value).map_or(number(ABSENT), |it| it.marked(ranged(&quantity, &it.cells)))
        });
    }
    let table = table.failures(|(_, own)| own.values().map(|it| it.failed()).sum()).layout(String::new());
    Ok((table, figures(&quantity, view)))
}

/// The metric that a block names.
pub(super) fn quantity(name: &str) -> Result<Quantity, String> {
    let quantity = ["", "/op", " p99"].iter().find_map(|end| Quantity::named(&format!("{name}{end}")));
    quantity.ok_or_else(|| format!("unknown metric {name:?}; choose one that --slo takes, such as p99"))
}

/// What the caption says about a table of this metric.
pub(super) fn figures(quantity: &Quantity, view: &View<'_>) -> Figures {
    // The headings of the effects of faults are no nouns.
    let has_faults = view.cells().any(|cell| !cell.faults.is_empty());
    let heading = Some(on_one_line(quantity.metric().heading)).filter(|it| !it.is_empty() && !has_faults);
    let name = heading.unwrap_or_else(|| format!("value of `{}`", quantity.typed()));
    Figures::Named { name, statistic: quantity.statistic() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Validity, Verdict,
        tables::markdown,
        testing::{assert_has, cell_of},
    };

    #[test]
    fn two_options_make_two_rows_and_two_columns_in_the_order_of_their_numbers() {
        let mut cells = [(false, 16, 8e3), (false, 2, 1e3), (true, 16, 9e4), (true, 2, 8e4)].map(
            |(batching, window, per_s)| {
                cell_of("raft", 1, per_s).named(format!("a/raft.batching={batching}/raft.window={window}"))
            },
        );
        (cells[0].validity, cells[2].verdict) = (Validity::Suspect, Verdict::Violated);
        let text = markdown::table(&layout(&View::of(&cells), "window", "throughput").unwrap().0);
        assert!(text.starts_with("| system | window=2 | window=16 |"), "{text}");
        assert_has(&text, &["batching=false | 1k | 8k? |\n| `raft` batching=true | 80k | 90k (VIOLATED) |"]);
        assert!(
            layout(&View::of(&cells), "keys", "p50").is_err()
                && layout(&View::of(&cells), "window", "speed").is_err()
        );
    }

    #[test]
    fn a_system_without_the_figure_has_no_row() {
        let mut cells = ["epaxos", "raft"].map(|system| cell_of(system, 1, 9.0).named("a/replicas=3"));
        cells[0].counters = [("fast_of_writes".to_owned(), 50), ("writes".to_owned(), 200)].into();
        let (table, _) = layout(&View::of(&cells), "replicas", "counter-share.fast_of_writes").unwrap();
        assert_eq!(table.column(0), ["`epaxos`"]);
    }
}
