//! The laws of ABD, one file for each, over a common model of the content of every disk and of the tag of every value.
//!
//! What a replica holds is computed from its durable records, not taken from its messages.

mod a1_tags;
mod a2_disks;
mod a3_order;

use std::collections::HashMap;

use bytes::Bytes;
use qlab_engine::laws::{Laws, ObservedBurst, Verdict};
use qlab_kernel::{Lsn, NodeId, Request};

use crate::Abd;
use crate::abd::{Config, Record, Step};

/// All laws of ABD.
#[derive(Debug)]
pub struct AbdLaws {
    tags: a1_tags::Tags,
    disks: a2_disks::Disks,
    order: a3_order::Order,
    /// The key that a coordinator's round is about.
    rounds: HashMap<(NodeId, u64), Bytes>,
}

impl AbdLaws {
    fn check_step(&mut self, burst: &ObservedBurst<'_, Abd>, to: NodeId, step: &Step) -> Verdict {
        match step {
            Step::AskTag { round, key } | Step::Ask { round, key } => {
                self.rounds.insert((burst.node, *round), key.clone());
                Ok(())
            }
            Step::Store { round, key, version } => {
                self.rounds.insert((burst.node, *round), key.clone());
                self.tags.check(burst.node, key, version)
            }
            Step::ToldTag { .. } => Ok(()),
            Step::Told { round, version } => match self.rounds.get(&(to, *round)) {
                Some(key) => {
                    self.tags.check(burst.node, key, version)?;
                    self.disks.check_report(burst.process, key, version.tag)
                }
                None => Ok(()),
            },
            Step::Stored { round, tag } => match self.rounds.get(&(to, *round)) {
                Some(key) => self.disks.check_report(burst.process, key, *tag),
                None => Ok(()),
            },
        }
    }
}

impl Laws<Abd> for AbdLaws {
    fn new(nodes: usize, config: &Config) -> Self {
        Self {
            tags: a1_tags::Tags::default(),
            disks: a2_disks::Disks::new(nodes),
            order: a3_order::Order::new(config.quorums(nodes).write),
            rounds: HashMap::new(),
        }
    }

    fn after_burst(&mut self, burst: &ObservedBurst<'_, Abd>) -> Verdict {
        for (lsn, record) in &burst.output.records {
            if let Record::Stored { key, version } = record {
                self.tags.check(burst.node, key, version)?;
            }
            self.disks.check_record(burst.process, *lsn, record)?;
        }
        for outgoing in &burst.output.released {
            for step in &outgoing.message.steps {
                self.check_step(burst, outgoing.to, step)?;
            }
        }
        for (_, frame) in &burst.output.answers {
            self.order.check(frame, &self.tags, &self.disks)?;
        }
        Ok(())
    }

    fn synced(&mut self, process: usize, durable: Lsn) -> Verdict {
        self.disks.synced(process, durable);
        Ok(())
    }

    fn started(&mut self, process: usize, last: Lsn) -> Verdict {
        self.disks.started(process, last);
        Ok(())
    }

    fn asked(&mut self, request: &Request) {
        self.order.asked(request);
    }
}
