//! How the members of a product are started, asked for their state, and cleaned.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use qlab_system::Options;
use serde::{Deserialize, Serialize};

use crate::client::Pending;
use crate::contact::Contact;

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
    /// How a member is started on this host machine.
    pub launch: fn(&Member, &Site<'_>) -> Result<Launch, String>,
    /// Opens a connection for an administrator to the endpoint with this index.
    pub administer: fn(Arc<Contact>, usize) -> Pending<Arc<dyn Administrator>>,
}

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

/// A connection for everything but the load.
pub trait Administrator: Send + Sync {
    /// The state of the member.
    fn state(self: Arc<Self>) -> Pending<State>;

    /// Makes the prefix ready for keys, and writes once under it as the load will.
    fn claim_prefix(self: Arc<Self>) -> Pending<()>;

    /// Removes the keys under the prefix, which is not empty. Returns how many there were.
    fn remove_keys(self: Arc<Self>) -> Pending<u64>;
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
