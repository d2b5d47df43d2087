//! Workloads by name or from a file: those of YCSB, and those of Maelstrom.

mod properties;

use qlab_loadgen::keys::{KeyDistribution, YCSB_SKEW};
use qlab_loadgen::mix::Mix;
use qlab_loadgen::values::ValueSizes;

use super::scalar::plain_name;
use crate::common::files::{is_path, read_file};

/// Records in the files that YCSB ships.
const YCSB_RECORDS: u32 = 1000;
/// Bytes of such a record: ten fields of 100 bytes.
const YCSB_RECORD_BYTES: u32 = 1000;
/// Why a workload with scans is refused.
const NO_SCANS: &str = "scans are not supported, because the verdict checks each key on its own";

/// A mix of operations, and the parameters that come with it.
#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    /// Its name, or its file.
    pub name: String,
    /// Whether writes add elements to one set, and reads return all of them.
    pub is_set: bool,
    pub(super) mix: Mix,
    pub(super) keys: Option<u32>,
    pub(super) key_distribution: Option<KeyDistribution>,
    pub(super) values: Option<ValueSizes>,
}

impl Workload {
    /// The keys of a cell that a workload may set. Those that the cell has itself stay.
    pub(super) const SETS: [&'static str; 4] = ["read_fraction", "keys", "key_distribution", "value_bytes"];

    /// Maelstrom's workload of registers: half of the operations read, a quarter write, and a quarter read and then swap.
    pub(super) fn lin_kv() -> Self {
        Self::of("lin-kv", Mix::of(0.5, 0.25, 0.0).expect("the shares add up to less than 1"))
    }

    fn of(name: &str, mix: Mix) -> Self {
        Self { name: name.to_owned(), is_set: false, mix, keys: None, key_distribution: None, values: None }
    }

    /// The workload with this name, or in this file.
    pub(super) fn read(text: &str) -> Result<Self, String> {
        let name = plain_name(text);
        match (&name[..], name.parse().ok().and_then(|letter| Some((letter, Mix::ycsb(letter)?)))) {
            (_, Some((letter, mix))) => Ok(Self {
                keys: Some(YCSB_RECORDS),
                key_distribution: Some(match letter {
                    'd' => KeyDistribution::Latest { skew: YCSB_SKEW },
                    _ => KeyDistribution::Zipf { skew: YCSB_SKEW },
                }),
                values: ValueSizes::fixed(YCSB_RECORD_BYTES).ok(),
                ..Self::of(&name, mix)
            }),
            ("e", _) => Err(format!("YCSB's workload e scans, and {NO_SCANS}: choose a, b, c, d or f")),
            ("lin-kv", _) => Ok(Self::lin_kv()),
            ("g-set", _) => {
                Ok(Self { is_set: true, ..Self::of(&name, Mix::reads(0.5).expect("0.5 is a share")) })
            }
            _ if is_path(text) || text.ends_with(".properties") => {
                properties::workload(text, &read_file(text)?)
            }
            _ => Err(format!(
                "unknown workload {text:?}; choose one of a, b, c, d, f, lin-kv, g-set, or give the path of a property file of YCSB"
            )),
        }
    }
}
