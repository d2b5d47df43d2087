//! Anti-entropy (DeCandia et al. 2007, §4.7). From time to time, each replica compares the Merkle tree of a range with
//! another home. The two replicas follow differing branches, a few at a time, down to the buckets that differ. Then they send
//! each other the states that differ.
//!
//! These states leave as hints, so acknowledgements set their pace: see `handoff`.
//!
//! A comparison reaches at most 64 buckets. If it shows that the other home lacks a state that has been here
//! for a whole interval, that home has probably missed more. All ranges of the two are then compared again as
//! soon as the states are acknowledged. Writes in flight are younger, so they cause no repeat.
//!
//! A repeat only joins durable states, like any comparison, so it is safe at any time. It takes no turn away,
//! so a lost repeat or a restart only delays the repair. Each repeat follows a difference or a
//! restart, and waits while the path is backed up.

use bytes::Bytes;
use qlab_kernel::knob::Knob;
use qlab_kernel::{Effects, Lsn, NodeId, NodeSet, Time, mutant};

use super::Dynamo;
use super::content::is_tombstone;
use super::digest::{CHILDREN, Digest, LEVELS};
use super::message::{BUCKET_KEYS_MAX, Step};

const BUCKET_KEYS_KNOB: Knob = Knob { usual: BUCKET_KEYS_MAX, tiny: 1 };

/// Maximum number of differing branches that are followed from a node of each level. Later comparisons find the
/// others. Under load, writes in flight make most branches near the root differ, and few near the buckets.
const BRANCHES_MAX: [Knob; LEVELS as usize] =
    [Knob { usual: CHILDREN, tiny: 1 }, Knob { usual: 4, tiny: 1 }, Knob { usual: 1, tiny: 1 }];

impl Dynamo {
    /// Begins the comparison whose turn it is, of one range with one other home.
    pub(super) fn compare(&mut self, now: Time, last_record: Lsn) {
        if now < self.compare_at {
            return;
        }
        self.compare_at = now + self.config.anti_entropy_interval;
        if self.thorough_turns > 0 {
            // A restart has lost the hints. In the first turn, the writes that it has missed may hide its own.
            self.thorough_turns -= 1;
            self.lagging = self.seat.peers();
        }
        self.differing = NodeSet::EMPTY;
        self.last_records = [self.last_records[1], last_record];
        let Some((peer, range)) = self.pairs.get(self.compared % self.pairs.len().max(1)).copied() else {
            return;
        };
        self.compared += 1;
        self.send_root(peer, range);
    }

    /// Notes that a peer seems to lack the state of `key`, which is in record `lsn` here.
    pub(super) fn note_lag(&mut self, peer: NodeId, key: &[u8], lsn: Lsn) {
        if lsn <= self.last_records[0] && self.homes_of(key).contains(peer) {
            self.lagging.insert(peer);
        }
    }

    /// Compares all ranges with each lagging peer whose known differences are repaired.
    pub(super) fn compare_lagging(&mut self, now: Time, effects: &Effects<Self>) {
        for peer in self.lagging.iter() {
            if self.hints[usize::from(peer.0)].is_repairing()
                || !effects.path(peer).is_clear(now, self.config.retry_interval)
            {
                continue;
            }
            self.lagging.remove(peer);
            self.differing.remove(peer);
            for range in 0..self.ring.ranges() as u16 {
                let homes = self.ring.homes(range);
                if homes.contains(peer) && homes.contains(self.seat.me) {
                    self.send_root(peer, range);
                }
            }
        }
    }

    fn send_root(&mut self, to: NodeId, range: u16) {
        self.counts.comparisons += 1;
        if let Some(tree) = self.store.tree(range) {
            let root = tree.root();
            // Early, like every step here except states: digests promise nothing, they only show where to look.
            self.outbox.early(to, Step::Root { range, root });
        }
    }

    pub(super) fn on_root(&mut self, from: NodeId, range: u16, root: Digest) {
        mutant!("dynamo: anti-entropy ignores Merkle trees with different roots", { return });
        let Some(tree) = self.store.tree(range) else { return };
        if tree.root() != root {
            self.send_branch(from, range, 0, 0);
        }
    }

    fn send_branch(&mut self, to: NodeId, range: u16, level: u8, index: u16) {
        let children = self.store.tree(range).and_then(|tree| tree.children(level, index));
        if let Some(children) = children {
            self.outbox.early(to, Step::Branch { range, level, index, children: Box::new(children) });
        }
    }

    pub(super) fn on_branch(
        &mut self,
        from: NodeId,
        range: u16,
        (level, index): (u8, u16),
        theirs: &[Digest; CHILDREN],
    ) {
        let mine = self.store.tree(range).and_then(|tree| tree.children(level, index));
        let Some(mine) = mine else { return };
        for at in differing(self.seat.me, &mine, theirs).take(BRANCHES_MAX[usize::from(level)].get()) {
            let child = index * CHILDREN as u16 + at as u16;
            if level + 1 == LEVELS {
                self.send_bucket(from, range, child, false);
            } else {
                self.send_branch(from, range, level + 1, child);
            }
        }
    }

    fn send_bucket(&mut self, to: NodeId, range: u16, bucket: u16, is_answer: bool) {
        let entries = self.store.bucket(range, bucket).take(BUCKET_KEYS_KNOB.get());
        let keys = entries.map(|entry| (Bytes::copy_from_slice(&entry.key), entry.digest)).collect();
        self.outbox.early(to, Step::Bucket { range, bucket, is_answer, keys });
    }

    /// Sends the states that the peer lacks or that differ. The peer does the same with the answer.
    pub(super) fn on_bucket(
        &mut self,
        now: Time,
        from: NodeId,
        (range, bucket): (u16, u16),
        is_answer: bool,
        theirs: &[(Bytes, Digest)],
    ) {
        if !is_answer {
            self.send_bucket(from, range, bucket, true);
        }
        let is_whole_bucket = theirs.len() < BUCKET_KEYS_KNOB.get();
        let theirs: std::collections::HashMap<&[u8], Digest> =
            theirs.iter().map(|(key, digest)| (&key[..], *digest)).collect();
        // A tombstone is sent only to a peer that holds the key. Another peer may have removed the tombstone already.
        let lacked = self.store.bucket(range, bucket).filter(|entry| match theirs.get(&*entry.key) {
            Some(digest) => *digest != entry.digest,
            None => !is_tombstone(&entry.state),
        });
        let lacked: Vec<_> = lacked.map(|entry| (entry.key.clone(), entry.lsn)).collect();
        for (key, lsn) in lacked {
            // If the peer has another state, that state shows which of the two replicas lags.
            let is_absent = is_whole_bucket && !theirs.contains_key(&key[..]);
            if !self.hand_off_difference(now, from, key.clone()) {
                continue;
            }
            if is_absent {
                self.note_lag(from, &key, lsn);
            } else if lsn <= self.last_records[0] {
                self.differing.insert(from);
            }
        }
    }
}

/// The positions of the children that differ. The first depends on the digests and on the replica. From a fixed start, writes in flight
/// would hide a lasting difference in a later branch, and all homes would send a lagging one the same states.
fn differing(
    me: NodeId,
    mine: &[Digest; CHILDREN],
    theirs: &[Digest; CHILDREN],
) -> impl Iterator<Item = usize> {
    let first = mine.iter().fold(u128::from(me.0), |first, child| first ^ child.0) as usize % CHILDREN;
    (first..CHILDREN).chain(0..first).filter(|at| mine[*at] != theirs[*at])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_branch_that_is_written_all_the_time_hides_no_other() {
        let (mut mine, theirs) = ([Digest(1); CHILDREN], [Digest(0); CHILDREN]);
        let followed = (1..=CHILDREN as u128).flat_map(|written| {
            mine[0] = Digest(written);
            assert_eq!(differing(NodeId(0), &mine, &theirs).count(), CHILDREN);
            differing(NodeId(0), &mine, &theirs).next()
        });
        assert_eq!(BTreeSet::from_iter(followed).len(), CHILDREN);
    }
}
