//! The connection to a member for everything but the load: its state, its limits, and the keys of a run.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::client::Pending;

/// The key below a prefix that holds its marker. In ZooKeeper, the node of the prefix holds it.
pub(crate) const MARKER: &[u8] = b"claim";

/// Returns the length of the first part of a key that names a run, if the key has one. It gets the key without the prefix.
pub type Naming = fn(&[u8]) -> Option<usize>;

/// Some of the keys under a prefix.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Choice {
    /// Every key.
    All,
    /// Those that continue with exactly so many hexadecimal digits, in lower case.
    Digits(usize),
}

impl Choice {
    /// Whether a key is chosen. It is without the prefix.
    pub fn has(self, key: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::Digits(count) => {
                key.len() == count && key.iter().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
            }
        }
    }
}

/// A connection to a member. "The prefix" is that of its [`Contact`](crate::contact::Contact).
pub trait Steward: Send + Sync {
    /// The state of the member.
    fn state(self: Arc<Self>) -> Pending<State>;

    /// Reads what must be known before the first write.
    fn survey(self: Arc<Self>) -> Pending<Survey>;

    /// Reads what changes under a load.
    fn condition(self: Arc<Self>) -> Pending<Condition>;

    /// Fails with [`Refused`](crate::client::Failure::Refused) if a load with this number of connections from so many host machines would
    /// leave other clients fewer than `reserve`.
    fn admit(self: Arc<Self>, connections: u32, hosts: u32, reserve: u32) -> Pending<()>;

    /// The marker of the prefix, as fresh as the system can read it.
    fn marker(self: Arc<Self>) -> Pending<Option<Bytes>>;

    /// Writes the marker as the load will write its keys. That makes the prefix ready for them.
    fn mark(self: Arc<Self>, marker: Bytes) -> Pending<()>;

    /// Removes the marker, after showing that the keys under the prefix can be listed.
    fn unmark(self: Arc<Self>) -> Pending<()>;

    /// Removes the chosen keys under the prefix, but not the marker. Returns how many there were.
    fn remove(self: Arc<Self>, choice: Choice) -> Pending<u64>;

    /// The names of the runs that have keys under the prefix, each at least once.
    fn runs(self: Arc<Self>, naming: Naming) -> Pending<Vec<Vec<u8>>>;
}

/// What a member reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// Whether it leads.
    pub leads: bool,
    /// Whether it leads, or follows a leader.
    pub has_leader: bool,
    /// Its term; 0 if it reports none. Of two members that claim to lead, the one with the higher term does.
    pub term: u64,
    /// The version of its program.
    pub version: String,
}

/// What a member says about itself and its cluster. `None` is what it does not say, or not to this user.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// Its condition before the load.
    pub condition: Condition,
    /// The version of its program.
    pub version: Option<String>,
    /// Equal for the members of one cluster, and different for others.
    pub cluster: Option<String>,
    /// The number of members of the cluster, with those that do not vote.
    pub members: Option<u32>,
    /// Whether it has synced a write when the client gets the acknowledgement. If not, the write is in its memory only.
    pub is_synced: Option<bool>,
    /// The value of [`Product::limit`](crate::product::Product::limit).
    pub limit_bytes: Option<u64>,
    /// By how much its backlog for replicas can still grow. Every write adds to it, and it does not shrink.
    pub unfilled_backlog_bytes: u64,
    /// Why it may remove keys to make room; `None` if it never does.
    pub eviction: Option<String>,
    /// Why it cannot take any load, and what to do; `None` if it can.
    pub obstacle: Option<String>,
    /// Why it cannot compare and set; `None` if it can.
    pub no_cas: Option<String>,
    /// Whether it does not tell the load generators who leads.
    pub hides_leader: bool,
    /// What the reader of its figures should know.
    pub notes: Vec<String>,
}

/// The state of a member at one moment.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Condition {
    /// Whether it says that it leads.
    pub leads: bool,
    /// Whether it says that it knows no leader.
    pub lacks_leader: bool,
    /// A number that grows with every election; `None` if the product has none.
    pub term: Option<u64>,
    /// How much of [`Product::limit`](crate::product::Product::limit) is used.
    pub used_bytes: Option<u64>,
    /// Whether it refuses writes for lack of space.
    pub is_full: bool,
    /// Keys that it has removed to make room since it started.
    pub evicted_keys: u64,
    /// Its links to a primary and to replicas; `None` if it reports none.
    pub replication: Option<Replication>,
}

/// What a member says about the links between a primary and its replicas.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Replication {
    /// Whether it is a replica without a link to its primary.
    pub is_cut_off: bool,
    /// The replicas that are connected to it.
    pub replicas: u64,
    /// How often a replica has connected to it since it started.
    pub connects: u64,
    /// How many of these needed a copy of all data.
    pub full_copies: u64,
}
