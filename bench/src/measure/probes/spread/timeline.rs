//! When each replica held each tracked write.

use std::collections::HashSet;

use qlab_clocks::sync::Interval;
use qlab_kernel::eventual::{KeyTag, Version};
use qlab_loadgen::audit::is_audit_key;
use qlab_loadgen::history::key_bytes;
use qlab_loadgen::recorder::TrackedWrite;
use qlab_system::Eventual;

use crate::measure::probes::Evidence;

/// The tag of a key, and the writer and the count of a version.
type Name = (u64, u16, u64);

/// The versions that each replica has reported, each with the time by the replica's clock.
pub(super) struct Timeline(Vec<Vec<(Name, u64)>>);

/// A tracked write. Times are those of this host machine.
#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) key: u32,
    pub(super) version: Version,
    pub(super) intended_ns: u64,
    pub(super) acknowledged_ns: u64,
    /// By replica; `None` if it has reported neither this version nor a later one.
    pub(super) copies: Vec<Option<Copy>>,
}

/// A replica's first version that reflects a write.
#[derive(Clone, Copy, Debug)]
pub(super) struct Copy {
    /// When it was durable.
    pub(super) at: Interval,
    /// Whether it is the write itself, and not a later one.
    pub(super) is_exact: bool,
}

impl Write {
    /// The replica that first held the write itself, and when.
    fn origin(&self) -> Option<(usize, u64)> {
        let exact = self.copies.iter().map(|copy| copy.filter(|copy| copy.is_exact)).enumerate();
        exact.filter_map(|(node, copy)| Some((node, copy?.at.middle_ns()))).min_by_key(|(_, at_ns)| *at_ns)
    }
}

impl Timeline {
    pub(super) fn new(replicas: usize) -> Self {
        Self(vec![Vec::new(); replicas])
    }

    pub(super) fn note(&mut self, node: usize, name: Name, at_ns: u64) {
        self.0[node].push((name, at_ns));
    }

    /// Must be called after the last report. The counts of a key and writer only grow, so they are then in the order of time.
    pub(super) fn sort(&mut self) {
        self.0.iter_mut().for_each(|versions| versions.sort_unstable());
    }

    /// The tracked writes that were due from `since_ns` on, in the order of their intended starts.
    pub(super) fn writes(&self, evidence: &Evidence<'_>, eventual: &Eventual, since_ns: u64) -> Vec<Write> {
        let start_ns = evidence.recorder.window().start_ns;
        let write = |tracked: &TrackedWrite| {
            let version = (eventual.version_of)(tracked.number);
            let name = (KeyTag::of(&key_bytes(tracked.key)).0, version.writer.0, version.count);
            let copy = |node| {
                let (at_ns, is_exact) = self.first_reflecting(node, name)?;
                Some(Copy { at: evidence.conditions.here(evidence.trial.place(node), at_ns), is_exact })
            };
            Write {
                key: tracked.key,
                version,
                intended_ns: start_ns + tracked.intended_ns,
                acknowledged_ns: start_ns + tracked.completed_ns,
                copies: (0..self.0.len()).map(copy).collect(),
            }
        };
        let tracked = evidence.recorder.tracked().iter();
        let mut writes: Vec<Write> =
            tracked.map(write).filter(|write| write.intended_ns >= since_ns).collect();
        writes.sort_by_key(|write| write.intended_ns);
        writes
    }

    /// When a replica first held this version or a later one, and whether it was this one.
    fn first_reflecting(&self, node: usize, name: Name) -> Option<(u64, bool)> {
        let versions = &self.0[node];
        let (found, at_ns) = versions.get(versions.partition_point(|(other, _)| *other < name))?;
        ((found.0, found.1) == (name.0, name.1)).then_some((*at_ns, *found == name))
    }
}

/// For each write, whether it was *overtaken*: a replica reflects it only through a later write of its key that began there. That replica
/// would have done so without any replication.
pub(super) fn overtaken(writes: &[Write]) -> Vec<bool> {
    let origins: HashSet<(u32, (usize, u64))> =
        writes.iter().filter_map(|write| Some((write.key, write.origin()?))).collect();
    let is_overtaken = |write: &Write| {
        let (own, copies) = (write.origin(), write.copies.iter().enumerate());
        let mut places = copies.filter_map(|(node, copy)| Some((node, copy.as_ref()?.at.middle_ns())));
        places.any(|place| Some(place) != own && origins.contains(&(write.key, place)))
    };
    writes.iter().map(is_overtaken).collect()
}

/// The share of writes that lost to a concurrent one: the replica that accepted the next write of the key had never held them. All
/// writes of a key must be in one order.
pub(super) fn overwritten_share(writes: &[Write]) -> Option<f64> {
    let mut in_order: Vec<&Write> = writes.iter().filter(|write| !is_audit_key(write.key)).collect();
    in_order.sort_unstable_by_key(|write| (write.key, write.version));
    let is_overwritten = |pair: &&[&Write]| {
        pair[0].key == pair[1].key
            && pair[1]
                .origin()
                .is_some_and(|(origin, _)| pair[0].copies[origin].is_none_or(|copy| !copy.is_exact))
    };
    (!in_order.is_empty())
        .then(|| in_order.windows(2).filter(is_overwritten).count() as f64 / in_order.len() as f64)
}

#[cfg(test)]
pub(super) mod tests {
    use qlab_kernel::NodeId;

    use super::*;

    /// A write that was due at 0 and acknowledged at 10, with the times of its copies. A time of 0 stands for none.
    pub(in super::super) fn write(count: u64, times_ns: &[u64]) -> Write {
        let copy =
            |at_ns: &u64| (*at_ns > 0).then(|| Copy { at: Interval::around(*at_ns, 0), is_exact: true });
        let version = Version { writer: NodeId(0), count };
        Write {
            key: 7,
            version,
            intended_ns: 0,
            acknowledged_ns: 10,
            copies: times_ns.iter().map(copy).collect(),
        }
    }

    #[test]
    fn a_replica_reflects_a_write_from_its_first_version_of_the_same_key_and_writer_that_is_not_older() {
        let mut timeline = Timeline::new(1);
        for (name, at_ns) in
            [((7, 0, 5), 30), ((7, 0, 2), 20), ((7, 1, 9), 10), ((8, 0, 9), 10), ((7, 0, 5), 40)]
        {
            timeline.note(0, name, at_ns);
        }
        timeline.sort();
        let found = [2, 3, 5, 6].map(|count| timeline.first_reflecting(0, (7, 0, count)));
        assert_eq!(found, [Some((20, true)), Some((30, false)), Some((30, true)), None]);
    }

    #[test]
    fn a_write_is_overwritten_if_the_replica_of_the_next_one_never_held_it() {
        let mut first = write(1, &[5, 8]);
        let second = write(2, &[20, 8]);
        assert_eq!(overwritten_share(&[first.clone(), second.clone()]), Some(0.0));
        first.copies[1].as_mut().unwrap().is_exact = false;
        assert_eq!(overwritten_share(&[first, second]), Some(0.5));
    }
}
