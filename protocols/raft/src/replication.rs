//! Log replication: appending, acknowledgements, and the commit rule (Raft §5.3, §5.4.2).

use std::cmp::Reverse;
use std::time::Duration;

use qlab_kernel::path::Path;
use qlab_kernel::{Batch, Effects, Event, Index, NodeId, NodeSet, Time, mutant};
use qlab_parts::intake::Requests;
use qlab_parts::window::LossCheck;
use qlab_parts::{Handover, Snapshot};

use crate::config::Config;
use crate::log::Log;
use crate::membership::Membership;
use crate::message::{Entry, Message, Place};
use crate::peer::{Peer, View};
use crate::reconfiguration::Change;
use crate::record::Record;
use crate::{Raft, Role};

/// State that only a leader has.
#[derive(Debug, Default)]
pub(crate) struct Leader {
    pub(crate) requests: Requests,
    me: NodeId,
    /// The other replicas of the latest configuration.
    peers: Vec<Peer>,
    /// The first entry of this term, a no-op; `None` until the first flush.
    first_of_term: Option<Index>,
    pub(crate) heartbeat_at: Time,
    heartbeat_due: bool,
    pub(crate) handover: Handover,
    pub(crate) change: Option<Change>,
}

/// Replies that a follower sends to its leader at the next flush: one for all entries received since the last flush.
#[derive(Debug, Default)]
pub(crate) struct PendingReplies {
    matched: Option<(NodeId, Index)>,
    conflict: Option<(NodeId, Index, Place)>,
}

impl Raft {
    /// **The commit rule.** An entry is committed once it is durable on a quorum of the latest configuration *and* belongs to the
    /// leader's own term; everything before it is committed with it (Raft §5.4.2: older entries on a majority may still be overwritten).
    pub(crate) fn advance_commit(&mut self) {
        let Role::Leader(leader) = &self.role else { return };
        let own = self.log.durable();
        mutant!("raft: a leader counts its own entries before they are durable", own = self.log.last_index());
        let on_majority = leader.quorum_of(own, self.memberships.latest(), |peer| peer.matched);
        let of_own_term = self.log.term_at(on_majority) == Some(self.term);
        mutant!("raft: a leader commits entries of earlier terms by counting replicas", of_own_term = true);
        if on_majority > self.commit && of_own_term {
            self.commit = on_majority;
        }
    }

    /// Adds waiting writes to the log. A new leader's first entry is a no-op, which commits the entries of earlier terms (Raft §8).
    pub(crate) fn propose(&mut self, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        mutant!(NO_ENTRY_OF_TERM, { _ = leader.first_of_term.get_or_insert(self.log.last_index()) });
        if leader.first_of_term.is_none() {
            leader.first_of_term = Some(self.log.last_index().next());
            self.append_batch(Batch::default(), effects);
        }
        let requests_max = if self.config.batching { self.config.entry_requests } else { 1 };
        // A majority may commit entries faster than the leader's disk writes them. The leader need not wait for its disk, but the
        // bytes that are not durable on it are limited.
        while let Role::Leader(leader) = &mut self.role
            && !leader.handover.is_active()
            && !leader.requests.writes.is_empty()
            && self.log.last_index().0 - self.commit.0 < self.config.window_entries as u64
            && self.log.undurable_bytes() < self.config.window_bytes
        {
            let batch = leader
                .requests
                .writes
                .pack_at_most(requests_max, self.config.entry_bytes)
                .expect("a write is waiting");
            effects.batches(&batch);
            self.append_batch(batch, effects);
        }
    }

    /// Appends a batch to the leader's own log.
    fn append_batch(&mut self, batch: Batch, effects: &mut Effects<Self>) {
        self.write_entry(self.log.last_index().next(), Entry { term: self.term, batch }, None, effects);
    }

    /// Makes an entry the last one of the log, in memory and in the journal. The configuration that it may hold is in use from now on.
    pub(crate) fn write_entry(
        &mut self,
        index: Index,
        entry: Entry,
        membership: Option<Membership>,
        effects: &mut Effects<Self>,
    ) {
        let lsn = effects.persist(match membership {
            None => Record::Append { index, entry: entry.clone() },
            Some(membership) => Record::Configure { index, term: entry.term, membership },
        });
        self.memberships.put(index, membership);
        if self.log.put(index, entry, lsn) {
            effects.event(Event::Truncated(index));
        }
    }

    /// Sends each follower its next messages: a heartbeat, entries or a probe, snapshot chunks.
    pub(crate) fn replicate(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let is_heartbeat_due = std::mem::take(&mut leader.heartbeat_due);
        let round = if is_heartbeat_due || leader.requests.reads.want_round(now) {
            leader.requests.reads.begin_round(now)
        } else {
            0
        };
        let is_thrifty = self.config.thrifty && !is_heartbeat_due && !leader.handover.is_active();
        leader.offer(self.log.last_index(), self.memberships.latest(), is_thrifty);
        let view = View {
            now,
            term: self.term,
            commit: self.commit,
            round: leader.requests.reads.round(),
            log: &self.log,
            memberships: &self.memberships,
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
            peer.send_snapshot(&view, !leader.handover.is_active(), effects);
        }
        self.ask_successor(now, is_heartbeat_due, effects);
    }

    pub(crate) fn on_append(
        &mut self,
        from: NodeId,
        previous: Place,
        leader_commit: Index,
        entry: Option<Entry>,
        membership: Option<Membership>,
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
            self.append_entry(matched, entry, membership, effects);
        }
        self.queue_acknowledgement(from, matched);
        self.commit = self.commit.max(leader_commit.min(self.received));
    }

    /// Raft §5.3: an entry that the log already holds is ignored, and the entries after it stay. A conflicting entry is replaced,
    /// and all entries after it are removed.
    fn append_entry(
        &mut self,
        index: Index,
        entry: Entry,
        membership: Option<Membership>,
        effects: &mut Effects<Self>,
    ) {
        let holds = self.log.holds(Place { index, term: entry.term });
        mutant!("raft: every received entry truncates the log", holds = false);
        mutant!("raft: every received entry truncates the uncommitted log", holds = index <= self.commit);
        mutant!("raft: a follower keeps a conflicting entry", holds = index <= self.log.last_index());
        if holds {
            return;
        }
        assert!(index > self.commit, "entry {index} is committed and would be overwritten");
        let entry = Entry { batch: self.log.memory.keep(entry.batch), ..entry };
        self.write_entry(index, entry, membership, effects);
    }

    /// Replies to everything that the leader has sent since the last flush.
    pub(crate) fn send_replies(&mut self, effects: &mut Effects<Self>) {
        let PendingReplies { matched, conflict } = std::mem::take(&mut self.pending_replies);
        if let Some((to, matched)) = matched {
            mutant!("raft: a follower acknowledges one entry more than it holds", matched = matched.next());
            let reply = Message::Matched { term: self.term, matched };
            mutant!(EARLY_MATCH, { return effects.send_early(to, reply) });
            // Gated: the acknowledgement states that every entry up to `matched` is durable.
            effects.send(to, reply);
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
        let agreement = self.log.last_up_to_term(hint.index, hint.term);
        let is_exact = hint == agreement && !self.probes_stepwise;
        if let Some(peer) = self.peer_mut(from) {
            peer.on_conflict(previous, agreement.index, is_exact);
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

    pub(crate) fn on_heartbeat_reply(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        received: Index,
        path: Path,
    ) {
        let last = self.log.last_index();
        // The same timeout as for a silent leader: on a slow link, small messages can arrive long before large ones.
        let timeout = self.config.election_timeout_min;
        if let Role::Leader(leader) = &mut self.role
            && let Some(peer) = leader.peers.iter_mut().find(|peer| peer.node == from)
            && received <= last
        {
            let check = LossCheck { now, timeout, path, committed: self.commit, handover: &leader.handover };
            peer.on_heartbeat_reply(round, received, &check);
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
            let (round, voters) = (leader.requests.reads.round(), self.memberships.latest().voters);
            leader.heartbeat_due |= leader.handover.begin(round, to, voters.without(self.seat.me), deadline);
        }
    }

    /// Asks the successor to start an election once it has acknowledged the whole log.
    fn ask_successor(&mut self, now: Time, is_heartbeat_due: bool, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (last, progress) = (self.log.last_index(), leader.peers.iter().map(Peer::progress));
        let voters = leader.peers.iter().filter(|peer| self.memberships.latest().voters.contains(peer.node));
        leader.handover.choose(last, voters.map(|peer| (peer.progress(), peer.window.round())));
        // A leader that is removed does not resume but asks another successor, well before its followers would start an election.
        let is_removed = !self.memberships.latest().has_voter(self.seat.me);
        let deadline = now
            + if is_removed {
                self.config.election_timeout_min / 2
            } else {
                self.config.election_timeout_max
            };
        if let Some(successor) = leader.handover.request(last, progress, deadline, is_heartbeat_due) {
            // From now on, the successor can be elected before the lease ends, even long after this leader has resumed.
            leader.requests.reads.give_up_lease();
            // Early: it only requests an election, and the votes in that election are gated.
            effects.send_early(successor, Message::TakeOver { term: self.term });
            mutant!(WRITES_DURING_HANDOVER, { leader.handover = Handover::default() });
        }
    }

    pub(crate) fn peer_mut(&mut self, node: NodeId) -> Option<&mut Peer> {
        let Role::Leader(leader) = &mut self.role else { return None };
        leader.peers.iter_mut().find(|peer| peer.node == node)
    }
}

impl Leader {
    /// Lets the entries up to `last` go to all followers. If `is_thrifty`, they go to the learners and to just enough voters for a
    /// majority: those that have acknowledged the most. A joint configuration is too short-lived to be worth that.
    fn offer(&mut self, last: Index, membership: Membership, is_thrifty: bool) {
        let Membership { voters, .. } = membership;
        let enough = voters.majority() - usize::from(voters.contains(self.me));
        for place in 0..self.peers.len() {
            let rank = |place: usize| (self.peers[place].matched, Reverse(place));
            let votes = |place: usize| voters.contains(self.peers[place].node);
            let better = (0..self.peers.len()).filter(|other| votes(*other) && rank(*other) > rank(place));
            if !is_thrifty || membership.is_joint() || !votes(place) || better.count() < enough {
                self.peers[place].offered = last;
            }
        }
    }

    pub(crate) fn new(now: Time, me: NodeId, membership: Membership, last: Index) -> Self {
        let mut leader = Self { me, heartbeat_at: now, heartbeat_due: true, ..Self::default() };
        leader.replicate_to(membership.replicas().without(me), now, last);
        leader
    }

    /// Makes exactly `nodes` the followers. The log ends with `last`.
    pub(crate) fn replicate_to(&mut self, nodes: NodeSet, now: Time, last: Index) {
        self.peers.retain(|peer| nodes.contains(peer.node));
        let new = nodes.difference(self.peers.iter().map(|peer| peer.node).collect());
        self.peers.extend(new.iter().map(|node| Peer::new(node, now, last.next())));
    }

    /// When the next heartbeat is due, or the next round for reads.
    pub(crate) fn deadline(&self) -> Time {
        self.requests.reads.overlap_at().into_iter().fold(self.heartbeat_at, Time::min)
    }

    /// Schedules a heartbeat for the next flush. Ends a leadership transfer whose successor was not elected in time.
    pub(crate) fn tick(&mut self, now: Time, config: &Config) {
        self.handover.end_if_late(now);
        self.heartbeat_at = now + config.heartbeat_interval;
        self.heartbeat_due = true;
    }

    /// Check-quorum (thesis §6.2): a leader that receives no answers from a majority steps down, so that clients look for another leader.
    pub(crate) fn has_lost_quorum(&self, now: Time, membership: Membership, timeout: Duration) -> bool {
        !self.has_quorum(membership, |peer| peer.last_message_at + timeout >= now)
    }

    /// Whether this leader and the followers that `count` are a quorum.
    pub(crate) fn has_quorum(&self, membership: Membership, counts: impl Fn(&Peer) -> bool) -> bool {
        let counted = self.peers.iter().filter(|peer| counts(peer)).map(|peer| peer.node);
        membership.is_quorum(counted.chain([self.me]).collect())
    }

    /// The largest value that a quorum has reached. `own` is the leader's value, which counts only if it votes. `of` gives a follower's.
    pub(crate) fn quorum_of<T: Copy + Ord>(
        &self,
        own: T,
        membership: Membership,
        of: impl Fn(&Peer) -> T,
    ) -> T {
        let mut all = [(self.me, own); NodeSet::CAPACITY];
        let values = &mut all[..=self.peers.len()];
        values.iter_mut().zip(&self.peers).for_each(|(value, peer)| *value = (peer.node, of(peer)));
        values.sort_unstable_by_key(|(_, value)| Reverse(*value));
        let mut reached = NodeSet::EMPTY;
        let completes_quorum = |(node, _): &&(NodeId, T)| {
            reached.insert(*node);
            let is_quorum = membership.is_quorum(reached);
            mutant!(is_quorum = wrong_quorum(is_quorum, membership, reached, self.me));
            is_quorum
        };
        values.iter().find(completes_quorum).expect("every voter has reached the smallest value").1
    }

    /// Whether a follower that still sends messages waits for a snapshot.
    pub(crate) fn needs_snapshot(&self, now: Time, timeout: Duration) -> bool {
        self.peers.iter().any(|peer| peer.waits_for_snapshot() && peer.last_message_at + timeout >= now)
    }

    /// Starts to send `snapshot` to every follower that waits for one.
    pub(crate) fn start_snapshots(&mut self, now: Time, snapshot: &Snapshot, log: &Log) {
        let waiting = self.peers.iter_mut().filter(|peer| peer.waits_for_snapshot());
        waiting.for_each(|peer| peer.start_snapshot(now, snapshot, log));
    }

    /// Whether the entries up to `commit` include one of this leader's term.
    pub(crate) fn has_committed_in_term(&self, commit: Index) -> bool {
        self.first_of_term.is_some_and(|first| commit >= first)
    }

    pub(crate) fn peers(&self) -> &[Peer] {
        &self.peers
    }
}
