//! The work that the requests of an entry give the state machine.

use qlab_kernel::{Batch, Commit, Effects, Protocol, Ticket};
use qlab_parts::Intake;

use crate::request::Requests;

/// Answers the reads of an entry, from the state after its writes.
pub fn answer_reads(requests: &Requests, effects: &mut Effects<impl Protocol>) {
    for request in requests.iter().filter(|request| request.is_read()) {
        // Without a ticket: most replicas did not receive the request from its client, and replies are matched by session.
        let batch = request.batch().clone();
        effects.commit(Commit::Query { ticket: Ticket::ZERO, batch, unordered_in: None });
    }
}

/// All writes of an entry as one batch. The limits of an entry guarantee that they fit.
pub fn writes(packer: &mut Intake, requests: &Requests) -> Batch {
    for request in requests.iter().filter(|request| !request.is_read()) {
        packer.push(Ticket::ZERO, request.batch().clone());
    }
    let batch = packer.pack(usize::MAX).unwrap_or_default();
    assert!(packer.is_empty(), "the writes of an entry do not fit into one batch");
    batch
}
