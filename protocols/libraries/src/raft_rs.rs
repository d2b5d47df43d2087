//! The crate `raft`, the Raft core of TiKV.
//!
//! It is driven as its documentation describes for asynchronous writes. The records of a `Ready` go to the store, `advance_append_async`
//! follows at once, and `on_persist_ready` when they are durable. Its persisted messages wait for the journal, and a leader's others
//! leave at once. Reads use `read_index`. A snapshot's message has only the metadata, and the image travels beside it.
//!
//! In two points the adapter waits less than that documentation asks, as the built-in Raft does. The answer to a heartbeat acknowledges no
//! entry, so it waits only for the term and the vote. And a committed entry is durable on a quorum, so it is applied before this
//! replica's own sync.

mod message;
mod storage;

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use qlab_kernel::{Batch, Index, Lsn, NodeId, Seat, Term, Time};
use qlab_parts::Snapshot;
use raft::eraftpb::{self, MessageType};
use raft::{RawNode, Ready, SnapshotStatus, StateRole};
use rand::RngExt;
use rand_pcg::Pcg32;

use self::message::Head;
use self::storage::{Storage, Vote};
use crate::Config;
use crate::library::{Library, Output, Role, Status, Surroundings, id_of, next_tick, node_of};
use crate::links::{Letter, Post};
use crate::store::SharedStore;

/// Timeouts are whole ticks.
const TICKS_PER_HEARTBEAT: u32 = 3;

/// A replica of the crate `raft`.
pub struct RaftRs {
    node: RawNode<Storage>,
    store: SharedStore<Vote>,
    tick: Duration,
    tick_at: Time,
    /// The library would draw its timeouts from the operating system's randomness, which no seed replays.
    chance: Pcg32,
    election_ticks: Range<usize>,
    timeout_ticks: usize,
    /// The number of each `Ready` that is not durable, after its last record.
    unsynced: VecDeque<(Lsn, u64)>,
    /// That of the message that is being stepped.
    offered: Option<Snapshot>,
    /// The peers whose snapshots are being sent.
    catching_up: Vec<NodeId>,
    /// The last entry that the library has handed out as committed, or in a snapshot.
    handed_out: Index,
    output: Output<Head>,
}

impl Library for RaftRs {
    const NAME: &'static str = "raft-rs";
    const VERSION: &'static str = "raft 0.7.0";
    type State = Vote;
    type Head = Head;

    fn start(seat: Seat, config: &Config, now: Time, store: SharedStore<Vote>) -> Self {
        let tick = config.heartbeat_interval / TICKS_PER_HEARTBEAT;
        let ticks = |time: Duration| (time.as_nanos() / tick.as_nanos()) as usize;
        let shortest = ticks(config.election_timeout_min);
        let election_ticks = shortest..ticks(config.election_timeout_max) + 1;
        let committed = store.borrow().snapshot_index();
        let settings = raft::Config {
            id: id_of(seat.me),
            heartbeat_tick: TICKS_PER_HEARTBEAT as usize,
            election_tick: shortest,
            max_election_tick: election_ticks.end,
            applied: committed.0,
            max_size_per_msg: config.entry_bytes as u64,
            max_inflight_msgs: config.window_entries.max(256),
            check_quorum: true,
            pre_vote: true,
            // Followers learn from the next entry or heartbeat what is committed.
            skip_bcast_commit: true,
            ..raft::Config::default()
        };
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&settings, Storage::new(seat.members, store.clone()), &logger);
        Self {
            node: node.expect("the options were checked"),
            store,
            tick,
            tick_at: now + tick,
            chance: Pcg32::new(seat.seed, seat.me.0.into()),
            timeout_ticks: shortest,
            election_ticks,
            unsynced: VecDeque::new(),
            offered: None,
            catching_up: Vec::new(),
            handed_out: committed,
            output: Output { posts: Vec::new(), confirmed: Vec::new() },
        }
    }

    fn receive(&mut self, _: Time, from: NodeId, mut letter: Letter<Head>) {
        let Some(mut message) = message::decode(&mut letter) else { return };
        if message.msg_type == MessageType::MsgTimeoutNow && self.is_installing() {
            return;
        }
        (message.from, message.to) = (id_of(from), self.node.raft.id);
        if let Some(snapshot) = &letter.snapshot {
            message.set_snapshot(self.node.store().describe(snapshot));
        }
        // It only refuses what no peer sends.
        let _ = self.node.step(message);
        if letter.snapshot.is_some() {
            self.offered = letter.snapshot;
            self.process();
            self.offered = None;
        }
    }

    fn synced(&mut self) {
        while let Some((_, number)) =
            self.unsynced.pop_front_if(|(lsn, _)| self.store.borrow().is_durable(*lsn))
        {
            self.node.on_persist_ready(number);
        }
        if self.handed_out.0 <= self.node.raft.raft_log.persisted {
            self.node.advance_apply_to(self.handed_out.0);
        }
    }

    fn deadline(&self) -> Option<Time> {
        Some(self.tick_at)
    }

    fn advance(&mut self, now: Time, surroundings: &Surroundings<'_, Head>) -> Status {
        for peer in self.catching_up.extract_if(.., |peer| !surroundings.links.is_sending(*peer)) {
            // If it was lost, the next probe shows that.
            self.node.report_snapshot(id_of(peer), SnapshotStatus::Finish);
        }
        if self.tick_at <= now {
            self.tick_at = next_tick(self.tick_at, self.tick, now);
            if self.node.raft.election_elapsed == 0 {
                self.timeout_ticks = self.chance.random_range(self.election_ticks.clone());
            }
            self.node.raft.set_randomized_election_timeout(self.timeout_ticks);
            if !self.is_installing() {
                self.node.tick();
            }
        }
        self.process();
        let raft = &self.node.raft;
        let role = match raft.state {
            StateRole::Follower | StateRole::PreCandidate => Role::Follower(node_of(raft.leader_id)),
            StateRole::Candidate => Role::Candidate,
            // Before that commit, it drops requests for a read index. During a transfer, it drops proposals.
            StateRole::Leader => {
                Role::Leader { is_ready: raft.commit_to_current_term() && raft.lead_transferee.is_none() }
            }
        };
        Status { term: Term(raft.term), role, committed: Index(raft.raft_log.committed) }
    }

    fn propose(&mut self, entries: Vec<Batch>) {
        let entry = |batch: Batch| eraftpb::Entry { data: batch.bytes().clone(), ..Default::default() };
        // `RawNode::propose` would copy each entry, and make messages for each.
        let proposal = eraftpb::Message {
            msg_type: MessageType::MsgPropose,
            from: self.node.raft.id,
            entries: entries.into_iter().map(entry).collect(),
            ..Default::default()
        };
        self.node.step(proposal).expect("a leader without a limit takes every proposal");
        self.process();
    }

    fn confirm(&mut self, round: u64) {
        self.node.read_index(round.to_le_bytes().into());
    }

    fn hand_over(&mut self, to: NodeId) {
        if self.node.raft.state == StateRole::Leader {
            self.node.transfer_leader(id_of(to));
        }
    }

    fn compact(&mut self, index: Index) {
        self.store.borrow_mut().forget(index.min(self.handed_out));
    }

    fn flush(&mut self, output: &mut Output<Head>) {
        self.process();
        output.posts.append(&mut self.output.posts);
        output.confirmed.append(&mut self.output.confirmed);
    }
}

impl RaftRs {
    /// Whether a peer's snapshot is not durable yet. A campaign would then read entries that the snapshot has replaced.
    fn is_installing(&self) -> bool {
        self.node.raft.raft_log.applied < self.store.borrow().base().0
    }

    fn process(&mut self) {
        while self.node.has_ready() {
            let mut ready = self.node.ready();
            self.write(&mut ready);
            ready.take_messages().into_iter().for_each(|message| self.post(message, true));
            for message in ready.take_persisted_messages() {
                let is_early = message.msg_type == MessageType::MsgHeartbeatResponse
                    && self.store.borrow().is_durable_up_to(Index::ZERO);
                self.post(message, is_early);
            }
            if let Some(last) = ready.committed_entries().last() {
                self.handed_out = Index(last.index);
            }
            for read in ready.take_read_states() {
                let round = read.request_ctx.try_into().expect("the context is the number of a round");
                self.output.confirmed.push((u64::from_le_bytes(round), Index(read.index)));
            }
            self.unsynced.push_back((self.store.borrow().written(), ready.number()));
            self.node.advance_append_async(ready);
            self.synced();
        }
    }

    /// The commit index is not stored: a leader tells it again.
    fn write(&mut self, ready: &mut Ready) {
        let mut store = self.store.borrow_mut();
        if let Some(state) = ready.hs() {
            store.set_state(Vote { term: state.term, vote: state.vote });
        }
        if !ready.snapshot().is_empty() {
            let snapshot = self.offered.take().expect("a snapshot is restored when its message is stepped");
            self.handed_out = snapshot.index;
            store.atomically(|store| store.install(snapshot));
        }
        for entry in ready.take_entries() {
            store.put(Index(entry.index), message::entry_of(entry));
        }
    }

    fn post(&mut self, message: eraftpb::Message, is_early: bool) {
        let to = node_of(message.to).expect("a message has a receiver");
        let mut snapshot = None;
        if message.msg_type == MessageType::MsgSnapshot {
            snapshot = self.store.borrow().snapshot().cloned();
            self.catching_up.push(to);
        }
        let (lane, letter) = message::encode(message, snapshot);
        self.output.posts.push(Post { to, lane, is_early, letter });
    }
}
