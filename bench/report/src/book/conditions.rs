//! The load behind a table, in words.

use std::collections::{BTreeMap, BTreeSet};

use crate::Cell;
use crate::analysis::{objective::Objective, parameters::shared_parameters, rows::order};

/// The loads, the parameters that `caption` lacks, and the rounds. Empty if all rows are steps of searches and `caption` has the rest.
pub(super) fn sentence(cells: &[Cell], caption: &str) -> String {
    let fixed = || cells.iter().filter(|cell| Objective::of(cell).is_none());
    let rounds = fixed().max_by_key(|cell| cell.round).map(|cell| {
        let rounds = if cell.round == 1 { "one round".to_owned() } else { format!("{} rounds", cell.round) };
        if cell.is_service() { format!("{rounds} of {} s", cell.measure_ms as f64 / 1e3) } else { rounds }
    });
    let shared = Some(shared_parameters(cells)).filter(|shared| !caption.contains(shared));
    let parts = Vec::from_iter(loads(fixed()).into_iter().chain(shared).chain(rounds));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cell;

    #[test]
    fn cells_are_named_if_their_loads_differ_and_the_caption_is_not_repeated() {
        let cells = [cell(), Cell { cell: "idle".into(), load: "open:10".into(), ..cell() }];
        assert!(sentence(&cells[..1], "").starts_with("Conditions: load `closed:64`; values of 256 B"));
        assert_eq!(
            sentence(&cells, &shared_parameters(&cells)),
            "Conditions: load `closed:64` in `saturated`; load `open:10` in `idle`; one round of 5 s. "
        );
    }
}
