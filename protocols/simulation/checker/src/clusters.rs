//! The writer of each value read: the operations of one key as clusters and chains.
//!
//! A *cluster* is a write together with the gets of its value. In any legal order these gets follow their write with no other
//! write between. A cas that took effect replaces the expected value, so its cluster immediately follows the cluster of that
//! value. Clusters tied in this way form a *chain*. A chain is as contiguous as a cluster, and the order of its clusters is
//! known.
//!
//! This method needs exactly one possible writer for each value that was read or expected. A write of unknown outcome is
//! included. If no operation observed its value, it forms its own chain, which can be at any place in the order. A cas of unknown
//! outcome is included only if its value was observed, because it then took effect. Otherwise it is always legal to leave it out.
//! A cas that writes the value that it expects is a get.

use std::collections::HashSet;

use crate::operation::{Function, Operation, Outcome};
use crate::process_order::touching;

/// Operations that are adjacent in every legal order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Chain {
    /// The earliest completion; [`NEVER_NS`](crate::NEVER_NS) if no operation completed; 0, before all others, if the chain
    /// begins with the initial value.
    pub(crate) first_ns: u64,
    /// The latest invocation.
    pub(crate) last_ns: u64,
    /// Whether it begins with the initial value.
    pub(crate) is_initial: bool,
}

/// All chains of a key.
pub(crate) struct Chains {
    /// Not sorted.
    pub(crate) chains: Vec<Chain>,
    /// Pairs of chains, by index, of which the first must precede the second, because a [process](crate::process_order) orders
    /// them. A pair may be missing if the intervals already imply it.
    pub(crate) ordered: Vec<(u32, u32)>,
    /// Whether a cas failed on a value that was current at some time. Chains cannot decide whether that is legal.
    pub(crate) failures_matter: bool,
}

/// Why there are no chains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The operations contradict each other.
    Violation,
    /// A value has no certain writer, or there are operations that are neither reads nor writes.
    Uncertain,
}

/// Forms the chains of the operations of one key, whose initial value is `initial`.
pub(crate) fn chains(operations: &[Operation], initial: u64) -> Result<Chains, Obstacle> {
    let mut accesses = accesses(operations)?;
    let touching = touching(accesses.iter().map(|access| (access.place, &operations[access.place as usize])));
    accesses.sort_unstable_by_key(|access| (access.value, access.role));
    let mut homes = vec![Home::default(); if touching.is_empty() { 0 } else { operations.len() }];
    let clusters = clusters(&accesses, initial, &mut homes)?;
    let failures_matter = failures_matter(operations, &clusters, initial);
    let mut links = vec![Link::default(); if touching.is_empty() { 0 } else { clusters.len() }];
    let chains = tie(&clusters, initial, &mut links)?;
    let place = |operation: u32| {
        let Home { cluster, reads } = homes[operation as usize];
        (links[cluster as usize], reads)
    };
    let mut ordered = Vec::new();
    for (first, second) in touching.into_iter().map(|(first, second)| (place(first), place(second))) {
        match (first.0.chain, second.0.chain) {
            (chain, other) if chain != other => ordered.push((chain, other)),
            _ if first > second => return Err(Obstacle::Violation),
            _ => {}
        }
    }
    Ok(Chains { chains, ordered, failures_matter })
}

/// Position of an operation: its cluster, and whether it is a read in that cluster or its write.
#[derive(Clone, Copy, Default)]
struct Home {
    cluster: u32,
    reads: bool,
}

/// Position of a cluster: its chain, and the number of clusters before it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Link {
    chain: u32,
    rank: u32,
}

/// A read or a write of a value.
#[derive(Clone, Copy)]
struct Access {
    value: u64,
    /// The value that was replaced, if a cas wrote `value`.
    expected: u64,
    invoke_ns: u64,
    complete_ns: u64,
    /// Index of the operation.
    place: u32,
    role: Role,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Write,
    Cas,
    Read,
}

fn accesses(operations: &[Operation]) -> Result<Vec<Access>, Obstacle> {
    let effected = effected_cas(operations);
    let mut accesses = Vec::with_capacity(operations.len());
    for (place, operation) in (0..).zip(operations) {
        let is_replaced = operation.expected != operation.value;
        let role = match (operation.function, operation.outcome) {
            (Function::Get, Outcome::Unknown) | (Function::Cas, Outcome::Fail) => continue,
            (Function::Cas, Outcome::Unknown) if !is_replaced || !effected.contains(&operation.value) => {
                continue;
            }
            (Function::Cas, _) if !is_replaced => Role::Read,
            (Function::Cas, _) => Role::Cas,
            (Function::Get, _) => Role::Read,
            (Function::Put | Function::Delete, _) => Role::Write,
            _ => return Err(Obstacle::Uncertain),
        };
        let Operation { value, expected, invoke_ns, complete_ns, .. } = *operation;
        accesses.push(Access { value, expected, invoke_ns, complete_ns, place, role });
    }
    Ok(accesses)
}

/// The values that were observed: read, or expected by a cas that took effect. Empty if there is no cas of unknown outcome.
fn effected_cas(operations: &[Operation]) -> HashSet<u64> {
    let is_unknown_cas =
        |operation: &&Operation| operation.function == Function::Cas && operation.is_unknown();
    let mut unknown: Vec<&Operation> = operations.iter().filter(is_unknown_cas).collect();
    if unknown.is_empty() {
        return HashSet::new();
    }
    let seen = |operation: &Operation| match (operation.function, operation.outcome) {
        (Function::Get, Outcome::Ok) => Some(operation.value),
        (Function::Cas, Outcome::Ok) => Some(operation.expected),
        _ => None,
    };
    let mut seen: HashSet<u64> = operations.iter().filter_map(seen).collect();
    loop {
        let effected: Vec<u64> =
            unknown.extract_if(.., |cas| seen.contains(&cas.value)).map(|cas| cas.expected).collect();
        if effected.is_empty() {
            return seen;
        }
        seen.extend(effected);
    }
}

/// A write and the reads of its value.
struct Cluster {
    value: u64,
    /// The value that was replaced, if a cas wrote `value`.
    follows: Option<u64>,
    first_ns: u64,
    last_ns: u64,
    is_initial: bool,
}

impl Cluster {
    fn written_by(write: &Access, reads: &[Access]) -> Self {
        let follows = (write.role == Role::Cas).then_some(write.expected);
        let first_ns = reads.iter().map(|read| read.complete_ns).fold(write.complete_ns, u64::min);
        let last_ns = reads.iter().map(|read| read.invoke_ns).fold(write.invoke_ns, u64::max);
        Cluster { value: write.value, follows, first_ns, last_ns, is_initial: false }
    }

    fn initial(value: u64, reads: &[Access]) -> Self {
        let last_ns = reads.iter().map(|read| read.invoke_ns).max().unwrap_or(0);
        Cluster { value, follows: None, first_ns: 0, last_ns, is_initial: true }
    }
}

/// Forms the clusters of accesses; both are ordered by value. The initial value has a cluster even if no operation read it.
fn clusters(accesses: &[Access], initial: u64, homes: &mut [Home]) -> Result<Vec<Cluster>, Obstacle> {
    let mut clusters = Vec::with_capacity(accesses.len() + 1);
    let (before, from_initial) = accesses.split_at(accesses.partition_point(|access| access.value < initial));
    for same_value in before.chunk_by(|a, b| a.value == b.value) {
        add_clusters(same_value, initial, &mut clusters, homes)?;
    }
    if from_initial.first().is_none_or(|access| access.value != initial) {
        clusters.push(Cluster::initial(initial, &[]));
    }
    for same_value in from_initial.chunk_by(|a, b| a.value == b.value) {
        add_clusters(same_value, initial, &mut clusters, homes)?;
    }
    Ok(clusters)
}

/// Adds the clusters of the accesses to one value, which are ordered with the writes first.
fn add_clusters(
    accesses: &[Access],
    initial: u64,
    clusters: &mut Vec<Cluster>,
    homes: &mut [Home],
) -> Result<(), Obstacle> {
    let (writes, reads) = accesses.split_at(accesses.partition_point(|access| access.role != Role::Read));
    let next = clusters.len() as u32;
    let mut settle = |access: &Access, cluster: u32| {
        if let Some(home) = homes.get_mut(access.place as usize) {
            *home = Home { cluster, reads: access.role == Role::Read };
        }
    };
    if reads.is_empty() {
        for (cluster, write) in (next..).zip(writes) {
            settle(write, cluster);
            clusters.push(Cluster::written_by(write, &[]));
        }
        return Ok(());
    }
    accesses.iter().for_each(|access| settle(access, next));
    match writes {
        [] if reads[0].value == initial => clusters.push(Cluster::initial(initial, reads)),
        [] => return Err(Obstacle::Violation),
        [write] if write.value != initial => {
            let contradicts = reads.iter().any(|read| read.complete_ns < write.invoke_ns);
            mutant!(GET_BEFORE_PUT, contradicts = false);
            if contradicts {
                return Err(Obstacle::Violation);
            }
            clusters.push(Cluster::written_by(write, reads));
        }
        _ => return Err(Obstacle::Uncertain),
    }
    Ok(())
}

/// Whether a cas failed on a value that was written, or initial.
fn failures_matter(operations: &[Operation], clusters: &[Cluster], initial: u64) -> bool {
    let mut failed = operations.iter().filter(|operation| operation.outcome == Outcome::Fail);
    failed.any(|cas| cas.expected == initial || !with_value(clusters, cas.expected).is_empty())
}

/// Indices of the clusters of a value; clusters are ordered by value.
fn with_value(clusters: &[Cluster], value: u64) -> std::ops::Range<usize> {
    let start = clusters.partition_point(|cluster| cluster.value < value);
    start..start + clusters[start..].partition_point(|cluster| cluster.value == value)
}

/// Ties clusters into chains. Stores the position of each cluster in `links` unless that is empty.
fn tie(clusters: &[Cluster], initial: u64, links: &mut [Link]) -> Result<Vec<Chain>, Obstacle> {
    let next = successors(clusters, initial)?;
    let mut chains = Vec::with_capacity(clusters.len());
    let mut tied = 0;
    for (place, start) in clusters.iter().enumerate().filter(|(_, cluster)| cluster.follows.is_none()) {
        let Cluster { first_ns, last_ns, is_initial, .. } = *start;
        let mut chain = Chain { first_ns, last_ns, is_initial };
        let mut link = Link { chain: chains.len() as u32, rank: 0 };
        let mut place = place;
        loop {
            if let Some(current) = links.get_mut(place) {
                *current = link;
            }
            tied += 1;
            let Some(follower) = next.get(place).copied().flatten() else { break };
            place = follower as usize;
            link.rank += 1;
            chain.add(&clusters[place])?;
        }
        chains.push(chain);
    }
    // Clusters on a cycle have no first cluster, so the loop did not reach them: each would have to precede itself.
    if tied == clusters.len() { Ok(chains) } else { Err(Obstacle::Violation) }
}

impl Chain {
    /// Adds the next cluster, unless it must precede a cluster of the chain.
    fn add(&mut self, cluster: &Cluster) -> Result<(), Obstacle> {
        if cluster.first_ns < self.last_ns {
            return Err(Obstacle::Violation);
        }
        self.first_ns = self.first_ns.min(cluster.first_ns);
        self.last_ns = self.last_ns.max(cluster.last_ns);
        Ok(())
    }
}

/// For each cluster, the cluster that a cas appended to it; empty if there was no cas.
fn successors(clusters: &[Cluster], initial: u64) -> Result<Vec<Option<u32>>, Obstacle> {
    if clusters.iter().all(|cluster| cluster.follows.is_none()) {
        return Ok(Vec::new());
    }
    let mut next = vec![None; clusters.len()];
    let mut contradicts = false;
    for (place, expected) in
        (0..).zip(clusters).filter_map(|(place, cluster)| Some((place, cluster.follows?)))
    {
        let writers = with_value(clusters, expected);
        match writers.len() {
            // No operation wrote this value. A later cluster may still show that the writers are uncertain.
            0 => contradicts = true,
            1 if expected != initial || clusters[writers.start].is_initial => {
                contradicts |= next[writers.start].replace(place).is_some();
            }
            _ => return Err(Obstacle::Uncertain),
        }
    }
    if contradicts { Err(Obstacle::Violation) } else { Ok(next) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::ABSENT;

    fn put(value: u64) -> Operation {
        Operation::put(0, 0, value)
    }

    fn cas(expected: u64, new: u64) -> Operation {
        Operation::cas(0, 0, expected, new)
    }

    fn found(operations: &[Operation]) -> Result<Vec<(u64, u64)>, Obstacle> {
        let chains = chains(operations, ABSENT)?.chains;
        Ok(chains
            .iter()
            .filter(|chain| !chain.is_initial)
            .map(|chain| (chain.first_ns, chain.last_ns))
            .collect())
    }

    #[test]
    fn a_cas_connects_two_clusters() {
        assert_eq!(found(&[put(1).during(0, 5), put(2).during(3, 6)]), Ok(vec![(5, 0), (6, 3)]));
        assert_eq!(found(&[put(1).during(0, 5), cas(1, 2).during(3, 6)]), Ok(vec![(5, 3)]));
        assert_eq!(found(&[put(1).during(7, 8), cas(1, 2).during(3, 6)]), Err(Obstacle::Violation));
    }

    #[test]
    fn a_cas_from_the_absent_value_connects_to_the_initial_cluster() {
        let chains = chains(&[cas(ABSENT, 1).during(3, 6)], ABSENT).map(|found| found.chains);
        assert_eq!(chains, Ok(vec![Chain { first_ns: 0, last_ns: 3, is_initial: true }]));
    }

    #[test]
    fn a_value_can_be_replaced_only_once() {
        assert_eq!(
            found(&[put(1).during(0, 1), cas(1, 2).during(0, 9), cas(1, 3).during(0, 9)]),
            Err(Obstacle::Violation)
        );
        let circle = [cas(1, 2).during(0, 9), cas(2, 1).during(0, 9)];
        assert_eq!(found(&circle), Err(Obstacle::Violation));
        assert_eq!(found(&[cas(5, 1).during(0, 9)]), Err(Obstacle::Violation));
    }

    #[test]
    fn a_cas_of_unknown_outcome_counts_only_if_its_value_was_used() {
        let unknown = cas(1, 2).unknown_since(3);
        assert_eq!(found(&[put(1).during(0, 5), unknown]), Ok(vec![(5, 0)]));
        assert_eq!(found(&[put(1).during(0, 5), unknown, cas(2, 3).during(4, 7)]), Ok(vec![(5, 4)]));
        assert_eq!(found(&[put(2).during(0, 5), unknown, cas(2, 3).during(4, 7)]), Err(Obstacle::Uncertain));
    }
}
