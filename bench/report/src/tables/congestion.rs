//! The sentence that names the rows that a congestion window limits.

use crate::Cell;
use crate::View;
use crate::format::congestion::limiting_share;

/// Most rows that the sentence names.
const ROWS_MAX: usize = 3;

/// The sentence, after a space; empty unless a row was limited in at least half of its rounds.
pub(super) fn sentence(view: &View<'_>) -> String {
    let (lines, mut names) = (view.fixed(), Vec::new());
    let has_one_cell = lines.iter().all(|line| line.first.cell == lines[0].first.cell);
    for line in lines {
        let limited = line.cells.iter().filter(|cell| limiting_share(cell).is_some()).count();
        if 2 * limited >= line.cells.len() {
            let Cell { system, cell, .. } = line.first;
            names.push(if has_one_cell { system.clone() } else { format!("{system} in {cell}") });
        }
    }
    if names.is_empty() {
        return String::new();
    }
    if names.len() > ROWS_MAX {
        let others = names.split_off(ROWS_MAX - 1);
        names.push(format!("{} more rows", others.len()));
    }
    format!(" QUIC's congestion window limits {}.", names.join(" and "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::prediction::{Bottleneck, Prediction, Resource};
    use crate::testing::cell_of;

    fn row(system: &str, share: f64, prediction: Option<Prediction>) -> Cell {
        let mut cell = cell_of(system, 1, 900.0);
        cell.congested_share = Some(share);
        cell.prediction = prediction;
        cell
    }

    #[test]
    fn only_rows_whose_windows_were_often_full_are_named() {
        let cells = [row("abd", 0.02, None), row("raft", 0.8, None), cell_of("etcd", 1, 900.0)];
        assert_eq!(sentence(&View::of(&cells)), " QUIC's congestion window limits raft.");
        assert_eq!(sentence(&View::of(&cells[..1])), "");
    }

    #[test]
    fn a_full_link_is_not_blamed_on_the_window() {
        let (resource, sentence_of_link) = (Resource::Link, String::new());
        let link = Bottleneck {
            resource,
            replica: None,
            share: 1.0,
            is_saturated: true,
            sentence: sentence_of_link,
        };
        let prediction = Prediction { bottleneck: Some(link), ..Prediction::default() };
        assert_eq!(sentence(&View::of(&[row("raft", 0.8, Some(prediction))])), "");
    }
}
