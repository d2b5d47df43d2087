//! The state that all clients share: their history, and which keys, values and sessions come next.

use std::time::Duration;

use qlab_checker::{History, Model};
use qlab_kernel::{NodeId, SessionId, Time};
use rand::RngExt;
use rand_pcg::Pcg32;

use super::appends::Appends;
use crate::client_answers::ClientNumber;
use crate::schedule::Traffic;
use crate::subject::Subject;

/// How long clients use the same write-once registers. Then they turn to new ones, which have no value yet.
const GENERATION: Duration = Duration::from_millis(100);

/// State that all clients share.
#[derive(Debug)]
pub(crate) struct SharedClientState {
    pub(crate) history: History,
    pub(crate) retries: u64,
    pub(crate) expired: u64,
    /// Sessions that a client can have without losing one to another client.
    pub(crate) quota: usize,
    /// A session that was evicted although its client had no more than its quota.
    pub(crate) evicted: Option<SessionId>,
    pub(super) keys: u64,
    pub(super) traffic: Traffic,
    pub(super) service: Service,
    pub(super) appends: Option<Appends>,
    /// Keys below this number were asked for.
    keys_used: u64,
    pub(super) values: u64,
    sessions: u64,
    operations: u32,
    pub(super) attempts: u64,
    /// Clients give up requests in the fault phase; afterwards they retry until they are answered.
    pub(crate) may_give_up: bool,
    /// Whether a write that is refused as busy counts as answered, because the store may be full.
    pub(crate) accepts_refusals: bool,
    /// Writes that ended in this way.
    pub(crate) refused: u64,
    /// The only replica that must answer while faults last. Every attempt after a timeout goes there.
    pub(crate) coordinator: Option<NodeId>,
}

/// Properties of the service that clients depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Service {
    /// The kind of object behind each key.
    pub(crate) model: Model,
    /// Whether it supports compare-and-set.
    pub(crate) compares: bool,
    /// Whether only the replica that opened a session knows it.
    pub(crate) local_sessions: bool,
    /// Whether writes carry the causal context of the last read.
    pub(crate) contexts: bool,
}

impl Service {
    pub(crate) const fn of<S: Subject>() -> Self {
        Self {
            model: S::DESCRIPTION.model(),
            compares: S::SWAPS && !S::DESCRIPTION.has_contexts(),
            local_sessions: S::LOCAL_SESSIONS,
            contexts: S::DESCRIPTION.has_contexts(),
        }
    }
}

impl SharedClientState {
    pub(crate) fn new(keys: u64, traffic: Traffic, service: Service) -> Self {
        Self {
            history: History::default(),
            retries: 0,
            expired: 0,
            quota: 0,
            evicted: None,
            keys,
            traffic,
            service,
            appends: None,
            keys_used: keys,
            values: 0,
            sessions: 0,
            operations: 0,
            attempts: 0,
            may_give_up: true,
            accepts_refusals: false,
            refused: 0,
            coordinator: None,
        }
    }

    /// Adds a key to which clients append.
    pub(crate) const fn add_appends(&mut self) {
        self.appends = Some(Appends::to(self.keys));
        self.keys_used += 1;
    }

    /// Upper bound of every value so far.
    pub(crate) fn value_bytes(&self) -> usize {
        self.traffic.value_bytes.max(self.appends.as_ref().map_or(0, Appends::bytes))
    }

    /// Number of keys that may have been asked for. Keys are numbered from 0.
    pub(crate) const fn keys_used(&self) -> u64 {
        self.keys_used
    }

    pub(super) fn key(&mut self, now: Time, chance: &mut Pcg32) -> u64 {
        let key = chance.random_range(0..self.keys);
        if self.service.model != Model::WriteOnce {
            return key;
        }
        let generation = now.0 / GENERATION.as_nanos() as u64;
        self.keys_used = self.keys_used.max((generation + 1) * self.keys);
        generation * self.keys + key
    }

    pub(super) fn session(&mut self, client: ClientNumber) -> SessionId {
        self.sessions += 1;
        SessionId::owned(client as u16, self.sessions)
    }

    /// A process number for an operation in the history. Operations of one request may take effect at the same time, so that each
    /// has its own.
    pub(super) fn process(&mut self) -> u32 {
        self.operations += 1;
        self.operations
    }
}
