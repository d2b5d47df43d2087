//! Gossip: the store, its membership protocol and its objects. Replicas that never become equal break L. Entries that stay different break C6 if the digests of the nodes are equal,
//! and L if the digests differ.

use std::collections::BTreeMap;

use bytes::Bytes;
use qlab_engine::mutants::{Mutant, mutant};

use crate::GossipStore;
use crate::crdt::Dot;
use crate::kv::Write;
use crate::kv::objects::ObjectKind;

pub(crate) const MUTANTS: &[Mutant<GossipStore>] = &[
    // The store. Four bugs that need a rare schedule have scenarios in the crate's own tests instead.
    mutant(ANOTHER_KEY, &["E2"]),
    mutant("gossip: a write is acknowledged before it is durable", &["E3"]).within(1_000),
    mutant("gossip: a restart forgets the rewritten registers", &["E3", "L"]).within(1_000),
    mutant("gossip: the write that arrives last wins", &["L", "E3"]),
    mutant(SPREAD, &["L", "E3"]).within(1_000),
    mutant("gossip: every batch carries the sender's knowledge", &["L"]),
    mutant("gossip: a gap in an exchange is not noticed", &["L"]),
    mutant("gossip: a cursor of an earlier life counts", &["L"]).within(1_000),
    mutant("gossip: the clock ignores the timestamps of peers", &["panic"]).within(1_000),
    mutant("gossip: a tombstone is removed before all replicas have it", &["L", "E3"]),
    mutant(DROPPED_ELEMENT, &["E4"]),
    mutant("gossip: a counter's share lacks its earlier adds", &["E4"]),
    // Objects and membership.
    mutant("crdt: a merge sums the counters", &["C2"]),
    mutant(REMOVES_CONCURRENT, &["C2"]),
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

pub(crate) const REMOVES_CONCURRENT: &str = "crdt: a removal also removes concurrent additions";
pub(crate) const SPREAD: &str = "gossip: a write spreads before it is durable";
pub(crate) const ANOTHER_KEY: &str = "gossip: a read returns the value of another key";
pub(crate) const EARLY_REMOVAL: &str = "gossip: a tombstone is removed before concurrent writes have arrived";

/// These dots, and all others that have one of their values.
pub(crate) fn with_equal_values(values: &BTreeMap<Dot, Bytes>, mut dots: Vec<Dot>) -> Vec<Dot> {
    let removed: Vec<&Bytes> = dots.iter().filter_map(|dot| values.get(dot)).collect();
    dots.extend(values.iter().filter(|(_, value)| removed.contains(value)).map(|(dot, _)| *dot));
    dots
}

pub(crate) const DROPPED_ELEMENT: &str = "gossip: a set drops one element in 64";

pub(crate) fn drops_element(kind: ObjectKind, write: &Write) -> bool {
    kind == ObjectKind::GrowSet && write.count % 64 == 7
}
