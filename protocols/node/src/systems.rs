//! What the laboratory must know of a protocol beside its code, and these facts of the built-in systems.
//!
//! To add a built-in system, re-export its type, implement [`System`], list the type in [`with_system!`](crate::with_system), and
//! implement the simulator's `Subject`. The functions that take a name know only the built-in systems.
//!
//! Options come as a table, from a plan or a configuration file; an unknown key is an error that lists the valid ones.

use std::time::Duration;

use qlab_kernel::eventual::Version;
use qlab_kernel::{NodeId, Protocol};
use qlab_machines::MachineKind;
use qlab_parts::Configuration;
use qlab_pbft::Keyring;
use qlab_quorum::dynamo::{Guarantee, envelope};

use crate::entry::{self, Entry};
use crate::formulas::Formulas;

pub use qlab_clocks::sync::Clock;
pub use qlab_gossip::{Gossip, GossipStore};
pub use qlab_paxos::{CasPaxos, MultiPaxos, Paxos};
pub use qlab_pbft::Pbft;
pub use qlab_quorum::{Abd, Dynamo};
pub use qlab_raft::Raft;
pub use qlab_unreplicated::Unreplicated;

/// Selects a system by name. `with_system!(name, S => f::<S>())` evaluates the expression with the system's type as `S`. The
/// result is `Some` of its value, or `None` if no system has that name. `with_system!(names)` is the array of all names.
#[macro_export]
macro_rules! with_system {
    (names) => { $crate::with_system!(@every names []) };
    ($name:expr, $system:ident => $do:expr) => { $crate::with_system!(@every pick [$name, $system => $do]) };
    (@every $rule:ident $args:tt) => {
        $crate::with_system!(
            @$rule $args Unreplicated Raft MultiPaxos Paxos CasPaxos Pbft Abd Dynamo GossipStore Clock
        )
    };
    (@names [] $($each:ident)*) => { [$(<$crate::systems::$each as $crate::systems::System>::ABOUT.name),*] };
    (@pick [$name:expr, $system:ident => $do:expr] $($each:ident)*) => {
        match $name {
            $(name if name == <$crate::systems::$each as $crate::systems::System>::ABOUT.name => {
                type $system = $crate::systems::$each;
                Some($do)
            })*
            _ => None,
        }
    };
}

/// The names of the built-in systems.
pub const NAMES: &[&str] = &with_system!(names);

/// A protocol that can be chosen by name. The options that a plan may set are the fields of its configuration.
pub trait System: Protocol<Config: Configuration> {
    /// The properties of the system.
    const ABOUT: About;

    /// What a write takes by its own formulas.
    const FORMULAS: Formulas = Formulas::NONE;

    /// Gives a replica its keys. Only systems that tolerate Byzantine replicas have keys.
    fn set_keys(_config: &mut Self::Config, _keys: Keyring) {}

    /// Options that suit places with this longest round-trip time. The defaults suit replicas in one data centre.
    fn options_for_distance(_round_trip: Duration) -> toml::Table {
        toml::Table::new()
    }

    /// What a store that is not linearizable promises with this configuration; `None` for all other systems.
    fn eventual(_config: &Self::Config, _replicas: usize) -> Option<Eventual> {
        None
    }
}

/// The promise of an eventually consistent store, and what the laboratory must know to check it.
#[derive(Clone, Copy, Debug)]
pub struct Eventual {
    /// The promise in words.
    pub promise: &'static str,
    /// Whether the write with the latest timestamp wins. Otherwise concurrent values are kept side by side.
    pub last_writer_wins: bool,
    /// Whether a read reflects every write that was acknowledged before it was sent.
    pub reads_see_writes: bool,
    /// Replicas that store each key.
    pub copies: usize,
    /// Number of these that every read consults.
    pub read_quorum: usize,
    /// Time for which a write may wait before it is sent to another replica.
    pub spread_interval: Duration,
    /// Time within which replicas that differ begin to repair that.
    pub repair_interval: Duration,
    /// The version of the write whose outcome has this number.
    pub version_of: fn(u64) -> Version,
}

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

impl System for Unreplicated {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "nothing",
        replicas: 1,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::Store,
        tolerates_byzantine: false,
        no_locks: None,
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;
}

impl System for Raft {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::Transferable,
        quorum_round_trips: 1,
        keys: Keys::Store,
        tolerates_byzantine: false,
        no_locks: None,
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        elections(round_trip)
    }
}

impl System for MultiPaxos {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::Transferable,
        quorum_round_trips: 1,
        keys: Keys::Store,
        tolerates_byzantine: false,
        no_locks: None,
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        elections(round_trip)
    }
}

impl System for Paxos {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 2,
        keys: Keys::WriteOnce,
        tolerates_byzantine: false,
        no_locks: Some("it decides registers one by one, and locks need one log"),
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }
}

impl System for CasPaxos {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 1,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it keeps registers, and locks need a log"),
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }
}

impl System for Pbft {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "f Byzantine replicas of 3f + 1",
        replicas: 4,
        leader: Leader::Elected,
        quorum_round_trips: 2,
        keys: Keys::Store,
        tolerates_byzantine: true,
        no_locks: Some("leases depend on the leader's clock, and a Byzantine leader can report a false time"),
    };
    const FORMULAS: Formulas = Formulas::PBFT;

    fn set_keys(config: &mut Self::Config, keys: Keyring) {
        config.keys = keys;
    }

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        let timeouts = [("view_timeout_ms", 12 * round_trip), ("status_interval_ms", 3 * round_trip)];
        millis(&timeouts).into_iter().chain(large_window()).collect()
    }
}

impl System for Abd {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of fewer than half",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 2,
        keys: Keys::Registers,
        tolerates_byzantine: false,
        no_locks: Some("it keeps registers, and locks need a log"),
    };
    const FORMULAS: Formulas = Formulas::MAJORITY;

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }
}

impl System for Dynamo {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes while a quorum of the copies remains",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::Siblings,
        tolerates_byzantine: false,
        no_locks: Some("it keeps registers, and locks need a log"),
    };
    const FORMULAS: Formulas = Formulas::EVENTUAL;

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        millis(&[("retry_interval_ms", 4 * round_trip)])
    }

    fn eventual(config: &Self::Config, replicas: usize) -> Option<Eventual> {
        let (Guarantee { name, may_lose }, copies) = (config.guarantee(replicas), config.copies(replicas));
        Some(Eventual {
            promise: name,
            last_writer_wins: may_lose,
            reads_see_writes: !may_lose && config.reads_see_writes(replicas),
            copies,
            read_quorum: if config.sloppy { 1 } else { config.quorums(replicas).read },
            spread_interval: Duration::ZERO,
            // A replica compares each of its ranges with each other home in turn.
            repair_interval: config.anti_entropy_interval * (copies * (copies - 1)) as u32,
            version_of: envelope::version_of,
        })
    }
}

impl System for GossipStore {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "crashes of all but one",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::LastWriterWins,
        tolerates_byzantine: false,
        no_locks: Some("it has no log, and locks need one"),
    };
    const FORMULAS: Formulas = Formulas::EVENTUAL;

    fn options_for_distance(round_trip: Duration) -> toml::Table {
        let usual = qlab_gossip::Config::default();
        let (timeout, interval) =
            (usual.probe_timeout.max(2 * round_trip), usual.probe_interval.max(7 * round_trip));
        millis(&[("probe_timeout_ms", timeout), ("probe_interval_ms", interval)])
    }

    fn eventual(config: &Self::Config, replicas: usize) -> Option<Eventual> {
        Some(Eventual {
            promise: "eventual (last writer wins)",
            last_writer_wins: true,
            reads_see_writes: false,
            copies: replicas,
            read_quorum: 1,
            spread_interval: config.node.round_interval,
            // A given pair of replicas meets in one of so many rounds.
            repair_interval: config.node.round_interval * replicas.div_ceil(config.node.fanout) as u32,
            version_of: |count| Version { writer: NodeId(0), count },
        })
    }
}

impl System for Gossip {
    const ABOUT: About = About { keys: Keys::Nothing, ..GossipStore::ABOUT };
}

impl System for Clock {
    const ABOUT: About = About {
        name: Self::NAME,
        tolerates: "false time of fewer than half of the references",
        replicas: 3,
        leader: Leader::None,
        quorum_round_trips: 0,
        keys: Keys::Nothing,
        tolerates_byzantine: false,
        no_locks: Some("it has no log, and locks need one"),
    };
}

/// Elections between distant replicas.
fn elections(round_trip: Duration) -> toml::Table {
    let timeouts = [("election_timeout_min_ms", 4 * round_trip), ("election_timeout_max_ms", 8 * round_trip)];
    millis(&timeouts).into_iter().chain(large_window()).collect()
}

/// Entries that a leader may have in flight. One round trip takes so long that the default would limit the rate.
fn large_window() -> toml::Table {
    toml::Table::from_iter([("window_entries".to_owned(), 1024.into())])
}

/// Options whose values are numbers of milliseconds.
fn millis(options: &[(&str, Duration)]) -> toml::Table {
    options.iter().map(|(name, time)| ((*name).to_owned(), (time.as_millis() as i64).into())).collect()
}

/// Why a system could not be configured.
#[derive(Debug, thiserror::Error)]
pub enum OptionsError {
    /// There is no system of this name.
    #[error("unknown system \"{0}\"; choose one of {names}", names = NAMES.join(", "))]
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

fn builtin(system: &str) -> Result<Entry, OptionsError> {
    entry::find(&entry::builtin(), system)
}

/// The properties of the system with this name.
pub fn about(system: &str) -> Result<&'static About, OptionsError> {
    Ok(builtin(system)?.about)
}

/// Checks a system's name and its options for a cluster of `replicas` replicas, without starting anything.
pub fn check(system: &str, options: &toml::Table, replicas: usize) -> Result<(), OptionsError> {
    eventual(system, options, replicas).map(drop)
}

/// Options of a system that suit places with this longest round-trip time.
pub fn options_for_distance(system: &str, round_trip: Duration) -> toml::Table {
    builtin(system).map(|entry| (entry.options_for_distance)(round_trip)).unwrap_or_default()
}

/// Checks that a system supports a state machine.
pub fn check_machine(system: &str, machine: MachineKind) -> Result<(), OptionsError> {
    about(system)?.check_machine(machine)
}

/// Checks that a system has an option and that the value is of the right type. [`check`] also checks that the options are
/// compatible.
pub fn check_option(system: &str, key: &str, value: toml::Value) -> Result<(), OptionsError> {
    (builtin(system)?.check_types)(&toml::Table::from_iter([(key.to_owned(), value)]))
}

/// The consistency guarantee of Dynamo with these options. Reports must state it beside every figure.
pub fn dynamo_guarantee(options: &toml::Table, replicas: usize) -> Result<Guarantee, OptionsError> {
    Ok(configure::<Dynamo>(options, replicas)?.guarantee(replicas))
}

/// What a system promises with these options, if it is an eventually consistent store.
pub fn eventual(
    system: &str,
    options: &toml::Table,
    replicas: usize,
) -> Result<Option<Eventual>, OptionsError> {
    (builtin(system)?.configure)(options, replicas)
}

/// Creates the configuration from a table of options.
pub(crate) fn configure<S: System>(
    options: &toml::Table,
    replicas: usize,
) -> Result<S::Config, OptionsError> {
    let config = read::<S>(options)?;
    config.validate(replicas).map_err(|error| invalid::<S>(error.to_string()))?;
    Ok(config)
}

/// Reads the options, without checking that they are compatible.
pub(crate) fn read<S: System>(options: &toml::Table) -> Result<S::Config, OptionsError> {
    options.clone().try_into().map_err(|error: toml::de::Error| invalid::<S>(error.message().to_owned()))
}

const fn invalid<S: System>(reason: String) -> OptionsError {
    OptionsError::Invalid { system: S::ABOUT.name, reason }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_message(system: &str, options: &str) -> String {
        check(system, &options.parse().unwrap(), 3).unwrap_err().to_string()
    }

    #[test]
    fn errors_name_the_invalid_option_and_the_valid_values() {
        assert_eq!(
            error_message("raff", ""),
            format!("unknown system \"raff\"; choose one of {}", NAMES.join(", "))
        );
        assert!(
            error_message("raft", "windw_entries = 3").contains("expected one of `election_timeout_min_ms`")
        );
        assert!(error_message("raft", "reads = \"quick\"").contains("`read-index` or `lease`"));
        assert!(error_message("raft", "heartbeat_interval_ms = 200").contains("heartbeat_interval"));
        assert!(error_message("raft", "window_entries = 0").contains("window_entries"));
        assert!(error_message("unreplicated", "snapshot_log_bytes = 0").contains("snapshot_log_bytes"));
        assert!(check("raft", &"reads = \"lease\"\nwindow_entries = 8".parse().unwrap(), 3).is_ok());
        assert!(error_message("multi-paxos", "quorum_2 = 1").contains("their sum must be above 3"));
        assert!(error_message("multi-paxos", "reads = \"quick\"").contains("`confirm` or `lease`"));
        assert!(error_message("paxos", "first_ballot = \"free\"").contains("`prepare` or `promised`"));
        assert!(error_message("paxos", "back_off_us = 0").contains("back_off"));
        assert!(check("paxos", &"first_ballot = \"promised\"".parse().unwrap(), 3).is_ok());
        assert!(
            error_message("abd", "quorum_read = 1\nquorum_write = 2").contains("their sum must be above 3")
        );
        assert!(check("abd", &"quorum_write = 3".parse().unwrap(), 3).is_ok());
        assert!(
            error_message("dynamo", "copies = 2\nquorum_write = 3")
                .contains("quorum_write is 3, but must be 1 to 2")
        );
        assert!(
            error_message("dynamo", "conflicts = \"merge\"").contains("`siblings` or `last-writer-wins`")
        );
        assert!(
            check("dynamo", &"quorum_read = 1\nquorum_write = 1\nsloppy = true".parse().unwrap(), 3).is_ok()
        );
        assert!(error_message("gossip", "exchange = \"pull-push\"").contains("`push`, `pull`, `push-pull`"));
        assert!(error_message("gossip", "fanout = 0").contains("fanout is 0"));
        assert!(error_message("clock", "references = 4").contains("references is 4, but must be 1 to 3"));
        assert!(error_message("clock", "poll_interval_ms = 0").contains("poll_interval"));
        assert!(check("clock", &"references = 3\npoll_interval_ms = 100".parse().unwrap(), 3).is_ok());
        let flexible = "quorum_1 = 3\nquorum_2 = 1\nthrifty_hedge_ms = 5";
        assert!(check("multi-paxos", &flexible.parse().unwrap(), 3).is_ok());
        assert!(error_message("pbft", "").contains("3 replicas are not 3f + 1"));
        assert!(error_message("pbft", "authentication = \"trust\"").contains("`macs` or `signatures`"));
        let signed = "authentication = \"signatures\"\nwindow_entries = 1";
        assert!(check("pbft", &signed.parse().unwrap(), 4).is_ok());
    }

    #[test]
    fn the_lock_service_needs_a_log_and_a_trusted_leader() {
        let with_locks = [Unreplicated::NAME, Raft::NAME, MultiPaxos::NAME];
        for system in NAMES {
            assert!(check_machine(system, MachineKind::Kv).is_ok());
            match check_machine(system, MachineKind::Locks) {
                Ok(()) => assert!(with_locks.contains(system), "{system}"),
                Err(refused) => {
                    let refused = refused.to_string();
                    let expected = format!("{system} does not support the state machine locks: ");
                    assert!(refused.starts_with(&expected) && !with_locks.contains(system), "{refused}");
                }
            }
        }
        assert!(
            check_machine("raff", MachineKind::Locks).unwrap_err().to_string().contains("unknown system")
        );
    }
}
