//! What the laboratory must know to measure the protocol.

use qlab_kernel::Protocol;
use qlab_parts::config::{Describe, TIMEOUTS, in_range};
use qlab_parts::{ConfigError, Configuration};
use qlab_system::{About, Counter, Formulas, Keys, Leader, System};
use schemars::JsonSchema;

use crate::chain::{Chain, Config};

impl Configuration for Config {
    const SCHEMA: Option<Describe> = Some(Self::json_schema);

    fn validate(&self, _replicas: usize) -> Result<(), ConfigError> {
        in_range("window_entries", self.window_entries, 1..=1 << 16)?;
        in_range("retry_interval", self.retry_interval, TIMEOUTS)
    }
}

impl System for Chain {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "restarts; it waits while a replica is down",
        replicas: 3,
        // Clients and the faults of a leader go to the tail.
        leader: Leader::Elected,
        quorum_round_trips: 1,
        keys: Keys::Store,
        tolerates_byzantine: false,
        no_locks: Some("the example has only been tested as a store"),
    };

    // See `build.rs`.
    const VERSION: Option<&'static str> = option_env!("CHAIN_COMMIT");

    // A stall of any replica delays a write.
    const FORMULAS: Formulas = Formulas { awaited_peers: |_, replicas| replicas - 1, ..Formulas::NONE };

    const COUNTERS: &'static [Counter] =
        &[Counter { name: "passed", meaning: "entries sent to a successor, repeats included" }];
}
