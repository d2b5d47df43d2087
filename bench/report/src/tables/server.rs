//! What the members of a product reported about themselves, as a table.

use crate::Cell;
use crate::View;
use crate::analysis::{capacity::Capacity, objective::Objective, quantity::Section, rows::Row};
use crate::format::{
    metrics::{CELL, COMMIT_P99, OPERATIONS, SERVER_CORES, SYNC_P99, SYNCING_SHARE},
    numbers::nanoseconds,
};
use crate::tables::{
    builder::{Table, bare, legend},
    layout::{Layout, word},
};

/// The highest 99th percentiles of a sync and of a commit that etcd's FAQ accepts from a disk.
const SYNC_P99_NS_MAX: f64 = 10e6;
const COMMIT_P99_NS_MAX: f64 = 25e6;
/// Share of the time in syncs from which a member syncs back to back.
const SYNCING_SHARE_HIGH: f64 = 0.7;

/// The table, with a sentence on the row with the highest load; `None` if no row has such figures.
pub(crate) fn layout(view: &View<'_>) -> Option<Layout> {
    Some(examine(view)?.0)
}

/// That sentence alone.
pub(super) fn sentence(view: &View<'_>) -> Option<String> {
    Some(examine(view)?.1)
}

/// The measurements of one rate of a search are one row, and the sentence is on the first rate beyond the capacity.
fn examine(view: &View<'_>) -> Option<(Layout, String)> {
    let first_failed = |it: &Capacity<'_>| it.first_failed()?.offered_per_s;
    let limit_per_s =
        view.capacities().iter().filter_map(first_failed).reduce(f64::max).unwrap_or(f64::INFINITY);
    let with_figures = view.cells().filter(|cell| cell.server.is_some());
    let by_rate = |cell: &Cell| match Objective::of(cell) {
        Some(_) if cell.fault_schedule.is_some() => None,
        Some(_) => Some(Cell { cell: format!("{}/{}", cell.series()?, cell.load), ..cell.clone() }),
        None => Some(cell.clone()),
    };
    let named: Vec<Cell> = with_figures.filter_map(by_rate).collect();
    let view = &View::of(&named);
    let rows = view.rows();
    let load = |row: &&Row<'_>| row.first.offered_per_s.or(row.first.throughput_per_s).unwrap_or(0.0);
    let highest = rows
        .iter()
        .filter(|row| load(row) <= limit_per_s)
        .max_by(|a, b| load(a).total_cmp(&load(b)))
        .or(rows.first())?;
    let table = Table::of(rows)
        .column(CELL, |it| it.marked(word(&it.first.cell)))
        .column(OPERATIONS, |it| it.bare(OPERATIONS))
        .figures(view.columns(Section::Server), |it, figure| bare(figure, &it.cells));
    let (system, reading, marks) = (&highest.first.system, reading(highest), legend(view.cells()));
    let caption = format!("From the /metrics of {system}, the highest of any member. {reading}{marks}");
    Some((table.layout(caption), format!("From the /metrics of {system}: {reading}")))
}

/// What the figures of a row say about the limit of its cluster.
fn reading(row: &Row<'_>) -> String {
    let disk = of_disk(row);
    let cores = row.value(SERVER_CORES).map(|cores| format!("; the busiest member uses {cores:.2} cores"));
    format!("With {}{}, {disk}{}.", row.first.load, row.doubt().remark(), cores.unwrap_or_default())
}

/// The disk has room only if both percentiles are known to keep their limits.
fn of_disk(row: &Row<'_>) -> String {
    const ASKED: &str = "slower than etcd asks for, which is a p99 of 10 ms for syncs and 25 ms for commits";
    let bounds = [
        ("syncs", row.value(SYNC_P99), SYNC_P99_NS_MAX),
        ("commits", row.value(COMMIT_P99), COMMIT_P99_NS_MAX),
    ];
    // A p99 lies above half of the end of its bucket.
    if bounds.iter().any(|(_, end, max)| end.is_some_and(|end| end / 2.0 >= *max)) {
        return format!("the disk is {ASKED}");
    }
    let open = Vec::from_iter(bounds.iter().filter_map(|&(name, end, max)| match end {
        None => Some(format!("{name}: unknown")),
        Some(end) => {
            (end > max).then(|| format!("{name}: {} to {}", nanoseconds(end / 2.0), nanoseconds(end)))
        }
    }));
    let open = (!open.is_empty()).then(|| format!("may be {ASKED} ({})", open.join(", ")));
    let syncing = row.value(SYNCING_SHARE).unwrap_or(0.0);
    let queue = format!("a member syncs {} of the time, so writes queue for the disk", percent(syncing));
    match (syncing >= SYNCING_SHARE_HIGH, open) {
        (true, None) => queue,
        (true, Some(open)) => format!("{queue}, and it {open}"),
        (false, Some(open)) => format!("the disk {open}"),
        (false, None) => {
            format!("no member syncs more than {} of the time, so the disk has room", percent(syncing))
        }
    }
}

fn percent(share: f64) -> String {
    format!("{:.0} %", 100.0 * share)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::cell::Server;
    use crate::testing::{cell_of, searched};

    #[test]
    fn the_caption_says_whether_the_disk_is_the_limit() {
        let caption = |sync_p99_ms: u64, commit_p99_ms: u64, syncing_ms: u64| {
            let mut cell = Cell { measure_ms: 1000, ..cell_of("etcd", 1, 500.0) };
            let [sync_p99_ns, commit_p99_ns, syncing_ns, cpu_ns] =
                [sync_p99_ms, commit_p99_ms, syncing_ms, 1500].map(|ms| Some(ms * 1_000_000));
            let server = Some(Server { sync_p99_ns, commit_p99_ns, syncing_ns, cpu_ns, ..Server::default() });
            cell.server = server;
            layout(&View::of(&[cell, cell_of("raft", 1, 900.0)])).unwrap().caption
        };
        assert!(
            caption(8, 16, 200)
                .ends_with("20 % of the time, so the disk has room; the busiest member uses 1.50 cores.")
        );
        for (said, part) in [
            (caption(8, 16, 900), "writes queue for the disk;"),
            (caption(16, 16, 900), "writes queue for the disk, and it may be slower"),
            (caption(32, 16, 200), "the disk is slower"),
            (caption(8, 64, 200), "the disk is slower"),
            (caption(16, 16, 200), "the disk may be slower"),
            (caption(8, 32, 200), "(commits: 16 ms to 32 ms)"),
        ] {
            assert!(said.contains(part) && !said.contains("has room"), "{said}");
        }
        assert_eq!(layout(&View::of(&[cell_of("raft", 1, 900.0)])), None);
    }

    #[test]
    fn each_time_is_a_share_of_its_own_window() {
        let cells = [4_000, 30_000, 30_000].map(|measure_ms| {
            let mut cell = Cell { measure_ms, ..searched(1_000.0, 1) };
            let half = Some(measure_ms * 500_000);
            let server = Some(Server { syncing_ns: half, cpu_ns: half, ..Server::default() });
            cell.server = server;
            cell
        });
        let row = layout(&View::of(&cells)).unwrap().rows.remove(0);
        assert_eq!([&row[2].value, &row[3].value], ["50 %", "0.50"]);
    }

    #[test]
    fn a_search_is_read_at_the_first_rate_that_failed() {
        let mut cells = [searched(1_000.0, 1), searched(2_000.0, 90), searched(8_000.0, 900)];
        for cell in &mut cells {
            cell.server = Some(Server { cpu_ns: Some(1), ..Server::default() });
        }
        let caption = layout(&View::of(&cells)).unwrap().caption;
        assert!(caption.contains(&format!("With {}", cells[1].load)), "{caption}");
    }
}
