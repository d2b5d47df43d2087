//! EPaxos* in the simulator.

mod decisions;
mod laws;
#[cfg(feature = "mutants")]
mod mutants;
mod orders;

use std::time::Duration;

use qlab_engine::draw::{limits, may_fill};
use qlab_engine::extremes::{Reach, extreme_limits};
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::{Load, at_most};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::{Connectivity, Description, Subject, pick};
use rand_pcg::Pcg32;

use crate::config::{BOUNDS, Bounds, WINDOW_INSTANCES_MAX};
use crate::quorums::Quorums;
use crate::register::Register;
use crate::ticks::TIMEOUT_TICKS;
use crate::{Config, EPaxos};

/// Memory of an instance for each byte of its records, at most.
const RESTART_FACTOR: usize = 32;

impl Subject for EPaxos {
    type Laws = laws::EPaxosLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach::ALL;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    const LOCAL_SESSIONS: bool = true;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        Config {
            recovery_timeout: Duration::from_millis(pick(chance, &[80, 120, 200])),
            window_instances: pick(chance, &[Some(1), None, Some(16)]),
            batch_bytes: pick(chance, &[1, 200, 128 << 10]),
            retained_bytes: pick(chance, &[0, 10_000, 32 << 20]),
            limits: limits(chance),
            bounds: BOUNDS,
        }
    }

    fn progress(nodes: usize, _: &Config) -> Option<Connectivity> {
        Some(Connectivity::Quorum(Quorums::of(nodes).slow))
    }

    fn committed(core: &Self) -> u64 {
        core.instances.committed.ends().map(|id| id.number()).sum()
    }

    fn may_fill(config: &Config) -> bool {
        may_fill(&config.limits)
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        extreme_limits(&mut config.limits, value_bytes, chance);
        config.window_instances = pick(chance, &[Some(WINDOW_INSTANCES_MAX), config.window_instances]);
        config.bounds = Bounds {
            excess_bytes: pick(chance, &[1_000, 10_000]),
            ahead_instances: pick(chance, &[8, BOUNDS.ahead_instances, BOUNDS.ahead_instances]),
            fetched_instances: pick(chance, &[4, BOUNDS.fetched_instances]),
            answer_records: pick(chance, &[4, BOUNDS.answer_records]),
            discarded_writes: pick(chance, &[1, BOUNDS.discarded_writes]),
        };
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        load.check_coordinator(core, 1)?;
        let Config { retained_bytes, bounds, .. } = core.config;
        let store_bytes = load.keys * (size_of::<Register>() + 8 + load.value_bytes);
        let full_bytes = 2 * retained_bytes + store_bytes + bounds.excess_bytes;
        // Each owner proposes until it is full. It may do so in every tick until it reports this replica as silent.
        let fills = (TIMEOUT_TICKS as usize + 2) * core.seat.members.len();
        let limit = fills * full_bytes + RESTART_FACTOR * load.recovered_bytes;
        if core.instances.bytes() <= limit {
            return Ok(());
        }
        // Recoveries also create instances without a proposal, which `ahead_instances` limits.
        let sizes = || {
            let proposed = core.instances.iter().filter(|(_, it)| it.proposal.is_some());
            proposed.map(|(_, it)| size_of_val(it) + it.proposal_bytes())
        };
        at_most("bytes of instances", sizes().sum(), limit + fills * sizes().max().unwrap_or(0))
    }
}
