//! The longest time without an answer after a fault, divided between the protocol and its clients.
//!
//! Programs build [`FaultEffect`](crate::FaultEffect), so it cannot grow. Like the [added figures](super::added), the clients' part travels in
//! [`Cell::counters`]. In `faults.csv` both parts have a column, and `--json` lists them in `outages`, in the order of `faults`.

use serde::{Deserialize, Serialize};

use crate::Cell;

/// The beginning of the keys.
pub(super) const PREFIX: &str = "outage.";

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
    pub(crate) fn new(unavailable_ns: Option<u64>, client_ns: Option<u64>) -> Self {
        Self {
            protocol_ns: unavailable_ns.zip(client_ns).map(|(all, part)| all.saturating_sub(part)),
            client_ns,
        }
    }

    /// That of the fault at this place of [`Cell::faults`].
    pub fn of(cell: &Cell, fault: usize) -> Self {
        Self::new(cell.faults[fault].unavailable_ns, cell.counters.get(&key(fault)).copied())
    }

    /// One for each fault.
    pub(crate) fn all(cell: &Cell) -> impl ExactSizeIterator<Item = Self> {
        (0..cell.faults.len()).map(|fault| Self::of(cell, fault))
    }

    /// Gives a row the clients' part for the fault at this place.
    pub fn store(cell: &mut Cell, fault: usize, client_ns: Option<u64>) {
        cell.counters.extend(client_ns.map(|ns| (key(fault), ns)));
    }
}

fn key(fault: usize) -> String {
    format!("{PREFIX}{fault}.client_ns")
}
