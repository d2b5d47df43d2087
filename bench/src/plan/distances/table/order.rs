//! Tables whose columns are in another order: the sites are moved in front of the times.

use std::collections::BTreeSet;

use qlab_report::format::lines::TableLine;

use super::super::measured::{is_gap, is_time};
use super::super::names::site_name;

/// Moves the column of a matrix's sites to the front, or the two of a list and then its times.
pub(super) fn put_sites_first(lines: &mut [TableLine]) {
    let front = leading_columns(lines);
    for line in lines.iter_mut().filter(|_| !front.is_empty()) {
        let rest = (0..line.fields.len()).filter(|column| !front.contains(column));
        line.fields = front.iter().copied().chain(rest).map(|column| line.field(column).to_owned()).collect();
    }
}

/// None if the order is the usual one, or cannot be told.
fn leading_columns(lines: &[TableLine]) -> Vec<usize> {
    let (timed, others): (Vec<_>, Vec<_>) =
        lines.iter().partition(|line| line.fields.iter().any(|field| is_time(field)));
    let is_name = |field: &str| !is_gap(field) && !is_time(field);
    let (mut named, mut with_times) = (Vec::new(), Vec::new());
    for column in 0..timed.iter().map(|line| line.fields.len()).max().unwrap_or(0) {
        let names = Vec::from_iter(timed.iter().map(|line| line.field(column)).filter(|it| is_name(it)));
        if 2 * names.len() > timed.len() {
            named.push((column, BTreeSet::from_iter(names.into_iter().map(site_name))));
        } else if timed.iter().any(|line| is_time(line.field(column))) {
            with_times.push(column);
        }
    }
    // The heading of a matrix repeats the sites of its rows.
    let headed = BTreeSet::from_iter(others.iter().flat_map(|line| &line.fields).map(|it| site_name(it)));
    let in_heading = |names: &BTreeSet<String>| names.intersection(&headed).count();
    if let Some((column, names)) = named.iter().rev().max_by_key(|(_, names)| in_heading(names))
        && in_heading(names) > 0
    {
        return if named[0].0 == 0 && in_heading(&named[0].1) > 0 { Vec::new() } else { vec![*column] };
    }
    // The two columns of a list share their sites, unlike one with remarks.
    let [time] = with_times[..] else { return Vec::new() };
    let mut best: Option<(usize, [usize; 2])> = None;
    for (at, (first, names)) in named.iter().enumerate() {
        for (second, others) in &named[at + 1..] {
            let shared = names.intersection(others).count();
            if best.is_none_or(|(most, _)| shared > most) {
                best = Some((shared, [*first, *second]));
            }
        }
    }
    best.map_or(Vec::new(), |(_, [first, second])| vec![first, second, time])
}
