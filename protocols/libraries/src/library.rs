//! What the adapter needs from a library.

use std::fmt::Debug;
use std::time::Duration;

use qlab_kernel::path::Path;
use qlab_kernel::{Batch, Index, NodeId, Seat, Term, Time, Wire};

use crate::Config;
use crate::links::{Letter, Links, Post};
use crate::store::SharedStore;

/// One replica of a library. It keeps its log and its durable state in the store, and gets its time and its random numbers from the caller.
///
/// In each burst the adapter passes on the inputs, calls `advance`, proposes entries and rounds if the replica leads, and calls
/// `flush`.
pub trait Library: Sized + 'static {
    /// The system's name.
    const NAME: &'static str;
    /// The crate and its version.
    const VERSION: &'static str;
    /// Whether it needs links that may lose messages, but neither repeat nor reorder them. The bulk lane is one.
    const NEEDS_ORDER: bool = false;
    /// What must survive a crash beside the log, such as a vote.
    type State: Wire + Copy + Debug + Default + PartialEq;
    /// A message without its entries and its snapshot.
    type Head: Wire + Clone + Debug;

    /// Starts from what the store has recovered. The state machine is that of its snapshot.
    fn start(seat: Seat, config: &Config, now: Time, store: SharedStore<Self::State>) -> Self;

    /// Takes a message.
    fn receive(&mut self, now: Time, from: NodeId, letter: Letter<Self::Head>);

    /// More of the store has become durable.
    fn synced(&mut self) {}

    /// When `advance` must be called without any input.
    fn deadline(&self) -> Option<Time>;

    /// Does all work that is due.
    fn advance(&mut self, now: Time, surroundings: &Surroundings<'_, Self::Head>) -> Status;

    /// Appends these entries to the store. The replica is a leader that is ready.
    fn propose(&mut self, entries: Vec<Batch>);

    /// Has this leader confirmed, for the reads that have arrived so far. Rounds ascend.
    fn confirm(&mut self, round: u64);

    /// Begins to transfer the leadership to a peer. It does nothing if the replica no longer leads.
    fn hand_over(&mut self, to: NodeId);

    /// The store has a new snapshot of this replica's own state machine.
    fn captured(&mut self) {}

    /// Entries up to this one may leave the store. Its snapshot covers them.
    fn compact(&mut self, index: Index);

    /// Ends a burst, and adds its outputs.
    fn flush(&mut self, output: &mut Output<Self::Head>);
}

/// What a library may know about its connections.
pub struct Surroundings<'a, H> {
    /// The messages that wait to be sent, or that have arrived in part.
    pub links: &'a Links<H>,
    /// What became of the messages to a peer.
    pub path: &'a dyn Fn(NodeId) -> Path,
}

/// How far a replica is.
#[derive(Clone, Copy, Debug)]
pub struct Status {
    /// Its term, or the number of its ballot.
    pub term: Term,
    /// Its role in that term.
    pub role: Role,
    /// The last entry that may be applied.
    pub committed: Index,
}

/// A replica's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It follows this leader, if it knows one.
    Follower(Option<NodeId>),
    /// It asks for votes.
    Candidate,
    /// It leads.
    Leader {
        /// Whether it takes proposals and rounds yet.
        is_ready: bool,
    },
}

/// The outputs of a burst.
#[derive(Debug)]
pub struct Output<H> {
    /// Messages, in order.
    pub posts: Vec<Post<H>>,
    /// Confirmed rounds, each with the entry that must be applied before its reads.
    pub confirmed: Vec<(u64, Index)>,
}

/// When the tick after the one at `due` is due. A late wake-up does not slow the ticks, and a pause causes no series of them.
#[must_use]
pub fn next_tick(due: Time, interval: Duration, now: Time) -> Time {
    (due + interval).max(now + interval / 2)
}

/// The id of a replica in a library that numbers them from 1.
#[must_use]
pub fn id_of(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

/// The replica with such an id; `None` for 0.
#[must_use]
pub fn node_of(id: u64) -> Option<NodeId> {
    id.checked_sub(1).map(|number| NodeId(number as u16))
}
