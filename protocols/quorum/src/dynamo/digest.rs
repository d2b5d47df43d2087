//! Digests of states, and Merkle trees of digests (Merkle 1987; DeCandia et al. 2007, §4.7). With them, two replicas find out in
//! a few messages whether and where their states differ.
//!
//! A tree node is the exclusive or of the digests below it, not their hash. A change therefore costs one operation on each level
//! and no hashing, and equal content has equal trees, whatever its history. Digests are 128 bits of SipHash, so they do not
//! cancel out by chance. Keys can be chosen so that they do, but the protocol does not tolerate Byzantine participants anyway.

use std::hash::Hasher;

use qlab_kernel::{NodeId, Reader, Sink, Wire, WireError};
use qlab_parts::prefetch::prefetch;
use siphasher::sip128::{Hasher128, SipHasher13};

use super::content::{State, is_tombstone};
use super::ring::BUCKETS;

/// Digest of a key, of its version vector and of its dots. Zero stands for an absent key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Digest(pub u128);

impl Digest {
    /// The digest of a key's state. It includes the dots and not the values, because a dot identifies its value.
    #[must_use]
    pub fn of(key: &[u8], state: &State) -> Self {
        let context = state.context();
        let mut hasher = SipHasher13::new_with_keys(key.len() as u64, context.len() as u64);
        (0..context.len()).for_each(|node| hasher.write_u64(context.get(NodeId(node as u16))));
        for dot in state.dotted().map(|(dot, _)| dot).chain(state.ahead().iter().copied()) {
            hasher.write_u64(dot.node.0.into());
            hasher.write_u64(dot.count);
        }
        hasher.write(key);
        Self(hasher.finish128().as_u128())
    }

    /// The digest that a key adds to a tree. It is zero for a deleted key, because replicas remove tombstones at different times.
    pub(crate) fn in_tree(self, state: &State) -> Self {
        if is_tombstone(state) { Self::default() } else { self }
    }
}

impl Wire for Digest {
    fn encode(&self, sink: &mut impl Sink) {
        sink.put(&self.0.to_le_bytes());
    }

    fn decode(reader: &mut Reader) -> Result<Self, WireError> {
        let (low, high) = (reader.u64()?, reader.u64()?);
        Ok(Self(u128::from(high) << 64 | u128::from(low)))
    }
}

/// Number of children of an inner node.
pub(crate) const CHILDREN: usize = 16;
/// Levels below the root. The nodes of the last level are buckets.
pub const LEVELS: u8 = 3;

/// The Merkle tree of a range.
#[derive(Clone, Debug)]
pub(crate) struct Tree {
    /// The nodes of each level, the root first.
    levels: [Vec<Digest>; LEVELS as usize + 1],
}

impl Default for Tree {
    fn default() -> Self {
        Self { levels: std::array::from_fn(|level| vec![Digest::default(); CHILDREN.pow(level as u32)]) }
    }
}

impl Tree {
    pub(crate) fn root(&self) -> Digest {
        self.levels[0][0]
    }

    /// Adds a key's digest to its bucket, or removes it if the bucket contains it.
    pub(crate) fn toggle(&mut self, bucket: u16, digest: Digest) {
        let mut index = usize::from(bucket);
        for level in self.levels.iter_mut().rev() {
            level[index].0 ^= digest.0;
            index /= CHILDREN;
        }
    }

    pub(crate) fn prefetch(&self, bucket: u16) {
        prefetch(&self.levels[usize::from(LEVELS)][usize::from(bucket)]);
    }

    /// The children of a node; `None` if there is no such node, or if it is a bucket.
    pub(crate) fn children(&self, level: u8, index: u16) -> Option<[Digest; CHILDREN]> {
        let first = usize::from(index) * CHILDREN;
        let children = self.levels.get(usize::from(level) + 1)?.get(first..first + CHILDREN)?;
        children.try_into().ok()
    }
}

const _: () = assert!(CHILDREN.pow(LEVELS as u32) == BUCKETS);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn equal_contents_have_equal_trees_and_differing_buckets_are_found(
            mut digests in prop::collection::vec((0_u16..BUCKETS as u16, 1_u128..9), 1..30), odd in 0_u16..BUCKETS as u16,
        ) {
            let (mut one, mut other) = (Tree::default(), Tree::default());
            digests.iter().for_each(|(bucket, digest)| one.toggle(*bucket, Digest(*digest)));
            digests.reverse();
            digests.iter().for_each(|(bucket, digest)| other.toggle(*bucket, Digest(*digest)));
            prop_assert_eq!(one.root(), other.root());
            other.toggle(odd, Digest(1 << 100));
            prop_assert_ne!(one.root(), other.root());
            let mut index = 0;
            for level in 0..LEVELS {
                let (mine, theirs) = (one.children(level, index).unwrap(), other.children(level, index).unwrap());
                let differ: Vec<usize> = (0..CHILDREN).filter(|at| mine[*at] != theirs[*at]).collect();
                prop_assert_eq!(differ.len(), 1);
                index = index * CHILDREN as u16 + differ[0] as u16;
            }
            prop_assert_eq!(index, odd);
            prop_assert_eq!(one.children(LEVELS, 0), None);
            prop_assert_eq!(one.children(1, CHILDREN as u16), None);
        }
    }
}
