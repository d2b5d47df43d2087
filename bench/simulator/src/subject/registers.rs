//! Protocols without a log, whose replicas keep registers.

use std::time::Duration;

use qlab_checker::Model;
use qlab_kernel::limits::SESSIONS_MAX;
use qlab_parts::Limits;
use qlab_paxos::single::FirstBallot;
use qlab_paxos::{CasPaxos, Paxos, cas, single};
use qlab_quorum::dynamo::Conflicts;
use qlab_quorum::{Abd, Dynamo, Quorums, abd, dynamo};
use rand_pcg::Pcg32;

use super::{Subject, pick};
use crate::laws::abd::AbdLaws;
use crate::laws::caspaxos::CasPaxosLaws;
use crate::laws::dynamo::DynamoLaws;
use crate::laws::paxos::PaxosLaws;
#[cfg(feature = "mutants")]
use crate::mutants::{self, Mutant};
use crate::schedule::Schedule;

/// A small limit for the state of a replica, in bytes. Some worlds reach it.
const SMALL_STATE_BYTES: usize = 1 << 10;
/// Limits for the state of a replica, in bytes.
const STATE_BYTES_MAX: &[usize] = &[SMALL_STATE_BYTES, 4 << 30, 4 << 30, 4 << 30, 4 << 30, 4 << 30];

pub(super) fn limits(chance: &mut Pcg32) -> Limits {
    Limits {
        commands_max: pick(chance, &[1, 4, 1 << 15]),
        sessions_max: pick(chance, &[3, 16, SESSIONS_MAX]),
        store_bytes_max: pick(chance, STATE_BYTES_MAX),
        rewrite_log_bytes: pick(chance, &[300, 3_000, 1 << 20]),
    }
}

impl Subject for Paxos {
    type Laws = PaxosLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::PAXOS;

    const MODEL: Model = Model::WriteOnce;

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

    fn may_fill(config: &single::Config) -> bool {
        config.limits.store_bytes_max == SMALL_STATE_BYTES
    }

    fn convergence_timeout(_: &single::Config) -> Duration {
        // Time for about fifty requests and as many pauses, each of the longest kind.
        Duration::from_secs(20)
    }
}

impl Subject for CasPaxos {
    type Laws = CasPaxosLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::CASPAXOS;

    const LOCAL_SESSIONS: bool = true;

    fn config(chance: &mut Pcg32, _: usize) -> cas::Config {
        cas::Config {
            retry_interval: Duration::from_millis(pick(chance, &[20, 50, 100])),
            back_off: Duration::from_micros(pick(chance, &[100, 1_000, 4_000])),
            limits: limits(chance),
        }
    }

    fn may_fill(config: &cas::Config) -> bool {
        config.limits.store_bytes_max == SMALL_STATE_BYTES
    }

    fn convergence_timeout(_: &cas::Config) -> Duration {
        // Like Paxos.
        Duration::from_secs(20)
    }
}

impl Subject for Abd {
    type Laws = AbdLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::ABD;

    const COMPARES: bool = false;

    const LOCAL_SESSIONS: bool = true;

    fn config(chance: &mut Pcg32, nodes: usize) -> abd::Config {
        let majority = nodes / 2 + 1;
        let write = pick(chance, &[majority, majority, majority - 1, majority + 1]).clamp(1, nodes);
        abd::Config {
            quorum_read: Some(nodes + 1 - write),
            quorum_write: Some(write),
            retry_interval: Duration::from_millis(pick(chance, &[20, 50, 100])),
            limits: limits(chance),
        }
    }

    /// A quorum of each kind must remain.
    fn faulty_max(nodes: usize, config: &abd::Config) -> usize {
        let Quorums { read, write } = config.quorums(nodes);
        nodes - read.max(write)
    }

    fn may_fill(config: &abd::Config) -> bool {
        config.limits.store_bytes_max == SMALL_STATE_BYTES
    }

    fn convergence_timeout(_: &abd::Config) -> Duration {
        // Time for a hundred requests.
        Duration::from_secs(10)
    }
}

impl Subject for Dynamo {
    type Laws = DynamoLaws;

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::DYNAMO;

    const LOCAL_SESSIONS: bool = true;

    const LINEARIZABLE: bool = false;

    const CONTEXTS: bool = true;

    fn config(chance: &mut Pcg32, _: usize) -> dynamo::Config {
        dynamo::Config {
            copies: pick(chance, &[None, Some(3), Some(3)]),
            quorum_read: pick(chance, &[1, 2]),
            quorum_write: pick(chance, &[1, 2]),
            sloppy: pick(chance, &[false, true]),
            read_repair: pick(chance, &[false, true]),
            read_repair_interval: Duration::from_millis(pick(chance, &[1, 10, 100])),
            conflicts: pick(chance, &[Conflicts::Siblings, Conflicts::Siblings, Conflicts::LastWriterWins]),
            retry_interval: Duration::from_millis(pick(chance, &[20, 50, 100])),
            anti_entropy_interval: Duration::from_millis(pick(chance, &[20, 100, 500])),
            tombstone_grace: Duration::from_millis(pick(chance, &[50, 300, 600_000])),
            limits: limits(chance),
        }
    }

    fn may_fill(config: &dynamo::Config) -> bool {
        config.limits.store_bytes_max == SMALL_STATE_BYTES
    }

    fn convergence_timeout(config: &dynamo::Config) -> Duration {
        // Time for every two homes to compare every range a few times.
        Duration::from_secs(10) + config.anti_entropy_interval * 60
    }

    /// With one replica lost, R and W of three homes remain.
    fn faulty_max(nodes: usize, _: &dynamo::Config) -> usize {
        usize::from(nodes > 2)
    }
}
