//! The votes with which a primary begins its view: the paper's *V* (OSDI '99 §4.4).
//!
//! Any 2f + 1 valid votes are safe. But a vote names requests only by their digest, and a valid certificate does not show that a
//! correct replica still has them: PREPARE does not wait for the disk, so its senders can lose the requests in a crash. No replica
//! could prepare such a digest again, and nothing after it would be executed.
//!
//! So the primary uses a vote only if the requests of all its certificates are *available*. It asks the voter for the others. A
//! correct replica has the requests of its own certificates on disk until a stable checkpoint replaces them. Then the primary learns
//! of that checkpoint and catches up with it, and needs these requests no more. So the votes of the 2f + 1 correct replicas become usable.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Index, NodeSet, mutant};
use qlab_keys::Digest;

use crate::Pbft;
use crate::message::{Message, Prepared, ViewChange};

/// Maximum number of entries whose requests one voter is asked for in one status interval.
const ASKED_ENTRIES_MAX: Knob = Knob { usual: 64, tiny: 1 };

/// The requests that a primary collects before its view begins. They are kept until it leaves that view.
#[derive(Debug, Default)]
pub(crate) struct Collected {
    /// The requests that were asked for, and those of them that have arrived. Their entries may be above the window.
    bodies: BTreeMap<(Index, Digest), Option<Requests>>,
    /// Voters that were asked in this status interval.
    asked: NodeSet,
    /// Whether requests have arrived in this burst.
    has_grown: bool,
}

impl Collected {
    pub(crate) fn get(&self, seq: Index, digest: &Digest) -> Option<&Requests> {
        self.bodies.get(&(seq, *digest))?.as_ref()
    }

    /// Keeps requests if they were asked for.
    pub(crate) fn add(&mut self, seq: Index, requests: &Requests) {
        if let Some(body @ None) = self.bodies.get_mut(&(seq, *requests.digest())) {
            *body = Some(requests.clone());
            self.has_grown = true;
        }
    }

    /// Whether requests have arrived since the last call.
    pub(crate) fn take_growth(&mut self) -> bool {
        std::mem::take(&mut self.has_grown)
    }

    /// A status interval has passed: voters may be asked again.
    pub(crate) fn ask_again(&mut self) {
        self.asked = NodeSet::EMPTY;
    }
}

impl Pbft {
    /// The votes for this replica's view whose requests are all available. Asks the other voters for their requests.
    pub(crate) fn usable_votes(&mut self, effects: &mut Effects<Self>) -> Vec<Arc<ViewChange>> {
        let votes = self.views.votes.values().filter(|vote| vote.view == self.view);
        let votes: Vec<Arc<ViewChange>> = votes.cloned().collect();
        // Entries up to here are committed. Correct replicas have their requests, or a snapshot that replaces them.
        let committed = votes.iter().map(|vote| vote.stable.seq).fold(self.executed, Index::max);
        let mut usable = Vec::new();
        for vote in &votes {
            let open = vote.prepared.iter().filter(|prepared| prepared.seq > committed);
            let missing = open.filter(|prepared| !self.is_available(prepared, &votes));
            let missing: Vec<_> =
                missing.take(ASKED_ENTRIES_MAX.get()).map(|it| (it.seq, it.digest)).collect();
            if missing.is_empty() {
                usable.push(Arc::clone(vote));
            } else if self.views.collected.asked.insert(vote.voter) {
                for (seq, digest) in missing {
                    self.views.collected.bodies.entry((seq, digest)).or_default();
                    // Early: the message only asks for data.
                    effects.send_early(vote.voter, Message::FetchBody { seq, digest });
                }
            }
        }
        usable
    }

    /// Whether a correct replica has the requests of a certificate: this one, or one of f + 1 voters that report their digest.
    fn is_available(&self, prepared: &Prepared, votes: &[Arc<ViewChange>]) -> bool {
        mutant!(UNAVAILABLE_DIGEST, { return true });
        let Prepared { seq, digest, .. } = prepared;
        let reports = votes.iter().filter_map(|vote| vote.prepared_at(*seq));
        self.body(*seq, digest).is_some()
            || reports.filter(|report| report.digest == *digest).count() >= self.quorum.weak()
            || digest == Requests::null().digest()
    }
}
