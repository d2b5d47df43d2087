//! Reads, writes and swaps of keys, each of which is a linearizable object.

use std::time::Duration;

use qlab_checker::{Model, Options, Pieces};
use qlab_loadgen::history::{History, Piece};
use qlab_workloads::histories::{of_piece, of_rest};

use super::pieces::{Judge, Progress};
use super::verdict::{Judgement, sum_up};
use super::{Check, LastReads, Operations, Setting, Workload};

/// The workload.
#[derive(Clone, Copy, Debug)]
pub struct Store {
    /// The data type behind each key.
    pub model: Model,
    /// Whether the replicas report hashes of what they have applied, which must be equal.
    pub has_hashes: bool,
}

impl Workload for Store {
    fn operations(&self) -> Operations {
        Operations { are_contested: self.model == Model::WriteOnce, ..Operations::default() }
    }

    fn last_reads(&self) -> LastReads {
        LastReads::EveryKey { after: Duration::ZERO }
    }

    fn check(&self, setting: Setting) -> anyhow::Result<Box<dyn Check>> {
        let pieces = Pieces::new(self.model, Options::default());
        Ok(Box::new(Judge::start(pieces, setting.generators, self.has_hashes)?))
    }

    fn needs_whole_history(&self) -> bool {
        false
    }
}

impl Progress for Pieces {
    fn add_piece(&mut self, piece: Piece) -> anyhow::Result<()> {
        let since_ns = piece.since_ns;
        Ok(self.add(of_piece(piece), since_ns)?)
    }

    fn conclude(self, rest: History) -> anyhow::Result<Judgement> {
        let (report, history) = self.finish(of_rest(rest))?;
        Ok(Judgement { history: Some(history), ..sum_up(report) })
    }
}
