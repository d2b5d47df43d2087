//! The share of stale reads over the time since the key's last write. The same run yields the same bytes.

use super::{
    axis::Axis,
    lines::{self, Line, POINTS_MIN, Point},
    plot::Chart,
};
use crate::Freshness;
use crate::View;
use crate::analysis::rows::Row;
use crate::format::numbers::percent;

/// Where the axis ends at the latest: a logarithmic scale has no zero.
const SHARE_MIN: f64 = 1e-5;
/// Reads the share of fresh reads of an age.
type FreshShare = fn(&Freshness) -> Option<f64>;
/// The share of fresh reads up to each time since the last write, in ms. The last time stands for all later ones.
const FRESH: [(f64, FreshShare); 6] = [
    (1.0, |fresh| fresh.below_1ms),
    (2.0, |fresh| fresh.below_2ms),
    (5.0, |fresh| fresh.below_5ms),
    (10.0, |fresh| fresh.below_10ms),
    (50.0, |fresh| fresh.below_50ms),
    (100.0, |fresh| fresh.later),
];

pub(crate) fn chart(view: &View<'_>) -> Chart {
    let rows = view.fixed();
    let lines = rows.iter().filter(|it| it.is_eventual() && it.first.fault_schedule.is_none()).map(line);
    let lines: Vec<Line<'_>> = lines.filter(|line| line.points.len() >= POINTS_MIN).collect();
    let time = |ms: f64| if ms > 50.0 { "later".to_owned() } else { format!("{ms:.0} ms") };
    let title = "time since the last write of the key was answered, at most";
    let x = Axis::logarithmic(title, time, lines::xs(&lines)).labelled_at(FRESH.iter().map(|(ms, _)| *ms));
    let y = Axis::logarithmic("stale reads", percent, lines::ys(&lines).map(|share| share.max(SHARE_MIN)));
    lines::chart(&[(lines, y)], &x, None)
}

fn line<'a>(row: &Row<'a>) -> Line<'a> {
    let point = |(ms, fresh): &(f64, FreshShare)| {
        Point::of(*ms, &row.cells, |cell| Some(1.0 - fresh(&cell.freshness)?))
    };
    let points = FRESH.iter().filter_map(point).collect();
    Line {
        system: &row.first.system,
        cell: row.first.cell.clone(),
        place: row.first.place.clone(),
        points,
        ..Line::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::testing::cell_of;

    fn draw(cells: &[Cell]) -> Option<String> {
        chart(&View::of(cells)).draw(crate::charts::sheet::Sheet::PAGE)
    }

    #[test]
    fn only_systems_whose_reads_may_be_stale_are_drawn() {
        let mut cell = cell_of("dynamo", 1, 1_000.0);
        assert!(draw(&[cell.clone()]).is_none());
        cell.freshness.promise = Some("eventual".into());
        (cell.freshness.below_1ms, cell.freshness.later) = (Some(0.9), Some(1.0));
        let chart = draw(&[cell, cell_of("raft", 1, 1_000.0)]).unwrap();
        assert!(chart.contains("dynamo") && chart.contains("10.000 %") && !chart.contains("raft"), "{chart}");
    }
}
