//! R8, R9: a term never decreases, and no durable vote or entry is lost, not even across restarts. A commit index never decreases
//! while its process runs. Only committed entries are applied.

use std::collections::HashMap;

use qlab_engine::laws::{ObservedBurst, Verdict, Violation, broken};
use qlab_engine::process::Done;
use qlab_kernel::{Index, Term};

use super::ledger::Ledger;
use crate::Raft;

const LAW: &str = "R8 terms and commit indexes never decrease, and restarts keep votes and logs";
const ORDER: &str = "R9 replicas apply only committed entries";

/// Term and commit index of each process after its last burst.
#[derive(Debug, Default)]
pub(crate) struct Progress(HashMap<usize, Position>);

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Position {
    pub(crate) term: Term,
    pub(crate) commit: Index,
}

impl Progress {
    /// Checks the progress of a process. Returns its term and commit index before this burst.
    pub(crate) fn check(
        &mut self,
        burst: &ObservedBurst<'_, Raft>,
        ledger: &Ledger,
    ) -> Result<Position, Violation> {
        let raft = burst.core;
        let position = Position { term: raft.term(), commit: raft.commit_index() };
        let before = self.0.insert(burst.process, position);
        if before.is_none() {
            check_restart(burst, ledger)?;
        }
        let before = before.unwrap_or_default();
        if position.term < before.term || position.commit < before.commit {
            broken(LAW, format!("process {} went back from {before:?} to {position:?}", burst.process))?;
        }
        let (durable, _) = ledger.disk(burst.process).durable.vote;
        if position.term < durable {
            broken(
                LAW,
                format!(
                    "process {} is in term {}, but its disk holds term {durable}",
                    burst.process, position.term
                ),
            )?;
        }
        for done in &burst.output.done {
            if let Done::Applied { index, .. } = done
                && *index > position.commit
            {
                broken(ORDER, format!("process {} applied {index} past {}", burst.process, position.commit))?;
            }
        }
        Ok(before)
    }

    pub(crate) fn ended(&mut self, process: usize) {
        self.0.remove(&process);
    }
}

/// A replica that has just started must have the vote and the log that its disk holds.
fn check_restart(burst: &ObservedBurst<'_, Raft>, ledger: &Ledger) -> Verdict {
    let (raft, disk, process) = (burst.core, &ledger.disk(burst.process).durable, burst.process);
    let (last, durable) = (raft.last().index, disk.last());
    if last != durable {
        return broken(
            LAW,
            format!("the log of process {process} ends with {last}, on its disk with {durable}"),
        );
    }
    let (vote, durable) = ((raft.term(), raft.voted_for()), disk.vote);
    if vote != durable {
        return broken(
            LAW,
            format!("process {process} starts with vote {vote:?}, but its disk holds {durable:?}"),
        );
    }
    Ok(())
}
