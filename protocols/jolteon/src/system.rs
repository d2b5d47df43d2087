//! What the laboratory must know to measure Jolteon.

use std::time::Duration;

use qlab_bft::authentication::Authenticator;
use qlab_bft::quorum::matching;
use qlab_bft::request::parcel_limits;
use qlab_kernel::{Protocol, Seat};
use qlab_keys::Keyring;
use qlab_parts::parcel::Limits;
use qlab_system::distance::millis;
use qlab_system::{About, Behaviour, Byzantine, ClientRules, Counter, Formulas, Keys, Options, System};

use crate::config::{CommitRule, Config, Leader};
use crate::formulas::formulas;
use crate::{Jolteon, byzantine};

impl System for Jolteon {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "f Byzantine replicas of 3f + 1",
        replicas: 4,
        leader: qlab_system::Leader::Elected,
        quorum_round_trips: 2,
        keys: Keys::Store,
        tolerates_byzantine: true,
        no_locks: None,
    };
    const FORMULAS: Formulas = formulas::<2, true>();
    const OPTIONS_IN_FORMULAS: &'static [&'static str] = &["leader", "commit_rule"];

    const COUNTERS: &'static [Counter] = &{
        let [signatures, verifications, proofs] = Authenticator::COUNTERS;
        [
            Counter { name: "blocks", meaning: "blocks proposed, with or without requests" },
            Counter {
                name: "messages",
                meaning: "messages to other replicas, except for the transfer of snapshots",
            },
            Counter { name: "timeouts", meaning: "times that a replica gave up a leader" },
            signatures,
            verifications,
            proofs,
        ]
    };

    fn formulas(config: &Config) -> Formulas {
        match (config.commit_rule, config.leader) {
            (CommitRule::TwoChain, Leader::Rotating) => formulas::<2, true>(),
            (CommitRule::TwoChain, Leader::Stable) => formulas::<2, false>(),
            (CommitRule::ThreeChain, Leader::Rotating) => formulas::<3, true>(),
            (CommitRule::ThreeChain, Leader::Stable) => formulas::<3, false>(),
        }
    }

    fn rotates_leader(config: &Config) -> bool {
        config.leader == Leader::Rotating
    }

    fn set_keys(config: &mut Config, keys: Keyring) {
        config.keys = keys;
    }

    fn client_rules(config: &Config, replicas: usize) -> Option<ClientRules> {
        Some(ClientRules {
            authentication: config.authentication,
            matching: matching(replicas),
            unordered_reads: false,
        })
    }

    fn parcel_limits(config: &Config) -> Limits {
        if config.batching { parcel_limits(config.entry_requests, config.block_bytes) } else { Limits::NONE }
    }

    fn misbehave(behaviour: Behaviour, seat: Seat, config: &Config) -> Option<Box<dyn Byzantine<Self>>> {
        Some(byzantine::begin(behaviour, seat, config))
    }

    /// A request takes up to five round trips, and must not count as late before that.
    fn options_for_distance(round_trip: Duration) -> Options {
        millis(&[("round_timeout_ms", 12 * round_trip), ("status_interval_ms", 5 * round_trip)])
    }
}
