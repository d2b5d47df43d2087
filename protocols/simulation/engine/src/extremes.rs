//! Rare worlds: many replicas, large values, appends, limits at the ends of their ranges, and disks and links that stay slow.
//!
//! One seed in five draws some of these. They come from random streams of their own, so they change no other world.

use std::time::Duration;

use qlab_kernel::command::VALUE_BYTES_MAX;
use qlab_parts::Limits;
use rand::{RngExt, SeedableRng};
use rand_pcg::Pcg32;

use crate::draw::{percent, pick};
use crate::schedule::Schedule;

/// The extremes that a system opts into.
#[derive(Clone, Copy, Debug)]
pub struct Reach {
    /// Further numbers of replicas. They do not pass through `Subject::nodes`.
    pub nodes: &'static [usize],
    /// Further sizes of values.
    pub value_bytes: &'static [usize],
    /// Whether clients may append.
    pub appends: bool,
    /// Whether disks and links may stay slow.
    pub slowness: bool,
    /// Whether a replica must then catch up while its disk stays slow.
    pub slow_catch_up: bool,
    /// Whether [knobs](qlab_kernel::knob) may be tiny.
    pub knobs: bool,
}

impl Reach {
    /// None of them.
    pub const NONE: Self = Self {
        nodes: &[],
        value_bytes: &[],
        appends: false,
        slowness: false,
        slow_catch_up: false,
        knobs: false,
    };
    /// Only disks and links that stay slow, and tiny knobs.
    pub const SLOWNESS: Self = Self { slowness: true, knobs: true, ..Self::NONE };
    /// All of them.
    pub const ALL: Self = Self {
        nodes: &[6, 8, 9, 13],
        value_bytes: &[2 << 10, 2 << 10, 16 << 10, VALUE_BYTES_MAX],
        appends: true,
        slowness: true,
        slow_catch_up: true,
        knobs: true,
    };
}

/// The extremes of one seed.
#[derive(Debug, Default)]
pub(crate) struct Extremes {
    pub(crate) nodes: Option<usize>,
    value_bytes: Option<usize>,
    pub(crate) appends: bool,
    /// Draws the extreme configuration, if the world has one.
    pub(crate) config: Option<Pcg32>,
    /// Draws the disks and links that stay slow, if the world may have some.
    pub(crate) slowness: Option<Pcg32>,
    /// Chooses the tiny knobs, if the world has some.
    pub(crate) knobs: Option<u64>,
}

impl Extremes {
    pub(crate) fn of(seed: u64, reach: Reach) -> Self {
        let chance = &mut Pcg32::seed_from_u64(seed ^ 0x64A6_u64 << 40);
        if chance.random::<u32>() >= u32::MAX / 5 {
            return Self::default();
        }
        let (config, slowness) = (Pcg32::from_rng(chance), Pcg32::from_rng(chance));
        let (appends, has_config) = (percent(chance, 40) && reach.appends, percent(chance, 60));
        let mut rarely =
            |sizes: &[usize]| (percent(chance, 15) && !sizes.is_empty()).then(|| pick(chance, sizes));
        let nodes = rarely(reach.nodes);
        // Both together would take a hundred times as long as a usual world.
        let value_bytes = rarely(reach.value_bytes).filter(|_| nodes.is_none());
        let config = (has_config || value_bytes.is_some()).then_some(config);
        let (all, some) = (Some(u64::MAX), Some(chance.random()));
        let knobs = pick(chance, &[None, None, some, all]).filter(|_| reach.knobs);
        Self { nodes, value_bytes, appends, config, knobs, slowness: reach.slowness.then_some(slowness) }
    }

    /// Sets the size of values. Expensive worlds get fewer operations.
    pub(crate) fn adapt(&self, schedule: &mut Schedule) {
        let Schedule { conditions, traffic, keys, .. } = schedule;
        if self.nodes.is_some() {
            // With fewer inputs in a burst, heartbeats alone overload a replica.
            conditions.burst_inputs_max = conditions.burst_inputs_max.max(64);
            conditions.think_max = conditions.think_max.max(Duration::from_millis(30));
        }
        if let Some(value_bytes) = self.value_bytes {
            (traffic.value_bytes, traffic.in_flight) = (value_bytes, 1);
            *keys = (*keys).min(3 * traffic.commands_max as u64);
            conditions.think_max =
                Duration::from_millis(100).max(Duration::from_micros(3 * value_bytes as u64));
        }
    }
}

/// Draws extreme limits for a replica that keeps registers. A value still fits into the store.
pub fn extreme_limits(limits: &mut Limits, value_bytes: usize, chance: &mut Pcg32) {
    limits.rewrite_log_bytes = pick(chance, &[1, 50, limits.rewrite_log_bytes]);
    if value_bytes >= limits.store_bytes_max {
        limits.store_bytes_max = Limits::default().store_bytes_max;
    }
}

/// A size of snapshot chunks with which a value takes only a few of them.
#[must_use]
pub fn extreme_chunk_bytes(drawn: usize, value_bytes: usize) -> usize {
    drawn.max(value_bytes / 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_systems_that_opt_in_get_slow_disks_and_links() {
        let slow = |reach| (0..1000).filter(|seed| Extremes::of(*seed, reach).slowness.is_some()).count();
        assert_eq!(slow(Reach::NONE), 0);
        assert!((150..250).contains(&slow(Reach::SLOWNESS)));
        assert_eq!(slow(Reach::ALL), slow(Reach::SLOWNESS));
    }
}
