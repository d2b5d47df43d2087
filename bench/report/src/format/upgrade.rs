//! Converts what earlier releases stored to the newest format. Each reader calls this once, so later code knows one format.
//!
//! The files stay as they are.

mod faults;

use crate::format::{
    cell::{OBJECTIVE, UNKNOWN_DURABILITY},
    manifest::ETCD,
    place::{LOAD, SEARCH_PREFIX, Step, Stored},
};
use crate::{Cell, Manifest, Place, Slice};

/// A column of release 1c894132, which is always 1.
const RETIRED_COLUMN: &str = "repeat";
/// The first format that says which times of faults were cut off.
const FORMAT_WITH_BOUNDS: u32 = 12;

/// Formats 1 to 3 have only the version of etcd.
pub(super) fn manifest(manifest: &mut Manifest) {
    if let Some(version) = &manifest.etcd_version {
        manifest.versions.insert(ETCD.to_owned(), version.clone());
    }
}

/// Whether a column of `cells.csv` no longer has a meaning.
pub(super) fn is_retired(column: &str) -> bool {
    column == RETIRED_COLUMN
}

/// Converts a row of `cells.csv` or of `--json`. One that has not stored its place gets it from its name.
pub(crate) fn row(cell: &mut Cell) {
    if cell.place.name(&cell.load) != cell.cell {
        cell.place = place_of_name(&cell.cell, cell.switches.contains_key(OBJECTIVE));
    }
    // The first releases with this switch stored the class that promises nothing beside it.
    if cell.switches.contains_key(UNKNOWN_DURABILITY.0) {
        cell.durability = None;
    }
}

/// The place of a row of a format before 4, which has only its name.
fn place_of_name(name: &str, is_of_search: bool) -> Place {
    let mut parts = name.split('/');
    let mut place = Stored { cell: parts.next().unwrap_or_default().to_owned(), ..Stored::default() };
    let mut last = None;
    for part in parts {
        match (Step::WORDS.iter().find(|(_, word)| *word == part), part.split_once('=')) {
            (Some((step, _)), _) => place.steps.push(*step),
            (_, Some((LOAD, load))) if is_of_search && !load.starts_with(SEARCH_PREFIX) => {
                place.steps.push(Step::Rate)
            }
            (_, Some((key, value))) => {
                place.varied.insert(key.to_owned(), value.to_owned());
                last = Some(key);
            }
            // The value before has a slash.
            _ => {
                *last.and_then(|key| place.varied.get_mut(key)).unwrap_or(&mut place.cell) +=
                    &format!("/{part}")
            }
        }
    }
    place.into()
}

/// Whether a row of this format lacks effects of faults that its slices show.
pub(super) fn lacks_effects(format: u32, cell: &Cell) -> bool {
    format < FORMAT_WITH_BOUNDS && faults::is_incomplete(cell)
}

/// Converts the effects of a row's faults, whose failures have been counted. `slices` are those of the row.
pub(super) fn effects(format: u32, cell: &mut Cell, slices: &[Slice]) {
    if format == 1 {
        faults::correct_backlogs(cell, slices);
    }
    if lacks_effects(format, cell) {
        faults::complete(cell, slices);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_names_of_earlier_formats_give_the_places_that_have_these_names() {
        let place = |varied: &[(&str, &str)], steps: &[Step]| Place {
            cell: "a".into(),
            varied: varied.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
            steps: steps.to_vec(),
        };
        for (name, place) in [
            ("a", place(&[], &[])),
            (
                "a/load=open:9/constant/replicas=5",
                place(&[("load", "open:9/constant"), ("replicas", "5")], &[]),
            ),
            ("a/faults=loss@1s/2s", place(&[("faults", "loss@1s/2s")], &[])),
            ("a/repeat/load=open:9/again", place(&[], &[Step::Repeat, Step::Rate, Step::Again])),
            (
                "a/load=capacity:p99=5ms/load=open:9/overload",
                place(&[("load", "capacity:p99=5ms")], &[Step::Rate, Step::Overload]),
            ),
        ] {
            assert_eq!(place.name("open:9"), name);
            assert_eq!(place_of_name(name, !place.steps.is_empty()), place);
        }
    }
}
