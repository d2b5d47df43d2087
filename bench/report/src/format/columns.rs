//! The CSV form of a cell: one row, whose columns are the stored [metrics](crate::format::metrics).
//!
//! A column refers to a field of the cell's JSON form, so the two forms cannot diverge. The plan's switches follow the columns of format 1
//! as `switch.NAME`. The parameters that vary and the counters of protocols follow those of format 6, as `varied.NAME` and `counter.NAME`.

pub(crate) mod resaved;

use std::collections::BTreeSet;
use std::io;

use serde_json::{Map, Value};

use crate::format::metrics::{ADDED, FORMAT_1, LATER, Metric, Unit};
use crate::format::upgrade;
use crate::{Cell, Manifest};

/// One column of `cells.csv`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Name in the heading.
    pub name: String,
    /// Path of the value in the cell's JSON form, such as `response_ns` and `p99`.
    pub path: Vec<String>,
    /// Unit of the value.
    pub unit: Unit,
    /// Its meaning, in words.
    pub meaning: &'static str,
    is_whole: bool,
    is_json: bool,
}

/// The columns of a map in a cell, whose keys differ among runs.
struct Family {
    /// Begins the name of each column, before the key.
    prefix: &'static str,
    path: &'static [&'static str],
    unit: Unit,
    meaning: &'static str,
}

const SWITCHES: Family =
    Family { prefix: "switch.", path: &["switches"], unit: Unit::Text, meaning: "a switch" };
const VARIED: Family = Family {
    prefix: "varied.",
    path: &["place", "varied"],
    unit: Unit::Text,
    meaning: "a parameter that varies",
};
const COUNTERS: Family =
    Family { prefix: "counter.", path: &["counters"], unit: Unit::Count, meaning: "a counter of a protocol" };

impl Family {
    fn column(&self, key: &str) -> Column {
        let path = self.path.iter().copied().chain([key]).map(String::from).collect();
        let Self { prefix, unit, meaning, .. } = *self;
        Column { name: format!("{prefix}{key}"), path, unit, meaning, is_whole: true, is_json: false }
    }
}

/// The columns whose names are the same in all runs, in the order of the file.
pub fn fixed() -> impl Iterator<Item = Column> {
    FORMAT_1.iter().chain(LATER).chain(ADDED).flat_map(columns)
}

/// The column of a metric, or those of its parts.
fn columns(metric: &Metric) -> Vec<Column> {
    let Metric { id, unit, meaning, is_whole, is_json, .. } = *metric;
    let column = |name, part: Option<&'static str>| Column {
        name,
        path: metric.path().chain(part).map(String::from).collect(),
        unit,
        meaning,
        is_whole,
        is_json,
    };
    let of_part = |part: &&'static str| match (*part, unit) {
        ("count", _) => column(format!("{id}_count"), Some(part)),
        (_, Unit::Share) => column(format!("{id}_{part}_share"), Some(part)),
        _ => column(format!("{id}_{part}_ns"), Some(part)),
    };
    if metric.parts.is_empty() {
        vec![column(id.to_owned(), None)]
    } else {
        metric.parts.iter().map(of_part).collect()
    }
}

/// Why a table of cells could not be written or read.
#[derive(Debug, thiserror::Error)]
pub enum ColumnsError {
    /// The file cannot be read or written.
    #[error("cells.csv: {0}")]
    Csv(#[from] csv::Error),
    /// A row contains a switch that has no column: name every switch when the file is created.
    #[error("cells.csv has no column for the switch {name:?}; its switches are {known:?}")]
    UnknownSwitch {
        /// Name of the switch.
        name: String,
        /// The switches that have a column.
        known: Vec<String>,
    },
    /// The heading contains an unknown name.
    #[error("cells.csv: unknown column {0:?}")]
    UnknownColumn(String),
    /// A field contains no valid value of its column.
    #[error("cells.csv:{line}: {column} is {found:?}; expected a valid number ({meaning})")]
    Field {
        /// Line of the file, from 1.
        line: u64,
        /// Name of the column.
        column: String,
        /// The text found.
        found: String,
        /// The expected value.
        meaning: &'static str,
    },
    /// The fields of a row form no cell: one has an unknown value, or is missing.
    #[error("cells.csv:{line}: {reason}")]
    Row {
        /// Line of the file, from 1.
        line: u64,
        /// Why they form no cell.
        reason: serde_json::Error,
    },
}

/// Writes cells as CSV, and flushes each row.
pub struct CellsWriter<W: io::Write> {
    csv: csv::Writer<W>,
    columns: Vec<Column>,
    switch_names: Vec<String>,
}

impl<W: io::Write> CellsWriter<W> {
    /// Writes the heading. `systems` are the systems of all later cells, and `switch_names` the switches that any of them sets.
    pub fn new(output: W, systems: &[&str], switch_names: &[String]) -> Result<Self, ColumnsError> {
        Self::of_run(output, systems, switch_names, &Manifest::default())
    }

    /// The same with columns for the parameters and counters that a manifest names.
    pub(crate) fn of_run(
        output: W,
        systems: &[&str],
        switch_names: &[String],
        manifest: &Manifest,
    ) -> Result<Self, ColumnsError> {
        let mut writer = Self::continuing(output, systems, switch_names, manifest);
        writer.csv.write_record(writer.columns.iter().map(|column| &column.name))?;
        writer.csv.flush().map_err(csv::Error::from)?;
        Ok(writer)
    }

    /// The same for a file that has its heading.
    pub(crate) fn continuing(
        output: W,
        systems: &[&str],
        switch_names: &[String],
        manifest: &Manifest,
    ) -> Self {
        let counters: BTreeSet<&String> = manifest.counters.values().flat_map(|own| own.keys()).collect();
        let varied = manifest.varied.iter().map(|key| VARIED.column(key));
        let last = varied.chain(counters.into_iter().map(|name| COUNTERS.column(name)));

        // A group of figures that not every row holds is named after the system that has it.
        let in_every_row = Cell::default().to_json();
        let is_used = |column: &Column| {
            in_every_row.get(&column.path[0]).is_some() || systems.contains(&&column.path[0][..])
        };
        let first = FORMAT_1.iter().flat_map(columns).filter(is_used);
        let switches = switch_names.iter().map(|name| SWITCHES.column(name));
        let columns: Vec<Column> = first
            .chain(switches)
            .chain(LATER.iter().flat_map(columns))
            .chain(last)
            .chain(ADDED.iter().flat_map(columns))
            .collect();
        Self { csv: csv::Writer::from_writer(output), columns, switch_names: switch_names.to_vec() }
    }

    /// Writes one row and flushes it to the kernel.
    pub fn write(&mut self, cell: &Cell) -> Result<(), ColumnsError> {
        if let Some(name) = cell.switches.keys().find(|name| !self.switch_names.contains(name)) {
            return Err(ColumnsError::UnknownSwitch { name: name.clone(), known: self.switch_names.clone() });
        }
        let json = cell.to_json();
        self.csv.write_record(self.columns.iter().map(|column| column.write(&json)))?;
        self.csv.flush().map_err(csv::Error::from)?;
        Ok(())
    }
}

/// Reads what [`CellsWriter`] wrote, in any format. Fields without a column are absent.
pub fn read_cells(input: impl io::Read) -> Result<Vec<Cell>, ColumnsError> {
    let mut csv = csv::Reader::from_reader(input);
    let fixed: Vec<Column> = fixed().collect();
    let columns = csv.headers()?.iter().map(|name| find(&fixed, name)).collect::<Result<Vec<_>, _>>()?;
    csv.records().map(|record| read_row(&record?, &columns)).collect()
}

/// The column of this name; `None` for one that no longer has a meaning.
fn find(fixed: &[Column], name: &str) -> Result<Option<Column>, ColumnsError> {
    let of_family = |family: &Family| Some(family.column(name.strip_prefix(family.prefix)?));
    let known = fixed.iter().find(|column| column.name == name).cloned();
    match known.or_else(|| [SWITCHES, VARIED, COUNTERS].iter().find_map(of_family)) {
        None if !upgrade::is_retired(name) => Err(ColumnsError::UnknownColumn(name.to_owned())),
        found => Ok(found),
    }
}

fn read_row(record: &csv::StringRecord, columns: &[Option<Column>]) -> Result<Cell, ColumnsError> {
    let line = record.position().map_or(0, csv::Position::line);
    let (mut json, no_cell) = (Map::new(), |reason| ColumnsError::Row { line, reason });
    for (column, text) in columns.iter().zip(record) {
        let Some(column) = column else { continue };
        let value = column.read(text).ok_or_else(|| ColumnsError::Field {
            line,
            column: column.name.clone(),
            found: text.to_owned(),
            meaning: column.meaning,
        })?;
        if column.is_json && !value.is_null() {
            column.place(&mut json, serde_json::from_str(text).map_err(no_cell)?);
        } else {
            column.place(&mut json, value);
        }
    }
    // A spreadsheet may have respelled `true`, or removed columns. The row is still no measurement.
    if let Some(predicted) = json.get_mut("predicted") {
        *predicted = true.into();
        json.entry("cluster").or_insert("".into());
        json.entry("use").or_insert(Value::Array(Vec::new()));
    }
    let mut cell = serde_json::from_value(json.into()).map_err(no_cell)?;
    upgrade::row(&mut cell);
    Ok(cell)
}

impl Column {
    fn write(&self, json: &Value) -> String {
        match self.path.iter().fold(json, |at, step| &at[step]) {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            Value::Array(words) if self.unit == Unit::Words => {
                words.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
            }
            other => other.to_string(),
        }
    }

    fn read(&self, text: &str) -> Option<Value> {
        match self.unit {
            Unit::Words => Some(text.split_whitespace().collect()),
            _ if text.is_empty() => Some(Value::Null),
            Unit::Text => Some(text.into()),
            _ if self.is_whole => text.parse::<u64>().ok().map(Value::from),
            _ => text.parse::<f64>().ok().filter(|real| real.is_finite()).map(Value::from),
        }
    }

    /// Adds a value and the objects around it. An absent value adds nothing.
    fn place(&self, json: &mut Map<String, Value>, value: Value) {
        let (name, outer) = self.path.split_last().expect("every column has a path");
        if value.is_null() {
            return;
        }
        let inner = outer.iter().fold(json, |at, step| {
            let inner = at.entry(step).or_insert_with(|| Map::new().into());
            inner.as_object_mut().expect("the path of a column leads through objects only")
        });
        inner.insert(name.clone(), value);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use proptest::prelude::*;

    use super::*;
    use crate::format::profile::{Component, OfRole, Role};
    use crate::testing::{any_cell, cell, own_figures, switch_names, tail};
    use crate::{
        Activity,
        format::{by_site::AtSite, cell::Server, place::Step},
    };

    pub(super) fn write(cells: &[Cell], switches: &[String]) -> Result<Vec<u8>, ColumnsError> {
        let mut file = Vec::new();
        let mut writer = CellsWriter::new(&mut file, &["gossip", "clock"], switches)?;
        cells.iter().try_for_each(|cell| writer.write(cell))?;
        drop(writer);
        Ok(file)
    }

    fn error_after_edit(from: &str, to: &str) -> String {
        let text = String::from_utf8(write(&[cell()], &[]).unwrap()).unwrap();
        assert!(text.contains(from), "{from} is not in {text}");
        read_cells(text.replacen(from, to, 1).as_bytes()).expect_err("the edited file is invalid").to_string()
    }

    #[test]
    fn every_leaf_of_the_json_form_has_one_column() {
        fn leaves(value: &Value) -> usize {
            value.as_object().map_or(1, |object| object.values().map(leaves).sum())
        }
        let (gossip, clock) = own_figures();
        let mut cell =
            Cell { gossip, clock, tail: Some(tail()), activity: Some(Activity::default()), ..cell() };
        let server = Some(Server { leader_changes: Some(0), ..Default::default() });
        let (prediction, by_site) = (Some(Default::default()), vec![Default::default()]);
        cell.server = server;
        cell.prediction = prediction;
        cell.by_site = by_site;
        cell.set_turns(vec![Default::default()]);
        cell.outstanding = Some(1);
        cell.ops_per_datagram = Some(1.5);
        cell.congested_share = Some(0.5);
        cell.probed_stolen_share = Some(0.5);
        (cell.pauses.paused_share, cell.pauses.longest_pause_ns) = (Some(0.5), Some(1));
        cell.pauses.added_by_pauses_ns.p50 = Some(1);
        cell.busiest = crate::format::groups::Busiest { group: Some(0.5), ..Default::default() };
        cell.group_leaders = vec![Some(0), None];
        cell.by_size = vec![Default::default()];
        cell.profile = vec![OfRole { role: Role::Leader, us_per_op: [(Component::Kernel, 0.5)].into() }];
        (cell.empty_reads_share, cell.failed_swaps_share) = (Some(0.5), Some(0.5));
        cell.positions.insert("keys".into(), 1);
        cell.version = Some("raft 0.7.0".into());
        let term = serde_json::json!({ "term": "p99=1s", "bound": 1e9, "is_lower_bound": false });
        cell.slo = vec![serde_json::from_value(term).unwrap()];
        let mut json = cell.to_json();
        for other in ["switches", "faults", "turns"] {
            json.as_object_mut().unwrap().remove(other);
        }
        assert_eq!(leaves(&json), fixed().count());
    }

    #[test]
    fn later_metrics_have_columns_and_keys_of_their_own_and_are_no_counters_or_switches() {
        let server = Some(Server { leader_changes: Some(0), ..Server::default() });
        let by_site = vec![AtSite { site: "oslo".into(), mean_ns: Some(2), ..AtSite::default() }];
        let row = Cell { read_ns: cell().response_ns, by_site, server, ..cell() };
        let csv = write(std::slice::from_ref(&row), &[]).unwrap();
        assert!(str::from_utf8(&csv).unwrap().contains(",read_p99_ns,"));
        assert_eq!(read_cells(&csv[..]).unwrap()[0], row);

        let json = row.to_json();
        assert!(json["read_ns"] == json["response_ns"] && json["write_ns"]["count"] == 0);
        assert!(json["server"]["leader_changes"] == 0 && json["by_site"][0]["site"] == "oslo");
        assert_eq!([&json["counters"], &json["switches"]], [&serde_json::json!({}); 2]);
        assert_eq!(serde_json::from_value::<Cell>(json).unwrap(), row);
    }

    #[test]
    fn a_confirmation_is_stored_as_a_varied_parameter() {
        let mut row = cell().offered(9.0);
        row.place.steps = vec![Step::Repeat, Step::Confirm(Duration::from_secs(30)), Step::Rate];
        row.cell = row.place.name(&row.load);
        assert_eq!(row.cell, "saturated/confirm=30s/repeat/load=open:9");
        let place = serde_json::json!({ "cell": "saturated", "varied": { "confirm": "30s" }, "steps": ["repeat", "rate"] });
        assert_eq!(row.to_json()["place"], place);
        let manifest = Manifest { varied: vec!["confirm".into()], ..crate::testing::manifest("a") };
        let mut file = Vec::new();
        CellsWriter::of_run(&mut file, &[], &[], &manifest).unwrap().write(&row).unwrap();
        assert!(String::from_utf8_lossy(&file).contains(",varied.confirm,"));
        assert_eq!(read_cells(&file[..]).unwrap(), [row]);
    }

    #[test]
    fn numbers_that_were_not_measured_are_empty_fields() {
        let mut cell = cell();
        cell.cpu_us_per_op = None;
        let text = String::from_utf8(write(&[cell], &[]).unwrap()).unwrap();
        assert!(text.lines().nth(1).unwrap().contains(",0,0,,20.0,31.0,15.2,"), "{text}");
    }

    #[test]
    fn a_file_of_an_earlier_version_is_read() {
        let text = String::from_utf8(write(&[cell()], &[]).unwrap()).unwrap();
        let older = text.replacen("system,cell,round,", "system,cell,round,repeat,", 1);
        let older = older.replacen("raft,saturated,1,", "raft,saturated,1,1,", 1);
        assert_ne!(older, text);
        assert_eq!(read_cells(older.as_bytes()).unwrap(), [cell()]);
        let fewer = CellsWriter::new(Vec::new(), &[], &[]).unwrap().columns;
        assert!(fewer.len() < fixed().count(), "some columns exist only for gossip and clocks");
    }

    #[test]
    fn varied_parameters_and_counters_keep_their_places_before_the_added_columns() {
        let mut cell = Cell { counters: [("passed".to_owned(), 7)].into(), ..cell() };
        cell.place.varied.insert("faults".into(), "loss@1s/1s,loss@3s/1s".into());
        cell.cell = cell.place.name("");
        let counters = [("mine".into(), [("passed".into(), "entries passed on".into())].into())].into();
        let manifest = Manifest { varied: vec!["faults".into()], counters, ..crate::testing::manifest("a") };
        let mut file = Vec::new();
        CellsWriter::of_run(&mut file, &[], &[], &manifest).unwrap().write(&cell).unwrap();
        assert!(String::from_utf8_lossy(&file).contains(",varied.faults,counter.passed,read_p50_ns,"));
        assert_eq!(read_cells(&file[..]).unwrap(), [cell]);
    }

    #[test]
    fn a_switch_without_a_column_is_refused() {
        let mut cell = cell();
        cell.switches.insert("raft.reads".into(), "lease".into());
        assert!(write(&[cell], &[]).unwrap_err().to_string().contains("raft.reads"));
    }

    #[test]
    fn errors_in_cells_csv_name_the_line_and_the_column() {
        assert!(error_after_edit("durability,", "durable,").contains("unknown column \"durable\""));
        assert!(
            error_after_edit(",256,", ",-1,")
                .contains("cells.csv:2: value_bytes is \"-1\"; expected a valid number")
        );
        assert!(error_after_edit(",fdatasync,", ",fsync,").contains("cells.csv:2: unknown variant `fsync`"));
        assert!(error_after_edit(",linearizable,", ",,").contains("cells.csv:2:"));
    }

    proptest! {
        #[test]
        fn cells_are_read_back_from_csv_unchanged(cells in proptest::collection::vec(any_cell(), 0..4)) {
            let file = write(&cells, &switch_names()).unwrap();
            prop_assert_eq!(read_cells(&file[..]).unwrap(), cells);
        }
    }
}
