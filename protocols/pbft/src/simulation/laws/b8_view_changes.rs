//! B8: between its vote for a view and the beginning of that view, a replica accepts and prepares no entries. It sends no messages in
//! views before the one that it voted for, also across restarts. It sends messages in a view only after its disk has recorded that it
//! entered the view.

use std::collections::HashMap;

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_kernel::{NodeId, Term};

use super::ledger::Ledger;
use crate::message::{Message, PrePrepare};
use crate::{Pbft, Record};

const CHANGING: &str = "B8 replicas accept and prepare no entries during a view change";
const LEFT: &str = "B8 replicas send no messages in views that they have left";
const ENTERED: &str = "B8 replicas persist a new view before they send messages in it";

/// Whether each process is in a view change, and the last view that each node voted for.
#[derive(Debug, Default)]
pub(crate) struct ViewChanges {
    changing: HashMap<usize, bool>,
    left: HashMap<NodeId, Term>,
}

impl ViewChanges {
    /// The first burst of a process shows whether it started in a view change.
    pub(crate) fn begin(&mut self, burst: &ObservedBurst<'_, Pbft>) {
        self.changing.entry(burst.process).or_insert(!burst.core.is_active());
    }

    pub(crate) fn end(&mut self, burst: &ObservedBurst<'_, Pbft>) {
        self.changing.insert(burst.process, !burst.core.is_active());
    }

    pub(crate) fn ended(&mut self, process: usize) {
        self.changing.remove(&process);
    }

    /// Checks a record that a process persists.
    pub(crate) fn check_record(&mut self, process: usize, record: &Record) -> Verdict {
        let changing = self.changing.entry(process).or_default();
        match record {
            Record::Voted(_) => *changing = true,
            Record::Entered { .. } | Record::Began { .. } => *changing = false,
            Record::Accepted(PrePrepare { seq, .. }) if *changing => {
                return broken(CHANGING, format!("process {process} accepts {seq} during a view change"));
            }
            Record::Prepared { seq, .. } if *changing => {
                return broken(CHANGING, format!("process {process} prepares {seq} during a view change"));
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks the messages that a process sends, in order.
    pub(crate) fn check_message(
        &mut self,
        burst: &ObservedBurst<'_, Pbft>,
        message: &Message,
        ledger: &Ledger,
    ) -> Verdict {
        let node = burst.node;
        let view = match message {
            Message::ViewChange(vote) if vote.voter == node => {
                let left = self.left.entry(node).or_default();
                *left = (*left).max(vote.view);
                return Ok(());
            }
            Message::PrePrepare(PrePrepare { view, .. })
            | Message::Prepare { view, .. }
            | Message::Commit { view, .. } => *view,
            _ => return Ok(()),
        };
        let left = self.left.get(&node).copied().unwrap_or_default();
        if view < left {
            return broken(
                LEFT,
                format!("{node} sends a message in view {view} after it voted for view {left}"),
            );
        }
        let entered = ledger.disk(burst.process).entered;
        if entered.is_none_or(|entered| entered < view) {
            let what = format!(
                "{node} sends a message in view {view}, but the last view on its disk is {entered:?}"
            );
            return broken(ENTERED, what);
        }
        Ok(())
    }
}
