//! The causes of long tails, in words.

use std::collections::BTreeMap;

use crate::Cell;
use crate::View;
use crate::analysis::{doubt::Doubt, quantity::Quantity};
use crate::format::{numbers::nanoseconds, tail::Cause};

/// A p99 of at least so many medians gets a sentence.
const FAR_ABOVE: u64 = 4;
/// Least share of stolen time that a sentence mentions.
const STOLEN_SHARE_MIN: f64 = 0.01;

/// The rounds of each cell and system that have a tail, in the order of tables.
pub(crate) fn rounds<'a>(view: &View<'a>) -> Vec<Vec<&'a Cell>> {
    let mut groups: BTreeMap<_, Vec<&Cell>> = BTreeMap::new();
    for cell in view.cells().filter(|cell| cell.tail.is_some()) {
        groups.entry((cell.order(), &cell.system)).or_default().push(cell);
    }
    groups.into_values().collect()
}

/// A sentence for each row of a table whose p99 is far above its median, one on each line. It is about the round with the median p99.
/// Closed loops have none: their tables show no latency.
pub(crate) fn sentences(view: &View<'_>) -> String {
    let sentence = |(cell, causes): (&Cell, String)| {
        let p99 =
            nanoseconds(cell.response_ns.p99? as f64) + &Doubt::of_figure(Quantity::P99, &[cell]).remark();
        Some(format!("{} {}: p99 {p99}: {causes}\n", cell.system, cell.cell))
    };
    rounds(view).into_iter().filter_map(causes).filter_map(sentence).collect()
}

/// The round with the median p99, and the causes of that p99 in words, if it is far above the median of an open loop.
pub(crate) fn causes(mut rounds: Vec<&Cell>) -> Option<(&Cell, String)> {
    rounds.sort_by_key(|cell| cell.response_ns.p99);
    let cell = rounds[rounds.len() / 2];
    let (p50, p99) = cell.response_ns.p50.zip(cell.response_ns.p99)?;
    let ranked = cell.tail?.shares.ranked();
    let percent = |(cause, share): (Cause, f64)| (100.0 * share, Cause::ALL[cause as usize].1);
    let [(first, what), (second, what_else)] = [ranked[0], ranked[1]].map(percent);
    let rest = if first < 60.0 { format!(", {second:.0} % {what_else}") } else { String::new() };
    let is_withheld = |share: &f64| ranked[0].0 == Cause::Processor && *share >= STOLEN_SHARE_MIN;
    let stolen = cell.interference.stolen_share.filter(is_withheld);
    let stolen = stolen.map(|share| format!("; CPU steal was {:.0} %", 100.0 * share));
    let words = format!("{first:.0} % of it {what}{rest}{}", stolen.unwrap_or_default());
    (p99 >= FAR_ABOVE * p50 && !cell.is_closed_loop()).then_some((cell, words))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::tail::{Shares, Tail};
    use crate::testing::{searched, tail};

    #[test]
    fn only_a_p99_far_above_the_median_gets_a_sentence() {
        let row = |p99_ms, times_ns| Cell {
            tail: Some(Tail { shares: Shares::of(times_ns), ..tail() }),
            ..searched(1_000.0, p99_ms)
        };
        let rounds = [row(90, [0, 1, 0, 0, 0, 0, 0, 0]), row(35, [82, 8, 10, 0, 0, 0, 0, 0]), row(2, [1; 8])];
        assert_eq!(
            sentences(&View::of(&rounds)),
            "raft capacity/load=open:1000: p99 35 ms: 82 % of it in journal syncs\n"
        );
        let divided = sentences(&View::of(&[row(35, [40, 0, 0, 50, 0, 0, 10, 0])]));
        assert!(divided.ends_with("50 % of it in snapshots, 40 % in journal syncs\n"), "{divided}");
        let mut even = row(1, [1; 8]);
        even.response_ns.p50 = Some(300_000);
        assert_eq!(sentences(&View::of(&[even])), "");
    }
}
