//! The slowest request over time, with slow syncs, snapshots and elections marked. The rounds of a row follow each other.

use super::{
    COLOURS, Colour,
    axis::{Axis, plain},
    colours,
    plot::{Chart, Figure, Mark, Series},
    sheet::Look,
};
use crate::View;
use crate::format::{
    course::{Course, MarkKind},
    numbers::nanoseconds,
};
use crate::{Cell, analysis::causes::rounds};

const BETWEEN_ROUNDS: Colour = Colour(150, 150, 150);
/// The marks, and their names in the key. A mark is as high as its replica was stalled.
const MARKS: [(MarkKind, &str, Colour); 3] = [
    (MarkKind::Sync, "slow sync, at its length", Colour::BLACK),
    (MarkKind::Snapshot, "snapshot, at its length", COLOURS[11]),
    (MarkKind::Election, "election", Colour::RED),
];

/// The rounds of one cell and system.
type Rounds<'a> = Vec<(&'a Cell, &'a Course)>;

pub(super) fn chart(view: &View<'_>, courses: &[Course]) -> Chart {
    let course = |cell: &Cell| courses.iter().find(|course| course.key() == cell.key());
    let figures: Vec<Rounds<'_>> = rounds(view)
        .into_iter()
        .map(|rounds| rounds.into_iter().filter_map(|cell| Some((cell, course(cell)?))).collect())
        .filter(|rounds: &Rounds<'_>| !rounds.is_empty())
        .collect();
    Chart { figures: figures.iter().map(figure).collect(), key: "a grey line begins each round".to_owned() }
}

fn figure(rounds: &Rounds<'_>) -> Figure {
    let Cell { system, cell, measure_ms, .. } = rounds[0].0;
    let window_s = *measure_ms as f64 / 1e3;
    let courses =
        || rounds.iter().zip(0..).map(|((_, course), number)| (window_s * f64::from(number), course));
    let line = |(start_s, Course { slowest_us, .. }): (f64, &&Course)| {
        let part_s = window_s / slowest_us.len() as f64;
        let parts = slowest_us.iter().enumerate().filter(|(_, us)| **us > 0);
        parts.map(|(part, us)| (start_s + (part as f64 + 0.5) * part_s, *us as f64 * 1e3)).collect()
    };
    let starts = courses().map(|(start_s, _)| vec![(start_s, 0.0), (start_s, f64::MAX)]).collect();
    let look = Look::thin(colours([&system[..]].into_iter())[0]);
    let mut series = vec![
        Series::guide(BETWEEN_ROUNDS, starts),
        Series { lines: courses().map(line).collect(), ..Series::new("", look) },
    ];
    for (shape, (kind, name, colour)) in MARKS.into_iter().enumerate() {
        let marks = courses().flat_map(|(start_s, course)| {
            course.marks.iter().filter(move |mark| mark.kind == kind).map(move |mark| {
                let at = (start_s + mark.at_us as f64 / 1e6, mark.length_us as f64 * 1e3);
                Mark { at, radius: 3, is_hollow: false }
            })
        });
        series.push(Series { marks: marks.collect(), ..Series::new(name, Look::of(colour, shape)) });
    }
    series.retain(|series| !series.lines.is_empty() || !series.marks.is_empty());
    let marks = series.iter().flat_map(|series| &series.marks).map(|mark| mark.at.1);
    let y = Axis::logarithmic(
        "slowest request",
        nanoseconds,
        series[1].lines.iter().flatten().map(|it| it.1).chain(marks),
    );
    let x = Axis::linear("seconds", plain, 0.0..window_s * rounds.len() as f64);
    Figure::new(format!("{system} {cell}"), x, y, series)
}
