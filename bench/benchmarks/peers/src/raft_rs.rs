//! The crate `raft`, with its own log in memory.

use std::collections::VecDeque;
use std::ops::Range;

use raft::eraftpb::{ConfState, Entry, Message, MessageType};
use raft::storage::MemStorage;
use raft::{Config, RawNode};
use slog::{Discard, Logger};

use crate::{Cluster, command};

/// Three replicas of the crate `raft`.
pub struct RaftRs {
    replicas: Vec<Replica>,
    messages: VecDeque<Message>,
}

struct Replica {
    node: RawNode<MemStorage>,
    applied: u64,
}

impl Cluster for RaftRs {
    type Burst = Vec<Vec<u8>>;

    fn name() -> String {
        "raft-rs".into()
    }

    fn start() -> Self {
        let replicas = (1..=3).map(Replica::new).collect();
        let mut cluster = Self { replicas, messages: VecDeque::new() };
        cluster.replicas[0].node.campaign().expect("a follower can start an election");
        cluster.settle();
        cluster
    }

    fn encode(numbers: Range<u64>) -> Self::Burst {
        numbers.map(command).collect()
    }

    fn commit(&mut self, burst: Self::Burst) {
        let entry = |command: Vec<u8>| Entry { data: command.into(), ..Entry::default() };
        // One proposal with all commands: `RawNode::propose` would prepare messages to the followers for each command.
        let mut proposal = Message { from: 1, ..Message::default() };
        proposal.set_msg_type(MessageType::MsgPropose);
        proposal.set_entries(burst.into_iter().map(entry).collect());
        self.replicas[0].node.step(proposal).expect("the leader accepts commands without a limit");
        self.settle();
    }

    fn applied(&self) -> u64 {
        self.replicas[0].applied
    }
}

impl RaftRs {
    /// Runs until no replica has anything left to process.
    fn settle(&mut self) {
        loop {
            for replica in &mut self.replicas {
                while replica.node.has_ready() {
                    replica.process(&mut self.messages);
                }
            }
            if self.messages.is_empty() {
                return;
            }
            for message in self.messages.drain(..) {
                let to = usize::try_from(message.to - 1).expect("there are three replicas");
                self.replicas[to].node.step(message).expect("the message is from a member of the cluster");
            }
        }
    }
}

impl Replica {
    fn new(id: u64) -> Self {
        let config = Config {
            id,
            // All entries of a burst fit in one message.
            max_size_per_msg: u64::MAX,
            // Followers learn from the next entries what is committed, as in the cores of this workspace.
            skip_bcast_commit: true,
            ..Config::default()
        };
        let storage = MemStorage::new_with_conf_state(ConfState::from((vec![1, 2, 3], Vec::new())));
        let node = RawNode::new(&config, storage, &Logger::root(Discard, slog::o!()));
        Self { node: node.expect("the configuration is valid"), applied: 0 }
    }

    /// Writes, sends and applies what the core returns.
    fn process(&mut self, messages: &mut VecDeque<Message>) {
        let mut ready = self.node.ready();
        messages.extend(ready.take_messages());
        self.apply(&ready.take_committed_entries());
        let mut storage = self.node.store().wl();
        storage.append(ready.entries()).expect("the log has no gaps");
        if let Some(state) = ready.hs() {
            storage.set_hardstate(state.clone());
        }
        drop(storage);
        messages.extend(ready.take_persisted_messages());
        let mut update = self.node.advance(ready);
        if let Some(commit) = update.commit_index() {
            self.node.store().wl().mut_hard_state().set_commit(commit);
        }
        messages.extend(update.take_messages());
        self.apply(&update.take_committed_entries());
        self.node.advance_apply();
    }

    /// Counts the commands. A new leader's first entry is empty.
    fn apply(&mut self, entries: &[Entry]) {
        self.applied += entries.iter().filter(|entry| !entry.data.is_empty()).count() as u64;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{check_log, commit_bursts};
    use raft::{GetEntriesContext, Storage};

    #[test]
    fn all_replicas_apply_the_commands_in_order() {
        let mut cluster = commit_bursts::<RaftRs>();
        // A heartbeat tells the followers what is committed.
        cluster.replicas[0].node.ping();
        cluster.settle();
        for Replica { node, applied } in &cluster.replicas {
            assert_eq!(*applied, 1025);
            let (first, committed) = (node.store().first_index().unwrap(), node.raft.raft_log.committed);
            let log =
                node.store().entries(first, committed + 1, None, GetEntriesContext::empty(false)).unwrap();
            check_log(log.iter().map(|entry| &entry.data[..]).filter(|data| !data.is_empty()));
        }
    }
}
