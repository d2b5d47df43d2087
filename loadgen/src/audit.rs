//! Operations that exist for the verdict: without them, a wrong system would pass under some loads.
//!
//! | a system that | passes if | so the audit |
//! |---|---|---|
//! | loses writes | later writes replace them before a read | sends a share of the writes to keys that are never written again |
//! | swaps without comparing | each compare-and-set expects the value just read | lets a share expect a stale value, or a value at an absent key |
//! | grants a lock or a register twice | no two clients want the same one | holds a *contest* for one of them after the load |
//!
//! An audited operation takes the place of one of the tape, so the rate and the mix stay as planned. The [`Tally`] says which kinds
//! of operations have succeeded at all.

mod tally;

use std::ops::Range;

use qlab_kernel::eventual::KeyTag;
use serde::{Deserialize, Serialize};

pub use self::tally::{Check, Tally};
use crate::history::key_bytes;
use crate::mix::Class;
use crate::share::Share;
use crate::tape::Arrival;
use crate::values::stream_seed;

/// The first audit key. No load that fits into memory writes so many keys, and a signed number of 32 bits holds it.
const FIRST_KEY: u32 = 2_000_000_000;
/// Most audit keys that the writes of a run take, besides those during [`Audit::dense_ns`]. They are spread over its time.
pub const KEYS_MAX: u32 = 4096;
/// One write in so many takes an audit key during [`Audit::dense_ns`]. The others still contend for the keys of the load.
const DENSE_ONE_IN: u32 = 2;
/// One read-modify-write in so many expects a stale value, and one goes to an absent key.
const SWAPS_ONE_IN: u32 = 64;
/// Operations of a contest.
pub(crate) const CONTESTANTS: u64 = 8;

/// What the audit of a run does. By default it does nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// The first write, and then one in so many, goes to an audit key; none if it is 0.
    pub writes_one_in: u32,
    /// Times since the start of the load in which half of the writes do, because a crash may lose only the last few.
    pub dense_ns: Vec<Range<u64>>,
    /// Whether some read-modify-writes must fail.
    pub has_wrong_swaps: bool,
    /// Whether a contest follows the load.
    pub has_contest: bool,
}

/// Whether a key belongs to the audit. A load writes such a key at most once.
#[must_use]
pub const fn is_audit_key(key: u32) -> bool {
    key >= FIRST_KEY
}

/// Carries out the audit of one generator.
#[derive(Debug)]
pub(crate) struct Auditor {
    audit: Audit,
    share: Share,
    seed: u64,
    /// Audit keys are among the keys that replicas track, one in so many; 0 if they track none.
    tracked_one_in: u32,
    /// Shortest time between two operations that take an audit key.
    gap_ns: u64,
    start_ns: u64,
    /// The earliest time of the next such write, and of the next such read-modify-write.
    next_write_ns: u64,
    next_swap_ns: u64,
    /// The audit keys that were taken, in ascending order.
    keys: Vec<u32>,
    pub(crate) tally: Tally,
}

impl Auditor {
    /// For a load that lasts `length_ns`.
    pub(crate) fn new(audit: Audit, share: Share, seed: u64, length_ns: u64) -> Self {
        Self {
            audit,
            share,
            seed,
            tracked_one_in: 0,
            gap_ns: length_ns / u64::from(KEYS_MAX) * u64::from(share.of),
            start_ns: 0,
            next_write_ns: 0,
            next_swap_ns: 0,
            keys: Vec::new(),
            tally: Tally::default(),
        }
    }

    pub(crate) const fn begin_load(&mut self, now_ns: u64, tracked_one_in: u32) {
        (self.start_ns, self.tracked_one_in) = (now_ns, tracked_one_in);
    }

    /// The keys that the last reads must include.
    pub(crate) fn keys(&self) -> &[u32] {
        &self.keys
    }

    pub(crate) fn has_taken(&self, key: u32) -> bool {
        is_audit_key(key) && self.keys.binary_search(&key).is_ok()
    }

    /// The key for an arrival of a store's load that writes the value `id`: its own, or a new audit key.
    pub(crate) fn key_for(&mut self, arrival: Arrival, id: u64, intended_ns: u64) -> u32 {
        let at_ns = intended_ns.saturating_sub(self.start_ns);
        let is_audited = match arrival.class {
            Class::Write => self.audits_write(id, at_ns),
            Class::ReadModifyWrite => self.audits_absence(id, at_ns),
            Class::Read | Class::Lock => false,
        };
        self.tally.tried(if arrival.class == Class::Write { Check::Write } else { Check::Read });
        if is_audited { self.take_key() } else { arrival.key }
    }

    /// The value that the compare-and-set of the value `id` expects, after its key was found to hold `read`. `first` is the value that
    /// the key got before the load.
    pub(crate) fn expected(&mut self, key: u32, id: u64, read: u64, first: u64) -> u64 {
        // No key holds `id` before this compare-and-set.
        if self.has_taken(key) {
            return id;
        }
        let is_stale = self.audit.has_wrong_swaps
            && self.tally.was_tried(Check::Swap)
            && (!self.tally.was_tried(Check::StaleSwap) || self.draws(!id, SWAPS_ONE_IN));
        self.tally.tried(if is_stale { Check::StaleSwap } else { Check::Swap });
        match is_stale {
            true if read == first => id,
            true => first,
            false => read,
        }
    }

    /// A key that no generator has used.
    pub(crate) fn take_key(&mut self) -> u32 {
        let first = self.keys.last().map_or(FIRST_KEY + self.share.number, |last| last + self.share.of);
        let is_tracked = |key: &u32| KeyTag::of(&key_bytes(*key)).is_sampled(self.tracked_one_in.max(1));
        let key = (first..).step_by(self.share.of as usize).find(is_tracked).expect("the range has no end");
        self.keys.push(key);
        key
    }

    fn audits_write(&mut self, id: u64, at_ns: u64) -> bool {
        let one_in = self.audit.writes_one_in;
        if one_in > 0 && self.audit.dense_ns.iter().any(|dense_ns| dense_ns.contains(&at_ns)) {
            return self.draws(id, DENSE_ONE_IN);
        }
        let is_due = one_in > 0
            && at_ns >= self.next_write_ns
            && (!self.tally.was_tried(Check::Write) || self.draws(id, one_in));
        if is_due {
            self.next_write_ns = at_ns + self.gap_ns;
        }
        is_due
    }

    fn audits_absence(&mut self, id: u64, at_ns: u64) -> bool {
        let is_due = self.audit.has_wrong_swaps
            && at_ns >= self.next_swap_ns
            && self.tally.was_tried(Check::Swap)
            && (!self.tally.was_tried(Check::AbsentSwap) || self.draws(id, SWAPS_ONE_IN));
        if is_due {
            self.next_swap_ns = at_ns + self.gap_ns;
            self.tally.tried(Check::AbsentSwap);
        }
        is_due
    }

    /// Whether the operation with this value is one of `one_in`. Counting instead would always choose the same connections.
    const fn draws(&self, id: u64, one_in: u32) -> bool {
        stream_seed(self.seed, id).is_multiple_of(one_in as u64)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// The times of the writes that take an audit key, of `count` in one second.
    fn audited_ns(auditor: &mut Auditor, count: u64) -> Vec<u64> {
        let write = Arrival { offset_ns: 0, key: 7, class: Class::Write };
        let times_ns = (0..count).map(|id| (id, id * SECOND / count));
        times_ns.filter(|(id, at_ns)| auditor.key_for(write, *id, *at_ns) != 7).map(|(_, ns)| ns).collect()
    }

    fn auditor(writes_one_in: u32, dense_ns: Option<Range<u64>>, share: Share) -> Auditor {
        Auditor::new(
            Audit { writes_one_in, dense_ns: Vec::from_iter(dense_ns), ..Audit::default() },
            share,
            7,
            SECOND,
        )
    }

    #[test]
    fn the_first_write_and_a_bounded_share_of_the_others_take_audit_keys() {
        let few = audited_ns(&mut auditor(32, None, Share::WHOLE), 3_200);
        assert!(few[0] == 0 && (70..130).contains(&few.len()), "{few:?}");
        let many = audited_ns(&mut auditor(32, None, Share::WHOLE), 1_000_000);
        assert!(
            many.len() <= KEYS_MAX as usize && many.last() > Some(&(SECOND / 100 * 99)),
            "{}",
            many.len()
        );
        assert_eq!(audited_ns(&mut auditor(0, Some(0..SECOND), Share::WHOLE), 1_000), []);
    }

    #[test]
    fn half_of_the_writes_around_a_crash_take_audit_keys() {
        let dense_ns = SECOND / 2..SECOND / 10 * 6;
        let times_ns = audited_ns(&mut auditor(256, Some(dense_ns.clone()), Share::WHOLE), 10_000);
        assert!((450..550).contains(&times_ns.iter().filter(|ns| dense_ns.contains(ns)).count()));
    }

    #[test]
    fn generators_take_different_keys_which_replicas_track() {
        let keys = |number| {
            let mut auditor = auditor(1, None, Share { number, of: 3 });
            auditor.begin_load(0, 10);
            (0..100).map(|_| auditor.take_key()).collect::<Vec<_>>()
        };
        let all: BTreeSet<u32> = (0..3).flat_map(keys).collect();
        assert_eq!(all.len(), 300);
        assert!(all.iter().all(|key| is_audit_key(*key) && KeyTag::of(&key_bytes(*key)).is_sampled(10)));
    }
}
