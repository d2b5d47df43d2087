//! The peak of the replicas' memory over time, with a figure for each cell and system.

use super::{
    axis::{Axis, plain},
    colours,
    plot::{Chart, Figure, Series},
    sheet::Look,
};
use crate::Cell;
use crate::View;
use crate::analysis::rows::Row;
use crate::format::{memory::MemoryReading, numbers::bytes};

pub(crate) fn chart(view: &View<'_>, readings: &[MemoryReading]) -> Chart {
    let rows = if readings.is_empty() { &[] } else { view.rows() };
    let line = |cell: &&Cell| {
        let own = readings.iter().filter(|it| it.key() == cell.key());
        Vec::from_iter(own.map(|it| (it.at_ms as f64 / 1e3, it.memory_peak_bytes as f64)))
    };
    let figure = |row: &Row<'_>| {
        let Cell { system, cell, measure_ms, .. } = row.first;
        let lines = Vec::from_iter(row.cells.iter().map(line).filter(|line| !line.is_empty()));
        (!lines.is_empty()).then(|| {
            let x = Axis::linear("seconds", plain, 0.0..*measure_ms as f64 / 1e3);
            let y = Axis::from_zero("memory", bytes, lines.iter().flatten().map(|point| point.1));
            let look = Look::of(colours([&system[..]].into_iter())[0], 0);
            Figure::new(format!("{system} {cell}"), x, y, vec![Series { lines, ..Series::new("", look) }])
        })
    };
    let key = "peak of the largest replica so far; a line for each round".to_owned();
    Chart { figures: rows.iter().filter_map(figure).collect(), key }
}
