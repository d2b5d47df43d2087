//! R4, Leader Completeness (Raft §5.4): every committed entry is in the log of every leader of a later term.

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_kernel::Term;

use super::r7_committed_immutable::Committed;
use crate::Raft;

const LAW: &str = "R4 new leaders hold all entries committed in earlier terms";

/// Checks a leader that was just elected in the term `elected`.
pub(crate) fn check(burst: &ObservedBurst<'_, Raft>, elected: Term, committed: &Committed) -> Verdict {
    let raft = burst.core;
    for (index, place) in committed.iter() {
        // Late votes may elect a leader of an old term. It need not hold the entries that a later term committed.
        if place.committed_in >= elected {
            continue;
        }
        match raft.term_at(index) {
            Some(term) if term == place.term => {}
            Some(term) => {
                let what = format!(
                    "the leader of term {elected} has an entry of term {term} at {index}, not {}",
                    place.term
                );
                return broken(LAW, what);
            }
            // The entry is before its log: a snapshot covers it.
            None if index <= raft.commit_index() => {}
            None => return broken(LAW, format!("the leader of term {elected} lacks {index}")),
        }
    }
    Ok(())
}
