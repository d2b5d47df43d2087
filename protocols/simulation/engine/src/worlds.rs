//! The worlds of a system, as a value.

use qlab_machines::MachineKind;

use crate::campaign::{attempt, schedule_of_any_size};
use crate::faults::Choice;
use crate::schedule::Schedule;
use crate::subject::Subject;
use crate::world::{Outcome, Setup};

/// The worlds of one system with one state machine.
#[derive(Clone, Copy, Debug)]
pub struct Worlds {
    /// The replicated state machine.
    pub machine: MachineKind,
    /// Which faults the seeds have.
    pub choice: Choice,
    /// The name of the variant that they have, if any.
    pub variant: Option<&'static str>,
    variant_names: fn() -> Vec<&'static str>,
    schedule: fn(u64, Choice, Option<&'static str>) -> Schedule,
    run: fn(&Schedule, MachineKind, bool) -> Outcome,
}

impl Worlds {
    /// The worlds of a system.
    #[must_use]
    pub fn new<S: Subject>(machine: MachineKind, choice: Choice) -> Self {
        Self {
            machine,
            choice,
            variant: None,
            variant_names: || S::VARIANTS.iter().map(|variant| variant.name).collect(),
            schedule: schedule_of_any_size::<S>,
            run: |schedule, machine, records_trace| {
                attempt::<S>(schedule, &Setup { machine, records_trace, ..Setup::default() })
            },
        }
    }

    /// The worlds of each of the system's [variants](Subject::VARIANTS).
    pub fn variants(self) -> impl Iterator<Item = Self> {
        (self.variant_names)().into_iter().map(move |name| Self { variant: Some(name), ..self })
    }

    /// What the seed decides before its world begins.
    #[must_use]
    pub fn schedule(&self, seed: u64) -> Schedule {
        (self.schedule)(seed, self.choice, self.variant)
    }

    /// Runs one world.
    #[must_use]
    pub fn run(&self, schedule: &Schedule) -> Outcome {
        (self.run)(schedule, self.machine, false)
    }

    /// Runs one world and logs its events.
    #[must_use]
    pub fn trace(&self, schedule: &Schedule) -> Outcome {
        (self.run)(schedule, self.machine, true)
    }
}
