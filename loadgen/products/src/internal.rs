//! What the laboratory needs to measure a cluster that already runs without harming it. This may change in any release.

mod gauge;
mod guard;
mod reading;
mod stepped;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;

pub use self::gauge::{Ceiling, STEPS_PER_ROOM};
pub use self::guard::{Allowance, Guard};
pub use self::reading::{Reading, Times};
use crate::client::Pending;
use crate::contact::Contact;
use crate::product::{Administrator, Launch, Member, Site, State};

/// The key among [`Contact::options`] that holds the number of Valkey's database.
pub const DATABASE: &str = "database";
/// The key below a prefix that holds its marker. In ZooKeeper, the node of the prefix holds it.
pub(crate) const MARKER: &[u8] = b"claim";
/// Longest time for closing a session.
pub(crate) const CLOSE_TIME_MAX: Duration = Duration::from_secs(1);

/// How a product runs out of space, and how a cluster of it is examined.
#[derive(Debug)]
pub struct Care {
    /// What limits the data of a member, in words.
    pub limit: &'static str,
    /// That limit in a cluster with the default settings.
    pub usual_limit_bytes: Option<u64>,
    /// Whether a value still takes space after its key was written again or removed.
    pub keeps_history: bool,
    /// An upper estimate of the space that a key and a value of so many bytes take.
    pub stored_bytes: fn(u64) -> u64,
    /// An estimate of what a connection of the load takes of the limit; `None` if the reported size has no connections and buffers.
    pub connection_bytes: Option<u64>,
    /// Part of the error with which a full cluster refuses a write.
    pub no_space: &'static str,
    /// What an operator does then, in a sentence.
    pub recovery: &'static str,
    /// The options that tune a member when it starts. A cluster that already runs cannot have them.
    pub tuning: &'static [&'static str],
    /// Reads the meters of the endpoint with this index, which may not serve them; `None` if the product has none.
    pub meters: Option<ReadMeters>,
    /// How a member is started that listens at this address. Behind NAT, the others reach it at another one.
    pub launch: fn(&Member, &Site<'_>, IpAddr) -> Result<Launch, String>,
    /// Opens a connection to the endpoint with this index.
    pub open: fn(Arc<Contact>, usize) -> Pending<Arc<dyn Steward>>,
}

impl Care {
    /// The [`launch`](crate::product::Product::launch) of the product.
    pub(crate) fn launch_without_nat(&self, member: &Member, site: &Site<'_>) -> Result<Launch, String> {
        (self.launch)(member, site, member.addresses[member.number][0].ip())
    }

    /// The [`administer`](crate::product::Product::administer) of the product.
    pub(crate) fn administer(&self, contact: Arc<Contact>, member: usize) -> Pending<Arc<dyn Administrator>> {
        let opened = (self.open)(contact, member);
        Box::pin(async { Ok(Arc::new(AsAdministrator(opened.await?)) as _) })
    }
}

/// See [`Care::meters`].
pub type ReadMeters = fn(Arc<Contact>, usize) -> Pending<Option<Reading>>;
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

/// A connection to a member of a cluster that already runs. "The prefix" is that of its [`Contact`].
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
    /// The value of [`Care::limit`].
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
    /// How much of [`Care::limit`] is used.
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

/// A steward can do all that an administrator does.
struct AsAdministrator(Arc<dyn Steward>);

impl Administrator for AsAdministrator {
    fn state(self: Arc<Self>) -> Pending<State> {
        self.0.clone().state()
    }

    fn claim_prefix(self: Arc<Self>) -> Pending<()> {
        self.0.clone().mark(Bytes::new())
    }

    /// Removes all keys under the prefix of a connection, and then its marker. Returns their number.
    fn remove_keys(self: Arc<Self>) -> Pending<u64> {
        Box::pin(async move {
            let count = self.0.clone().remove(Choice::All).await?;
            let is_marked = self.0.clone().marker().await?.is_some();
            self.0.clone().unmark().await?;
            Ok(count + u64::from(is_marked))
        })
    }
}

/// Lets the connections that were dropped in a runtime close their sessions.
pub fn let_close(runtime: &Runtime) {
    let closed = async {
        while runtime.metrics().num_alive_tasks() > 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    let _ = runtime.block_on(async { tokio::time::timeout(CLOSE_TIME_MAX, closed).await });
}
