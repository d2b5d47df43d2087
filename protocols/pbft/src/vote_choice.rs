//! The votes with which a primary begins its view: the paper's *V*, and its rule A3 (TOCS 2002 §4.5).
//!
//! Any votes that give a plan are safe. But a vote names requests only by their digest, and f + 1 replicas that have pre-prepared it need
//! not have them any more. No replica could prepare such a digest again, and nothing after it would be executed.
//!
//! So the primary uses a vote only if the requests of its certificates are *available*, as far as a plan could take them. It asks the voter
//! for the others. A correct replica has the requests of its own certificates on disk until a stable checkpoint replaces them. Then the primary
//! learns of that checkpoint and catches up with it, and needs these requests no more. So the votes of the 2f + 1 correct replicas become usable.

use std::collections::BTreeMap;
use std::sync::Arc;

use qlab_bft::request::Requests;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Index, NodeSet, mutant};
use qlab_keys::Digest;

use crate::Pbft;
use crate::message::{Message, ViewChange};
use crate::plan::Entry;

/// Maximum number of entries whose requests one voter is asked for in one status interval.
pub(crate) const ASKED_ENTRIES_MAX: Knob = Knob { usual: 64, tiny: 1 };

/// The requests that a primary collects before its view begins. They are kept until it leaves that view.
#[derive(Debug, Default)]
pub(crate) struct Collected {
    /// The requests that were asked for, and those of them that have arrived. Their entries may be above the window.
    bodies: BTreeMap<(Index, Digest), Option<Requests>>,
    /// Voters that were asked in this status interval.
    asked: NodeSet,
}

impl Collected {
    pub(crate) fn get(&self, seq: Index, digest: &Digest) -> Option<&Requests> {
        self.bodies.get(&(seq, *digest))?.as_ref()
    }

    /// Keeps requests if they were asked for, and returns whether they were.
    pub(crate) fn add(&mut self, seq: Index, requests: &Requests) -> bool {
        let Some(body @ None) = self.bodies.get_mut(&(seq, *requests.digest())) else { return false };
        *body = Some(requests.clone());
        true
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
        if votes.len() < self.quorum.certificate() {
            return Vec::new();
        }
        // Entries up to here are committed. Correct replicas have their requests, or a snapshot that replaces them.
        let committed = votes.iter().map(|vote| vote.stable.seq).fold(self.executed, Index::max);
        let mut usable = Vec::new();
        for vote in &votes {
            let open = vote.prepared().filter(|(seq, _)| *seq > committed).map(|(seq, it)| (seq, it.digest));
            let missing = open.filter(|(seq, digest)| self.is_missing(*seq, digest, &votes));
            let missing: Vec<_> = missing.take(ASKED_ENTRIES_MAX.get()).collect();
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

    /// Whether a plan could take a digest whose requests no correct replica is known to have: neither this one, nor one of f + 1 voters that
    /// report it as prepared.
    fn is_missing(&self, seq: Index, digest: &Digest, votes: &[Arc<ViewChange>]) -> bool {
        mutant!(UNAVAILABLE_DIGEST, { return false });
        let entry = Entry::of(votes, seq, self.quorum);
        let holders = entry.prepared().flatten().filter(|prepared| prepared.digest == *digest).count();
        self.body(seq, digest).is_none()
            && holders < self.quorum.weak()
            && entry.supported_in(digest).is_some()
            && digest != Requests::null().digest()
    }
}
