//! A store that orders its writes, but whose reads may be stale.
//!
//! A stale read returns what a read could have returned earlier. So the history is checked for linearizability with every read beginning at
//! the start of the run. The last read of each key keeps its time, and shows a lost write. The order of one client's reads is not checked.

use std::time::Duration;

use qlab_checker::{Model, Options};
use qlab_loadgen::history::History;
use qlab_loadgen::run::Outcome;
use qlab_report::Verdict;

use super::verdict::{Judgement, sum_up};
use super::{Check, Findings, LastReads, Replicas, Setting, Workload};

/// Pause before the last reads: they must be the last of all generators.
const SETTLE: Duration = Duration::from_millis(200);

/// The workload.
#[derive(Clone, Copy, Debug)]
pub struct OrderedStore;

impl Workload for OrderedStore {
    fn last_reads(&self) -> LastReads {
        LastReads::EveryKey { after: SETTLE }
    }

    fn check(&self, _: Setting) -> anyhow::Result<Box<dyn Check>> {
        Ok(Box::new(Ordering(Judgement::of(Verdict::Ordered, 0))))
    }
}

/// The judgement on the keys so far.
struct Ordering(Judgement);

impl Check for Ordering {
    fn take_keys(&mut self, outcome: &mut Outcome, _: &mut dyn Replicas) -> anyhow::Result<()> {
        let next = judge(std::mem::take(&mut outcome.history), outcome.verified)?;
        let judged_ops = self.0.judged_ops + next.judged_ops;
        if self.0.verdict != Verdict::Violated && next.verdict >= self.0.verdict {
            self.0 = next;
        }
        self.0.judged_ops = judged_ops;
        Ok(())
    }

    fn finish(
        mut self: Box<Self>,
        outcome: &mut Outcome,
        replicas: &mut dyn Replicas,
    ) -> anyhow::Result<Findings> {
        self.take_keys(outcome, replicas)?;
        Ok(self.0.into())
    }
}

/// Judges a history. `has_last_reads` says whether every key was read after the load, as fresh as the system can.
fn judge(history: History, has_last_reads: bool) -> anyhow::Result<Judgement> {
    let judged = qlab_workloads::histories::with_early_reads(history, has_last_reads);
    let judgement = sum_up(qlab_checker::check(&judged, Model::Kv, &Options::default())?);
    let verdict =
        if judgement.verdict == Verdict::Linearizable { Verdict::Ordered } else { judgement.verdict };
    Ok(Judgement { verdict, history: Some(judged), ..judgement })
}

#[cfg(test)]
mod tests {
    use qlab_loadgen::history::{ABSENT, End, Kind, Operation};

    use super::*;

    /// The verdict on operations of one key, one after the other: the kind, the value, and the expected value.
    fn verdict(operations: &[(Kind, u64, u64)]) -> Verdict {
        let mut history = History::default();
        for (sent_ns, (kind, value, expected)) in (10..).step_by(10).zip(operations.iter().copied()) {
            let completed_ns = sent_ns + 5;
            history.push(Operation {
                sent_ns,
                completed_ns,
                value,
                expected,
                key: 0,
                process: 0,
                kind,
                end: End::Ok,
            });
        }
        judge(history, true).unwrap().verdict
    }

    #[test]
    fn reads_may_be_stale_but_writes_must_not_be_lost_or_out_of_order() {
        let (put, get, cas) =
            (|it| (Kind::Put, it, 0), |it| (Kind::Get, it, 0), |from, to| (Kind::CompareAndSet, to, from));
        assert_eq!(verdict(&[put(1), put(2), get(2), get(1), get(ABSENT), get(2)]), Verdict::Ordered);
        assert_eq!(verdict(&[put(1), put(2), get(1)]), Verdict::Violated, "the last read lacks a write");
        assert_eq!(
            verdict(&[put(1), get(2), put(2), get(2)]),
            Verdict::Violated,
            "a read is from the future"
        );
        assert_eq!(verdict(&[put(1), get(7), get(1)]), Verdict::Violated, "no client has written 7");
        assert_eq!(
            verdict(&[put(1), put(2), cas(1, 3), get(3)]),
            Verdict::Violated,
            "a swap has seen a stale value"
        );
    }
}
