//! The work that the requests of an entry give the state machine.

use qlab_kernel::{Batch, Commit, Effects, Protocol, Ticket};

use crate::request::{ClientRequest, Requests};

/// Answers the reads of an entry, from the state after its writes.
pub fn answer_reads(requests: &Requests, effects: &mut Effects<impl Protocol>) {
    let batch = joined(requests.iter().filter(|request| request.is_read()));
    if !batch.is_empty() {
        // Without a ticket: most replicas did not receive the requests from their clients, and replies are matched by session.
        effects.commit(Commit::Query { ticket: Ticket::ZERO, batch, unordered_in: None });
    }
}

/// All writes of an entry as one batch.
pub fn writes(requests: &Requests) -> Batch {
    joined(requests.iter().filter(|request| !request.is_read()))
}

/// The limits of an entry guarantee that its requests fit one batch. A single one is shared, not copied.
fn joined<'a>(requests: impl Iterator<Item = &'a ClientRequest> + Clone) -> Batch {
    let mut batches = requests.map(ClientRequest::batch);
    if batches.clone().nth(1).is_none() {
        return batches.next().cloned().unwrap_or_default();
    }
    let mut bytes = Vec::with_capacity(batches.clone().map(Batch::len).sum());
    batches.for_each(|batch| bytes.extend_from_slice(batch.bytes()));
    Batch::trusted(bytes.into())
}
