//! What only the laboratory's own crates use. It is not promised.

use crate::control::Status;
pub use crate::usage::touch_memory;

/// The key of [`congested_ns`] among the counters of a status. Programs build a [`Status`], so that struct
/// cannot grow. No counter of a protocol has such a name.
const CONGESTED_NS: &str = "(congested_ns)";

/// The time in which a connection of the replica had a full congestion window, since its start.
#[must_use]
pub fn congested_ns(status: &Status) -> u64 {
    status.counters.get(CONGESTED_NS).copied().unwrap_or(0)
}

/// The same for [`recorded_at_ns`].
const UNCHANGED_NS: &str = "(unchanged_ns)";

/// When a replica of an eventually consistent store made its last record, by the clock of its host. Its
/// content has not changed since. For any other, and without a record, it is the time of the status.
#[must_use]
pub fn recorded_at_ns(status: &Status) -> u64 {
    status.at_ns.saturating_sub(status.counters.get(UNCHANGED_NS).copied().unwrap_or(0))
}

pub(crate) fn set_unchanged_ns(status: &mut Status, time_ns: u64) {
    status.counters.insert(UNCHANGED_NS.to_owned(), time_ns);
}

pub(crate) fn set_congested_ns(status: &mut Status, time_ns: u64) {
    if time_ns > 0 {
        status.counters.insert(CONGESTED_NS.to_owned(), time_ns);
    }
}
