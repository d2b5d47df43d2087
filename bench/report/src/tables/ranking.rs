//! What the sentences that rank systems share: which rows they compare, and how certain the order is.

use crate::Cell;
use crate::analysis::ratios::{Basis, Compared, floor_of};
use crate::tables::ratio_table::ends;

/// What the interval of a ratio allows to say, as the end of a sentence.
pub(super) fn certainty(compared: &Compared) -> String {
    let Some(interval) = compared.interval().map(ends) else {
        let why = if compared.pairs == 1 { "in a single round" } else { "without an interval" };
        return format!(", {why}, which ranks nothing");
    };
    let luck = if compared.basis == Some(Basis::Cycles) {
        ", from one round, so without the variation between clusters"
    } else {
        ""
    };
    let doubt = compared.doubt.name().map(|it| format!("; a round is {it}")).unwrap_or_default();
    let tie = if compared.separates() { "" } else { "; the difference is not significant" };
    format!("{tie} (95% CI {interval}{luck}{doubt})")
}

/// Leaves out the floor and the stores with a weaker guarantee, if two others remain.
pub(super) fn keep_comparable<T>(all: &mut Vec<T>, row: impl Fn(&T) -> Option<&Cell>) {
    let is_replicated = |cell: &Cell| cell.system != floor_of(&cell.system);
    let is_strong = |cell: &Cell| cell.freshness.promise.is_none();
    for is_kept in [&is_replicated as &dyn Fn(&Cell) -> bool, &is_strong] {
        if all.iter().filter(|it| row(it).is_none_or(is_kept)).count() >= 2 {
            all.retain(|it| row(it).is_none_or(is_kept));
        }
    }
}
