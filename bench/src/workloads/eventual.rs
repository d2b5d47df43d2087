//! Reads and writes of an eventually consistent store. Its replicas must converge before the last reads of all keys.

mod convergence;
mod judge;
mod object;

use qlab_loadgen::run::Outcome;
use qlab_report::Verdict;
use qlab_system::Eventual;
use qlab_workloads::histories::judged;

pub(crate) use self::convergence::difference;
use self::convergence::{Settlement, time_max, wall_offset_ns};
use self::judge::{Facts, Found, check, judge};
pub(crate) use self::object::ReplicatedObject;
use super::verdict::Judgement;
use super::{Check, Findings, LastReads, Probing, Replicas, Setting, Settling, Workload};

/// The workload, with the promise of the store.
#[derive(Clone, Copy, Debug)]
pub struct EventualStore(pub Eventual);

impl Workload for EventualStore {
    fn last_reads(&self) -> LastReads {
        LastReads::EveryKey { after: 2 * time_max(&self.0) }
    }

    fn check(&self, setting: Setting) -> anyhow::Result<Box<dyn Check>> {
        Ok(Box::new(Converging {
            eventual: self.0,
            skew_ns: (!setting.is_one_host && self.0.last_writer_wins).then_some(0),
            wall_offset_ns: wall_offset_ns(),
            settlement: Settlement::new(self.0),
            found: Found::default(),
            violating: None,
        }))
    }

    fn probe(&self) -> Option<Probing> {
        Some(Probing::Spread(self.0))
    }
}

struct Converging {
    eventual: Eventual,
    /// Largest difference between the replicas' wall clocks; `None` if they read the same one, or if it decides nothing.
    skew_ns: Option<u64>,
    /// The wall clock's offset at the start. If the clock is set meanwhile, timestamps are out of order by that much more.
    wall_offset_ns: i64,
    settlement: Settlement,
    found: Found,
    /// The first operations that were checked together and have a violation.
    violating: Option<qlab_checker::History>,
}

impl Converging {
    fn facts<'a>(&'a self, outcome: &'a Outcome) -> Facts<'a> {
        Facts {
            eventual: &self.eventual,
            sightings: outcome.sightings.as_ref(),
            skew_ns: self.skew_ns.unwrap_or(0) + self.wall_offset_ns.abs_diff(wall_offset_ns()),
            comparison: &self.settlement.comparison,
            has_last_reads: outcome.verified,
            window: outcome.recorder.span(),
        }
    }

    fn read_skew(&mut self, replicas: &mut dyn Replicas) -> anyhow::Result<()> {
        if let Some(skew_ns) = &mut self.skew_ns {
            *skew_ns = replicas.wall_skew_ns()?.max(*skew_ns);
        }
        Ok(())
    }
}

impl Check for Converging {
    fn begin(&mut self, replicas: &mut dyn Replicas) -> anyhow::Result<()> {
        self.read_skew(replicas)
    }

    fn settle(&mut self, replicas: &mut dyn Replicas, drained_ns: u64) -> anyhow::Result<Settling> {
        self.settlement.settle(replicas, drained_ns)
    }

    fn take_keys(&mut self, outcome: &mut Outcome, replicas: &mut dyn Replicas) -> anyhow::Result<()> {
        if self.violating.is_none() {
            self.read_skew(replicas)?;
        }
        let history = std::mem::take(&mut outcome.history);
        let found = check(&history, &self.facts(outcome));
        if self.violating.is_none() && judge(&found, &self.facts(outcome)).0.verdict == Verdict::Violated {
            self.violating = Some(judged(history));
        }
        self.found.add(&found);
        Ok(())
    }

    fn finish(
        mut self: Box<Self>,
        outcome: &mut Outcome,
        replicas: &mut dyn Replicas,
    ) -> anyhow::Result<Findings> {
        self.take_keys(outcome, replicas)?;
        let (judgement, freshness) = judge(&self.found, &self.facts(outcome));
        let history = self.violating;
        Ok(Findings { freshness, ..Judgement { history, ..judgement }.into() })
    }
}
