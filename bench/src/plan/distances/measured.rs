//! The entries of a table, and the distances that follow from them.
//!
//! Such a table is usually measured. So a pair gets the mean of its entries, and the times within sites are ignored. Tables fill gaps with
//! zeros, so a zero counts only if its pair has no other time. A wrong entry is an error only for a run that uses its pair.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::names::site_name;
use super::{Distances, check_time, pair, typed_milliseconds};

/// Two entries that differ by more than this, and by more than the shorter time, are taken for a mistake.
const DIFFERENCE_MS_MAX: f64 = 10.0;
/// These stand for no time, as does a field without a letter or a digit.
const GAPS: [&str; 6] = ["na", "n/a", "#n/a", "nan", "null", "x"];

#[derive(Default)]
pub(super) struct Measured<'a> {
    /// The site of each name in the table.
    sites: BTreeMap<&'a str, String>,
    /// By [`pair`].
    entries: BTreeMap<String, Vec<Entry<'a>>>,
}

struct Entry<'a> {
    line: usize,
    /// The two sites as the table shows them.
    ends: [&'a str; 2],
    ms: Result<f64, String>,
}

pub(super) fn is_gap(field: &str) -> bool {
    !field.contains(char::is_alphanumeric) || GAPS.iter().any(|gap| gap.eq_ignore_ascii_case(field))
}

pub(super) fn is_time(field: &str) -> bool {
    !is_gap(field) && milliseconds(field).is_ok()
}

fn milliseconds(field: &str) -> Result<f64, String> {
    // Times have no thousands, so a comma begins the fraction.
    let time = field.replace(',', ".");
    time.parse().or_else(|_| typed_milliseconds(&time))
}

impl<'a> Measured<'a> {
    pub(super) fn add(&mut self, line: usize, ends: [&'a str; 2], field: &str) {
        let [site, other] =
            ends.map(|shown| self.sites.entry(shown).or_insert_with(|| site_name(shown)).clone());
        if site != other && !is_gap(field) {
            let ms = milliseconds(field).and_then(|ms| check_time(ms).map(|()| ms));
            self.entries.entry(pair(&site, &other)).or_default().push(Entry { line, ends, ms });
        }
    }

    /// `file` names the table in errors.
    pub(super) fn finish(self, file: &str) -> Distances {
        let mut distances = Distances::default();
        distances.name_sites(self.sites.keys().copied());
        let positive =
            self.entries.values().flatten().filter(|entry| entry.ms.as_ref().is_ok_and(|ms| *ms > 0.0));
        let reached =
            BTreeSet::from_iter(positive.flat_map(|entry| entry.ends).map(|shown| &self.sites[shown]));
        for (pair, entries) in &self.entries {
            let ends = entries[0].ends.map(|shown| &self.sites[shown]);
            let ms = match (&entries[..], ends.into_iter().find(|site| !reached.contains(site))) {
                ([Entry { ms: Ok(_), line, .. }], Some(site)) if !reached.is_empty() => Err((
                    *line,
                    format!(
                        "{site} has only zeros, so it seems not to be measured: choose another site, or write 0 in both directions"
                    ),
                )),
                _ => mean_ms(entries),
            };
            match ms {
                Ok(ms) => {
                    _ = distances.round_trips.insert(pair.clone(), Duration::from_secs_f64(ms / 1000.0))
                }
                Err((line, reason)) => {
                    _ = distances
                        .errors
                        .insert(pair.clone(), format!("{file}:{line}: {} to {}: {reason}", ends[0], ends[1]))
                }
            }
        }
        distances
    }
}

/// The time of a pair, or the line of a wrong entry and the reason.
fn mean_ms(entries: &[Entry<'_>]) -> Result<f64, (usize, String)> {
    let mut times: Vec<(usize, f64)> = Vec::new();
    for Entry { line, ms, .. } in entries {
        let ms = ms.clone().map_err(|reason| (*line, reason))?;
        match times.first() {
            _ if ms == 0.0 => {}
            Some((earlier, first)) if (ms - first).abs() > ms.min(*first).max(DIFFERENCE_MS_MAX) => {
                return Err((
                    *line,
                    format!(
                        "it is {ms} ms, but {first} ms in line {earlier}: correct one, or leave it empty"
                    ),
                ));
            }
            _ => times.push((*line, ms)),
        }
    }
    Ok(times.iter().fold(0.0, |sum, (_, ms)| sum + ms) / times.len().max(1) as f64)
}
