//! The CSV form of a cell: one row. The names of the columns are stable, and each has a unit and a meaning.
//!
//! A column refers to a field of the cell's JSON form, so the two forms cannot diverge. The plan's protocol switches follow the
//! columns of format 1 as `switch.NAME`. A new column goes to the end, and raises [`FORMAT`](crate::manifest::FORMAT).

use std::io;

use serde_json::{Map, Value};

use crate::Cell;

/// Prefix of the columns that hold protocol switches.
const SWITCH_PREFIX: &str = "switch.";

/// One column of `cells.csv`.
#[derive(Clone, Debug)]
struct Column {
    /// Name in the heading.
    name: String,
    /// Path of the value in the cell's JSON form.
    path: Vec<&'static str>,
    form: Form,
    /// Unit and meaning, in words.
    meaning: &'static str,
}

/// Format of a value. An empty field is `null`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    Text,
    Count,
    Real,
    /// Words separated by spaces; an empty field is an empty list.
    Words,
}

/// Names of fields: a path from the outer object to the inner one, or fields of one object.
type Names = &'static [&'static str];

/// The columns with one value: name, path, form and meaning.
#[rustfmt::skip]
const SINGLE: &[(&str, Names, Form, &str)] = &[
    ("system", &["system"], Form::Text, "system under test"),
    ("cell", &["cell"], Form::Text, "the plan's cell; systems are compared within it"),
    ("round", &["round"], Form::Count, "round, from 1"),
    ("replicas", &["replicas"], Form::Count, "replica processes"),
    ("durability", &["durability"], Form::Text, "what an acknowledged write survives: with fdatasync a loss of power, with buffered the end of the process, with memory neither"),
    ("value_bytes", &["value_bytes"], Form::Count, "bytes of one value"),
    ("read_fraction", &["read_fraction"], Form::Real, "share of reads, 0 to 1"),
    ("keys", &["keys"], Form::Count, "number of keys that the load uses"),
    ("key_distribution", &["key_distribution"], Form::Text, "how keys are chosen"),
    ("load", &["load"], Form::Text, "closed:N keeps N operations outstanding; open:RATE sends RATE operations per second"),
    ("connections", &["connections"], Form::Count, "client connections"),
    ("warmup_ms", &["warmup_ms"], Form::Count, "milliseconds of load before the measurement"),
    ("measure_ms", &["measure_ms"], Form::Count, "milliseconds measured"),
    ("seed", &["seed"], Form::Count, "seed of the load"),
    ("offered_per_s", &["offered_per_s"], Form::Real, "operations due per second; empty for a closed loop"),
    ("throughput_per_s", &["throughput_per_s"], Form::Real, "operations answered per second"),
    ("errors", &["errors"], Form::Count, "operations that were refused, certainly failed, or were due and never sent"),
    ("unknown", &["unknown"], Form::Count, "operations that were given up, so that their outcome is unknown"),
    ("cpu_us_per_op", &["cpu_us_per_op"], Form::Real, "µs of processor per operation, all processes"),
    ("client_cpu_us_per_op", &["cpu_us_per_op_by_role", "client"], Form::Real, "µs of processor per operation, all load generators"),
    ("leader_cpu_us_per_op", &["cpu_us_per_op_by_role", "leader"], Form::Real, "µs of processor per operation, the leader"),
    ("follower_cpu_us_per_op", &["cpu_us_per_op_by_role", "follower"], Form::Real, "µs of processor per operation, mean of the followers"),
    ("operations_per_request", &["operations_per_request"], Form::Real, "operations that a request carried on average"),
    ("fsyncs_per_op", &["fsyncs_per_op"], Form::Real, "disk syncs per operation, all replicas"),
    ("messages_per_op", &["messages_per_op"], Form::Real, "messages per operation, between replicas and with clients"),
    ("bytes_per_op", &["bytes_per_op"], Form::Real, "bytes of these messages per operation"),
    ("signatures_per_op", &["signatures_per_op"], Form::Real, "signatures made and verified per operation, all replicas; empty for systems without signatures"),
    ("verdict", &["verdict"], Form::Text, "whether the guarantee held"),
    ("judged_ops", &["judged_ops"], Form::Count, "operations on which the verdict is based"),
    ("validity", &["validity"], Form::Text, "whether the row is a valid measurement"),
    ("reasons", &["reasons"], Form::Words, "why it is not valid, or may not be"),
    ("round_trips_per_decision", &["round_trips_per_decision"], Form::Real, "requests to a quorum per decided value; empty if decisions are not counted"),
    ("expected_messages_per_op", &["expected_messages_per_op"], Form::Real, "messages of a write by the protocol's formula; empty where operations share messages"),
    ("expected_fsyncs_per_op", &["expected_fsyncs_per_op"], Form::Real, "disk syncs of a write by the protocol's formula; empty like the messages"),
    ("expected_signatures_per_op", &["expected_signatures_per_op"], Form::Real, "signatures of a write by the protocol's formula; empty like the messages"),
    ("fault_schedule", &["fault_schedule"], Form::Text, "scheduled faults, KIND@START/DURATION; empty if none"),
    ("promise", &["freshness", "promise"], Form::Text, "guarantee of a store whose reads may be stale; empty for all other systems"),
    ("stale_reads", &["freshness", "stale"], Form::Real, "share of reads that missed a write acknowledged before they were sent, 0 to 1"),
    ("missed_writes", &["freshness", "missed_writes"], Form::Real, "mean number of writes that a stale read missed"),
    ("values_per_read", &["freshness", "values_per_read"], Form::Real, "mean number of concurrent values that a read returned"),
    ("repairs_per_op", &["freshness", "repairs_per_op"], Form::Real, "states sent to repair copies per operation"),
    ("fresh_below_1ms", &["freshness", "below_1ms"], Form::Real, "share of fresh reads among those sent less than 1 ms after the key's last write was acknowledged"),
    ("fresh_below_2ms", &["freshness", "below_2ms"], Form::Real, "share of fresh reads among those sent 1 to 2 ms after the key's last write was acknowledged"),
    ("fresh_below_5ms", &["freshness", "below_5ms"], Form::Real, "share of fresh reads among those sent 2 to 5 ms after the key's last write was acknowledged"),
    ("fresh_below_10ms", &["freshness", "below_10ms"], Form::Real, "share of fresh reads among those sent 5 to 10 ms after the key's last write was acknowledged"),
    ("fresh_below_50ms", &["freshness", "below_50ms"], Form::Real, "share of fresh reads among those sent 10 to 50 ms after the key's last write was acknowledged"),
    ("fresh_later", &["freshness", "later"], Form::Real, "share of fresh reads among those sent 50 ms or more after the key's last write was acknowledged"),
    ("expected", &["expected"], Form::Text, "verdict that a control must have; empty where a guarantee must hold"),
    ("leader_site", &["leader_site"], Form::Text, "site of the leader; empty without sites or without a leader"),
    ("expected_p50_ns", &["expected_p50_ns"], Form::Count, "ns, median response that follows from the distances between sites alone"),
    ("gossip_round_ms", &["gossip", "round_ms"], Form::Count, "ms between a node's rounds"),
    ("gossip_expected_rounds", &["gossip", "expected_rounds"], Form::Real, "rounds until all nodes know an update, by the literature"),
    ("gossip_bytes_per_node", &["gossip", "bytes_per_node"], Form::Real, "message bytes that a surviving node sent per update, digests and membership included"),
    ("gossip_probes", &["gossip", "probes"], Form::Count, "probes among the members"),
    ("gossip_unanswered", &["gossip", "unanswered"], Form::Count, "probes without an answer; empty if nodes were killed"),
    ("gossip_unanswered_expected", &["gossip", "unanswered_expected"], Form::Real, "share of unanswered probes that SWIM's analysis expects"),
    ("gossip_false_deaths", &["gossip", "false_deaths"], Form::Count, "times that a live node was declared dead"),
    ("clock_outside", &["clock", "outside"], Form::Count, "claims whose interval did not contain the true time; a claim is a reading with an interval"),
    ("clock_steps", &["clock", "steps"], Form::Count, "readings after which a clock was set"),
    ("clock_out_voted_max", &["clock", "out_voted_max"], Form::Count, "references considered false at the same time, at most"),
];

/// The quantiles of a histogram.
const QUANTILES: Names = &["p50", "p90", "p99", "p999", "max", "count"];
/// The values of a [`Quartet`](crate::gossip::Quartet).
const QUARTET: Names = &["p05", "p50", "p95", "max"];

/// The columns of distributions in nanoseconds: beginning of the names, path, quantiles, form and meaning.
#[rustfmt::skip]
const DISTRIBUTIONS: &[(&str, Names, Names, Form, &str)] = &[
    ("response", &["response_ns"], QUANTILES, Form::Count, "ns, from the intended start of an operation to its answer"),
    ("service", &["service_ns"], QUANTILES, Form::Count, "ns, from the first send to the answer"),
    ("lag", &["lag_ns"], QUANTILES, Form::Count, "ns, from the intended start to the first send: the delay that the load generator added"),
    ("hand_off", &["hand_off_ns"], QUANTILES, Form::Count, "ns, from the sending of a lock's release until the next holder received its grant"),
    ("freed", &["freed_ns"], QUANTILES, Form::Count, "ns, from the death of a lock's holder until the next holder received its grant"),
    ("gossip_half", &["gossip", "half_ns"], QUARTET, Form::Real, "ns, an update was due until half of the nodes knew it"),
    ("gossip_most", &["gossip", "most_ns"], QUARTET, Form::Real, "ns, an update was due until 99 % of the nodes knew it"),
    ("gossip_all", &["gossip", "all_ns"], QUARTET, Form::Real, "ns, an update was due until all nodes knew it"),
    ("gossip_detection", &["gossip", "detection_ns"], QUARTET, Form::Real, "ns, a node's death until another declared it dead"),
    ("clock_bound", &["clock", "bound_ns"], QUANTILES, Form::Count, "ns, largest error that a claim allows"),
    ("clock_error", &["clock", "error_ns"], QUANTILES, Form::Count, "ns, error of a reading with a claim"),
];

/// The columns that format 2 adds after the others.
#[rustfmt::skip]
const LATER_DISTRIBUTIONS: &[(&str, Names, Names, Form, &str)] = &[
    ("visible", &["visible_ns"], QUANTILES, Form::Count, "ns, a write's intended start until every running replica would return it or a later one"),
];
#[rustfmt::skip]
const LATER_SINGLE: &[(&str, Names, Form, &str)] = &[
    ("copies_at_acknowledgement", &["convergence", "copies_at_acknowledgement"], Form::Real, "mean number of replicas that had synced a write, or a later one, when it was acknowledged; 0 without fdatasync; empty for linearizable systems"),
    ("converged_after_load_ns", &["convergence", "after_load_ns"], Form::Count, "ns, from the last answer until the replicas reported equal content; they are asked every 5 ms, or every twentieth of the time that has passed"),
    ("converged_after_fault_ns", &["convergence", "after_fault_ns"], Form::Count, "ns, end of a partition, pause or restart until all replicas held the earlier writes"),
    ("overwritten_writes", &["convergence", "overwritten"], Form::Real, "share of writes that lost to a concurrent one, 0 to 1: the replica that accepted the next write of the key had never held them; for gossip only"),
    ("foreign_share", &["interference", "foreign_share"], Form::Real, "share of the processor time that other programs used, 0 to 1, on the busiest host machine"),
    ("throttled_ns", &["interference", "throttled_ns"], Form::Count, "ns for which a quota of processor time stopped processes"),
    ("dropped_datagrams", &["interference", "dropped_datagrams"], Form::Count, "UDP datagrams that the kernels dropped because a socket's buffer was full, of all programs in the network namespace"),
    ("retries", &["retries"], Form::Count, "commands that clients sent again, from the start of the window on"),
    ("refusals", &["refusals"], Form::Count, "commands that a replica refused as busy"),
    ("redirects", &["redirects"], Form::Count, "times that a connection left its replica for another one"),
    ("stolen_share", &["interference", "stolen_share"], Form::Real, "share of the processor time that a hypervisor withheld, 0 to 1, on the worst host machine"),
    ("tail_cause", &["tail_cause"], Form::Text, "what the slowest 1 % of the requests waited for most"),
    ("traced", &["tail", "traced"], Form::Count, "requests from which stages and causes are computed"),
    ("slowest_mean_ns", &["tail", "slowest_mean_ns"], Form::Count, "ns, mean response time of the slowest 1 % of all operations"),
];

/// The fields of [`Stages`](crate::tail::Stages) and of [`Shares`](crate::tail::Shares).
const STAGES: Names = &["generator", "network", "batch", "journal", "quorum", "execution"];
const CAUSES: Names = &["disk", "network", "processor", "snapshot", "election", "retry", "backlog"];

/// The columns that divide a latency: beginning of the names, path, parts, form and meaning.
#[rustfmt::skip]
const DIVISIONS: &[(&str, Names, Names, Form, &str)] = &[
    ("median", &["tail", "median_ns"], STAGES, Form::Count, "ns that the median request spent in this stage"),
    ("slowest", &["tail", "slowest_ns"], STAGES, Form::Count, "ns that the slowest 1 % spent in this stage on average"),
    ("tail", &["tail", "shares"], CAUSES, Form::Real, "share of the time of the slowest 1 % that has this cause, 0 to 1"),
];

/// The columns that format 3 adds.
#[rustfmt::skip]
const FORMAT_3: &[(&str, Names, Form, &str)] = &[
    ("objective_ns", &["objective_ns"], Form::Count, "ns, the quantile of the response time that a search for a capacity limits"),
];

/// Systems with their own columns, which appear only in runs that measure these systems.
const WITH_OWN_COLUMNS: [&str; 2] = ["gossip", "clock"];
/// A column of release 1c894132, which is always 1.
const RETIRED: &str = "repeat";

/// A column of `cells.csv`, for people.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// Name in the heading.
    pub name: String,
    /// The key of the same value in the JSON form of a cell, such as `response_ns.p99`.
    pub json_key: String,
    /// Unit and meaning.
    pub meaning: &'static str,
}

/// The descriptions of all columns except those of switches, in the order of the file.
pub fn descriptions() -> Vec<Description> {
    let describe =
        |Column { name, path, meaning, .. }| Description { name, json_key: path.join("."), meaning };
    columns().into_iter().map(describe).collect()
}

/// All columns except those of switches.
fn columns() -> Vec<Column> {
    first_columns().chain(later_columns()).collect()
}

/// The columns before the switches.
fn first_columns() -> impl Iterator<Item = Column> {
    single(SINGLE).chain(distributions(DISTRIBUTIONS))
}

/// The columns after the switches.
fn later_columns() -> impl Iterator<Item = Column> {
    let format_2 =
        distributions(LATER_DISTRIBUTIONS).chain(single(LATER_SINGLE)).chain(distributions(DIVISIONS));
    format_2.chain(single(FORMAT_3))
}

fn single(table: &[(&str, Names, Form, &'static str)]) -> impl Iterator<Item = Column> {
    table.iter().map(|&(name, path, form, meaning)| Column {
        name: name.to_owned(),
        path: path.to_vec(),
        form,
        meaning,
    })
}

fn distributions(table: &[(&str, Names, Names, Form, &'static str)]) -> impl Iterator<Item = Column> {
    table.iter().flat_map(|&(start, path, quantiles, form, meaning)| {
        quantiles.iter().map(move |quantile| Column {
            name: if *quantile == "count" {
                format!("{start}_count")
            } else if quantiles == CAUSES {
                format!("{start}_{quantile}_share")
            } else {
                format!("{start}_{quantile}_ns")
            },
            path: [path, &[*quantile]].concat(),
            form,
            meaning,
        })
    })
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
    heading: Vec<Heading>,
    switch_names: Vec<String>,
}

impl<W: io::Write> CellsWriter<W> {
    /// Writes the heading. `systems` are the systems of all later cells, and `switch_names` the switches that any of them sets.
    pub fn new(output: W, systems: &[&str], switch_names: &[String]) -> Result<Self, ColumnsError> {
        let mut csv = csv::Writer::from_writer(output);
        let is_used = |column: &Column| {
            !WITH_OWN_COLUMNS.contains(&column.path[0]) || systems.contains(&column.path[0])
        };
        let first = first_columns().filter(is_used).map(Heading::Column);
        let switches = switch_names.iter().cloned().map(Heading::Switch);
        let heading: Vec<Heading> =
            first.chain(switches).chain(later_columns().map(Heading::Column)).collect();
        csv.write_record(heading.iter().map(Heading::name))?;
        csv.flush().map_err(csv::Error::from)?;
        Ok(Self { csv, heading, switch_names: switch_names.to_vec() })
    }

    /// Writes one row and flushes it to the kernel.
    pub fn write(&mut self, cell: &Cell) -> Result<(), ColumnsError> {
        if let Some(name) = cell.switches.keys().find(|name| !self.switch_names.contains(name)) {
            return Err(ColumnsError::UnknownSwitch { name: name.clone(), known: self.switch_names.clone() });
        }
        let json = serde_json::to_value(cell).expect("a cell can always be written as JSON");
        self.csv.write_record(self.heading.iter().map(|heading| match heading {
            Heading::Column(column) => column.write(&json),
            Heading::Switch(name) => cell.switches.get(name).cloned().unwrap_or_default(),
            Heading::Retired => String::new(),
        }))?;
        self.csv.flush().map_err(csv::Error::from)?;
        Ok(())
    }
}

/// Reads what [`CellsWriter`] wrote, in any format. Fields without a column are absent.
pub fn read_cells(input: impl io::Read) -> Result<Vec<Cell>, ColumnsError> {
    let mut csv = csv::Reader::from_reader(input);
    let heading = csv.headers()?.iter().map(Heading::read).collect::<Result<Vec<_>, _>>()?;
    csv.records().map(|record| read_row(&record?, &heading)).collect()
}

/// The meaning of a field.
enum Heading {
    Column(Column),
    Switch(String),
    Retired,
}

impl Heading {
    fn name(&self) -> String {
        match self {
            Self::Column(column) => column.name.clone(),
            Self::Switch(name) => format!("{SWITCH_PREFIX}{name}"),
            Self::Retired => RETIRED.to_owned(),
        }
    }

    fn read(name: &str) -> Result<Self, ColumnsError> {
        if let Some(switch) = name.strip_prefix(SWITCH_PREFIX) {
            return Ok(Self::Switch(switch.to_owned()));
        }
        match columns().into_iter().find(|column| column.name == name) {
            Some(column) => Ok(Self::Column(column)),
            None if name == RETIRED => Ok(Self::Retired),
            None => Err(ColumnsError::UnknownColumn(name.to_owned())),
        }
    }
}

fn read_row(record: &csv::StringRecord, heading: &[Heading]) -> Result<Cell, ColumnsError> {
    let line = record.position().map_or(0, csv::Position::line);
    let (mut json, mut switches) = (Map::new(), Map::new());
    for (heading, text) in heading.iter().zip(record) {
        match heading {
            Heading::Column(column) => {
                let value = column.read(text).ok_or_else(|| ColumnsError::Field {
                    line,
                    column: column.name.clone(),
                    found: text.to_owned(),
                    meaning: column.meaning,
                })?;
                column.place(&mut json, value);
            }
            Heading::Switch(name) if !text.is_empty() => _ = switches.insert(name.clone(), text.into()),
            Heading::Switch(_) | Heading::Retired => {}
        }
    }
    json.insert("switches".into(), switches.into());
    serde_json::from_value(json.into()).map_err(|reason| ColumnsError::Row { line, reason })
}

impl Column {
    fn write(&self, json: &Value) -> String {
        match self.path.iter().fold(json, |at, step| &at[*step]) {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            Value::Array(words) => words.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" "),
            number => number.to_string(),
        }
    }

    fn read(&self, text: &str) -> Option<Value> {
        match self.form {
            Form::Words => Some(text.split_whitespace().collect()),
            _ if text.is_empty() => Some(Value::Null),
            Form::Text => Some(text.into()),
            Form::Count => text.parse::<u64>().ok().map(Value::from),
            Form::Real => text.parse::<f64>().ok().filter(|real| real.is_finite()).map(Value::from),
        }
    }

    /// Adds a value and the objects around it. An absent value adds nothing.
    fn place(&self, json: &mut Map<String, Value>, value: Value) {
        let (name, outer) = self.path.split_last().expect("every column has a path");
        if value.is_null() {
            return;
        }
        let inner = outer.iter().fold(json, |at, step| {
            let inner = at.entry(*step).or_insert_with(|| Map::new().into());
            inner.as_object_mut().expect("the path of a column leads through objects only")
        });
        inner.insert((*name).to_owned(), value);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{any_cell, cell, own_figures, switch_names, tail};

    fn write(cells: &[Cell], switches: &[String]) -> Result<Vec<u8>, ColumnsError> {
        let mut file = Vec::new();
        let mut writer = CellsWriter::new(&mut file, &WITH_OWN_COLUMNS, switches)?;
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
        let mut json = serde_json::to_value(Cell { gossip, clock, tail: Some(tail()), ..cell() }).unwrap();
        for other in ["switches", "faults"] {
            json.as_object_mut().unwrap().remove(other);
        }
        assert_eq!(leaves(&json), columns().len());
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
        let fewer = CellsWriter::new(Vec::new(), &[], &[]).unwrap().heading;
        assert!(fewer.len() < columns().len(), "some columns exist only for gossip and clocks");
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
