//! Sampled operations over time, as in Jepsen: the shape of a mark is the kind of its operation, and faults are shaded.

use super::{
    COLOURS, Colour,
    axis::{Axis, plain},
    plot::{Chart, Figure, Mark, Series},
    recovery::spans,
    sheet::Look,
};
use crate::Cell;
use crate::View;
use crate::format::{
    numbers::nanoseconds,
    operations::{Outcome, Sample, Sampled},
};

/// Most rows of a chart. Those with faults or failures come first.
const ROWS_MAX: usize = 12;
/// The colours of answered operations by kind. Neighbours differ in grey, too.
const KINDS: [Colour; 4] = [Colour(125, 180, 225), Colour(25, 95, 45), COLOURS[3], COLOURS[4]];

pub(super) fn chart(view: &View<'_>, samples: &[Sample]) -> Chart {
    let with_row = |sample| Some((view.cells().find(|cell| cell.key() == Sample::key(sample))?, sample));
    let mut rows: Vec<(&Cell, &Sample)> = samples.iter().filter_map(with_row).collect();
    rows.sort_by_key(|(cell, _)| (cell.faults.is_empty() && cell.failed() == 0, cell.round, cell.key()));
    rows.truncate(ROWS_MAX);
    let has_cells = rows.iter().any(|(cell, _)| cell.cell != rows[0].0.cell);
    let key = "a sample, with the slowest operation of each moment; at the top: no answer".to_owned();
    Chart { figures: rows.into_iter().map(|(cell, sample)| figure(cell, sample, has_cells)).collect(), key }
}

fn figure(cell: &Cell, sample: &Sample, names_cell: bool) -> Figure {
    let shaded = spans([cell].into_iter());
    let name = if names_cell { format!(" {}", cell.cell) } else { String::new() };
    let title = format!("{}{name}, round {}", cell.system, cell.round);
    let known =
        sample.operations.iter().flat_map(|it| it.took_us.iter().flatten()).map(|us| *us as f64 * 1e3);
    let y = Axis::logarithmic("from send to answer", nanoseconds, known);
    let x = Axis::linear("seconds", plain, 0.0..cell.measure_ms as f64 / 1e3);
    Figure { shaded, ..Figure::new(title, x, y, sample.operations.iter().map(series).collect()) }
}

fn series(Sampled { kind, outcome, at_us, took_us }: &Sampled) -> Series {
    let (words, colour, radius, is_hollow) = match outcome {
        Outcome::Ok => ("", KINDS[*kind as usize], 2, false),
        Outcome::Mismatch => (", mismatch", KINDS[*kind as usize], 3, true),
        Outcome::Failed => (", failed", COLOURS[1], 4, true),
        Outcome::Unknown => (", no answer", Colour::BLACK, 3, false),
    };
    let mark = |(at_us, took_us): (&u64, &Option<u64>)| {
        let at = (*at_us as f64 / 1e6, took_us.map_or(f64::MAX, |us| us as f64 * 1e3));
        Mark { at, radius, is_hollow }
    };
    let series = Series::new(format!("{}{words}", kind.name()), Look::of(colour, *kind as usize));
    Series { marks: at_us.iter().zip(took_us).map(mark).collect(), ..series }
}
