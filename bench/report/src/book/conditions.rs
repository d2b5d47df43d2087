//! The load behind a table, in words.

use std::collections::{BTreeMap, BTreeSet};

use crate::Cell;
use crate::analysis::parameters::{of_load, shared_parameters};
use crate::analysis::{bases::with_setting, objective::Objective, rows::order};

/// The rows behind the table of the block with these words. Its conditions must not describe others.
pub(super) fn shown(words: &[&str], cells: &[Cell]) -> Vec<Cell> {
    let is_shown = |cell: &&Cell| match words {
        ["freshness"] => cell.freshness.promise.is_some(),
        ["settings", base] => with_setting(cells, cell, base).is_some(),
        _ => true,
    };
    cells.iter().filter(is_shown).cloned().collect()
}

/// The loads, the parameters and the rounds. The parameters that all rows share are left to the caption, unless `names_shared`.
pub(super) fn sentence(cells: &[Cell], names_shared: bool) -> String {
    let fixed = || cells.iter().filter(|cell| Objective::of(cell).is_none());
    let rounds = fixed().max_by_key(|cell| cell.round).map(|cell| {
        let rounds = if cell.round == 1 { "one round".to_owned() } else { format!("{} rounds", cell.round) };
        if cell.is_service() { format!("{rounds} of {} s", cell.measure_ms as f64 / 1e3) } else { rounds }
    });
    let shared = Some(shared_parameters(cells)).filter(|shared| names_shared && !shared.is_empty());
    let parts =
        Vec::from_iter(loads(fixed()).into_iter().chain(shared).chain(differences(cells)).chain(rounds));
    if parts.is_empty() { String::new() } else { format!("Conditions: {}. ", parts.join("; ")) }
}

/// Each set of loads, with its cells if there are several sets.
fn loads<'a>(cells: impl Iterator<Item = &'a Cell>) -> Vec<String> {
    let mut by_cell: BTreeMap<String, BTreeSet<_>> = BTreeMap::new();
    for cell in cells.filter(|cell| !cell.load.is_empty()) {
        by_cell.entry(cell.place().cell.clone()).or_default().insert((order(&cell.load), &cell.load[..]));
    }
    let mut by_loads: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (cell, loads) in by_cell {
        by_loads.entry(Vec::from_iter(loads.iter().map(|it| it.1)).join("`, `")).or_default().push(cell);
    }
    let in_words = |(loads, cells): (&String, &Vec<String>)| match by_loads.len() {
        1 => format!("load `{loads}`"),
        _ => format!("load `{loads}` in `{}`", cells.join("`, `")),
    };
    by_loads.iter().map(in_words).collect()
}

/// The parameters of the load that differ between cells, each value with its cells. One that varies within a cell is in the names of its rows.
fn differences(cells: &[Cell]) -> impl Iterator<Item = String> {
    of_load().filter_map(move |parameter| {
        let pairs = BTreeSet::from_iter(
            cells.iter().filter_map(|it| Some((it.place().cell.clone(), parameter.in_words(it)?))),
        );
        let varies_within = BTreeSet::from_iter(pairs.iter().map(|it| &it.0)).len() < pairs.len();
        let mut by_value: BTreeMap<String, Vec<String>> = BTreeMap::new();
        pairs.into_iter().for_each(|(cell, value)| by_value.entry(value).or_default().push(cell));
        let parts = Vec::from_iter(
            by_value.iter().map(|(value, cells)| format!("{value} in `{}`", cells.join("`, `"))),
        );
        (parts.len() > 1 && !varies_within).then(|| parts.join("; "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell;

    #[test]
    fn cells_are_named_if_their_loads_differ_and_the_caption_is_not_repeated() {
        let cells = [cell(), Cell { cell: "idle".into(), load: "open:10".into(), ..cell() }];
        assert!(sentence(&cells[..1], true).starts_with("Conditions: load `closed:64`; values of 256 B"));
        assert_eq!(
            sentence(&cells, false),
            "Conditions: load `closed:64` in `saturated`; load `open:10` in `idle`; one round of 5 s. "
        );
    }

    #[test]
    fn a_parameter_that_differs_between_cells_is_stated_for_each() {
        let cells = [cell(), Cell { cell: "contended".into(), keys: 8, ..cell() }];
        assert!(sentence(&cells, true).contains("; 10k keys in `saturated`; 8 keys in `contended`; "));
    }

    #[test]
    fn settings_with_another_share_of_reads_are_not_behind_the_table() {
        let of = |name: &str, read_fraction| Cell { cell: name.into(), read_fraction, ..cell() };
        let cells = [of("default", 0.0), of("thrifty", 0.0), of("reads", 0.95)];
        assert_eq!(shown(&["settings", "default"], &cells), cells[..2]);
    }
}
