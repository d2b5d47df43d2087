//! Latency of each system by the site of its clients, as a table and as a chart: the median that was measured, and the one that
//! follows from the distances alone.

use std::collections::BTreeMap;

use plotters::{coord::Shift, prelude::*};

use crate::{
    Cell,
    charts::{COLOURS, ChartError, FONT, Failure, svg},
    layout::{Entry, Layout, number, word},
    metrics::{CLIENT_SITE, EXPECTED_P50, LEADER_SITE, P50, P99, SYSTEM, headings},
    numbers::{nanoseconds, or_absent},
    rows::{Row, rows},
};

/// Size of the chart for one site of clients, in pixels.
const WIDTH: u32 = 480;
const HEIGHT: u32 = 300;

/// The rows by the site of their clients, the fastest systems first.
fn by_site(cells: &[Cell]) -> BTreeMap<&str, Vec<Row<'_>>> {
    let mut sites: BTreeMap<&str, Vec<Row<'_>>> = BTreeMap::new();
    for row in rows(cells) {
        if let Some(site) = row.first.switches.get(CLIENT_SITE.id) {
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
    Layout {
        headings: headings([CLIENT_SITE, SYSTEM, LEADER_SITE, EXPECTED_P50, P50, P99]),
        rows: sites.iter().flat_map(|(site, rows)| rows.iter().map(move |row| entries(site, row))).collect(),
        caption: String::new(),
    }
    .with_failures(sites.values().flatten().map(Row::failed))
}

/// The chart as SVG, with a part for each site of clients; `None` if the run has no sites. The same run yields the same bytes.
pub(crate) fn draw(cells: &[Cell]) -> Result<Option<String>, ChartError> {
    let sites = by_site(cells);
    let Ok(parts @ 1..) = u32::try_from(sites.len()) else { return Ok(None) };
    svg((WIDTH * parts, HEIGHT), |root| draw_sites(root, &sites)).map(Some)
}

fn draw_sites(
    root: &DrawingArea<SVGBackend<'_>, Shift>,
    sites: &BTreeMap<&str, Vec<Row<'_>>>,
) -> Result<(), Failure> {
    let slowest = sites.values().flatten().map(|row| measured_ms(row).max(expected_ms(row).unwrap_or(0.0)));
    let top = slowest.fold(1.0, f64::max) * 1.05;
    for ((site, rows), area) in sites.iter().zip(root.split_evenly((1, sites.len()))) {
        draw_site(&area, site, rows, top)?;
    }
    Ok(())
}

/// A bar for each system, and a line across it at the expected latency.
fn draw_site(
    area: &DrawingArea<SVGBackend<'_>, Shift>,
    site: &str,
    rows: &[Row<'_>],
    top: f64,
) -> Result<(), Failure> {
    let mut builder = ChartBuilder::on(area);
    builder.margin(10).x_label_area_size(36).y_label_area_size(90);
    builder.caption(format!("clients in {site}"), (FONT, 18));
    let mut chart = builder.build_cartesian_2d(0.0..top, (0..rows.len() - 1).into_segmented())?;
    let name = |place: &SegmentValue<usize>| match place {
        SegmentValue::CenterOf(place) if *place < rows.len() => rows[*place].first.system.clone(),
        _ => String::new(),
    };
    chart
        .configure_mesh()
        .disable_y_mesh()
        .light_line_style(TRANSPARENT)
        .bold_line_style(BLACK.mix(0.12))
        .x_desc("p50 in ms; black lines: expected")
        .x_label_formatter(&|ms| format!("{ms:.0}"))
        .y_labels(rows.len())
        .y_label_formatter(&name)
        .label_style((FONT, 13))
        .draw()?;
    let bars = rows.iter().enumerate().map(|(place, row)| {
        let corners = [(0.0, SegmentValue::Exact(place)), (measured_ms(row), SegmentValue::Exact(place + 1))];
        let mut bar = Rectangle::new(corners, COLOURS[0].mix(0.6).filled());
        bar.set_margin(4, 4, 0, 0);
        bar
    });
    chart.draw_series(bars)?;
    let lines = rows.iter().enumerate().filter_map(|(place, row)| {
        let ms = expected_ms(row)?;
        let ends = [(ms, SegmentValue::Exact(place)), (ms, SegmentValue::Exact(place + 1))];
        Some(PathElement::new(ends, BLACK.stroke_width(2)))
    });
    chart.draw_series(lines).map(drop)
}

fn measured_ms(row: &Row<'_>) -> f64 {
    row.p50_ns.map_or(0.0, |spread| spread.median / 1e6)
}

fn expected_ms(row: &Row<'_>) -> Option<f64> {
    row.first.expected_p50_ns.map(|ns| ns as f64 / 1e6)
}

#[cfg(test)]
mod tests {
    use super::*;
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
        let svg = draw(&cells).unwrap().unwrap();
        assert!(
            ["clients in ireland", "clients in virginia", "raft", "abd"].iter().all(|it| svg.contains(it))
        );
        assert_eq!(draw(&cells).unwrap().unwrap(), svg);
        assert_eq!(draw(&[cell_of("raft", 1, 250.0)]).unwrap(), None);
    }
}
