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
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::{Connectivity, Description, Schedule, Subject, pick};
use qlab_kernel::{NodeId, NodeSet, Request, Seat, Term};
use qlab_keys::{Authentication, Keyring};
use qlab_system::{Behaviour, Byzantine};
use rand::RngExt;
use rand_pcg::Pcg32;

use crate::config::{CommitRule, Config, Leader};
use crate::message::Message;
use crate::{Jolteon, byzantine};

/// The keys of all replicas and clients, in all worlds.
static KEYS: LazyLock<Keyring> = LazyLock::new(|| Keyring::simulated(7, 64, 0));

impl Subject for Jolteon {
    type Laws = laws::JolteonLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    const TWINS_PERCENT: u32 = 25;

    fn config(chance: &mut Pcg32, _: usize) -> Config {
        let (round_timeout, status_interval) = pick(chance, &[(60, 20), (100, 20), (100, 50), (200, 50)]);
        Config {
            leader: pick(chance, &[Leader::Rotating, Leader::Rotating, Leader::Stable]),
            commit_rule: pick(chance, &[CommitRule::TwoChain, CommitRule::TwoChain, CommitRule::ThreeChain]),
            authentication: pick(chance, &[Authentication::Macs, Authentication::Signatures]),
            round_timeout: Duration::from_millis(round_timeout),
            status_interval: Duration::from_millis(status_interval),
            batching: pick(chance, &[false, true, true, true]),
            block_bytes: pick(chance, &[400, 16 << 10, 1 << 20]),
            checkpoint_bytes: pick(chance, &[1_000, 5_000, 20_000, 1 << 20]),
            snapshot_log_bytes: pick(chance, &[300, 10_000, 1 << 20]),
            keys: KEYS.clone(),
            retained_log_bytes: pick(chance, &[0, 5_000, 64 << 20]),
            snapshot_chunk_bytes: pick(chance, CHUNK_BYTES),
            fetched_bytes: pick(chance, &[1, 2_000, 512 << 10]),
            client_bytes_max: pick(chance, &[1_000, 4_000, 8 << 20]),
        }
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
        !core.safety.has_timed_out() && core.stable().index <= core.applied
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
            byzantine::begin(pick(chance, &Behaviour::ALL), seat, config)
        })
    }

    fn proof(config: &Config, client: u16, request: &Request) -> Bytes {
        config.keys.prover(client, config.authentication).prove(request)
    }
}
