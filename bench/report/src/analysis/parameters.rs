//! The parameters of cells in tables: a column for each that varies, and a caption for the others.

use std::{cmp::Reverse, collections::BTreeMap};

use crate::Cell;
use crate::format::{
    cell::{OBJECTIVE, UNKNOWN_DURABILITY},
    metrics::{self, Metric},
    numbers::{bytes, count},
};

/// How the load of some rows differs from that of the others.
const ON_ROTATION: &str = "clients send each request to all replicas where leaders rotate";

/// A parameter that gets a column if it varies, and a place in the caption otherwise.
pub(crate) struct Parameter {
    pub(crate) metric: Metric,
    read: fn(&Cell, &Metric) -> String,
    /// Text of the caption before and after the value.
    caption: (&'static str, &'static str),
}

const PARAMETERS: &[Parameter] = &[
    Parameter {
        metric: metrics::VALUE_BYTES,
        read: |cell, _| unless_zero(cell.value_bytes, || bytes(cell.value_bytes as f64)),
        caption: ("values of ", ""),
    },
    Parameter {
        metric: metrics::READ_FRACTION,
        read: |cell, _| {
            unless_zero(cell.is_service().into(), || format!("{} %", count(cell.read_fraction * 100.0)))
        },
        caption: ("", " reads"),
    },
    Parameter {
        metric: metrics::KEYS,
        read: |cell, _| unless_zero(cell.keys, || count(cell.keys as f64)),
        caption: ("", " keys"),
    },
    Parameter {
        metric: metrics::KEY_DISTRIBUTION,
        read: |cell, _| cell.key_distribution.clone(),
        caption: ("chosen ", ""),
    },
    Parameter {
        metric: metrics::CONNECTIONS,
        read: |cell, _| unless_zero(cell.connections.into(), || cell.connections.to_string()),
        caption: ("", " connections"),
    },
    Parameter {
        metric: metrics::FAULT_SCHEDULE,
        read: |cell, _| cell.fault_schedule.clone().unwrap_or_default(),
        caption: ("faults ", ""),
    },
    Parameter { metric: metrics::REPLICA_SITES, read: switch, caption: ("replicas at ", "") },
    Parameter { metric: metrics::CLIENT_SITE, read: switch, caption: ("clients at ", "") },
    Parameter { metric: metrics::DISTANCES, read: switch, caption: ("distances of ", "") },
    Parameter { metric: metrics::SWITCHES, read: |cell, _| switches(cell), caption: ("", "") },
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
    PARAMETERS
        .iter()
        .filter(|parameter| parameter.is_shared(&cells))
        .filter_map(|parameter| parameter.in_words(cells.first()?))
        .chain(cells.iter().any(|cell| cell.rotates_leader()).then(|| ON_ROTATION.to_owned()))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The replicas and the durability of these rows in words, for a table that has a row for each system and no column for either.
pub(crate) fn replicas_and_durability(cells: &[&Cell]) -> String {
    let replicas = usual_and_exceptions(cells, |cell| {
        format!("{} replica{}", cell.replicas, if cell.replicas == 1 { "" } else { "s" })
    });
    let durability = usual_and_exceptions(cells, |cell| format!("durability `{}`", cell.durability.name()));
    format!("{replicas}, {durability}")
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
        (self.read)(cell, &self.metric)
    }

    /// As in a caption; `None` if the cell does not have it.
    pub(crate) fn in_words(&self, cell: &Cell) -> Option<String> {
        let value = Some(self.value(cell)).filter(|value| !value.is_empty())?;
        let after = if value == "1" { self.caption.1.trim_end_matches('s') } else { self.caption.1 };
        Some(format!("{}{value}{after}", self.caption.0))
    }

    fn is_shared(&self, cells: &[&Cell]) -> bool {
        cells.iter().all(|cell| self.value(cell) == self.value(cells[0]))
    }
}

fn switch(cell: &Cell, metric: &Metric) -> String {
    cell.switches.get(metric.id).cloned().unwrap_or_default()
}

fn switches(cell: &Cell) -> String {
    let others = cell.plain_switches().into_iter().filter(|(name, _)| {
        ![
            metrics::REPLICA_SITES.id,
            metrics::CLIENT_SITE.id,
            metrics::DISTANCES.id,
            OBJECTIVE,
            UNKNOWN_DURABILITY.0,
        ]
        .contains(&&name[..])
    });
    others.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" ")
}

/// The text of a parameter; empty for systems that do not have it, where `value` is 0.
fn unless_zero(value: u64, text: impl Fn() -> String) -> String {
    if value == 0 { String::new() } else { text() }
}
