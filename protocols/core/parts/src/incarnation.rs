//! The incarnation of a replica, which counts its starts. Numbers that contain it are never used again after a restart, even if a
//! crash loses what the replica knew of them.

use qlab_kernel::{Effects, Lsn, Protocol};

/// Low bits of a round number, which count the rounds of one incarnation: enough for twelve days at a million rounds a second.
const ROUND_BITS: u32 = 40;

/// The current incarnation, and the rounds that the replica has begun in it.
#[derive(Clone, Debug)]
pub struct Incarnation {
    number: u32,
    /// The journal record of this incarnation; zero before it is written.
    record: Lsn,
    rounds: u64,
}

impl Default for Incarnation {
    fn default() -> Self {
        Self { number: 1, record: Lsn::ZERO, rounds: 0 }
    }
}

impl Incarnation {
    /// The journal contains a record of an earlier incarnation.
    pub fn follow(&mut self, earlier: u32) {
        self.number = self.number.max(earlier + 1);
    }

    /// Number of starts so far: 1 at the first one.
    #[must_use]
    pub const fn number(&self) -> u32 {
        self.number
    }

    /// Writes the `record` of this incarnation, unless it is written.
    pub fn write<P: Protocol>(&mut self, record: impl FnOnce(u32) -> P::Record, effects: &mut Effects<P>) {
        if self.record == Lsn::ZERO {
            self.record = effects.persist(record(self.number));
        }
    }

    /// Whether the record of this incarnation is durable. No message may leave before.
    #[must_use]
    pub fn is_durable(&self, durable: Lsn) -> bool {
        self.record <= durable
    }

    /// Begins a round. Its number is unique on this replica, across restarts.
    pub fn next_round(&mut self) -> u64 {
        self.rounds += 1;
        self.last_round()
    }

    /// Number of the round that was begun last.
    #[must_use]
    pub fn last_round(&self) -> u64 {
        (u64::from(self.number) << ROUND_BITS) + self.rounds
    }
}
