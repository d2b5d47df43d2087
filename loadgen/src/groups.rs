//! The division of the keys among independent groups of replicas.
//!
//! Each block of as many consecutive keys as there are groups has one key of every group, and a hash of the block decides which. So all groups
//! have equally many keys, give or take one, and no stride of keys prefers a group. The hash has no seed.
//!
//! A client has a connection and a session for each group. Both are numbered client by client, so a number modulo the count of the groups is
//! its group.

use crate::seeds::mixed;

/// The number of the groups, at least 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Groups(u32);

impl Groups {
    pub(crate) const ONE: Self = Self(1);

    pub(crate) fn new(count: usize) -> Self {
        Self(u32::try_from(count).ok().filter(|count| *count > 0).expect("there are a few groups"))
    }

    pub(crate) const fn count(self) -> usize {
        self.0 as usize
    }

    pub(crate) const fn of_key(self, key: u32) -> usize {
        if self.0 == 1 {
            return 0;
        }
        let shift = (mixed((key / self.0) as u64) >> 33) as u32;
        ((key % self.0 + shift) % self.0) as usize
    }

    /// The group of the connection or the session with this number.
    pub(crate) const fn of_number(self, number: usize) -> usize {
        if self.0 == 1 { 0 } else { (number as u32 % self.0) as usize }
    }

    /// The session that the client of the session `number` has in a group.
    pub(crate) const fn sibling(self, number: usize, group: usize) -> usize {
        number - self.of_number(number) + group
    }

    /// The client whose connections carry the next request of a closed loop after an answer in the session `number`.
    ///
    /// The requests that follow one packet of answers go to all groups. If each client kept to its own connections, every round trip would
    /// split its packets further. So as many clients as there are groups share their connections, and those of the n-th carry what follows
    /// the answers of the n-th group. Then as many packets leave as arrive, as with one group.
    pub(crate) fn pooled_client(self, number: usize, clients: usize) -> usize {
        let client = number / self.count();
        let first = client - client % self.count();
        first + self.of_number(number) % self.count().min(clients - first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sizes(groups: Groups, keys: impl Iterator<Item = u32>) -> Vec<usize> {
        let mut sizes = vec![0; groups.count()];
        keys.for_each(|key| sizes[groups.of_key(key)] += 1);
        sizes
    }

    #[test]
    fn all_groups_have_equally_many_keys() {
        for (count, keys) in (1..=64).flat_map(|count| [(count, count), (count, 1000)]) {
            let sizes = sizes(Groups::new(count), 0..keys as u32);
            assert!(
                sizes.iter().all(|size| (keys / count..=keys.div_ceil(count)).contains(size)),
                "{sizes:?}"
            );
        }
    }

    #[test]
    fn the_answers_of_one_group_to_a_pool_are_followed_on_one_client() {
        let followers = |group: usize| {
            Vec::from_iter((0..8).map(|client| Groups::new(3).pooled_client(3 * client + group, 8)))
        };
        assert_eq!(
            [0, 1, 2].map(followers),
            [[0, 0, 0, 3, 3, 3, 6, 6], [1, 1, 1, 4, 4, 4, 7, 7], [2, 2, 2, 5, 5, 5, 6, 6]]
        );
    }

    #[test]
    fn a_stride_of_keys_reaches_all_groups_alike() {
        for stride in [2, 4, 8, 64] {
            let sizes = sizes(Groups::new(4), (u32::MAX - 4000 * stride..u32::MAX).step_by(stride as usize));
            assert!(sizes.iter().all(|size| (900..1100).contains(size)), "{stride}: {sizes:?}");
        }
    }
}
