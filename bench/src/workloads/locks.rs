//! Clients acquire a lock, wait for their turn, and release it. No two of them may hold one at the same time.

use qlab_loadgen::history::{History, Piece};
use qlab_loadgen::workload::LockLoad;
use qlab_report::Verdict;
use qlab_workloads::histories::Tenures;

use super::pieces::{Judge, Progress};
use super::verdict::Judgement;
use super::{Check, LastReads, Operations, Service, Setting, Workload};

/// The workload.
#[derive(Clone, Copy, Debug)]
pub struct Locks(pub LockLoad);

impl Workload for Locks {
    fn operations(&self) -> Operations {
        Operations { service: Service::Locks(self.0), are_contested: true }
    }

    fn last_reads(&self) -> LastReads {
        LastReads::Nothing
    }

    fn check(&self, setting: Setting) -> anyhow::Result<Box<dyn Check>> {
        Ok(Box::new(Judge::start(Tenures::default(), setting.generators, true)?))
    }

    fn needs_whole_history(&self) -> bool {
        false
    }
}

impl Progress for Tenures {
    fn add_piece(&mut self, piece: Piece) -> anyhow::Result<()> {
        self.add(piece);
        Ok(())
    }

    fn conclude(self, rest: History) -> anyhow::Result<Judgement> {
        let (count, verdict) = self.finish(rest);
        let mut judgement = Judgement::of(Verdict::Exclusive, count);
        if let Err(breach) = verdict {
            judgement.violate(&breach.to_string());
        }
        Ok(judgement)
    }
}
