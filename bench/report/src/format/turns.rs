//! `turns.csv`: one line for each turn of a row.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Cell, CellKey, format::turn::Turn};

/// The first columns of `turns.csv`.
#[derive(Serialize, Deserialize)]
struct Owner<'a> {
    system: &'a str,
    cell: &'a str,
    round: u32,
}

/// The lines of a row in `turns.csv`.
pub(super) fn lines(row: &Cell) -> impl ExactSizeIterator<Item: Serialize> {
    row.turns.iter().map(|turn| (Owner { system: &row.system, cell: &row.cell, round: row.round }, turn))
}

/// Reads `turns.csv`.
pub(super) fn read(bytes: &[u8]) -> Result<BTreeMap<CellKey, Vec<Turn>>, csv::Error> {
    let (mut csv, mut all) = (csv::Reader::from_reader(bytes), BTreeMap::<_, Vec<_>>::new());
    let heading = csv.headers()?.clone();
    for record in csv.records() {
        let record = record?;
        let Owner { system, cell, round } = record.deserialize(Some(&heading))?;
        all.entry(CellKey { cell: cell.into(), system: system.into(), round })
            .or_default()
            .push(record.deserialize(Some(&heading))?);
    }
    Ok(all)
}

/// Gives each row its turns.
pub(super) fn attach(cells: &mut [Cell], turns: &BTreeMap<CellKey, Vec<Turn>>) {
    for cell in cells {
        cell.turns = turns.get(&cell.key()).cloned().unwrap_or_default();
    }
}
