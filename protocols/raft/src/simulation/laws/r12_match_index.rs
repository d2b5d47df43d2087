//! R12 (Raft, Figure 2): the entries up to a follower's match index are durable on the follower. If the follower is in a later term
//! than the leader, a later leader may have overwritten them. The match index then has no effect, and is not checked.

use qlab_engine::laws::{ObservedBurst, Verdict, broken};

use super::ledger::{Ledger, holds};
use crate::Raft;

const LAW: &str = "R12 followers durably hold all entries up to their match index";

/// Checks the match indexes that a leader keeps.
pub(crate) fn check(burst: &ObservedBurst<'_, Raft>, ledger: &Ledger) -> Verdict {
    let raft = burst.core;
    for (follower, matched) in raft.matched() {
        let Some(term) = raft.term_at(matched) else { continue };
        let node = usize::from(follower.0);
        let (follower_term, _) = ledger.disk(node).durable.vote;
        if matched.0 > 0 && follower_term <= raft.term() && !holds(ledger, node, matched, term) {
            let what = format!(
                "{} has match index {matched} for {follower}, whose disk lacks that entry of term {term}",
                burst.node
            );
            return broken(LAW, what);
        }
    }
    Ok(())
}
