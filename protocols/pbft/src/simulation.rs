//! PBFT in the simulator: its configurations, invariants, seeded bugs and scenarios.

pub mod laws;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;
mod scenario;

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use qlab_engine::draw::CHUNK_BYTES;
use qlab_engine::extremes::{Reach, extreme_chunk_bytes};
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::{Load, at_most};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::scenario::Scenarios;
use qlab_engine::{Connectivity, Description, Schedule, Subject, pick};
use qlab_kernel::limits::{BATCH_BYTES_MAX, PROOF_BYTES_MAX};
use qlab_kernel::{NodeId, Request, Term};
use qlab_keys::{Authentication, Keyring};
use qlab_system::Byzantine;
use rand::RngExt;
use rand_pcg::Pcg32;

use self::laws::PbftLaws;
use crate::compaction::HELD_BYTES_MIN;
use crate::{Config, Message, Pbft, byzantine};

/// The keys of all replicas and clients. A proof has a MAC for each replica's key, so only large clusters get the larger ring.
fn keys(nodes: usize) -> Keyring {
    static KEYS: LazyLock<[Keyring; 2]> =
        LazyLock::new(|| [7, 13].map(|nodes| Keyring::simulated(nodes, 64, 0)));
    KEYS[usize::from(nodes > 7)].clone()
}

impl Subject for Pbft {
    type Laws = PbftLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const SCENARIOS: Option<Scenarios> = Some(Scenarios::of::<Self>());

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    const TWINS_PERCENT: u32 = 20;

    const REACH: Reach = Reach { nodes: &[4, 7, 10, 13], ..Reach::ALL };

    fn config(chance: &mut Pcg32, nodes: usize) -> Config {
        let log_window = pick(chance, &[2, 3, 4, 8, 32]);
        let (view_timeout, status_interval) =
            pick(chance, &[(100, 20), (100, 50), (200, 20), (200, 50), (800, 200)]);
        let client_bytes_max = pick(chance, &[BATCH_BYTES_MAX + 4096, 8 << 20]);
        Config {
            keys: keys(nodes),
            authentication: pick(chance, &[Authentication::Macs, Authentication::Signatures]),
            view_timeout: Duration::from_millis(view_timeout),
            status_interval: Duration::from_millis(status_interval),
            batching: pick(chance, &[false, true, true]),
            entry_bytes: pick(chance, &[1, 200, 16 << 10]),
            entry_requests: qlab_bft::request::REQUESTS_MAX,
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
            unordered_reads: pick(chance, &[false, true, true]),
        }
    }

    fn make_extreme(config: &mut Config, value_bytes: usize, chance: &mut Pcg32) {
        if chance.random_ratio(1, 4) {
            config.log_window = 1024;
            config.checkpoint_entries = pick(chance, &[config.checkpoint_entries, 64, 512]);
        }
        config.window_entries = pick(chance, &[config.window_entries, config.log_window]);
        config.entry_bytes = pick(chance, &[config.entry_bytes, BATCH_BYTES_MAX]);
        config.checkpoint_bytes = pick(chance, &[1, config.checkpoint_bytes, 64 << 20]);
        config.snapshot_log_bytes = pick(chance, &[1, config.snapshot_log_bytes]);
        config.client_bytes_max = pick(chance, &[1, 1_000, config.client_bytes_max]);
        config.intake_bytes_max = config.client_bytes_max * pick(chance, &[1, 8]);
        config.snapshot_chunk_bytes = extreme_chunk_bytes(config.snapshot_chunk_bytes, value_bytes);
        config.entry_requests = pick(chance, &[2, config.entry_requests]);
    }

    /// A vote has a report on each entry of the window, and a Byzantine client can fill an entry.
    fn has_long_records(config: &Config) -> bool {
        config.log_window > 128 || config.entry_bytes_max() > 100 << 10
    }

    /// The number of entries beyond the executed ones is an assertion of the core.
    fn check_memory(core: &Self, load: &Load) -> Verdict {
        let (config, request_bytes) = (&core.config, load.request_bytes + PROOF_BYTES_MAX);
        let shares = || core.backlog.client_bytes();
        at_most(
            "bytes of a client's requests",
            shares().max().unwrap_or(0),
            config.client_bytes_max.max(request_bytes),
        )?;
        at_most(
            "bytes of requests",
            shares().sum(),
            config.intake_bytes_max + shares().count() * request_bytes,
        )?;
        // A replica that catches up keeps its entries until it reaches a checkpoint whose proof it has.
        let entries = config.log_window.max((core.executed.0 - core.stable.seq.0) as usize);
        at_most("snapshots", core.checkpoints.images.len(), entries + 1)?;
        let kept_bytes =
            config.retained_log_bytes + HELD_BYTES_MIN.get() + load.snapshot_bytes + load.recovered_bytes;
        at_most(
            "bytes of executed entries",
            core.recent.bytes(),
            kept_bytes + entries * (config.entry_bytes + request_bytes),
        )
    }

    /// The fault phase lasts for three seconds at most. Timeouts double, so that no replica waits for more than twice that time.
    /// Each of the next views costs twice the time of the one before. These are the views of f Byzantine primaries in a row, and
    /// one view for each correct primary that accepts a request which the others cannot authenticate. Then a view must succeed.
    fn convergence_timeout(config: &Config) -> Duration {
        let waits = Duration::from_secs(6).max(config.view_timeout * 2);
        waits * (1 + 2 + 4 + 8 + 16 + 32 + 64)
    }

    fn progress(nodes: usize, config: &Config) -> Option<Connectivity> {
        Some(Connectivity::Quorum(nodes - Self::faulty_max(nodes, config)))
    }

    /// Under the premises of the argument in `relaying`. The defaults keep them.
    fn leader_timeout(_: usize, config: &Config) -> Option<Duration> {
        let has_room = config.log_window >= config.checkpoint_entries + 2 * config.window_entries;
        (has_room && config.view_timeout > config.status_interval * 2).then_some(config.view_timeout)
    }

    /// A restarted replica sends no prepares for one window of entries, and one that is behind a stable checkpoint sends none until it has
    /// the state. A silent Byzantine replica is then one too many.
    fn takes_part(core: &Self) -> bool {
        core.may_prepare(core.executed.next()) && !core.is_behind()
    }

    fn nodes(drawn: usize) -> usize {
        if drawn == 1 { 7 } else { 4 }
    }

    fn adapt(schedule: &mut Schedule) {
        schedule.adapt_to_byzantine_agreement();
    }

    /// The larger of two draws: few worlds have none.
    fn byzantine_replicas(most: usize, chance: &mut Pcg32) -> usize {
        chance.random_range(0..=most).max(chance.random_range(0..=most))
    }

    /// Votes cross partitions. Otherwise a view in which no group has a quorum would never end.
    fn view_of(sender: &Self, message: &Message) -> Option<Term> {
        (!matches!(message, Message::ViewChange(_))).then(|| sender.view())
    }

    fn byzantine_behaviour(
        node: NodeId,
        nodes: usize,
        config: &Config,
        chance: &mut Pcg32,
    ) -> Option<Box<dyn Byzantine<Self>>> {
        byzantine::draw_behaviour(node, nodes, config, chance)
    }

    fn proof(config: &Config, client: u16, request: &Request) -> Bytes {
        config.keys.prover(client, config.authentication).prove(request)
    }
}
