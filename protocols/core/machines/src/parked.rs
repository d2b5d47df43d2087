//! Queries that wait until their answer changes. A replica answers them earlier if they have waited so long that a client might
//! consider the replica failed.

use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Batch, Sequence, SessionId, Time};
use qlab_parts::SharedTable;

use crate::{Answers, Machine, Service};

/// Queries that wait at one replica. With more, the client with the most of them gets its oldest one answered from the current state.
pub const PARKED_MAX: usize = 1 << 16;
const PARKED_KNOB: Knob = Knob { usual: PARKED_MAX, tiny: 2 };
/// Longest time that a query waits. It is far below the timeout of a client.
pub const PARKED_TIME_MAX: Duration = Duration::from_millis(100);

/// Queries that wait until their answer changes.
#[derive(Clone, Debug)]
pub struct Parked {
    // By session and number, so that a retry replaces the query and does not wait beside it.
    queries: SharedTable<(SessionId, Sequence), Query>,
}

impl Default for Parked {
    fn default() -> Self {
        Self { queries: SharedTable::new(PARKED_KNOB.get()) }
    }
}

#[derive(Clone, Debug)]
struct Query {
    bytes: Bytes,
    since: Time,
}

impl Parked {
    /// Answers the queries that need not wait, and parks the others.
    pub fn query<M: Machine>(
        &mut self,
        service: &Service<M>,
        batch: &Batch,
        now: Time,
        answers: &mut impl Answers,
    ) {
        for burst in batch.bursts() {
            for (sequence, query) in burst.commands() {
                let name = (burst.session, sequence);
                if !service.machine().is_pending(query) {
                    service.query_one(name, query, answers);
                    continue;
                }
                while let Some((name, query)) = self.queries.make_room(burst.session.owner(), 1) {
                    service.query_one(name, &query.bytes, answers);
                }
                // Copied, because a slice would keep the whole request in memory.
                let bytes = Bytes::copy_from_slice(query);
                self.queries.insert(burst.session.owner(), name, 1, Query { bytes, since: now });
            }
        }
    }

    /// Answers the queries that need not wait any more. Call this after entries were executed, and as time passes.
    pub fn answer<M: Machine>(&mut self, service: &Service<M>, now: Time, answers: &mut impl Answers) {
        let is_due = |query: &Query| {
            now >= query.since + PARKED_TIME_MAX || !service.machine().is_pending(&query.bytes)
        };
        for (name, query) in self.queries.extract_if(is_due) {
            service.query_one(name, &query.bytes, answers);
        }
    }

    /// Number of waiting queries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.queries.len()
    }

    /// Whether no query waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queries.is_empty()
    }
}
