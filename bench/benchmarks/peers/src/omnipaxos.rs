//! The crate `omnipaxos`, with its own log in memory.

use std::ops::Range;

use bytes::Bytes;
use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;

use crate::{Cluster, command};

/// Three replicas of the crate `omnipaxos`.
pub struct OmniPaxos {
    replicas: Vec<Replica>,
    messages: Vec<Message<Command>>,
}

/// A command in the log of a replica.
#[derive(Clone, Debug)]
pub struct Command(pub Bytes);

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

struct Replica {
    node: omnipaxos::OmniPaxos<Command, MemoryStorage<Command>>,
    applied: usize,
}

impl Cluster for OmniPaxos {
    type Burst = Vec<Command>;

    fn name() -> String {
        "omnipaxos".into()
    }

    fn start() -> Self {
        let replicas = (1..=3).map(Replica::new).collect();
        let mut cluster = Self { replicas, messages: Vec::new() };
        cluster.replicas[0].node.try_become_leader();
        cluster.settle();
        cluster
    }

    fn encode(numbers: Range<u64>) -> Self::Burst {
        numbers.map(|number| Command(command(number).into())).collect()
    }

    fn commit(&mut self, burst: Self::Burst) {
        let leader = &mut self.replicas[0].node;
        for command in burst {
            leader.append(command).expect("the members of the cluster do not change");
        }
        // Sends the commands that wait for a full batch.
        leader.tick();
        self.settle();
    }

    fn applied(&self) -> u64 {
        self.replicas[0].applied as u64
    }
}

impl OmniPaxos {
    /// Delivers messages until there are none, and applies what is decided.
    fn settle(&mut self) {
        loop {
            for replica in &mut self.replicas {
                replica.apply();
                replica.node.take_outgoing_messages(&mut self.messages);
            }
            if self.messages.is_empty() {
                return;
            }
            for message in self.messages.drain(..) {
                let to = usize::try_from(message.get_receiver() - 1).expect("there are three replicas");
                self.replicas[to].node.handle_incoming(message);
            }
        }
    }
}

impl Replica {
    fn new(pid: u64) -> Self {
        let cluster = ClusterConfig { configuration_id: 1, nodes: vec![1, 2, 3], ..ClusterConfig::default() };
        let server = ServerConfig {
            pid,
            // The leader sends a burst at once. Followers accept what they receive without waiting for more.
            batch_size: if pid == 1 { 1 << 12 } else { 1 },
            flush_batch_tick_timeout: 1,
            // No message is lost, and the leader does not change.
            election_tick_timeout: u64::MAX,
            resend_message_tick_timeout: u64::MAX,
            ..ServerConfig::default()
        };
        let node = cluster.build_for_server(server, MemoryStorage::default());
        Self { node: node.expect("the configuration is valid"), applied: 0 }
    }

    /// Reads and counts the commands that were decided since the last call.
    fn apply(&mut self) {
        if self.node.get_decided_idx() > self.applied {
            let decided = self.node.read_decided_suffix(self.applied).unwrap_or_default();
            self.applied += decided.iter().filter(|entry| matches!(entry, LogEntry::Decided(_))).count();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{check_log, commit_bursts};

    #[test]
    fn all_replicas_apply_the_commands_in_order() {
        for Replica { node, applied } in &commit_bursts::<OmniPaxos>().replicas {
            assert_eq!(*applied, 1025);
            let log = node.read_decided_suffix(0).unwrap();
            check_log(log.iter().map(|entry| match entry {
                LogEntry::Decided(Command(bytes)) => &bytes[..],
                other => panic!("not a decided command: {other:?}"),
            }));
        }
    }
}
