//! The capacity that short windows found, beside the one that a long window confirmed.

use crate::analysis::capacity::{Capacity, Search, capacities, is_confirmation};
use crate::format::{
    metrics::{CELL, SYSTEM},
    numbers::{ABSENT, ratio},
};
use crate::tables::{
    builder::{self, Table},
    capacity::definition,
    layout::{Entry, Layout, number, word},
};
use crate::{Cell, Verdict, spread::Spread};

pub(super) fn layout(cells: &[Cell]) -> Result<Layout, &'static str> {
    const MISSING: &str = "the chosen cells need searches and their confirmations: set `confirm` in the plan";
    let short_cells = Vec::from_iter(cells.iter().filter(|cell| !is_confirmation(cell)).cloned());
    let found = capacities(&short_cells);
    let first_short = found.iter().find_map(Capacity::passed).ok_or(MISSING)?;
    let first_long = cells.iter().find(|cell| is_confirmation(cell)).ok_or(MISSING)?;
    let heading = |cell: &Cell| format!("capacity/s for {} s", cell.measure_ms as f64 / 1e3);
    let (confirmed, mut rows) = (capacities(cells), Vec::new());
    for long in &confirmed {
        let short = found.iter().find(|it| it.cell == long.cell && it.system == long.system);
        let is_confirmed = long.searches.iter().filter_map(|search| search.pass).all(is_confirmation);
        rows.push((short.filter(|_| is_confirmed).ok_or(MISSING)?, long));
    }
    let legend =
        "kept: the second capacity relative to the first of the same round; the median, and the range";
    Ok(Table::of(&rows)
        .column(CELL, |(_, long)| word(&long.cell))
        .column(SYSTEM, |(_, long)| word(long.system))
        .titled(&heading(first_short), |(short, _)| short.entry())
        .titled(&heading(first_long), |(_, long)| long.entry())
        .titled("kept", |(short, long)| kept(short, long))
        .layout(format!("{}. {legend}", definition(&found))))
}

/// The ratios within each round; absent if a capacity of any round has only one known end.
fn kept(short: &Capacity<'_>, long: &Capacity<'_>) -> Entry {
    if long.is_violated() {
        return number(Verdict::Violated.name());
    }
    let known =
        |search: &Search<'_>| search.failed_per_s().and(Some((search.pass?.round, search.passed_per_s()?)));
    let ratios = long.searches.iter().map(|search| {
        let (round, long_per_s) = known(search)?;
        let (_, short_per_s) = short.searches.iter().filter_map(known).find(|(own, _)| *own == round)?;
        Some(long_per_s / short_per_s)
    });
    let spread = ratios.collect::<Option<Vec<_>>>().and_then(|all| Spread::of(all.into_iter()));
    spread.map_or(number(ABSENT), |it| builder::spread(it, ratio))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{capacity::name_at, testing::searched};

    /// A search in which 8,000 per second fail.
    fn search(round: u32, short_per_s: f64, long_per_s: f64) -> [Cell; 3] {
        let short = |per_s, p99_ms| Cell { round, measure_ms: 1_000, ..searched(per_s, p99_ms) };
        let cell = name_at("capacity/confirm=30s", &format!("open:{long_per_s}"), false);
        [short(8e3, 20), short(short_per_s, 1), Cell { cell, measure_ms: 30_000, ..short(long_per_s, 1) }]
    }

    #[test]
    fn ratios_are_formed_within_each_round() {
        let table =
            layout(&[search(1, 4e3, 1e3), search(2, 2e3, 2e3), search(3, 5e3, 4e3)].concat()).unwrap();
        assert_eq!(table.headings[2..], ["capacity/s for 1 s", "capacity/s for 30 s", "kept"]);
        assert_eq!(Vec::from_iter(table.rows[0][2..].iter().map(|it| &it.value)), ["4k", "2k", "0.80×"]);
        assert_eq!(table.rows[0][4].detail, "0.25–1.00×");
    }

    #[test]
    fn a_lower_bound_gives_no_ratio() {
        assert_eq!(layout(&search(1, 4e3, 4e3)[1..]).unwrap().rows[0][4].value, ABSENT);
    }

    #[test]
    fn a_good_round_does_not_hide_a_failed_or_violated_confirmation() {
        let mut cells = [search(1, 4e3, 4e3), search(2, 4e3, 4e3)].concat();
        cells[5].response_ns.p99 = Some(20_000_000);
        assert_eq!(layout(&cells).unwrap().rows[0][4].value, ABSENT);
        cells[5].verdict = Verdict::Violated;
        assert_eq!(layout(&cells).unwrap().rows[0][4].value, "VIOLATED");
    }

    #[test]
    fn cells_without_both_windows_are_refused() {
        let cells = search(1, 4e3, 1e3);
        assert!(layout(&cells[..2]).is_err() && layout(&cells[2..]).is_err());
        assert!(layout(&[&cells[..], &search(2, 4e3, 1e3)[..2]].concat()).is_err());
    }
}
