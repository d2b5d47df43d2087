//! With what a figure is compared in the same round, and whether both runs measured it.

use serde_json::{Value, json};

use super::{Measured, Quantity, ROUNDS_MIN, omission::Omission};
use crate::Cell;
use crate::analysis::{
    bases::with_setting,
    objective::Objective,
    ratios::{Side, counterpart, floor_of},
};
use crate::format::cell::UNKNOWN_DURABILITY;

pub(super) fn side(cell: &Cell) -> Side<'_> {
    Side { cell: &cell.cell, system: &cell.system }
}

/// With what a row is compared in the same round; `None` if the runs have nothing that suits, or if it is the base of others. `setting` is
/// the base of plans without the floor. The products have the `same` version in both runs, or one that has `changed`.
pub(super) fn base<'a>(
    own: &'a Cell,
    runs: [&'a Measured<'_>; 2],
    setting: Option<&str>,
    same: &[&str],
    changed: &[&str],
) -> Option<Side<'a>> {
    let cells = &runs[0].cells;
    let base = match setting {
        _ if changed.contains(&&own.system[..]) => None,
        _ if Objective::of(own).is_some() => {
            // The searches of a cell are sorted by capacity.
            let others = cells.iter().filter(|row| floor_of(&row.system) == floor_of(&own.system));
            let mut systems =
                Vec::from_iter(others.map(|row| &row.system[..]).filter(|it| !changed.contains(it)));
            systems.dedup();
            // The floor is preferred, then a product, which has not changed either, then the fastest system.
            systems.sort_by_key(|system| (*system != floor_of(system), !same.contains(system)));
            let is_known = |row: &&Cell| {
                runs.iter().all(|run| {
                    let has_rounds =
                        |it: &Quantity| run.values(side(row), it).iter().flatten().count() >= ROUNDS_MIN;
                    run.quantities(side(row)).iter().any(|it| it.is_capacity() && has_rounds(it))
                })
            };
            systems.into_iter().filter_map(|system| counterpart(cells.iter(), own, system)).find(is_known)
        }
        Some(setting) => with_setting(cells.iter(), own, setting),
        None => counterpart(cells.iter(), own, floor_of(&own.system))
            .or_else(|| floor_with_equal_load(cells, own)),
    };
    base.map(side).filter(|base| *base != side(own) && difference(*base, runs).is_none())
}

/// A plan may give each system its own list of rates, so that the floor's row for one of them has another name.
fn floor_with_equal_load<'a>(cells: &'a [Cell], own: &Cell) -> Option<&'a Cell> {
    let has_equal_load = |floor: &&Cell| {
        let mut pairs = parameters(floor).into_iter().zip(parameters(own));
        pairs.all(|(of_floor, own)| of_floor == own || matches!(own.0, "replicas" | "switches"))
    };
    let floors =
        cells.iter().filter(|it| it.system == floor_of(&own.system) && it.place.cell == own.place.cell);
    floors.filter(|it| it.switches.is_empty()).find(has_equal_load)
}

/// Why the runs have not both measured this system in this cell with the same parameters; `None` if they have.
pub(super) fn difference(side: Side<'_>, runs: [&Measured<'_>; 2]) -> Option<Omission> {
    match runs.map(|run| run.rounds_of(side).next()) {
        [Some(before), Some(after)] => changed_parameter(before, after),
        [before, _] => Some(Omission::OnlyIn { run: usize::from(before.is_none()) }),
    }
}

pub(super) fn changed_parameter(before: &Cell, after: &Cell) -> Option<Omission> {
    let differ = |((_, before), (_, after)): &((&str, Value), (&str, Value))| {
        before != after && ![before, after].contains(&&Value::from(UNKNOWN_DURABILITY.1))
    };
    let ((name, before), (_, after)) = parameters(before).into_iter().zip(parameters(after)).find(differ)?;
    Some(Omission::Parameter { name, before: before.to_string(), after: after.to_string() })
}

/// The names and values of the row's parameters. One that is unknown is taken to be unchanged.
fn parameters(cell: &Cell) -> [(&'static str, Value); 10] {
    let (mut switches, unknown) = (cell.switches.clone(), || json!(UNKNOWN_DURABILITY.1));
    switches.remove(UNKNOWN_DURABILITY.0);
    [
        ("load", json!(cell.load)),
        ("replicas", if cell.replicas == 0 { unknown() } else { json!(cell.replicas) }),
        ("durability", json!(cell.durability_name())),
        ("value_bytes", json!(cell.value_bytes)),
        ("read_fraction", json!(cell.read_fraction)),
        ("keys", json!(cell.keys)),
        ("key_distribution", json!(cell.key_distribution)),
        ("connections", json!(cell.connections)),
        ("switches", json!(switches)),
        ("fault_schedule", json!(cell.fault_schedule)),
    ]
}

/// What distinguishes the base: the system, or the cell.
pub(super) fn name_of_base<'a>(side: Side<'_>, base: Side<'a>) -> &'a str {
    if base.system == side.system { base.cell } else { base.system }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Durability;

    #[test]
    fn a_parameter_that_is_unknown_in_one_run_has_not_changed() {
        let before = Cell { replicas: 3, durability: Some(Durability::Fdatasync), ..Cell::default() };
        let mut after = Cell::default();
        after.set_durability(None);
        assert_eq!(changed_parameter(&before, &after), None);
        after.set_durability(Some(Durability::Memory));
        assert!(matches!(
            changed_parameter(&before, &after),
            Some(Omission::Parameter { name: "durability", .. })
        ));
    }
}
