//! Clocks: five references, of which up to two are Byzantine or lost, and two clocks that follow them.

pub mod laws;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;

use std::time::Duration;

use qlab_engine::extremes::Reach;
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::{Load, at_most};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::{Description, Schedule, Subject, pick};
use qlab_kernel::{NodeId, NodeSet};
use qlab_system::Byzantine;
use rand_pcg::Pcg32;

use self::laws::ClockLaws;
use crate::byzantine::FalseTime;
use crate::sync::{Clock, Config};

const REFERENCES: usize = 5;
const FOLLOWERS: usize = 2;

impl Subject for Clock {
    type Laws = ClockLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach::SLOWNESS;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    /// References can report a false time. There are no clients, whose rules a measurement would need.
    const TOLERATES_BYZANTINE_REPLICAS: bool = true;

    /// The error bounds rely on oscillators whose rates hardly change.
    const STEADY_CLOCKS: bool = true;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        Config {
            references: NodeSet::first(REFERENCES),
            reference_error: Duration::from_micros(pick(chance, &[0, 50])),
            poll_interval: Duration::from_millis(pick(chance, &[20, 50, 100])),
            frequency_error_ppm_max: pick(chance, &[50, 500, 5_000]),
            error_max: Duration::from_millis(pick(chance, &[100, 1_000])),
        }
    }

    fn check_memory(core: &Self, _: &Load) -> Verdict {
        core.samples().try_for_each(|(held, limit)| at_most("samples", held, limit))
    }

    fn clock_drift_ppm_max(config: &Config) -> Option<u32> {
        Some(2 * config.frequency_error_ppm_max)
    }

    fn has_true_time(node: NodeId, config: &Config) -> bool {
        config.references.contains(node)
    }

    /// Clocks that learned nothing in the fault phase start afterwards, and may need a long slew to reach the true time.
    fn convergence_timeout(_: &Config) -> Duration {
        Duration::from_secs(20)
    }

    fn nodes(_: usize) -> usize {
        REFERENCES + FOLLOWERS
    }

    /// Clocks have no clients.
    fn adapt(schedule: &mut Schedule) {
        schedule.clients = 0;
    }

    fn faulty_max(_: usize, _: &Config) -> usize {
        (REFERENCES - 1) / 2
    }

    fn byzantine_behaviour(
        _: NodeId,
        _: usize,
        _: &Config,
        chance: &mut Pcg32,
    ) -> Option<Box<dyn Byzantine<Self>>> {
        Some(Box::new(FalseTime::drawn(chance)))
    }
}
