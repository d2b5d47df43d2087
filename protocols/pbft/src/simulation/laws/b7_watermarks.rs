//! B7: nothing is accepted or prepared outside the watermarks. A stable checkpoint is proved by 2f + 1 equal digests, which
//! match the committed history. A replica sends a checkpoint only after its disk has recorded the execution up to it.

use std::collections::BTreeMap;

use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_kernel::Index;
use qlab_keys::Digest;

use super::b5_new_views::prove_stable;
use super::ledger::Ledger;
use crate::Pbft;
use crate::execution::history;
use crate::message::{Message, PrePrepare, StableCheckpoint};

const WINDOW: &str = "B7 replicas process only entries between the watermarks";
const STABLE: &str = "B7 stable checkpoints are durable and proved by 2f + 1 replicas";
const DURABLE: &str = "B7 the execution up to a checkpoint is durable before the checkpoint is sent";

/// The size of the window, and the hash of the committed history up to each entry.
#[derive(Debug)]
pub(crate) struct Watermarks {
    log_window: usize,
    histories: BTreeMap<Index, Digest>,
}

impl Watermarks {
    pub(crate) fn new(log_window: usize) -> Self {
        Self { log_window, histories: BTreeMap::from([(Index::ZERO, Digest::default())]) }
    }

    /// Checks that an entry which a replica accepts or prepares is within the window.
    pub(crate) fn check_window(&self, burst: &ObservedBurst<'_, Pbft>, seq: Index) -> Verdict {
        let low = burst.core.stable();
        if seq <= low || seq.0 > low.0 + self.log_window as u64 {
            let node = burst.node;
            return broken(
                WINDOW,
                format!("{node} processes {seq} outside its window, which begins after {low}"),
            );
        }
        Ok(())
    }

    /// Checks a checkpoint that a replica treats as stable.
    pub(crate) fn check_stable(&mut self, stable: &StableCheckpoint, ledger: &Ledger) -> Verdict {
        prove_stable(stable, ledger).or_else(|why| broken(STABLE, why))?;
        self.follow(ledger);
        match self.histories.get(&stable.seq) {
            Some(history) if *history == stable.digest => Ok(()),
            Some(_) => {
                broken(STABLE, format!("the checkpoint at {} differs from the committed history", stable.seq))
            }
            None => broken(
                STABLE,
                format!("the checkpoint at {} covers entries that are not committed", stable.seq),
            ),
        }
    }

    /// Extends the history by what has been committed since.
    fn follow(&mut self, ledger: &Ledger) {
        while let Some((last, before)) = self.histories.last_key_value()
            && let Some(certificate) = ledger.committed(last.next())
        {
            let seq = last.next();
            let next = history(before, seq, &certificate.digest);
            self.histories.insert(seq, next);
        }
    }

    /// Checks a message that a replica sends.
    pub(crate) fn check_message(
        &self,
        burst: &ObservedBurst<'_, Pbft>,
        message: &Message,
        ledger: &Ledger,
    ) -> Verdict {
        let seq = match message {
            Message::PrePrepare(PrePrepare { seq, .. })
            | Message::Prepare { seq, .. }
            | Message::Commit { seq, .. } => *seq,
            Message::Checkpoint { seq, .. } if ledger.disk(burst.process).executed < *seq => {
                let what = format!(
                    "{} sends a checkpoint at {seq}, but its disk has not recorded the execution",
                    burst.node
                );
                return broken(DURABLE, what);
            }
            _ => return Ok(()),
        };
        // There is no lower bound: a message that waited for the disk may be about an entry that a snapshot covers by now.
        if seq.0 > burst.core.stable().0 + self.log_window as u64 {
            return broken(
                WINDOW,
                format!("{} sends a message for {seq}, which is beyond its window", burst.node),
            );
        }
        Ok(())
    }

    /// Checks that a replica drops the log below a checkpoint only after the checkpoint is durable.
    pub(crate) fn check_state(&self, burst: &ObservedBurst<'_, Pbft>, ledger: &Ledger) -> Verdict {
        let (stable, durable) = (burst.core.stable(), ledger.disk(burst.process).stable);
        if stable > durable {
            let node = burst.node;
            return broken(
                STABLE,
                format!(
                    "{node} has a stable checkpoint at {stable}, but the last one on its disk is at {durable}"
                ),
            );
        }
        Ok(())
    }
}
