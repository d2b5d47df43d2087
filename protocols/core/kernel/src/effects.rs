//! The outputs of a replica, and the durability gate.
//!
//! The gate: journal records are numbered ([`Lsn`]). A message or reply waits until every record persisted before it is durable,
//! unless the protocol sends it early and gives the reason in a comment. If every output waits, a replica behaves like one that
//! syncs its disk after every step and only sends later. So protocols are written as if disks were instant. Commits never wait: a
//! committed entry is safe by the protocol's own quorum, whichever disks that quorum counted.

use bytes::Bytes;

use crate::client::Form;
use crate::eventual::Holding;
use crate::path::Path;
use crate::{Batch, Image, Index, Lsn, NodeId, Outcome, Protocol, Sequence, SessionId, Term, Ticket};

/// A channel for messages between two replicas. Lanes do not block each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Small and urgent: votes, heartbeats, acknowledgements.
    Control,
    /// Large: log entries, snapshots.
    Bulk,
    /// Small messages that are useless when late. They may be lost, duplicated or reordered. A message that exceeds the path's
    /// datagram size is never sent.
    Datagram,
}

/// A message to be sent.
#[derive(Clone, Debug)]
pub struct Outgoing<M> {
    /// The receiver.
    pub to: NodeId,
    /// The message waits until this record is durable. Zero: it does not wait.
    pub after: Lsn,
    /// The protocol's message.
    pub message: M,
}

/// Work for the state machine, to be done in the given order.
#[derive(Clone, Debug)]
pub enum Commit {
    /// Execute an entry. Indices have no gaps.
    Apply {
        /// The entry's position in the log.
        index: Index,
        /// The entry's commands; empty for a no-op.
        batch: Batch,
    },
    /// Execute an entry that may still be replaced by another one. Its answers name the view. `Confirm` makes it final. If another
    /// entry is executed instead, this one is undone first.
    Tentative {
        /// The entry's position in the log.
        index: Index,
        /// The entry's commands. None of them opens a session.
        batch: Batch,
        /// The view in which the entry is prepared.
        view: Term,
    },
    /// The entry that was executed tentatively is committed.
    Confirm,
    /// Answer queries from the current state, which includes every commit before this one.
    Query {
        /// Identifies the sender of the queries to the host.
        ticket: Ticket,
        /// The queries.
        batch: Batch,
        /// The form of the answers, if the queries were not ordered. They say so, and a client waits for more equal ones. `None` if one
        /// correct replica's answer is enough.
        unordered_in: Option<Form>,
    },
    /// Take a snapshot of the state, and return it as [`Input::Captured`](crate::Input::Captured).
    Capture,
    /// Replace the state by a snapshot.
    Restore {
        /// The last entry in the snapshot.
        index: Index,
        /// The serialised state machine.
        image: Image,
    },
}

/// Why a replica refused a request. The client may retry it with the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// This replica does not lead. Names the leader, if known.
    NotLeader(Option<NodeId>),
    /// A window is full; retry later.
    Busy,
    /// An unordered read cannot be answered; send it again at once, to be ordered.
    Conflict,
}

/// A refused request.
#[derive(Clone, Debug)]
pub struct Refused {
    /// Identifies the sender of the request to the host.
    pub ticket: Ticket,
    /// The refused commands; the host names them in its answer to the client.
    pub batch: Batch,
    /// The reason.
    pub refusal: Refusal,
}

/// An answer to a client from a protocol that stores the values itself, without a state machine.
#[derive(Clone, Debug)]
pub struct Reply {
    /// Session of the answered command.
    pub session: SessionId,
    /// Number of the command; zero for the opening of the session.
    pub sequence: Sequence,
    /// The reply waits until this record is durable. Zero: it does not wait.
    pub after: Lsn,
    /// The result.
    pub body: ReplyBody,
}

/// Result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplyBody {
    /// Result of a write.
    Written(Outcome),
    /// Result of a query.
    Found {
        /// One of the statuses in [`command`](crate::command).
        status: u8,
        /// The value; empty if there is none.
        value: Bytes,
    },
}

/// Events for observers: traces, coverage, and invariants across replicas. No protocol depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// This replica became the leader.
    Elected(Term),
    /// This replica stopped leading.
    Deposed(Term),
    /// A view with another leader began, and the host must notify clients.
    ViewEntered(Term),
    /// This replica asks for votes.
    Campaigned(Term),
    /// This replica dropped the entries from this index on, to follow its leader.
    Truncated(Index),
    /// This replica replaced its log up to this index by a snapshot.
    Compacted(Index),
    /// This replica installed a peer's snapshot up to this index.
    Installed(Index),
    /// A peer violated the protocol and was ignored.
    Misbehaved(NodeId),
    /// This replica has received everything that a node wrote in one of its incarnations, up to this version.
    Learned {
        /// The node.
        writer: NodeId,
        /// Its incarnation: each start of the node begins a new one.
        life: u32,
        /// The last version received.
        version: u64,
    },
    /// This replica considers a node alive again.
    FoundAlive(NodeId),
    /// This replica suspects that a node has failed.
    Suspected(NodeId),
    /// This replica considers a node failed.
    DeclaredDead(NodeId),
}

/// The outputs of a replica. The protocol only adds to them. The driver only reads, takes and clears them.
#[derive(Clone, Debug)]
pub struct Effects<P: Protocol> {
    records: Vec<P::Record>,
    last: Lsn,
    awaited: Lsn,
    needed_from: Lsn,
    sends: Vec<Outgoing<P::Message>>,
    commits: Vec<Commit>,
    replies: Vec<Reply>,
    refusals: Vec<Refused>,
    events: Vec<Event>,
    holdings: Vec<Holding>,
    batched: Vec<Batch>,
    /// By the number of the peer.
    paths: Vec<Path>,
    /// In ascending order.
    backed_up: Vec<SessionId>,
}

impl<P: Protocol> Effects<P> {
    /// No outputs yet, for a replica whose journal ends with record `last`.
    #[must_use]
    pub fn new(last: Lsn) -> Self {
        Self {
            records: Vec::new(),
            last,
            awaited: last,
            needed_from: Lsn::ZERO,
            sends: Vec::new(),
            commits: Vec::new(),
            replies: Vec::new(),
            refusals: Vec::new(),
            events: Vec::new(),
            holdings: Vec::new(),
            batched: Vec::new(),
            paths: Vec::new(),
            backed_up: Vec::new(),
        }
    }

    /// Adds a record that must survive a crash. Returns its number.
    pub fn persist(&mut self, record: P::Record) -> Lsn {
        self.awaited = self.persist_unawaited(record);
        self.last
    }

    /// Adds a record that nothing waits for by itself. It becomes durable with the next record, message or reply that waits. A
    /// crash before that loses it.
    pub fn persist_unawaited(&mut self, record: P::Record) -> Lsn {
        self.last = self.last.next();
        self.records.push(record);
        self.last
    }

    /// Number of the last record.
    #[must_use]
    pub const fn last(&self) -> Lsn {
        self.last
    }

    /// The last record that must become durable without delay. Hosts need not sync the records after it.
    #[must_use]
    pub const fn awaited(&self) -> Lsn {
        self.awaited
    }

    /// Declares that no recovery needs a record below `lsn`, which must not decrease.
    pub fn release_below(&mut self, lsn: Lsn) {
        assert!(
            lsn >= self.needed_from && lsn <= self.last.next(),
            "`lsn` must not decrease or exceed the next record"
        );
        self.needed_from = lsn;
    }

    /// Sends a message once everything persisted so far is durable.
    pub fn send(&mut self, to: NodeId, message: P::Message) {
        self.awaited = self.last;
        self.sends.push(Outgoing { to, after: self.last, message });
    }

    /// Sends a message at once. Each caller gives the reason why that is safe.
    pub fn send_early(&mut self, to: NodeId, message: P::Message) {
        self.sends.push(Outgoing { to, after: Lsn::ZERO, message });
    }

    /// What became of the messages to a peer, as far as the host knew before this burst.
    #[must_use]
    pub fn path(&self, to: NodeId) -> Path {
        self.paths.get(usize::from(to.0)).copied().unwrap_or(Path::UNKNOWN)
    }

    /// Sets the paths to all replicas, by their numbers. They hold until the next call.
    pub fn set_paths(&mut self, paths: &[Path]) {
        paths.clone_into(&mut self.paths);
    }

    /// Whether earlier answers fill the connection of a session. A host runs a burst when that ends. A core should hold large answers
    /// back until then, because a host closes a connection whose queue overflows.
    #[must_use]
    pub fn is_backed_up(&self, session: SessionId) -> bool {
        self.backed_up.binary_search(&session).is_ok()
    }

    /// Sets the sessions that are [backed up](Self::is_backed_up). They hold until the next call.
    pub fn set_backed_up(&mut self, mut sessions: Vec<SessionId>) {
        sessions.sort_unstable();
        self.backed_up = sessions;
    }

    /// Adds work for the state machine.
    pub fn commit(&mut self, commit: Commit) {
        self.commits.push(commit);
    }

    /// Answers a command once everything persisted so far is durable.
    pub fn reply(&mut self, session: SessionId, sequence: Sequence, body: ReplyBody) {
        self.awaited = self.last;
        self.replies.push(Reply { session, sequence, after: self.last, body });
    }

    /// Answers a command at once. Each caller gives the reason why that is safe.
    pub fn reply_early(&mut self, session: SessionId, sequence: Sequence, body: ReplyBody) {
        self.replies.push(Reply { session, sequence, after: Lsn::ZERO, body });
    }

    /// Refuses a request.
    pub fn refuse(&mut self, ticket: Ticket, batch: Batch, refusal: Refusal) {
        self.refusals.push(Refused { ticket, batch, refusal });
    }

    /// Reports an event to observers.
    pub fn event(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Reports to observers that an eventually consistent replica has stored a version of a key.
    pub fn holds(&mut self, holding: Holding) {
        self.holdings.push(holding);
    }

    /// Reports to observers that these commands have left the queue of requests for an entry.
    pub fn batches(&mut self, batch: &Batch) {
        self.batched.push(batch.clone());
    }

    /// The commands that have entered an entry in this burst.
    #[must_use]
    pub fn batched(&self) -> &[Batch] {
        &self.batched
    }

    /// The messages that the host has not taken yet.
    #[must_use]
    pub fn sends(&self) -> &[Outgoing<P::Message>] {
        &self.sends
    }

    /// The records of this burst with their numbers, oldest first.
    pub fn records(&self) -> impl ExactSizeIterator<Item = (Lsn, &P::Record)> {
        let first = self.last.0 + 1 - self.records.len() as u64;
        self.records.iter().enumerate().map(move |(i, record)| (Lsn(first + i as u64), record))
    }

    /// The lowest record that a recovery may need; zero means that it needs all of them.
    #[must_use]
    pub const fn needed_from(&self) -> Lsn {
        self.needed_from
    }

    /// Takes the messages out.
    pub fn take_sends(&mut self) -> std::vec::Drain<'_, Outgoing<P::Message>> {
        self.sends.drain(..)
    }

    /// Takes the work for the state machine out.
    pub fn take_commits(&mut self) -> std::vec::Drain<'_, Commit> {
        self.commits.drain(..)
    }

    /// Takes the replies out.
    pub fn take_replies(&mut self) -> std::vec::Drain<'_, Reply> {
        self.replies.drain(..)
    }

    /// Takes the refused requests out.
    pub fn take_refusals(&mut self) -> std::vec::Drain<'_, Refused> {
        self.refusals.drain(..)
    }

    /// Takes the events out.
    pub fn take_events(&mut self) -> std::vec::Drain<'_, Event> {
        self.events.drain(..)
    }

    /// Takes the stored versions out.
    pub fn take_holdings(&mut self) -> impl Iterator<Item = Holding> {
        self.holdings.drain(..)
    }

    /// Removes all outputs. Allocated capacity and record numbers stay.
    pub fn clear(&mut self) {
        self.records.clear();
        self.sends.clear();
        self.commits.clear();
        self.replies.clear();
        self.refusals.clear();
        self.events.clear();
        self.holdings.clear();
        self.batched.clear();
    }
}
