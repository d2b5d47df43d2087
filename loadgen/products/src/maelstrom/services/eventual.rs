//! `lww-kv`: replicas that answer on their own, and keep the write with the latest timestamp when they gossip.
//!
//! Each request goes to a random replica. The rounds of gossip about a key are made up for when the key is next used, so idle keys cost no
//! time.

use std::collections::HashMap;
use std::time::Duration;

use rand::{Rng, RngExt};

use super::Room;
use super::request::{Answer, Operation, Text};

const REPLICAS: usize = 5;
/// In each period, each replica learns what a random one has.
const GOSSIP_PERIOD: Duration = Duration::from_millis(50);
/// After this number of periods without a request for a key, all replicas agree on it.
const ROUNDS_MAX: u128 = 20;
/// How far the clock of each replica is ahead of the one before. So a later write can lose against an earlier one.
const SKEW: Duration = Duration::from_millis(2);

#[derive(Default)]
pub(super) struct Eventual {
    keys: HashMap<Text, Copies>,
    pub(super) room: Room,
}

#[derive(Default)]
struct Copies {
    /// The timestamp and value that each replica has.
    replicas: [Option<(Duration, Text)>; REPLICAS],
    /// The last period whose gossip has taken place.
    period: u128,
    /// The value that [`Room`] has counted.
    last_written: Option<Text>,
}

impl Eventual {
    pub(super) fn execute(
        &mut self,
        operation: &Operation<'_>,
        time: Duration,
        chance: &mut impl Rng,
    ) -> Answer {
        let (replica, period) =
            (chance.random_range(0..REPLICAS), time.as_nanos() / GOSSIP_PERIOD.as_nanos());
        let mut copies = self.keys.get_mut(&operation.key);
        copies.iter_mut().for_each(|copies| copies.gossip(period, chance));
        let own = copies.as_ref().and_then(|copies| copies.replicas[replica].as_ref());
        let (answer, written) = operation.on(own.map(|(_, value)| value))?;
        if let Some(value) = written.map(Text::from) {
            // A write wins against the value that it replaces, even if a faster clock has stamped that one.
            let after = own.map_or(Duration::ZERO, |(stamp, _)| *stamp + Duration::from_nanos(1));
            let stamp = after.max(time + SKEW * replica as u32);
            let counted = copies.and_then(|copies| copies.last_written.as_ref());
            self.room.replace(&operation.key, counted, &value)?;
            let copies = self.keys.entry(operation.key.clone()).or_default();
            copies.replicas[replica] = Some((stamp, value.clone()));
            (copies.period, copies.last_written) = (period, Some(value));
        }
        Ok(answer)
    }
}

impl Copies {
    fn gossip(&mut self, period: u128, chance: &mut impl Rng) {
        let rounds = period - std::mem::replace(&mut self.period, period);
        if rounds >= ROUNDS_MAX {
            let latest = self.replicas.iter().max().cloned().flatten();
            return self.replicas.fill(latest);
        }
        for to in (0..rounds).flat_map(|_| 0..REPLICAS) {
            let from = chance.random_range(0..REPLICAS);
            if self.replicas[from] > self.replicas[to] {
                self.replicas[to] = self.replicas[from].clone();
            }
        }
    }
}
