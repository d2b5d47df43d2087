//! References that report a false time: NTP's falsetickers.

use qlab_kernel::{Effects, Outgoing, Time};
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::sync::{Clock, ClockMessage};

/// How the time of a reference is false. The error bound that its answers state does not change.
#[derive(Clone, Copy, Debug)]
pub enum FalseTime {
    /// Wrong by a constant, in nanoseconds.
    Shifted(i64),
    /// Wrong by a random amount in each answer, up to this many nanoseconds in either direction.
    Erratic(i64),
    /// The clock runs fast, or slow if negative, by this many parts per million.
    Fast(i64),
    /// Sends no answers.
    Silent,
}

impl FalseTime {
    /// Draws one of these, with an error between microseconds and hours.
    pub fn drawn(chance: &mut Pcg32) -> Self {
        let size_ns = 10_i64.pow(chance.random_range(3..14));
        let by_ns = chance.random_range(-size_ns..=size_ns);
        match chance.random_range(0..7) {
            0 => Self::Silent,
            1 | 2 => Self::Fast(chance.random_range(-500_000..=500_000)),
            3 | 4 => Self::Erratic(size_ns),
            _ => Self::Shifted(by_ns),
        }
    }

    fn error_ns(self, now: Time, chance: &mut Pcg32) -> i64 {
        match self {
            Self::Silent => 0,
            Self::Shifted(by_ns) => by_ns,
            Self::Erratic(size_ns) => chance.random_range(-size_ns..=size_ns),
            Self::Fast(ppm) => (now.0 as i64 / 1_000_000).wrapping_mul(ppm),
        }
    }
}

impl Byzantine<Clock> for FalseTime {
    fn rewrite(&mut self, now: Time, effects: &mut Effects<Clock>, chance: &mut Pcg32) {
        let sends: Vec<Outgoing<ClockMessage>> = effects.take_sends().collect();
        for Outgoing { to, message, .. } in sends {
            match message {
                ClockMessage::Answer { .. } if matches!(self, Self::Silent) => {}
                ClockMessage::Answer { nonce, received_ns, answered_ns, error_ns } => {
                    let by_ns = self.error_ns(now, chance) as u64;
                    let received_ns = received_ns.wrapping_add(by_ns);
                    let answered_ns = answered_ns.wrapping_add(by_ns);
                    effects.send(to, ClockMessage::Answer { nonce, received_ns, answered_ns, error_ns });
                }
                ask @ ClockMessage::Ask { .. } => effects.send(to, ask),
            }
        }
    }
}
