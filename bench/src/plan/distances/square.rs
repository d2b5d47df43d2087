//! A square matrix in CSV, as spreadsheets and scripts save it.
//!
//! Such a matrix is usually measured. So a pair gets the mean of its two directions, and the times within sites are ignored.
//!
//! Commas, semicolons or tabs separate the fields. One direction of a pair may be empty.

use std::collections::{BTreeMap, BTreeSet};

use super::{Distances, check_time, pair, typed_milliseconds};
use crate::plan::scalar::plain_name;

/// The first of these that the heading contains separates the fields.
const SEPARATORS: [u8; 3] = *b"\t;,";
/// Two directions that differ by more than this, and by more than the shorter time, are taken for a mistake.
const DIFFERENCE_MS_MAX: f64 = 10.0;

/// Whether a file is meant as CSV: its first line has separators, and is not TOML.
pub(super) fn is_csv(file: &str, text: &str) -> bool {
    let is_heading = |line: &str| separator(line.trim()).is_some() && !line.contains(['=', '#']);
    !file.ends_with(".toml") && lines(text).next().is_some_and(|(_, line)| is_heading(line))
}

pub(super) fn parse(file: &str, text: &str) -> Result<Distances, String> {
    let at = |line: usize, reason: String| format!("{file}:{line}: {reason}");
    let mut lines = lines(text);
    let (first, heading) = lines.next().unwrap_or_default();
    let separator = separator(heading).unwrap_or(b',');
    let rows: Vec<(usize, Vec<String>)> = lines.map(|(line, row)| (line, fields(row, separator))).collect();
    let mut sites: Vec<String> = fields(heading, separator).iter().map(|name| plain_name(name)).collect();
    // The corner is empty, has a title, or is left out.
    let has_row = |name: &String| rows.iter().any(|(_, row)| plain_name(&row[0]) == *name);
    if sites[0].is_empty() || !has_row(&sites[0]) {
        sites.remove(0);
    }
    if sites.len() < 2 {
        return Err(at(first, "expected the names of at least two sites, such as ,paris,berlin".into()));
    }
    let mut distances = Distances::default();
    for site in &sites {
        if distances.sites.contains(site) {
            return Err(at(first, format!("{site} has two columns: remove one")));
        }
        distances.add(site, site, 0.0).map_err(|reason| at(first, format!("{site:?}: {reason}")))?;
    }
    let mut square = Square { sites, ..Square::default() };
    for (line, row) in &rows {
        square.add_row(row).map_err(|reason| at(*line, reason))?;
    }
    for (site, other, ms) in square.times.values() {
        distances.add(site, other, *ms)?;
    }
    distances.check_complete().map_err(|reason| at(first, reason))?;
    Ok(distances)
}

#[derive(Default)]
struct Square {
    /// The site of each column.
    sites: Vec<String>,
    rows: BTreeSet<String>,
    /// Two sites and the milliseconds between them, by [`pair`].
    times: BTreeMap<String, (String, String, f64)>,
}

impl Square {
    fn add_row(&mut self, row: &[String]) -> Result<(), String> {
        let (site, times) = (plain_name(&row[0]), &row[1..]);
        if !self.sites.contains(&site) {
            return Err(format!("{site:?} has no column: begin each row with a site of the first line"));
        }
        if !self.rows.insert(site.clone()) {
            return Err(format!("{site} has two rows: remove one"));
        }
        if times.len() > self.sites.len() {
            return Err(format!(
                "{site} has {} times, but there are {} sites",
                times.len(),
                self.sites.len()
            ));
        }
        for (other, time) in self.sites.clone().iter().zip(times) {
            if *other != site && !["", "-", "na", "n/a"].contains(&time.to_lowercase().as_str()) {
                self.add(&site, other, time).map_err(|reason| format!("{site} to {other}: {reason}"))?;
            }
        }
        Ok(())
    }

    fn add(&mut self, site: &str, other: &str, time: &str) -> Result<(), String> {
        // Times have no thousands, so a comma begins the fraction.
        let time = time.replace(',', ".");
        let ms = time.parse::<f64>().or_else(|_| typed_milliseconds(&time))?;
        check_time(ms)?;
        let back = self.times.get(&pair(site, other)).map_or(ms, |(_, _, back)| *back);
        if (ms - back).abs() > ms.min(back).max(DIFFERENCE_MS_MAX) {
            return Err(format!(
                "it is {ms} ms, but {back} ms the other way: correct one, or leave it empty"
            ));
        }
        self.times.insert(pair(site, other), (site.to_owned(), other.to_owned(), f64::midpoint(ms, back)));
        Ok(())
    }
}

/// The lines with content, and their numbers. Excel names its separator in a line such as `sep=;`.
fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    (1..).zip(text.lines()).filter(|(_, line)| {
        line.contains(char::is_alphanumeric) && !line.starts_with('#') && !line.starts_with("sep=")
    })
}

fn separator(heading: &str) -> Option<u8> {
    SEPARATORS.into_iter().find(|separator| heading.as_bytes().contains(separator))
}

/// The fields of a line without the empty ones at its end; at least one.
fn fields(line: &str, separator: u8) -> Vec<String> {
    let mut is_quoted = false;
    let fields = line.split(|c: char| {
        is_quoted ^= c == '"';
        c == char::from(separator) && !is_quoted
    });
    let mut fields: Vec<String> = fields.map(|field| field.replace('"', "").trim().to_owned()).collect();
    let last = fields.iter().rposition(|field| !field.is_empty()).unwrap_or(0);
    fields.truncate(last + 1);
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_forms_of_csv_give_the_same_matrix() {
        let expected = Distances::parse("m.toml", "new-york = { oslo = 90.5 }");
        for text in [
            ",New York,Oslo\nNew York,0,90.5\nOslo,90.5,0\n",
            "sep=;\r\nfrom/to;New York;Oslo;\r\nOslo;90,5;-;\r\nNew York;;;\r\n;;;\r\n",
            "\"New York\",\"Oslo\"\n\"New York\",NA,\"90,5\"\n",
            "# pings\n\tnew_york\toslo\nnew_york\t0.3\t90 ms\noslo\t91ms\t0.2\n",
        ] {
            assert_eq!(Distances::parse("m.csv", text), expected, "{text}");
        }
    }

    #[test]
    fn errors_name_the_file_and_the_line() {
        for (text, start) in [
            (",a", "m.csv:1: expected the names of at least two sites"),
            (",a,a", "m.csv:1: a has two columns"),
            (",a,b+c", "m.csv:1: \"b+c\": names of sites may contain"),
            (",a,b,c\na,0,1,2", "m.csv:1: the time from b to c is missing"),
            (",a,b\n\nc,0,1", "m.csv:3: \"c\" has no column"),
            (",a,b\na,0,1\na,0,1", "m.csv:3: a has two rows"),
            (",a,b\na,0,1,5", "m.csv:2: a has 3 times, but there are 2 sites"),
            (",a,b\na,0,far", "m.csv:2: a to b: "),
            (",a,b\na,0,-1", "m.csv:2: a to b: the time must be 0 to 1000 ms"),
            (",a,b\na,0,20\nb,200,0", "m.csv:3: b to a: it is 200 ms, but 20 ms the other way"),
        ] {
            let error = Distances::parse("m.csv", text).expect_err(text);
            assert!(error.starts_with(start), "{text}: {error}");
        }
    }
}
