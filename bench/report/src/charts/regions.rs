//! Latency of each system by the site of its clients.

use std::collections::BTreeMap;

use super::{
    bars::{self, Bars},
    names,
    sheet::Sheet,
};
use crate::View;
use crate::analysis::quantity::Quantity;
use crate::analysis::{doubt::Doubt, rows::Row, sites::Sited};
use crate::format::numbers::nanoseconds;
use crate::tables::regions::{by_site, site};

/// A row, its latency, and the one that is expected.
type Bar<'a> = (&'a Row<'a>, Option<f64>, Option<f64>);

/// The chart as SVG, with a part for each site of clients; `None` if the run has no sites. The same run yields the same bytes.
///
/// Like the tables, it has the median of a row whose clients have one site, and the means of a row whose clients have several.
pub(crate) fn draw(sheet: Sheet<'_>, view: &View<'_>) -> Option<String> {
    let (single, several) = (by_site(view), Sited::all(view));
    let mut parts: BTreeMap<String, Vec<Bar<'_>>> = BTreeMap::new();
    for row in &single {
        let bar = (
            row,
            row.range(Quantity::P50).map(|it| it.median),
            row.first.expected_p50_ns.map(|ns| ns as f64),
        );
        parts.entry(format!("p50 of clients in {}; black lines: expected", site(row))).or_default().push(bar);
    }
    for sited in several.iter().filter(|it| it.sites().len() > 1) {
        for (number, at) in sited.sites().iter().enumerate() {
            let until = if at.losses.iter().any(|loss| loss.is_lost) { ", while it is not lost" } else { "" };
            let bar = (&sited.row, sited.at(number, |it| it.mean_ns), None);
            parts
                .entry(format!("mean response time of clients in {}{until}", at.site))
                .or_default()
                .push(bar);
        }
    }
    let length_min = parts.values().flatten().flat_map(|bar| [bar.1, bar.2]).flatten().fold(1.0, f64::max);
    let figure = |(title, mut part): (String, Vec<Bar<'_>>)| {
        part.sort_by_key(|bar| (bar.1.is_none(), bar.1.map(|ns| ns as u64)));
        let named = names::of_rows(&Vec::from_iter(part.iter().map(|bar| bar.0))).into_iter().zip(&part);
        let (bars, crossed_at) = named
            .map(|(name, (row, ns, expected_ns))| {
                (
                    (name + &Doubt::of_figure(Quantity::P50, &row.cells).remark(), Vec::from_iter(*ns)),
                    *expected_ns,
                )
            })
            .unzip();
        Bars { crossed_at, length_min, ..Bars::new(&title, &[], bars, nanoseconds) }
    };
    bars::draw(&Vec::from_iter(parts.into_iter().map(figure)), sheet)
}
