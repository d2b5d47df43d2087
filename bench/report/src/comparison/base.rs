//! With what a figure is compared in the same round, and whether both runs measured it.

use serde_json::{Value, json};

use super::ROUNDS_MIN;
use crate::cell::UNKNOWN_DURABILITY;
use crate::{
    Cell,
    objective::Objective,
    ratio_table::with_setting,
    ratios::{Metric, Side, floor_of},
};

pub(super) fn side(cell: &Cell) -> Side<'_> {
    Side { cell: &cell.cell, system: &cell.system }
}

/// With what a row is compared in the same round. This is the row itself if it is the base of others. `setting` is the base of plans
/// without the floor. The error says why the row cannot be compared.
pub(super) fn base<'a>(
    own: &'a Cell,
    runs: [&'a [Cell]; 2],
    setting: Option<&str>,
    products: &[&str],
) -> Result<Side<'a>, String> {
    let side = side(own);
    let base = match setting {
        _ if Objective::of(own).is_some() => base_of_capacity(side, runs, products).ok_or_else(|| {
            format!("fewer than two systems have a known capacity in {ROUNDS_MIN} rounds of each run")
        }),
        Some(setting) => with_setting(runs[0], own, setting)
            .map(self::side)
            .ok_or_else(|| format!("{setting} lacks this system, or has another load or share of reads")),
        None => Ok(Side { system: floor_of(side.system), ..side }),
    };
    if base != Ok(side) {
        check(side, runs)?;
        let base = base.clone()?;
        check(base, runs).map_err(|reason| format!("its base {}: {reason}", name_of_base(side, base)))?;
    }
    base
}

/// The floor if its capacity is known in enough rounds, otherwise a product, which has not changed either, otherwise the fastest system.
fn base_of_capacity<'a>(side: Side<'a>, runs: [&'a [Cell]; 2], products: &[&str]) -> Option<Side<'a>> {
    let is_known = |system: &str| {
        runs.iter().all(|cells| {
            let own = cells.iter().filter(|row| row.cell == side.cell && row.system == system);
            own.filter_map(|row| Metric::Capacity.of(row)).count() >= ROUNDS_MIN
        })
    };
    // The searches of a cell are sorted by capacity.
    let searches =
        runs[0].iter().filter(|row| row.cell == side.cell && floor_of(&row.system) == floor_of(side.system));
    let mut systems: Vec<&str> =
        searches.map(|row| &row.system[..]).filter(|system| is_known(system)).collect();
    systems.dedup();
    systems.sort_by_key(|system| (*system != floor_of(system), !products.contains(system)));
    let [system, _, ..] = systems[..] else { return None };
    Some(Side { system, ..side })
}

/// Whether both runs measured this system in this cell with the same parameters.
pub(super) fn check(side: Side<'_>, runs: [&[Cell]; 2]) -> Result<(), String> {
    let find = |cells: &[Cell]| {
        cells.iter().find(|cell| cell.cell == side.cell && cell.system == side.system).map(parameters)
    };
    let differ = |(_, before): &(&str, Value), (_, after): &(&str, Value)| {
        before != after && ![before, after].contains(&&Value::from(UNKNOWN_DURABILITY.1))
    };
    match runs.map(find) {
        [Some(before), Some(after)] => {
            match before.into_iter().zip(after).find(|(before, after)| differ(before, after)) {
                Some(((name, before), (_, after))) => Err(format!("{name} changed from {before} to {after}")),
                None => Ok(()),
            }
        }
        _ => Err("not both runs measured it".to_owned()),
    }
}

/// The names and values of the row's parameters. One that is unknown is taken to be unchanged.
fn parameters(cell: &Cell) -> [(&'static str, Value); 11] {
    let (mut switches, unknown) = (cell.switches.clone(), || json!(UNKNOWN_DURABILITY.1));
    switches.remove(UNKNOWN_DURABILITY.0);
    [
        ("load", json!(cell.load)),
        ("replicas", if cell.replicas == 0 { unknown() } else { json!(cell.replicas) }),
        ("durability", if cell.knows_durability() { json!(cell.durability) } else { unknown() }),
        ("value_bytes", json!(cell.value_bytes)),
        ("read_fraction", json!(cell.read_fraction)),
        ("keys", json!(cell.keys)),
        ("key_distribution", json!(cell.key_distribution)),
        ("connections", json!(cell.connections)),
        ("measure_ms", json!(cell.measure_ms)),
        ("switches", json!(switches)),
        ("fault_schedule", json!(cell.fault_schedule)),
    ]
}

/// What distinguishes the base: the system, or the cell.
pub(super) fn name_of_base<'a>(side: Side<'_>, base: Side<'a>) -> &'a str {
    if base.cell == side.cell { base.system } else { base.cell }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Durability;

    #[test]
    fn a_parameter_that_is_unknown_in_one_run_has_not_changed() {
        let side = Side { cell: "", system: "" };
        let before = [Cell { replicas: 3, ..Cell::default() }];
        let mut after = [Cell::default()];
        after[0].set_durability(None);
        assert_eq!(check(side, [&before, &after]), Ok(()));
        after[0].set_durability(Some(Durability::Memory));
        assert!(check(side, [&before, &after]).is_err_and(|reason| reason.starts_with("durability changed")));
    }
}
