//! The steps of a search that lie above the capacity.

use std::ptr;

use crate::Cell;
use crate::View;
use crate::format::manifest::Summary;

/// The verdicts and the validity of these rows in words. A step beyond the capacity that its round found is meant to fail, so its
/// doubts are not counted. Its verdict is.
pub(crate) fn verdicts_in_words(view: &View<'_>) -> String {
    let beyond: Vec<&Cell> = view
        .capacities()
        .iter()
        .flat_map(|capacity| &capacity.searches)
        .flat_map(|search| search.beyond.iter().copied())
        .collect();
    let others: Vec<&Cell> =
        view.cells().filter(|cell| !beyond.iter().any(|step| ptr::eq(*step, *cell))).collect();
    let all = Summary::of(view.cells());
    let verdicts = all.verdicts_in_words(&view.origin);
    if beyond.is_empty() || others.is_empty() {
        return format!("{verdicts}; {}", all.validity_in_words());
    }
    format!(
        "{verdicts}; {} above the capacity; the others: {}",
        beyond.len(),
        Summary::of(others.iter().copied()).validity_in_words()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Reason, Validity, testing::searched};

    #[test]
    fn only_the_doubts_of_steps_up_to_the_capacity_are_counted() {
        let doubted = |cell, reason| Cell { validity: Validity::Suspect, reasons: vec![reason], ..cell };
        let cells = [
            doubted(searched(1_000.0, 1), Reason::MachineBusy),
            searched(2_000.0, 1),
            doubted(searched(4_000.0, 900), Reason::NotSteady),
            doubted(searched(2_240.0, 20), Reason::LateSend),
        ];
        assert_eq!(
            verdicts_in_words(&View::of(&cells)),
            "4 measurements: 4 linearizable; 2 above the capacity; the others: 1 SUSPECT, 1 VALID (1 MACHINE_BUSY)"
        );
    }
}
