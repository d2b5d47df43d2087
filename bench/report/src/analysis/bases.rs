//! The cells of a run in which systems are compared, and with which other settings are.

use std::collections::{BTreeMap, BTreeSet};

use crate::Cell;
use crate::analysis::objective::Objective;

/// The cell with which others are compared if it exists.
pub(crate) const DEFAULT: &str = "default";

/// The open-loop cell with the most systems, which compares them at one rate; the first one if several have as many.
/// The steps of searches count only if there is no other.
pub(crate) fn common_rate<'a>(cells: impl Iterator<Item = &'a Cell> + Clone) -> Option<&'a str> {
    let mut systems: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let open = || cells.clone().filter(|cell| cell.offered_per_s.is_some());
    let has_listed = open().any(|cell| Objective::of(cell).is_none());
    for cell in open().filter(|cell| !has_listed || Objective::of(cell).is_none()) {
        systems.entry(&cell.cell).or_default().insert(&cell.system);
    }
    let most = systems.values().map(BTreeSet::len).max()?;
    systems.into_iter().find(|(_, systems)| systems.len() == most).map(|(cell, _)| cell)
}

/// The cell `default`, or the first one in which an option varies; without its load.
pub(crate) fn base_setting<'a>(cells: impl Iterator<Item = &'a Cell> + Clone) -> Option<String> {
    let with_options = cells.clone().filter(|cell| cell.place.systems_with_options().next().is_some());
    let default = cells.clone().find(|cell| setting(cell) == DEFAULT);
    default.or_else(|| with_options.min_by_key(|cell| cell.order())).map(setting)
}

/// The same system in the cell `base`, under the same load if possible, otherwise under another of its kind. `None` if that cell has
/// neither, or another share of reads, and if `own` differs in an option of another system.
pub(crate) fn with_setting<'a>(
    cells: impl Iterator<Item = &'a Cell> + Clone,
    own: &Cell,
    base: &str,
) -> Option<&'a Cell> {
    let loads = || cells.clone().filter(|row| row.system == own.system && setting(row) == base);
    let base = loads()
        .find(|row| row.load == own.load)
        .or_else(|| loads().find(|row| row.is_closed_loop() == own.is_closed_loop()))?;
    let is_own = own.place.systems_with_options().all(|system| system == own.system);
    (base.read_fraction == own.read_fraction && is_own).then_some(base)
}

/// A cell's name without its load.
pub(crate) fn setting(cell: &Cell) -> String {
    cell.series().unwrap_or_else(|| cell.cell.clone())
}
