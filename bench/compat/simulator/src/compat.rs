//! Paths of earlier releases.

pub use qlab_engine::{
    Choice, Failure, Fault, Outcome, Pump, Schedule, Setup, Subject, Summary, attempt, campaign, cut_down,
    faults, marks, process, pump, schedule, subject, world,
};

pub use self::worlds::Worlds;

/// The invariants of every system, and those of each built-in one.
pub mod laws {
    pub use qlab_clocks::simulation::laws as clock;
    pub use qlab_engine::laws::*;
    pub use qlab_gossip::simulation::laws::gossip;
    pub use qlab_paxos::simulation::laws::{caspaxos, multi_paxos, paxos};
    pub use qlab_pbft::simulation::laws as pbft;
    pub use qlab_quorum::simulation::laws::{abd, dynamo};
    pub use qlab_raft::simulation::laws as raft;
}

/// Seeded bugs.
#[cfg(feature = "mutants")]
pub mod mutants {
    pub use qlab_engine::mutants::{Mutant, mutant};

    /// Those of the lock service, on Raft.
    pub const LOCKS: &[Mutant<qlab_raft::Raft>] = &qlab_engine::mutants::locks();
}

/// Scripted runs of the built-in systems.
pub mod scenario {
    pub use qlab_engine::scenario::{
        Difference, ScenarioError, ScenarioOutput, TEXT_BYTES_MAX, command, protocol, reader,
    };

    /// Runs a scenario to its end, or to the first error.
    pub fn run(text: &str) -> Result<ScenarioOutput, ScenarioError> {
        let systems: Vec<_> =
            qlab_node::entry::builtin().iter().filter_map(|entry| entry.scenarios).collect();
        qlab_engine::scenario::run(&systems, text).0
    }
}

/// The worlds of a built-in system that was chosen by name.
pub mod worlds {
    use qlab_engine::{Choice, Outcome, Schedule};
    use qlab_machines::MachineKind;
    use qlab_node::entry;

    /// The worlds of one system with one state machine.
    #[derive(Clone, Copy, Debug)]
    pub struct Worlds {
        /// The replicated state machine.
        pub machine: MachineKind,
        /// Which faults the seeds have.
        pub choice: Choice,
        of_system: fn(MachineKind, Choice) -> qlab_engine::Worlds,
    }

    impl Worlds {
        /// `None` if no built-in system has this name.
        #[must_use]
        pub fn of(system: &str, machine: MachineKind, choice: Choice) -> Option<Self> {
            Some(Self { machine, choice, of_system: entry::find(&entry::builtin(), system).ok()?.worlds })
        }

        /// What the seed decides before its world begins.
        #[must_use]
        pub fn schedule(&self, seed: u64) -> Schedule {
            (self.of_system)(self.machine, self.choice).schedule(seed)
        }

        /// Runs one world.
        #[must_use]
        pub fn run(&self, schedule: &Schedule) -> Outcome {
            (self.of_system)(self.machine, self.choice).run(schedule)
        }

        /// Runs one world and logs its events.
        #[must_use]
        pub fn trace(&self, schedule: &Schedule) -> Outcome {
            (self.of_system)(self.machine, self.choice).trace(schedule)
        }
    }
}
