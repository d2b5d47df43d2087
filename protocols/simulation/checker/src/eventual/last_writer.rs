//! One key of a store that keeps the write with the latest timestamp.

use super::{Key, Read, Write};

/// Counts the writes that reads have missed. The reads must come in the order in which they were sent.
pub(super) struct LastWriter<'a> {
    key: &'a Key<'a>,
    skew_ns: u64,
    /// When the acknowledged writes were sent, ascending.
    sent_ns: Vec<u64>,
    /// A Fenwick tree over those times. It counts the first `counted` writes.
    tree: Vec<usize>,
    counted: usize,
    /// For each deletion, by when it and all that were sent before it had taken effect.
    deleted_ns: Vec<u64>,
}

impl<'a> LastWriter<'a> {
    pub(super) fn new(key: &'a Key<'a>, skew_ns: u64) -> Self {
        let mut sent_ns = Vec::from_iter(key.acknowledged().iter().map(|write| write.sent_ns));
        sent_ns.sort_unstable();
        let (mut deleted_ns, mut latest_ns) = (Vec::new(), 0);
        for number in &key.deletions {
            latest_ns = key.writes[*number].effective_ns().max(latest_ns);
            deleted_ns.push(latest_ns);
        }
        Self { key, skew_ns, tree: vec![0; sent_ns.len() + 1], sent_ns, counted: 0, deleted_ns }
    }

    /// The acknowledged writes that a last read does not reflect.
    pub(super) fn lost(&self, read: &Read) -> impl Iterator<Item = &'a Write> + use<'a> {
        let follows_until_ns = self.follows_until_ns(read);
        let is_lost = move |write: &&Write| follows_until_ns.is_none_or(|until_ns| write.sent_ns > until_ns);
        self.key.acknowledged().iter().filter(is_lost)
    }

    /// How many of the first `before` acknowledged writes a read does not reflect.
    pub(super) fn missed(&mut self, before: usize, read: &Read) -> usize {
        for write in &self.key.acknowledged()[self.counted..before] {
            let mut at = self.sent_ns.partition_point(|sent_ns| *sent_ns < write.sent_ns) + 1;
            while at < self.tree.len() {
                self.tree[at] += 1;
                at += 1 << at.trailing_zeros();
            }
        }
        self.counted = before;
        let Some(until_ns) = self.follows_until_ns(read) else { return before };
        let (mut at, mut reflected) = (self.sent_ns.partition_point(|sent_ns| *sent_ns <= until_ns), 0);
        while at > 0 {
            reflected += self.tree[at];
            at -= 1 << at.trailing_zeros();
        }
        before - reflected
    }

    /// What a read has found may have a later timestamp than the writes that were sent until this time.
    fn follows_until_ns(&self, read: &Read) -> Option<u64> {
        let latest_ns = if read.count == 0 {
            *self.deleted_ns[..self.key.deletions_before(read)].last()?
        } else {
            let writes = read.values(self.key.found).iter().flat_map(|value| self.key.number_of(*value));
            writes.map(|number| self.key.writes[number].effective_ns()).max()?
        };
        Some(latest_ns.saturating_add(self.skew_ns))
    }
}
