//! Benchmarks that compare the protocol cores of this workspace with public crates.
//!
//! | Row | System |
//! |---|---|
//! | `qlab-raft`, `qlab-multi-paxos` | the cores `Raft` and `MultiPaxos` of this workspace |
//! | `openraft` | the crate `openraft`, Raft on tokio |
//! | `raft-rs` | the crate `raft`, the Raft core of TiKV |
//! | `omnipaxos` | the crate `omnipaxos` |
//!
//! ```sh
//! cargo bench -p qlab-peers --features peers
//! ```
//!
//! Without the feature `peers`, the public crates are not compiled, and only the cores of this workspace run.
//!
//! # What is measured
//!
//! Each system runs three replicas in one thread. Logs are in memory, and messages are passed as values, without encoding. An
//! iteration proposes a burst of commands of 64 bytes at the leader, and ends when the leader has applied all of them. The commands
//! are built before the measurement. The state machines only count. No timeout expires, and no log is compacted: the
//! benchmark replaces a cluster before its log becomes long.
//!
//! # What is not comparable
//!
//! - `openraft` is asynchronous: its figure includes the tasks and channels of tokio. An iteration ends with the last reply to the
//!   client, while the followers may still apply the burst. They finish in the next iteration.
//! - In the other systems, an iteration ends when all messages are delivered. The cores of this workspace and `raft-rs` tell the
//!   followers in the next burst which entries are committed. `omnipaxos` always sends a separate message.
//! - The cores of this workspace combine commands in one log entry, and number them for each session, so that a retried command is
//!   executed once. In the other systems, each command is an entry of its own, without a number.
//! - The figures do not predict the throughput of a service, which also needs disks and networks.

use std::ops::Range;

mod cores;
#[cfg(feature = "peers")]
pub mod omnipaxos;
#[cfg(feature = "peers")]
pub mod openraft;
#[cfg(feature = "peers")]
pub mod raft_rs;

/// Length of a command in bytes.
pub const COMMAND_BYTES: usize = 64;

/// A cluster of three replicas in this process, the first of which leads.
pub trait Cluster {
    /// Commands in the form that the system accepts.
    type Burst;

    /// Name of the system in the results.
    fn name() -> String;

    /// Starts a cluster, and elects the first replica.
    fn start() -> Self;

    /// Encodes the commands with these numbers. A cluster must receive each number only once.
    fn encode(numbers: Range<u64>) -> Self::Burst;

    /// Proposes the commands at the leader, and returns when the leader has applied all of them.
    fn commit(&mut self, burst: Self::Burst);

    /// Number of commands that the leader has applied.
    fn applied(&self) -> u64;
}

/// The command with this number.
#[cfg(feature = "peers")]
fn command(number: u64) -> Vec<u8> {
    let mut command = vec![7; COMMAND_BYTES];
    command[..8].copy_from_slice(&number.to_le_bytes());
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commits bursts of 1 and 1,024 commands.
    pub(crate) fn commit_bursts<C: Cluster>() -> C {
        let mut cluster = C::start();
        for numbers in [1..2, 2..1026] {
            let end = numbers.end;
            cluster.commit(C::encode(numbers));
            assert_eq!(cluster.applied(), end - 1, "{} did not apply every command", C::name());
        }
        cluster
    }

    /// Checks the log of a replica after [`commit_bursts`].
    #[cfg(feature = "peers")]
    pub(crate) fn check_log<'a>(log: impl Iterator<Item = &'a [u8]>) {
        let expected: Vec<_> = (1..1026).map(command).collect();
        assert!(log.eq(expected.iter().map(Vec::as_slice)), "a replica has other commands or another order");
    }
}
