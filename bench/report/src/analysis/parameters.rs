//! The parameters of cells in tables: a column for each that varies, and a caption for the others.

mod unnamed;

use std::{cmp::Reverse, collections::BTreeMap};

pub(crate) use self::unnamed::{options_in_words, parameters_in_words};
use crate::Cell;
use crate::format::{
    by_size::{AtSize, VALUE_MIX},
    cell::{OBJECTIVE, UNKNOWN_DURABILITY},
    metrics::{self, Metric},
    numbers::{as_typed, count},
};

/// How the load of some rows differs from that of the others.
const ON_ROTATION: &str = "clients send each request to all replicas where leaders rotate";

/// A parameter that gets a column if it varies, and a place in the caption otherwise.
pub(crate) struct Parameter {
    pub(crate) metric: Metric,
    /// `None` for systems that do not have it.
    read: fn(&Cell, &Metric) -> Option<String>,
    /// A value as a part of the caption.
    caption: fn(String) -> String,
}

const PARAMETERS: &[Parameter] = &[
    Parameter {
        metric: metrics::VALUE_BYTES,
        read: |cell, _| value_sizes(cell),
        caption: |it| format!("values of {it}"),
    },
    Parameter {
        metric: metrics::READ_FRACTION,
        read: |cell, _| cell.is_service().then(|| format!("{} %", count(cell.read_fraction * 100.0))),
        caption: |it| it + " reads",
    },
    Parameter {
        metric: metrics::SWAPS,
        read: |cell, metric| Some(format!("{} %", count(switch(cell, metric)?.parse::<f64>().ok()? * 100.0))),
        caption: |it| it + " compare-and-sets",
    },
    Parameter {
        metric: metrics::KEYS,
        read: |cell, _| (cell.keys > 0).then(|| count(cell.keys as f64)),
        caption: |it| counted(&it, "key"),
    },
    Parameter {
        metric: metrics::KEY_DISTRIBUTION,
        read: |cell, _| Some(cell.key_distribution.clone()).filter(|it| !it.is_empty()),
        caption: |it| format!("chosen {it}"),
    },
    Parameter {
        metric: metrics::CONNECTIONS,
        read: |cell, _| (cell.connections > 0).then(|| cell.connections.to_string()),
        caption: |it| counted(&it, "connection"),
    },
    Parameter {
        metric: metrics::FAULT_SCHEDULE,
        read: |cell, _| cell.fault_schedule.clone(),
        // The spaces let a long schedule wrap.
        caption: |it| format!("faults {}", it.replace(',', ", ")),
    },
    Parameter { metric: metrics::REPLICA_SITES, read: switch, caption: |it| format!("replicas at {it}") },
    Parameter { metric: metrics::CLIENT_SITE, read: switch, caption: |it| format!("clients at {it}") },
    Parameter { metric: metrics::DISTANCES, read: switch, caption: |it| format!("distances of {it}") },
    Parameter { metric: metrics::DISK, read: switch, caption: |it| format!("emulated disks of {it}") },
    Parameter { metric: metrics::SWITCHES, read: |cell, _| switches(cell), caption: |it| it },
];

/// The parameters that describe the requests of a load.
pub(crate) fn of_load() -> impl Iterator<Item = &'static Parameter> {
    use metrics::{CONNECTIONS, KEY_DISTRIBUTION, KEYS, READ_FRACTION, VALUE_BYTES};
    let ids = [VALUE_BYTES, READ_FRACTION, KEYS, KEY_DISTRIBUTION, CONNECTIONS].map(|metric| metric.id);
    PARAMETERS.iter().filter(move |parameter| ids.contains(&parameter.metric.id))
}

/// The parameters in which these cells differ.
pub(crate) fn varying(cells: &[&Cell]) -> Vec<&'static Parameter> {
    PARAMETERS.iter().filter(|parameter| !parameter.is_shared(cells)).collect()
}

/// The parameters that all these cells share, in words: `values of 256 B, 0 % reads, 10k keys`.
pub(crate) fn shared_parameters<'a>(cells: impl IntoIterator<Item = &'a Cell>) -> String {
    let cells: Vec<&Cell> = cells.into_iter().collect();
    let has_various_disks = varying(&cells).iter().any(|parameter| parameter.metric == metrics::DISK);
    PARAMETERS
        .iter()
        .filter(|parameter| parameter.is_shared(&cells))
        .filter_map(|parameter| parameter.in_words(cells.first()?))
        .chain(has_various_disks.then(|| "disks emulated unless real".to_owned()))
        .chain(cells.iter().any(|cell| cell.rotates_leader()).then(|| ON_ROTATION.to_owned()))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The value that most systems have, and then the others with their systems: ``3 replicas (`pbft`: 4 replicas)``.
pub(crate) fn usual_and_exceptions(cells: &[&Cell], describe: fn(&Cell) -> String) -> String {
    let mut systems: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for cell in cells {
        systems.entry(describe(cell)).or_default().push(format!("`{}`", cell.system));
    }
    let mut systems = Vec::from_iter(systems);
    systems.sort_by_key(|(_, systems)| Reverse(systems.len()));
    let Some(((usual, _), others)) = systems.split_first() else { return String::new() };
    let others: Vec<String> =
        others.iter().map(|(value, systems)| format!("{}: {value}", systems.join(", "))).collect();
    if others.is_empty() { usual.clone() } else { format!("{usual} ({})", others.join("; ")) }
}

impl Parameter {
    pub(crate) fn value(&self, cell: &Cell) -> String {
        (self.read)(cell, &self.metric).unwrap_or_default()
    }

    /// As in a caption; `None` if the cell does not have it.
    pub(crate) fn in_words(&self, cell: &Cell) -> Option<String> {
        (self.read)(cell, &self.metric).map(self.caption)
    }

    fn is_shared(&self, cells: &[&Cell]) -> bool {
        cells.iter().all(|cell| self.value(cell) == self.value(cells[0]))
    }
}

fn value_sizes(cell: &Cell) -> Option<String> {
    if cell.by_size.is_empty() {
        return (cell.value_bytes > 0)
            .then(|| as_typed(metrics::VALUE_BYTES.id, &cell.value_bytes.to_string()));
    }
    let part = |it: &AtSize| format!("{} ({} %)", it.in_words(), (it.share * 1e6).round() / 1e4);
    Some(Vec::from_iter(cell.by_size.iter().map(part)).join(" and "))
}

fn switch(cell: &Cell, metric: &Metric) -> Option<String> {
    cell.switches.get(metric.id).cloned()
}

fn switches(cell: &Cell) -> Option<String> {
    other_switches(cell).reduce(|all, next| format!("{all} {next}"))
}

/// Each switch that no other parameter shows, with its value.
fn other_switches(cell: &Cell) -> impl Iterator<Item = String> {
    let elsewhere =
        PARAMETERS.iter().map(|it| it.metric.id).chain([OBJECTIVE, VALUE_MIX, UNKNOWN_DURABILITY.0]);
    let others = cell.switches.iter().filter(move |(name, _)| elsewhere.clone().all(|it| it != *name));
    others.map(|(name, value)| format!("{name}={value}"))
}

pub(crate) fn counted(number: &str, noun: &str) -> String {
    format!("{number} {noun}{}", if number == "1" { "" } else { "s" })
}
