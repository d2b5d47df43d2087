//! Laws are invariants across replicas. They are kept here and not in any replica, and checked after each burst.
//!
//! `protocols/INVARIANTS.md` lists every law with its meaning and its source. The test `laws_document` compares that list with the names
//! in the source files.
//!
//! | laws | of | module |
//! |---|---|---|
//! | G1 | the clients' history | [`g1_linearizability`] |
//! | G3 | sessions | [`g3_exactly_once`] |
//! | G5, R15 | applied entries, snapshots | [`g5_chain_hash`] |
//! | G9 | memory | `g9_memory` |
//! | L1 … L7 | the lock service, on any protocol | [`locks`] |
//! | L, W | progress after faults, journals | `world`, `nemesis` |
//!
//! A protocol has its own laws in its crate. [`disks`] and [`fresh_reads`] help to write them.
//!
//! Some numbers have no check of their own. G2 (reads return only written values) and G4 (acknowledged writes are durable) are part
//! of G1: after the last fault, every key is read once more. G6 (state and applied index match) is checked by the state machine when
//! it restores a snapshot. G7 (senders are authentic) is a property of the transport. G8 (the same seed gives the same events) is a
//! test of the simulator.

pub mod common;
pub mod disks;
pub mod fresh_reads;
pub mod g1_linearizability;
pub mod g3_exactly_once;
pub mod g5_chain_hash;
pub mod g9_memory;
pub mod locks;

use qlab_kernel::{Lsn, NodeId, Protocol, Request, SessionId, Time};

pub use crate::client_answers::ClientNumber;
use crate::process::Output;

/// A broken law.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Number and name of the law.
    pub law: &'static str,
    /// How it was broken.
    pub what: String,
}

/// Result of a check.
pub type Verdict = Result<(), Violation>;

/// Reports a broken law; `what` describes the violation.
pub fn broken(law: &'static str, what: impl Into<String>) -> Verdict {
    Err(Violation { law, what: what.into() })
}

/// A burst of a replica, as the laws see it: the replica after the burst, and the output of the burst.
#[derive(Debug)]
pub struct ObservedBurst<'a, P: Protocol> {
    /// The world's time.
    pub now: Time,
    /// Reading of the replica's clock.
    pub clock: Time,
    /// Number of the process.
    pub process: usize,
    /// The replica's identity. Two processes that run under the same identity (twins) share it.
    pub node: NodeId,
    /// The replica after the burst.
    pub core: &'a P,
    /// Output of the burst.
    pub output: &'a Output<P>,
}

/// The laws of one system. Each implementation overrides the notifications that it needs.
pub trait Laws<P: Protocol> {
    /// The laws for a cluster of `nodes` replicas.
    fn new(nodes: usize, config: &P::Config) -> Self;

    /// Checks a burst, before its output leaves the process.
    fn after_burst(&mut self, burst: &ObservedBurst<'_, P>) -> Verdict;

    /// The next burst takes this message.
    fn received(&mut self, _from: NodeId, _message: &P::Message) {}

    /// A process's disk holds every record up to `durable`.
    fn synced(&mut self, _process: usize, _durable: Lsn) -> Verdict {
        Ok(())
    }

    /// A process ended. Records that were not synced may be lost.
    fn ended(&mut self, _process: usize) {}

    /// A scenario put this record on the disk of a process before its first start.
    fn given(&mut self, _node: NodeId, _process: usize, _lsn: Lsn, _record: &P::Record) -> Verdict {
        Ok(())
    }

    /// This replica is Byzantine from now on. The laws do not apply to it.
    fn became_byzantine(&mut self, _node: NodeId) {}

    /// A process starts; its journal ends with `last`. These records were already reported as synced.
    fn started(&mut self, _process: usize, _last: Lsn) -> Verdict {
        Ok(())
    }

    /// Why a healed world has not converged yet; `None` if it has. `replicas` are those that run, each with the reading of its clock.
    fn missing(&mut self, _replicas: &[(NodeId, Time, &P)]) -> Result<Option<String>, Violation> {
        Ok(None)
    }

    /// A client sends a query, for the first time or again.
    fn queried(&mut self, _session: SessionId, _sequence: u64) {}

    /// A client receives a frame from a replica.
    fn answered(&mut self, _client: ClientNumber, _from: NodeId, _frame: &[u8]) {}

    /// A client accepts this frame, because enough replicas sent the same answers.
    fn accepted(&mut self, _client: ClientNumber, _frame: &[u8]) -> Verdict {
        Ok(())
    }

    /// A client sends this request, for the first time or again.
    fn asked(&mut self, _request: &Request) {}

    /// The healed world has converged. `replicas` are those that run, each with the reading of its clock.
    fn concluded(&mut self, _replicas: &[(NodeId, Time, &P)]) -> Verdict {
        Ok(())
    }
}

/// A system without laws of its own.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoLaws;

impl<P: Protocol> Laws<P> for NoLaws {
    fn new(_: usize, _: &P::Config) -> Self {
        Self
    }

    fn after_burst(&mut self, _: &ObservedBurst<'_, P>) -> Verdict {
        Ok(())
    }
}
