//! The properties of a system.

use qlab_machines::MachineKind;

/// The properties of a system.
#[derive(Debug, PartialEq, Eq)]
pub struct About {
    /// Its name on the command line, in plans and in tables.
    pub name: &'static str,
    /// The faults that it tolerates, in words.
    pub tolerates: &'static str,
    /// Default number of replicas: the fewest that survive one fault, or 1.
    pub replicas: u32,
    /// Whether a replica leads the others, and whether it can transfer leadership.
    pub leader: Leader,
    /// Round trips between a replica and its quorum until a client's write is acknowledged.
    pub quorum_round_trips: u32,
    /// What a key of a client's request refers to.
    pub keys: Keys,
    /// Whether it tolerates Byzantine replicas.
    pub tolerates_byzantine: bool,
    /// Why the system does not support the lock service; `None` if it does.
    pub no_locks: Option<&'static str>,
}

impl About {
    /// Checks that the system supports a state machine.
    pub fn check_machine(&self, machine: MachineKind) -> Result<(), OptionsError> {
        match self.no_locks {
            Some(reason) if machine == MachineKind::Locks => {
                Err(OptionsError::Machine { system: self.name, machine, reason })
            }
            _ => Ok(()),
        }
    }
}

/// Whether a replica leads the others, and whether it can transfer leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leader {
    /// No replica leads.
    None,
    /// A replica leads until others replace it.
    Elected,
    /// A replica leads, and transfers leadership on request.
    Transferable,
}

/// What a key of a client's request refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// A value of the replicated store.
    Store,
    /// A register that the protocol itself keeps.
    Registers,
    /// A register that can be written once.
    WriteOnce,
    /// Possibly several values. Clients send with each write what they have read. Reads and writes are not linearizable.
    Siblings,
    /// Nothing: load generators cannot use the system.
    Nothing,
    /// A register in which the write with the latest timestamp wins. Reads and writes are not linearizable.
    LastWriterWins,
}

/// Why a system could not be configured.
#[derive(Debug, thiserror::Error)]
pub enum OptionsError {
    /// There is no system of this name.
    #[error("this program has no system \"{0}\"; qlab run --help lists its systems")]
    UnknownSystem(String),
    /// The system does not support the state machine: choose another system or another state machine.
    #[error("{system} does not support the state machine {machine}: {reason}")]
    Machine {
        /// Name of the system.
        system: &'static str,
        /// The state machine.
        machine: MachineKind,
        /// Why the system does not support it.
        reason: &'static str,
    },
    /// A key or value is not valid.
    #[error("options of {system}: {reason}")]
    Invalid {
        /// Name of the system.
        system: &'static str,
        /// What is wrong, and what was expected.
        reason: String,
    },
}
