//! Phase 2: proposing, accepting, acknowledgements, and when a value is chosen (Paxos Made Simple §2.2, §2.3, §3).
//!
//! An acceptor with a gap can neither apply nor remove later slots. Above a limit of memory, it ignores values more than a window beyond the
//! gap. That equals a lost message, so it is safe. The gap is then among the slots that the leader knows to be chosen, so the acceptor
//! learns it without a quorum, and takes values again. It asks at the next heartbeat, because the ignored values fill the leader's window.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use qlab_kernel::knob::Knob;
use qlab_kernel::path::Path;
use qlab_kernel::{Batch, Effects, Index, Lsn, NodeId, NodeSet, Seat, Time, mutant};
use qlab_parts::Handover;
use qlab_parts::intake::Requests;
use qlab_parts::window::LossCheck;

use super::config::Config;
use super::message::{Message, RUNS_MAX, Span};
use super::record::Record;
use super::slots::Slots;
use super::stream::{Stream, View};
use super::{MultiPaxos, Role};
use crate::Ballot;

const RUNS_KNOB: Knob = Knob { usual: RUNS_MAX, tiny: 1 };

/// State that only a leader has.
#[derive(Debug, Default)]
pub(crate) struct Leader {
    pub(crate) requests: Requests,
    pub(crate) heartbeat_at: Time,
    heartbeat_due: bool,
    streams: Vec<Stream>,
    /// The proposed slots that are not known to be chosen. The first one follows the last chosen slot.
    open: VecDeque<Open>,
    /// The next slot to propose in.
    next: Index,
    /// The leader's own accepts that are not durable yet, oldest first, and the bytes of their values.
    writing: VecDeque<Writing>,
    writing_bytes: usize,
    /// The last slot in which a value may have been chosen in an earlier ballot.
    inherited_last: Index,
    /// Fetched values to propose again in slots up to `inherited_last`. In the other slots, the leader proposes the value that it
    /// accepted itself.
    inherited: BTreeMap<Index, Batch>,
    /// The acceptors that get each value first. All of them, unless sending is thrifty.
    preferred: NodeSet,
    /// The last slot whose value also goes to the other acceptors, because it was not chosen in time.
    hedged: Index,
    handover: Handover,
}

/// A proposed slot that is not known to be chosen.
#[derive(Debug)]
struct Open {
    accepted_by: NodeSet,
    proposed_at: Time,
}

/// An accept that is being written to the leader's own disk.
#[derive(Debug)]
struct Writing {
    lsn: Lsn,
    index: Index,
    bytes: usize,
}

/// What an acceptor knows of its leader, and the acknowledgements for the next flush.
#[derive(Debug, Default)]
pub(crate) struct Following {
    /// The leader has reported all slots up to here as chosen.
    commit: Index,
    /// Slots to acknowledge at the next flush, all together.
    accepted: Vec<Span>,
    /// The leader's last request to succeed it holds until then.
    asked_until: Time,
    /// Whether a value was ignored for lack of room since the last heartbeat.
    has_ignored: bool,
}

impl MultiPaxos {
    /// **When a value is chosen**: a leader counts durable accepts in its own ballot. Any other replica takes a slot as chosen if a
    /// peer has sent the chosen value, or if the leader reports the slot as chosen and this replica accepted it in the leader's ballot.
    pub(super) fn advance_chosen(&mut self) {
        let Role::Leader(leader) = &mut self.role else {
            while self.is_known_chosen(self.chosen.next()) {
                self.chosen = self.chosen.next();
            }
            return;
        };
        let quorum = self.quorums.phase_2;
        mutant!("multi-paxos: a quorum of phase 2 lacks one accept", quorum = quorum - 1);
        while leader.open.pop_front_if(|open| open.accepted_by.len() >= quorum).is_some() {
            self.chosen = self.chosen.next();
        }
    }

    /// The leader asks this replica to succeed it. Before it can lead, it must learn every slot that the leader has reported as chosen.
    pub(super) fn on_take_over(&mut self, now: Time, leader: NodeId, effects: &mut Effects<Self>) {
        self.advance_chosen();
        if self.chosen >= self.following.commit {
            return self.campaign(now, self.promised, effects);
        }
        // The leader repeats its request with each heartbeat, for as long as it still wants a successor.
        self.following.asked_until = now + self.config.heartbeat_interval;
        self.record_source(now, leader, self.following.commit);
        self.learn_now(now, effects);
    }

    /// Becomes a candidate if the leader has just asked for that, and the missing slots have arrived.
    pub(super) fn take_over_if_ready(&mut self, now: Time, effects: &mut Effects<Self>) {
        let is_asked = now < self.following.asked_until && matches!(self.role, Role::Follower);
        if is_asked && self.chosen >= self.following.commit {
            self.campaign(now, self.promised, effects);
        }
    }

    fn is_known_chosen(&self, index: Index) -> bool {
        let ballot = self.slots.ballot(index);
        mutant!(EARLIER_IS_CHOSEN, { return ballot > Ballot::ZERO && index <= self.following.commit });
        ballot == Ballot::CHOSEN || index <= self.following.commit && ballot == self.promised
    }

    /// Phase 2a: first proposes again what earlier ballots left in their slots, with no-ops in the gaps, and then new writes.
    pub(super) fn propose(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let requests_max = if self.config.batching { self.config.entry_requests } else { 1 };
        // A quorum may accept values faster than the leader's disk writes them. The leader need not wait for its disk, but the
        // bytes that are not durable on it are limited.
        while leader.open.len() < self.config.window_entries
            && leader.writing_bytes < self.config.window_bytes
        {
            let Some(batch) = leader.next_value(&self.slots, requests_max, self.config.entry_bytes) else {
                return;
            };
            effects.batches(&batch);
            let (ballot, index) = (self.promised, leader.next);
            let lsn = effects.persist(Record::Accept { ballot, index, batch: batch.clone() });
            leader.writing_bytes += batch.len();
            leader.writing.push_back(Writing { lsn, index, bytes: batch.len() });
            self.slots.accept(index, ballot, batch, lsn);
            let accepted_by = NodeSet::EMPTY;
            mutant!(OWN_ACCEPT_COUNTS, accepted_by = NodeSet::from_iter([self.seat.me]));
            mutant!(accepted_by = gap(accepted_by, self.seat, &self.slots, index, leader.inherited_last));
            leader.open.push_back(Open { accepted_by, proposed_at: now });
            leader.next = index.next();
        }
    }

    /// A leader counts its own accept only once it is durable, like any other accept.
    pub(super) fn count_own_accepts(&mut self) {
        let Role::Leader(leader) = &mut self.role else { return };
        while let Some(written) = leader.writing.pop_front_if(|writing| writing.lsn <= self.durable) {
            leader.writing_bytes -= written.bytes;
            leader.count(self.seat.me, written.index, self.chosen);
        }
    }

    /// Sends each acceptor its next messages: a heartbeat and values.
    pub(super) fn replicate(&mut self, now: Time, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let is_heartbeat_due = std::mem::take(&mut leader.heartbeat_due);
        if is_heartbeat_due || leader.requests.reads.want_round(now) {
            let round = leader.requests.reads.begin_round(now);
            for stream in &leader.streams {
                let (ballot, commit, oldest) =
                    (self.promised, self.chosen, stream.window.first().unwrap_or_default());
                // Early: it only states that this replica leads a ballot that is already durable, and which slots are chosen.
                effects.send_early(stream.node, Message::Heartbeat { ballot, round, commit, oldest });
            }
        }
        leader.hedge(now, self.chosen, self.config.thrifty);
        for stream in &mut leader.streams {
            let is_preferred = leader.preferred.contains(stream.node);
            if !is_preferred {
                stream.skip_to(self.chosen.next());
            }
            let view = View {
                now,
                until: if is_preferred { leader.next.previous() } else { leader.hedged },
                ballot: self.promised,
                chosen: self.chosen,
                round: leader.requests.reads.round(),
                slots: &self.slots,
                config: &self.config,
            };
            stream.send(&view, effects);
        }
        self.ask_successor(now, is_heartbeat_due, effects);
    }

    /// Phase 2b.
    pub(super) fn on_accept(
        &mut self,
        index: Index,
        commit: Index,
        batch: Batch,
        effects: &mut Effects<Self>,
    ) {
        let ballot = self.promised;
        self.following.commit = self.following.commit.max(commit);
        let held = self.slots.ballot(index);
        if index > self.chosen && held != ballot && held != Ballot::CHOSEN {
            if !self.has_room_for(index) {
                self.following.has_ignored = true;
                return;
            }
            let batch = self.slots.memory.keep(batch);
            let lsn = effects.persist(Record::Accept { ballot, index, batch: batch.clone() });
            self.slots.accept(index, ballot, batch, lsn);
        }
        // This includes slots known to be chosen: there, the leader can only have proposed the chosen value.
        self.following.queue_acknowledgement(Span { first: index, last: index });
    }

    fn has_room_for(&mut self, index: Index) -> bool {
        if self.slots.bytes() <= self.config.slot_bytes_max() {
            return true;
        }
        self.advance_chosen();
        index.0 <= self.chosen.0 + self.config.window_entries as u64
    }

    pub(super) fn on_heartbeat(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        commit: Index,
        oldest: Index,
        effects: &mut Effects<Self>,
    ) {
        self.following.commit = self.following.commit.max(commit);
        self.advance_chosen();
        let received = self.received_from(oldest);
        if received > oldest.previous() {
            // The acknowledgement may have been lost, so it is sent again.
            self.following.queue_acknowledgement(Span { first: oldest, last: received });
        }
        let reply = Message::HeartbeatReply { ballot: self.promised, round, received };
        if self.durable < self.promise_lsn {
            // Gated: the reply supports a lease, and a restarted replica protects only the lease of the ballot that it remembers.
            effects.send(from, reply);
        } else {
            // Early: it states that this replica has promised no later ballot so far. A crash that loses a write cannot make that false.
            effects.send_early(from, reply);
        }
        self.record_source(now, from, commit);
        if std::mem::take(&mut self.following.has_ignored) {
            self.learn_now(now, effects);
        } else {
            self.learn_if_stalled(now, effects);
        }
    }

    /// The last slot up to which every slot from `oldest` on is accepted in the leader's ballot or known to be chosen.
    fn received_from(&self, oldest: Index) -> Index {
        if oldest == Index::ZERO {
            return Index::ZERO;
        }
        let mut received = oldest.previous().max(self.chosen);
        while [self.promised, Ballot::CHOSEN].contains(&self.slots.ballot(received.next())) {
            received = received.next();
        }
        received
    }

    /// Acknowledges everything that was accepted since the last flush.
    pub(super) fn send_replies(&mut self, effects: &mut Effects<Self>) {
        let accepted = std::mem::take(&mut self.following.accepted);
        let Some(leader) = self.leader.filter(|leader| *leader != self.seat.me) else { return };
        for spans in accepted.chunks(RUNS_KNOB.get()) {
            let accepted = Message::Accepted { ballot: self.promised, spans: spans.to_vec() };
            // Gated: the acknowledgement states that all these slots are durable.
            mutant!(effects.send(leader, accepted), MULTI_EARLY_ACK, effects.send_early(leader, accepted));
        }
    }

    pub(super) fn on_accepted(&mut self, now: Time, from: NodeId, spans: &[Span]) {
        let chosen = self.chosen;
        let Role::Leader(leader) = &mut self.role else { return };
        for span in spans {
            let (first, last) = (span.first.max(chosen.next()), span.last.min(leader.next.previous()));
            (first.0..=last.0).for_each(|index| leader.count(from, Index(index), chosen));
        }
        if let Some(stream) = leader.stream(from) {
            stream.last_message_at = now;
            stream.on_accepted(now, spans);
        }
    }

    pub(super) fn on_heartbeat_reply(
        &mut self,
        now: Time,
        from: NodeId,
        round: u64,
        received: Index,
        path: Path,
    ) {
        // As long as followers wait for a silent leader: on a slow link, small messages can arrive long before large ones.
        let (chosen, timeout) = (self.chosen, self.config.election_timeout_min);
        let Role::Leader(leader) = &mut self.role else { return };
        if let Some(stream) = leader.streams.iter_mut().find(|stream| stream.node == from) {
            stream.last_message_at = now;
            let check = LossCheck { now, timeout, path, committed: chosen, handover: &leader.handover };
            stream.on_heartbeat_reply(round, received, &check);
        }
    }

    pub(super) fn on_yield(&mut self, now: Time, to: Option<NodeId>) {
        if let Role::Leader(leader) = &mut self.role {
            let deadline = now + self.config.election_timeout_min;
            let round = leader.requests.reads.round();
            leader.heartbeat_due |= leader.handover.begin(round, to, self.seat.peers(), deadline);
        }
    }

    /// Asks the successor to take over once it has acknowledged every proposed slot.
    fn ask_successor(&mut self, now: Time, is_heartbeat_due: bool, effects: &mut Effects<Self>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let (last, progress) = (leader.next.previous(), leader.streams.iter().map(Stream::progress));
        let deadline = now + self.config.election_timeout_max;
        leader.handover.choose(last, leader.streams.iter().map(|it| (it.progress(), it.window.round())));
        if let Some(successor) = leader.handover.request(last, progress, deadline, is_heartbeat_due) {
            // From now on, the successor can be elected before the lease ends, even long after this leader has resumed.
            leader.requests.reads.give_up_lease();
            // Early: it only requests an election, and the promises in that election are gated.
            effects.send_early(successor, Message::TakeOver { ballot: self.promised });
        }
    }
}

impl Leader {
    /// A leader that knows all slots up to `chosen` to be chosen, and must propose again in the slots up to `inherited_last`.
    pub(crate) fn new(
        now: Time,
        seat: Seat,
        chosen: Index,
        inherited_last: Index,
        inherited: BTreeMap<Index, Batch>,
    ) -> Self {
        Self {
            heartbeat_at: now,
            heartbeat_due: true,
            streams: seat.peers().iter().map(|node| Stream::new(node, now, chosen.next())).collect(),
            next: chosen.next(),
            inherited_last,
            inherited,
            preferred: seat.peers(),
            hedged: chosen,
            ..Self::default()
        }
    }

    /// When the next heartbeat is due, the next round for reads, or the next value that must go to all acceptors.
    pub(crate) fn deadline(&self, config: &Config) -> Time {
        let hedge = config.thrifty.and_then(|delay| self.next_hedge(delay));
        hedge.into_iter().chain(self.requests.reads.overlap_at()).fold(self.heartbeat_at, Time::min)
    }

    /// Schedules a heartbeat for the next flush. Ends a leadership transfer whose successor was not elected in time. If sending
    /// is thrifty, chooses the acceptors that get values first.
    pub(crate) fn tick(&mut self, now: Time, quorum: usize, config: &Config) {
        self.handover.end_if_late(now);
        self.heartbeat_at = now + config.heartbeat_interval;
        self.heartbeat_due = true;
        if config.thrifty.is_some() {
            self.preferred = self.choose_preferred(now, quorum - 1, config.heartbeat_interval * 3);
        }
    }

    /// Chooses `count` acceptors. Those that sent a message within `timeout` come first, and among these the currently preferred ones.
    fn choose_preferred(&self, now: Time, count: usize, timeout: Duration) -> NodeSet {
        let is_silent = |stream: &Stream| stream.last_message_at + timeout < now;
        let mut streams: Vec<&Stream> = self.streams.iter().collect();
        streams.sort_by_key(|stream| (is_silent(stream), !self.preferred.contains(stream.node)));
        streams.iter().take(count).map(|stream| stream.node).collect()
    }

    /// Finds the slots that were not chosen in time. From now on, their values go to all acceptors.
    fn hedge(&mut self, now: Time, chosen: Index, thrifty: Option<Duration>) {
        let Some(delay) = thrifty else { return };
        let waiting = self.open.iter().take_while(|open| open.proposed_at + delay <= now).count();
        self.hedged = self.hedged.max(Index(chosen.0 + waiting as u64));
    }

    /// When the next slot will have waited for `delay` without being chosen.
    fn next_hedge(&self, delay: Duration) -> Option<Time> {
        let first_open = self.next.0 - self.open.len() as u64;
        let hedged = (self.hedged.0 + 1).saturating_sub(first_open);
        self.open.get(hedged as usize).map(|open| open.proposed_at + delay)
    }

    /// A leader that receives no messages from a quorum steps down, so that clients look for another leader.
    pub(crate) fn has_lost_quorum(&self, now: Time, quorum: usize, timeout: Duration) -> bool {
        1 + self.streams.iter().filter(|stream| stream.last_message_at + timeout >= now).count() < quorum
    }

    /// The last heartbeat round to which `count` replicas have replied. The leader counts as one of them.
    pub(crate) fn answered_by(&self, count: usize) -> u64 {
        let mut rounds: Vec<u64> =
            self.streams.iter().map(|stream| stream.window.round()).chain([u64::MAX]).collect();
        rounds.sort_unstable_by(|a, b| b.cmp(a));
        rounds[count - 1]
    }

    /// The last slot in which a value may have been chosen in an earlier ballot.
    pub(crate) const fn inherited_last(&self) -> Index {
        self.inherited_last
    }

    pub(crate) fn is_handing_over(&self) -> bool {
        self.handover.is_active()
    }

    /// The next value to propose, if there is one.
    fn next_value(&mut self, slots: &Slots, requests_max: usize, bytes_max: usize) -> Option<Batch> {
        let mut pack = || self.requests.writes.pack_at_most(requests_max, bytes_max);
        if self.next > self.inherited_last {
            return if self.handover.is_active() { None } else { pack() };
        }
        mutant!(OVERWRITES, { return Some(pack().unwrap_or_default()) });
        let fetched = self.inherited.remove(&self.next);
        let value = fetched.or_else(|| slots.get(self.next).map(|slot| slot.batch.clone()));
        Some(value.unwrap_or_default())
    }

    /// Counts a durable accept by `node`.
    fn count(&mut self, node: NodeId, index: Index, chosen: Index) {
        let open = index.0.checked_sub(chosen.0 + 1).and_then(|at| self.open.get_mut(at as usize));
        if let Some(open) = open {
            open.accepted_by.insert(node);
        }
    }

    pub(super) fn stream(&mut self, node: NodeId) -> Option<&mut Stream> {
        self.streams.iter_mut().find(|stream| stream.node == node)
    }

    pub(crate) fn check(&self, chosen: Index) {
        assert_eq!(
            self.next.0,
            chosen.0 + 1 + self.open.len() as u64,
            "the open slots must follow the last chosen slot without gaps"
        );
        for stream in &self.streams {
            stream.check(self.next);
        }
    }
}

impl Following {
    fn queue_acknowledgement(&mut self, span: Span) {
        match self.accepted.last_mut() {
            Some(before) if before.last.next() == span.first => before.last = span.last,
            _ => self.accepted.push(span),
        }
    }
}
