//! B19: a correct primary begins a view only with digests whose requests a correct replica has. Otherwise no replica could prepare such an
//! entry, and nothing after it would be executed.

use std::collections::HashSet;

use qlab_bft::request::Requests;
use qlab_engine::laws::{ObservedBurst, Verdict, broken};
use qlab_kernel::{Index, NodeId};
use qlab_keys::Digest;

use super::ledger::Ledger;
use crate::message::{Message, PrePrepare};
use crate::{Pbft, Record};

const AVAILABLE: &str = "B19 a correct primary plans only entries whose requests a correct replica has";

/// Where the requests of entries have been. What a replica has dropped since still counts.
#[derive(Debug, Default)]
pub(crate) struct AvailableRequests {
    /// Those in the journal of any correct replica.
    recorded: HashSet<(Index, Digest)>,
    /// Those that each replica has received, and those for the next burst.
    received: HashSet<(NodeId, Index, Digest)>,
    arriving: Vec<(Index, Digest)>,
}

impl AvailableRequests {
    pub(crate) fn received(&mut self, message: &Message) {
        if let Message::PrePrepare(PrePrepare { seq, requests, .. }) | Message::Body { seq, requests } =
            message
        {
            self.arriving.push((*seq, *requests.digest()));
        }
    }

    pub(crate) fn check(&mut self, burst: &ObservedBurst<'_, Pbft>, ledger: &Ledger) -> Verdict {
        self.received.extend(self.arriving.drain(..).map(|(seq, digest)| (burst.node, seq, digest)));
        for (_, record) in &burst.output.records {
            match record {
                Record::Accepted(PrePrepare { seq, requests, .. }) | Record::Body { seq, requests } => {
                    self.recorded.insert((*seq, *requests.digest()));
                }
                Record::Began { view, after, digests } if ledger.primary(*view) == burst.node => {
                    for (seq, &digest) in (after.0 + 1..).map(Index).zip(digests) {
                        if !self.is_available(burst.node, seq, digest) {
                            return broken(AVAILABLE, format!("view {view} plans {digest:?} at {seq}"));
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn is_available(&self, primary: NodeId, seq: Index, digest: Digest) -> bool {
        digest == *Requests::null().digest()
            || self.recorded.contains(&(seq, digest))
            || self.received.contains(&(primary, seq, digest))
    }
}
