//! The rows whose clients have one site.

use crate::View;
use crate::analysis::rows::Row;
use crate::analysis::rows::rows;
use crate::format::metrics::CLIENT_SITE;

/// The rows whose clients have one site, by that site, the fastest systems first.
pub(crate) fn by_site<'a>(view: &View<'a>) -> Vec<Row<'a>> {
    let mut lines = rows(view.cells().filter(|cell| cell.switches.contains_key(CLIENT_SITE.id)));
    lines.retain(|it| it.cells[0].by_site.len() <= 1);
    let median = |it: &Row<'_>| it.ranked_p50().map_or(f64::INFINITY, |spread| spread.median);
    lines.sort_by(|a, b| site(a).cmp(site(b)).then(median(a).total_cmp(&median(b))));
    lines
}

pub(crate) fn site<'a>(line: &Row<'a>) -> &'a str {
    &line.first.switches[CLIENT_SITE.id]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::charts::{regions::draw, sheet::Sheet};
    use crate::testing::cell_of;

    fn cell(system: &str, site: &str, expected_ms: u64) -> Cell {
        let switches = [(CLIENT_SITE.id.to_owned(), site.to_owned())].into();
        let expected_p50_ns = Some(expected_ms * 1_000_000);
        Cell { switches, expected_p50_ns, ..cell_of(system, 1, 250.0) }.named(site)
    }

    #[test]
    fn systems_are_shown_by_the_site_of_their_clients() {
        let cells = [cell("raft", "virginia", 73), cell("raft", "ireland", 147), cell("abd", "ireland", 148)];
        assert_eq!(
            Vec::from_iter(by_site(&View::of(&cells)).iter().map(site)),
            ["ireland", "ireland", "virginia"]
        );
        let svg = draw(Sheet::PAGE, &View::of(&cells)).unwrap();
        assert!(
            ["clients in ireland", "clients in virginia", "raft", "abd"].iter().all(|it| svg.contains(it))
        );
        assert_eq!(draw(Sheet::PAGE, &View::of(&cells)).unwrap(), svg);
        assert_eq!(draw(Sheet::PAGE, &View::of(&[cell_of("raft", 1, 250.0)])), None);
    }
}
