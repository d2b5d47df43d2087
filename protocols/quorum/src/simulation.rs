//! ABD and Dynamo in the simulator: their configurations, invariants and seeded bugs.

pub mod laws;
#[cfg(feature = "mutants")]
pub(crate) mod mutants;

use std::time::Duration;

use qlab_causality::dotted::SIBLINGS_MAX;
use qlab_engine::draw::{limits, may_fill};
use qlab_engine::extremes::{Reach, extreme_limits};
use qlab_engine::laws::Verdict;
use qlab_engine::laws::g9_memory::{Load, at_most};
#[cfg(feature = "mutants")]
use qlab_engine::mutants::Mutant;
use qlab_engine::{Connectivity, Description, Subject, pick};
use rand_pcg::Pcg32;

use self::laws::abd::AbdLaws;
use self::laws::dynamo::DynamoLaws;
use crate::dynamo::{self, Conflicts};
use crate::{Abd, Dynamo, Quorums, abd};

impl Subject for Abd {
    type Laws = AbdLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach { appends: false, ..Reach::ALL };

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::abd::MUTANTS;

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

    fn progress(nodes: usize, config: &abd::Config) -> Option<Connectivity> {
        Some(Connectivity::Coordinator(nodes - Self::faulty_max(nodes, config)))
    }

    fn may_fill(config: &abd::Config) -> bool {
        may_fill(&config.limits)
    }

    fn convergence_timeout(_: &abd::Config) -> Duration {
        // Time for a hundred requests.
        Duration::from_secs(10)
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        extreme_limits(&mut config.limits, value_bytes, chance);
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        load.check_coordinator(core, 1)
    }
}

impl Subject for Dynamo {
    type Laws = DynamoLaws;

    const DESCRIPTION: Description<Self> = Description::OF_SYSTEM;

    const REACH: Reach = Reach { appends: false, value_bytes: &[2 << 10, 8 << 10], ..Reach::ALL };

    #[cfg(feature = "mutants")]
    const MUTANTS: &'static [Mutant<Self>] = mutants::dynamo::MUTANTS;

    const LOCAL_SESSIONS: bool = true;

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

    /// The replicas must include R and W homes of every key. A sloppy quorum needs one home, from which a coordinator learns the key
    /// before it writes; a coordinator that does not hold the key does not count itself in a read.
    fn progress(nodes: usize, config: &dynamo::Config) -> Option<Connectivity> {
        let (Quorums { read, write }, stand_ins) = (config.quorums(nodes), nodes - config.copies(nodes));
        let quorum = read.max(write);
        let is_sloppy = config.sloppy && stand_ins > 0;
        Some(Connectivity::Coordinator(if is_sloppy {
            stand_ins.max(quorum) + 1
        } else {
            stand_ins + quorum
        }))
    }

    fn may_fill(config: &dynamo::Config) -> bool {
        may_fill(&config.limits)
    }

    fn convergence_timeout(config: &dynamo::Config) -> Duration {
        // Time for each home to compare every range a few times, with one other home each time.
        Duration::from_secs(10) + config.anti_entropy_interval * 60
    }

    /// With one replica lost, R and W of three homes remain.
    fn faulty_max(nodes: usize, _: &dynamo::Config) -> usize {
        usize::from(nodes > 2)
    }

    fn make_extreme(config: &mut Self::Config, value_bytes: usize, chance: &mut Pcg32) {
        extreme_limits(&mut config.limits, value_bytes, chance);
    }

    fn check_memory(core: &Self, load: &Load) -> Verdict {
        at_most(
            "timers of tombstones",
            core.tombstones.len(),
            2 * load.keys + dynamo::tombstones::SPARE_TIMERS,
        )?;
        load.check_coordinator(core, core.seat.members.len() * SIBLINGS_MAX)
    }
}
