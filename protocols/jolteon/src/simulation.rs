//! Jolteon in the simulator: its configurations, invariants, adversary and seeded bugs.

mod adversary;
mod knowledge;
mod laws;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;

use std::sync::LazyLock;
use std::time::Duration;

use bytes::Bytes;
use qlab_engine::draw::CHUNK_BYTES;
use qlab_engine::extremes::{Reach, extreme_chunk_bytes};
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::{Load, at_most};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::{Connectivity, Description, Schedule, Subject, pick};
use qlab_kernel::limits::PROOF_BYTES_MAX;
use qlab_kernel::{NodeId, NodeSet, Request, Seat, Term};
use qlab_keys::{Authentication, Keyring};
use qlab_system::{Behaviour, Byzantine};
use rand::RngExt;
use rand_pcg::Pcg32;
use strum::VariantArray;

use crate::config::{CommitRule, Config, Leader};
use crate::message::Message;
use crate::{Jolteon, byzantine};

/// The keys of all replicas and clients. A proof has a MAC for each replica's key, so only large clusters get the larger ring.
fn keys(nodes: usize) -> Keyring {
    static KEYS: LazyLock<[Keyring; 2]> =
        LazyLock::new(|| [7, 13].map(|nodes| Keyring::simulated(nodes, 64, 0)));
    KEYS[usize::from(nodes > 7)].clone()
}

impl Subject for Jolteon {
    type Laws = laws::JolteonLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    const TWINS_PERCENT: u32 = 25;

    const REACH: Reach = Reach { nodes: &[4, 7, 10, 13], ..Reach::ALL };

    fn config(chance: &mut Pcg32, nodes: usize) -> Config {
        let (round_timeout, status_interval) = pick(chance, &[(60, 20), (100, 20), (100, 50), (200, 50)]);
        Config {
            leader: pick(chance, &[Leader::Rotating, Leader::Rotating, Leader::Stable]),
            commit_rule: pick(chance, &[CommitRule::TwoChain, CommitRule::TwoChain, CommitRule::ThreeChain]),
            authentication: pick(chance, &[Authentication::Macs, Authentication::Signatures]),
            round_timeout: Duration::from_millis(round_timeout),
            status_interval: Duration::from_millis(status_interval),
            batching: pick(chance, &[false, true, true, true]),
            block_bytes: pick(chance, &[400, 16 << 10, 1 << 20]),
            entry_requests: qlab_bft::request::REQUESTS_MAX,
            checkpoint_bytes: pick(chance, &[1_000, 5_000, 20_000, 1 << 20]),
            snapshot_log_bytes: pick(chance, &[300, 10_000, 1 << 20]),
            keys: keys(nodes),
            retained_log_bytes: pick(chance, &[0, 5_000, 64 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
            fetched_bytes: pick(chance, &[1, 2_000, 512 << 10]),
            client_bytes_max: pick(chance, &[1_000, 4_000, 8 << 20]),
            signed_checkpoints_max: pick(chance, &[2, 128, 128, 128]),
            relays_max: pick(chance, &[4, 256, 256, 256]),
            outlines_max: pick(chance, &[1, 16, 16, 16]),
            proposals_max: pick(chance, &[2, 64, 64, 64]),
        }
    }

    fn make_extreme(config: &mut Config, value_bytes: usize, chance: &mut Pcg32) {
        config.block_bytes = pick(chance, &[1, config.block_bytes]);
        config.checkpoint_bytes = pick(chance, &[1, config.checkpoint_bytes, 64 << 20]);
        config.snapshot_log_bytes = pick(chance, &[1, config.snapshot_log_bytes]);
        config.client_bytes_max = pick(chance, &[1, config.client_bytes_max]);
        config.snapshot_chunk_bytes = extreme_chunk_bytes(config.snapshot_chunk_bytes, value_bytes);
        config.entry_requests = pick(chance, &[2, config.entry_requests]);
    }

    /// A Byzantine client can fill a block, as far as its share of the mempool allows.
    fn has_long_records(config: &Config) -> bool {
        config.batching && config.block_bytes.min(config.client_bytes_max) > 100 << 10
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        let (config, request_bytes) = (&core.config, load.request_bytes + PROOF_BYTES_MAX);
        let share = core.mempool.client_bytes().max().unwrap_or(0);
        at_most("bytes of a client's requests", share, config.client_bytes_max + request_bytes)?;
        at_most("outlines", core.outlines.len(), core.seat.peers().len() * config.outlines_max)?;
        // A round has a proposal and a certified block. A restart forgets which proposal was the first.
        // So all but two blocks of a round come from the journal, and the two new ones may be the largest.
        let mut sizes: Vec<_> =
            core.tree.pending_blocks().map(|block| (block.id.round, block.requests.bytes().max(1))).collect();
        sizes.sort_unstable();
        let mut further_bytes = 0;
        for three in sizes.windows(3) {
            let ((round, bytes), (last_round, _)) = (three[0], three[2]);
            if round == last_round {
                further_bytes += bytes;
            }
        }
        at_most(
            "bytes of uncommitted blocks beyond two for each round",
            further_bytes,
            load.recovered_bytes,
        )?;
        // The adversary ignores `block_bytes`. A certificate takes less than a request.
        let block_bytes = config.block_bytes + (adversary::BLOCK_REQUESTS_MAX + 1) * request_bytes;
        let checkpoints = core.checkpoints.snapshots.len() + load.applied_entries + 1;
        let kept_bytes = config.retained_log_bytes + load.snapshot_bytes + load.recovered_bytes;
        at_most(
            "bytes of executed blocks",
            core.tree.history_bytes(),
            kept_bytes + checkpoints * (config.checkpoint_bytes + block_bytes),
        )
    }

    /// With two faulty leaders, a rotation takes four timeouts, and may commit only one request. The last reads come one at a time.
    fn convergence_timeout(config: &Config) -> Duration {
        config.round_timeout * 600
    }

    fn progress(nodes: usize, config: &Config) -> Option<Connectivity> {
        Some(Connectivity::Quorum(nodes - Self::faulty_max(nodes, config)))
    }

    fn leader_timeout(_: usize, config: &Config) -> Option<Duration> {
        (config.leader == Leader::Stable).then_some(config.round_timeout)
    }

    fn takes_part(core: &Self) -> bool {
        core.stable().index <= core.applied
    }

    fn has_left_leader(core: &Self) -> bool {
        core.safety.has_timed_out()
    }

    fn nodes(drawn: usize) -> usize {
        if drawn == 1 { 7 } else { 4 }
    }

    fn adapt(schedule: &mut Schedule) {
        schedule.adapt_to_byzantine_agreement();
    }

    fn byzantine_replicas(most: usize, chance: &mut Pcg32) -> usize {
        if chance.random() { most } else { chance.random_range(0..=most) }
    }

    /// Timeouts and vouches cross partitions. Otherwise a view in which no group has a quorum would never end.
    fn view_of(sender: &Self, message: &Message) -> Option<Term> {
        let crosses = matches!(message, Message::Timeout { .. } | Message::Vouch { .. });
        (!crosses).then(|| sender.rotation.view(sender.safety.round()))
    }

    fn byzantine_behaviour(
        me: NodeId,
        nodes: usize,
        config: &Config,
        chance: &mut Pcg32,
    ) -> Option<Box<dyn Byzantine<Self>>> {
        let seat = Seat { me, members: NodeSet::first(nodes), seed: 0 };
        Some(if chance.random_ratio(4, 5) {
            Box::new(adversary::Adversary::drawn(seat, config, chance))
        } else {
            byzantine::begin(pick(chance, Behaviour::VARIANTS), seat, config)
        })
    }

    fn proof(config: &Config, client: u16, request: &Request) -> Bytes {
        config.keys.prover(client, config.authentication).prove(request)
    }
}
