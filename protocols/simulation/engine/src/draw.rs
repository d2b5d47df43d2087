//! Choices that several protocols draw for their configurations.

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
