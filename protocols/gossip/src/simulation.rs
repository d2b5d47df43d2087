//! Gossip: clients use the store, nodes write objects by themselves, and all must reach the same state.

pub mod laws;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;

use std::time::Duration;

use bytes::Bytes;
use qlab_engine::draw::{limits, may_fill};
use qlab_engine::extremes::{Reach, extreme_limits};
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::Load;
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::{Connectivity, Description, Schedule, Subject, pick};
use qlab_kernel::{Request, Time};
use rand::RngExt;
use rand_pcg::Pcg32;

use self::laws::gossip_store::GossipStoreLaws;
use crate::{Config, Exchange, GossipStore, Node, Operation, kv};

/// Least upper end of the time between two actions.
const THINK_MAX_MIN: Duration = Duration::from_millis(50);
/// Time for hundreds of rounds, and for each node to suspect every dead one.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(60);

impl Subject for GossipStore {
    type Laws = GossipStoreLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach { appends: false, ..Reach::ALL };

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::MUTANTS;

    const LOCAL_SESSIONS: bool = true;

    const ACTS: bool = true;

    /// Batches and windows are small, so that exchanges have several batches and slow the clients.
    fn config(chance: &mut Pcg32, _: usize) -> kv::Config {
        kv::Config {
            node: node_config(chance),
            batch_bytes: pick(chance, &[1, 300, 128 << 10]),
            window_bytes: pick(chance, &[1, 1000, 4 << 20]),
            limits: limits(chance),
        }
    }

    fn progress(_: usize, _: &kv::Config) -> Option<Connectivity> {
        Some(Connectivity::Coordinator(1))
    }

    fn may_fill(config: &kv::Config) -> bool {
        may_fill(&config.limits)
    }

    fn convergence_timeout(_: &kv::Config) -> Duration {
        CONVERGENCE_TIMEOUT
    }

    /// Writes are about as frequent as rounds, so that a lost one is not always overwritten.
    fn adapt(schedule: &mut Schedule) {
        schedule.conditions.think_max = schedule.conditions.think_max.max(THINK_MAX_MIN);
    }

    fn act(core: &mut Self, now: Time, chance: &mut Pcg32) {
        operate(core.node_mut(), now, chance);
    }

    fn adapt_request(request: Request) -> Request {
        laws::adds::with_adds(request)
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        extreme_limits(&mut config.limits, value_bytes, chance);
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        // The laws, which know the adds, limit the number of shares.
        Load { keys: load.keys + laws::adds::shares(core), ..*load }.check_coordinator(core, 1)
    }
}

/// Messages and digests are small, so that both are cut. Tombstones are collected soon, so that nodes miss many deletions.
fn node_config(chance: &mut Pcg32) -> Config {
    let probe_interval = Duration::from_millis(pick(chance, &[60, 120]));
    Config {
        exchange: pick(chance, &[Exchange::Push, Exchange::Pull, Exchange::PushPull]),
        fanout: pick(chance, &[1, 2, 3]),
        round_interval: Duration::from_millis(pick(chance, &[20, 50])),
        message_bytes_max: pick(chance, &[700, 1100]),
        digest_writers_max: pick(chance, &[2, 3, 15]),
        tombstone_retention: Duration::from_millis(pick(chance, &[50, 400])),
        probe_interval,
        probe_timeout: probe_interval / 3,
        proxies: pick(chance, &[0, 1, 3]),
        suspicion_multiplier: pick(chance, &[1, 4]),
        rumour_multiplier: pick(chance, &[1, 3]),
        store_bytes_max: pick(chance, &[4 << 20, 64 << 20]),
    }
}

/// A random operation on an object. Those that use a dot are frequent, so that one often follows a restart before any gossip arrives.
fn operate(node: &mut Node, now: Time, chance: &mut Pcg32) {
    let some_bytes = |chance: &mut Pcg32| Bytes::from(vec![chance.random_range(0..20_u8); 30]);
    let name = Bytes::from_static(b"object");
    // An operation is refused if it does not fit any more. The laws are about accepted ones.
    let _ = match chance.random_range(0..15) {
        0 => node.operate(&name, Operation::Grow(some_bytes(chance))),
        1 => node.operate(&name, Operation::Count(chance.random_range(0..9))),
        2 => node.operate(&name, Operation::Increment(chance.random_range(0..9))),
        3 => node.operate(&name, Operation::Decrement(chance.random_range(0..9))),
        4 => node.operate(&name, Operation::WriteLast { time: now.0, value: some_bytes(chance) }),
        5..8 => node.operate(&name, Operation::Write(some_bytes(chance))),
        8..11 => node.operate(&name, Operation::Add(some_bytes(chance))),
        11 => node.operate(&name, Operation::Remove(some_bytes(chance))),
        12 => node.delete(now, own_name(chance)),
        _ => {
            let name = own_name(chance);
            node.set(name, some_bytes(chance))
        }
    };
}

fn own_name(chance: &mut Pcg32) -> Bytes {
    Bytes::from(vec![chance.random_range(0..6_u8)])
}
