//! P6: every slot that a replica treats as chosen is chosen. P8: it executes exactly the chosen values. M5: while it runs, it does not
//! forget that a slot is chosen.

use std::collections::HashMap;

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_engine::process::Done;
use qlab_kernel::{Batch, Index};

use super::ledger::Ledger;
use crate::MultiPaxos;

const CHOSEN: &str = "P6 replicas learn only chosen slots";
const EXECUTED: &str = "P8 replicas execute exactly the chosen values";
const KEEPS: &str = "M5 running replicas never forget that a slot is chosen";

/// The index up to which each process knows all slots to be chosen.
#[derive(Debug, Default)]
pub(crate) struct Learning {
    known: HashMap<usize, Index>,
    furthest: Index,
}

impl Learning {
    pub(crate) fn check(&mut self, burst: &ObservedBurst<'_, MultiPaxos>, ledger: &Ledger) -> Verdict {
        let (process, chosen) = (burst.process, burst.core.chosen());
        let before = self.known.insert(process, chosen).unwrap_or_default();
        self.furthest = self.furthest.max(chosen);
        if chosen < before {
            return broken(
                KEEPS,
                format!("process {process} knew all slots up to {before} as chosen, and now up to {chosen}"),
            );
        }
        if chosen > ledger.prefix() {
            let what = format!(
                "process {process} treats all slots up to {chosen} as chosen, but only those up to {} are",
                ledger.prefix()
            );
            return broken(CHOSEN, what);
        }
        for done in &burst.output.done {
            if let Done::Applied { index, hash } | Done::Restored { index, hash } = done
                && ledger.hash(*index) != Some(hash)
            {
                return broken(
                    EXECUTED,
                    format!("process {process} executed other values than the chosen ones up to {index}"),
                );
            }
        }
        Ok(())
    }

    /// The highest index up to which any process ever knew all slots to be chosen.
    pub(crate) fn furthest(&self) -> Index {
        self.furthest
    }

    pub(crate) fn ended(&mut self, process: usize) {
        self.known.remove(&process);
    }
}

/// Checks the record of a chosen value, which also states that all earlier slots are chosen.
pub(crate) fn check_decision(process: usize, index: Index, batch: &Batch, ledger: &Ledger) -> Verdict {
    if index <= ledger.prefix() && ledger.chosen.get(&index).is_some_and(|chosen| chosen.value == *batch) {
        return Ok(());
    }
    broken(CHOSEN, format!("process {process} records a decision of {index} that was not made"))
}
