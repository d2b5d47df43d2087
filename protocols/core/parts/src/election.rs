//! The election timer of a follower: randomised timeouts (Raft §5.2), and the time of the last message from a leader.

use std::time::Duration;

use qlab_kernel::{Seat, Time};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::ConfigError;
use crate::config::require;

/// When a replica starts an election, unless its leader sends a message before.
#[derive(Debug)]
pub struct ElectionTimer {
    chance: Pcg32,
    timeout_min: Duration,
    timeout_max: Duration,
    heard: Time,
    deadline: Time,
}

impl ElectionTimer {
    /// The timer of a replica that starts. It behaves as if a leader had just sent a message: a heartbeat reply from before a
    /// crash may still support a lease.
    #[must_use]
    pub fn new(seat: Seat, timeout_min: Duration, timeout_max: Duration, now: Time) -> Self {
        let chance = Pcg32::new(seat.seed, u64::from(seat.me.0));
        let mut timer = Self { chance, timeout_min, timeout_max, heard: now, deadline: now };
        timer.restart(now);
        timer
    }

    /// Draws a new timeout, which begins now.
    pub fn restart(&mut self, now: Time) {
        let spread_ns = u64::try_from((self.timeout_max - self.timeout_min).as_nanos()).unwrap_or(u64::MAX);
        let extra = Duration::from_nanos(self.chance.random_range(0..=spread_ns));
        self.deadline = now + self.timeout_min + extra;
    }

    /// A message from a leader has arrived.
    pub fn hear_leader(&mut self, now: Time) {
        self.heard = now;
        self.restart(now);
    }

    /// Whether a message from a leader has arrived within the shortest timeout. Until then, other candidates get no vote.
    #[must_use]
    pub fn has_heard_leader(&self, now: Time) -> bool {
        now < self.heard + self.timeout_min
    }

    /// Duration of a lease if two clocks drift apart by at most `clock_drift_ppm` parts per million. For this time after the start
    /// of a heartbeat, the replicas that answered it give no other candidate their vote: see
    /// [`has_heard_leader`](Self::has_heard_leader).
    #[must_use]
    pub fn lease(&self, clock_drift_ppm: u32) -> Duration {
        let margin = self.timeout_min * clock_drift_ppm / 1_000_000;
        self.timeout_min.saturating_sub(margin)
    }

    /// When the election begins.
    #[must_use]
    pub const fn deadline(&self) -> Time {
        self.deadline
    }
}

/// Checks that the intervals of a leader's heartbeats and of elections fit together.
pub fn check(heartbeat: Duration, timeout_min: Duration, timeout_max: Duration) -> Result<(), ConfigError> {
    require(!heartbeat.is_zero() && heartbeat * 2 <= timeout_min, || {
        "heartbeat_interval must be above zero and at most half of election_timeout_min; otherwise one lost \
         heartbeat can cause an election"
    })?;
    require(
        timeout_min < timeout_max,
        || "election_timeout_min must be below election_timeout_max; otherwise candidates interrupt each other",
    )
}
