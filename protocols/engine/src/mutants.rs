//! Seeded bugs, each with the laws that must find it. A system names its own as [`Subject::MUTANTS`].
//!
//! | module | holds |
//! |---|---|
//! | `locks` | the seeded bugs of the lock service |
//! | `search` | looks for seeded bugs in worlds |

mod locks;
mod search;

use qlab_machines::MachineKind;

use crate::subject::Subject;
use crate::world::Setup;

pub use self::locks::locks;
pub use self::search::Matrix;

/// A seeded bug and what it must break.
#[derive(Debug)]
pub struct Mutant<P: Subject> {
    /// Its name in [`mutant!`](qlab_kernel::mutant!).
    pub name: &'static str,
    /// Numbers of laws: that of the specification first, then others that it leads to. One of them must find the bug.
    pub laws: &'static [&'static str],
    /// Faults of the worlds: the swarm, or only some faults where the swarm needs too many seeds.
    pub faults: &'static str,
    /// Configuration of the replicas; drawn from the seed if `None`.
    pub config: Option<fn() -> P::Config>,
    /// The replicated state machine.
    pub machine: MachineKind,
    /// Byzantine replicas of the worlds, and the laws that are checked.
    pub setup: fn() -> Setup<P>,
    /// How `setup` differs from the default, for the table of results.
    pub setup_name: Option<&'static str>,
    /// Number of worlds in which the bug must be found.
    pub seeds_max: u64,
}

/// A seeded bug that the swarm finds.
#[must_use]
pub const fn mutant<P: Subject>(name: &'static str, laws: &'static [&'static str]) -> Mutant<P> {
    Mutant {
        name,
        laws,
        faults: "swarm",
        config: None,
        machine: MachineKind::Kv,
        setup: Setup::default,
        setup_name: None,
        seeds_max: 100,
    }
}

impl<P: Subject> Mutant<P> {
    /// In worlds with these faults alone.
    #[must_use]
    pub const fn under(self, faults: &'static str) -> Self {
        Self { faults, ..self }
    }

    /// With this configuration.
    #[must_use]
    pub const fn with(self, config: fn() -> P::Config) -> Self {
        Self { config: Some(config), ..self }
    }

    /// In worlds with this setup. Its configuration and its state machine do not count.
    #[must_use]
    pub const fn among(self, name: &'static str, setup: fn() -> Setup<P>) -> Self {
        Self { setup, setup_name: Some(name), ..self }
    }

    /// In worlds in which locks are replicated.
    #[must_use]
    pub const fn of_locks(self) -> Self {
        Self { machine: MachineKind::Locks, ..self }
    }

    /// Within this number of worlds.
    #[must_use]
    pub const fn within(self, seeds_max: u64) -> Self {
        Self { seeds_max, ..self }
    }
}

/// Faults that replace the leader often and separate each new leader from the followers of the previous one.
pub const LEADERS_CHANGE: &str = "partition,one-way,partial,transfer";
