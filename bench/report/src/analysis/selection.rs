//! The part of a sweep that a figure shows.

use std::collections::{BTreeMap, BTreeSet};

use crate::View;
use crate::format::place::{LOAD, short_name};
use crate::format::records::Records;
use crate::{Cell, Run, RunError};

/// A run with only some of its rows.
#[derive(Debug)]
pub struct Selection {
    pub(crate) run: Run,
    /// The shorter name of each cell that has one.
    renamed: BTreeMap<String, String>,
}

impl Selection {
    /// The number of rows once their rounds are joined.
    pub fn rows(&self) -> usize {
        View::of(&View::of(&self.run.cells).summarised()).rows().len()
    }

    /// The records of its rows, under their names.
    pub(crate) fn records(&self) -> Result<Records, RunError> {
        let mut records = Records::read(&self.run)?;
        let rows = BTreeSet::from_iter(self.run.cells.iter().map(|it| (&it.cell[..], &it.system[..])));
        records.retain(|cell, system| {
            self.renamed.get(cell).into_iter().for_each(|shorter| cell.clone_from(shorter));
            rows.contains(&(cell, system))
        });
        Ok(records)
    }
}

/// Keeps the rows that meet the conditions, each a name and a value. Conditions of one name are alternatives. A row that does not vary a
/// parameter stays, because an option concerns only its own system. A parameter with one value no longer counts as varied.
pub fn select(mut run: Run, conditions: &[(String, String)]) -> Result<Selection, String> {
    let mut fixed = Vec::new();
    for name in BTreeSet::from_iter(conditions.iter().map(|(name, _)| name)) {
        let wanted = BTreeSet::from_iter(conditions.iter().filter(|it| it.0 == *name).map(|it| &it.1));
        let values =
            Vec::from_iter(BTreeSet::from_iter(run.cells.iter().filter_map(|cell| value(cell, name))));
        if values.is_empty() {
            let varied =
                BTreeSet::from_iter(run.cells.iter().flat_map(|cell| cell.place.parameters().into_keys()));
            let names = Vec::from_iter(["system", "cell"].map(String::from).into_iter().chain(varied));
            return Err(format!("the rows do not vary {name}; they have {}", names.join(", ")));
        }
        if let Some(unknown) = wanted.iter().find(|value| !values.contains(value)) {
            return Err(format!("no row has {name}={unknown}; there are {}", values.join(", ")));
        }
        run.cells.retain(|cell| value(cell, name).is_none_or(|value| wanted.contains(&value)));
        // The load tells a search from other rows.
        fixed.extend((wanted.len() == 1 && name != LOAD).then_some(name));
    }
    let mut renamed = BTreeMap::new();
    for cell in &mut run.cells {
        let mut place = cell.place.clone();
        place.varied.retain(|key, _| !fixed.iter().any(|name| is_named(key, name)));
        if place.varied.len() < cell.place.varied.len() {
            let shorter = place.name(&cell.load);
            renamed.insert(std::mem::replace(&mut cell.cell, shorter.clone()), shorter);
            cell.place = place;
        }
    }
    Ok(Selection { run, renamed })
}

fn value(cell: &Cell, name: &str) -> Option<String> {
    match name {
        "system" => Some(cell.system.clone()),
        "cell" => Some(cell.place.cell.clone()),
        _ => cell.place.parameters().into_iter().find(|(key, _)| is_named(key, name)).map(|(_, value)| value),
    }
}

/// An option without its system means that of every system.
pub(crate) fn is_named(key: &str, name: &str) -> bool {
    key == name || short_name(key) == name
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Manifest, testing::cell_of};

    fn selected(conditions: &[(&str, &str)]) -> Result<Vec<String>, String> {
        let rows = [("raft", "true"), ("raft", "false"), ("pbft", "true"), ("pbft", "false"), ("abd", "")];
        let cells = rows.map(|(system, batching)| {
            let mut cell = cell_of(system, 1, 1.0);
            cell.place.cell = "cell".into();
            if !batching.is_empty() {
                cell.place.varied.insert(format!("{system}.batching"), batching.into());
            }
            Cell { cell: cell.place.name(""), ..cell }
        });
        let conditions = Vec::from_iter(conditions.iter().map(|it| (it.0.to_owned(), it.1.to_owned())));
        let name = |cell: &Cell| format!("{} {}", cell.system, cell.cell);
        let run = Run { dir: "run".into(), manifest: Manifest::default(), cells: cells.into() };
        Ok(select(run, &conditions)?.run.cells.iter().map(name).collect())
    }

    #[test]
    fn conditions_keep_their_rows_and_those_that_they_do_not_concern() {
        assert_eq!(selected(&[("batching", "true")]).unwrap(), ["raft cell", "pbft cell", "abd cell"]);
        assert_eq!(
            selected(&[("raft.batching", "false"), ("system", "raft"), ("system", "pbft")]).unwrap(),
            ["raft cell", "pbft cell/pbft.batching=true", "pbft cell/pbft.batching=false"]
        );
    }

    #[test]
    fn an_unknown_name_or_value_is_answered_with_those_that_exist() {
        assert_eq!(
            selected(&[("batching", "on")]).unwrap_err(),
            "no row has batching=on; there are false, true"
        );
        assert_eq!(
            selected(&[("size", "3")]).unwrap_err(),
            "the rows do not vary size; they have system, cell, pbft.batching, raft.batching"
        );
    }
}
