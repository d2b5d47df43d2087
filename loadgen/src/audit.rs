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
use crate::groups::Groups;
use crate::history::key_bytes;
use crate::mix::Class;
use crate::seeds::stream_seed;
use crate::share::Share;
use crate::tape::Arrival;

/// The first audit key. No load that fits into memory writes so many keys, and a signed number of 32 bits holds it.
const FIRST_KEY: u32 = 2_000_000_000;
/// Most audit keys that the writes of a run take, besides those during [`Audit::dense_ns`]. They are spread over its time.
const KEYS_MAX: u32 = 4096;
/// The same for each of those times.
const DENSE_KEYS_MAX: u32 = 1024;
/// One write in so many takes an audit key during [`Audit::dense_ns`]. The others still contend for the keys of the load.
const DENSE_ONE_IN: u32 = 2;
/// One read-modify-write in so many expects a stale value, and one goes to an absent key.
const SWAPS_ONE_IN: u32 = 64;
const UNANSWERED_SWAPS_ONE_IN: u32 = 4;
/// Operations of a contest.
pub(crate) const CONTESTANTS: usize = 8;

/// What the audit of a run does. By default it does nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Audit {
    /// The first write, and then one in so many, goes to an audit key; none if it is 0.
    pub writes_one_in: u32,
    /// Times since the start of the load in which up to half of the writes do, because a crash may lose only the last few.
    pub dense_ns: Vec<Range<u64>>,
    /// Whether some read-modify-writes must fail.
    pub has_wrong_swaps: bool,
    /// Whether a contest follows the load.
    pub has_contest: bool,
}

impl Audit {
    /// The number of keys that it adds to a store which gets this many writes: as expected, or at most.
    #[must_use]
    pub fn keys(&self, writes: u64) -> u64 {
        let Some(drawn) = writes.checked_div(self.writes_one_in.into()) else { return 0 };
        let dense = self.dense_ns.len() as u64 * u64::from(DENSE_KEYS_MAX);
        (1 + drawn).min(KEYS_MAX.into()) + dense.min(writes / u64::from(DENSE_ONE_IN))
    }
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
    groups: Groups,
    seed: u64,
    /// Replicas track one key in so many; 0 if they track none.
    tracked_one_in: u32,
    /// Shortest time between two operations that take an audit key.
    gap_ns: u64,
    start_ns: u64,
    /// The earliest time of the next such write, of the next one in a dense time, and of the next such read-modify-write.
    next_write_ns: u64,
    next_dense_ns: u64,
    next_swap_ns: u64,
    /// The audit keys that were taken, in ascending order.
    keys: Vec<u32>,
    pub(crate) tally: Tally,
}

impl Auditor {
    /// For a load that lasts `length_ns`.
    pub(crate) fn new(audit: Audit, share: Share, groups: Groups, seed: u64, length_ns: u64) -> Self {
        Self {
            audit,
            share,
            groups,
            seed,
            tracked_one_in: 0,
            gap_ns: length_ns.div_ceil(KEYS_MAX.into()) * u64::from(share.of),
            start_ns: 0,
            next_write_ns: 0,
            next_dense_ns: 0,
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

    /// The key for an arrival of a store's load that writes the value `id`: its own, or a new audit key of the same group.
    pub(crate) fn key_for(&mut self, arrival: Arrival, id: u64, intended_ns: u64) -> u32 {
        let at_ns = intended_ns.saturating_sub(self.start_ns);
        let key = match arrival.class {
            Class::Write => self.key_of_write(arrival.key, id, at_ns),
            Class::ReadModifyWrite => self.key_of_swap(arrival.key, id, at_ns),
            Class::Read | Class::Lock => None,
        };
        self.tally.tried(if arrival.class == Class::Write { Check::Write } else { Check::Read });
        key.unwrap_or(arrival.key)
    }

    /// The value that the compare-and-set of the value `id` expects, after its key was found to hold `read`. `first` is the value that
    /// the key got before the load.
    pub(crate) fn expected(&mut self, key: u32, id: u64, read: u64, first: u64) -> u64 {
        // No key holds `id` before this compare-and-set.
        if self.has_taken(key) {
            return id;
        }
        let is_stale = self.is_wrong_swap_due(Check::StaleSwap, !id);
        self.tally.tried(if is_stale { Check::StaleSwap } else { Check::Swap });
        match is_stale {
            true if read == first => id,
            true => first,
            false => read,
        }
    }

    /// A key of a group that no generator has used, from the sample of one key in `one_in`.
    pub(crate) fn take_key(&mut self, group: usize, one_in: u32) -> u32 {
        let first = self.keys.last().map_or(FIRST_KEY + self.share.number, |last| last + self.share.of);
        let is_tracked = |key: &u32| KeyTag::of(&key_bytes(*key)).is_sampled(one_in.max(1));
        let mut tracked = (first..).step_by(self.share.of as usize).filter(is_tracked);
        let key = tracked.find(|key| self.groups.of_key(*key) == group).expect("the range has no end");
        self.keys.push(key);
        key
    }

    /// The audit key of a write, if it gets one.
    fn key_of_write(&mut self, own: u32, id: u64, at_ns: u64) -> Option<u32> {
        let one_in = Some(self.audit.writes_one_in).filter(|one_in| *one_in > 0)?;
        if at_ns >= self.next_write_ns && (!self.tally.was_tried(Check::Write) || self.draws(id, one_in)) {
            self.next_write_ns = at_ns + self.gap_ns;
            return Some(self.take_key(self.groups.of_key(own), self.tracked_one_in));
        }
        let dense_ns = self.audit.dense_ns.iter().find(|dense_ns| dense_ns.contains(&at_ns))?;
        let gap_ns =
            (dense_ns.end - dense_ns.start).div_ceil(DENSE_KEYS_MAX.into()) * u64::from(self.share.of);
        (at_ns >= self.next_dense_ns && self.draws(!id, DENSE_ONE_IN)).then(|| {
            self.next_dense_ns = at_ns + gap_ns;
            // If replicas tracked all of these, this time would outweigh the rest of their sample.
            self.take_key(self.groups.of_key(own), 1)
        })
    }

    /// The absent key of a read-modify-write, if it gets one.
    fn key_of_swap(&mut self, own: u32, id: u64, at_ns: u64) -> Option<u32> {
        (at_ns >= self.next_swap_ns && self.is_wrong_swap_due(Check::AbsentSwap, id)).then(|| {
            self.next_swap_ns = at_ns + self.gap_ns;
            self.tally.tried(Check::AbsentSwap);
            self.take_key(self.groups.of_key(own), 1)
        })
    }

    /// The first of each kind follows the first ordinary swap. They are frequent until one is answered, because a verdict needs that.
    const fn is_wrong_swap_due(&self, check: Check, id: u64) -> bool {
        let one_in = if self.tally.has_passed(check) { SWAPS_ONE_IN } else { UNANSWERED_SWAPS_ONE_IN };
        self.audit.has_wrong_swaps
            && self.tally.was_tried(Check::Swap)
            && (!self.tally.was_tried(check) || self.draws(id, one_in))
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
            Groups::ONE,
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
        assert!(audited_ns(&mut auditor(0, Some(0..SECOND), Share::WHOLE), 1_000).is_empty());
    }

    #[test]
    fn half_of_the_writes_around_a_crash_take_audit_keys() {
        let dense_ns = SECOND / 2..SECOND / 10 * 6;
        let times_ns = audited_ns(&mut auditor(256, Some(dense_ns.clone()), Share::WHOLE), 10_000);
        assert!((450..550).contains(&times_ns.iter().filter(|ns| dense_ns.contains(ns)).count()));
        let mut busy = auditor(256, Some(dense_ns), Share::WHOLE);
        let (count, planned) = (audited_ns(&mut busy, 2_000_000).len() as u64, busy.audit.keys(2_000_000));
        assert!(count <= planned && planned == 5_120, "{count} of {planned}");
    }

    #[test]
    fn generators_take_different_keys_which_replicas_track() {
        let keys = |number| {
            let mut auditor = auditor(1, None, Share { number, of: 3 });
            (0..100).map(|_| auditor.take_key(0, 10)).collect::<Vec<_>>()
        };
        let all: BTreeSet<u32> = (0..3).flat_map(keys).collect();
        assert_eq!(all.len(), 300);
        assert!(all.iter().all(|key| is_audit_key(*key) && KeyTag::of(&key_bytes(*key)).is_sampled(10)));
    }
}
