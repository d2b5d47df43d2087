//! R1, Election Safety (Raft §5.2): at most one leader is elected in a term, ever.

use std::collections::HashMap;

use qlab_engine::laws::{ObservedBurst, Verdict, Violation, broken};
use qlab_kernel::{Event, Term};

use crate::Raft;

const LAW: &str = "R1 a term has at most one leader";

#[derive(Debug, Default)]
pub(crate) struct Elected(HashMap<Term, usize>);

impl Elected {
    /// A leader must have been elected in its term. It cannot keep its role from an earlier term.
    pub(crate) fn check_leader(&self, burst: &ObservedBurst<'_, Raft>) -> Verdict {
        let (raft, process) = (burst.core, burst.process);
        if raft.is_leader() && self.0.get(&raft.term()) != Some(&process) {
            return broken(LAW, format!("process {process} leads term {} without an election", raft.term()));
        }
        Ok(())
    }

    /// The term in which the process was just elected, if the event reports an election.
    pub(crate) fn check(&mut self, process: usize, event: &Event) -> Result<Option<Term>, Violation> {
        let Event::Elected(term) = event else { return Ok(None) };
        if let Some(other) = self.0.insert(*term, process) {
            broken(LAW, format!("term {term} has two leaders, processes {other} and {process}"))?;
        }
        Ok(Some(*term))
    }
}
