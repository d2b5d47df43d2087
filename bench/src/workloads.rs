//! A workload is a value: its operations, its last reads, its check and its probe.
//!
//! The pipeline of a [measurement](crate::measure) is the same for all of them. They know nothing of plans or of processes.
//!
//! | module | what it holds |
//! |---|---|
//! | [`store`] | keys that are linearizable |
//! | [`ordered`] | keys whose writes are linearizable, and whose reads may be stale |
//! | [`eventual`] | keys that converge, and the sets and counters of gossip |
//! | [`locks`] | locks with leases |
//! | [`idle`] | no clients |
//! | [`program`] | Maelstrom's workloads without keys, each in a file |
//! | [`pieces`] | judges a history while the load goes on |
//! | [`verdict`] | the result of a check, and the comparison of the replicas' hashes |

pub mod eventual;
pub mod idle;
pub mod locks;
pub mod ordered;
pub mod pieces;
pub mod program;
pub mod store;
pub mod verdict;

use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use qlab_host::control::Status;
use qlab_loadgen::history::Piece;
use qlab_loadgen::object::Object;
use qlab_loadgen::run::Outcome;
use qlab_loadgen::workload::Workload as Service;
use qlab_products::client::Failure;
use qlab_report::Freshness;
use qlab_system::Eventual;
use tokio::sync::mpsc::Sender;

use self::program::Clients;
use self::verdict::Judgement;

/// What clients ask of a system, and how its answers are judged.
pub trait Workload {
    /// What the load generators send.
    fn operations(&self) -> Operations {
        Operations::default()
    }

    /// What is read after the load.
    fn last_reads(&self) -> LastReads;

    /// Begins the check of one measurement, before its cluster starts.
    fn check(&self, setting: Setting) -> anyhow::Result<Box<dyn Check>>;

    /// Whether the check needs all operations in memory at once. Otherwise it has a [taker](Check::taker).
    fn needs_whole_history(&self) -> bool {
        true
    }

    /// What is watched at the replicas meanwhile.
    fn probe(&self) -> Option<Probing> {
        None
    }
}

/// The operations of a workload. Their mix, keys and values are parameters of the cell.
#[derive(Clone, Copy, Debug, Default)]
pub struct Operations {
    /// Reads and writes, or acquisitions of locks.
    pub service: Service,
    /// Whether only one of several clients can succeed at a key. Then some must meet there, or the verdict could not fail.
    pub are_contested: bool,
}

/// The reads that show whether a write was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastReads {
    /// There is no state to read.
    Nothing,
    /// The load generators read every key.
    EveryKey {
        /// The time that they wait before, unless the check [settles](Check::settle) earlier.
        after: Duration,
    },
    /// The check reads every node.
    EveryNode {
        /// The time that it waits before.
        after: Duration,
    },
}

/// What a [probe](crate::measure::probes) watches.
#[derive(Clone, Copy, Debug)]
pub enum Probing {
    /// How writes spread in a store with this promise.
    Spread(Eventual),
    /// The clocks of the replicas, if they claim a time.
    Clocks,
}

/// What a check must know of its measurement.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    /// Number of load generators that hand over pieces of their own.
    pub generators: u32,
    /// Whether all replicas read the same wall clock.
    pub is_one_host: bool,
}

/// The steps of a check, in the order in which a measurement calls them.
pub trait Check {
    /// The clients through which all requests must go; `None` if the system's own clients do.
    fn clients(&self) -> Option<Arc<Clients>> {
        None
    }

    /// The object that takes the load; `None` if that is on registers or locks.
    fn object(&self) -> Option<Arc<dyn Object>> {
        None
    }

    /// The cluster serves, and the load is about to begin.
    fn begin(&mut self, _replicas: &mut dyn Replicas) -> anyhow::Result<()> {
        Ok(())
    }

    /// Receives the oldest operations during the load. Every clone must be dropped before [`finish`](Self::finish).
    fn taker(&self) -> Option<Sender<Piece>> {
        None
    }

    /// Whether the last reads of keys may begin early. The last operation of the load has ended at `drained_ns`.
    fn settle(&mut self, _replicas: &mut dyn Replicas, _drained_ns: u64) -> anyhow::Result<Settling> {
        Ok(Settling::AskAfter(Duration::MAX))
    }

    /// Takes the history out of `outcome` and judges it. It has all operations on some keys, and the others follow. Only a check without a
    /// taker is asked, for a long history from other host machines.
    fn take_keys(&mut self, _outcome: &mut Outcome, _replicas: &mut dyn Replicas) -> anyhow::Result<()> {
        anyhow::bail!("the check of this workload needs the whole history at once")
    }

    /// Judges the run. It may take the history out of `outcome`.
    fn finish(
        self: Box<Self>,
        outcome: &mut Outcome,
        replicas: &mut dyn Replicas,
    ) -> anyhow::Result<Findings>;
}

/// The answer of [`Check::settle`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settling {
    /// Not yet.
    AskAfter(Duration),
    /// The replicas are equal.
    Converged {
        /// The time since the end of the load.
        after_ns: u64,
    },
    /// It is of no use to wait longer.
    GivenUp,
}

/// What a check may ask of a cluster.
pub trait Replicas {
    /// Whether the user has interrupted the run.
    fn is_interrupted(&self) -> bool {
        false
    }

    /// An upper bound of the present difference between the wall clocks of two replicas, in nanoseconds.
    fn wall_skew_ns(&mut self) -> anyhow::Result<u64> {
        Ok(0)
    }

    /// About how far the clock of a replica is ahead of this host machine's, in nanoseconds.
    fn ahead_ns(&self, _node: usize) -> u64 {
        0
    }

    /// For each group, the status of every replica that serves and must have the common state.
    fn statuses(&mut self) -> anyhow::Result<Vec<Vec<Status>>>;

    /// Lets the check's [clients](Check::clients) read every node once. `None` if the user has interrupted the run.
    fn read_all(&mut self) -> anyhow::Result<Option<Vec<Result<(), Failure>>>>;
}

/// What a check has found.
#[derive(Debug)]
pub struct Findings {
    /// The verdict.
    pub judgement: Judgement,
    /// How fresh reads were, where they may be stale.
    pub freshness: Freshness,
    /// The times until the writes of the window were on all nodes, if reads have shown them.
    pub visible_ns: Option<Histogram<u64>>,
    /// What the figures do not show.
    pub remark: Option<String>,
}

impl From<Judgement> for Findings {
    fn from(judgement: Judgement) -> Self {
        Self { judgement, freshness: Freshness::default(), visible_ns: None, remark: None }
    }
}
