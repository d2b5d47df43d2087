//! Rows as JSON, which `--json` prints.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::format::{cell::Cell, upgrade};

/// The output of `--json` for a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Output {
    /// The folder written; `None` if no results were kept.
    pub run_dir: Option<PathBuf>,
    /// All rows.
    #[serde(deserialize_with = "upgraded")]
    pub cells: Vec<Cell>,
}

/// `qlab ab` also reads the rows of earlier releases.
fn upgraded<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Cell>, D::Error> {
    let mut cells = Vec::deserialize(deserializer)?;
    for cell in &mut cells {
        upgrade::row(cell);
    }
    Ok(cells)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use strum::IntoEnumIterator;

    use super::*;
    use crate::testing::{any_cell, cell};
    use crate::{Durability, Reason, Validity, Verdict};

    #[test]
    fn json_output_contains_all_documented_fields() {
        let json =
            serde_json::to_value(Output { run_dir: Some("results/x".into()), cells: vec![cell()] }).unwrap();
        let row = &json["cells"][0];
        for name in "system replicas durability value_bytes load offered_per_s throughput_per_s response_ns service_ns \
                     lag_ns errors unknown cpu_us_per_op fsyncs_per_op messages_per_op bytes_per_op verdict judged_ops \
                     validity reasons faults"
            .split_whitespace()
        {
            assert!(row.get(name).is_some(), "{name} is missing");
        }
        for name in ["p50", "p90", "p99", "p999", "max", "count"] {
            assert!(row["response_ns"].get(name).is_some(), "{name} is missing");
        }
        assert_eq!(json["run_dir"], "results/x");
    }

    #[test]
    fn tables_and_files_use_the_same_names() {
        Reason::ALL.iter().for_each(|(reason, name, _)| {
            assert_eq!(serde_json::to_value(reason).unwrap(), *name);
            assert_eq!(reason.name(), *name);
        });
        Durability::iter().for_each(|class| assert_eq!(serde_json::to_value(class).unwrap(), class.name()));
        for verdict in [Verdict::Linearizable, Verdict::Unknown, Verdict::Violated] {
            assert_eq!(serde_json::to_value(verdict).unwrap(), verdict.name());
        }
        assert_eq!(serde_json::to_value(Validity::Suspect).unwrap(), Validity::Suspect.name());
    }

    #[test]
    fn fields_of_later_versions_are_ignored() {
        let mut json = serde_json::to_value(cell()).unwrap();
        json["allocations_per_op"] = 3.into();
        assert_eq!(serde_json::from_value::<Cell>(json).unwrap(), cell());
    }

    proptest! {
        #[test]
        fn a_cell_is_read_back_from_json_unchanged(cell in any_cell()) {
            let text = serde_json::to_string(&cell).unwrap();
            prop_assert_eq!(serde_json::from_str::<Cell>(&text).unwrap(), cell);
        }
    }
}
