//! How a replica finds the pre-prepares that it has lost in a crash.
//!
//! PREPARE does not wait for the disk. So one replica can hold a certificate whose other members have forgotten the entry. If f replicas are
//! silent, the remaining votes then decide nothing: the holder might lie, or the entry might be committed.
//!
//! So a replica that waits in vain for a view fetches the requests of its peers' certificates, unless it knows them as pre-prepared. If all
//! their proofs are valid here, its next vote reports the digest as pre-prepared. It names the view of the certificate, or the last one in which
//! the entry was free if that is earlier. That is safe whether or not it has ever seen the entry: it would have accepted such a proposal.
//!
//! A certificate with signatures, from the journal of an earlier version, shows the same: a correct replica has accepted its digest in its view.

use std::collections::BTreeMap;

use qlab_bft::request::Requests;
use qlab_kernel::{Effects, Event, Index, NodeId, Term, mutant};
use qlab_keys::Digest;

use crate::Pbft;
use crate::message::{Message, Proposal};
use crate::record::SignedCertificate;
use crate::vote_choice::ASKED_ENTRIES_MAX;

/// The requests that this replica has asked for since its last vote.
#[derive(Debug, Default)]
pub(crate) struct Inquiries(BTreeMap<(Index, Digest), Inquiry>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Inquiry {
    /// Valid requests will count as pre-prepared in this view.
    Open(Term),
    /// They have arrived.
    Closed,
}

impl Pbft {
    /// Called in each status interval.
    pub(crate) fn ask_for_forgotten(&mut self, effects: &mut Effects<Self>) {
        mutant!(FORGOTTEN_FOR_GOOD, { return });
        if !self.view_timer.expects_view() {
            return;
        }
        for vote in self.views.votes.values().filter(|vote| vote.voter != self.seat.me) {
            let mut asked = 0;
            // This replica has not entered its view, so it has pre-prepared nothing in that one or a later one.
            for (seq, Proposal { view, digest }) in vote.prepared().filter(|(_, it)| it.view < self.view) {
                let is_own =
                    self.prepared_at(seq).is_some_and(|own| own.digest == digest && own.view >= view);
                if is_own || !self.is_in_window(seq) || self.pre_prepared.has(seq, &Proposal { view, digest })
                {
                    continue;
                }
                let view = mutant!(view.min(self.pre_prepared.free_in(seq)), RECALLED_IN_ANY_VIEW, view);
                let inquiry = self.views.inquiries.0.entry((seq, digest)).or_insert(Inquiry::Open(view));
                let Inquiry::Open(highest) = inquiry else { continue };
                *highest = view.max(*highest);
                // Early: the message only asks for data.
                effects.send_early(vote.voter, Message::FetchBody { seq, digest });
                asked += 1;
                if asked == ASKED_ENTRIES_MAX.get() {
                    break;
                }
            }
        }
    }

    /// Takes in the requests of an entry, if this replica has asked for them.
    pub(crate) fn recall(&mut self, seq: Index, requests: &Requests, effects: &Effects<Self>) {
        let digest = *requests.digest();
        let Some(&Inquiry::Open(view)) = self.views.inquiries.0.get(&(seq, digest)) else { return };
        if mutant!(self.authenticator.unproved(requests.iter()).is_empty(), RECALLED_UNPROVED, true) {
            // It gets no record: after another crash, this replica would find it again.
            self.pre_prepared.add(seq, Proposal { view, digest }, effects.last());
        }
        self.views.inquiries.0.insert((seq, digest), Inquiry::Closed);
    }

    pub(crate) fn on_certificate(
        &mut self,
        from: NodeId,
        certificate: &SignedCertificate,
        effects: &mut Effects<Self>,
    ) {
        let (seq, proposal) = (certificate.seq, certificate.proposal());
        let is_wanted =
            proposal.view < self.view && self.views.inquiries.0.contains_key(&(seq, proposal.digest));
        if !is_wanted || !self.budgets.signatures.has_room(from) {
            return;
        }
        self.budgets.signatures.charge(from, self.quorum.certificate());
        if certificate.claims(self.quorum).is_some_and(|claims| self.authenticator.are_valid(&claims)) {
            self.pre_prepared.add(seq, proposal, effects.last());
        } else {
            effects.event(Event::Misbehaved(from));
        }
    }
}
