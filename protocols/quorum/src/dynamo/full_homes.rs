//! Keeps a coordinator from filling the homes of keys that it does not store itself.
//!
//! It has a credit for each such range: its share of `limits.store_bytes_max`. Once half is spent, it sends the homes an empty state with each
//! request. Only a home with room acknowledges that, and so renews the credit. Without credit, new values are refused as busy. A refused write
//! has no effect, so no guarantee of the stored values depends on this.

use std::collections::BTreeMap;

use bytes::Bytes;
use qlab_kernel::Batch;

use super::Dynamo;
use super::content::State;
use super::message::Step;
use super::store::ENTRY_BYTES;

/// What this replica has written to a range since one of its homes had room.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spent {
    bytes: usize,
    /// The round of the empty states.
    round: u64,
}

impl Dynamo {
    /// Counts a write of a key that this replica is not a home of.
    pub(super) fn spend_credit(&mut self, key: &[u8], value_bytes: usize) {
        let spent = self.spent.entry(self.ring.place(key).range);
        spent.or_insert_with(|| Spent { bytes: 0, round: self.incarnation.next_round() }).bytes +=
            ENTRY_BYTES + key.len() + value_bytes;
    }

    /// A replica has acknowledged a state.
    pub(super) fn renew_credit(&mut self, round: u64) {
        self.spent.retain(|_, spent| spent.round != round);
    }

    /// Whether there is credit for all new values of a request. Asks for more where it runs low.
    pub(super) fn check_credit(&mut self, writes: &Batch) -> bool {
        let credit_bytes = self.config.limits.store_bytes_max / self.seat.members.len();
        let is_low = |spent: &Spent| 2 * spent.bytes >= credit_bytes;
        if !self.spent.values().any(is_low) {
            return true;
        }
        let mut has_credit = true;
        for (range, key) in self.growing_ranges(writes) {
            let Some(Spent { bytes, round }) = self.spent.get(&range).copied().filter(is_low) else {
                continue;
            };
            has_credit &= bytes < credit_bytes;
            for home in self.ring.homes(range).iter() {
                // Early: an empty state changes nothing.
                self.outbox.early(home, Step::Store { round, key: key.clone(), state: State::default() });
            }
        }
        has_credit
    }

    /// The ranges for which a request has new values, each with one of the keys.
    fn growing_ranges(&self, writes: &Batch) -> BTreeMap<u16, Bytes> {
        let mut ranges = BTreeMap::new();
        for burst in writes.bursts() {
            let new =
                burst.commands().filter(|(sequence, _)| !self.sessions.is_retry((burst.session, *sequence)));
            let values = new
                .filter_map(|(_, it)| self.parse_write(it).ok())
                .filter(|(_, write)| write.value.is_some());
            ranges.extend(values.map(|(key, _)| (self.ring.place(&key).range, key)));
        }
        ranges
    }
}
