//! The names of lines and bars: what tells them apart, in the words of the plan or the command line.

use crate::analysis::rows::Row;
use crate::format::place::{LOAD, Place, short_name};

/// For each system and its place, what the name of the system does not say. It may be empty.
///
/// A parameter with one value is left out. So is the main cell: the only one that every system has.
pub(super) fn settings(all: &[(&str, Place)]) -> Vec<String> {
    let has = |system: &str, cell: &str| all.iter().any(|(own, place)| *own == system && place.cell == cell);
    let cells = all.iter().map(|(_, place)| &place.cell);
    let mut shared = cells.filter(|cell| all.iter().all(|(system, _)| has(system, cell)));
    let main = shared.next().filter(|first| shared.all(|cell| cell == *first));
    let setting = |(_, place): &(&str, Place)| {
        let varied = place
            .varied
            .iter()
            .filter(|(key, value)| all.iter().any(|it| it.1.varied.get(*key) != Some(value)));
        let varied =
            varied.map(
                |(key, value)| {
                    if key == LOAD { value.clone() } else { format!("{}={value}", short_name(key)) }
                },
            );
        let cell = (Some(&place.cell) != main).then(|| place.cell.clone());
        Vec::from_iter(cell.into_iter().chain(varied)).join(" ")
    };
    all.iter().map(setting).collect()
}

/// The same after the name of the system.
pub(super) fn with_systems(all: &[(&str, Place)]) -> Vec<String> {
    all.iter()
        .zip(settings(all))
        .map(|((system, _), it)| format!("{system} {it}").trim_end().to_owned())
        .collect()
}

/// The names of the bars of these rows. A bar has no mark, so its name states a doubt.
pub(super) fn of_rows(rows: &[&Row<'_>]) -> Vec<String> {
    let places = Vec::from_iter(rows.iter().map(|row| (&row.first.system[..], row.first.place.clone())));
    with_systems(&places).into_iter().zip(rows).map(|(name, row)| name + &row.doubt().remark()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_only_what_differs() {
        for rows in [
            [("a", "rates", "a"), ("b", "rates", "b"), ("b", "two-copies", "b two-copies")],
            [
                ("a", "x", "a x"),
                ("a", "y/a.lease=on", "a y lease=on"),
                ("a", "y/a.lease=off", "a y lease=off"),
            ],
            [
                ("a", "x/keys=1/load=closed:1", "a closed:1"),
                ("a", "x/keys=1/load=closed:8", "a closed:8"),
                ("b", "x/keys=1", "b"),
            ],
        ] {
            let places = rows.map(|(system, cell, _)| (system, crate::testing::cell().named(cell).place));
            assert_eq!(with_systems(&places), rows.map(|(.., name)| name));
        }
    }
}
