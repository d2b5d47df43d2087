//! G9: what a replica holds has a limit that does not grow while a fault lasts. Each system states its limits in
//! `Subject::check_memory`. They follow from its configuration and from the sizes in [`Load`].

use qlab_parts::Coordinator;
use qlab_parts::intake::Requests;

use super::{Verdict, broken};

const LAW: &str = "G9 the memory of a replica stays within its limits";
/// Upper bound of what a store counts for a key beside its values, with up to 13 replicas.
const KEY_BYTES: usize = 1024;

/// The largest sizes that have occurred in a world so far, at any replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    /// Keys that clients use.
    pub keys: usize,
    /// Bytes of a value.
    pub value_bytes: usize,
    /// Bytes of a request.
    pub request_bytes: usize,
    /// Commands in a request.
    pub request_commands: usize,
    /// Bytes of a snapshot.
    pub snapshot_bytes: usize,
    /// Bytes of the records from which a replica has started.
    pub recovered_bytes: usize,
    /// Entries that the replica has applied in this burst alone. It may keep them until the next one.
    pub applied_entries: usize,
}

/// Checks one limit. `what` names the counted things.
pub fn at_most(what: &str, held: usize, limit: usize) -> Verdict {
    if held <= limit {
        Ok(())
    } else {
        broken(LAW, format!("a replica holds {held} {what}; the limit is {limit}"))
    }
}

/// Checks the requests that wait at a leader.
pub fn check_requests(requests: &Requests, bytes_max: usize, reads_max: usize) -> Verdict {
    at_most("bytes of waiting writes", requests.writes.bytes(), bytes_max)?;
    at_most("bytes of waiting reads", requests.reads.bytes(), bytes_max)?;
    at_most("waiting reads", requests.reads.len(), reads_max)
}

impl Load {
    /// Checks the commands and the store of a replica that keeps up to `values` values for a key.
    pub fn check_coordinator(&self, core: &impl Coordinator, values: usize) -> Verdict {
        let (commands, store_bytes) = core.load();
        at_most("commands", commands, core.limits().commands_max.max(self.request_commands))?;
        at_most(
            "bytes of keys and values",
            store_bytes,
            self.keys * (KEY_BYTES + values * (self.value_bytes + 64)),
        )
    }
}
