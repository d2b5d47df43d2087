//! Latency over the choice of keys, beside the share of writes that a protocol commits on its fast path.

use crate::View;
use crate::analysis::{quantity::Quantity, rows::Row};
use crate::format::metrics::{KEY_DISTRIBUTION, P50, P99, SITES_MEAN, SYSTEM};
use crate::format::numbers::or_absent;
use crate::tables::{
    builder::{Table, bare},
    layout::{Layout, number, word},
};

/// The counter of a protocol that has a fast path.
const FAST_SHARE: &str = "counter share.fast_of_writes";

pub(super) fn layout(view: &View<'_>) -> Result<Layout, String> {
    let mut lines = view.fixed().to_vec();
    let fast =
        Quantity::named(FAST_SHARE).filter(|it| lines.iter().any(|line| it.joined(&line.cells).is_some()));
    let fast = fast.ok_or("no system of the chosen cells counts its writes on a fast path")?;
    let share = |it: &Row<'_>| fast.joined(&it.cells);
    lines.sort_by(|a, b| share(b).unwrap_or(0.0).total_cmp(&share(a).unwrap_or(0.0)));
    let table = Table::of(&lines)
        .column(SYSTEM, |it| it.marked(word(format!("`{}`", it.first.system))))
        .column(KEY_DISTRIBUTION, |it| word(format!("`{}`", it.first.key_distribution)))
        .titled("on the fast path", |it| number(or_absent(share(it), |it| format!("{:.1} %", 100.0 * it))))
        .figures([SITES_MEAN, P50, P99].map(Quantity::of_metric), |it, figure| bare(figure, &it.cells));
    Ok(table.failures(|it| it.failed()).layout(String::new()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cell;
    use crate::format::numbers::ABSENT;
    use crate::testing::cell_of;

    #[test]
    fn rows_are_in_the_order_of_their_fast_shares_and_a_log_has_none() {
        let with = |share: u32, fast: u64| Cell {
            key_distribution: format!("conflict:{share}%"),
            counters: [("fast_of_writes".to_owned(), fast), ("writes".to_owned(), 200)].into(),
            ..cell_of("epaxos", 1, 9.0).named(format!("{share}"))
        };
        let cells = [with(10, 100), with(2, 190), cell_of("raft", 1, 9.0)];
        assert_eq!(layout(&View::of(&cells)).unwrap().column(2), ["95.0 %", "50.0 %", ABSENT]);
        assert!(layout(&View::of(&cells[2..])).is_err());
    }
}
