//! The description of a seeded bug.

use qlab_kernel::Protocol;
use qlab_machines::MachineKind;

use crate::setup::Setup;

/// A seeded bug and what it must break.
#[derive(Debug)]
pub struct Mutant<P: Protocol> {
    /// Its name in [`mutant!`](qlab_kernel::mutant!).
    pub name: &'static str,
    /// Numbers of laws: that of the specification first, then others that it leads to. One of them must find the bug. A number with its
    /// name stands for only that check.
    pub laws: &'static [&'static str],
    /// Faults of the worlds: the swarm, or only some faults where the swarm needs too many seeds.
    pub faults: &'static str,
    /// The system's variant that the worlds have, if any.
    pub variant: Option<&'static str>,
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

impl<P: Protocol> Mutant<P> {
    /// In worlds with these faults alone.
    #[must_use]
    pub const fn under(self, faults: &'static str) -> Self {
        Self { faults, ..self }
    }

    /// In worlds of this variant.
    #[must_use]
    pub const fn of_variant(self, name: &'static str) -> Self {
        Self { variant: Some(name), ..self }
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
