//! Rows as JSON, which `--json` prints.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::format::{
    cell::{Cell, UNKNOWN_DURABILITY},
    extras::Extras,
    prediction::Prediction,
};

/// The output of `--json` for a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Output {
    /// The folder written; `None` if no results were kept.
    pub run_dir: Option<PathBuf>,
    /// All rows.
    #[serde(serialize_with = "printed", deserialize_with = "parsed")]
    pub cells: Vec<Cell>,
}

impl Cell {
    /// The JSON form, in which metrics have their places.
    pub(crate) fn to_json(&self) -> serde_json::Value {
        let mut json = serde_json::to_value(Printed::of(self)).expect("a cell can always be written as JSON");
        if !self.knows_durability() {
            json[UNKNOWN_DURABILITY.0] = UNKNOWN_DURABILITY.1.into();
        }
        json
    }
}

/// A cell with its extras beside its fields.
#[derive(Serialize, Deserialize)]
struct Printed {
    #[serde(flatten)]
    cell: Cell,
    #[serde(flatten)]
    extras: Extras,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    predicted: bool,
    #[serde(flatten)]
    prediction: Option<Prediction>,
}

impl Printed {
    fn of(cell: &Cell) -> Self {
        let (mut extras, mut cell) = (Extras::of(cell), cell.clone());
        Extras::default().store(&mut cell);
        Self { cell, predicted: extras.prediction.is_some(), prediction: extras.prediction.take(), extras }
    }
}

fn parsed<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Cell>, D::Error> {
    let whole = |Printed { mut cell, extras, predicted, prediction }| {
        if predicted && prediction.is_none() {
            return Err(serde::de::Error::custom(
                "a predicted row needs a valid cluster, use and bottleneck",
            ));
        }
        // The JSON of a bare `Cell` has its extras within.
        if predicted || extras != Extras::default() {
            Extras { prediction: prediction.filter(|_| predicted), ..extras }.store(&mut cell);
        }
        Ok(cell)
    };
    Vec::deserialize(deserializer)?.into_iter().map(whole).collect()
}

/// Writes rows with the values that `cells.csv` has.
fn printed<S: serde::Serializer>(cells: &[Cell], serializer: S) -> Result<S::Ok, S::Error> {
    /// The fields of a cell keep their order, which those of a JSON value do not.
    #[derive(Serialize)]
    #[serde(untagged)]
    enum Row {
        Whole(Box<Printed>),
        Changed(serde_json::Value),
    }
    let row = |cell| {
        if Cell::knows_durability(cell) {
            Row::Whole(Box::new(Printed::of(cell)))
        } else {
            Row::Changed(cell.to_json())
        }
    };
    serializer.collect_seq(cells.iter().map(row))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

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
        Durability::ALL
            .iter()
            .for_each(|class| assert_eq!(serde_json::to_value(class).unwrap(), class.name()));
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
