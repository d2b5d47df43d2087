//! How the members of a product are started and reached, and how they run out of space.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use qlab_system::Options;
use serde::{Deserialize, Serialize};

use crate::client::Pending;
use crate::contact::Contact;
use crate::meters::Reading;
use crate::steward::Steward;

/// Longest time for one request of a removal of keys.
pub(crate) const REMOVAL_STEP_MAX: Duration = Duration::from_secs(20);

/// A server program that is installed apart from the laboratory.
#[derive(Debug)]
pub struct Product {
    /// How to install it.
    pub installation: &'static str,
    /// Whether it is installed on this host machine.
    pub is_installed: fn() -> bool,
    /// The port of endpoints that name none.
    pub default_port: u16,
    /// Ports that a member needs. The first one serves clients.
    pub ports: usize,
    /// Whether all connections go to the leader. Otherwise they are distributed over the members.
    pub serves_at_leader: bool,
    /// What remains in a cluster after the keys of a run are removed.
    pub leftover: &'static str,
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

/// See [`Product::meters`].
pub type ReadMeters = fn(Arc<Contact>, usize) -> Pending<Option<Reading>>;

/// One member of a new cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    /// Name of the system.
    pub system: String,
    /// Its options.
    pub options: Options,
    /// Number of this member.
    pub number: usize,
    /// The [addresses](Product::ports) of all members, by their numbers.
    pub addresses: Vec<Vec<SocketAddr>>,
}

/// Where a member runs.
#[derive(Clone, Copy, Debug)]
pub struct Site<'a> {
    /// Its folder, which exists and is its working directory. A member that restarts finds its files there.
    pub dir: &'a Path,
    /// Free space of the folder's disk.
    pub free_bytes: u64,
}

/// How a member is started.
#[derive(Clone, Debug, Default)]
pub struct Launch {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// Files to write into its folder before: relative paths and contents.
    pub files: Vec<(&'static str, String)>,
    /// Variables of the environment that it must not inherit.
    pub hidden_variables: Vec<String>,
}

/// Whether a program is on the `PATH`.
#[must_use]
pub fn is_on_path(program: &str) -> bool {
    std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default())
        .any(|dir| dir.join(program).is_file())
}

/// The words of a command that has no blank within a word.
pub(crate) fn words(command: &str) -> Vec<String> {
    command.split_whitespace().map(str::to_owned).collect()
}

/// The value in a line `NAME:VALUE` of a report.
pub(crate) fn field<'a>(report: &'a str, name: &str) -> Option<&'a str> {
    report.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':')).map(str::trim)
}
