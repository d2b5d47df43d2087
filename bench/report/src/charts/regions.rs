//! Latency of each system by the site of its clients.

use super::{
    ChartError,
    bars::{self, Bars},
    sheet::Sheet,
};
use crate::{Cell, analysis::rows::Row, format::numbers::nanoseconds, tables::regions::by_site};

/// The chart as SVG, with a part for each site of clients; `None` if the run has no sites. The same run yields the same bytes.
pub(crate) fn draw(sheet: Sheet<'_>, cells: &[Cell]) -> Result<Option<String>, ChartError> {
    let sites = by_site(cells);
    let measured_ns = |row: &Row<'_>| row.p50_ns.map_or(0.0, |spread| spread.median);
    let expected_ns = |row: &Row<'_>| row.first.expected_p50_ns.map(|ns| ns as f64);
    let all = sites.values().flatten().flat_map(|row| [Some(measured_ns(row)), expected_ns(row)]);
    let length_min = all.flatten().fold(1.0, f64::max);
    let figure = |(site, rows): (&&str, &Vec<Row<'_>>)| {
        let title = format!("p50 of clients in {site}; black lines: expected");
        let bars = rows.iter().map(|row| (row.first.system.clone(), vec![measured_ns(row)])).collect();
        let crossed_at = rows.iter().map(expected_ns).collect();
        Bars { crossed_at, length_min, ..Bars::new(&title, &[], bars, nanoseconds) }
    };
    bars::draw(&Vec::from_iter(sites.iter().map(figure)), sheet)
}
