//! What a driver counts.

use serde::{Deserialize, Serialize};

/// Counters of the whole run, warm-up and sweeps included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Commands sent for the first time. A read-modify-write has two.
    pub sent: u64,
    /// Commands sent again, with the same number.
    pub retries: u64,
    /// Requests of the load, without sweeps.
    pub load_requests: u64,
    /// Commands in these requests.
    pub load_commands: u64,
    /// Operations answered.
    pub completed: u64,
    /// Operations answered with an error: they had no effect.
    pub errors: u64,
    /// Errors because a store was full.
    pub full: u64,
    /// Reads that followed such errors, for the context of the key. They are commands, but no operations of the load.
    pub rereads: u64,
    /// Operations given up: outcome unknown.
    pub unknown: u64,
    /// Arrivals due and never sent.
    pub unsent: u64,
    /// Commands that waited longer than the timeout.
    pub timeouts: u64,
    /// Commands refused because a replica was busy.
    pub busy: u64,
    /// Redirects of connections to another replica.
    pub redirects: u64,
    /// Times a connection broke.
    pub disconnects: u64,
    /// Sessions that the replicas no longer knew.
    pub expired: u64,
    /// Values read that no generator wrote.
    pub foreign: u64,
    /// Answers to commands that no longer waited: to a retry whose first answer had arrived, or after giving up.
    pub stale: u64,
    /// Frames with malformed answers.
    pub malformed: u64,
    /// Highest number of operations outstanding at once, summed over all generators.
    pub in_flight_max: u64,
}

impl Counters {
    /// Operations that a request of the load carried on average; `None` without requests.
    #[must_use]
    pub fn operations_per_request(&self) -> Option<f64> {
        (self.load_requests > 0).then(|| self.load_commands as f64 / self.load_requests as f64)
    }

    /// Adds the counters of another generator.
    pub fn add(&mut self, other: &Self) {
        let Self {
            sent,
            retries,
            load_requests,
            load_commands,
            completed,
            errors,
            full,
            rereads,
            unknown,
            unsent,
            timeouts,
            busy,
            redirects,
            disconnects,
            expired,
            foreign,
            stale,
            malformed,
            in_flight_max,
        } = other;
        self.sent += sent;
        self.retries += retries;
        self.load_requests += load_requests;
        self.load_commands += load_commands;
        self.completed += completed;
        self.errors += errors;
        self.full += full;
        self.rereads += rereads;
        self.unknown += unknown;
        self.unsent += unsent;
        self.timeouts += timeouts;
        self.busy += busy;
        self.redirects += redirects;
        self.disconnects += disconnects;
        self.expired += expired;
        self.foreign += foreign;
        self.stale += stale;
        self.malformed += malformed;
        self.in_flight_max += in_flight_max;
    }
}
