//! The trait that protocols implement, and its inputs.

use std::convert::Infallible;
use std::fmt::Debug;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::eventual::Content;
use crate::{
    Batch, Effects, Image, Index, Lane, Lsn, NodeId, NodeSet, Readings, Ticket, Time, WallTime, Wire,
};

/// A replica of a distributed protocol. It does no I/O, reads no clock, and draws no random number except from its seed.
///
/// Every host drives a replica in the same way:
///
/// 1. [Set the wall clock](Self::set_wall_clock).
/// 2. Step up to [`BURST_INPUTS_MAX`](crate::limits::BURST_INPUTS_MAX) inputs.
/// 3. Flush once.
/// 4. Take all outputs from the effects, and clear them.
/// 5. Ask for the deadline.
///
/// Records reach the journal in order, before an output that waits for them is released. Early messages may leave at once. Each
/// lane to each peer keeps its order, except for datagrams. Commits are executed in order, once. A crash drops the replica and
/// every record that is not durable. A restart calls [`recover`](Self::recover) with the durable records.
pub trait Protocol: Sized {
    /// The protocol's name on the command line and in tables.
    const NAME: &'static str;
    /// Whether every replica answers all clients that are connected to it, because a client accepts a result only from several
    /// replicas. In other protocols a replica answers only the requests that it received itself.
    const EVERY_REPLICA_ANSWERS: bool = false;
    /// Whether no replica's clock is trusted. Then every replica requests the same ticks of the lock service, each by its own clock, and
    /// the protocol must commit only a tick that a correct replica has requested. In other protocols only the leader requests ticks.
    const EVERY_REPLICA_TICKS: bool = false;
    /// The configuration, which must be equal on all replicas.
    type Config: Clone;
    /// The messages between replicas.
    type Message: Message;
    /// The journal records: everything that must survive a crash.
    type Record: Wire + Clone + Debug;

    /// Creates a replica from `records`, the durable ones in order; without any, a new one. It may ask the state machine to
    /// restore a snapshot. It sends and persists nothing.
    fn recover(
        seat: Seat,
        config: &Self::Config,
        now: Time,
        records: impl Iterator<Item = (Lsn, Self::Record)>,
        effects: &mut Effects<Self>,
    ) -> Self;

    /// Passes the time of the host's wall clock, before the inputs of each burst. It is only for timestamps that are compared
    /// across hosts and restarts. A wrong wall clock may change their order and nothing else. Everything else uses `now`.
    fn set_wall_clock(&mut self, _wall: WallTime) {}

    /// Processes one input. This cannot fail: decoding has rejected malformed bytes, and a peer that violates the protocol is
    /// counted and ignored.
    fn step(&mut self, now: Time, input: Input<Self::Message>, effects: &mut Effects<Self>);

    /// Ends a burst: adds the outputs that cover all inputs since the last flush together.
    fn flush(&mut self, now: Time, effects: &mut Effects<Self>);

    /// The latest time for the next [`Input::Timeout`]. Hosts read it after each flush, so no timer is ever stale.
    fn deadline(&self) -> Option<Time>;

    /// The replica that clients should send their requests to, if known; `None` if every replica serves clients.
    fn leader(&self) -> Option<NodeId> {
        None
    }

    /// The replicas that vote, as far as this one knows; `None` if they never change.
    fn members(&self) -> Option<Members> {
        None
    }

    /// Asks for a change after which exactly `voters` vote, which are some of [`Seat::members`]. A burst must follow. Only a leader
    /// acts on the request, and its successor may not know of it. So the caller repeats it until [`members`](Self::members) shows the result.
    fn change_members(&mut self, _voters: NodeSet) {}

    /// Counters since the start and current values that only this protocol has, by name. Results show those that the protocol's
    /// description declares. No verdict depends on them.
    fn counters(&self, _now: Time) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// Values on which figures and verdicts rest.
    fn readings(&self, _now: Time) -> Readings {
        Readings::default()
    }

    /// What an eventually consistent replica stores, for the comparison with its peers; `None` in other protocols.
    fn content(&self) -> Option<Content> {
        None
    }

    /// Number of clients' commands that wait at this replica; a request with several may count as one. While it is high, a host
    /// reads no further requests, so that an overload waits at the clients and not among the replicas' own messages.
    fn backlog(&self) -> usize {
        0
    }

    /// Bytes of requests that the replica takes without a refusal, even if the last request begins within them
    /// and has the largest size. A host reads no more in one burst.
    fn request_room(&self) -> usize {
        usize::MAX
    }

    /// Panics if an invariant that concerns only this replica is violated.
    fn check(&self);
}

/// A message between replicas. It is small; bulk data is inside it as a shared [`Batch`] or [`Bytes`].
pub trait Message: Wire + Clone + Debug {
    /// The lane that the message is sent on.
    fn lane(&self) -> Lane;

    /// Visits the [kind](Wire::kind_name) and the bytes of each value that it carries. Simulations add up the traffic by kind.
    fn visit_parts(&self, visit: &mut dyn FnMut(&'static str, usize)) {
        visit(self.kind_name(), crate::wire::encoded_len(self));
    }
}

impl Message for Infallible {
    fn lane(&self) -> Lane {
        match *self {}
    }
}

/// An input of a replica.
#[derive(Clone, Debug)]
pub enum Input<M> {
    /// A message arrived from a peer. The transport has authenticated the sender.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: M,
    },
    /// A request arrived from a client.
    Request {
        /// Identifies the client to the host if the request is refused.
        ticket: Ticket,
        /// The request.
        request: Request,
        /// Proves the client's identity to every replica, in protocols that tolerate Byzantine replicas; empty in others. It
        /// follows the request in its frame.
        proof: Bytes,
    },
    /// Every record up to this one is durable.
    Durable(Lsn),
    /// The snapshot after applying `index`, as requested with [`Commit::Capture`](crate::Commit::Capture).
    Captured {
        /// The last entry in the snapshot.
        index: Index,
        /// The serialised state machine.
        image: Image,
    },
    /// The deadline has passed.
    Timeout,
    /// Transfer leadership to `to`, or to the best-placed replica. A replica that does not lead ignores this.
    Yield {
        /// The requested successor.
        to: Option<NodeId>,
    },
}

/// A client's request.
#[derive(Clone, Debug)]
pub enum Request {
    /// Execute these commands once, durably, in one order with those of all clients.
    Write(Batch),
    /// Answer these queries from a state that is no older than the request.
    Read(Batch),
}

/// The replicas that vote, in a protocol that can change them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The voters. A replica that joins is among them once it has caught up.
    pub voters: NodeSet,
    /// Whether a change is under way.
    pub is_changing: bool,
}

/// A replica's identity.
#[derive(Clone, Copy, Debug)]
pub struct Seat {
    /// Number of this replica.
    pub me: NodeId,
    /// All replicas, this one included. Where the voters can change, these are all that may ever vote.
    pub members: NodeSet,
    /// Seed of its random numbers.
    pub seed: u64,
}

impl Seat {
    /// All other replicas.
    #[must_use]
    pub fn peers(&self) -> NodeSet {
        self.members.without(self.me)
    }
}
