//! What the laboratory must know to measure PBFT.

use std::time::Duration;

use qlab_bft::authentication::Authenticator;
use qlab_bft::quorum::matching;
use qlab_bft::request::parcel_limits;
use qlab_kernel::{Protocol, Seat};
use qlab_keys::Keyring;
use qlab_parts::parcel::Limits;
use qlab_system::distance::{large_window, millis};
use qlab_system::formulas::{Cost, Places, nth_smallest};
use qlab_system::{
    About, Behaviour, Byzantine, ClientRules, Counter, Formulas, Keys, Leader, Options, System,
};

use crate::byzantine::{Forger, measured};
use crate::{Config, Pbft};

impl System for Pbft {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "f Byzantine replicas of 3f + 1",
        replicas: 4,
        leader: Leader::Elected,
        quorum_round_trips: 2,
        keys: Keys::Store,
        tolerates_byzantine: true,
        no_locks: Some("leases depend on the leader's clock, and a Byzantine leader can report a false time"),
    };
    const FORMULAS: Formulas = Formulas {
        cost,
        latency: |_, places, primary| Some(latency(places, primary?)),
        awaited_peers: |_, replicas| 2 * ((replicas - 1) / 3),
    };

    const COUNTERS: &'static [Counter] = &Authenticator::COUNTERS;

    fn set_keys(config: &mut Self::Config, keys: Keyring) {
        config.keys = keys;
    }

    fn client_rules(config: &Config, replicas: usize) -> Option<ClientRules> {
        let Config { authentication, unordered_reads, .. } = *config;
        Some(ClientRules { authentication, matching: matching(replicas), unordered_reads })
    }

    fn parcel_limits(config: &Config) -> Limits {
        if config.batching { parcel_limits(config.entry_requests, config.entry_bytes) } else { Limits::NONE }
    }

    fn misbehave(behaviour: Behaviour, seat: Seat, config: &Config) -> Option<Box<dyn Byzantine<Self>>> {
        Some(measured::begin(
            behaviour,
            &Forger { me: seat.me, nodes: seat.members.len(), config: config.clone() },
        ))
    }

    fn options_for_distance(round_trip: Duration) -> Options {
        let timeouts = [("view_timeout_ms", 12 * round_trip), ("status_interval_ms", 3 * round_trip)];
        millis(&timeouts).into_iter().chain(large_window()).collect()
    }
}

/// Every replica syncs once, and signs nothing.
fn cost(_: &About, replicas: u32) -> Option<Cost> {
    let peers = replicas - 1;
    // Request; pre-prepare, prepare and commit; an answer of every replica.
    let messages = 1 + peers + peers * peers + replicas * peers + replicas;
    Some(Cost { messages: messages.into(), syncs: replicas.into(), signatures: Some(0.0) })
}

/// Pre-prepare, prepare and commit (OSDI '99 §4.2). A replica waits for the votes of 2f + 1 replicas, and the client for f + 1
/// answers. The primary's pre-prepare counts as its vote to prepare.
fn latency(places: &Places, primary: usize) -> Duration {
    let replicas = places.from_clients.len();
    let faulty = (replicas - 1) / 3;
    let one_way = |from: usize, to: usize| places.between[from][to] / 2;
    let requested = places.from_clients[primary] / 2;
    let pre_prepared: Vec<Duration> = (0..replicas).map(|to| requested + one_way(primary, to)).collect();
    // When each replica has the votes of enough replicas, which send them at the times `sent`.
    let voted = |sent: &[Duration]| -> Vec<Duration> {
        let arrivals = |to| (0..replicas).map(move |from| sent[from] + one_way(from, to));
        (0..replicas).map(|to| nth_smallest(arrivals(to), 2 * faulty + 1).max(sent[to])).collect()
    };
    let committed = voted(&voted(&pre_prepared));
    let answers = (0..replicas).map(|from| committed[from] + places.from_clients[from] / 2);
    nth_smallest(answers, faulty + 1)
}
