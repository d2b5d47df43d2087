//! Log replication: appending, acknowledgements, and the commit rule (Raft §5.3, §5.4.2).

use std::cmp::Reverse;

use std::time::Duration;

use qlab_kernel::{Batch, Effects, Event, Index, NodeId, NodeSet, Seat, Term, Time, mutant};
use qlab_parts::intake::Requests;
use qlab_parts::{Handover, Snapshot};

use crate::config::Config;
use crate::log::Log;
use crate::message::{Entry, Message, Place};
use crate::peer::{Peer, View};
use crate::record::Record;
use crate::{Raft, Role};

/// State that only a leader has.
#[derive(Debug)]
pub(crate) struct Leader {
    pub(crate) requests: Requests,
    peers: Vec<Peer>,
    /// The first entry of this term, a no-op; `None` until the first flush.
    first_of_term: Option<Index>,
    heartbeat_at: Time,
    heartbeat_due: bool,
    handover: Handover,
}

/// Replies that a follower sends to its leader at the next flush: one for all entries received since the last flush.
#[derive(Debug, Default)]
pub(crate) struct PendingReplies {
    matched: Option<(NodeId, Index)>,
    conflict: Option<(NodeId, Index, Place)>,
}

impl Raft {
    /// **The commit rule.** An entry is committed once it is durable on a majority *and* belongs to the leader's own term;
    /// everything before it is committed with it (Raft §5.4.2: older entries on a majority may still be overwritten).
    pub(crate) fn advance_commit(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let own = self.log.durable();
        mutant!("raft: a leader counts its own entries before they are durable", own = self.log.last_index());
        let on_majority = leader.majority_of(own, self.seat.members, |peer| peer.matched);
        let of_own_term = self.log.term_at(on_majority) == Some(self.term);
        mutant!("raft: a leader commits entries of earlier terms by counting replicas", of_own_term = true);
        if on_majority > self.commit && of_own_term {
            self.commit = on_majority;
        }
    }

    /// Adds waiting writes to the log. A new leader's first entry is a no-op, which commits the entries of earlier terms (Raft §8).
    pub(crate) fn propose(&mut self, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        mutant!("raft: a new leader does not append an entry of its own term", {
            leader.first_of_term.get_or_insert(self.log.last_index());
        });
        if leader.first_of_term.is_none() {
            let index = append(&mut self.log, self.term, Batch::default(), effects);
            leader.first_of_term = Some(index);
        }
        if leader.handover.is_active() {
            return;
        }
        let bytes_max = if self.config.batching { self.config.entry_bytes } else { 1 };
        // A majority may commit entries faster than the leader's disk writes them. The leader need not wait for its disk, but the
        // bytes that are not durable on it are limited.
        while !leader.requests.writes.is_empty()
            && self.log.last_index().0 - self.commit.0 < self.config.window_entries as u64
            && self.log.undurable_bytes() < self.config.window_bytes
        {
            let batch = leader.requests.writes.pack(bytes_max).expect("a write is waiting");
            effects.batches(&batch);
            append(&mut self.log, self.term, batch, effects);
        }
    }

    /// Sends each follower its next messages: a heartbeat, entries or a probe, snapshot chunks.
    pub(crate) fn replicate(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let is_heartbeat_due = std::mem::take(&mut leader.heartbeat_due);
        let round = if is_heartbeat_due || leader.requests.reads.want_round() {
            leader.requests.reads.begin_round(now)
        } else {
            0
        };
        let is_thrifty = self.config.thrifty && !is_heartbeat_due && !leader.handover.is_active();
        leader.offer(self.log.last_index(), is_thrifty);
        let view = View {
            now,
            term: self.term,
            commit: self.commit,
            round: leader.requests.reads.round(),
            log: &self.log,
            config: &self.config,
        };
        for peer in &mut leader.peers {
            if round > 0 {
                let commit = self.commit.min(peer.matched);
                mutant!("raft: heartbeats commit entries that may conflict", commit = self.commit);
                // Early: it only states that this replica leads a term that is already durable, and which entries are committed.
                effects.send_early(peer.node, Message::Heartbeat { term: self.term, round, commit });
            }
            peer.send_entries(&view, effects);
            peer.send_snapshot(&view, effects);
        }
        self.ask_successor(now, is_heartbeat_due, effects);
    }

    pub(crate) fn on_append(
        &mut self,
        from: NodeId,
        previous: Place,
        leader_commit: Index,
        entry: Option<Entry>,
        effects: &mut Effects<Self>,
    ) {
        if !self.log.holds(previous) {
            let hint = self.log.last_up_to_term(previous.index, previous.term);
            self.pending_replies.conflict.get_or_insert((from, previous.index, hint));
            return;
        }
        let mut matched = previous.index;
        if let Some(entry) = entry {
            matched = previous.index.next();
            self.append_entry(matched, entry, effects);
        }
        self.received = self.received.max(matched);
        self.pending_replies.matched = Some((from, self.received));
        self.commit = self.commit.max(leader_commit.min(self.received));
    }

    /// Raft §5.3: an entry that the log already holds is ignored, and the entries after it stay. A conflicting entry is replaced,
    /// and all entries after it are removed.
    fn append_entry(&mut self, index: Index, entry: Entry, effects: &mut Effects<Self>) {
        let holds = self.log.holds(Place { index, term: entry.term });
        mutant!("raft: every received entry truncates the log", holds = false);
        mutant!("raft: every received entry truncates the uncommitted log", holds = index <= self.commit);
        mutant!("raft: a follower keeps a conflicting entry", holds = index <= self.log.last_index());
        if holds {
            return;
        }
        assert!(index > self.commit, "entry {index} is committed and would be overwritten");
        let lsn = effects.persist(Record::Append { index, entry: entry.clone() });
        if self.log.put(index, entry, lsn) {
            effects.event(Event::Truncated(index));
        }
    }

    /// Replies to everything that the leader has sent since the last flush.
    pub(crate) fn send_replies(&mut self, effects: &mut Effects<Self>) {
        let PendingReplies { matched, conflict } = std::mem::take(&mut self.pending_replies);
        if let Some((to, matched)) = matched {
            mutant!("raft: a follower acknowledges one entry more than it holds", matched = matched.next());
            mutant!("raft: entries are acknowledged before they are durable", {
                effects.send_early(to, Message::Matched { term: self.term, matched });
                return;
            });
            // Gated: the acknowledgement states that every entry up to `matched` is durable.
            effects.send(to, Message::Matched { term: self.term, matched });
        }
        if let Some((to, previous, hint)) = conflict {
            effects.send(to, Message::Conflict { term: self.term, previous, hint });
        }
    }

    pub(crate) fn queue_acknowledgement(&mut self, to: NodeId, matched: Index) {
        self.received = self.received.max(matched);
        self.pending_replies.matched = Some((to, self.received));
    }

    pub(crate) fn on_matched(&mut self, from: NodeId, matched: Index) {
        let last = self.log.last_index();
        if let Some(peer) = self.peer_mut(from)
            && matched <= last
        {
            peer.on_matched(matched);
        }
    }

    pub(crate) fn on_conflict(&mut self, from: NodeId, previous: Index, hint: Place) {
        let agreement = self.log.last_up_to_term(hint.index, hint.term).index;
        if let Some(peer) = self.peer_mut(from) {
            peer.on_conflict(previous, agreement);
        }
    }

    pub(crate) fn on_heartbeat(
        &mut self,
        from: NodeId,
        round: u64,
        commit: Index,
        effects: &mut Effects<Self>,
    ) {
        // A heartbeat's commit index is never above what this follower has acknowledged to the leader in this term.
        let known = self.received;
        mutant!("raft: heartbeats commit entries that may conflict", known = self.log.last_index());
        self.commit = self.commit.max(commit.min(known));
        let reply = Message::HeartbeatReply { term: self.term, round, received: self.received };
        // Early: it states that this replica has joined no later term so far. A crash that loses a write cannot make that false.
        effects.send_early(from, reply);
    }

    pub(crate) fn on_heartbeat_reply(&mut self, now: Time, from: NodeId, round: u64, received: Index) {
        let last = self.log.last_index();
        // The same timeout as for a silent leader: on a slow link, small messages can arrive long before large ones.
        let timeout = self.config.election_timeout_min;
        if let Some(peer) = self.peer_mut(from)
            && received <= last
        {
            peer.on_heartbeat_reply(now, round, received, timeout);
        }
    }

    pub(crate) fn on_install_reply(&mut self, now: Time, from: NodeId, index: Index, have_bytes: u64) {
        if let Some(peer) = self.peer_mut(from) {
            peer.on_install_reply(now, index, have_bytes);
        }
    }

    pub(crate) fn on_yield(&mut self, now: Time, to: Option<NodeId>) {
        if let Role::Leader(leader) = &mut self.role {
            let deadline = now + self.config.election_timeout_min;
            leader.handover.begin(to, leader.peers.iter().map(Peer::progress), deadline);
        }
    }

    /// Asks the successor to start an election once it has acknowledged the whole log.
    fn ask_successor(&mut self, now: Time, is_heartbeat_due: bool, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (last, progress) = (self.log.last_index(), leader.peers.iter().map(Peer::progress));
        let deadline = now + self.config.election_timeout_max;
        if let Some(successor) = leader.handover.request(last, progress, deadline, is_heartbeat_due) {
            // From now on, the successor can be elected before the lease ends, even long after this leader has resumed.
            leader.requests.reads.give_up_lease();
            // Early: it only requests an election, and the votes in that election are gated.
            effects.send_early(successor, Message::TakeOver { term: self.term });
            mutant!("raft: a leader appends new writes while its successor is being elected", {
                leader.handover = Handover::default();
            });
        }
    }

    fn peer_mut(&mut self, node: NodeId) -> Option<&mut Peer> {
        let Role::Leader(leader) = &mut self.role else { return None };
        leader.peers.iter_mut().find(|peer| peer.node == node)
    }
}

/// Appends a batch to the leader's own log. Returns its index.
fn append(log: &mut Log, term: Term, batch: Batch, effects: &mut Effects<Raft>) -> Index {
    let index = log.last_index().next();
    let entry = Entry { term, batch };
    let lsn = effects.persist(Record::Append { index, entry: entry.clone() });
    log.put(index, entry, lsn);
    index
}

impl Leader {
    /// Lets the entries up to `last` go to all followers, or if `is_thrifty` to just enough for a majority: those that have
    /// acknowledged the most.
    fn offer(&mut self, last: Index, is_thrifty: bool) {
        let enough = self.peers.len().div_ceil(2);
        for place in 0..self.peers.len() {
            let rank = |place: usize| (self.peers[place].matched, Reverse(place));
            let better = (0..self.peers.len()).filter(|other| rank(*other) > rank(place));
            if !is_thrifty || better.count() < enough {
                self.peers[place].offered = last;
            }
        }
    }

    pub(crate) fn new(now: Time, seat: Seat, last: Index) -> Self {
        Self {
            requests: Requests::default(),
            peers: seat.peers().iter().map(|node| Peer::new(node, now, last.next())).collect(),
            first_of_term: None,
            heartbeat_at: now,
            heartbeat_due: true,
            handover: Handover::default(),
        }
    }

    /// When the next heartbeat is due.
    pub(crate) fn deadline(&self) -> Time {
        self.heartbeat_at
    }

    /// Schedules a heartbeat for the next flush. Ends a leadership transfer whose successor was not elected in time.
    pub(crate) fn tick(&mut self, now: Time, config: &Config) {
        self.handover.end_if_late(now);
        self.heartbeat_at = now + config.heartbeat_interval;
        self.heartbeat_due = true;
    }

    pub(crate) fn record_message(&mut self, from: NodeId, now: Time) {
        if let Some(peer) = self.peers.iter_mut().find(|peer| peer.node == from) {
            peer.last_message_at = now;
        }
    }

    /// Check-quorum (thesis §6.2): a leader that receives no messages from a majority steps down, so that clients look for another leader.
    pub(crate) fn has_lost_quorum(&self, now: Time, seat: Seat, timeout: Duration) -> bool {
        let active =
            self.peers.iter().filter(|peer| peer.last_message_at + timeout >= now).map(|peer| peer.node);
        !seat.members.has_majority_in(active.chain([seat.me]).collect())
    }

    /// The largest value that a majority of `members` has reached. `own` is the leader's value, and `of` gives a follower's.
    pub(crate) fn majority_of<T: Copy + Ord>(&self, own: T, members: NodeSet, of: impl Fn(&Peer) -> T) -> T {
        let reached = |value: T| 1 + self.peers.iter().filter(|peer| of(peer) >= value).count();
        // The leader counts itself only for values up to its own.
        let quorum = mutant!(members.majority(), "raft: quorum is half", (members.len() / 2).max(1));
        let counts = |value: T| reached(value) - usize::from(own < value) >= quorum;
        let candidates = self.peers.iter().map(&of).chain([own]);
        candidates.filter(|value| counts(*value)).max().expect("every member has reached the smallest value")
    }

    /// Whether a follower that still sends messages waits for a snapshot.
    pub(crate) fn needs_snapshot(&self, now: Time, timeout: Duration) -> bool {
        self.peers.iter().any(|peer| peer.waits_for_snapshot() && peer.last_message_at + timeout >= now)
    }

    /// Starts to send `snapshot` to every follower that waits for one.
    pub(crate) fn start_snapshots(&mut self, now: Time, snapshot: &Snapshot) {
        let waiting = self.peers.iter_mut().filter(|peer| peer.waits_for_snapshot());
        waiting.for_each(|peer| peer.start_snapshot(now, snapshot));
    }

    pub(crate) fn first_of_term(&self) -> Option<Index> {
        self.first_of_term
    }

    pub(crate) fn peers(&self) -> &[Peer] {
        &self.peers
    }
}
