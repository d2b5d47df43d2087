//! Clients acquire a lock, wait for their turn, and release it. No two of them may hold one at the same time.

use qlab_checker::{Tenure, TenurePieces};
use qlab_loadgen::history::{End, History, Kind, Operation, Piece};
use qlab_loadgen::workload::LockLoad;
use qlab_report::Verdict;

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

/// The tenures that were judged so far.
#[derive(Default)]
struct Tenures {
    pieces: TenurePieces,
    count: u64,
}

impl Tenures {
    fn take(&mut self, operations: impl Iterator<Item = Operation>) -> Vec<Tenure> {
        let tenures: Vec<Tenure> = operations.filter_map(tenure).collect();
        self.count += tenures.len() as u64;
        tenures
    }
}

impl Progress for Tenures {
    fn add_piece(&mut self, piece: Piece) -> anyhow::Result<()> {
        let (since_ns, tenures) = (piece.since_ns, self.take(piece.into_operations()));
        self.pieces.add(tenures, since_ns);
        Ok(())
    }

    fn conclude(mut self, rest: History) -> anyhow::Result<Judgement> {
        let tenures = self.take(rest.into_operations());
        let mut judgement = Judgement::of(Verdict::Exclusive, self.count);
        if let Err(breach) = self.pieces.finish(tenures) {
            judgement.violate(&breach.to_string());
        }
        Ok(judgement)
    }
}

/// The tenure of a lock, if this operation acquired one.
fn tenure(operation: Operation) -> Option<Tenure> {
    (operation.kind == Kind::Acquire && operation.end == End::Ok).then_some(Tenure {
        lock: operation.key.into(),
        token: operation.value,
        asked_ns: operation.sent_ns,
        granted_ns: operation.completed_ns,
        until_ns: operation.expected,
    })
}
