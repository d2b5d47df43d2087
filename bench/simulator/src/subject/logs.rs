//! Protocols that replicate a log. Their windows and snapshots are small.

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use qlab_kernel::limits::{BATCH_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
use qlab_kernel::{NodeId, Request, Term};
use qlab_paxos::{MultiPaxos, multi};
use qlab_pbft::{Authentication, Keyring, Pbft};
use qlab_raft::{Config, LeaderWrite, Raft, Reads};
use qlab_unreplicated::Unreplicated;
use rand::RngExt;
use rand_pcg::Pcg32;

use super::{Subject, pick};
use crate::laws::NoLaws;
use crate::laws::multi_paxos::MultiPaxosLaws;
use crate::laws::pbft::PbftLaws;
use crate::laws::raft::RaftLaws;
#[cfg(feature = "mutants")]
use crate::mutants::{self, Mutant};
use crate::schedule::Schedule;
use qlab_byzantine::{Byzantine, pbft};

/// Sizes of snapshot chunks. The smallest ones divide a small state into many chunks.
const CHUNK_BYTES: &[usize] = &[30, 300, SNAPSHOT_CHUNK_BYTES];

impl Subject for Unreplicated {
    type Laws = NoLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::UNREPLICATED;

    fn config(chance: &mut Pcg32, _: usize) -> qlab_unreplicated::Config {
        qlab_unreplicated::Config {
            window_entries_max: pick(chance, &[1, 4, 4096]),
            window_bytes_max: pick(chance, &[BATCH_BYTES_MAX, 64 << 20]),
            snapshot_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
        }
    }

    fn convergence_timeout(_: &qlab_unreplicated::Config) -> Duration {
        Duration::from_secs(5)
    }

    fn nodes(_: usize) -> usize {
        1
    }
}

impl Subject for Raft {
    type Laws = RaftLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::RAFT;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        let election_timeout_min = Duration::from_millis(pick(chance, &[100, 150]));
        Config {
            election_timeout_min,
            election_timeout_max: election_timeout_min + Duration::from_millis(pick(chance, &[50, 150])),
            heartbeat_interval: Duration::from_millis(pick(chance, &[10, 30, 50])),
            batching: pick(chance, &[false, true, true]),
            entry_bytes: pick(chance, &[1, 200, 16 << 10]),
            window_entries: pick(chance, &[1, 2, 8, 64]),
            window_bytes: pick(chance, &[100, 1 << 20]),
            intake_bytes_max: pick(chance, &[BATCH_BYTES_MAX, 64 << 20]),
            waiting_reads_max: pick(chance, &[1, 8, 1 << 16]),
            leader_write: pick(chance, &[LeaderWrite::Parallel, LeaderWrite::Parallel, LeaderWrite::First]),
            thrifty: pick(chance, &[false, false, true]),
            reads: pick(chance, &[Reads::ReadIndex, Reads::Lease]),
            clock_drift_ppm: pick(chance, &[0, 10_000, 300_000]),
            snapshot_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
            retained_log_bytes: pick(chance, &[0, 500, 1 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
        }
    }

    fn clock_drift_ppm_max(config: &Config) -> Option<u32> {
        (config.reads == Reads::Lease).then_some(config.clock_drift_ppm)
    }

    /// The successor does not wait for an election timeout.
    fn handover_max(config: &Config) -> Option<Duration> {
        Some(config.election_timeout_min)
    }

    fn convergence_timeout(config: &Config) -> Duration {
        // Thirty elections at least: each succeeds with a good chance once the network is calm.
        config.election_timeout_max.max(Duration::from_millis(300)) * 30
    }
}

impl Subject for MultiPaxos {
    type Laws = MultiPaxosLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MULTI_PAXOS;

    fn config(chance: &mut Pcg32, nodes: usize) -> multi::Config {
        let election_timeout_min = Duration::from_millis(pick(chance, &[100, 150]));
        let majority = nodes / 2 + 1;
        let phase_1 = pick(chance, &[majority, majority, majority + 1]).min(nodes);
        multi::Config {
            election_timeout_min,
            election_timeout_max: election_timeout_min + Duration::from_millis(pick(chance, &[50, 150])),
            heartbeat_interval: Duration::from_millis(pick(chance, &[10, 30, 50])),
            batching: pick(chance, &[false, true, true]),
            entry_bytes: pick(chance, &[1, 200, 16 << 10]),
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
}

/// The keys of all replicas and clients, in all worlds of PBFT.
pub(crate) fn keys() -> Keyring {
    static KEYS: LazyLock<Keyring> = LazyLock::new(|| Keyring::simulated(7, 64, 0));
    KEYS.clone()
}

impl Subject for Pbft {
    type Laws = PbftLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::PBFT;

    const TOLERATES_BYZANTINE_REPLICAS: bool = true;

    const TWINS_PERCENT: u32 = 20;

    fn config(chance: &mut Pcg32, _: usize) -> qlab_pbft::Config {
        let log_window = pick(chance, &[2, 3, 4, 8, 32]);
        let (view_timeout, status_interval) =
            pick(chance, &[(100, 20), (100, 50), (200, 20), (200, 50), (800, 200)]);
        let client_bytes_max = pick(chance, &[BATCH_BYTES_MAX + 4096, 8 << 20]);
        qlab_pbft::Config {
            keys: keys(),
            authentication: pick(chance, &[Authentication::Macs, Authentication::Signatures]),
            view_timeout: Duration::from_millis(view_timeout),
            status_interval: Duration::from_millis(status_interval),
            batching: pick(chance, &[false, true, true]),
            entry_bytes: pick(chance, &[1, 200, 16 << 10]),
            window_entries: pick(chance, &[1, 2, 4]).min(log_window),
            log_window,
            checkpoint_entries: pick(chance, &[1, 2, log_window / 2]).min(log_window / 2),
            checkpoint_bytes: pick(chance, &[300, 1 << 20]),
            snapshot_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
            retained_log_bytes: pick(chance, &[0, 1_000, 64 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
            client_bytes_max,
            intake_bytes_max: pick(chance, &[client_bytes_max, 64 << 20]),
            batch_delay: Duration::from_millis(pick(chance, &[0, 2])),
            tentative_execution: pick(chance, &[false, true]),
            unordered_reads: pick(chance, &[false, true]),
        }
    }

    /// The fault phase lasts for three seconds at most. Timeouts double, so that no replica waits for more than twice that time.
    /// Each of the next views costs twice the time of the one before. These are the views of f Byzantine primaries in a row, and
    /// one view for each correct primary that accepts a request which the others cannot authenticate. Then a view must succeed.
    fn convergence_timeout(config: &qlab_pbft::Config) -> Duration {
        let waits = Duration::from_secs(6).max(config.view_timeout * 2);
        waits * (1 + 2 + 4 + 8 + 16 + 32 + 64)
    }

    fn nodes(drawn: usize) -> usize {
        if drawn == 1 { 7 } else { 4 }
    }

    /// An operation costs a hundred messages, so that worlds are shorter and have fewer operations.
    fn adapt(schedule: &mut Schedule) {
        schedule.halve_durations();
        schedule.partition_by_view();
        schedule.clients = schedule.clients.div_ceil(2);
        schedule.traffic.in_flight = schedule.traffic.in_flight.min(4);
        // A replica that takes one message per burst is too slow for the messages of seven replicas.
        schedule.conditions.burst_inputs_max = schedule.conditions.burst_inputs_max.max(64);
        schedule.conditions.think_max = schedule.conditions.think_max.max(Duration::from_millis(10)) * 2;
    }

    fn faulty_max(nodes: usize, _: &qlab_pbft::Config) -> usize {
        (nodes - 1) / 3
    }

    /// The larger of two draws: few worlds have none.
    fn byzantine_replicas(most: usize, chance: &mut Pcg32) -> usize {
        chance.random_range(0..=most).max(chance.random_range(0..=most))
    }

    /// Votes cross partitions. Otherwise a view in which no group has a quorum would never end.
    fn view_of(sender: &Self, message: &qlab_pbft::Message) -> Option<Term> {
        (!matches!(message, qlab_pbft::Message::ViewChange(_))).then(|| sender.view())
    }

    fn byzantine_behaviour(
        node: NodeId,
        nodes: usize,
        config: &qlab_pbft::Config,
        chance: &mut Pcg32,
    ) -> Option<Box<dyn Byzantine<Self>>> {
        pbft::draw_behaviour(node, nodes, config, chance)
    }

    fn matching(nodes: usize) -> usize {
        (nodes - 1) / 3 + 1
    }

    fn unordered_reads(config: &qlab_pbft::Config) -> bool {
        config.unordered_reads
    }

    fn proof(config: &qlab_pbft::Config, client: u16, request: &Request) -> Bytes {
        config.keys.prover(client, config.authentication).prove(request)
    }
}
