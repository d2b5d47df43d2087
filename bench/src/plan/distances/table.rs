//! Tables of distances as they are published: a matrix with the sites in its heading and its first column, or a list of pairs.
//!
//! Commas, semicolons, tabs, bars or spaces separate the fields. Titles, and lines and columns without times, are left out. A file
//! may have several matrices, of different sites.

mod order;
#[cfg(test)]
mod tests;
mod units;

use std::collections::{BTreeMap, BTreeSet};

use qlab_report::format::lines::TableLine;

use super::measured::{Measured, is_gap, is_time};
use super::names::site_name;
use super::{Distances, FORM};

/// The lines that show the separator and contain the heading.
const FIRST_LINES: usize = 30;

/// The number of a line, and what is wrong with it.
type Fault = (usize, String);

/// Whether a file is meant as a table, and not as TOML.
pub(super) fn is_table(file: &str, text: &str) -> bool {
    let is_toml = |line: &str| line.starts_with('[') || line.contains('=') && line.contains('{');
    !file.ends_with(".toml")
        && !text.lines().next().is_some_and(is_toml)
        && text.parse::<toml::Table>().is_err()
}

pub(super) fn parse(file: &str, text: &str) -> Result<Distances, String> {
    let mut lines =
        Vec::from_iter(TableLine::split(text, separator(text)).filter(|line| line.fields.len() > 1));
    // A table of Markdown has empty fields on its left, and so does one that begins further right in a spreadsheet.
    let indent = |line: &TableLine| line.fields.iter().take_while(|field| field.is_empty()).count();
    let margin = lines.iter().map(indent).min().unwrap_or_default();
    lines.iter_mut().for_each(|line| _ = line.fields.drain(..margin));
    order::put_sites_first(&mut lines);
    // The place of the last line of each site.
    let rows = BTreeMap::from_iter(
        lines
            .iter()
            .zip(0..)
            .filter(|(line, _)| is_row(line))
            .map(|(line, at)| (site_name(line.field(0)), at)),
    );
    let measured = match heading(&lines, &rows) {
        _ if is_list(&lines, &rows) => list(&lines),
        Some(at) => matrices(&lines, at, &rows),
        None => return Err(format!("{file}: no line names the sites that begin the lines below it; {FORM}")),
    };
    let measured = check_titles(text, &lines).and(measured);
    Ok(measured.map_err(|(line, reason)| format!("{file}:{line}: {reason}"))?.finish(file))
}

/// Refuses bare numbers below a title that names another unit.
fn check_titles(text: &str, lines: &[TableLine]) -> Result<(), Fault> {
    let Some(first) = lines.iter().find(|line| has_bare_number(line)) else { return Ok(()) };
    let mut titles = (1..first.number).zip(text.lines());
    titles.try_for_each(|(number, title)| units::check_title(title.trim()).map_err(|reason| (number, reason)))
}

fn has_bare_number(line: &TableLine) -> bool {
    line.fields.iter().skip(1).any(|field| is_time(field) && !field.contains(char::is_alphabetic))
}

/// The separator that gives the most times. Names have spaces, so these separate only if nothing else does.
fn separator(text: &str) -> char {
    let times = |separator| {
        let lines = TableLine::split(text, separator).take(FIRST_LINES).filter(|line| line.fields.len() > 1);
        lines.flat_map(|line| line.fields).filter(|field| is_time(field)).count()
    };
    let counted = TableLine::SEPARATORS.into_iter().rev().map(|separator| (separator, times(separator)));
    counted
        .filter(|(_, times)| *times > 0)
        .max_by_key(|(_, times)| *times)
        .map_or(' ', |(separator, _)| separator)
}

fn has_time(line: &TableLine) -> bool {
    line.fields.iter().skip(1).any(|field| is_time(field))
}

/// Whether a line may be that of a site: it has a name, and a time or no further text.
fn is_row(line: &TableLine) -> bool {
    !line.field(0).is_empty() && (has_time(line) || line.fields[1..].iter().all(|field| is_gap(field)))
}

/// The place of the first line that names the most sites of later lines.
fn heading(lines: &[TableLine], rows: &BTreeMap<String, usize>) -> Option<usize> {
    let named = |at: usize| {
        BTreeSet::from_iter(
            lines[at].fields.iter().filter_map(|field| rows.get(&site_name(field))).filter(|row| **row > at),
        )
        .len()
    };
    let counted = (0..lines.len().min(FIRST_LINES)).rev().map(|at| (at, named(at)));
    counted.filter(|(_, named)| *named > 0).max_by_key(|(_, named)| *named).map(|(at, _)| at)
}

fn is_pair(line: &TableLine) -> bool {
    [0, 1].into_iter().all(|column| !is_gap(line.field(column)) && !is_time(line.field(column)))
        && is_time(line.field(2))
}

/// A matrix with remarks in its second column also has lines like pairs, but its heading names sites further right.
fn is_list(lines: &[TableLine], rows: &BTreeMap<String, usize>) -> bool {
    let mut above =
        lines.iter().take_while(|line| !has_time(line)).flat_map(|line| line.fields.iter().skip(2));
    2 * lines.iter().filter(|line| is_pair(line)).count() > lines.iter().filter(|line| has_time(line)).count()
        && !above.any(|field| rows.contains_key(&site_name(field)))
}

fn list(lines: &[TableLine]) -> Result<Measured<'_>, Fault> {
    let (above, pairs) = lines.split_at(lines.iter().position(is_pair).unwrap_or_default());
    if let Some(heading) = above.last() {
        units::check_heading(heading.field(2)).map_err(|reason| (heading.number, reason))?;
    }
    let mut measured = Measured::default();
    for line in pairs.iter().filter(|line| !line.field(0).is_empty() && !line.field(1).is_empty()) {
        if line.fields.iter().skip(3).any(|field| is_time(field)) {
            return Err((line.number, "the pair has several numbers: keep only its round-trip time".into()));
        }
        // A space may stand before the unit.
        let time = Some([line.field(2), line.field(3)].concat()).filter(|time| is_time(time));
        measured.add(line.number, [line.field(0), line.field(1)], time.as_deref().unwrap_or(line.field(2)));
    }
    Ok(measured)
}

/// Reads every matrix with its own heading. One of these is at the place `known`.
fn matrices<'a>(
    lines: &'a [TableLine],
    known: usize,
    rows: &BTreeMap<String, usize>,
) -> Result<Measured<'a>, Fault> {
    let names_site = |line: &TableLine| line.fields[1..].iter().any(|it| rows.contains_key(&site_name(it)));
    let first = lines[..known].iter().position(|line| !has_time(line) && names_site(line));
    let first = first.filter(|first| lines[*first..known].iter().any(has_time)).unwrap_or(known);
    let mut tables: Vec<(&TableLine, Vec<&TableLine>)> = vec![(&lines[first], Vec::new())];
    for line in &lines[first + 1..] {
        let (heading, below) = tables.last_mut().expect("there is a first table");
        let is_named = heading.fields.iter().any(|name| site_name(name) == site_name(line.field(0)));
        let has_texts = line.fields[1..].iter().filter(|field| !is_gap(field)).count() > 1;
        let is_corner = line.field(0).is_empty() || !is_named || line.field(0) == heading.field(0);
        if is_row(line) && (has_time(line) || is_named) {
            below.push(line);
        } else if !has_time(line) && !below.is_empty() && (names_site(line) || has_texts && is_corner) {
            tables.push((line, Vec::new()));
        } else if below.is_empty() && is_line_of_units(line) {
            units::check_heading(line.field(1)).map_err(|reason| (line.number, reason))?;
        }
    }
    let all_rows = tables.iter().flat_map(|(_, below)| below);
    distinct(all_rows.map(|row| (row.number, row.field(0))), "rows")?;
    let mut measured = Measured::default();
    for (heading, below) in tables {
        matrix(heading, &below, &mut measured)?;
    }
    Ok(measured)
}

fn is_line_of_units(line: &TableLine) -> bool {
    line.field(0).is_empty() && line.field(1) == line.field(2)
}

fn matrix<'a>(
    heading: &'a TableLine,
    rows: &[&'a TableLine],
    measured: &mut Measured<'a>,
) -> Result<(), Fault> {
    let columns = columns(heading, rows)?;
    let has_corner = columns.values().all(|site| *site != heading.field(0));
    if has_corner && rows.iter().any(|row| has_bare_number(row)) {
        units::check_heading(heading.field(0)).map_err(|reason| (heading.number, reason))?;
    }
    if columns.len() > 2
        && rows.len() > 1
        && rows.windows(2).all(|two| two[0].fields.len() == two[1].fields.len() + 1)
    {
        return Err((
            rows[1].number,
            "each line is shorter than the one before: put empty fields below the diagonal".into(),
        ));
    }
    for row in rows {
        for (column, field) in row.fields.iter().enumerate().skip(1) {
            match columns.get(&column) {
                Some(other) => measured.add(row.number, [row.field(0), other], field),
                None if is_time(field) => {
                    let reason = format!(
                        "the heading has no site for the time {field} in column {}: name one, or remove the time",
                        column + 1
                    );
                    return Err((row.number, reason));
                }
                None => {}
            }
        }
    }
    Ok(())
}

/// The sites of the heading, by their places in a row.
fn columns<'a>(heading: &'a TableLine, rows: &[&TableLine]) -> Result<BTreeMap<usize, &'a str>, Fault> {
    let with_rows = BTreeSet::from_iter(rows.iter().map(|row| site_name(row.field(0))));
    let has_row = |name: &str| with_rows.contains(&site_name(name));
    // The corner is empty, has a title, or is left out.
    let (corner, is_left_out) = (heading.field(0), has_row(heading.field(0)));
    if (is_left_out || is_time(corner)) && heading.fields.iter().any(|name| is_time(name) && !has_row(name)) {
        return Err((
            heading.number,
            "names of sites cannot be told from times: put them into the heading and the first column, and begin each with a letter".into(),
        ));
    }
    let is_site = |(column, name): &(usize, &str)| {
        *column > 0
            && !name.is_empty()
            && (has_row(name) || rows.iter().any(|row| is_time(row.field(*column))))
    };
    let columns = BTreeMap::from_iter(
        (usize::from(is_left_out)..).zip(heading.fields.iter().map(String::as_str)).filter(is_site),
    );
    distinct(columns.values().map(|name| (heading.number, *name)), "columns")?;
    Ok(columns)
}

/// Refuses two names of one site. They come with the numbers of their lines.
fn distinct<'a>(names: impl Iterator<Item = (usize, &'a str)>, what: &str) -> Result<(), Fault> {
    let mut sites = BTreeSet::new();
    for (line, name) in names {
        if let Some(site) = sites.replace(site_name(name)) {
            return Err((line, format!("{site} has two {what}: remove one")));
        }
    }
    Ok(())
}
