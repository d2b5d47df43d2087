//! What a row has beyond the fields of [`Cell`], and the one conversion between the two.
//!
//! Programs build cells, so that struct cannot grow. Only this file knows where in a cell the extras are kept: numbers in
//! [`Cell::counters`] as `GROUP.NAME`, and the rest in [`Cell::switches`]. In `--json` and in the CSV files they have keys and columns of their own.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};

use super::cell::{ROTATING_ROLES, UNKNOWN_DURABILITY};
use super::{
    by_site::AtSite,
    groups::Busiest,
    outage::Outage,
    prediction::Prediction,
    turn::{Totals, Turn},
};
use crate::{Cell, Durability, Quantiles};

/// The groups of keys among the counters.
const FAMILIES: [&str; 5] = ["read_ns", "write_ns", "server", "in_turns", "outage"];
/// The switches that hold JSON.
const BY_SITE: &str = "by_site";
const PREDICTED: &str = "predicted";
/// The switches that hold a line for each turn, and numbers. No option has such a name.
const TURNS: &str = "(turns)";
const OUTSTANDING: &str = "(outstanding)";
const PER_DATAGRAM: &str = "(ops_per_datagram)";
const BUSIEST: &str = "(busiest)";
const GROUP_LEADERS: &str = "(group_leaders)";
const CONGESTED: &str = "(congested_share)";
const PROBED_STOLEN: &str = "(probed_stolen_share)";

/// What rows have gained since format 7.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Extras {
    /// The response times of reads.
    pub read_ns: Quantiles,
    /// The response times of writes and read-modify-writes.
    pub write_ns: Quantiles,
    /// `None` unless the members of a product have reported these.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<Server>,
    /// Empty if the clients have no sites.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub by_site: Vec<AtSite>,
    /// One for each of [`Cell::faults`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<Outage>,
    /// Empty if its window was undivided.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub turns: Vec<Turn>,
    /// [`store`](Self::store) derives it from the turns. A `cells.csv` without its folder has only this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_turns: Option<Totals>,
    /// The outstanding requests that the load `saturate` has found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outstanding: Option<u32>,
    /// Operations for each UDP datagram that a replica has received; `None` for products and programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ops_per_datagram: Option<f64>,
    /// The highest use of a group, a process, a machine, a journal and a link.
    #[serde(skip_serializing_if = "Busiest::is_unknown")]
    pub busiest: Busiest,
    /// The replica that leads each group at the end; empty with one group, and where no leader lasts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub group_leaders: Vec<Option<u16>>,
    /// The highest share of the window in which a process had a full congestion window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub congested_share: Option<f64>,
    /// The share that a hypervisor withheld from a fixed probe after a window with much stolen time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probed_stolen_share: Option<f64>,
    /// `None` if the row was measured.
    #[serde(skip)]
    pub prediction: Option<Prediction>,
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

impl Extras {
    /// Those of a row.
    pub fn of(cell: &Cell) -> Self {
        Self { turns: cell.turns(), ..Self::without_turns(cell) }
    }

    /// The same for figures, which need no single turn.
    pub(crate) fn without_turns(cell: &Cell) -> Self {
        let mut groups = Map::new();
        for (key, value) in &cell.counters {
            if let Some((group, name)) = split(key) {
                groups.entry(group).or_insert_with(|| Map::new().into())[name] = (*value).into();
            }
        }
        let outage = |at: usize| {
            let [client_ns, is_cut_off, recovered_min_ns, retries] =
                outage_keys(at).map(|key| cell.counters.get(&key).copied());
            Outage {
                is_cut_off: is_cut_off.is_some(),
                recovered_min_ns,
                retries,
                ..Outage::new(cell.faults[at].unavailable_ns, client_ns)
            }
        };
        Self {
            by_site: json_in(cell, BY_SITE),
            busiest: json_in(cell, BUSIEST),
            group_leaders: json_in(cell, GROUP_LEADERS),
            outages: (0..cell.faults.len()).map(outage).collect(),
            prediction: cell.prediction(),
            outstanding: cell.switches.get(OUTSTANDING).and_then(|it| it.parse().ok()),
            ops_per_datagram: cell.switches.get(PER_DATAGRAM).and_then(|it| it.parse().ok()),
            congested_share: json_in(cell, CONGESTED),
            probed_stolen_share: json_in(cell, PROBED_STOLEN),
            ..serde_json::from_value(groups.into()).unwrap_or_default()
        }
    }

    /// Gives them to a row, in place of those that it had.
    pub fn store(self, cell: &mut Cell) {
        cell.counters.retain(|key, _| split(key).is_none());
        cell.set_turns(&self.turns);
        let in_turns = Totals::of(&self.turns).or(self.in_turns);
        let numbers = FAMILIES.iter().zip([
            json!(self.read_ns),
            json!(self.write_ns),
            json!(self.server),
            json!(in_turns),
        ]);
        for (group, figures) in numbers.filter(|(_, figures)| figures["count"] != 0) {
            let known = figures.as_object().into_iter().flatten();
            cell.counters
                .extend(known.filter_map(|(name, value)| Some((format!("{group}.{name}"), value.as_u64()?))));
        }
        for (at, it) in self.outages.iter().enumerate() {
            let values = [it.client_ns, it.is_cut_off.then_some(1), it.recovered_min_ns, it.retries];
            for (key, value) in outage_keys(at).into_iter().zip(values) {
                cell.counters.extend(value.map(|value| (key, value)));
            }
        }
        for (key, text) in [
            (BY_SITE, (!self.by_site.is_empty()).then(|| serde_json::to_string(&self.by_site))),
            (OUTSTANDING, self.outstanding.map(|it| serde_json::to_string(&it))),
            (PER_DATAGRAM, self.ops_per_datagram.map(|it| serde_json::to_string(&it))),
            (PROBED_STOLEN, self.probed_stolen_share.map(|it| serde_json::to_string(&it))),
            (CONGESTED, self.congested_share.map(|it| serde_json::to_string(&it))),
            (
                BUSIEST,
                Some(self.busiest.rounded())
                    .filter(|it| !it.is_unknown())
                    .map(|it| serde_json::to_string(&it)),
            ),
            (
                GROUP_LEADERS,
                (!self.group_leaders.is_empty()).then(|| serde_json::to_string(&self.group_leaders)),
            ),
            (PREDICTED, self.prediction.map(|it| serde_json::to_string(&it.rounded()))),
        ] {
            match text {
                Some(text) => cell.switches.insert(key.to_owned(), text.expect("names and numbers are JSON")),
                None => cell.switches.remove(key),
            };
        }
    }

    /// Takes them out of the fields of a line of `cells.csv`, in which lists are JSON in a text.
    pub(super) fn take(fields: &mut Map<String, Value>) -> Result<Self, serde_json::Error> {
        let numbers = Map::from_iter(
            FAMILIES
                .iter()
                .chain(&[
                    "outstanding",
                    "ops_per_datagram",
                    "busiest",
                    "congested_share",
                    "probed_stolen_share",
                ])
                .filter_map(|group| fields.remove_entry(*group)),
        );
        let text = |name: &str| fields.get(name).and_then(Value::as_str);
        let prediction = Prediction {
            cluster: text("cluster").unwrap_or_default().to_owned(),
            replicas: serde_json::from_str(text("use").unwrap_or("[]"))?,
            bottleneck: text("bottleneck").map(serde_json::from_str).transpose()?,
        };
        Ok(Self {
            by_site: serde_json::from_str(text(BY_SITE).unwrap_or("[]"))?,
            group_leaders: serde_json::from_str(text("group_leaders").unwrap_or("[]"))?,
            prediction: text(PREDICTED).and(Some(prediction)),
            ..serde_json::from_value(numbers.into())?
        })
    }
}

impl Cell {
    pub(crate) fn turns(&self) -> Vec<Turn> {
        self.switches
            .get(TURNS)
            .map(|text| text.lines().filter_map(Turn::unpacked).collect())
            .unwrap_or_default()
    }

    pub(super) fn set_turns(&mut self, turns: &[Turn]) {
        match turns {
            [] => self.switches.remove(TURNS),
            _ => self.switches.insert(TURNS.to_owned(), turns.iter().map(Turn::packed).collect()),
        };
    }

    /// `None` if its window was undivided.
    pub(crate) fn in_turns(&self) -> Option<Totals> {
        let of = |key: &str| self.counters.get(key).copied();
        Some(Totals {
            kept: of("in_turns.kept")?,
            replaced: of("in_turns.replaced")?,
            length_ns: of("in_turns.length_ns")?,
        })
    }

    pub(crate) fn is_in_turns(&self) -> bool {
        self.in_turns().is_some()
    }

    /// The time in which its operations were counted. Turns may take more or less than was planned.
    pub(crate) fn window_ms(&self) -> f64 {
        self.in_turns().map_or(self.measure_ms as f64, |it| it.length_ns as f64 / 1e6)
    }

    /// A row whose prediction cannot be read is still no measurement.
    pub(crate) fn prediction(&self) -> Option<Prediction> {
        self.switches.get(PREDICTED).map(|json| serde_json::from_str(json).unwrap_or_default())
    }

    /// The switches that are parameters of the row.
    pub(crate) fn plain_switches(&self) -> BTreeMap<String, String> {
        let plain = self.switches.iter().filter(|(key, _)| {
            ![
                PREDICTED,
                BY_SITE,
                TURNS,
                OUTSTANDING,
                PER_DATAGRAM,
                BUSIEST,
                GROUP_LEADERS,
                CONGESTED,
                PROBED_STOLEN,
            ]
            .contains(&&key[..])
        });
        plain.map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// The counters that its protocol declares.
    pub(crate) fn own_counters(&self) -> impl Iterator<Item = (&String, &u64)> {
        self.counters.iter().filter(|(key, _)| split(key).is_none())
    }

    /// Whether its replicas lead in turn.
    pub(crate) fn rotates_leader(&self) -> bool {
        self.switches.get(ROTATING_ROLES.0).is_some_and(|roles| roles == ROTATING_ROLES.1)
    }

    pub(crate) fn knows_durability(&self) -> bool {
        !self.switches.contains_key(UNKNOWN_DURABILITY.0)
    }

    pub(crate) fn durability_name(&self) -> &'static str {
        if self.knows_durability() { self.durability.name() } else { UNKNOWN_DURABILITY.1 }
    }

    /// Sets what a write survives; `None` if that is unknown.
    #[doc(hidden)]
    pub fn set_durability(&mut self, durability: Option<Durability>) {
        let (name, value) = UNKNOWN_DURABILITY;
        self.durability = durability.unwrap_or(Durability::Memory);
        match durability {
            Some(_) => self.switches.remove(name),
            None => self.switches.insert(name.to_owned(), value.to_owned()),
        };
    }
}

fn json_in<T: DeserializeOwned + Default>(cell: &Cell, switch: &str) -> T {
    cell.switches.get(switch).and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default()
}

fn split(key: &str) -> Option<(&str, &str)> {
    key.split_once('.').filter(|(group, _)| FAMILIES.contains(group))
}

fn outage_keys(fault: usize) -> [String; 4] {
    ["client_ns", "is_cut_off", "recovered_min_ns", "retries"].map(|name| format!("outage.{fault}.{name}"))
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
    fn added_figures_have_columns_and_keys_of_their_own_and_are_no_counters_or_switches() {
        let (mut row, mut csv) = (cell(), Vec::new());
        let server = Some(Server { leader_changes: Some(0), ..Server::default() });
        let by_site = vec![AtSite { site: "oslo".into(), mean_ns: Some(2), ..AtSite::default() }];
        let added = Extras { read_ns: row.response_ns, by_site, server, ..Extras::default() };
        added.clone().store(&mut row);
        CellsWriter::new(&mut csv, &[], &switch_names()).unwrap().write(&row).unwrap();
        assert!(str::from_utf8(&csv).unwrap().contains(",read_p99_ns,"));
        assert_eq!(Extras::of(&read_cells(&csv[..]).unwrap()[0]), added);

        assert_eq!(counters::layouts(&[row.clone()]), []);
        let output = Output { run_dir: None, cells: vec![row] };
        let json = serde_json::to_value(&output).unwrap();
        assert_eq!(Output::deserialize(&json).unwrap(), output);
        let printed = &json["cells"][0];
        assert!(printed["read_ns"] == printed["response_ns"] && printed["write_ns"]["count"] == 0);
        assert!(printed["server"]["leader_changes"] == 0 && printed["by_site"][0]["site"] == "oslo");
        assert_eq!([&printed["counters"], &printed["switches"]], [&json!({}); 2]);
    }
}
