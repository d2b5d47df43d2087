//! Raft in the simulator: its configurations, invariants, seeded bugs and scenarios.

pub mod laws;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;
mod scenario;

use std::time::Duration;

use qlab_engine::draw::CHUNK_BYTES;
use qlab_engine::extremes::{Reach, extreme_chunk_bytes};
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::{Load, at_most, check_requests};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::scenario::Scenarios;
use qlab_engine::{Connectivity, Description, Schedule, Subject, Variant, pick};
use qlab_kernel::limits::BATCH_BYTES_MAX;
use rand_pcg::Pcg32;

use self::laws::RaftLaws;
use crate::{Config, LeaderWrite, Raft, Reads, Role};

/// The worlds in which the voters change.
const MEMBERSHIP: &str = "membership";

impl Subject for Raft {
    type Laws = RaftLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach::ALL;

    const SCENARIOS: Option<Scenarios> = Some(Scenarios::of::<Self>());

    const VARIANTS: &'static [Variant<Self>] = &[Variant {
        name: MEMBERSHIP,
        adapt: Schedule::add_changes_of_members,
        configure: |config, chance, nodes| {
            config.spares = pick(chance, &[0, 1, 2]).min(nodes - 1);
            config.learner_bytes_per_second = pick(chance, &[20_000, 1 << 30]);
            config.pre_vote = pick(chance, &[true, true, false]);
        },
    }];

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        let election_timeout_min = Duration::from_millis(pick(chance, &[100, 150]));
        Config {
            election_timeout_min,
            election_timeout_max: election_timeout_min + Duration::from_millis(pick(chance, &[50, 150])),
            heartbeat_interval: Duration::from_millis(pick(chance, &[10, 30, 50])),
            pre_vote: true,
            spares: 0,
            batching: pick(chance, &[false, true, true]),
            entry_bytes: pick(chance, &[1, 200, 16 << 10]),
            entry_requests: qlab_parts::intake::ENTRY_REQUESTS_MAX,
            window_entries: pick(chance, &[1, 2, 8, 64]),
            window_bytes: pick(chance, &[100, 1 << 20]),
            intake_bytes_max: pick(chance, &[BATCH_BYTES_MAX, 64 << 20]),
            waiting_reads_max: pick(chance, &[1, 8, 1 << 16]),
            leader_write: pick(chance, &[LeaderWrite::Parallel, LeaderWrite::Parallel, LeaderWrite::First]),
            thrifty: pick(chance, &[false, false, true]),
            reads: pick(chance, &[Reads::ReadIndex, Reads::Lease]),
            clock_drift_ppm: pick(chance, &[0, 10_000, 300_000]),
            snapshot_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
            learner_bytes_per_second: 1 << 30,
            retained_log_bytes: pick(chance, &[0, 500, 1 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
        }
    }

    fn clock_drift_ppm_max(config: &Config) -> Option<u32> {
        (config.reads == Reads::Lease).then_some(config.clock_drift_ppm)
    }

    /// Without pre-vote, a replica that the leader does not reach can depose one leader after the other.
    fn progress(nodes: usize, config: &Config) -> Option<Connectivity> {
        let majority = (nodes - config.spares) / 2 + 1;
        Some(if config.pre_vote {
            Connectivity::Quorum(majority)
        } else {
            Connectivity::IsolatedQuorum(majority)
        })
    }

    fn leader_timeout(_: usize, config: &Config) -> Option<Duration> {
        Some(config.election_timeout_max)
    }

    /// The successor does not wait for an election timeout.
    fn handover_max(config: &Config) -> Option<Duration> {
        Some(config.election_timeout_min)
    }

    fn convergence_timeout(config: &Config) -> Duration {
        // Thirty elections at least: each succeeds with a good chance once the network is calm.
        config.election_timeout_max.max(Duration::from_millis(300)) * 30
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        config.learner_bytes_per_second = config.learner_bytes_per_second.max(100 * value_bytes as u64);
        config.window_entries = pick(chance, &[1, 4096, config.window_entries]);
        config.window_bytes = pick(chance, &[1, 1 << 30, config.window_bytes]);
        config.snapshot_log_bytes = pick(chance, &[1, config.snapshot_log_bytes]);
        config.snapshot_chunk_bytes = extreme_chunk_bytes(config.snapshot_chunk_bytes, value_bytes);
        config.entry_requests = pick(chance, &[2, config.entry_requests]);
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        let config = &core.config;
        if let Role::Leader(leader) = &core.role {
            check_requests(&leader.requests, config.intake_bytes_max, config.waiting_reads_max)?;
        }
        let in_flight =
            (config.window_entries + load.applied_entries) * config.entry_bytes.max(load.request_bytes);
        let limit = config.retained_log_bytes + load.snapshot_bytes + load.recovered_bytes + in_flight;
        at_most("bytes of entries", core.log.bytes(), limit)
    }
}
