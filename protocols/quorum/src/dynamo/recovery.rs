//! Restart from the journal. The last whole state of each key is valid, with the deltas after it.

use std::collections::{BTreeMap, HashMap, VecDeque};

use bytes::Bytes;
use qlab_kernel::{Effects, Lsn, NodeSet, Seat, Time, WallTime};
use qlab_parts::copies::Scratch;
use qlab_parts::hash_maps::HashSet;
use qlab_parts::rounds::Rounds;

use super::content::is_tombstone;
use super::handoff::Hints;
use super::pacing::Pacing;
use super::record::{Forgotten, Record, item_bytes};
use super::ring::Ring;
use super::store::Store;
use super::{Config, Counts, Dynamo};
use qlab_parts::rewriting::Rewriting;
use qlab_parts::{Alarms, Incarnation, Outbox, OwnSessions};

/// Turns of anti-entropy after a restart in which all ranges are compared.
const THOROUGH_TURNS: u32 = 4;

pub(crate) fn recover(
    seat: Seat,
    config: &Config,
    now: Time,
    records: impl Iterator<Item = (Lsn, Record)>,
    effects: &Effects<Dynamo>,
) -> Dynamo {
    let ring = Ring::new(seat.members.len(), config.copies(seat.members.len()));
    let mut dynamo = Dynamo {
        seat,
        config: config.clone(),
        ring,
        quorums: config.quorums(seat.members.len()),
        incarnation: Incarnation::default(),
        forgotten: Forgotten::default(),
        store: Store::new(ring, seat.me),
        wall: WallTime::default(),
        durable: effects.last(),
        own: VecDeque::new(),
        outbox: Outbox::new(seat.peers()),
        rewriting: Rewriting::default(),
        sessions: OwnSessions::new(config.limits.sessions_max),
        operations: Rounds::default(),
        scratch: Scratch::default(),
        alarms: Alarms::new(config.retry_interval),
        answers: Default::default(),
        uncompared: Vec::new(),
        uncompared_set: HashSet::new(),
        uncompared_at: now,
        learning: HashMap::new(),
        pacing: Pacing::new(seat.peers().len()),
        spent: BTreeMap::new(),
        hints: vec![Hints::default(); seat.members.len()],
        forgetting: BTreeMap::new(),
        tombstones: VecDeque::new(),
        pairs: pairs(ring, seat),
        compared: 0,
        thorough_turns: 0,
        compare_at: now + config.anti_entropy_interval,
        lagging: NodeSet::EMPTY,
        differing: NodeSet::EMPTY,
        last_records: [effects.last(); 2],
        counts: Counts::default(),
    };
    records.for_each(|(lsn, record)| dynamo.replay(lsn, record));
    dynamo.resume(now);
    if dynamo.store.len() > 0 {
        dynamo.thorough_turns = THOROUGH_TURNS;
    }
    dynamo
}

/// The partners of anti-entropy: every other home of each range that this replica is a home of.
///
/// Each pass compares every range with its next home, so no range waits for all homes of the others. Comparisons only join states, which is
/// safe in any order.
fn pairs(ring: Ring, seat: Seat) -> Vec<(qlab_kernel::NodeId, u16)> {
    let ranges = (0..ring.ranges() as u16).filter(|range| ring.homes(*range).contains(seat.me));
    let of_range = |range| {
        let mut peers = Vec::from_iter(ring.homes(range).without(seat.me).iter());
        peers.sort_by_key(|peer| (*peer < seat.me, *peer));
        peers.into_iter().enumerate().map(move |(pass, peer)| (pass, range, peer))
    };
    let mut pairs = Vec::from_iter(ranges.flat_map(of_range));
    pairs.sort_unstable();
    pairs.into_iter().map(|(_, range, peer)| (peer, range)).collect()
}

impl Dynamo {
    fn replay(&mut self, lsn: Lsn, record: Record) {
        match record {
            Record::Life { incarnation, forgotten } => {
                self.incarnation.follow(incarnation);
                self.forgotten.merge(forgotten, lsn);
            }
            Record::Opened { sessions } => self.sessions.expire(sessions),
            Record::Held { key, state } => {
                self.rewriting.grew(item_bytes(&key, &state));
                if state.is_delta() {
                    self.replay_delta(lsn, &key, &state);
                } else {
                    self.store.set(&key, &state, lsn);
                }
            }
            Record::Forgotten { key, forgotten } => {
                self.store.remove(&key);
                self.forgotten.merge(forgotten, lsn);
            }
            Record::Images { images } => {
                for (key, state) in images.iter() {
                    self.store.set(&key, &state, lsn);
                }
            }
        }
    }

    /// Schedules the handoffs that are not complete and the removal of tombstones.
    fn resume(&mut self, now: Time) {
        let entries = self.store.iter();
        let keys: Vec<_> = entries
            .map(|entry| (Bytes::copy_from_slice(&entry.key), entry.digest, is_tombstone(&entry.state)))
            .collect();
        for (key, digest, is_tombstone) in keys {
            self.renew_handoff(now, &key);
            if is_tombstone {
                self.keep_tombstone(now, key, digest);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use qlab_kernel::NodeId;

    use super::*;

    #[test]
    fn each_pass_compares_every_range_and_all_passes_meet_every_home() {
        let seat = Seat { me: NodeId(4), members: NodeSet::first(13), seed: 0 };
        let pairs = pairs(Ring::new(13, 13), seat);
        assert!(pairs.chunks(13).all(|pass| pass.iter().map(|(_, range)| *range).eq(0..13)), "{pairs:?}");
        assert_eq!(BTreeSet::from_iter(pairs).len(), 12 * 13);
    }
}
