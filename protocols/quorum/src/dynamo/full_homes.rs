//! Keeps a coordinator from filling the homes of keys that it does not store itself.
//!
//! It has a credit for each such range: its share of `limits.store_bytes_max`. Once half is spent, it sends the homes an empty state with each
//! request. Only a home with room acknowledges that, and so renews the credit. Without credit, new values are refused as busy, and the
//! deletion of a key that the asked home lacks is answered `FULL`. That also happens if a whole credit is spent within one round trip.
//! A refused write has no effect, so no guarantee of the stored values depends on this.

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

    pub(super) fn has_credit(&self, key: &[u8]) -> bool {
        self.spent.get(&self.ring.place(key).range).is_none_or(|spent| spent.bytes < self.credit_bytes())
    }

    /// Whether there is credit for all new values of a request. Asks for more where it runs low.
    pub(super) fn check_credit(&mut self, writes: &Batch) -> bool {
        let low = self.spent.iter().filter(|(_, spent)| 2 * spent.bytes >= self.credit_bytes());
        let mut low: BTreeMap<u16, u64> = low.map(|(range, spent)| (*range, spent.round)).collect();
        if low.is_empty() {
            return true;
        }
        let mut has_credit = true;
        for burst in writes.bursts() {
            for (sequence, command) in burst.commands() {
                let Ok((key, write)) = self.parse_write(&Bytes::copy_from_slice(command)) else { continue };
                has_credit &= self.has_credit(&key)
                    || write.value.is_none()
                    || self.sessions.is_retry((burst.session, sequence));
                let Some(round) = low.remove(&self.ring.place(&key).range) else { continue };
                for home in self.homes_of(&key).iter() {
                    // Early: an empty state changes nothing.
                    self.outbox.early(home, Step::Store { round, key: key.clone(), state: State::default() });
                }
            }
        }
        has_credit
    }

    const fn credit_bytes(&self) -> usize {
        self.config.limits.store_bytes_max / self.seat.members.len()
    }
}
