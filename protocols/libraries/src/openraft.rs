//! The crate `openraft`, with its feature `single-threaded`.
//!
//! Its tasks run within the replica's bursts. It gets entries through `write_many`, without responders, and confirms reads by
//! `get_read_linearizer` with `ReadPolicy::ReadIndex`. It refuses writes while no quorum has lately answered, so a replica counts as the
//! leader only outside that time.

mod network;
mod runtime;
mod storage;
mod types;

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{AsyncRuntime, Raft, ReadPolicy, ServerState, SnapshotPolicy};
use qlab_kernel::{Batch, Index, NodeId, Seat, Term, Time};

use self::network::{Calls, Head, Network};
use self::runtime::{Executor, Runtime};
use self::storage::Storage;
use self::types::{Requests, Types, Vote};
use crate::Config;
use crate::library::{Library, Output, Role, Status, Surroundings};
use crate::links::Letter;
use crate::store::SharedStore;

/// A replica of the crate `openraft`.
pub struct Openraft {
    raft: Raft<Types, Storage>,
    executor: Executor,
    storage: Storage,
    calls: Rc<RefCell<Calls>>,
    confirmed: Rc<RefCell<Vec<(u64, Index)>>>,
    /// The term in which it has begun to transfer its leadership. It takes no more requests in that term.
    handed_over: Option<u64>,
    me: NodeId,
    config: Config,
}

impl Library for Openraft {
    const NAME: &'static str = "openraft";
    const VERSION: &'static str = "openraft 0.10.2";
    type State = Option<Vote>;
    type Head = Head;

    fn start(seat: Seat, config: &Config, now: Time, store: SharedStore<Option<Vote>>) -> Self {
        let millis = |time: Duration| time.as_millis() as u64;
        let heartbeat_ms = millis(config.heartbeat_interval);
        let settings = openraft::Config {
            election_timeout_min: millis(config.election_timeout_min),
            election_timeout_max: millis(config.election_timeout_max),
            heartbeat_interval: heartbeat_ms,
            enable_pre_vote: Some(true),
            // Bytes limit a message.
            max_payload_entries: 1 << 16,
            // The adapter says when to take a snapshot, and what to purge.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // The transport has a back-off of its own.
            backoff: Some(format!("{heartbeat_ms}ms ...{heartbeat_ms}ms")),
            ..openraft::Config::default()
        };
        let settings = Arc::new(settings.validate().expect("the options were checked"));
        let storage = Storage::new(store, seat.members, config.entry_bytes);
        let calls = Rc::new(RefCell::new(Calls::new(now, seat.seed.wrapping_add(now.0))));
        let network = Network { calls: calls.clone(), window_entries: config.window_entries };
        let mut executor = Executor::new(seat, now);
        let raft =
            executor.complete(Raft::new(seat.me.0, settings, network, storage.clone(), storage.clone()));
        executor.run();
        let raft = raft.expect("the store is sound");
        Self {
            raft,
            executor,
            storage,
            calls,
            confirmed: Rc::default(),
            handed_over: None,
            me: seat.me,
            config: config.clone(),
        }
    }

    fn receive(&mut self, _: Time, from: NodeId, letter: Letter<Head>) {
        if let Some(work) = Calls::receive(&self.calls, (&self.raft, self.storage.members), from, letter) {
            self.executor.spawn(work);
        }
    }

    fn synced(&mut self) {
        self.storage.report_durable();
    }

    fn deadline(&self) -> Option<Time> {
        self.executor.deadline()
    }

    fn advance(&mut self, now: Time, surroundings: &Surroundings<'_, Head>) -> Status {
        self.calls.borrow_mut().advance(now, self.config.election_timeout_min, surroundings);
        self.executor.set_time(now);
        self.executor.run();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.running_state.as_ref().expect("the library runs");
        let has_lease = metrics
            .last_quorum_acked
            .is_some_and(|at| now < at.into_inner().0 + self.config.election_timeout_max);
        let role = match metrics.state {
            ServerState::Leader if has_lease => {
                Role::Leader { is_ready: self.handed_over != Some(metrics.current_term) }
            }
            ServerState::Candidate => Role::Candidate,
            _ => Role::Follower(metrics.current_leader.map(NodeId).filter(|leader| *leader != self.me)),
        };
        Status { term: Term(metrics.current_term), role, committed: self.storage.committed() }
    }

    fn propose(&mut self, entries: Vec<Batch>) {
        let raft = self.raft.clone();
        // An error shows in the next status.
        self.executor.spawn(async move {
            let _ = raft.write_many(entries.into_iter().map(|batch| (Requests(batch), None))).await;
        });
        self.executor.run();
    }

    fn confirm(&mut self, round: u64) {
        let (raft, confirmed, pause) =
            (self.raft.clone(), self.confirmed.clone(), self.config.heartbeat_interval);
        self.executor.spawn(async move {
            while raft.is_leader() {
                match raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
                    Ok(read) => {
                        return confirmed.borrow_mut().push((round, Index(read.read_log_id().index())));
                    }
                    Err(_) => Runtime::sleep(pause).await,
                }
            }
        });
    }

    fn hand_over(&mut self, to: NodeId) {
        let (raft, term) = (self.raft.clone(), self.raft.metrics().borrow_watched().current_term);
        if self.handed_over.replace(term) != Some(term) {
            self.executor.spawn(async move { _ = raft.trigger().transfer_leader(to.0).await });
        }
    }

    fn captured(&mut self) {
        let raft = self.raft.clone();
        self.executor.spawn(async move { _ = raft.trigger().snapshot().await });
    }

    fn compact(&mut self, index: Index) {
        let raft = self.raft.clone();
        self.executor.spawn(async move { _ = raft.trigger().purge_log(index.0).await });
    }

    fn flush(&mut self, output: &mut Output<Head>) {
        self.executor.run();
        output.posts.append(&mut self.calls.borrow_mut().posts);
        output.confirmed.append(&mut self.confirmed.borrow_mut());
    }
}
