//! Random choices: those of the simulator, and those that several protocols draw for their configurations.

use std::time::Duration;

use qlab_kernel::limits::{SESSIONS_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_parts::Limits;
use rand::RngExt;
use rand_pcg::Pcg32;

/// Sizes of snapshot chunks. The smallest ones divide a small state into many chunks.
pub const CHUNK_BYTES: &[usize] = &[30, 300, SNAPSHOT_CHUNK_BYTES];
/// A small limit for the state of a replica, in bytes. Some worlds reach it.
const SMALL_STATE_BYTES: usize = 1 << 10;
/// Limits for the state of a replica, in bytes.
const STATE_BYTES_MAX: &[usize] = &[SMALL_STATE_BYTES, 4 << 30, 4 << 30, 4 << 30, 4 << 30, 4 << 30];

/// Draws one of the choices.
pub fn pick<T: Copy>(chance: &mut Pcg32, choices: &[T]) -> T {
    choices[chance.random_range(0..choices.len())]
}

/// Draws the limits of a replica that keeps registers.
pub fn limits(chance: &mut Pcg32) -> Limits {
    Limits {
        commands_max: pick(chance, &[1, 4, 1 << 15]),
        sessions_max: pick(chance, &[3, 16, SESSIONS_MAX]),
        store_bytes_max: pick(chance, STATE_BYTES_MAX),
        rewrite_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
    }
}

/// Whether worlds reach the limit for the state.
#[must_use]
pub const fn may_fill(limits: &Limits) -> bool {
    limits.store_bytes_max == SMALL_STATE_BYTES
}

/// True in `percent` of a hundred cases.
pub(crate) fn percent(chance: &mut Pcg32, percent: u32) -> bool {
    percent > 0 && chance.random_range(0..100) < percent
}

/// `count` different random numbers below `of`, in random order.
pub(crate) fn some_of(chance: &mut Pcg32, of: usize, count: usize) -> Vec<usize> {
    let mut all: Vec<usize> = (0..of).collect();
    (0..count).map(|_| all.swap_remove(chance.random_range(0..all.len()))).collect()
}

/// A random duration up to `max`, never zero.
pub(crate) fn below(chance: &mut Pcg32, max: Duration) -> Duration {
    let max_ns = u64::try_from(max.as_nanos()).expect("simulated times fit 64 bits");
    Duration::from_nanos(chance.random_range(1..=max_ns.max(1)))
}
