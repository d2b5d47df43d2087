//! The state of each sequence number between the watermarks.

use std::collections::BTreeMap;

use qlab_bft::request::Requests;
use qlab_kernel::{Index, Lsn, NodeId, Term, Time, mutant};
use qlab_keys::Digest;

use crate::message::Proposal;
use crate::record::SignedCertificate;
use crate::vouching::Doubted;

/// Maximum number of bodies kept for one sequence number: that of the prepared digest, and the newest others. A restarted replica
/// keeps as many as its journal has.
const BODIES_MAX: usize = 4;

/// Sequence numbers after the last stable checkpoint.
#[derive(Debug, Default)]
pub(crate) struct Slots {
    base: Index,
    slots: BTreeMap<Index, Slot>,
}

/// The state of one sequence number. Fields refer to the current view unless they state otherwise.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    pub(crate) accepted: Option<Accepted>,
    /// A pre-prepare that is not accepted yet, because the proof of one of its requests is invalid here.
    pub(crate) doubted: Option<Doubted>,
    /// Whether this primary has proposed copies that it has from their clients.
    pub(crate) is_direct: bool,
    prepares: BTreeMap<NodeId, Digest>,
    commits: BTreeMap<NodeId, Digest>,
    /// The certificate of the highest view, and its record.
    pub(crate) prepared: Option<(Proposal, Lsn)>,
    /// The last certificate with signatures, from the journal of an earlier version.
    pub(crate) signed: Option<Box<SignedCertificate>>,
    /// The committed digest, in any view.
    pub(crate) committed: Option<Digest>,
    /// The digest that each peer has reported as committed, in any view.
    reported: BTreeMap<NodeId, Digest>,
    bodies: Vec<Requests>,
    /// The first journal record about this sequence number.
    first_lsn: Option<Lsn>,
}

/// An accepted pre-prepare.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Accepted {
    pub(crate) digest: Digest,
    pub(crate) at: Time,
}

impl Slots {
    /// The last discarded sequence number.
    pub(crate) const fn base(&self) -> Index {
        self.base
    }

    pub(crate) fn last(&self) -> Index {
        self.slots.last_key_value().map_or(self.base, |(seq, _)| *seq)
    }

    pub(crate) fn get(&self, seq: Index) -> Option<&Slot> {
        self.slots.get(&seq)
    }

    pub(crate) fn get_mut(&mut self, seq: Index) -> Option<&mut Slot> {
        self.slots.get_mut(&seq)
    }

    /// The slot of a sequence number after the base, added if missing.
    pub(crate) fn at(&mut self, seq: Index) -> &mut Slot {
        assert!(seq > self.base, "entry {seq} was discarded with the entries up to {}", self.base);
        self.slots.entry(seq).or_default()
    }

    pub(crate) fn after(&self, seq: Index) -> impl Iterator<Item = (Index, &Slot)> {
        self.slots.range(seq.next()..).map(|(seq, slot)| (*seq, slot))
    }

    pub(crate) fn forget_up_to(&mut self, seq: Index) {
        if seq > self.base {
            self.slots = self.slots.split_off(&seq.next());
            self.base = seq;
        }
    }

    /// Discards the pre-prepares, prepares and commits of the view that ends.
    pub(crate) fn leave_view(&mut self) {
        for slot in self.slots.values_mut() {
            slot.accepted = None;
            (slot.doubted, slot.is_direct) = (None, false);
            slot.prepares.clear();
            slot.commits.clear();
        }
    }

    /// The first journal record about any entry after `seq`.
    pub(crate) fn first_record_after(&self, seq: Index) -> Option<Lsn> {
        self.after(seq).filter_map(|(_, slot)| slot.first_lsn).min()
    }

    /// The earliest time at which an entry after `executed` was accepted in `view`. A restarted replica has forgotten these times, but
    /// still holds certificates. Their entries count as accepted at time zero.
    pub(crate) fn oldest_after(&self, executed: Index, view: Term) -> Option<Time> {
        let accepted_at = |slot: &Slot| match slot.accepted {
            Some(accepted) => Some(accepted.at),
            None => slot.is_prepared_in(view).then_some(Time::default()),
        };
        self.after(executed).filter_map(|(_, slot)| accepted_at(slot)).min()
    }
}

impl Slot {
    /// Adds a backup's prepare. Only the first one of each replica counts; returns whether this one agrees with it.
    pub(crate) fn add_prepare(&mut self, from: NodeId, digest: Digest) -> bool {
        *self.prepares.entry(from).or_insert(digest) == digest
    }

    /// Adds a commit. Only the first one of each replica counts; returns whether this one agrees with it.
    pub(crate) fn add_commit(&mut self, from: NodeId, digest: Digest) -> bool {
        mutant!(COUNTED_TWICE if crate::mutants::add_again(&mut self.commits, from, digest), { return true });
        *self.commits.entry(from).or_insert(digest) == digest
    }

    /// The digest that is accepted in the current view.
    pub(crate) fn accepted_digest(&self) -> Option<Digest> {
        self.accepted.map(|accepted| accepted.digest)
    }

    /// The certificate of the highest view, durable or not.
    pub(crate) fn certificate(&self) -> Option<Proposal> {
        self.prepared.map(|(proposal, _)| proposal)
    }

    pub(crate) fn prepare_of(&self, node: NodeId) -> Option<Digest> {
        self.prepares.get(&node).copied()
    }

    /// The backups that have sent a prepare for this digest.
    pub(crate) fn preparers(&self, digest: &Digest) -> impl Iterator<Item = NodeId> {
        self.prepares.iter().filter(move |(_, prepared)| *prepared == digest).map(|(node, _)| *node)
    }

    /// The digest for which so many replicas have sent commits. A report that it is committed counts as its sender's commit.
    pub(crate) fn committed_by(&self, replicas: usize) -> Option<Digest> {
        let reports = self.reported.iter().filter(|(node, _)| !self.commits.contains_key(node));
        let votes = self.commits.iter().chain(reports).map(|(_, digest)| *digest);
        votes.clone().find(|digest| votes.clone().filter(|other| other == digest).count() >= replicas)
    }

    /// Records that a peer reports a digest as committed. Returns how many peers report this digest.
    pub(crate) fn add_committed_report(&mut self, from: NodeId, digest: Digest) -> usize {
        self.reported.insert(from, digest);
        self.reported.values().filter(|reported| **reported == digest).count()
    }

    pub(crate) fn is_prepared_in(&self, view: Term) -> bool {
        self.certificate().is_some_and(|prepared| prepared.view == view)
    }

    pub(crate) fn body(&self, digest: &Digest) -> Option<&Requests> {
        self.bodies.iter().find(|body| body.digest() == digest)
    }

    /// The committed or accepted digest, if its requests are missing.
    pub(crate) fn missing_body(&self) -> Option<Digest> {
        let wanted = self.committed.or(self.accepted_digest())?;
        self.body(&wanted).is_none().then_some(wanted)
    }

    pub(crate) fn keep_body(&mut self, requests: Requests) {
        if self.body(requests.digest()).is_some() {
            return;
        }
        if self.bodies.len() >= BODIES_MAX {
            let prepared = self.certificate().map(|prepared| prepared.digest);
            let oldest = self.bodies.iter().position(|body| Some(*body.digest()) != prepared);
            self.bodies.remove(oldest.unwrap_or(0));
        }
        self.bodies.push(requests);
    }

    /// Puts another form of a body in its place.
    pub(crate) fn replace_body(&mut self, requests: &Requests) {
        self.bodies.iter_mut().filter(|body| *body == requests).for_each(|body| body.clone_from(requests));
    }

    /// Keeps a body from the journal, and discards none: a later record may state that any of them is prepared or executed.
    pub(crate) fn restore_body(&mut self, requests: Requests) {
        if self.body(requests.digest()).is_none() {
            self.bodies.push(requests);
        }
    }

    pub(crate) fn recorded(&mut self, lsn: Lsn) {
        self.first_lsn = Some(self.first_lsn.map_or(lsn, |first| first.min(lsn)));
    }
}
