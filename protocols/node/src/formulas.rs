//! What a write takes by the protocol's own formula: its latency between sites, without disks, processors and queues, and its cost.
//!
//! | system | a write takes |
//! |---|---|
//! | `unreplicated` | clients ⇄ server |
//! | `raft`, `multi-paxos` | clients ⇄ leader, leader ⇄ nearest majority |
//! | `pbft` | clients → primary, then three steps among all replicas, and the answers of f + 1 replicas |
//! | `caspaxos` | clients ⇄ nearest replica, that replica ⇄ nearest majority |
//! | `abd`, `paxos` | clients ⇄ nearest replica, that replica ⇄ nearest majority, twice |
//! | `dynamo`, `gossip` | clients ⇄ nearest replica |
//!
//! ⇄ is a round trip, and → half of one. CASPaxos needs a second round trip to a majority if another replica changed the register
//! last. With all clients at one site, that does not happen.
//!
//! A round trip to a quorum takes 2 (n − 1) messages, because every replica is asked. Every replica syncs once.
//! In `pbft`, every replica also signs once, and verifies the 2f other signatures of its certificate.

use std::time::Duration;

use crate::systems::{About, Leader};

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

    /// The three steps of PBFT.
    pub const PBFT: Self = Self {
        cost: byzantine_cost,
        latency: |_, places, primary| Some(byzantine_agreement(places, primary?)),
        awaited_peers: |_, replicas| 2 * ((replicas - 1) / 3),
    };
}

fn majority_cost(about: &About, replicas: u32) -> Option<Cost> {
    let messages = 2 + 2 * (replicas - 1) * about.quorum_round_trips;
    Some(Cost { messages: messages.into(), syncs: replicas.into(), signatures: None })
}

fn byzantine_cost(_: &About, replicas: u32) -> Option<Cost> {
    let peers = replicas - 1;
    // Request; pre-prepare, prepare and commit; an answer of every replica.
    let messages = 1 + peers + peers * peers + replicas * peers + replicas;
    let signatures = replicas * (2 * (peers / 3) + 1);
    Some(Cost { messages: messages.into(), syncs: replicas.into(), signatures: Some(signatures.into()) })
}

fn majority_latency(about: &About, places: &Places, leader: Option<usize>) -> Option<Duration> {
    let replicas = places.from_clients.len();
    let nearest = (0..replicas).min_by_key(|replica| places.from_clients[*replica]);
    let coordinator = if about.leader == Leader::None { nearest? } else { leader? };
    // The coordinator is a member of its nearest majority.
    let to_majority = nth_smallest(places.between[coordinator].iter().copied(), replicas / 2 + 1);
    Some(places.from_clients[coordinator] + about.quorum_round_trips * to_majority)
}

/// Pre-prepare, prepare and commit (OSDI '99 §4.2). A replica waits for the votes of 2f + 1 replicas, and the client for f + 1
/// answers. The primary's pre-prepare counts as its vote to prepare.
fn byzantine_agreement(places: &Places, primary: usize) -> Duration {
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

fn nth_smallest(times: impl Iterator<Item = Duration>, n: usize) -> Duration {
    let mut times: Vec<Duration> = times.collect();
    times.sort_unstable();
    times[n - 1]
}
