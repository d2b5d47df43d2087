//! The server in the simulator. It has the invariants of every system, and none of its own.

#[cfg(feature = "mutants")]
mod mutants;

use std::time::Duration;

use qlab_engine::draw::CHUNK_BYTES;
use qlab_engine::extremes::{Reach, extreme_chunk_bytes};
use qlab_engine::laws::g9_memory::{Load, at_most};
use qlab_engine::laws::{NoLaws, Verdict};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::{Connectivity, Description, Subject, pick};
use qlab_kernel::limits::BATCH_BYTES_MAX;
use rand_pcg::Pcg32;

use crate::{Config, Unreplicated};

impl Subject for Unreplicated {
    type Laws = NoLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach { nodes: &[], ..Reach::ALL };

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        Config {
            window_entries_max: pick(chance, &[1, 4, 4096]),
            window_bytes_max: pick(chance, &[BATCH_BYTES_MAX, 64 << 20]),
            snapshot_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
        }
    }

    fn progress(_: usize, _: &Config) -> Option<Connectivity> {
        Some(Connectivity::Quorum(1))
    }

    fn convergence_timeout(_: &Config) -> Duration {
        Duration::from_secs(5)
    }

    fn nodes(_: usize) -> usize {
        1
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        config.snapshot_log_bytes = pick(chance, &[1, config.snapshot_log_bytes]);
        config.snapshot_chunk_bytes = extreme_chunk_bytes(config.snapshot_chunk_bytes, value_bytes);
    }

    fn check_memory(core: &Self, _: &Load) -> Verdict {
        at_most("bytes of entries", core.log.bytes(), core.config.window_bytes_max)
    }
}
