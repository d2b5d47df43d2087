//! What a write takes by the protocol's own formula: its latency between sites, without disks, processors and queues, and its cost.
//!
//! | system | a write takes |
//! |---|---|
//! | `unreplicated` | clients ⇄ server |
//! | `raft`, `multi-paxos` | clients ⇄ leader, leader ⇄ nearest majority |
//! | `caspaxos` | clients ⇄ nearest replica, that replica ⇄ nearest majority |
//! | `epaxos` | clients ⇄ nearest replica, that replica ⇄ nearest fast quorum, if no write conflicts |
//! | `abd`, `paxos` | clients ⇄ nearest replica, that replica ⇄ nearest majority, twice |
//! | `dynamo`, `gossip` | clients ⇄ nearest replica |
//!
//! ⇄ is a round trip. PBFT, Jolteon and EPaxos* have formulas of their own. CASPaxos needs a second round trip to a majority if another replica changed the register
//! last. With all clients at one site, that does not happen.
//!
//! A round trip to a quorum takes 2 (n − 1) messages, because every replica is asked. Every replica syncs once.

use std::time::Duration;

use crate::about::{About, Leader};

/// The formulas of a protocol. Each gets the properties of the system.
#[derive(Clone, Copy, Debug)]
pub struct Formulas {
    /// The cost of a write with this many replicas, if it shares no message and no sync with others.
    pub cost: fn(&About, u32) -> Option<Cost>,
    /// The latency of a write at these places, with this leader if one is known.
    pub latency: fn(&About, &Places, Option<usize>) -> Option<Duration>,
    /// Number of peers that a replica among this many waits for before it answers. Their stalls explain its latency.
    pub awaited_peers: fn(&About, usize) -> usize,
}

/// The cost of a write.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Cost {
    /// Messages among the replicas and with the client.
    pub messages: f64,
    /// Disk syncs of all replicas.
    pub syncs: f64,
    /// Signatures that all replicas make and verify; `None` for systems without signatures.
    pub signatures: Option<f64>,
}

/// The round-trip times of a cluster, by the numbers of its replicas.
#[derive(Clone, Debug)]
pub struct Places {
    /// Between two replicas.
    pub between: Vec<Vec<Duration>>,
    /// Between the clients and a replica.
    pub from_clients: Vec<Duration>,
}

impl Formulas {
    /// No cost and no latency is expected. A system with round trips to a quorum waits for a majority.
    pub const NONE: Self = Self {
        cost: |_, _| None,
        latency: |_, _, _| None,
        awaited_peers: |about, replicas| if about.quorum_round_trips == 0 { 0 } else { replicas / 2 },
    };

    /// The leader, or else the replica nearest to the clients, makes round trips to a majority.
    pub const MAJORITY: Self = Self { cost: majority_cost, latency: majority_latency, ..Self::NONE };

    /// The nearest replica answers, and the write spreads later at a cost that depends on timers.
    pub const EVENTUAL: Self = Self { latency: majority_latency, ..Self::NONE };
}

fn majority_cost(about: &About, replicas: u32) -> Option<Cost> {
    let messages = 2 + 2 * (replicas - 1) * about.quorum_round_trips;
    Some(Cost { messages: messages.into(), syncs: replicas.into(), signatures: None })
}

fn majority_latency(about: &About, places: &Places, leader: Option<usize>) -> Option<Duration> {
    let replicas = places.from_clients.len();
    let nearest = (0..replicas).min_by_key(|replica| places.from_clients[*replica]);
    let coordinator = if about.leader == Leader::None { nearest? } else { leader? };
    // The coordinator is a member of its nearest majority.
    let to_majority = nth_smallest(places.between[coordinator].iter().copied(), replicas / 2 + 1);
    Some(places.from_clients[coordinator] + about.quorum_round_trips * to_majority)
}

/// When the first `n` of several events have happened. Panics if there are fewer.
pub fn nth_smallest(times: impl Iterator<Item = Duration>, n: usize) -> Duration {
    let mut times: Vec<Duration> = times.collect();
    times.sort_unstable();
    times[n - 1]
}
