//! Latency of each system by the site of its clients: the median that was measured, and the one that follows from the distances alone.

use crate::Cell;
use crate::analysis::view::Line;
use crate::format::{
    metrics::{CLIENT_SITE, EXPECTED_P50, LEADER_SITE, P50, P99, SYSTEM},
    numbers::ABSENT,
};
use crate::tables::builder::Table;
use crate::tables::layout::{Layout, word};

/// The rows whose clients have one site, by that site, the fastest systems first.
pub(crate) fn by_site(cells: &[Cell]) -> Vec<Line<'_>> {
    let mut lines = Line::all(cells.iter().filter(|cell| cell.switches.contains_key(CLIENT_SITE.id)));
    lines.retain(|it| it.rounds[0].extras.by_site.len() <= 1);
    let median = |it: &Line<'_>| it.p50_ns.map_or(f64::INFINITY, |spread| spread.median);
    lines.sort_by(|a, b| site(a).cmp(site(b)).then(median(a).total_cmp(&median(b))));
    lines
}

pub(crate) fn site<'a>(line: &Line<'a>) -> &'a str {
    &line.first.switches[CLIENT_SITE.id]
}

/// One row for each site of clients and each system.
pub(crate) fn table(cells: &[Cell]) -> Layout {
    let lines = by_site(cells);
    let mut table = Table::of(&lines)
        .column(CLIENT_SITE, |it| word(site(it)))
        .column(SYSTEM, |it| word(format!("`{}`", it.first.system)))
        .column(LEADER_SITE, |it| word(it.first.leader_site.as_deref().unwrap_or(ABSENT)));
    for metric in [EXPECTED_P50, P50, P99] {
        table = table.column(metric, |it| it.bare(metric));
    }
    table.failures(|it| it.failed()).layout(String::new())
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
        assert_eq!(table.column(0), ["ireland", "ireland", "virginia"]);
        let svg = draw(Sheet::PAGE, &cells).unwrap();
        assert!(
            ["clients in ireland", "clients in virginia", "raft", "abd"].iter().all(|it| svg.contains(it))
        );
        assert_eq!(draw(Sheet::PAGE, &cells).unwrap(), svg);
        assert_eq!(draw(Sheet::PAGE, &[cell_of("raft", 1, 250.0)]), None);
    }
}
