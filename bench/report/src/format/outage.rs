//! What a fault has beyond the fields of its effect: the parts of its outage, lower bounds, and retries.
//!
//! In `faults.csv` each has a column, and `--json` lists them in `outages`, in the order of `faults`.

use serde::{Deserialize, Serialize};

/// The further metrics of one fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Outage {
    /// The part of `unavailable_ns` in which replicas elected a leader, restarted, or worked on a request.
    pub protocol_ns: Option<u64>,
    /// The rest: until a request reached a replica that could serve it. Both are `None` unless such a request was traced.
    pub client_ns: Option<u64>,
    /// Whether `unavailable_ns` is a lower bound: the system had not recovered, and was still silent at the
    /// next fault or at the end of the window.
    pub is_cut_off: bool,
    /// A lower bound of `recovered_ns` if the system had not recovered by then; `None` otherwise.
    pub recovered_min_ns: Option<u64>,
    /// Commands that clients sent again, from the slice in which the fault struck to the last whole one
    /// before the next fault or the end of the window.
    pub retries: Option<u64>,
}

impl Outage {
    /// Divides a time of which the clients' part is known.
    pub fn new(unavailable_ns: Option<u64>, client_ns: Option<u64>) -> Self {
        Self {
            protocol_ns: unavailable_ns.zip(client_ns).map(|(all, part)| all.saturating_sub(part)),
            client_ns,
            ..Self::default()
        }
    }
}
