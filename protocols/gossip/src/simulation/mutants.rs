//! Gossip: the store, its membership protocol and its objects. Replicas that never become equal break L. Entries that stay different break C6 if the digests of the nodes are equal,
//! and L if the digests differ.

use qlab_engine::mutants::{Mutant, mutant};

use crate::GossipStore;

pub(crate) const MUTANTS: &[Mutant<GossipStore>] = &[
    // The store. Four bugs that need a rare schedule have scenarios in the crate's own tests instead.
    mutant("gossip: a read returns the value of another key", &["E2"]),
    mutant("gossip: a write is acknowledged before it is durable", &["E3"]).within(1_000),
    mutant("gossip: a restart forgets the rewritten registers", &["E3", "L"]).within(1_000),
    mutant("gossip: the write that arrives last wins", &["L", "E3"]),
    mutant("gossip: a write spreads before it is durable", &["L", "E3"]).within(1_000),
    mutant("gossip: every batch carries the sender's knowledge", &["L"]),
    mutant("gossip: a gap in an exchange is not noticed", &["L"]),
    mutant("gossip: a cursor of an earlier life counts", &["L"]).within(1_000),
    mutant("gossip: the clock ignores the timestamps of peers", &["panic"]).within(1_000),
    mutant("gossip: a tombstone is removed before all replicas have it", &["L", "E3"]),
    // Objects and membership.
    mutant("crdt: a merge sums the counters", &["C2"]),
    mutant("crdt: a removal also removes concurrent additions", &["C2"]),
    mutant("crdt: dots are reused after a restart", &["C2"]),
    mutant("crdt: adjacent ranges of dots are not joined", &["C2", "L"]),
    mutant("gossip: a writer's known version can decrease", &["panic", "L"]),
    mutant("gossip: entries reappear after their tombstones are collected", &["C6", "L"]),
    mutant("gossip: entries are accepted from nodes that collected fewer tombstones", &["C6", "L"])
        .within(1_000),
    mutant("gossip: nodes with equal versions do not compare their entries", &["C6", "L"]),
    mutant("swim: a node raises the incarnation of another node", &["S1"]),
    mutant("swim: a suspected node does not refute the suspicion", &["L"]),
];
