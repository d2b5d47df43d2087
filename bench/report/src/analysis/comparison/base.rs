//! With what a figure is compared in the same round, and whether both runs measured it.

use super::measured::{Measured, side};
use super::omission::Omission;
use super::parameters::{changed_parameter, parameters};
use crate::Cell;
use crate::analysis::{
    bases::{base_setting, with_setting},
    ratios::{Side, counterpart, floor_of},
};

/// The base of a run without a floor: the cell `default`, or the first value of an option.
pub(crate) fn setting(run: &Measured<'_>) -> Option<String> {
    let has_floor = run.cells.iter().any(|cell| cell.system == floor_of(&cell.system));
    if has_floor { None } else { base_setting(run.cells.iter()) }
}

/// With what a row is compared in the same round; `None` if its run has nothing that suits, or if it is the base of others. No other
/// system than a floor is a base, because its loss would hide that of the row.
pub(crate) fn base<'a>(own: &'a Cell, run: &'a Measured<'_>, setting: Option<&str>) -> Option<Side<'a>> {
    let cells = &run.cells;
    let base = match setting {
        Some(setting) => with_setting(cells.iter(), own, setting),
        None => counterpart(cells.iter(), own, floor_of(&own.system))
            .or_else(|| floor_with_equal_load(cells, own)),
    };
    base.map(side).filter(|base| *base != side(own))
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

/// What distinguishes the base: the system, or the cell.
pub(super) fn name_of_base<'a>(side: Side<'_>, base: Side<'a>) -> &'a str {
    if base.system == side.system { base.cell } else { base.system }
}
