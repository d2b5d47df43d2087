//! Latency of each system by the site of its clients: the median that was measured, and the one that follows from the distances alone.

use std::collections::BTreeMap;

use crate::Cell;
use crate::analysis::rows::{Row, rows};
use crate::format::{
    extras::Extras,
    metrics::{CLIENT_SITE, EXPECTED_P50, LEADER_SITE, P50, P99, SYSTEM},
    numbers::{nanoseconds, or_absent},
};
use crate::tables::layout::{Entry, Layout, number, word};
use crate::tables::metric_table::MetricTable;

/// The rows whose clients have one site, by that site, the fastest systems first.
pub(crate) fn by_site(cells: &[Cell]) -> BTreeMap<&str, Vec<Row<'_>>> {
    let mut sites: BTreeMap<&str, Vec<Row<'_>>> = BTreeMap::new();
    for row in rows(cells) {
        if let Some(site) = row.first.switches.get(CLIENT_SITE.id)
            && Extras::of(row.first).by_site.len() <= 1
        {
            sites.entry(site).or_default().push(row);
        }
    }
    let median = |row: &Row<'_>| row.p50_ns.map_or(f64::INFINITY, |spread| spread.median);
    sites.values_mut().for_each(|rows| rows.sort_by(|a, b| median(a).total_cmp(&median(b))));
    sites
}

/// One row for each site of clients and each system.
pub(crate) fn table(cells: &[Cell]) -> Layout {
    let time = |ns: Option<f64>| number(or_absent(ns, nanoseconds));
    let entries = |site: &str, row: &Row<'_>| -> Vec<Entry> {
        let leader = row.first.leader_site.as_deref().unwrap_or("–");
        vec![
            word(site),
            word(format!("`{}`", row.first.system)),
            word(leader),
            time(row.first.expected_p50_ns.map(|ns| ns as f64)),
            time(row.p50_ns.map(|spread| spread.median)),
            time(row.p99_ns.map(|spread| spread.median)),
        ]
    };
    let sites = by_site(cells);
    let metrics = vec![CLIENT_SITE, SYSTEM, LEADER_SITE, EXPECTED_P50, P50, P99];
    let rows = sites.iter().flat_map(|(site, rows)| rows.iter().map(move |row| entries(site, row))).collect();
    MetricTable::new(metrics, rows, String::new(), sites.values().flatten().map(Row::failed)).layout
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::charts::{regions::draw, sheet::Sheet};
    use crate::testing::cell_of;

    fn cell(system: &str, site: &str, expected_ms: u64) -> Cell {
        let switches = [(CLIENT_SITE.id.to_owned(), site.to_owned())].into();
        let expected_p50_ns = Some(expected_ms * 1_000_000);
        Cell { cell: site.to_owned(), switches, expected_p50_ns, ..cell_of(system, 1, 250.0) }
    }

    #[test]
    fn systems_are_shown_by_the_site_of_their_clients() {
        let cells = [cell("raft", "virginia", 73), cell("raft", "ireland", 147), cell("abd", "ireland", 148)];
        let table = table(&cells);
        let sites: Vec<&str> = table.rows.iter().map(|row| &row[0].value[..]).collect();
        assert_eq!(sites, ["ireland", "ireland", "virginia"]);
        let svg = draw(Sheet::PAGE, &cells).unwrap().unwrap();
        assert!(
            ["clients in ireland", "clients in virginia", "raft", "abd"].iter().all(|it| svg.contains(it))
        );
        assert_eq!(draw(Sheet::PAGE, &cells).unwrap().unwrap(), svg);
        assert_eq!(draw(Sheet::PAGE, &[cell_of("raft", 1, 250.0)]).unwrap(), None);
    }
}
