//! The longest time without an answer after a fault, divided between the protocol and its clients.
//!
//! In `faults.csv` both parts have a column, and `--json` lists them in `outages`, in the order of `faults`.

use serde::{Deserialize, Serialize};

/// The parts of an outage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outage {
    /// The part of `unavailable_ns` in which replicas elected a leader, restarted, or worked on a request.
    pub protocol_ns: Option<u64>,
    /// The rest: until a request reached a replica that could serve it. Both are `None` unless such a request was traced.
    pub client_ns: Option<u64>,
}

impl Outage {
    /// Divides a time of which the clients' part is known.
    pub fn new(unavailable_ns: Option<u64>, client_ns: Option<u64>) -> Self {
        Self {
            protocol_ns: unavailable_ns.zip(client_ns).map(|(all, part)| all.saturating_sub(part)),
            client_ns,
        }
    }
}
