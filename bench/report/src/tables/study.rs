//! The table of a study. The names of its figures have their units, so one table serves all studies.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use crate::format::numbers::{ABSENT, count, nanoseconds, percent, range};
use crate::tables::builder::Table;
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Quartet, Study};

impl Study {
    /// Its table. Figures that all of several rows share stand in the caption.
    pub fn layout(&self) -> Layout {
        let (table, shared) = self.table_and_shared();
        let shared = String::from_iter(shared.iter().map(|(name, value)| format!("; {name}: {value}")));
        Layout { caption: self.findings.study.clone() + &shared, ..table }
    }

    /// Its table without a caption, and the name and the value of each figure that all rows share.
    pub(crate) fn table_and_shared(&self) -> (Layout, Vec<(String, String)>) {
        let rows: Vec<_> = self.findings.rows.iter().map(|row| self.figures(row)).collect();
        let (mut table, mut shared, mut seen) = (Table::of(&rows), Vec::new(), BTreeSet::new());
        for (name, _) in rows.iter().flatten().filter(|(name, _)| seen.insert(name)) {
            let of = |row: &Vec<(String, &Value)>| {
                row.iter().find(|(own, _)| own == name).map_or(number(ABSENT), |(_, it)| entry(name, it))
            };
            let first = of(&rows[0]);
            let is_shared = rows.len() > 1 && rows.iter().all(|row| of(row) == first);
            if is_shared && name != "verdict" && first.detail.is_empty() {
                shared.push((name.clone(), first.value));
            } else {
                table = table.titled(&heading(name), of);
            }
        }
        (table.layout(String::new()), shared)
    }
}

/// Times are shown with their units.
fn heading(name: &str) -> String {
    name.trim_end_matches("_ns").replacen('_', "\n", 1).replace('_', " ")
}

/// A figure. A distribution shows its median and its spread, and a number of events the interval of their share.
fn entry(name: &str, value: &Value) -> Entry {
    let form = if name.split('_').any(|word| word == "ns") { nanoseconds } else { count };
    let part = |name: &str| value.get(name).and_then(Value::as_f64);
    if let Ok(Quartet { p05, p50, p95, .. }) = Quartet::deserialize(value) {
        return Entry { detail: range(p05, p95, form), ..number(form(p50)) };
    }
    match value {
        Value::Null => number(ABSENT),
        Value::String(text) => word(text),
        Value::Number(figure) => number(figure.as_f64().map_or_else(|| figure.to_string(), form)),
        _ if let (Some(p50), Some(max)) = (part("p50"), part("max")) => {
            Entry { detail: format!("max {}", form(max)), ..number(form(p50)) }
        }
        _ if let (Some(events), Some(low), Some(high)) = (part("events"), part("low"), part("high")) => {
            Entry { detail: range(low, high, percent), ..number(count(events)) }
        }
        other => word(other.to_string()),
    }
}
