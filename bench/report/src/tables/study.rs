//! The table of a study. The names of its figures have their units, so one table serves all studies.

use serde::Deserialize;
use serde_json::Value;

use crate::format::numbers::{ABSENT, count, nanoseconds, percent, range};
use crate::tables::layout::{Entry, Layout, number, word};
use crate::{Quartet, Study};

impl Study {
    /// Its table. Figures that all of several rows share stand in the caption.
    pub fn layout(&self) -> Layout {
        let rows: Vec<_> = self.findings.rows.iter().map(|row| self.figures(row)).collect();
        let mut names: Vec<&String> = Vec::new();
        for (name, _) in rows.iter().flatten() {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let column = |name: &String| {
            let value = |row: &Vec<(String, &Value)>| {
                row.iter().find(|(own, _)| own == name).map(|(_, it)| entry(name, it))
            };
            rows.iter().map(|row| value(row).unwrap_or_else(|| number(ABSENT))).collect::<Vec<Entry>>()
        };
        let columns = names.into_iter().map(|name| (name, column(name)));
        let (shared, own): (Vec<_>, Vec<_>) = columns.partition(|(name, entries)| {
            *name != "verdict"
                && entries.len() > 1
                && entries.iter().all(|it| *it == entries[0] && it.detail.is_empty())
        });
        let shared = shared.iter().map(|(name, entries)| format!("; {name}: {}", entries[0].value));
        Layout {
            headings: own.iter().map(|(name, _)| heading(name)).collect(),
            rows: (0..rows.len())
                .map(|row| own.iter().map(|(_, entries)| entries[row].clone()).collect())
                .collect(),
            caption: self.findings.study.clone() + &shared.collect::<String>(),
        }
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
