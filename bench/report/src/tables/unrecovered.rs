//! The sentence that names the systems that did not recover from a fault.

use crate::Cell;
use crate::View;

/// Most faults that are named for one system. A random schedule can have many.
const FAULTS_MAX: usize = 3;

/// The sentence, after a space; empty if all systems have recovered.
pub(super) fn sentence(view: &View<'_>) -> String {
    let (lines, mut clauses) = (view.fixed(), Vec::new());
    for line in lines {
        let mut faults = faults(&line.cells);
        if faults.is_empty() {
            continue;
        }
        if faults.len() > FAULTS_MAX {
            let others = faults.split_off(FAULTS_MAX - 1);
            faults.push(format!("{} more faults", others.len()));
        }
        let Cell { system, cell, .. } = line.first;
        let has_other_cells = lines.iter().filter(|other| other.first.system == *system).count() > 1;
        let place = if has_other_cells { format!(" in {cell}") } else { String::new() };
        clauses.push(format!("{system}{place} from {}", faults.join(" and ")));
    }
    if clauses.is_empty() {
        return String::new();
    }
    format!(" Not recovered by the next fault or the end of the window: {}.", clauses.join("; "))
}

/// Each fault without a recovery, with the number of such rounds.
fn faults(rounds: &[&Cell]) -> Vec<String> {
    let mut faults = Vec::new();
    for place in 0..rounds.iter().map(|round| round.faults.len()).max().unwrap_or(0) {
        let unrecovered = Vec::from_iter(rounds.iter().filter(|round| is_unrecovered(round, place)));
        let Some(first) = unrecovered.first() else { continue };
        let kind = &first.faults[place].kind;
        faults.push(match rounds.len() {
            1 => kind.clone(),
            all => format!("{kind} ({} of {all} rounds)", unrecovered.len()),
        });
    }
    faults
}

/// With a lower bound of 0, no slice was slow: there were only too few of them to show a recovery.
fn is_unrecovered(round: &Cell, place: usize) -> bool {
    let Some(fault) = round.faults.get(place) else { return false };
    fault.can_recover() && fault.recovered_ns.is_none() && fault.recovered_min_ns != Some(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FaultEffect;

    use crate::testing::{cell_of, fault, fault_run};

    #[test]
    fn only_systems_that_did_not_recover_are_named() {
        let (mut cells, _) = fault_run();
        cells.push(Cell { faults: vec![fault()], ..cell_of("abd", 1, 900.0) });
        let stuck = FaultEffect { recovered_ns: None, ..fault() };
        cells.push(Cell { faults: vec![stuck; 4], ..cell_of("pbft", 1, 900.0) });
        let said = sentence(&View::of(&cells));
        assert!(said.contains("raft from kill-leader (1 of 3 rounds)") && !said.contains("abd"), "{said}");
        assert!(said.contains("pbft from kill-leader and kill-leader and 2 more faults"), "{said}");
        assert_eq!(sentence(&View::of(&cells[..2])), "");
    }

    #[test]
    fn a_system_is_not_blamed_for_too_few_slices() {
        let (mut cells, _) = fault_run();
        cells[2].faults[0].recovered_min_ns = Some(0);
        assert_eq!(sentence(&View::of(&cells)), "");
    }
}
