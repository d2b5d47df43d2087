//! The ring: which replicas store which key (DeCandia et al. 2007, §4.2, with ranges of equal size as in their strategy 3).
//!
//! Replicas are placed on the ring in the order of their numbers, and there are as many key ranges as replicas. The preference list of
//! range r begins with replica r and follows the ring. Its first N replicas are the *homes* of the range. The others are its *stand-ins*.

use qlab_kernel::{NodeId, NodeSet};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Ring {
    replicas: usize,
    copies: usize,
}

/// Position of a key: its range, and its bucket in that range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Place {
    pub(crate) range: u16,
    pub(crate) bucket: u16,
}

/// Number of buckets in a range. They are the leaves of its Merkle tree.
pub(crate) const BUCKETS: usize = 4096;

impl Ring {
    pub(crate) const fn new(replicas: usize, copies: usize) -> Self {
        Self { replicas, copies }
    }

    pub(crate) const fn ranges(self) -> usize {
        self.replicas
    }

    pub(crate) fn place(self, key: &[u8]) -> Place {
        let hash = fnv(key);
        // The hashes of similar keys differ first in the lowest bits, so these choose the bucket.
        let bucket = (hash % BUCKETS as u64) as u16;
        let range = ((hash >> 32) % self.replicas as u64) as u16;
        Place { range, bucket }
    }

    /// The replicas that store a range.
    pub(crate) fn homes(self, range: u16) -> NodeSet {
        self.after(range, 0).take(self.copies).collect()
    }

    /// The replicas that store a key.
    pub(crate) fn homes_of(self, key: &[u8]) -> NodeSet {
        if self.copies == self.replicas {
            NodeSet::first(self.replicas)
        } else {
            self.homes(self.place(key).range)
        }
    }

    /// The replicas that store a key, in the order of its preference list.
    pub(crate) fn homes_in_order(self, key: &[u8]) -> impl Iterator<Item = NodeId> {
        self.after(self.place(key).range, 0).take(self.copies)
    }

    /// The replicas that can stand in for a key's homes, in the order of its preference list.
    pub(crate) fn stand_ins(self, key: &[u8]) -> impl Iterator<Item = NodeId> {
        self.after(self.place(key).range, self.copies).take(self.replicas - self.copies)
    }

    fn after(self, range: u16, skipped: usize) -> impl Iterator<Item = NodeId> {
        (skipped..).map(move |at| NodeId(((usize::from(range) + at) % self.replicas) as u16))
    }
}

/// FNV-1a with an additional mixing step for the high bits. It is the same on every host, so all replicas agree on the place of a key.
fn fnv(key: &[u8]) -> u64 {
    let hash = key.iter().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
    });
    (hash ^ hash >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_that_are_not_homes_of_a_range_are_its_stand_ins() {
        let ring = Ring::new(5, 3);
        let key = (0..).map(|key: u32| key.to_le_bytes()).find(|key| ring.place(key).range == 3).unwrap();
        let numbers = |nodes: &mut dyn Iterator<Item = NodeId>| nodes.map(|node| node.0).collect::<Vec<_>>();
        assert_eq!(numbers(&mut ring.homes(3).iter()), [0, 3, 4]);
        assert_eq!(numbers(&mut ring.homes_in_order(&key)), [3, 4, 0]);
        assert_eq!(numbers(&mut ring.stand_ins(&key)), [1, 2]);
        assert_eq!(Ring::new(3, 3).stand_ins(&key).count(), 0);
    }

    #[test]
    fn keys_spread_over_ranges_and_buckets() {
        let ring = Ring::new(3, 3);
        let (mut ranges, mut buckets) = ([0; 3], std::collections::BTreeSet::new());
        for key in 0..3000_u32 {
            let place = ring.place(format!("{key:08x}").as_bytes());
            ranges[usize::from(place.range)] += 1;
            buckets.insert(place.bucket);
        }
        assert!(ranges.iter().all(|keys| (800..1200).contains(keys)), "{ranges:?}");
        assert!(buckets.len() > 1500, "{} buckets", buckets.len());
    }
}
