//! Figures of a row for which [`Cell`] has no field.
//!
//! Programs build cells, so the struct cannot grow. These figures travel in [`Cell::counters`] as `GROUP.NAME`. In `--json` each group is
//! an object beside the fields, and in `cells.csv` each figure has a column.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Cell, Quantiles};

/// The fields of [`Added`].
const GROUPS: [&str; 3] = ["read_ns", "write_ns", "server"];

/// The figures that formats from 7 on have.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Added {
    /// The response times of reads.
    pub read_ns: Quantiles,
    /// The response times of writes and read-modify-writes.
    pub write_ns: Quantiles,
    /// `None` unless the members of a product have reported these.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<Server>,
}

/// What the members of a product report about the window. Each figure is the highest of any member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "the metrics state the meanings")]
pub struct Server {
    pub sync_mean_ns: Option<u64>,
    pub sync_p99_ns: Option<u64>,
    pub syncing_ns: Option<u64>,
    pub commit_mean_ns: Option<u64>,
    pub commit_p99_ns: Option<u64>,
    pub cpu_ns: Option<u64>,
    pub leader_changes: Option<u64>,
}

impl Added {
    /// Those of a row.
    pub fn of(cell: &Cell) -> Self {
        let mut groups = Map::new();
        for (key, value) in &cell.counters {
            if let Some((group, name)) = split(key) {
                groups.entry(group).or_insert_with(|| Map::new().into())[name] = (*value).into();
            }
        }
        serde_json::from_value(groups.into()).unwrap_or_default()
    }

    /// Gives them to a row.
    pub fn store(self, cell: &mut Cell) {
        for (group, figures) in self.to_json().into_iter().filter(|(_, figures)| figures["count"] != 0) {
            let known = figures.as_object().into_iter().flatten();
            cell.counters
                .extend(known.filter_map(|(name, value)| Some((format!("{group}.{name}"), value.as_u64()?))));
        }
    }

    /// Takes them out of the JSON form of a row.
    pub(crate) fn take(json: &mut Map<String, Value>) -> Result<Self, serde_json::Error> {
        serde_json::from_value(
            Map::from_iter(GROUPS.iter().filter_map(|group| json.remove_entry(*group))).into(),
        )
    }

    pub(crate) fn to_json(self) -> Map<String, Value> {
        match serde_json::to_value(self) {
            Ok(Value::Object(groups)) => groups,
            _ => unreachable!("a struct of numbers is an object"),
        }
    }
}

/// Whether a key of [`Cell::counters`] names a counter of a protocol.
pub(crate) fn is_counter(key: &str) -> bool {
    split(key).is_none() && !key.starts_with(super::outage::PREFIX)
}

fn split(key: &str) -> Option<(&str, &str)> {
    key.split_once('.').filter(|(group, _)| GROUPS.contains(group))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::columns::{CellsWriter, read_cells};
    use crate::tables::counters;
    use crate::{
        Output,
        testing::{cell, switch_names},
    };

    #[test]
    fn added_figures_have_columns_and_keys_of_their_own_and_are_no_counters() {
        let (mut row, mut csv) = (cell(), Vec::new());
        let server = Some(Server { leader_changes: Some(0), ..Server::default() });
        let added = Added { read_ns: row.response_ns, server, ..Added::default() };
        added.store(&mut row);
        CellsWriter::new(&mut csv, &[], &switch_names()).unwrap().write(&row).unwrap();
        assert!(str::from_utf8(&csv).unwrap().contains(",read_p99_ns,"));
        assert_eq!(Added::of(&read_cells(&csv[..]).unwrap()[0]), added);

        assert_eq!(counters::layouts(&[row.clone()]), []);
        let json = serde_json::to_value(Output { run_dir: None, cells: vec![row] }).unwrap();
        assert_eq!(Added::of(&Output::deserialize(&json).unwrap().cells[0]), added);
        let printed = &json["cells"][0];
        assert_eq!(
            (&printed["read_ns"], &printed["write_ns"]["count"]),
            (&printed["response_ns"], &0.into())
        );
        assert_eq!(
            (&printed["server"]["leader_changes"], &printed["counters"]),
            (&0.into(), &Map::new().into())
        );
    }
}
