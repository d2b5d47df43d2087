//! No clients. Only a probe can give a verdict.

use qlab_loadgen::run::Outcome;
use qlab_report::Verdict;

use super::verdict::Judgement;
use super::{Check, Findings, LastReads, Probing, Replicas, Setting, Workload};

/// The workload.
#[derive(Clone, Copy, Debug)]
pub struct Idle;

impl Workload for Idle {
    fn last_reads(&self) -> LastReads {
        LastReads::Nothing
    }

    fn check(&self, _: Setting) -> anyhow::Result<Box<dyn Check>> {
        Ok(Box::new(Self))
    }

    fn probe(&self) -> Option<Probing> {
        Some(Probing::Clocks)
    }
}

impl Check for Idle {
    fn finish(self: Box<Self>, _: &mut Outcome, _: &mut dyn Replicas) -> anyhow::Result<Findings> {
        Ok(Judgement::of(Verdict::Unchecked, 0).into())
    }
}
