//! The three protocols in the simulator: their configurations, invariants, seeded bugs and scenarios.

pub mod laws;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;
mod scenario;

use std::time::Duration;

use qlab_engine::draw::{CHUNK_BYTES, limits, may_fill};
use qlab_engine::extremes::{Reach, extreme_chunk_bytes, extreme_limits};
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::{Load, at_most, check_requests};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::scenario::Scenarios;
use qlab_engine::{Connectivity, Description, Schedule, Subject, Variant, pick};
use qlab_kernel::limits::BATCH_BYTES_MAX;
use rand_pcg::Pcg32;

use self::laws::caspaxos::CasPaxosLaws;
use self::laws::multi_paxos::MultiPaxosLaws;
use self::laws::paxos::PaxosLaws;
use crate::single::{self, FirstBallot};
use crate::{CasPaxos, MultiPaxos, Paxos, cas, multi};

/// The worlds in which Multi-Paxos has the election of Omni-Paxos.
const OMNI: &str = "omni";

/// Time in which Paxos and CASPaxos must answer: six of the longest back-offs, which last 6.4 s.
const REGISTERS_TIMEOUT: Duration = Duration::from_secs(40);

impl Subject for MultiPaxos {
    type Laws = MultiPaxosLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach::ALL;

    const SCENARIOS: Option<Scenarios> = Some(Scenarios::of::<Self>());

    const VARIANTS: &'static [Variant<Self>] = &[Variant {
        name: OMNI,
        adapt: |_| {},
        configure: |config, _, _| {
            (config.election, config.reads) = (multi::Election::Omni, multi::Reads::Confirm)
        },
    }];

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::multi_paxos::MUTANTS;

    fn config(chance: &mut Pcg32, nodes: usize) -> multi::Config {
        let election_timeout_min = Duration::from_millis(pick(chance, &[100, 150]));
        let majority = nodes / 2 + 1;
        let phase_1 = pick(chance, &[majority, majority, majority, majority - 1, majority + 1, majority + 1])
            .clamp(1, nodes);
        multi::Config {
            election_timeout_min,
            election_timeout_max: election_timeout_min + Duration::from_millis(pick(chance, &[50, 150])),
            heartbeat_interval: Duration::from_millis(pick(chance, &[10, 30, 50])),
            election: multi::Election::Canvass,
            batching: pick(chance, &[false, true, true]),
            entry_bytes: pick(chance, &[1, 200, 16 << 10]),
            entry_requests: qlab_parts::intake::ENTRY_REQUESTS_MAX,
            window_entries: pick(chance, &[1, 2, 8, 64]),
            window_bytes: pick(chance, &[100, 1 << 20]),
            intake_bytes_max: pick(chance, &[BATCH_BYTES_MAX, 64 << 20]),
            waiting_reads_max: pick(chance, &[1, 8, 1 << 16]),
            reads: pick(chance, &[multi::Reads::Confirm, multi::Reads::Lease]),
            clock_drift_ppm: pick(chance, &[0, 10_000, 300_000]),
            snapshot_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
            retained_log_bytes: pick(chance, &[0, 500, 1 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
            quorum_1: Some(phase_1),
            quorum_2: Some(nodes + 1 - phase_1),
            thrifty: pick(chance, &[None, None, Some(Duration::from_millis(5))]),
        }
    }

    fn clock_drift_ppm_max(config: &multi::Config) -> Option<u32> {
        (config.reads == multi::Reads::Lease).then_some(config.clock_drift_ppm)
    }

    fn progress(nodes: usize, config: &multi::Config) -> Option<Connectivity> {
        let quorum = nodes - Self::faulty_max(nodes, config);
        Some(match config.election {
            multi::Election::Canvass => Connectivity::Quorum(quorum),
            multi::Election::Omni => Connectivity::Hub(quorum),
        })
    }

    /// The election of Omni-Paxos can depose a leader three and a half rounds after the last lost message. The leader reports that it
    /// is not connected for one and a half; a replica takes one to raise its ballot, and one to elect it.
    fn leader_timeout(_: usize, config: &multi::Config) -> Option<Duration> {
        Some(match config.election {
            multi::Election::Canvass => config.election_timeout_max,
            multi::Election::Omni => config.election_timeout_min * 4,
        })
    }

    /// The successor does not wait for an election timeout.
    fn handover_max(config: &multi::Config) -> Option<Duration> {
        Some(config.election_timeout_min)
    }

    fn convergence_timeout(config: &multi::Config) -> Duration {
        config.election_timeout_max * 30
    }

    /// A quorum of each kind must remain.
    fn faulty_max(nodes: usize, config: &multi::Config) -> usize {
        let quorums = config.quorums(nodes);
        nodes - quorums.phase_1.max(quorums.phase_2)
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        config.window_entries = pick(chance, &[1, 4096, config.window_entries]);
        config.window_bytes = pick(chance, &[1, 1 << 30, config.window_bytes]);
        config.snapshot_log_bytes = pick(chance, &[1, config.snapshot_log_bytes]);
        config.snapshot_chunk_bytes = extreme_chunk_bytes(config.snapshot_chunk_bytes, value_bytes);
        config.entry_requests = pick(chance, &[2, config.entry_requests]);
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        let config = &core.config;
        if let multi::Role::Leader(leader) = &core.role {
            check_requests(&leader.requests, config.intake_bytes_max, config.waiting_reads_max)?;
        }
        let entry_bytes = config.entry_bytes.max(load.request_bytes);
        let in_flight = (config.window_entries + load.applied_entries + 1) * entry_bytes;
        let answer = config.window_bytes + multi::catch_up::ANSWER_SLOTS_MIN * entry_bytes;
        let limit = config.slot_bytes_max() + load.snapshot_bytes + load.recovered_bytes + in_flight + answer;
        at_most("bytes of slots", core.slots.bytes(), limit)
    }
}

impl Subject for Paxos {
    type Laws = PaxosLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach { appends: false, ..Reach::ALL };

    const SCENARIOS: Option<Scenarios> = Some(Scenarios::of::<Self>());

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::paxos::MUTANTS;

    fn config(chance: &mut Pcg32, _: usize) -> single::Config {
        single::Config {
            first_ballot: pick(chance, &[FirstBallot::Prepare, FirstBallot::Promised]),
            retry_interval: Duration::from_millis(pick(chance, &[20, 50, 100])),
            back_off: Duration::from_micros(pick(chance, &[100, 1_000, 4_000])),
            decision_interval: Duration::from_millis(pick(chance, &[1, 10, 100])),
            limits: limits(chance),
        }
    }

    /// Clients turn to new registers all the time, so that few keys are enough.
    fn adapt(schedule: &mut Schedule) {
        schedule.keys = schedule.keys.min(5);
    }

    fn progress(nodes: usize, _: &single::Config) -> Option<Connectivity> {
        Some(Connectivity::Coordinator(nodes / 2 + 1))
    }

    fn may_fill(config: &single::Config) -> bool {
        may_fill(&config.limits)
    }

    fn convergence_timeout(_: &single::Config) -> Duration {
        REGISTERS_TIMEOUT
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        extreme_limits(&mut config.limits, value_bytes, chance);
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        load.check_coordinator(core, 2)
    }
}

impl Subject for CasPaxos {
    type Laws = CasPaxosLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach::ALL;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::caspaxos::MUTANTS;

    const LOCAL_SESSIONS: bool = true;

    fn config(chance: &mut Pcg32, _: usize) -> cas::Config {
        cas::Config {
            retry_interval: Duration::from_millis(pick(chance, &[20, 50, 100])),
            back_off: Duration::from_micros(pick(chance, &[100, 1_000, 4_000])),
            limits: limits(chance),
        }
    }

    fn progress(nodes: usize, _: &cas::Config) -> Option<Connectivity> {
        Some(Connectivity::Coordinator(nodes / 2 + 1))
    }

    fn may_fill(config: &cas::Config) -> bool {
        may_fill(&config.limits)
    }

    fn convergence_timeout(_: &cas::Config) -> Duration {
        REGISTERS_TIMEOUT
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        extreme_limits(&mut config.limits, value_bytes, chance);
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        // A state also holds the outcomes of each replica's last change.
        let value_bytes =
            load.value_bytes + core.instances.seat.members.len() * cas::state::APPLIED_BYTES_MAX;
        Load { value_bytes, ..*load }.check_coordinator(core, 1)
    }
}
