//! What tells the rows of a short table apart.

use std::collections::{BTreeMap, BTreeSet};

use crate::Place;
use crate::analysis::{configurations::Configuration, doubt::Doubt, rows::Row};
use crate::format::{
    metrics::{CELL, LOAD, SETTING, SYSTEM},
    numbers::as_typed,
    place::{self, short_name},
};
use crate::tables::{builder::Table, layout::word};

/// Most parameters that get a column each. More share one.
const PARAMETER_COLUMNS_MAX: usize = 2;

/// How a table shows the parts of names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Names {
    /// In a column each.
    Apart,
    /// In one column, which can be wrapped.
    Joined,
}

/// The name of a row. A part that all rows share is empty.
pub(crate) struct Name {
    cell: String,
    /// By the short name of each parameter.
    varied: BTreeMap<String, String>,
    load: String,
    /// With a word of doubt, if there is any.
    system: String,
}

impl Name {
    pub(super) fn new(system: &str, doubt: Doubt, place: &Place, load: &str) -> Self {
        let typed = |(key, value): (&String, &String)| (short_name(key).to_owned(), as_typed(key, value));
        Self {
            cell: place.cell.clone(),
            varied: place.varied.iter().map(typed).collect(),
            load: load.to_owned(),
            system: format!("{system}{}", doubt.remark()),
        }
    }

    fn parameters(&self) -> String {
        let pair = |(key, value): (&String, &String)| format!("{key}={}", value.replace(' ', ""));
        Vec::from_iter(self.varied.iter().map(pair)).join(" ")
    }

    /// All parts in one text.
    pub(crate) fn text(&self) -> String {
        let mut parts = vec![self.system.clone(), self.cell.clone(), self.parameters(), self.load.clone()];
        parts.retain(|part| !part.is_empty());
        parts.join(" ")
    }
}

/// These configurations with their names.
pub(crate) fn of_configurations<'a, 'c>(all: &'a [Configuration<'c>]) -> Vec<(Name, &'a Configuration<'c>)> {
    let name = |it: &Configuration<'_>| {
        Name::new(&it.first.system, it.doubt(), &it.place, it.load.as_deref().unwrap_or_default())
    };
    without_shared(all.iter().map(|it| (name(it), it)).collect())
}

/// These rows with their names.
pub(crate) fn of_rows<'a, 'r>(rows: impl Iterator<Item = &'a Row<'r>>) -> Vec<(Name, &'a Row<'r>)> {
    let name = |it: &Row<'_>| {
        Name::new(&it.first.system, it.doubt(), &it.first.place.without(place::LOAD), &it.first.load)
    };
    without_shared(rows.map(|it| (name(it), it)).collect())
}

/// Empties the parts that all rows share, except the system.
pub(super) fn without_shared<R>(mut rows: Vec<(Name, R)>) -> Vec<(Name, R)> {
    let Some((first, _)) = rows.first() else { return rows };
    let has_cells = rows.iter().any(|(it, _)| it.cell != first.cell);
    let has_loads = rows.iter().any(|(it, _)| it.load != first.load);
    let mut shared = first.varied.clone();
    shared.retain(|key, value| rows.iter().all(|(it, _)| it.varied.get(key) == Some(value)));
    for (name, _) in &mut rows {
        name.varied.retain(|key, _| !shared.contains_key(key));
        if !has_cells {
            name.cell.clear();
        }
        if !has_loads {
            name.load.clear();
        }
    }
    rows
}

/// A table with the columns of the names.
pub(super) fn table<R>(rows: &[(Name, R)], names: Names) -> Table<'_, (Name, R)> {
    if names == Names::Joined {
        return Table::of(rows).column(SYSTEM, |(it, _)| word(it.text()));
    }
    let mut table = Table::of(rows)
        .column(SYSTEM, |(it, _)| word(&it.system))
        .column(CELL, |(it, _)| word(&it.cell))
        .if_known();
    let keys = BTreeSet::from_iter(rows.iter().flat_map(|(it, _)| it.varied.keys()));
    if keys.len() > PARAMETER_COLUMNS_MAX {
        table = table.column(SETTING, |(it, _)| word(it.parameters()));
    } else {
        for key in keys {
            table = table.titled(key, |(it, _)| word(it.varied.get(key).map_or("", |value| value)));
        }
    }
    table.column(LOAD, |(it, _)| word(&it.load)).if_known()
}
